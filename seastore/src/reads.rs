//! Reads of object data and of large values.
//!
//! A read first gets a plan (`plan`), which may have to wait for metadata pages. From then on later transactions do not
//! change its result. The plan's device requests are submitted together, and the result is assembled and verified when
//! the last one has ended.

mod plan;
mod value_cache;

pub(crate) use plan::GAP_BLOCKS_MAX;

use crate::core::{Core, FetchError, Waiter};
use crate::device::{FetchKey, Io};
use crate::event::{Piece, ReadData, ReadError, StoreEvent};
use crate::format::BLOCK;
use crate::miss::{MissingValue, ValueId};
use crate::tree::TreeError;
use crate::tree::pages::{MissingPage, PageSet};
use crate::txn::{ObjectName, TxnOp};
use bytes::Bytes;
use plan::{Plan, REQUEST_BLOCKS_MAX};
use types::HObject;
use types::node::IoError;
use types::slots::Slots;
use value_cache::ValueCache;

/// A read with this many requests is bulk work. One of up to 64 KiB never is, so it does not wait for a scan.
const BULK_REQUESTS_MIN: usize = 18;
/// The most plans whose memory is kept for later reads.
const PLANS_KEPT: usize = 64;
/// Large values that no caller needs any more take at most this fraction of the cache's size, in addition to the cache.
const VALUES_PART: usize = 16;

/// What a read is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Plain,
    /// Its blocks stay in the data cache.
    Keep,
    /// Its blocks are offered for gathering, in case they are scattered.
    Gather,
    /// It is a piece of a large value. The token is the value's ID, and the offset counts from the value's start.
    Value,
}

pub(crate) struct ReadRequest {
    pub object: ObjectName,
    pub offset: u64,
    pub len: u64,
    pub token: u64,
    pub purpose: Purpose,
}

/// What a successful read has cost the device.
pub(crate) struct DeviceRead<'a> {
    pub object: &'a HObject,
    pub offset: u64,
    pub blocks: usize,
    pub requests: usize,
}

enum State {
    /// It is in the write queue, behind transactions on its object.
    Queued,
    /// It waits for a metadata page. Transactions on its object wait for it.
    Planning,
    Reading {
        plan: Box<Plan>,
        in_flight: usize,
        error: Option<ReadError>,
    },
}

struct PendingRead {
    request: ReadRequest,
    state: State,
}

/// The reads that have not ended, and the large values that have been read.
#[derive(Default)]
pub(crate) struct Reads {
    pending: Slots<PendingRead>,
    /// How many of them are [`State::Planning`].
    planning: usize,
    #[expect(clippy::vec_box, reason = "a plan stays in its box from one read to the next")]
    spare_plans: Vec<Box<Plan>>,
    values: ValueCache,
}

impl Reads {
    /// Starts a read. Returns its result if nothing has to be waited for; otherwise an event follows.
    pub fn start(
        &mut self,
        core: &mut Core,
        request: ReadRequest,
    ) -> Option<Result<ReadData, ReadError>> {
        count_load(core, &request);
        self.try_read(core, request)
    }

    /// Registers a read that has to wait in the write queue, and returns its ID for [`Reads::resume`].
    pub fn defer(&mut self, core: &mut Core, request: ReadRequest) -> u64 {
        count_load(core, &request);
        self.pending.insert(PendingRead { request, state: State::Queued })
    }

    /// Continues a read whose turn in the write queue has come, or whose fetch has ended.
    pub fn resume(&mut self, core: &mut Core, id: u64) {
        let Some(PendingRead { request, state }) = self.pending.remove(id) else { return };
        self.planning -= usize::from(matches!(state, State::Planning));
        let (token, purpose) = (request.token, request.purpose);
        if let Some(result) = self.try_read(core, request) {
            self.deliver(core, token, purpose, result);
        }
    }

    /// Whether an earlier read has yet to see one of the objects of `ops` as it is now.
    pub fn must_precede(&self, ops: &[TxnOp]) -> bool {
        let is_changed =
            |object: &ObjectName| ops.iter().any(|op| op.objects().any(|o| o == object));
        let is_planning = |read: &&PendingRead| matches!(read.state, State::Planning);
        self.planning > 0
            && self
                .pending
                .values()
                .filter(is_planning)
                .any(|read| is_changed(&read.request.object))
    }

    /// The IDs of the reads that have requests in flight.
    pub fn in_flight(&self) -> Vec<u64> {
        self.pending.ids_where(|read| matches!(read.state, State::Reading { .. }))
    }

    pub fn is_pending(&self, id: u64) -> bool {
        self.pending.contains(id)
    }

    /// Ends every read with `error`.
    pub fn abort(&mut self, core: &mut Core, error: &ReadError) {
        self.planning = 0;
        for PendingRead { request, .. } in self.pending.drain().collect::<Vec<_>>() {
            self.deliver(core, request.token, request.purpose, Err(error.clone()));
        }
    }

    fn try_read(
        &mut self,
        core: &mut Core,
        request: ReadRequest,
    ) -> Option<Result<ReadData, ReadError>> {
        let id = self.pending.next();
        let mut plan = self.spare_plans.pop().unwrap_or_default();
        let state = match plan.make(core, &request) {
            Ok(false) => return Some(Err(ReadError::NotFound)),
            Ok(true) if plan.request_count() == 0 => {
                let result = plan.assemble(core, &request);
                self.recycle(plan);
                return Some(result);
            }
            Ok(true) => {
                let in_flight = plan.request_count();
                submit(core, id, &plan, 0, in_flight >= BULK_REQUESTS_MIN);
                State::Reading { plan, in_flight, error: None }
            }
            Err(TreeError::Missing(MissingPage(page))) => {
                if let Some(error) = core.fetcher.page_error(page) {
                    return Some(Err(core.read_error(Some(request.object), &error)));
                }
                if plan.blocks.len() > 1 {
                    let walk = || core.meta.use_groups(&request.object, plan.blocks);
                    let set = PageSet { missed: page, pages: core.meta.pager.record(walk) };
                    core.fetch_set(set, Waiter::Read(id));
                } else {
                    core.fetch(FetchKey::Page(page), Waiter::Read(id));
                }
                self.planning += 1;
                State::Planning
            }
            Err(TreeError::Corrupt { page, .. }) => {
                return Some(Err(
                    core.read_error(Some(request.object), &FetchError::Misfit { page })
                ));
            }
        };
        self.pending.insert(PendingRead { request, state });
        None
    }

    /// Takes the result of request number `index` of a read. If that completes a read of [`Purpose::Gather`], its cost
    /// is reported to `offer`.
    pub fn on_io(
        &mut self,
        core: &mut Core,
        (id, index): (u64, usize),
        result: Result<Bytes, IoError>,
        offer: impl FnOnce(&DeviceRead<'_>),
    ) {
        // A failure of the shard has ended all reads.
        let Some(PendingRead { request, state: State::Reading { plan, in_flight, error } }) =
            self.pending.get_mut(id)
        else {
            return;
        };
        let place = plan.place_of(index);
        match result {
            Ok(buf) => plan.set_result(index, buf),
            // The fault may lie in a gap between the wanted blocks, where a bad block that was replaced stays for long.
            Err(_) if plan.has_gaps(index) => {
                let first = plan.split(index);
                *in_flight += plan.request_count() - first;
                submit(core, id, plan, first, true);
            }
            Err(io_error) => {
                let (object, device_offset) = (request.object.clone(), core.device_offset(place));
                let checksum = plan.only_checksum();
                if checksum.is_some() {
                    core.segments.note_unreadable(place);
                }
                error.get_or_insert(ReadError::Io {
                    object,
                    device_offset,
                    error: io_error,
                    checksum,
                });
            }
        }
        *in_flight -= 1;
        if *in_flight > 0 {
            return;
        }
        let Some(PendingRead { request, state: State::Reading { plan, error, .. } }) =
            self.pending.remove(id)
        else {
            unreachable!("read {id} was in flight a moment ago");
        };
        let result = error.map_or_else(|| plan.assemble(core, &request), Err);
        for index in 0..plan.request_count() {
            core.segments.unpin(core.segments.of(plan.place_of(index)));
        }
        if result.is_ok() && request.purpose == Purpose::Gather {
            let (blocks, requests) = (plan.device_block_count(), plan.request_count());
            offer(&DeviceRead {
                object: &request.object,
                offset: request.offset,
                blocks,
                requests,
            });
        }
        self.recycle(plan);
        self.deliver(core, request.token, request.purpose, result);
    }

    fn recycle(&mut self, mut plan: Box<Plan>) {
        if plan.is_small() && self.spare_plans.len() < PLANS_KEPT {
            plan.clear();
            self.spare_plans.push(plan);
        }
    }

    fn deliver(
        &mut self,
        core: &mut Core,
        token: u64,
        purpose: Purpose,
        result: Result<ReadData, ReadError>,
    ) {
        match purpose {
            Purpose::Value => self.continue_value(core, token, result),
            _ => core.events.push(StoreEvent::ReadDone { token, result }),
        }
    }

    /// A large value, if it is in memory.
    pub fn value(&self, id: ValueId) -> Option<&[u8]> {
        self.values.get(id)
    }

    pub fn value_bytes(&self) -> usize {
        self.values.bytes()
    }

    /// Keeps the large values that were just used in memory until the fetch with this token has ended.
    pub fn pin_values(&mut self, token: u64) {
        self.values.pin_used(token);
    }

    /// Drops large values beyond their budget. `is_fetching` says whether a fetch of anything else has not ended.
    pub fn evict_values(&mut self, core: &Core, is_fetching: impl Fn(u64) -> bool) {
        self.values.evict(core.config.cache_bytes / VALUES_PART, is_fetching);
    }

    /// Reads a large value that is not in memory. [`StoreEvent::Fetched`] with `token` follows.
    pub fn fetch_value(&mut self, core: &mut Core, value: &MissingValue, token: u64) {
        if self.values.wait_for(value.id, value.object.clone().into(), value.len, token) {
            self.continue_value(core, value.id, Ok(ReadData { pieces: Vec::new(), crc: None }));
        }
    }

    /// Takes a piece of a large value, and reads the next one. Small pieces need few pages and little memory at once. A
    /// large value never changes, so its reads do not wait for queued transactions.
    fn continue_value(
        &mut self,
        core: &mut Core,
        id: ValueId,
        mut piece: Result<ReadData, ReadError>,
    ) {
        let result = loop {
            let Some(load) = self.values.load(id) else { return };
            match piece {
                Ok(data) => data.pieces.into_iter().for_each(|piece| match piece {
                    Piece::Data(data) => load.bytes.extend_from_slice(&data),
                    Piece::Zeros(_) => unreachable!("a hole in a large value is an error"),
                }),
                // The value was replaced or removed meanwhile, which the caller sees when it tries again.
                Err(ReadError::NotFound) => break Ok(()),
                Err(error) => break Err(error),
            }
            if load.bytes.len() >= load.len {
                break Ok(());
            }
            let (offset, len) = (load.bytes.len() as u64, REQUEST_BLOCKS_MAX as u64 * BLOCK);
            let request = ReadRequest {
                object: load.object.clone(),
                offset,
                len,
                token: id,
                purpose: Purpose::Value,
            };
            let Some(next) = self.start(core, request) else { return };
            piece = next;
        };
        for token in self.values.end_load(id) {
            core.events.push(StoreEvent::Fetched { token, result: result.clone() });
        }
    }
}

fn count_load(core: &mut Core, request: &ReadRequest) {
    core.count_operation(request.len.min(REQUEST_BLOCKS_MAX as u64 * BLOCK) / BLOCK);
}

/// Submits the requests of a plan from number `first` on. Each pins its segment until the whole read has ended,
/// because only then are its blocks cached under their places.
fn submit(core: &mut Core, read: u64, plan: &Plan, first: usize, is_bulk: bool) {
    for index in first..plan.request_count() {
        let place = plan.place_of(index);
        core.segments.pin(core.segments.of(place));
        core.read_blocks(Io::Read { read, index, is_bulk }, place, plan.blocks_of(index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::device::Completion;
    use crate::testing::{Rig, name, write};

    fn request(purpose: Purpose) -> ReadRequest {
        ReadRequest { object: name(1), offset: 0, len: 4 * BLOCK, token: 9, purpose }
    }

    #[test]
    fn nearby_blocks_share_a_request_that_pins_their_segment() {
        let (mut rig, mut reads) = (Rig::new(), Reads::default());
        rig.commit(vec![write(1, 0, 2, 1), write(2, 0, 3, 2), write(1, 2, 2, 1)]);
        assert!(reads.start(&mut rig.core, request(Purpose::Gather)).is_none());
        assert_eq!(rig.core.segments.get(0).pins(), 1);
        let Completion { io: Io::Read { read, index, .. }, result, .. } =
            rig.run_device().remove(0)
        else {
            panic!("not a read");
        };
        let mut offered = None;
        reads.on_io(&mut rig.core, (read, index), result, |read| {
            offered = Some((read.requests, read.blocks))
        });
        assert_eq!((offered, rig.core.segments.get(0).pins()), (Some((1, 4)), 0));
        let Some(StoreEvent::ReadDone { token: 9, result: Ok(data) }) = rig.core.events.pop()
        else {
            panic!("the read has not succeeded");
        };
        assert_eq!(data.into_bytes(), vec![1; 4 * BLOCK as usize]);
    }

    #[test]
    fn only_a_read_that_waits_for_pages_holds_back_writes_to_its_object() {
        let (mut rig, mut reads) = (Rig::new(), Reads::default());
        rig.commit(vec![write(1, 0, 4, 1)]);
        rig.checkpoint();
        let mut rig = rig.remounted();
        let id = reads.defer(&mut rig.core, request(Purpose::Plain));
        assert!(!reads.must_precede(&[write(1, 0, 1, 2)]));
        reads.resume(&mut rig.core, id);
        assert!(
            reads.must_precede(&[write(1, 0, 1, 2)]) && !reads.must_precede(&[write(2, 0, 1, 2)])
        );
        reads.abort(&mut rig.core, &ReadError::NotMounted);
        assert_eq!(
            rig.core.events,
            [StoreEvent::ReadDone { token: 9, result: Err(ReadError::NotMounted) }]
        );
    }
}
