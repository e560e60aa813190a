//! What goes on after a read: data have come, or metadata that were not in memory.
//!
//! Operations of clients go on in `read.rs`, transfers in `sending.rs`. Here is also the work that is no client's
//! operation; what the device refuses of it is tried at each tick.

use super::load::Loading;
use super::look::Question;
use super::sending::{ChunkId, TransferKey};
use super::sweep::Sweeping;
use super::{Out, Shard, Turn};
use crate::map::View;
use crate::pg::meta_object;
use bytes::Bytes;
use messenger::messages::peer::{Chunk, Seen};
use seastore::{Miss, ReadData, ReadError};
use types::time::Now;
use types::{Epoch, HObject, OsdId, PgId};

/// Where the bytes of a read go.
#[derive(Debug)]
pub(super) enum ReadTarget {
    Job {
        job: u64,
        part: usize,
    },
    Transfer(TransferKey),
    /// Data of the object with this number in an answer to a scrub.
    Look {
        id: u64,
        index: usize,
    },
    Task(Task),
    /// Nothing waits: a later look finds them in memory.
    Cache,
    /// The page with this number could not be read, and is tried again.
    Probe(u32),
}

/// Work that goes on when the metadata that it missed are in memory.
#[derive(Debug)]
pub(super) struct Task {
    pub work: Work,
    /// The operator has heard that the device fails it.
    pub said: bool,
}

impl From<Work> for Task {
    fn from(work: Work) -> Self {
        Self { work, said: false }
    }
}

#[derive(Debug)]
pub(super) enum Work {
    /// The map that this OSD stored. What a benchmark left behind goes.
    LoadMap,
    LoadPg(Loading),
    /// The PG's own objects after this one, for itself or for another member.
    List {
        pg: PgId,
        since: Epoch,
        after: HObject,
        to: Option<OsdId>,
    },
    /// Old contents of objects that are being replaced make room: of those after `after`, where
    /// `at` is the first one of which nothing is known.
    FreeOld {
        pg: PgId,
        since: Epoch,
        after: Option<HObject>,
        at: HObject,
    },
    Wipe(PgId),
    Count(PgId),
    /// The search for objects that depend on a lost page.
    SearchDamaged,
    Sweep(Box<Sweeping>),
    /// The first part of an object, of which there may be a copy.
    Chunk(Box<(ChunkId, Chunk, Epoch)>),
    /// Clones of removed snapshots, if this is still the PG's interval.
    Trim {
        pg: PgId,
        since: Epoch,
    },
    /// A question of a scrub.
    Look(Box<Question>),
    /// The scrub under way, if this is still its number.
    Scrub {
        pg: PgId,
        number: u32,
    },
}

impl Shard {
    pub(super) fn on_read(
        &mut self,
        turn: &mut Turn<'_>,
        token: u64,
        result: Result<ReadData, ReadError>,
    ) {
        if let Err(error) = &result {
            self.note_lost_page(error, None, false, turn.out);
        }
        match self.reads.remove(&token) {
            Some(ReadTarget::Job { job, part }) => self.on_job_read(turn, job, part, result),
            Some(ReadTarget::Transfer(key)) => self.on_transfer_read(turn, key, token, result),
            Some(ReadTarget::Look { id, index }) => self.on_looked(turn, (id, index), result),
            Some(ReadTarget::Task(_) | ReadTarget::Cache | ReadTarget::Probe(_)) | None => {}
        }
    }

    /// Has the store fetch what was missed; `target` hears of it. Returns the token.
    pub(super) fn wait(&mut self, miss: &Miss, target: ReadTarget, out: &mut Vec<Out>) -> u64 {
        let token = self.next_token;
        self.next_token += 1;
        self.reads.insert(token, target);
        self.store.fetch(miss, token, &mut self.store_fx);
        self.flush_store(out);
        token
    }

    pub(super) fn wait_task(&mut self, miss: &Miss, task: Task, out: &mut Vec<Out>) {
        self.wait(miss, ReadTarget::Task(task), out);
    }

    pub(super) fn on_metadata(
        &mut self,
        now: Now,
        view: Option<&View>,
        token: u64,
        result: Result<(), ReadError>,
        out: &mut Vec<Out>,
    ) {
        let Some(target) = self.reads.remove(&token) else { return };
        if let Err(error) = &result {
            let object = match &target {
                ReadTarget::Task(Task { work: Work::LoadPg(loading), .. }) => {
                    Some(meta_object(loading.pg))
                }
                _ => None,
            };
            self.note_lost_page(error, object, matches!(target, ReadTarget::Probe(_)), out);
        }
        if let (ReadTarget::Probe(number), Ok(())) = (&target, &result) {
            // It may have left the cache again by the next tick.
            self.lost.retain(|page| page.number() != *number);
        }
        match (target, view) {
            (ReadTarget::Task(task), _) => match result {
                Ok(()) => self.run_task(now, view, task, out),
                Err(e) => self.on_task_failed(now, view, task, e, out),
            },
            (ReadTarget::Job { job, part }, Some(view)) => {
                let result = result.map(|()| ReadData::default());
                self.on_job_read(&mut Turn { now, view, out }, job, part, result);
            }
            (ReadTarget::Transfer(key), Some(view)) => {
                self.on_transfer_metadata(&mut Turn { now, view, out }, key, token, result)
            }
            (ReadTarget::Look { .. } | ReadTarget::Cache | ReadTarget::Probe(_), Some(_))
            | (_, None) => {}
        }
    }

    fn is_since(&self, pg: PgId, since: Epoch) -> bool {
        self.pgs.get(&pg).is_some_and(|s| s.pg.since() == since)
    }

    fn run_task(&mut self, now: Now, view: Option<&View>, task: Task, out: &mut Vec<Out>) {
        let Task { work, said } = task;
        match (work, view) {
            (Work::SearchDamaged, _) => self.lost.is_fetching = false,
            (Work::LoadMap, _) => self.load_map(out),
            (Work::LoadPg(loading), _) => self.load_pg(now, view, loading, said, out),
            (Work::List { pg, since, after, to }, Some(view)) => {
                if self.is_since(pg, since) {
                    self.list(&mut Turn { now, view, out }, pg, after, to);
                }
            }
            (Work::FreeOld { pg, since, after, .. }, _) => {
                if self.is_since(pg, since) {
                    self.free_old(pg, after, out);
                }
            }
            (Work::Sweep(sweeping), Some(view)) => {
                self.sweep_on(&mut Turn { now, view, out }, *sweeping)
            }
            (Work::Chunk(waiting), Some(view)) => {
                let (id, chunk, since) = *waiting;
                if self.is_since(id.pg, since) {
                    self.take_waiting_chunk(&mut Turn { now, view, out }, id, chunk);
                }
            }
            (Work::Look(question), Some(view)) => {
                self.look(&mut Turn { now, view, out }, *question)
            }
            (Work::Scrub { pg, number }, Some(view)) => {
                if self.is_scrubbing(pg, number) {
                    self.ask_members(&mut Turn { now, view, out });
                }
            }
            (Work::Trim { pg, since }, _) => self.trim_again(now.mono, pg, since, true),
            (Work::Wipe(pg), Some(view)) => self.wipe_step(&mut Turn { now, view, out }, pg, said),
            (Work::Count(pg), Some(view)) => {
                if self.count_on(view, pg, out)
                    && let Some(slot) = self.pgs.get_mut(&pg)
                {
                    slot.changed = true;
                    out.push(Out::StateChanged);
                }
            }
            (_, None) => {}
        }
    }

    /// The device does not give what `task` needs. Other PGs go on.
    fn on_task_failed(
        &mut self,
        now: Now,
        view: Option<&View>,
        task: Task,
        error: ReadError,
        out: &mut Vec<Out>,
    ) {
        let Task { work, said } = task;
        let mut say = |text: String| {
            if !said {
                out.push(Out::Alarm(text));
            }
        };
        // Anything else may be readable later.
        let rotten =
            matches!(error, ReadError::Metadata { error: None, .. } | ReadError::Corrupt(_));
        match work {
            // It goes on at the next tick.
            Work::SearchDamaged => {}
            Work::LoadMap => {
                say(format!("the stored map cannot be read: {error}"));
                self.stored_map = Some(Bytes::new());
                self.on_loaded(out);
            }
            Work::LoadPg(loading)
                if rotten || view.is_some_and(|view| self.waits_for_rebuild(view, loading.pg)) =>
            {
                say(format!("pg {}: its log cannot be read: {error}", loading.pg));
                self.on_absent(now, view, loading.pg, out);
            }
            Work::LoadPg(loading) => {
                // It may be readable later; until then other OSDs do not hear of this copy.
                say(format!("pg {} is not loaded: {error}", loading.pg));
                let work = Work::LoadPg(loading);
                self.later.push(Task { work, said: true });
                self.on_loaded(out);
            }
            Work::List { pg, .. } => {
                // It is asked for again, and finds the same error.
                if let Some(slot) = self.pgs.get_mut(&pg)
                    && !std::mem::replace(&mut slot.list_refused, true)
                {
                    say(format!("pg {pg} cannot be listed: {error}"));
                }
            }
            Work::FreeOld { pg, since, at, .. } => {
                // The copy for which there is no room has been spoken of.
                if self.is_since(pg, since) {
                    self.free_old(pg, Some(at), out);
                }
            }
            Work::Trim { pg, since } => {
                say(format!("pg {pg} cannot be searched for clones: {error}"));
                self.trim_again(now.mono, pg, since, false);
            }
            Work::Wipe(pg) => {
                say(format!("pg {pg} cannot be removed: {error}"));
                self.later.push(Task { work: Work::Wipe(pg), said: true });
            }
            // Both are sent again, and find the same error.
            Work::Sweep(sweeping) => say(format!("pg {} cannot be listed: {error}", sweeping.pg)),
            Work::Chunk(waiting) => {
                let (ChunkId { pg, object, .. }, ..) = *waiting;
                say(format!("pg {pg}: {object} cannot be looked up: {error}"));
            }
            Work::Look(question) => {
                say(format!("pg {} cannot be scrubbed: {error}", question.pg));
                if let Some(view) = view {
                    let seen = Seen { failed: true, ..Seen::default() };
                    self.say_seen(&mut Turn { now, view, out }, *question, seen);
                }
            }
            Work::Scrub { pg, number } => {
                say(format!("pg {pg} cannot be scrubbed: {error}"));
                if self.is_scrubbing(pg, number) {
                    self.drop_scrub(now.mono, out);
                }
            }
            Work::Count(pg) => {
                say(format!("pg {pg} cannot be counted: {error}"));
                if let Some(slot) = self.pgs.get_mut(&pg)
                    && let Some(c) = slot.counting.take()
                {
                    slot.counted = Some(c.usage);
                }
            }
        }
    }

    /// Tries again what the device refused.
    pub(super) fn run_later(&mut self, turn: &mut Turn<'_>) {
        for task in std::mem::take(&mut self.later) {
            self.run_task(turn.now, Some(turn.view), task, turn.out);
        }
    }
}
