//! How changes alter the bundles of the LBA tree, and the accounts of their blocks.

use super::Meta;
use super::change::BundledBlock;
use super::group::bundle::{Bundle, Carrier, member_at, place_of_member};
use super::group::{BlockRef, Group, GroupMut};
use crate::compression::Compressed;
use crate::segments::Segments;
use types::PoolId;

/// What the bundle of one group holds and takes.
pub(crate) struct Holding {
    pub pool: PoolId,
    pub blocks: Compressed,
    carriers: Vec<Carrier>,
}

impl Holding {
    /// `None` if the group has no live member.
    #[inline]
    pub fn of<B: AsRef<[u8]>>(group: &Group<B>) -> Option<Self> {
        let bundle = group.bundle()?;
        let members = Some(group.members()).filter(|members| *members != 0)?;
        let carriers = bundle.carriers(members);
        let blocks = Compressed {
            algorithm: bundle.algorithm(),
            original_blocks: members.count_ones().into(),
            allocated_blocks: carriers.len() as u64,
        };
        Some(Self { pool: bundle.pool(), blocks, carriers })
    }
}

impl Meta {
    /// As [`Meta::change_group`], for a change in which members may die or the bundle is replaced.
    /// The carriers follow.
    #[inline]
    pub(super) fn change_blocks(
        &mut self,
        number: u64,
        segments: &mut Segments,
        change: impl FnOnce(&mut GroupMut, &mut Segments),
    ) {
        let (mut before, mut after) = (None, None);
        self.change_group(number, |group| {
            before = Holding::of(group);
            change(group, segments);
            after = Holding::of(group);
            if after.is_none() && group.bundle().is_some() {
                group.set_bundle(None);
            }
        });
        if before.is_some() || after.is_some() {
            self.account(before, after, segments);
        }
    }

    #[inline(never)]
    fn account(&mut self, before: Option<Holding>, after: Option<Holding>, all: &mut Segments) {
        after.iter().for_each(|it| self.compressed.add(it.pool, it.blocks));
        before.iter().for_each(|it| self.compressed.subtract(it.pool, it.blocks));

        let [old, new] = [before, after].map(|it| it.map(|it| it.carriers).unwrap_or_default());
        let mut remaining = new.iter().peekable();
        for carrier in &old {
            if remaining.next_if_eq(&carrier).is_none() {
                all.kill(carrier.place);
            }
        }
        remaining.for_each(|carrier| all.birth(carrier.place));
        self.data_blocks = self.data_blocks + new.len() as u64 - old.len() as u64;
    }

    /// Makes `bundle` that of a group. Each of `blocks` becomes the member with its position,
    /// unless it has left its place meanwhile.
    pub(super) fn put_bundle(
        &mut self,
        number: u64,
        bundle: &Bundle<Vec<u8>>,
        blocks: &[BundledBlock],
        segments: &mut Segments,
    ) {
        self.steps += blocks.len() as u64;
        let mut freed = 0;
        self.change_blocks(number, segments, |group, segments| {
            let members: Vec<_> =
                group.iter().filter(|(_, b)| member_at(b.place).is_some()).collect();
            let found = blocks.iter().map(|block| group.at(block.index, block.from));
            let found: Vec<_> = found.collect();

            // Only a salvaging mount, which leaves changes out, has members that the new bundle
            // lacks. They then fail their checksums.
            for (slot, block) in members {
                group.put(slot, BlockRef { place: place_of_member(0), ..block });
            }
            for (member, found) in found.into_iter().enumerate() {
                let Some((slot, block)) = found else { continue };
                if member_at(block.place).is_none() {
                    segments.kill(block.place);
                    freed += 1;
                }
                group.put(slot, BlockRef { place: place_of_member(member), ..block });
            }
            group.set_bundle(Some(bundle));
        });
        self.data_blocks -= freed;
        if let Some(account) = self.compressed.0.get_mut(&bundle.pool()) {
            account.algorithm = bundle.algorithm();
        }
    }
}
