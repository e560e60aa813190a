//! Gets a scrub slot on every OSD of a PG, and keeps them.
//!
//! All primaries take the slots one at a time, in the order of the OSDs' IDs, so they cannot wait
//! for each other in a cycle.

use super::schedule::{allows_scrub, choose};
use crate::context::scrubs::{Choice, Phase};
use crate::context::task::{Answer, race};
use crate::context::{Out, PgTask, Shared};
use messenger::messages::scrub::{ScrubSlot, SlotStep};
use std::collections::BTreeSet;
use std::time::Duration;
use types::OsdId;

/// How often the requests are repeated, so that their slots do not expire.
const REPEAT_EVERY: Duration = Duration::from_secs(1);

/// The slots of one scrub.
pub(super) struct Reservation {
    task: PgTask,
    number: u32,
    /// The OSDs that have granted a slot, and the one that is being waited for.
    asked: Vec<OsdId>,
}

impl Reservation {
    pub fn new(task: PgTask, number: u32) -> Self {
        Self { task, number, asked: Vec::new() }
    }

    /// Waits for all slots. Returns `None` if the shard has chosen another scrub meanwhile.
    pub async fn acquire(&mut self) -> Option<Choice> {
        let (io, number) = (self.task.io.clone(), self.number);
        let osds = self.task.with(|cx| {
            let mapping = cx.pg.mapping();
            let members = mapping.acting.iter().chain(mapping.positions.iter().flatten());
            Vec::from_iter(BTreeSet::from_iter(members.map(|member| member.osd)))
        });

        for osd in osds.await {
            self.asked.push(osd);
            let mut grant = io.pending();
            let phase = Phase::Reserving { osd, number, token: grant.token() };
            self.task.with(move |cx| cx.pg.scrubs.phase = Some(phase)).await;

            let mut is_granted = false;
            while !is_granted {
                self.request(self.choice().await?).await;
                let granted = async { is_granted = matches!((&mut grant).await, Answer::Done) };
                race(granted, io.sleep(REPEAT_EVERY)).await;
            }
        }
        self.choice().await
    }

    /// Keeps the slots for as long as the PG may be scrubbed.
    pub async fn keep(&self, choice: Choice) {
        while self.task.with(move |cx| allows_scrub(cx.pg, Some(choice.level))).await {
            self.task.io.sleep(REPEAT_EVERY).await;
            self.request(choice).await;
        }
    }

    pub async fn release(self) {
        self.send(SlotStep::Release).await;
    }

    /// The shard's next scrub, if that is still of this PG.
    async fn choice(&self) -> Option<Choice> {
        self.task.io.with(|cx| choose(cx)).await.filter(|choice| choice.pg == self.task.pg)
    }

    async fn request(&self, Choice { is_requested, .. }: Choice) {
        self.send(if is_requested { SlotStep::OrderedRequest } else { SlotStep::Request }).await;
    }

    async fn send(&self, step: SlotStep) {
        let message = ScrubSlot { pg: self.task.pg, number: self.number, step };
        let outs = self.asked.clone().into_iter().map(move |to| Out::ScrubSlot { to, message });
        self.task.io.with(move |cx| cx.out.extend(outs)).await;
    }
}

/// Wakes the scrub that waits for this reply.
pub fn on_slot(shard: &Shared, from: OsdId, reply: ScrubSlot) {
    let phase = shard.pgs.get(&reply.pg).and_then(|slot| slot.scrubs.phase);
    if let Some(Phase::Reserving { osd, number, token }) = phase
        && (from, reply.number, reply.step) == (osd, number, SlotStep::Granted)
    {
        shard.tasks.answer(token, Answer::Done);
    }
}
