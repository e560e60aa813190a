//! From a transaction to its changes: at once where all metadata that it needs are in memory, else in
//! order behind what waits for theirs.

use super::{Phase, Store};
use crate::event::{ReadError, StoreEvent, SubmitError};
use crate::fetch::FetchError;
use crate::format::BLOCK;
use crate::meta::touch::{Needs, Takes, Toucher};
use crate::space::Admitted;
use crate::spill::{OnodeTooLarge, Spills};
use crate::txn::{Transaction, TxnOp};
use types::HObject;

/// Transactions that wait for metadata whose pages are asked for together.
const PREFETCH: usize = 64;
/// A transaction that was tried so often in vain may need more pages than the cache holds: until it
/// is applied, none are given up and none are fetched for others.
pub(super) const TRIES: u32 = 8;

/// What waits its turn.
pub(crate) enum Waiting {
    Txn(Queued),
    /// A read of an object that transactions before it concern.
    Read(u64),
}

/// A transaction that waits for metadata, or for what was before it.
pub(crate) struct Queued {
    pub token: u64,
    pub ops: Vec<TxnOp>,
    pub admitted: Admitted,
}

/// What is known about a transaction once its pages are in memory.
struct Touched {
    /// What it takes, if that was counted.
    takes: Option<Takes>,
    /// It may write, replace or remove large values.
    has_large_values: bool,
}

impl Store {
    /// Takes `txn`, whole or not at all. [`StoreEvent::Durable`] with `token` follows; tokens come
    /// back in the order of submission. Accesses see it at once, or answer [`crate::Miss`] until it is
    /// applied.
    pub fn submit(&mut self, mut txn: Transaction, token: u64) -> Result<(), SubmitError> {
        self.try_submit(&mut txn, token)
    }

    /// As [`Store::submit`]; takes the operations out of `txn`, and leaves them there on an error.
    pub fn try_submit(&mut self, txn: &mut Transaction, token: u64) -> Result<(), SubmitError> {
        match &self.phase {
            Phase::Ready if self.config.salvage => return Err(SubmitError::Salvaged),
            Phase::Ready => {}
            Phase::Failed(e) => return Err(SubmitError::Failed(*e)),
            _ => return Err(SubmitError::NotMounted),
        }
        if self.is_dropping_pages() {
            self.room_wanted.set(self.room_wanted.get().max(1));
            return Err(SubmitError::Busy);
        }
        let admitted = self.admit(txn)?;
        if self.queue.is_empty() && !self.overtakes_read(&txn.ops) {
            let (needs, touched) = self.touch_ops(&txn.ops, &admitted, self.is_scarce(&admitted));
            if needs.is_empty() {
                let spills = self.prepare(&txn.ops, &admitted, touched)?;
                self.apply_ops(std::mem::take(&mut txn.ops), spills, token);
                return Ok(());
            }
            self.fetch_for_queue(needs);
        }
        self.queued_bytes += admitted.bytes;
        let ops = std::mem::take(&mut txn.ops);
        self.queue.push_back(Waiting::Txn(Queued { token, ops, admitted }));
        Ok(())
    }

    /// What the operations need, and what is known about them if that is nothing.
    fn touch_ops(&self, ops: &[TxnOp], admitted: &Admitted, counting: bool) -> (Needs, Touched) {
        let at_hand = |place: u32| {
            self.staged.contains_key(&place) || self.journal.fresh_block(place).is_some()
        };
        let mut toucher = Toucher::new(&self.meta, &at_hand);
        if counting {
            toucher = toucher.counting();
        }
        ops.iter().for_each(|op| toucher.op(op));
        let segment_bytes = self.config.superblock.segment_bytes as usize;
        let has_large_values =
            toucher.saw_large_values || admitted.may_spill(toucher.onode_bytes_max, segment_bytes);
        if has_large_values {
            toucher.new_blocks();
        }
        let (needs, takes) = toucher.finish();
        (needs, Touched { takes, has_large_values })
    }

    /// The last checks before a transaction is applied. Returns its spills if it may concern large values.
    fn prepare(
        &mut self,
        ops: &[TxnOp],
        admitted: &Admitted,
        touched: Touched,
    ) -> Result<Option<Spills>, SubmitError> {
        touched.takes.map_or(Ok(()), |takes| self.fits(admitted, takes))?;
        if !touched.has_large_values {
            return Ok(None);
        }
        let superblock = &self.config.superblock;
        let spills = Spills::plan(&self.meta, ops, superblock.segment_bytes as usize).map_err(
            |OnodeTooLarge(op)| SubmitError::Invalid {
                op,
                what: "too many xattrs or large values",
            },
        )?;
        if spills.is_empty() || superblock.large_values {
            return Ok(Some(spills));
        }
        if superblock.zones.is_some() {
            let what = "a large value on a zoned device that has not been upgraded to format 12";
            return Err(SubmitError::Invalid { op: 0, what });
        }
        let write = self.format_upgrade.start(superblock);
        self.write_superblock(write);
        self.room_wanted.set(self.room_wanted.get().max(1));
        Err(SubmitError::Busy)
    }

    fn apply_ops(&mut self, ops: Vec<TxnOp>, spills: Option<Spills>, token: u64) {
        self.in_place.pace.on_operation(ops.iter().map(TxnOp::data_bytes).sum::<u64>() / BLOCK);
        for (index, mut op) in ops.into_iter().enumerate() {
            self.counters.user_bytes += op.data_bytes();
            if let Some(spills) = &spills {
                self.apply_large_values(&mut op, spills.has_xattr_of(index));
            }
            self.apply_op(op);
        }
        self.meta.close();
        self.journal.put_token(token, &mut self.segments);
        self.perform_writes();
    }

    /// Drops what was the first of the queue, whose metadata or old data cannot be read, or which
    /// (`None`) has no room.
    fn refuse_front(&mut self, queued: Queued, error: Option<FetchError>) {
        self.queued_bytes -= queued.admitted.bytes;
        self.front_tries = 0;
        let object = queued.ops.iter().find_map(|op| op.object().cloned());
        let error = match error {
            Some(error) => self.read_error(object, &error),
            None => ReadError::NoRoom { object },
        };
        self.events.push(StoreEvent::Refused { token: queued.token, error });
    }

    /// Whether the queue waits for room.
    pub(crate) fn is_held(&self) -> bool {
        self.held
    }

    /// Whether a read that began before waits to see one of the objects as it is now.
    fn overtakes_read(&self, ops: &[TxnOp]) -> bool {
        self.unplanned > 0
            && self
                .reads
                .values()
                .filter(|read| read.comes_first())
                .any(|read| ops.iter().any(|op| op.objects().any(|o| *o == read.object)))
    }

    /// Goes on with the queue, in order.
    pub(crate) fn drain_queue(&mut self) {
        while let Some(front) = self.queue.pop_front() {
            let queued = match front {
                Waiting::Txn(queued) => queued,
                Waiting::Read(id) => {
                    self.continue_read(id);
                    continue;
                }
            };
            if self.overtakes_read(&queued.ops) {
                self.queue.push_front(Waiting::Txn(queued));
                break;
            }
            let counting = self.is_scarce(&queued.admitted);
            let (needs, touched) = self.touch_ops(&queued.ops, &queued.admitted, counting);
            if needs.is_empty() {
                let spills = match self.prepare(&queued.ops, &queued.admitted, touched) {
                    Ok(spills) => spills,
                    Err(SubmitError::Busy) => {
                        self.held = true;
                        self.queue.push_front(Waiting::Txn(queued));
                        break;
                    }
                    Err(_) => {
                        self.refuse_front(queued, None);
                        continue;
                    }
                };
                self.queued_bytes -= queued.admitted.bytes;
                self.front_tries = 0;
                self.apply_ops(queued.ops, spills, queued.token);
                continue;
            }
            if let Some(error) = self.fetching.error_of(&needs) {
                self.refuse_front(queued, Some(error));
                continue;
            }
            self.fetch_for_queue(needs);
            self.queue.push_front(Waiting::Txn(queued));
            self.front_tries = self.front_tries.saturating_add(1);
            let prefetch = if self.front_tries < TRIES { PREFETCH } else { 0 };
            for index in 1..self.queue.len().min(prefetch) {
                let Waiting::Txn(queued) = &self.queue[index] else { continue };
                let (needs, _) = self.touch_ops(&queued.ops, &queued.admitted, false);
                self.fetch_for_queue(needs);
            }
            break;
        }
        if self.queue.is_empty() {
            self.staged.clear();
            self.wake_after_queue();
        }
    }

    /// A transaction that waits concerns the object.
    pub(super) fn is_queued(&self, o: &HObject) -> bool {
        self.queue.iter().any(|waiting| match waiting {
            Waiting::Txn(q) => q.ops.iter().any(|op| op.objects().any(|of| **of == *o)),
            Waiting::Read(_) => false,
        })
    }
}
