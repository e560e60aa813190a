//! Decides which groups are worth a new bundle: first by their metadata, and then by the result.

use crate::compression::PoolPolicy;
use crate::meta::Meta;
use crate::meta::change::BundledBlock;
use crate::meta::group::bundle::{MEMBERS_MAX, VERSIONS_MAX, carriers_for, member_at};
use crate::meta::stored_block::StoredBlock;
use crate::sweep::Position;
use types::node::BLOCK_SIZE;

/// A bundle is replaced only if that frees an eighth of its group's space. That bounds how often
/// overwrites have their neighbours rewritten.
const REPLACING_RATIO: f64 = 0.875;

/// A block that is to become a member.
pub(super) struct Source {
    pub name: BundledBlock,
    pub stored: StoredBlock,
}

/// A group that may take less space in a new bundle.
pub(super) struct Candidate {
    pub number: u64,
    /// Of an object that has blocks in it.
    pub position: Position,
    pub policy: PoolPolicy,
    /// They include all members of its present bundle.
    pub blocks: Vec<Source>,
    /// The live carriers of that bundle.
    carriers: usize,
    /// The place of one plain block, if the gain depends on whether those shrink.
    pub probe: Option<u32>,
}

impl Candidate {
    pub fn of(meta: &Meta, number: u64, position: Position, policy: PoolPolicy) -> Option<Self> {
        let group = meta.group_ref(number).ok()??;
        let members = group.members().count_ones() as usize;
        let mut room = MEMBERS_MAX - members;
        let mut fits = |place: u32| {
            member_at(place).is_some() || room.checked_sub(1).map(|left| room = left).is_some()
        };
        let blocks = group.iter().filter(|(_, block)| fits(block.place)).map(|(slot, block)| {
            let name = BundledBlock { index: slot.index, from: block.place };
            Source { name, stored: group.locate(block) }
        });
        let (blocks, carriers) = (blocks.collect::<Vec<_>>(), group.carriers().len());
        let mut this = Self { number, position, policy, blocks, carriers, probe: None };

        let lengths = this.blocks.iter().filter_map(|block| Some(block.stored.member?.len));
        let member_bytes: usize = lengths.map(usize::from).sum();
        let plain = this.plain().count();
        let gains_at = |each| this.gains(plain, carriers_for(member_bytes + plain * each));
        let expected = member_bytes.checked_div(members).map_or(1, |it| it.min(BLOCK_SIZE / 2));
        if group.version_count() > VERSIONS_MAX || !gains_at(expected) {
            return None;
        }
        if !gains_at(BLOCK_SIZE) {
            // The checksums make the choice random, and another one after each write.
            this.probe = this.plain().min_by_key(|block| block.crc).map(|block| block.place);
        }
        Some(this)
    }

    pub fn plain(&self) -> impl Iterator<Item = StoredBlock> {
        self.blocks.iter().map(|block| block.stored).filter(|stored| stored.member.is_none())
    }

    /// Whether `carriers` are worth it, in place of the present bundle and `plain` plain blocks.
    pub fn gains(&self, plain: usize, carriers: usize) -> bool {
        let ratio = if self.carriers == 0 { self.policy.required_ratio } else { REPLACING_RATIO };
        let taken = self.carriers + plain;
        carriers < taken && carriers as f64 <= ratio * taken as f64
    }
}
