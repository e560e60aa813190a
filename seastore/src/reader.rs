//! Read path: blocks from memory or the device, every one checked.

use crate::cleaner::Live;
use crate::event::*;
use crate::fetch::{FetchError, FetchKey, Waiter};
use crate::format::BLOCK;
use crate::joined_crc::joined_crc;
use crate::meta::change::Moved;
use crate::segments::Segments;
use crate::store::{Io, Miss, MissKind, Phase, Store, Waiting};
use crate::tree::TreeError;
use crate::txn::ObjectName;
use crate::value_cache::ValueId;
use bytes::Bytes;
use std::collections::VecDeque;
use types::HObject;
use types::hash::crc32c;
use types::node::{BLOCK_SIZE, IoError};

/// Neighbouring blocks are read together, up to this many.
const READ_BLOCKS_MAX: u32 = 1024;

/// Unwanted blocks between two that are read with one request, at most. A request costs about as much as they do.
const GAP_BLOCKS_MAX: u32 = 4;
/// The last requests of a plan, which a block may join.
const REQUESTS_OPEN: usize = 8;
/// A read with this many requests is bulk work. One of up to 64 KiB never is, so it does not wait for a scan.
const BULK_REQUESTS_MIN: usize = 18;

/// What becomes of blocks that were read from the device.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Afterwards {
    Nothing,
    /// They are found in memory the next time.
    Keep,
    /// If they were scattered, they lie together the next time.
    Gather,
    /// They are a piece of a large value. The read's token is the value's ID, and its offset counts from the value's start.
    Value,
}

/// Who gets the result of a read.
#[derive(Clone, Copy)]
pub(crate) enum Receiver {
    Caller { token: u64 },
    Load(ValueId),
}

/// Plans whose memory is kept for later ones, and the most spans that such a plan has.
const PLANS_KEPT: usize = 64;
const PLAN_SPANS_KEPT: usize = 64;

/// A run of blocks of the object.
enum Span {
    Hole {
        blocks: u32,
    },
    Memory(Bytes),
    /// A block that was written in part when the rest of it could not be read.
    Lost {
        place: u32,
        crc: u32,
    },
    /// `blocks` blocks from block `at` of a request on; their checksums from `crcs` on.
    Stored {
        io: usize,
        at: u32,
        blocks: u32,
        crcs: usize,
    },
}

struct ReadIo {
    place: u32,
    blocks: u32,
    /// It has blocks that no span wants.
    has_gaps: bool,
    buf: Option<Bytes>,
}

/// Where the blocks of a read are.
#[derive(Default)]
pub(crate) struct Plan {
    spans: Vec<Span>,
    ios: Vec<ReadIo>,
    /// Indexes of the requests that got a block last.
    open: VecDeque<usize>,
    crcs: Vec<u32>,
    /// Beside `crcs`, the logical address of each block.
    laddrs: Vec<u64>,
}

/// A read that waits for the device.
pub(crate) struct PendingRead {
    pub token: u64,
    pub object: ObjectName,
    offset: u64,
    len: u64,
    /// `None` while metadata are fetched.
    plan: Option<Plan>,
    /// What is answered, once the plan is made.
    end: u64,
    waiting: usize,
    error: Option<ReadError>,
    /// It waits in the queue for transactions before it.
    queued: bool,
    afterwards: Afterwards,
}

impl PendingRead {
    pub fn receiver(&self) -> Receiver {
        match self.afterwards {
            Afterwards::Value => Receiver::Load(self.token),
            _ => Receiver::Caller { token: self.token },
        }
    }
    pub fn is_planned(&self) -> bool {
        self.plan.is_some()
    }
    /// Transactions on its object have to wait until it has seen the object.
    pub fn comes_first(&self) -> bool {
        !self.is_planned() && !self.queued
    }
}

impl Store {
    /// Reads up to `len` bytes at `offset`, as of now: later transactions do not change the answer
    /// once metadata are in memory. Transactions not yet durable are visible.
    pub fn read(
        &mut self,
        o: &HObject,
        offset: u64,
        len: u64,
        token: u64,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        self.begin_read(o, (offset, len), token, Afterwards::Nothing, fx)
    }

    /// As [`Store::read`]; the blocks stay in memory, as long as half of the cache's budget has room
    /// for them. For data that will be read again, and that no client keeps.
    pub fn read_and_keep(
        &mut self,
        o: &HObject,
        offset: u64,
        len: u64,
        token: u64,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        self.begin_read(o, (offset, len), token, Afterwards::Keep, fx)
    }

    /// As [`Store::read`]; a range that takes many requests for the second time is then written contiguously, if
    /// the store has the free space and is not cleaning.
    pub fn read_and_gather(
        &mut self,
        o: &HObject,
        offset: u64,
        len: u64,
        token: u64,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        self.begin_read(o, (offset, len), token, Afterwards::Gather, fx)
    }

    fn begin_read(
        &mut self,
        o: &HObject,
        (offset, len): (u64, u64),
        token: u64,
        afterwards: Afterwards,
        fx: &mut Vec<StoreEffect>,
    ) -> Result<ReadStart, ReadError> {
        match &self.phase {
            Phase::Ready => {}
            Phase::Failed(e) => return Err(ReadError::Failed(*e)),
            _ => return Err(ReadError::NotMounted),
        }
        let result = self.start_read(o.clone().into(), (offset, len), token, afterwards);
        fx.append(&mut self.out);
        match result {
            Some(result) => result.map(ReadStart::Ready),
            None => Ok(ReadStart::Pending),
        }
    }

    /// Takes a piece of a large value, and reads the next one. Small pieces need few pages and little memory at once.
    pub(crate) fn continue_load(&mut self, id: ValueId, mut piece: Result<ReadData, ReadError>) {
        let result = loop {
            let Some(load) = self.values.load(id) else { return };
            match piece {
                Ok(data) => data.pieces.into_iter().for_each(|piece| match piece {
                    Piece::Data(data) => load.bytes.extend_from_slice(&data),
                    Piece::Zeros(_) => unreachable!("the plan of a large value has no holes"),
                }),
                // The value was replaced or removed meanwhile, which the caller sees when it tries again.
                Err(ReadError::NotFound) => break Ok(()),
                Err(error) => break Err(error),
            }
            if load.bytes.len() >= load.len {
                break Ok(());
            }
            let range = (load.bytes.len() as u64, READ_BLOCKS_MAX as u64 * BLOCK);
            let object = load.object.clone();
            let Some(next) = self.start_read(object, range, id, Afterwards::Value) else { return };
            piece = next;
        };
        for token in self.values.end_load(id) {
            self.events.push(StoreEvent::Fetched { token, result: result.clone() });
        }
    }

    pub(crate) fn deliver_read(&mut self, to: Receiver, result: Result<ReadData, ReadError>) {
        match to {
            Receiver::Caller { token } => self.events.push(StoreEvent::ReadDone { token, result }),
            Receiver::Load(id) => self.continue_load(id, result),
        }
    }

    /// The answer, if nothing has to be waited for.
    fn start_read(
        &mut self,
        object: ObjectName,
        (offset, len): (u64, u64),
        token: u64,
        afterwards: Afterwards,
    ) -> Option<Result<ReadData, ReadError>> {
        self.in_place.pace.on_operation(len.min(READ_BLOCKS_MAX as u64 * BLOCK) / BLOCK);
        let mut read = PendingRead {
            token,
            object,
            offset,
            len,
            plan: None,
            end: offset,
            waiting: 0,
            error: None,
            queued: false,
            afterwards,
        };
        // What was submitted before is seen, what comes later is not.
        // A large value never changes, so its read need not wait.
        if afterwards != Afterwards::Value && self.settled(&read.object).is_err() {
            read.queued = true;
            let id = self.reads.insert(read);
            self.queue.push_back(Waiting::Read(id));
            self.unplanned += 1;
            None
        } else {
            self.try_read(read)
        }
    }

    /// The answer, if nothing has to be waited for.
    fn try_read(&mut self, mut read: PendingRead) -> Option<Result<ReadData, ReadError>> {
        let id = self.reads.next();
        let mut plan = self.spare_plans.pop().unwrap_or_default();
        match self.plan(&mut read, &mut plan) {
            Ok(true) => {
                read.waiting = plan.ios.len();
                if read.waiting == 0 {
                    let result = self.finish_read(&read, &plan);
                    self.put_aside(plan);
                    return Some(result);
                }
                let is_bulk = plan.ios.len() >= BULK_REQUESTS_MIN;
                for (index, io) in plan.ios.iter().enumerate() {
                    self.ask_blocks(Io::Read { read: id, index, is_bulk }, io.place, io.blocks);
                }
                read.plan = Some(plan);
            }
            Ok(false) => return Some(Err(ReadError::NotFound)),
            Err(MissKind::Page(page)) => {
                if let Some(error) = self.fetching.page_error(page) {
                    return Some(Err(self.read_error(Some(read.object), &error)));
                }
                self.want(FetchKey::Page(page), Waiter::Read(id));
            }
            Err(MissKind::Corrupt(page)) => {
                let error = FetchError::Misfit { page };
                return Some(Err(self.read_error(Some(read.object), &error)));
            }
            Err(MissKind::Queue | MissKind::Injected(_) | MissKind::Value(_)) => {
                unreachable!("a plan is made of the trees alone")
            }
        }
        self.unplanned += !read.is_planned() as usize;
        self.reads.insert(read);
        None
    }

    fn ask_blocks(&mut self, io: Io, place: u32, blocks: u32) {
        let segment = self.segments.of(place);
        self.segments.get(segment).readers += 1;
        self.read_device(io, self.journal.device_offset(place), blocks as usize * BLOCK_SIZE);
    }

    /// Metadata that a read waited for came in, or did not.
    pub(crate) fn continue_read(&mut self, id: u64) {
        let Some(mut read) = self.reads.remove(id) else { return };
        self.unplanned -= 1;
        read.queued = false;
        let receiver = read.receiver();
        if let Some(result) = self.try_read(read) {
            self.deliver_read(receiver, result);
        }
    }

    /// Where everything is, to a plan that is empty; `false` without the object.
    fn plan(&self, read: &mut PendingRead, plan: &mut Plan) -> Result<bool, MissKind> {
        let Some(onode) = self.meta.onode_ref(&read.object).map_err(|e| Miss::from(e).0)? else {
            return Ok(false);
        };
        let (base, size) = match read.receiver() {
            Receiver::Caller { .. } => (0, onode.size()),
            Receiver::Load(id) => {
                let mut extents = onode.large_values().iter().map(|(_, _, extent)| extent);
                let Some(extent) = extents.find(|extent| onode.value_id(*extent) == id) else {
                    return Ok(false);
                };
                (extent.block, extent.len.into())
            }
        };
        read.end = read.offset.saturating_add(read.len).min(size).max(read.offset);
        if read.end == read.offset {
            return Ok(true);
        }
        let (first, end) =
            (base + (read.offset / BLOCK) as u32, base + read.end.div_ceil(BLOCK) as u32);
        let mut at = first;
        for run in onode.overlaps(first, end) {
            plan.hole(run.block - at);
            self.plan_run(plan, run.laddr, run.blocks).map_err(|e| Miss::from(e).0)?;
            at = run.block + run.blocks;
        }
        plan.hole(end - at);
        Ok(true)
    }

    /// Keeps the memory of a plan that is done with for another one.
    fn put_aside(&mut self, mut plan: Plan) {
        let small = plan.spans.capacity().max(plan.crcs.capacity()) <= PLAN_SPANS_KEPT;
        if small && self.spare_plans.len() < PLANS_KEPT {
            plan.spans.clear();
            plan.ios.clear();
            plan.open.clear();
            plan.crcs.clear();
            plan.laddrs.clear();
            self.spare_plans.push(plan);
        }
    }

    fn plan_run(&self, plan: &mut Plan, laddr: u64, blocks: u32) -> Result<(), TreeError> {
        let mut next = laddr;
        self.meta.blocks(laddr, blocks as u64, &mut |found| {
            match found {
                None => plan.hole(1),
                // Not on the device yet, where it would be found to have another checksum.
                Some((place, crc))
                    if self.incomplete.contains(&place)
                        && self.journal.fresh_block(place).is_some() =>
                {
                    plan.spans.push(Span::Lost { place, crc })
                }
                Some((place, crc)) => match self.block_in_memory(place, crc) {
                    Some(data) => plan.spans.push(Span::Memory(data)),
                    None => plan.stored(next, place, crc, &self.segments),
                },
            }
            next += 1;
        })
    }

    fn block_in_memory(&self, place: u32, crc: u32) -> Option<Bytes> {
        self.journal.fresh_block(place).or_else(|| self.data_cache.get(place, crc))
    }

    pub(crate) fn on_read(&mut self, id: u64, index: usize, result: Result<Bytes, IoError>) {
        // After a failure no read waits.
        let Some(read) = self.reads.get_mut(id) else { return };
        let Some(plan) = &mut read.plan else { return };
        let io = &mut plan.ios[index];
        let place = io.place;
        let error = match result {
            Ok(buf) => {
                io.buf = Some(buf);
                None
            }
            // The fault may lie in a gap, where a bad block that was written anew stays for long.
            Err(_) if io.has_gaps => {
                let first = plan.ios.len();
                plan.split(index);
                let apart: Vec<_> =
                    plan.ios[first..].iter().map(|io| (io.place, io.blocks)).collect();
                read.waiting += apart.len() - 1;
                for (index, (place, blocks)) in (first..).zip(apart) {
                    self.ask_blocks(Io::Read { read: id, index, is_bulk: true }, place, blocks);
                }
                return self.segments.reader_left(self.segments.of(place));
            }
            Err(error) => Some(error),
        };
        let segment = self.segments.of(place);
        self.segments.reader_left(segment);
        if let Some(error) = error {
            let object = read.object.clone();
            let device_offset = self.journal.device_offset(place);
            read.error.get_or_insert(ReadError::Io { object, device_offset, error });
        }
        read.waiting -= 1;
        if read.waiting > 0 {
            return;
        }
        let mut read = self.reads.remove(id).expect("it was there");
        let plan = read.plan.take().expect("a read of the device has one");
        let result = match read.error.take() {
            Some(error) => Err(error),
            None => self.finish_read(&read, &plan),
        };
        if result.is_ok()
            && read.afterwards == Afterwards::Gather
            && self.wants_to_gather((&read.object, read.offset), plan.crcs.len(), plan.ios.len())
        {
            self.gather(plan.blocks());
        }
        self.put_aside(plan);
        self.deliver_read(read.receiver(), result);
    }

    fn finish_read(&mut self, read: &PendingRead, plan: &Plan) -> Result<ReadData, ReadError> {
        let mut out =
            Cut { skip: read.offset % BLOCK, left: read.end - read.offset, pieces: vec![] };
        for span in &plan.spans {
            match span {
                // A large value has no holes, so its blocks were lost with a page of the LBA tree.
                Span::Hole { .. } if read.afterwards == Afterwards::Value => {
                    let object = read.object.clone();
                    let corrupt = Corrupt { object, device_offset: 0, expected: 0, found: !0 };
                    return Err(ReadError::Corrupt(corrupt));
                }
                Span::Hole { blocks } => out.zeros(*blocks as u64 * BLOCK),
                Span::Memory(data) => out.data(data.clone()),
                Span::Lost { place, crc } => {
                    let device_offset = self.journal.device_offset(*place);
                    let (object, expected, found) = (read.object.clone(), *crc, !*crc);
                    let corrupt = Corrupt { object, device_offset, expected, found };
                    return Err(ReadError::Corrupt(corrupt));
                }
                Span::Stored { io, at, blocks, crcs } => {
                    let io = &plan.ios[*io];
                    let buf = io.buf.as_ref().expect("every request has ended");
                    let from = *at as usize * BLOCK_SIZE;
                    let data = buf.slice(from..from + *blocks as usize * BLOCK_SIZE);
                    let expected = &plan.crcs[*crcs..*crcs + *blocks as usize];
                    let bad = data.chunks_exact(BLOCK_SIZE).zip(expected).enumerate().find_map(
                        |(i, (block, expected))| {
                            let found = crc32c(!0, block);
                            (found != *expected).then_some((i as u32, *expected, found))
                        },
                    );
                    if let Some((i, expected, found)) = bad {
                        let device_offset = self.journal.device_offset(io.place + at + i);
                        let object = read.object.clone();
                        let corrupt = Corrupt { object, device_offset, expected, found };
                        return Err(ReadError::Corrupt(corrupt));
                    }
                    if read.afterwards == Afterwards::Keep {
                        let places = io.place + at..;
                        let blocks = data.chunks_exact(BLOCK_SIZE).zip(expected);
                        for (place, (block, crc)) in places.zip(blocks) {
                            self.keep_block(place, *crc, block);
                        }
                    }
                    out.data(data);
                }
            }
        }
        let is_whole_blocks = read.offset.is_multiple_of(BLOCK) && read.end.is_multiple_of(BLOCK);
        let is_all_stored = plan.crcs.len() as u64 * BLOCK == read.end - read.offset;
        let crc = (is_whole_blocks && is_all_stored).then(|| joined_crc(&plan.crcs));
        Ok(ReadData { pieces: out.pieces, crc })
    }
}

impl Plan {
    fn hole(&mut self, more: u32) {
        match self.spans.last_mut() {
            _ if more == 0 => {}
            Some(Span::Hole { blocks }) => *blocks += more,
            _ => self.spans.push(Span::Hole { blocks: more }),
        }
    }

    /// One block more, in one of the last requests if it lies close behind that.
    fn stored(&mut self, laddr: u64, place: u32, crc: u32, segments: &Segments) {
        let crcs = self.crcs.len();
        self.crcs.push(crc);
        self.laddrs.push(laddr);
        let is_behind = |io: &ReadIo| {
            place.checked_sub(io.place + io.blocks).is_some_and(|gap| gap <= GAP_BLOCKS_MAX)
                && place - io.place < READ_BLOCKS_MAX
                && segments.of(io.place) == segments.of(place)
        };
        let open = self.open.iter().rposition(|io| is_behind(&self.ios[*io]));
        let io = open.and_then(|at| self.open.remove(at)).unwrap_or_else(|| {
            self.ios.push(ReadIo { place, blocks: 0, has_gaps: false, buf: None });
            self.ios.len() - 1
        });
        if self.open.len() == REQUESTS_OPEN {
            self.open.pop_front();
        }
        self.open.push_back(io);
        let request = &mut self.ios[io];
        let at = place - request.place;
        let follows = at == std::mem::replace(&mut request.blocks, at + 1);
        request.has_gaps |= !follows;
        match self.spans.last_mut() {
            Some(Span::Stored { io: of, blocks, .. }) if *of == io && follows => *blocks += 1,
            _ => self.spans.push(Span::Stored { io, at, blocks: 1, crcs }),
        }
    }

    /// Each span of this request gets a new one of its own.
    fn split(&mut self, index: usize) {
        for span in &mut self.spans {
            if let Span::Stored { io, at, blocks, .. } = span
                && *io == index
            {
                let place = self.ios[index].place + *at;
                (*io, *at) = (self.ios.len(), 0);
                self.ios.push(ReadIo { place, blocks: *blocks, has_gaps: false, buf: None });
            }
        }
    }

    /// The blocks that came from the device, in the object's order.
    fn blocks(&self) -> Vec<Live> {
        let mut all = Vec::with_capacity(self.crcs.len());
        for span in &self.spans {
            let Span::Stored { io, at, blocks, crcs } = *span else { continue };
            let ReadIo { place, buf: Some(buf), .. } = &self.ios[io] else { continue };
            all.extend((at..at + blocks).zip(crcs..).map(|(at, index)| Live {
                moved: Moved { laddr: self.laddrs[index], from: place + at },
                crc: self.crcs[index],
                block: buf.slice(at as usize * BLOCK_SIZE..(at as usize + 1) * BLOCK_SIZE),
            }));
        }
        all
    }
}

/// Cuts whole blocks to what was asked for.
struct Cut {
    skip: u64,
    left: u64,
    pieces: Vec<Piece>,
}
impl Cut {
    fn zeros(&mut self, len: u64) {
        let take = (len - self.skip.min(len)).min(self.left);
        self.skip -= self.skip.min(len);
        self.left -= take;
        if take > 0 {
            self.pieces.push(Piece::Zeros(take));
        }
    }
    fn data(&mut self, data: Bytes) {
        let from = (self.skip as usize).min(data.len());
        let take = (data.len() - from).min(self.left as usize);
        self.skip -= from as u64;
        self.left -= take as u64;
        if take > 0 {
            self.pieces.push(Piece::Data(data.slice(from..from + take)));
        }
    }
}
