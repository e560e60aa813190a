//! What the hosts and the administrator have seen, and the rules that it has to obey:
//!
//! * The history of each block is linearizable. An attempt that its host has given up takes effect before its command completes, or never.
//! * A snapshot is a read of every block. If its creator has asked the gateways to quiesce, it is also a state that a crash could leave.
//! * No write of a preempted host takes effect after the preemption has completed, and no other command meets a conflict.

use super::{BLOCK_BYTES, BLOCKS};
use crate::linear::{self, Action, Operation, State};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use types::Instant;

/// The host that is preempted, and the client number of the administrator.
const VICTIM: u8 = 1;
pub const ADMIN: u8 = 9;

pub type SharedHistory = Rc<RefCell<History>>;

/// A block holds one tag, repeated. That of a zeroed block is 0.
pub fn block_of(tag: u64) -> Vec<u8> {
    tag.to_le_bytes().repeat(BLOCK_BYTES / 8)
}

pub fn tags_of(data: &[u8]) -> Result<Vec<u64>, String> {
    let tag = |block: &[u8]| {
        let tag = u64::from_le_bytes(*block.first_chunk().expect("a block is longer than a tag"));
        (block == block_of(tag))
            .then_some(tag)
            .ok_or_else(|| format!("a block of tag {tag} is torn"))
    };
    data.chunks(BLOCK_BYTES).map(tag).collect()
}

/// How the last attempt of a change has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    Done,
    /// The block did not have this tag.
    Differs(u64),
    Conflict,
}

pub struct Change {
    pub host: u8,
    pub blocks: Range<u64>,
    pub action: Action,
    pub ending: Ending,
}

pub struct Snapshot {
    pub name: String,
    pub tags: Vec<u64>,
    pub is_quiesced: bool,
}

#[derive(Default)]
pub struct History {
    blocks: [Vec<Operation>; BLOCKS as usize],
    commands: u64,
    /// For each tag whose command has succeeded: its blocks, and the time from its first attempt to its completion.
    writes: BTreeMap<u64, (Range<u64>, Range<Instant>)>,
    pub snapshots: Vec<Snapshot>,
    /// The time from the first attempt of the preemption to its completion.
    pub preemption: Option<Range<Instant>>,
    pub conflicts: Vec<(u8, Instant)>,
    pub anomalies: Vec<String>,
}

impl History {
    pub fn commands(&self) -> u64 {
        self.commands
    }

    pub fn add_read(&mut self, client: u8, time: Range<Instant>, first: u64, tags: &[u64]) {
        self.commands += 1;
        for (block, tag) in self.blocks[first as usize..].iter_mut().zip(tags) {
            let action = Action::Read((*tag != 0).then(|| State::new(*tag)));
            block.push(Operation {
                returned: Some(time.end),
                ..Operation::new(client.into(), action, time.start)
            });
        }
    }

    /// `attempts` has the time at which each began.
    pub fn add_change(&mut self, change: Change, attempts: &[Instant], now: Instant) {
        let Change { host, blocks, action, ending } = change;
        let (last, earlier) = attempts.split_last().expect("a change has an attempt");
        let operation = |action, called| Operation {
            returned: Some(now),
            ..Operation::new(host.into(), action, called)
        };
        let given_up = |called: &Instant| match ending {
            // The last attempt has not reached an OSD, so only the preemption stops the earlier ones.
            Ending::Conflict => Operation::new(host.into(), action, *called),
            _ => Operation { is_optional: true, ..operation(action, *called) },
        };
        let mut operations: Vec<Operation> = earlier.iter().map(given_up).collect();
        match ending {
            Ending::Done => operations.push(operation(action, *last)),
            Ending::Differs(expected) => {
                operations.push(operation(Action::Differs(expected), *last))
            }
            Ending::Conflict => self.conflicts.push((host, now)),
        }
        if let (Ending::Done, Action::Write(tag) | Action::Swap { tag, .. }) = (ending, action) {
            self.writes.insert(tag, (blocks.clone(), attempts[0]..now));
        }
        blocks.for_each(|block| self.blocks[block as usize].extend_from_slice(&operations));
        self.commands += 1;
    }

    pub fn check(&self) -> Vec<String> {
        let mut failures = self.anomalies.clone();
        for (block, operations) in self.blocks.iter().enumerate() {
            let operations: Vec<_> =
                operations.iter().filter_map(|op| self.preempted(op)).collect();
            if let Err(violation) = linear::check(&operations) {
                failures.push(format!("block {block} is not linearizable: {violation}"));
            }
        }
        let began = self.preemption.as_ref().map_or(Instant::NEVER, |time| time.start);
        let is_wrong = |(host, at): &&(u8, Instant)| *host != VICTIM || *at < began;
        let conflicts = self.conflicts.iter().filter(is_wrong);
        failures
            .extend(conflicts.map(|(host, at)| format!("host {host} has a conflict at {at:?}")));
        let quiesced = self.snapshots.iter().filter(|snapshot| snapshot.is_quiesced);
        failures.extend(quiesced.filter_map(|snapshot| self.find_gap(snapshot)));
        failures
    }

    /// Ends a write of the victim with the preemption. One that began later and has succeeded then fits nowhere.
    fn preempted(&self, operation: &Operation) -> Option<Operation> {
        let is_victims =
            operation.client == u32::from(VICTIM) && !matches!(operation.action, Action::Read(_));
        let Some(Range { end, .. }) = self.preemption.clone().filter(|_| is_victims) else {
            return Some(operation.clone());
        };
        let is_optional = operation.is_optional || operation.returned.is_none();
        let returned = Some(operation.returned.map_or(end, |returned| returned.min(end)));
        (!is_optional || operation.called <= end).then(|| Operation {
            returned,
            is_optional,
            ..operation.clone()
        })
    }

    /// Looks for a write that the snapshot lacks, although it had completed before one began that the snapshot has.
    fn find_gap(&self, snapshot: &Snapshot) -> Option<String> {
        let time_of = |tag: &u64| self.writes.get(tag).map(|(_, time)| time);
        let newest = snapshot.tags.iter().filter_map(time_of).map(|time| time.start).max()?;
        (0..).zip(&snapshot.tags).find_map(|(block, tag)| {
            let kept = time_of(tag)?.end;
            let (lacking, _) = self.writes.iter().find(|(_, (blocks, time))| {
                blocks.contains(&block) && kept < time.start && time.end < newest
            })?;
            Some(format!(
                "snapshot {} has {:?}, and lacks {lacking} in block {block}",
                snapshot.name, snapshot.tags
            ))
        })
    }
}
