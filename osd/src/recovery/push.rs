//! A push: one task that sends an object to another OSD, with one chunk in flight.
//!
//! A recovery target receives objects while clients write to them. A write that follows the read of
//! a chunk may reach the target first, and the chunk must not overwrite it, so the chunk is read
//! again, with the object's lock. Each chunk names the last write that it contains, so that the
//! target can refuse one that is late.
//!
//! What cannot be read here is [repaired](crate::repair) from another copy. What no copy has is
//! sent as lost, so that one bad block keeps no PG from serving or moving.

use super::queue::PushQueue;
use super::transfer::{Base, Sharing, Transfer};
use super::{BLOCK, arrival};
use crate::context::exchange::{Event, ExchangeId};
use crate::context::faults::{Lost, Outlook};
use crate::context::transfers::RunningPush;
use crate::context::{Action, PgContext, PgTask, Queue};
use crate::ops::own_xattrs;
use crate::pg::Input as PgInput;
use crate::repair::Repair;
use crate::scheduler::Class;
use crate::scrub::records;
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk, DECLINED, Part};
use seastore::ReadError;
use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use types::bound::Bound;
use types::{HObject, OsdId};

/// Data of one chunk, bytes.
const CHUNK_BYTES: Bound =
    Bound { name: "osd.push_chunk_bytes", value: 1 << 20, least: CHUNK_BYTES_MIN as usize };

/// The smallest share of [`URGENT_BYTES`].
const CHUNK_BYTES_MIN: u64 = 16 << 10;

/// The data of one chunk for a recovery target while the core has clients, in bytes.
const CHUNK_BYTES_BESIDE_CLIENTS: u64 = 128 << 10;

/// The bytes that an OSD's pushes share if clients wait for them. Such pushes are not queued, so
/// their chunks shrink instead: those that do not fit in a session wait for the timeout.
const URGENT_BYTES: u64 = 16 << 20;

/// What the task of a push shares with its PG.
struct Push {
    object: HObject,
    to: OsdId,
    base: Base,
    /// The receiver has requested it, and repeats that request instead of this OSD its chunks.
    is_pulled: bool,
    queue: PushQueue,
    transfer: RefCell<Transfer>,
    /// That of the chunk in flight.
    exchange: Cell<Option<ExchangeId>>,
}

/// Why a transfer has ended before its last chunk.
enum Stop {
    /// A write may have reached the receiver before the chunk in flight.
    Outdated,
    /// The receiver cannot begin with the clone, and would get the object's holes as zeros.
    CloneDeclined,
    /// The receiver has given its pull up.
    Abandoned,
    Unreadable(ReadError),
}

/// The receiver's reply to a chunk.
enum Reply {
    /// `begun` is true if it has used the beginning that was offered.
    Stored {
        begun: bool,
    },
    HasObject,
}

impl From<ReadError> for Stop {
    fn from(error: ReadError) -> Self {
        Self::Unreadable(error)
    }
}

/// Pushes `object` to `to`, which has it as of version `base`. An earlier push of it ends.
pub fn start(cx: &mut PgContext<'_>, queue: &PushQueue, to: OsdId, object: HObject, base: Base) {
    cx.pg.transfers_mut().cancel_push(cx.tasks, to, &object);
    let push = Rc::new(Push {
        object: object.clone(),
        to,
        base,
        is_pulled: !cx.pg.is_primary() || cx.pg.is_repair(to),
        queue: queue.clone(),
        transfer: RefCell::default(),
        exchange: Cell::new(None),
    });
    let own = push.clone();
    let task = cx.spawn(|task| Sender { task, push: own, lost: Vec::new() }.run());
    cx.pg.transfers_mut().add_push(to, object, task, push);
}

/// Takes a request for an object. Returns true if a push has to start.
pub fn on_pull(cx: &mut PgContext<'_>, from: OsdId, object: &HObject, base: Base) -> bool {
    // A push to a replica could undo writes, unless a repair has the object's lock.
    let is_ordered = cx.pg.orders().given_to(from, object).is_some();
    match cx.pg.transfers().push_of(from, object) {
        Some(push) => push.on_pull(cx, base),
        None => is_ordered || !cx.pg.is_primary(),
    }
}

/// Cancels the pushes of a copy that is not the primary, because the primary has given them up.
pub fn cancel_to_primary(cx: &mut PgContext<'_>) {
    if !cx.pg.is_primary() {
        cx.pg.transfers_mut().cancel_pushes(cx.tasks);
    }
}

impl RunningPush for Push {
    fn on_written(&self, ranges: &[Range<u64>]) {
        self.transfer.borrow_mut().note_written(ranges);
    }

    fn on_pull(&self, cx: &mut PgContext<'_>, base: Base) -> bool {
        let transfer = self.transfer.borrow();
        let is_in_flight = transfer.sent.is_some();
        let has_lost_base = transfer.keeps && base.is_none();
        // A replica cannot tell a repeated request from that of a later repair.
        let may_be_old = cx.pg.is_replica()
            && (is_in_flight || cx.pg.log().may_have_changed(&self.object, transfer.began_at));
        if has_lost_base || may_be_old || is_in_flight && transfer.outdated {
            return true;
        }

        drop(transfer);
        if let Some(exchange) = self.exchange.get().filter(|_| is_in_flight) {
            cx.tasks.exchanges().note_progress(exchange, self.to);
            self.send(cx);
        }
        false
    }
}

impl Push {
    /// The data of the next chunk, in bytes.
    fn chunk_bytes(&self, cx: &PgContext<'_>) -> u64 {
        let most = CHUNK_BYTES.get() as u64;
        match cx.pg.held_by(self.to) {
            Some(_) if cx.has_clients() => most.min(CHUNK_BYTES_BESIDE_CLIENTS),
            Some(_) => most,
            None => {
                let shares = u64::from(cx.store.shards) * self.queue.running().max(1) as u64;
                (URGENT_BYTES / shares).next_multiple_of(BLOCK).clamp(CHUNK_BYTES_MIN, most)
            }
        }
    }

    /// Sends the chunk that was made last, which is current.
    fn send(&self, cx: &mut PgContext<'_>) {
        let mut transfer = self.transfer.borrow_mut();
        let chunk = transfer.sent.clone().expect("a chunk has been made");
        transfer.outdated = false;
        let chunk = Box::new(Chunk { as_of: cx.pg.log().head().version, ..chunk });
        cx.send(self.to, Body::Push { object: self.object.clone(), seq: transfer.seq, chunk });
    }

    /// Sends a chunk of data and moves past it, unless a write has overtaken it.
    fn send_data(&self, cx: &mut PgContext<'_>, chunk: Chunk, len: u64) -> bool {
        let mut transfer = self.transfer.borrow_mut();
        if transfer.overtaken {
            return false;
        }

        if len == CHUNK_BYTES.get() as u64 && transfer.offset + len < transfer.size {
            CHUNK_BYTES.note_reached();
        }
        transfer.end_data_chunk(chunk, len, self.chunk_bytes(cx));
        drop(transfer);
        self.send(cx);
        true
    }
}

/// The task of a push.
struct Sender {
    task: PgTask,
    push: Rc<Push>,
    /// The offsets of blocks ahead that were lost a moment ago. Each gets a chunk of its own.
    lost: Vec<u64>,
}

impl Sender {
    async fn with<T: 'static>(
        &self,
        job: impl FnOnce(&mut PgContext<'_>, &Push) -> T + 'static,
    ) -> T {
        let push = self.push.clone();
        self.task.with(move |cx| job(cx, &push)).await
    }

    async fn run(mut self) {
        let (to, mut sharing) = (self.push.to, Sharing::Unchecked);
        let is_pushed = loop {
            let place = self.push.queue.enter(&self.task, to).await;
            let result = self.transfer(sharing).await;
            drop(place);
            self.push.transfer.take();

            match result {
                Ok(()) => break true,
                Err(Stop::Outdated) => {}
                Err(Stop::CloneDeclined) => sharing = Sharing::Declined,
                Err(Stop::Abandoned) => break false,
                Err(Stop::Unreadable(error)) => {
                    self.task
                        .alarm(format!("{} cannot be copied: {error}", self.push.object))
                        .await;
                    if self.push.is_pulled {
                        break false;
                    }
                    self.task.await_timeout(to).await;
                }
            }
        };

        self.with(move |cx, push| {
            let object = push.object.clone();
            cx.pg.transfers_mut().remove_push(to, &object);
            cx.defer(Action::Resume(Queue::Pushes));
            if is_pushed {
                cx.pg.count_recovered(1, 0);
                cx.defer(Action::PgInput(cx.pg.id(), Box::new(PgInput::Pushed { to, object })));
            } else if cx.pg.is_repair(to) {
                cx.send(to, Body::Have { object, seq: DECLINED });
            }
        })
        .await
    }

    /// Sends the object from its first chunk to its last.
    async fn transfer(&mut self, sharing: Sharing) -> Result<(), Stop> {
        self.with(move |cx, push| {
            let (seq, head) = (cx.pg.chunk_numbers().next_transfer(), cx.pg.log().head().version);
            push.transfer.replace(Transfer::new(
                seq,
                push.base,
                head,
                push.chunk_bytes(cx),
                sharing,
            ));
        })
        .await;

        loop {
            self.await_turn().await;
            if !self.send_metadata().await? {
                self.send_current_data().await?;
            }

            let Reply::Stored { begun } = self.await_reply().await? else { return Ok(()) };
            let is_last = self.with(move |cx, push| {
                let mut transfer = push.transfer.borrow_mut();
                if !begun && transfer.needs_offer() {
                    return Err(Stop::CloneDeclined);
                }
                let chunk = transfer.on_stored(begun, push.chunk_bytes(cx));
                cx.pg.chunk_numbers().note_used(transfer.seq);
                cx.pg.count_recovered(0, chunk.data.len() as u64);
                Ok(chunk.last)
            });
            if is_last.await? {
                return Ok(());
            }
        }
    }

    /// Waits for the scheduler, unless clients wait for this push or the core has none.
    async fn await_turn(&self) {
        let flags = self.with(|cx, push| cx.pg.held_by(push.to).filter(|_| cx.has_clients())).await;
        let class = match flags {
            None => return,
            Some(maps::map_flags::NORECOVER) => Class::Recovery,
            Some(_) => Class::Backfill,
        };
        let bytes = self.push.transfer.borrow_mut().next_bytes();
        self.task.io.take_turn(class, bytes).await;
    }

    async fn await_reply(&self) -> Result<Reply, Stop> {
        let (push, sent) = (self.push.clone(), self.push.transfer.borrow().seq);
        let exchange = self.task.exchange(move |from, body| match body {
            Body::PushAck { object, seq, .. } | Body::Have { object, seq } => {
                from == push.to && arrival::acknowledges(*seq, sent) && *object == push.object
            }
            _ => false,
        });
        self.push.exchange.set(Some(exchange.id()));
        exchange.expect(self.push.to);

        loop {
            match exchange.next().await {
                Event::Reply(_, Body::PushAck { begun, .. }) => return Ok(Reply::Stored { begun }),
                Event::Reply(..) => return Ok(Reply::HasObject),
                Event::Silent(_) if self.push.is_pulled => return Err(Stop::Abandoned),
                _ if self.push.is_pulled => {}
                _ => {
                    let repeat = |cx: &mut PgContext<'_>, push: &Push| {
                        let is_outdated = push.transfer.borrow().outdated;
                        (!is_outdated).then(|| push.send(cx))
                    };
                    self.with(repeat).await.ok_or(Stop::Outdated)?;
                }
            }
        }
    }

    /// Sends the next chunk if it has only metadata. Returns false if data come next.
    async fn send_metadata(&mut self) -> Result<bool, Stop> {
        let mut has_checked_xattrs = false;
        loop {
            let push = self.push.clone();
            let made = self.task.look_up(move |cx| make_metadata(cx, &push, has_checked_xattrs));
            match made.await {
                Ok(Made::Sent) => return Ok(true),
                Ok(Made::Nothing) => return Ok(false),
                Ok(Made::Undecodable) => {
                    // What no copy can decode is sent as it is.
                    self.repair().check_values().await?;
                    has_checked_xattrs = true;
                }
                Ok(Made::UncheckedOffer) => self.check_offer().await,
                Err(error) => self.on_bad_value(error).await?,
            }
        }
    }

    fn repair(&self) -> Repair {
        Repair::for_copy(&self.task, &self.push.object)
    }

    /// Reads what would be sent, and offers no clone if that fails. A receiver that makes an object
    /// from a clone gives up its old contents at once, which may be the last copy of a bad block.
    async fn check_offer(&self) {
        let parts = self.push.transfer.borrow_mut().take_offered_parts();
        let size = self.push.transfer.borrow().size;
        let (mut offset, mut sharing) = (0, Sharing::On);
        while let Some((start, end)) = parts.next(offset, size).filter(|_| sharing == Sharing::On) {
            offset = end.min(start + self.push.transfer.borrow().chunk_bytes);
            self.await_turn().await;
            if self.task.read(&self.push.object, start..offset).await.is_err() {
                sharing = Sharing::Off;
            }
        }
        self.push.transfer.borrow_mut().take_back_first_chunk(sharing);
    }

    /// Repairs the large value that the first chunk has failed to read, or has it sent as lost.
    async fn on_bad_value(&mut self, error: ReadError) -> Result<(), Stop> {
        let awaited = self.push.transfer.borrow().values.awaited();
        let Some(key) = awaited.filter(|_| Outlook::of(&error).is_some()) else {
            return Err(error.into());
        };

        let mut repair = self.repair();
        repair.check_value(key.clone()).await?;
        if let Some(lost) = repair.lost.first() {
            self.report_loss(lost).await?;
            self.push.transfer.borrow_mut().values.give_up(lost);
        } else if !self.push.transfer.borrow_mut().values.note_repair(key) {
            return Err(error.into());
        }
        Ok(())
    }

    /// Sends the next data. After a write has overtaken their read, further writes wait.
    async fn send_current_data(&mut self) -> Result<(), Stop> {
        let mut is_sent = self.send_data().await?;
        while !is_sent {
            let _lock = self.task.hold_writes(self.push.object.hash).await;
            is_sent = self.send_data().await?;
        }
        Ok(())
    }

    /// Reads and sends the next data. Returns false if they have to be read again.
    async fn send_data(&mut self) -> Result<bool, Stop> {
        let (io, push, lost) = (self.task.io.clone(), self.push.clone(), self.lost.clone());
        let read = self.task.look_up(move |cx| {
            let range = push.transfer.borrow_mut().begin_data_chunk(&lost);
            Ok((!range.is_empty()).then(|| (io.read(cx, &push.object, range.clone()), range)))
        });
        // Nothing has to come after the beginning, which could not be the last chunk.
        let Some((read, range)) = read.await? else {
            return Ok(self.send_bytes(Bytes::new(), 0).await);
        };

        let mut repair = self.repair();
        let result = match read.data().await {
            Ok(data) => Ok(data.into_bytes()),
            Err(_) if self.push.transfer.borrow().overtaken => Ok(Bytes::new()),
            Err(_) => repair.read(range.clone()).await,
        };
        let data = match result {
            // It was removed after the last chunk, and the target knows.
            Err(ReadError::NotFound) => Bytes::new(),
            result => result?,
        };

        let transfer = &self.push.transfer;
        let offset_of = |lost: &Lost| match lost.part {
            Part::Block(offset) => Some(offset).filter(|offset| transfer.borrow().sends(*offset)),
            Part::Value { .. } => None,
        };
        let first = repair.lost.iter().find_map(|lost| Some((offset_of(lost)?, lost)));
        self.lost.retain(|offset| *offset >= range.end);
        self.lost.splice(..0, repair.lost.iter().filter_map(offset_of));

        match first {
            _ if transfer.borrow().overtaken => Ok(self.send_bytes(data, 0).await),
            None => Ok(self.send_bytes(data, range.end - range.start).await),
            Some((offset, lost)) if offset == range.start => self.send_lost(lost).await,
            Some((offset, _)) => {
                let len = offset - range.start;
                Ok(self.send_bytes(data.slice(..len as usize), len).await)
            }
        }
    }

    async fn send_bytes(&self, data: Bytes, len: u64) -> bool {
        self.with(move |cx, push| {
            let chunk = push.transfer.borrow().data_chunk(data);
            push.send_data(cx, chunk, len)
        })
        .await
    }

    async fn send_lost(&self, lost: &Lost) -> Result<bool, Stop> {
        self.report_loss(lost).await?;
        let (push, lost) = (self.push.clone(), lost.clone());
        let sent = self.task.look_up(move |cx| {
            // A client may have changed the size since the first chunk.
            let size = cx.store.stat(&push.object)?.map_or(0, |stat| stat.size);
            let chunk = push.transfer.borrow().lost_chunk(&lost, size);
            Ok(push.send_data(cx, chunk, BLOCK))
        });
        Ok(sent.await?)
    }

    /// Records that a part is about to be sent as lost. Fails if another copy takes this one's
    /// role.
    async fn report_loss(&self, lost: &Lost) -> Result<(), Stop> {
        let error = lost.error.clone();
        self.with(move |cx, push| {
            // The receiver's copy is damaged too, and can use all that is readable.
            if cx.pg.is_repair(push.to) || push.transfer.borrow().has_losses {
                return Ok(());
            }
            let view = cx.view;
            if cx.update(|pg, fx| pg.on_own_damage(view, fx)) {
                return Err(error.into());
            }

            let (pg, Push { object, to, .. }) = (cx.pg.id(), push);
            cx.alarm(format!(
                "pg {pg}: {object} is copied to osd.{to} without its unreadable parts: {error}"
            ));
            records::note_lost_block(cx);
            push.transfer.borrow_mut().has_losses = true;
            Ok(())
        })
        .await
    }
}

/// What has become of the next chunk of metadata.
enum Made {
    Sent,
    /// None is left.
    Nothing,
    /// The first chunk has an xattr that cannot be decoded. The receiver may be about to take the
    /// place of the only replica that has it intact.
    Undecodable,
    /// The first chunk offers a clone, and the receiver may have the only other copy.
    UncheckedOffer,
}

fn make_metadata(
    cx: &mut PgContext<'_>,
    push: &Push,
    has_checked_xattrs: bool,
) -> Result<Made, seastore::Miss> {
    let mut transfer = push.transfer.borrow_mut();
    let Some(made) = transfer.metadata_chunk(cx.store, cx.pg, (push.to, &push.object)) else {
        return Ok(Made::Nothing);
    };
    let chunk = made?;

    if chunk.first {
        let is_bad =
            |(name, value): &(Bytes, Bytes)| own_xattrs::check(&push.object, name, value).is_err();
        if !has_checked_xattrs && chunk.xattrs.iter().any(is_bad) {
            let sharing = transfer.sharing;
            transfer.take_back_first_chunk(sharing);
            return Ok(Made::Undecodable);
        }

        let has_replicas = cx.pg.is_active() && cx.pg.others().next().is_some();
        let is_only_source = !has_replicas || cx.pg.may_have_lost_blocks();
        if is_only_source && !cx.pg.is_repair(push.to) && transfer.has_unchecked_offer() {
            return Ok(Made::UncheckedOffer);
        }
        cx.pg.targets.on_begun(push.to, &push.object);
    }

    transfer.sent = Some(chunk);
    drop(transfer);
    push.send(cx);
    Ok(Made::Sent)
}
