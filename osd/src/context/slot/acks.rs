//! Acknowledgements of replicas. A PG sends at most one per turn: an answer on the primary's
//! session, or one on its own session with a report of the device's free space.

use crate::context::{Context, Out, PgContext};
use crate::space::AMPLE;
use messenger::messages::peer::{Body, PeerMessage, RepAck, SpaceReport};
use types::node::ConnId;
use types::{HObject, OsdId};

impl Context<'_> {
    /// Sends one acknowledgement for each PG that has made writes durable in this turn.
    #[inline]
    pub fn send_acks(&mut self) {
        let has_pg_input = std::mem::take(&mut self.pending.has_pg_input);
        if (has_pg_input || !self.pending.owing.is_empty()) && self.store.needs_step() {
            self.report_space(false);
        }
        if !self.pending.owing.is_empty() {
            self.send_owed_acks();
        }
    }

    fn send_owed_acks(&mut self) {
        let mut owing = std::mem::take(&mut self.pending.owing);
        owing.sort_unstable();
        owing.dedup();
        for id in owing.drain(..) {
            if let Some(cx) = &mut self.resolve(id)
                && let Some(ack) = cx.pg.take_ack()
            {
                match ack.session.filter(|_| cx.has_ample_space()) {
                    Some(session) => cx.answer(session, ack.version),
                    None => cx.send_ack(ack.to, ack.version),
                }
            }
        }
        self.pending.owing = owing;
    }

    /// Acknowledges once more for the PGs of a primary whose session was lost. No later write may come to repeat it.
    pub fn ack_again(&mut self, primary: OsdId) {
        for (id, slot) in self.pgs.iter_mut() {
            if slot.mapping().primary == Some(primary) && slot.ack_again() {
                self.pending.owing.push(*id);
            }
        }
    }

    /// Reports the device's space to every primary that has an older report. This happens at each tick, and at once
    /// when the device passes a ratio or a quarter of its free space has gone, because a write that a primary admits on
    /// an old report blocks the whole shard if it does not fit.
    pub fn report_space(&mut self, is_tick: bool) {
        let space = self.store.space();
        let (state, report) = (space.state(), space.report());
        let (old_state, old) = self.store.space_reported;
        let is_urgent = state != old_state
            || report.is_exhausted != old.is_exhausted
            || report.room < old.room / 4 * 3;
        if !is_tick && !is_urgent {
            return;
        }
        if state != old_state {
            self.out.push(Out::StateChanged);
        }
        self.store.space_reported = (state, report);
        for (id, slot) in self.pgs.iter_mut() {
            if slot.interval.reported.unwrap_or(AMPLE) != slot.report(report) && slot.ack_again() {
                self.pending.owing.push(*id);
            }
        }
    }
}

impl PgContext<'_> {
    /// Whether ample space is both true and the last report. With less, an answer could overtake
    /// the reports, and the primary would go on writing by an old one. Without any report, it would
    /// send a recovery target only log entries.
    fn has_ample_space(&mut self) -> bool {
        self.pg.report(self.store.space().report()) == AMPLE
            && self.pg.interval.reported == Some(AMPLE)
    }

    /// Acknowledges the PG's log up to `version` on the session that has brought its last write.
    fn answer(&mut self, conn: ConnId, version: u64) {
        if self.view.booted {
            let (pg, epoch) = (self.pg.id(), self.pg.epoch());
            let message = PeerMessage { pg, epoch, body: Body::Answer { version } }.encode();
            self.out.push(Out::Answer { conn, message: Box::new(message) });
        }
    }

    /// Acknowledges the PG's log up to `version`.
    fn send_ack(&mut self, to: OsdId, version: u64) {
        let space = self.pg.report(self.store.space().report());
        self.pg.interval.reported = Some(space);
        self.send(to, Body::RepAck(RepAck { version, space }));
    }

    /// A primary assumes that a replica has space until it gets a report, so it needs one before it serves.
    pub(super) fn report_space_first(&mut self, primary: OsdId) {
        self.pg.interval.refuses_transfers = false;
        if self.pg.interval.reported.unwrap_or(AMPLE) != self.store.space().report() {
            self.send_ack(primary, 0);
        }
    }

    /// Takes a replica's report.
    pub fn on_space_report(&mut self, from: OsdId, report: SpaceReport) {
        let old = self.pg.interval.space.insert(from, report);
        if old.unwrap_or(AMPLE).refuses_transfers != report.refuses_transfers {
            self.report_soon();
        }
    }

    /// Records whether a chunk of `object` was refused for lack of space, and informs the primary of a change.
    pub fn note_chunk_refused(&mut self, object: &HObject, is_refused: bool) {
        let (id, primary) = (self.pg.id(), self.pg.mapping().primary);
        if is_refused && !std::mem::replace(&mut self.pg.interval.refusal_logged, true) {
            self.alarm(match self.store.lost.damages(self.view, id) {
                true => format!("pg {id}: a copy of {object} cannot be stored beside a lost page"),
                false => format!("pg {id}: no free space for a copy of {object}"),
            });
        }
        if std::mem::replace(&mut self.pg.interval.refuses_transfers, is_refused) == is_refused {
            return;
        }
        match primary {
            Some(primary) if primary == self.me => self.report_soon(),
            _ if self.pg.ack_again() => self.pending.owing.push(id),
            Some(primary) => self.send_ack(primary, 0),
            None => {}
        }
    }
}
