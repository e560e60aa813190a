//! A job makes the bundles of some groups: it reads and verifies their blocks, compresses them,
//! appends the carriers to a cold segment, and journals the bundles once those are durable.
//!
//! Nothing refers to a carrier before that. So a crash may tear any write, and a group that is
//! dropped at any step stays valid as it is.

use super::candidate::{Candidate, Source};
use crate::checksum;
use crate::codec::{Codec, looks_random};
use crate::cold_stream::{ColdStream, LiveBlock};
use crate::core::{Core, RESERVE_CLEANER, RESERVE_FREEING};
use crate::device::{Io, RelocationIo};
use crate::format::{BLOCK, Superblock};
use crate::meta::GROUP;
use crate::meta::change::{BundledBlock, Change, Moved};
use crate::meta::group::bundle::{
    Builder, Bundle, Carrier, MEMBERS_MAX, Members, VERSIONS_MAX, member_at,
};
use crate::sweep::{Position, pack_leaves, pool_at, requests};
use crate::tree::TreeError;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use types::node::BLOCK_SIZE;

const WRITE: Io = Io::Relocation(RelocationIo::CompressorWrite);

/// What the job waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Its newest blocks are still on their way to the device.
    Journal,
    Probes,
    Reads,
    Writes,
}

/// The bundle of the first candidate, as far as it has come.
struct Begun {
    builder: Builder,
    members: Vec<BundledBlock>,
    /// The number of the candidate's blocks that have been dealt with.
    done: usize,
}

/// A bundle that is worth keeping.
struct Built {
    candidate: Candidate,
    bundle: Bundle<Vec<u8>>,
    members: Vec<BundledBlock>,
    carriers: Vec<Bytes>,
}

/// Blocks of an object for whose bundle there was no space.
pub(super) struct PutOff {
    pub position: Position,
    pub blocks: u32,
}

pub(super) struct Job {
    stage: Stage,
    /// One turn compresses this many blocks.
    turn_blocks: usize,
    /// The journal's newest record when the job was planned.
    sequence: u64,
    in_flight: usize,
    plain_blocks: u64,
    candidates: VecDeque<Candidate>,
    /// The contents of the places that have been read.
    read: BTreeMap<u32, Bytes>,
    begun: Option<Begun>,
    built: Vec<Built>,
    put_off: Vec<PutOff>,
    /// The segments of all blocks. While they are pinned, a place identifies its contents.
    pinned: BTreeSet<u32>,
    /// The segment of each cold record.
    appended: Vec<u32>,
}

/// The blocks of free segments that no reserve and no queued transaction needs. Callers that
/// wait for space do not count, because a job frees more than it takes.
pub(super) fn unclaimed_blocks(core: &Core) -> u64 {
    let writable = core.writable_bytes(RESERVE_CLEANER + RESERVE_FREEING);
    writable.saturating_sub(core.claims.queue().bytes) / BLOCK
}

fn may_take_segment(core: &Core) -> bool {
    unclaimed_blocks(core) >= core.segments.blocks().into()
}

/// Whether `stream` can take the longest bundle, with the headers of its records.
pub(super) fn has_space_for_bundle(core: &Core, stream: &ColdStream) -> bool {
    stream.blocks_left(&core.segments) as usize > MEMBERS_MAX + 2 || may_take_segment(core)
}

impl Job {
    pub fn new(core: &mut Core, candidates: Vec<Candidate>, turn_blocks: usize) -> Self {
        let places = candidates.iter().flat_map(|it| &it.blocks).flat_map(|it| it.stored.places());
        let pinned: BTreeSet<u32> = places.map(|place| core.segments.of(place)).collect();
        pinned.iter().for_each(|segment| core.segments.pin(*segment));
        Self {
            stage: Stage::Journal,
            turn_blocks,
            sequence: core.journal.newest(),
            in_flight: 0,
            plain_blocks: candidates.iter().flat_map(Candidate::plain).count() as u64,
            candidates: candidates.into(),
            read: BTreeMap::new(),
            begun: None,
            built: Vec::new(),
            put_off: Vec::new(),
            pinned,
            appended: Vec::new(),
        }
    }

    pub fn plain_blocks(&self) -> u64 {
        self.plain_blocks
    }

    /// Takes the answer to a read from `place` on; `None` if it failed.
    pub fn on_read(&mut self, place: u32, buf: Option<Bytes>) {
        self.in_flight -= 1;
        let buf = buf.unwrap_or_default();
        let blocks = buf.chunks(BLOCK_SIZE).map(|block| buf.slice_ref(block));
        self.read.extend((place..).zip(blocks));
    }

    pub fn on_written(&mut self) {
        self.in_flight -= 1;
    }

    pub fn is_durable(&self) -> bool {
        self.stage == Stage::Writes && self.in_flight == 0
    }

    /// Begins the next stage if the previous one has ended.
    pub fn advance(&mut self, core: &mut Core, stream: &mut ColdStream) {
        if self.stage == Stage::Journal && core.journal.durable >= self.sequence {
            self.stage = Stage::Probes;
            self.submit_reads(core, self.candidates.iter().filter_map(|it| it.probe).collect());
        }
        if self.stage == Stage::Probes && self.in_flight == 0 {
            self.stage = Stage::Reads;
            self.drop_hopeless_candidates(&mut core.codec);
            let blocks = self.candidates.iter().flat_map(|it| &it.blocks);
            self.submit_reads(core, blocks.flat_map(|it| it.stored.places()).collect());
        }
        if self.stage == Stage::Reads && self.in_flight == 0 {
            (0..self.turn_blocks).for_each(|_| self.compress_block(&mut core.codec));
            if self.candidates.is_empty() {
                self.stage = Stage::Writes;
                self.read.clear();
                self.append(core, stream);
            }
            if self.in_flight == 0 {
                core.request_turn();
            }
        }
    }

    fn submit_reads(&mut self, core: &mut Core, mut places: Vec<u32>) {
        places.sort_unstable();
        places.dedup();
        for (first, blocks) in requests(&places, core) {
            let (place, blocks) = (places[first], blocks as u32);
            core.read_blocks(Io::Relocation(RelocationIo::CompressorRead { place }), place, blocks);
            self.in_flight += 1;
        }
    }

    /// Drops the groups of objects none of whose probes shrinks enough. Nothing remembers that
    /// a group did not shrink, so each write to its object would have it read again.
    fn drop_hopeless_candidates(&mut self, codec: &mut Codec) {
        let mut promising: BTreeSet<Position> = BTreeSet::new();
        for Candidate { position, policy, probe, .. } in &self.candidates {
            let Some(block) = probe.and_then(|place| self.read.get(&place)) else { continue };
            let bytes_max = policy.required_ratio * BLOCK_SIZE as f64;
            if !promising.contains(position)
                && !looks_random(block)
                && codec.compress(policy.algorithm, block).len() as f64 <= bytes_max
            {
                promising.insert(*position);
            }
        }
        self.candidates.retain(|it| it.probe.is_none() || promising.contains(&it.position));
    }

    /// Adds the next block to the first candidate's bundle, or completes that.
    fn compress_block(&mut self, codec: &mut Codec) {
        let Some(candidate) = self.candidates.front() else { return };
        let begun = self.begun.get_or_insert_with(|| {
            let builder = Builder::new(candidate.policy.algorithm, pool_at(candidate.position));
            Begun { builder, members: Vec::new(), done: 0 }
        });
        let Some(source) = candidate.blocks.get(begun.done) else { return self.end_bundle() };

        begun.done += 1;
        match stored_form(codec, candidate, source, &self.read) {
            Some(stored) => {
                begun.builder.push(&stored);
                begun.members.push(source.name);
            }
            // A bad block stays where it is, for a reader or a scrub to report.
            None if source.stored.member.is_none() => {}
            None => {
                self.begun = None;
                self.candidates.pop_front();
            }
        }
    }

    fn end_bundle(&mut self) {
        let candidate = self.candidates.pop_front().expect("its bundle has been begun");
        let Begun { builder, members, .. } = self.begun.take().expect("it has been begun");
        let plain = members.iter().filter(|member| member_at(member.from).is_none()).count();
        let count = builder.carrier_count();
        if candidate.gains(plain, count) && count <= MEMBERS_MAX {
            let (carriers, bundle) = builder.finish();
            self.built.push(Built { candidate, bundle, members, carriers });
        }
    }

    /// Appends the carriers to `stream`, as far as there are segments to spare.
    fn append(&mut self, core: &mut Core, stream: &mut ColdStream) {
        let mut blocks = Vec::new();
        for built in &self.built {
            let first = built.candidate.number * GROUP;
            blocks.extend((0..).zip(&built.carriers).map(|(number, data)| {
                let laddr = first + u64::from(Carrier { number, place: 0 }.index());
                LiveBlock { moved: Moved { laddr, from: 0 }, data: data.clone() }
            }));
        }

        let mut places = Vec::new();
        while places.len() < blocks.len()
            && (stream.blocks_left(&core.segments) > 0 || may_take_segment(core))
            && let Some(record) = stream.append(core, &blocks[places.len()..], |_| WRITE, true)
        {
            self.appended.push(core.segments.of(record.to));
            self.in_flight += record.writes as usize;
            places.extend((record.to..).take(record.blocks));
        }

        let mut places = places.into_iter();
        for mut built in std::mem::take(&mut self.built) {
            let count = std::mem::take(&mut built.carriers).len();
            let own = (0..).zip(places.by_ref().take(count));
            let own: Vec<_> = own.map(|(number, place)| Carrier { number, place }).collect();
            if own.len() == count {
                self.built.push(Built { bundle: built.bundle.at(&own), ..built });
            } else {
                self.put_off(&built);
            }
        }
        if !self.built.is_empty() && !core.config.superblock.has_bundles {
            self.mark_format(core);
        }
    }

    /// Writes the superblock that keeps earlier releases out.
    ///
    /// Several shards may do so at once, so all write only the first copy, and a power cut leaves
    /// the other intact. The next start rewrites that one.
    fn mark_format(&mut self, core: &mut Core) {
        let marked = Superblock { has_bundles: true, ..core.config.superblock };
        core.config.superblock = marked;
        core.write(WRITE, marked.offsets()[0], marked.encode(), true);
        self.in_flight += 1;
    }

    fn put_off(&mut self, built: &Built) {
        let blocks = built.candidate.plain().count() as u32;
        self.put_off.push(PutOff { position: built.candidate.position, blocks });
    }

    /// Journals the bundles whose pages are in memory. Returns the pages that the others need.
    pub fn commit(&mut self, core: &mut Core) -> Vec<TreeError> {
        let mut missing = Vec::new();
        for built in std::mem::take(&mut self.built) {
            match core.meta.touch_group(built.candidate.number) {
                Ok(_) if !core.has_segments_for_moves() => self.put_off(&built),
                Ok(_) if still_gains(core, &built) => {
                    let (group, bundle) = (built.candidate.number, built.bundle);
                    core.change(Change::Bundle { group, bundle, blocks: built.members });
                    pack_leaves(core, group);
                }
                Err(error @ TreeError::Missing(_)) => {
                    missing.push(error);
                    self.built.push(built);
                }
                Ok(_) | Err(TreeError::Corrupt { .. }) => {}
            }
        }
        missing
    }

    /// Unpins the segments.
    pub fn finish(self, core: &mut Core) -> Vec<PutOff> {
        self.pinned.iter().for_each(|segment| core.segments.unpin(*segment));
        self.appended.iter().for_each(|segment| core.segments.end_append(*segment));
        core.reap_segments();
        self.put_off
    }
}

/// The bytes of a block in the candidate's new bundle; `None` if it cannot be read or verified.
fn stored_form(
    codec: &mut Codec,
    candidate: &Candidate,
    &Source { stored, .. }: &Source,
    read: &BTreeMap<u32, Bytes>,
) -> Option<Vec<u8>> {
    let (algorithm, first) = (candidate.policy.algorithm, &read.get(&stored.place)?[..]);
    let mut block = [0; BLOCK_SIZE];
    let bytes = match stored.member {
        None => codec.compress(algorithm, first),
        Some(member) if member.algorithm == algorithm => {
            member.bytes([first, read.get(&member.last_place)?]).into_owned()
        }
        Some(member) => {
            stored.decompress(codec, [first, read.get(&member.last_place)?], &mut block).ok()?;
            codec.compress(algorithm, &block)
        }
    };

    // This verifies the library too, before the only other copy is given up.
    let is_whole = codec.decompress(algorithm, &bytes, &mut block);
    (is_whole && checksum::matches(&block, stored.crc)).then_some(bytes)
}

/// Whether a bundle takes no more space than it frees, although blocks may have left meanwhile.
fn still_gains(core: &Core, built: &Built) -> bool {
    let Ok(Some(group)) = core.meta.group_ref(built.candidate.number) else { return false };
    let (mut members, mut freed): (Members, _) = (0, group.carriers().len());
    for (number, block) in built.members.iter().enumerate() {
        if group.at(block.index, block.from).is_some() {
            members |= 1 << number;
            freed += usize::from(member_at(block.from).is_none());
        }
    }
    group.version_count() <= VERSIONS_MAX && built.bundle.carriers(members).len() < freed
}
