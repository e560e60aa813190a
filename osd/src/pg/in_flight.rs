//! Writes in flight: those that an active primary has logged and that are not durable on all of its peers yet.
//!
//! This file sends each write to the acting set and the recovery targets, and decides when a client may get its reply.
//! An OSD's *index* is its index in the acting set. Recovery targets follow the acting set.

use super::log::Entry;
use super::replicate::{NewWrite, WriteId};
use super::scheme::{self, Replicas, Watchdog};
use super::{Effect, LocalCopy, Targets};
use messenger::message::Message;
use messenger::messages::peer::{PgHead, RepOpHead, rep_op_message};
use std::collections::VecDeque;
use std::rc::Rc;
use types::bound::Bound;

use types::{Instant, OsdId};

/// A write in flight.
#[derive(Debug, Clone)]
struct InFlight {
    version: u64,
    /// The OSDs that have not acknowledged, with one bit for each index.
    waiting: u32,
    write_id: Option<WriteId>,
    /// Later attempts of the same request.
    joined: Vec<WriteId>,
    message: Option<Rc<Message>>,
    entry_alone: Option<Box<EntryAlone>>,
    /// The replicas that get it from another replica.
    relayed: Replicas,
}

/// Writes, and bytes of them, by which a recovery target may lag before clients wait for it.
const LAG_WRITES_MAX: Bound = Bound { name: "osd.target_lag_writes", value: 1024, least: 2 };
const LAG_BYTES_MAX: Bound =
    Bound { name: "osd.target_lag_bytes", value: 8 << 20, least: 16 << 10 };

/// The form of a write for recovery targets that are missing its object.
#[derive(Debug, Clone)]
struct EntryAlone {
    /// As [`InFlight::waiting`].
    targets: u32,
    message: Rc<Message>,
}

/// Writes that were acknowledged to clients and that recovery targets do not have yet.
#[derive(Debug, Clone, Default)]
struct Lag {
    writes: usize,
    /// The size of the data that is kept for recovery targets.
    bytes: usize,
}

impl InFlight {
    fn bytes(&self) -> usize {
        self.message.as_ref().map_or(0, |message| message.data.len())
    }
    /// What the OSD at this index gets.
    fn message_for(&self, index: usize) -> Option<&Rc<Message>> {
        match &self.entry_alone {
            Some(alone) if alone.targets & (1 << index) != 0 => Some(&alone.message),
            _ => self.message.as_ref(),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Writes {
    /// Oldest first.
    in_flight: VecDeque<InFlight>,
    /// The first of them, which only recovery targets have yet to acknowledge.
    lag: Lag,
    watchdog: Watchdog,
}

impl Writes {
    pub fn len(&self) -> usize {
        self.in_flight.len()
    }

    /// Acknowledges `write_id` together with the write of this version.
    pub fn join(&mut self, version: u64, write_id: WriteId) {
        let write = self.in_flight.iter_mut().find(|write| write.version == version);
        write.expect("an incomplete entry is in flight").joined.push(write_id);
    }

    /// Whether the newest write depends on a replica to pass it on.
    pub fn has_relayed(&self) -> bool {
        self.in_flight.back().is_some_and(|write| write.relayed != 0)
    }

    /// Sends the writes in flight directly to the replicas that have waited too long for another one to relay them.
    pub fn on_tick(
        &mut self,
        local: &LocalCopy,
        targets: &Targets,
        now: Instant,
        fx: &mut Vec<Effect>,
    ) {
        let mapping = &local.info.mapping;
        let is_with_relay = |write: &&InFlight| {
            write.relayed != 0 && write.waiting & mapping.replicas() & !write.relayed == 0
        };
        let oldest = self.in_flight.iter().skip(self.lag.writes).find(is_with_relay);
        if self.watchdog.has_stalled(now, oldest.map(|write| write.version)) {
            for osd in mapping.osds_of(oldest.map_or(0, |write| write.relayed)) {
                self.resend(local, targets, osd, fx);
            }
            self.in_flight.iter_mut().for_each(|write| write.relayed = 0);
        }
    }

    /// Sends a write to the acting set and to the targets.
    pub fn send(
        &mut self,
        local: &LocalCopy,
        targets: &mut Targets,
        entry: &Entry,
        write: &NewWrite,
        fx: &mut Vec<Effect>,
    ) {
        let version = write.version.version;
        // Acknowledgements are cumulative, so a gap would be acknowledged with the next write.
        let previous = self.in_flight.back().map_or(local.complete, |write| write.version);
        assert_eq!(version, previous + 1, "pg {}: the writes in flight have a gap", local.id);

        let (following, lacking) = targets.places_for(local, write);
        let (mapping, members) = (&local.info.mapping, local.info.mapping.acting.len());
        assert!(members + targets.osds().count() <= 32, "one bit for each");
        let pg = PgHead { pg: local.id, epoch: local.epoch };
        let head = RepOpHead { pg, complete: local.complete, tail_replies: write.tail_replies };
        let message = (members > 1 || following != lacking).then(|| {
            let mut message = rep_op_message(head, entry.bytes(), &write.changes);
            if let Some(crc) = write.data_crc {
                message.data.set_crc(crc);
            }
            Rc::new(message)
        });
        let direct = scheme::of(mapping, write.tail_replies).receivers(mapping, local.me);
        if let Some(message) = &message {
            for to in mapping.osds_of(direct) {
                fx.push(Effect::Replicate { to, message: message.clone() });
            }
        }
        let entry_alone = (lacking != 0).then(|| {
            let message = Rc::new(rep_op_message(head, entry.bytes(), &[]));
            Box::new(EntryAlone { targets: lacking, message })
        });
        let in_flight = InFlight {
            version,
            waiting: (1u64 << members).wrapping_sub(1) as u32 | following,
            write_id: write.write_id,
            joined: Vec::new(),
            message,
            entry_alone,
            relayed: mapping.replicas() & !direct,
        };
        for (index, target) in targets.iter().filter(|(_, t)| t.follows()) {
            let message = in_flight
                .message_for(members + index)
                .expect("a target that follows has a message");
            fx.push(Effect::Replicate { to: target.osd, message: message.clone() });
        }
        self.in_flight.push_back(in_flight);
    }

    /// Writes that are not durable everywhere, and the OSDs that the oldest of them waits for.
    pub fn waits_for(&self, local: &LocalCopy, targets: &Targets) -> (usize, Vec<OsdId>) {
        let oldest = self.in_flight.front().map_or(0, |write| write.waiting);
        let members = local.info.mapping.acting.iter().map(|m| m.osd).chain(targets.osds());
        let late = members.enumerate().filter(|(index, _)| oldest & (1 << index) != 0);
        (self.in_flight.len(), late.map(|(_, osd)| osd).collect())
    }

    /// `osd` has everything up to `version` durably.
    pub fn on_ack(
        &mut self,
        local: &mut LocalCopy,
        targets: &Targets,
        osd: OsdId,
        version: u64,
        fx: &mut Vec<Effect>,
    ) {
        let Some(index) = index_of(local, targets, osd) else { return };
        for write in self.in_flight.iter_mut().take_while(|w| w.version <= version) {
            write.waiting &= !(1 << index);
        }
        // Hold the reply until every replica has it: any of them may be the only survivor.
        let needed = self.needed(local, targets);
        while let Some(write) = self.in_flight.get_mut(self.lag.writes) {
            if write.waiting & needed != 0 {
                break;
            }
            assert!(
                write.version <= local.durable,
                "pg {}: {} is not durable here",
                local.id,
                write.version
            );
            local.complete = write.version;
            let write_ids = write.write_id.into_iter().chain(write.joined.drain(..));
            fx.extend(write_ids.map(|write_id| Effect::Reply { write_id }));
            if write.entry_alone.as_ref().is_some_and(|alone| write.waiting & !alone.targets == 0) {
                write.message = None;
            }
            self.lag.writes += 1;
            self.lag.bytes += write.bytes();
        }
        while self.in_flight.front().is_some_and(|w| w.waiting == 0) {
            let write = self.in_flight.pop_front().expect("there is a first write");
            self.lag.writes -= 1;
            self.lag.bytes -= write.bytes();
        }
    }

    /// Returns the OSDs that clients wait for: the acting set, and targets that are complete, lag far behind, or
    /// count towards `min_size`.
    fn needed(&self, local: &LocalCopy, targets: &Targets) -> u32 {
        let members = local.info.mapping.acting.len();
        let far = LAG_WRITES_MAX.is_reached_by(self.lag.writes)
            || LAG_BYTES_MAX.is_reached_by(self.lag.bytes);
        let needed = targets.iter().filter(|(_, t)| far || t.counts || t.lacks_nothing());
        needed.fold((1u64 << members).wrapping_sub(1) as u32, |all, (at, _)| {
            all | 1 << (members + at)
        })
    }

    /// Sends `osd` all writes again that it has not acknowledged.
    pub fn resend(&self, local: &LocalCopy, targets: &Targets, osd: OsdId, fx: &mut Vec<Effect>) {
        let Some(index) = index_of(local, targets, osd) else { return };
        for write in self.in_flight.iter().filter(|write| write.waiting & (1 << index) != 0) {
            let message = write.message_for(index).cloned();
            fx.extend(message.map(|message| Effect::Replicate { to: osd, message }));
        }
    }
}

/// Returns the index of `osd`, if it gets writes.
fn index_of(local: &LocalCopy, targets: &Targets, osd: OsdId) -> Option<usize> {
    let acting = &local.info.mapping.acting;
    let member = acting.iter().position(|m| m.osd == osd);
    let among_targets = || targets.osds().position(|target| target == osd);
    member.or_else(|| among_targets().map(|index| acting.len() + index))
}
