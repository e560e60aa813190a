//! The writes of an active primary that are not durable everywhere yet: who gets each, and when it is acknowledged.

use super::log::Entry;
use super::replicate::NewWrite;
use super::{Effect, LocalCopy, Targets};
use messenger::message::Message;
use messenger::messages::peer::{PgHead, RepOpHead, rep_op_message};
use std::collections::VecDeque;
use std::time::Duration;
use types::{HObject, Instant, OsdId};

/// How long a link of a chain may pass nothing on before the primary sends its writes directly. A replica does not keep
/// what it forwards, so this is how writes are repeated after a lost session between two replicas.
const CHAIN_PATIENCE: Duration = Duration::from_secs(2);

/// A write that is durable on the acting set, and is not acknowledged because too few OSDs have its object.
#[derive(Debug, Clone)]
struct Held {
    version: u64,
    object: HObject,
    write_id: u64,
}

/// A write in flight.
#[derive(Debug, Clone)]
struct InFlight {
    version: u64,
    /// The OSDs that have not acknowledged: one bit per position in the acting set, then one per recovery target.
    waiting: u32,
    write_id: u64,
    /// Of the same request, sent again.
    joined: Vec<u64>,
    message: Option<Message>,
    entry_alone: Option<Box<EntryAlone>>,
    /// The object, if recovery targets have to have it before the write is acknowledged.
    object: Option<Box<HObject>>,
    /// Only the first replica was sent it, and has to pass it on.
    is_chained: bool,
}

/// Writes, and bytes of them, by which a recovery target may lag before clients wait for it.
const ANSWERED_MAX: usize = 1024;
const ANSWERED_BYTES_MAX: usize = 8 << 20;

/// The form of a write for recovery targets that are missing its object.
#[derive(Debug, Clone)]
struct EntryAlone {
    /// As [`InFlight::waiting`].
    places: u32,
    message: Message,
}

/// Writes that were acknowledged to clients and that recovery targets do not have yet.
#[derive(Debug, Clone, Default)]
struct Answered {
    writes: usize,
    /// The size of the data that is kept for recovery targets.
    bytes: usize,
}

impl InFlight {
    fn bytes(&self) -> usize {
        self.message.as_ref().map_or(0, |message| message.data.len())
    }
    /// What the OSD at this place gets.
    fn message_for(&self, place: usize) -> Option<&Message> {
        match &self.entry_alone {
            Some(alone) if alone.places & (1 << place) != 0 => Some(&alone.message),
            _ => self.message.as_ref(),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Writes {
    /// Oldest first.
    in_flight: VecDeque<InFlight>,
    /// The first of them, which only recovery targets have yet to acknowledge.
    answered: Answered,
    /// In the order of their versions, apart from resent requests.
    held: Vec<Held>,
    /// The oldest write that a chain has not passed on, and when that was first seen.
    stalled: Option<(u64, Instant)>,
}

impl Writes {
    pub fn len(&self) -> usize {
        self.in_flight.len()
    }

    /// Acknowledges `write_id` together with the write of this version.
    pub fn join(&mut self, version: u64, write_id: u64) {
        let write = self.in_flight.iter_mut().find(|write| write.version == version);
        write.expect("an incomplete entry is in flight").joined.push(write_id);
    }

    /// Holds the reply to a resent request if its first attempt could not be acknowledged now. Returns whether it does.
    pub fn hold_resent(
        &mut self,
        local: &LocalCopy,
        targets: &Targets,
        entry: &Entry,
        write_id: u64,
    ) -> bool {
        let shortfall = local.info.mapping.shortfall();
        let is_held = shortfall > 0 && targets.count_with(&entry.object()) < shortfall;
        if is_held {
            self.held.push(Held {
                version: entry.version.version,
                object: entry.object(),
                write_id,
            });
        }
        is_held
    }

    /// Acknowledges the held writes whose objects enough targets have now, and has the other objects pushed first.
    pub fn release_held(&mut self, local: &LocalCopy, targets: &mut Targets, fx: &mut Vec<Effect>) {
        if self.held.is_empty() {
            return;
        }
        let shortfall = local.info.mapping.shortfall();
        let safe = self.held.extract_if(.., |held| targets.count_with(&held.object) >= shortfall);
        fx.extend(safe.map(|held| Effect::Reply { write_id: held.write_id }));
        targets.hurry(self.held.iter().map(|held| &held.object), fx);
    }

    /// The last version that the log may forget. The reply to a resent request is made from its entry.
    pub fn forgettable(&self) -> u64 {
        self.held.iter().map(|held| held.version - 1).min().unwrap_or(u64::MAX)
    }

    /// Whether the newest write depends on a replica to pass it on.
    pub fn has_chained(&self) -> bool {
        self.in_flight.back().is_some_and(|write| write.is_chained)
    }

    /// Sends the writes in flight directly if a chain has stopped passing them on.
    pub fn on_tick(
        &mut self,
        local: &LocalCopy,
        targets: &Targets,
        now: Instant,
        fx: &mut Vec<Effect>,
    ) {
        let (mapping, mut unanswered) =
            (&local.info.mapping, self.in_flight.iter().skip(self.answered.writes));
        let Some(first) = mapping.successor(local.me) else { return };
        let first_place = place_of(local, targets, first).map_or(0, |place| 1 << place);
        let oldest = unanswered.find(|write| write.is_chained && write.waiting & first_place == 0);
        self.stalled = oldest.map(|write| {
            self.stalled
                .filter(|(version, _)| *version == write.version)
                .unwrap_or((write.version, now))
        });
        if self.stalled.is_some_and(|(_, since)| now >= since + CHAIN_PATIENCE) {
            for osd in
                mapping.acting.iter().map(|m| m.osd).filter(|osd| ![local.me, first].contains(osd))
            {
                self.resend(local, targets, osd, fx);
            }
            self.in_flight.iter_mut().for_each(|write| write.is_chained = false);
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
        let (following, lacking) = targets.places_for(local, write);
        let members = local.info.mapping.acting.len();
        assert!(members + targets.osds().count() <= 32, "one bit for each");
        let pg = PgHead { pg: local.id, epoch: local.epoch };
        let head = RepOpHead { pg, complete: local.complete, tail_replies: write.tail_replies };
        let message = (members > 1 || following != lacking).then(|| {
            let mut message = rep_op_message(head, entry.bytes(), &write.changes);
            if let Some(crc) = write.data_crc {
                message.data.set_crc(crc);
            }
            message
        });
        let first = local.info.mapping.successor(local.me);
        if let Some(message) = &message {
            let is_direct = |osd: OsdId| first.map_or(osd != local.me, |first| osd == first);
            for member in local.info.mapping.acting.iter().filter(|m| is_direct(m.osd)) {
                fx.push(Effect::Replicate { to: member.osd, message: message.clone() });
            }
        }
        let entry_alone = (lacking != 0).then(|| {
            let message = rep_op_message(head, entry.bytes(), &[]);
            Box::new(EntryAlone { places: lacking, message })
        });
        let in_flight = InFlight {
            version,
            waiting: (1u64 << members).wrapping_sub(1) as u32 | following,
            write_id: write.write_id,
            joined: Vec::new(),
            message,
            entry_alone,
            object: (local.info.mapping.shortfall() > 0).then(|| Box::new(write.object.clone())),
            is_chained: first.is_some() && members > 2,
        };
        for (index, target) in targets.iter().filter(|(_, t)| t.follows()) {
            let message =
                in_flight.message_for(members + index).expect("made for those who follow");
            fx.push(Effect::Replicate { to: target.osd, message: message.clone() });
        }
        self.in_flight.push_back(in_flight);
    }

    /// Writes that are not durable everywhere, and the OSDs that the oldest of them waits for.
    pub fn waits_for(&self, local: &LocalCopy, targets: &Targets) -> (usize, Vec<OsdId>) {
        let oldest = self.in_flight.front().map_or(0, |write| write.waiting);
        let members = local.info.mapping.acting.iter().map(|m| m.osd).chain(targets.osds());
        let late = members.enumerate().filter(|(place, _)| oldest & (1 << place) != 0);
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
        let Some(place) = place_of(local, targets, osd) else { return };
        for write in self.in_flight.iter_mut().take_while(|w| w.version <= version) {
            write.waiting &= !(1 << place);
        }
        // Hold the reply until every member has it: any of them may be the only survivor.
        let needed = self.needed_places(local, targets);
        while let Some(write) = self.in_flight.get_mut(self.answered.writes) {
            if write.waiting & needed != 0 {
                break;
            }
            local.complete = write.version;
            let write_ids = std::iter::once(write.write_id).chain(write.joined.drain(..));
            match &write.object {
                None => fx.extend(write_ids.map(|write_id| Effect::Reply { write_id })),
                Some(object) => {
                    let held = |write_id| Held {
                        version: write.version,
                        object: (**object).clone(),
                        write_id,
                    };
                    self.held.extend(write_ids.map(held));
                }
            }
            if write.entry_alone.as_ref().is_some_and(|alone| write.waiting & !alone.places == 0) {
                write.message = None;
            }
            self.answered.writes += 1;
            self.answered.bytes += write.bytes();
        }
        while self.in_flight.front().is_some_and(|w| w.waiting == 0) {
            let write = self.in_flight.pop_front().expect("there is a first write");
            self.answered.writes -= 1;
            self.answered.bytes -= write.bytes();
        }
    }

    /// Returns the OSDs that clients wait for: the acting set, and targets that are complete, lag far behind, or
    /// count towards `min_size`.
    fn needed_places(&self, local: &LocalCopy, targets: &Targets) -> u32 {
        let members = local.info.mapping.acting.len();
        let far = self.answered.writes >= ANSWERED_MAX || self.answered.bytes >= ANSWERED_BYTES_MAX;
        let is_short = local.info.mapping.shortfall() > 0;
        let needed = targets.iter().filter(|(_, target)| far || is_short || target.lacks_nothing());
        needed.fold((1u64 << members).wrapping_sub(1) as u32, |all, (at, _)| {
            all | 1 << (members + at)
        })
    }

    /// Sends `osd` all writes again that it has not acknowledged.
    pub fn resend(&self, local: &LocalCopy, targets: &Targets, osd: OsdId, fx: &mut Vec<Effect>) {
        let Some(place) = place_of(local, targets, osd) else { return };
        for write in self.in_flight.iter().filter(|write| write.waiting & (1 << place) != 0) {
            fx.extend(
                write
                    .message_for(place)
                    .map(|message| Effect::Replicate { to: osd, message: message.clone() }),
            );
        }
    }
}

/// Returns the position of `osd` in the acting set, or behind it among the recovery targets.
fn place_of(local: &LocalCopy, targets: &Targets, osd: OsdId) -> Option<usize> {
    let acting = &local.info.mapping.acting;
    let member = acting.iter().position(|m| m.osd == osd);
    let among_targets = || targets.osds().position(|target| target == osd);
    member.or_else(|| among_targets().map(|index| acting.len() + index))
}
