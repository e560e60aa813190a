//! An OSD's chunks: how they are named in its store, and the requests that it serves for them.
//!
//! A chunk is an object of a hidden pool, with the hash of the object that it belongs to. So it lies
//! in the store shard of its PG, follows splits and merges, and is unknown to the PG's log. A chunk
//! never changes, so a holder has no state to agree on and takes no part in peering.

use super::manifest::{Check, MANIFEST_XATTR, manifest_of};
use super::patch;
use super::primary::is_intact;
use super::receipts::{self, Receipts};
use super::stripe::{Positions, bit, positions_in};
use super::walk::Search;
use crate::context::task::{Answer, Io, Token, join, race};
use crate::context::{Context, REMOVALS_MAX, ReadResult, ReadTarget};
use crate::ops::layout::BLOCK;
use crate::ops::{sparse_write, txn_op};
use crate::pg::bound_after;
use crate::scheduler::Class;
use crate::scrub::copies;
use crate::space::Transfer;
use bytes::Bytes;
use maps::OsdMap;
use messenger::messages::peer::chunks::{
    ChunkData, ChunkId, ChunkMessage, Purpose, Reply, Request, RequestId, StripeId, Tag,
};
use seastore::{Miss, ObjectName, Piece, ReadData, ReadError, Store, Transaction, TxnOp};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;
use std::time::Duration;
use types::bound::Bound;
use types::{Epoch, FixedMap, HObject, OsdId, PgId, PoolId, SnapId};

/// The chunks of pool `p` are objects of the pool with the ID `CHUNK_POOLS.start + p`.
pub const CHUNK_POOLS: Range<i64> = 1 << 62..3 << 61;

/// The most chunks that one reply names.
const LISTED_MAX: Bound = Bound { name: "osd.erasure_listed_chunks", value: 512, least: 4 };

/// The most chunks that one request may remove.
pub const REMOVED_MAX: usize = REMOVALS_MAX.value;

/// An empty chunk with this position marks its stripe as kept: no scrub removes it as an orphan.
pub const KEPT_MARK: u8 = 0xfe;

/// The longest that the reply to a rebuilt chunk waits for the scheduler. It is well below the time
/// after which the request counts as failed.
const PACING_MAX: Duration = Duration::from_secs(4);

pub fn chunk_pool(pool: PoolId) -> PoolId {
    PoolId(CHUNK_POOLS.start.wrapping_add(pool.0))
}

/// The object that holds a chunk. Objects sort like their [`ChunkId`]s.
pub fn object_of(pool: PoolId, chunk: ChunkId) -> HObject {
    let bound = HObject::lower_bound(chunk_pool(pool), chunk.stripe.reversed_hash.reverse_bits());
    HObject { name: chunk.to_string(), snap: SnapId::HEAD, ..bound }
}

/// The pool and the chunk that an object stands for, if it is one.
pub fn chunk_of(object: &HObject) -> Option<(PoolId, ChunkId)> {
    let pool = CHUNK_POOLS.contains(&object.pool.0).then(|| object.pool.0 - CHUNK_POOLS.start)?;
    let mut fields = object.name.split('.').map(|field| u64::from_str_radix(field, 16).ok());
    let mut next = || fields.next().flatten();
    let reversed_hash = next()?.try_into().ok()?;
    let tag = Tag { epoch: Epoch(next()?.try_into().ok()?), number: next()? };
    let position = next()?.try_into().ok()?;
    Some((PoolId(pool), ChunkId { stripe: StripeId { reversed_hash, tag }, position }))
}

fn list(store: &Store, start: &HObject, end: &HObject, most: usize) -> Result<Vec<ChunkId>, Miss> {
    let found = store.list(start, end, most)?;
    Ok(found.iter().filter_map(|object| Some(chunk_of(object)?.1)).collect())
}

/// The position that `map` gives to an OSD.
pub fn position_of(map: &OsdMap, pg: PgId, osd: OsdId) -> Option<usize> {
    map.pg_to_up_acting(pg).keepers().iter().position(|member| *member == osd.0 as i32)
}

/// Serves primaries' requests for the chunks of one shard.
#[derive(Debug, Default)]
pub struct Holder {
    /// The newest epoch in which a primary has listed each PG. A chunk that an earlier primary sent
    /// is refused from then on, because nothing would find and remove it before the next scrub.
    listed_in: BTreeMap<PgId, Epoch>,
    /// Requests for one chunk that wait for the device. They are the most frequent, and need no task.
    gets: FixedMap<Token, Get>,
    pub receipts: Receipts,
}

#[derive(Debug)]
struct Get {
    pg: PgId,
    from: OsdId,
    id: RequestId,
    check: Check,
}

impl Get {
    fn reply(self, io: &Io, result: ReadResult) {
        let found = result.map(|data| self.check.reply(data, Vec::new()));
        let reply = data_reply([(self.check.chunk.position, found)]);
        io.send(self.pg, self.from, ChunkMessage::Reply(self.id, reply));
    }
}

impl Holder {
    /// Starts to serve a request that `from` has sent in the epoch `id.epoch`.
    pub fn serve(
        &mut self,
        cx: &mut Context<'_>,
        io: &Io,
        (pg, from): (PgId, OsdId),
        id: RequestId,
        request: Request,
    ) {
        let refusal = self.refusal(cx, pg, id.epoch, &request);
        if let (None, &Request::Get { stripe, positions, offset, len }) = (&refusal, &request)
            && positions.is_power_of_two()
        {
            let chunk = ChunkId { stripe, position: positions.trailing_zeros() as u8 };
            let object = object_of(pg.pool, chunk);
            let range = offset..offset.saturating_add(len);
            if let Ok(Some(check)) = Check::load(cx.store, &object, chunk, range) {
                return self.get(cx, io, Get { pg, from, id, check }, &object);
            }
        }
        // An OSD may have only chunks, so that no scan of a deep scrub reaches it.
        if matches!(request, Request::Digest { .. }) {
            copies::request_round(cx);
        }
        let pacing = pacing(&request).filter(|_| from != cx.me && cx.has_clients());
        // A change is submitted at once, so that it keeps its order with later requests.
        let submitted =
            refusal.is_none().then(|| changes(pg.pool, &request)).flatten().map(|mut ops| {
                ops.extend(self.receipts.changes(cx, pg, &request));
                io.submit(cx, ops.into())
            });
        let trusted_from = match request {
            Request::Recall { since } if refusal.is_none() => {
                self.receipts.on_recall(cx, pg, since)
            }
            _ => None,
        };
        let task_io = io.clone();
        io.spawn(None, async move {
            let io = &task_io;
            let reply = match (refusal, submitted, request) {
                (Some(refusal), ..) => refusal,
                (_, Some(submitted), request) => match (submitted.await, request) {
                    (Answer::Done, _) => Reply::Done,
                    (_, Request::Remove { chunks }) => remove_each(io, pg.pool, chunks).await,
                    (_, Request::Release { .. }) => Reply::Unreadable,
                    _ => Reply::Failed,
                },
                (.., Request::Get { stripe, positions, offset, len }) => {
                    get_any(io, pg.pool, stripe, positions, offset..offset.saturating_add(len))
                        .await
                }
                (.., Request::Patch { chunk, offset, data }) => {
                    patch::store(io, pg.pool, chunk, offset, data).await
                }
                (.., Request::Digest { chunk }) => digest(io, pg.pool, chunk).await,
                (.., Request::List { from, last }) => {
                    list_durable(io, pg.pool, from, Some(from.stripe.reversed_hash..=last)).await
                }
                (.., Request::ListOf { from, hashes }) => {
                    list_durable(io, pg.pool, from, hashes.into_iter().map(|hash| hash..=hash))
                        .await
                }
                (.., Request::Recall { .. }) => Reply::Recalled(match trusted_from {
                    Some(boot) if barrier(io).await => {
                        receipts::load(io, pg, boot).await.map(Box::new)
                    }
                    _ => None,
                }),
                (.., Request::Disown { reversed_hash, tags }) => {
                    disown(io, (pg, id.epoch), reversed_hash, tags).await
                }
                _ => Reply::Failed,
            };
            if let Some((class, bytes)) = pacing.filter(|_| reply == Reply::Done) {
                race(io.take_turn(class, bytes), io.sleep(PACING_MAX)).await;
            }
            io.send(pg, from, ChunkMessage::Reply(id, reply));
        });
    }

    fn get(&mut self, cx: &mut Context<'_>, io: &Io, get: Get, object: &HObject) {
        let token = io.next_number();
        let (offset, len) = get.check.extent();
        match cx.store.read(object, offset, len, ReadTarget::Call(token), cx.out) {
            Some(result) => get.reply(io, result),
            None => drop(self.gets.insert(token, get)),
        }
    }

    /// Takes what the store has read. Returns it if no request for one chunk waits for it.
    pub fn on_read(&mut self, io: &Io, token: Token, result: ReadResult) -> Option<ReadResult> {
        let Some(get) = self.gets.remove(&token) else { return Some(result) };
        get.reply(io, result);
        None
    }

    fn refusal(
        &mut self,
        cx: &Context<'_>,
        pg: PgId,
        epoch: Epoch,
        request: &Request,
    ) -> Option<Reply> {
        let map = &cx.view.map;
        if map.erasure_shape(pg.pool).is_none() {
            return Some(Reply::Failed);
        }
        match request {
            Request::List { .. } | Request::Recall { .. } => {
                let newest = self.listed_in.entry(pg).or_default();
                *newest = epoch.max(*newest);
                None
            }
            Request::Put { .. } if self.listed_in.get(&pg).is_some_and(|at| epoch < *at) => {
                Some(Reply::Failed)
            }
            Request::Put { purpose, data, .. } => {
                let (space, bytes) = (cx.store.space(), data.len() as u64);
                let has_log = cx.pgs.get(&pg).is_some_and(|slot| slot.mapping().contains(cx.me));
                let has_space = match purpose {
                    Purpose::Fold => space.takes_fold(bytes, has_log),
                    Purpose::Write | Purpose::Rebuild => space.takes(Transfer::Recovery, bytes),
                    Purpose::Move => space.takes(Transfer::Backfill, bytes),
                };
                (!has_space).then_some(Reply::Full)
            }
            // A later primary may have seen the chunk here, and have released the other copy.
            Request::Release { epoch, .. } => (*epoch != map.epoch).then_some(Reply::Failed),
            Request::Keep(receipt) => {
                if !cx.store.space().takes(Transfer::Recovery, 4 * receipt.pending.len() as u64) {
                    return Some(Reply::Full);
                }
                (!self.receipts.accept(pg, receipt.tag)).then_some(Reply::Failed)
            }
            Request::Revoke { tag } => {
                self.receipts.accept(pg, *tag);
                None
            }
            Request::Get { .. }
            | Request::Patch { .. }
            | Request::Digest { .. }
            | Request::Remove { .. }
            | Request::ListOf { .. }
            | Request::Disown { .. } => None,
        }
    }

    pub fn on_map(&mut self, map: &OsdMap) {
        self.listed_in.retain(|pg, _| map.pools.contains_key(&pg.pool));
    }
}

/// What a request costs in this OSD's scheduler. The primary keeps its reservation until it has the
/// reply, so a late reply slows the many primaries that rebuild onto one OSD.
fn pacing(request: &Request) -> Option<(Class, u64)> {
    match request {
        Request::Put { purpose: Purpose::Rebuild, data, .. } => {
            Some((Class::Recovery, data.len() as u64))
        }
        Request::Put { purpose: Purpose::Move, data, .. } => {
            Some((Class::Backfill, data.len() as u64))
        }
        _ => None,
    }
}

/// What a request does to chunks, if it changes the store.
fn changes(pool: PoolId, request: &Request) -> Option<Vec<TxnOp>> {
    let name = |chunk: &ChunkId| ObjectName::new(object_of(pool, *chunk));
    let ops: Vec<TxnOp> = match request {
        Request::Put { chunk, data, .. } => {
            let o = name(chunk);
            // An unreadable copy may be there.
            let mut ops = vec![TxnOp::Remove { o: o.clone() }, TxnOp::Touch { o: o.clone() }];
            ops.extend(sparse_write(0, data).map(|change| txn_op(change, o.clone())));
            if !data.is_empty() {
                let name = Bytes::from_static(MANIFEST_XATTR);
                ops.push(TxnOp::SetXattr { o, name, value: manifest_of(*chunk, data) });
            }
            ops
        }
        Request::Release { chunk, .. } => vec![TxnOp::Remove { o: name(chunk) }],
        Request::Remove { chunks } => {
            chunks.iter().map(|chunk| TxnOp::Remove { o: name(chunk) }).collect()
        }
        Request::Keep(_) | Request::Revoke { .. } => Vec::new(),
        Request::Get { .. }
        | Request::Patch { .. }
        | Request::Digest { .. }
        | Request::List { .. }
        | Request::ListOf { .. }
        | Request::Recall { .. }
        | Request::Disown { .. } => return None,
    };
    Some(ops)
}

/// Removes chunks one by one, so that those with unreadable metadata do not keep the others.
async fn remove_each(io: &Io, pool: PoolId, chunks: Vec<ChunkId>) -> Reply {
    let remove = async |chunk: ChunkId| {
        let job_io = io.clone();
        let removal = TxnOp::Remove { o: ObjectName::new(object_of(pool, chunk)) };
        io.with(move |cx| job_io.submit(cx, vec![removal].into())).await.succeeded().await
    };
    let results = join(chunks.into_iter().map(remove), REMOVED_MAX).await;
    if results.contains(&false) { Reply::Unreadable } else { Reply::Done }
}

/// Reads and verifies a range of a chunk. If the store cannot read all of it, this returns the blocks that it can.
async fn read(
    io: &Io,
    pool: PoolId,
    chunk: ChunkId,
    range: Range<u32>,
) -> Result<ChunkData, ReadError> {
    let object = ObjectName::new(object_of(pool, chunk));
    let name = object.clone();
    let check = io.look_up(move |cx| Check::load(cx.store, &name, chunk, range.clone())).await?;
    let check = check.ok_or(ReadError::NotFound)?;
    let read_bytes = async |bytes: Range<u64>| {
        let job_io = io.clone();
        let object = object.clone();
        io.with(move |cx| job_io.read(cx, &object, bytes)).await.data().await
    };

    let (offset, len) = check.extent();
    match read_bytes(offset..offset + len).await {
        Ok(data) => return Ok(check.reply(data, Vec::new())),
        Err(error) if error == ReadError::NotFound || len <= BLOCK => return Err(error),
        Err(_) => {}
    }

    let reads = check.blocks().map(|index| read_bytes(check.block(index)));
    let mut data = ReadData::default();
    let mut bad = Vec::new();
    for (index, result) in check.blocks().zip(join(reads, usize::MAX).await) {
        let block = check.block(index);
        match result {
            Ok(found) if found.len() == block.end - block.start => data.pieces.extend(found.pieces),
            _ => {
                data.pieces.push(Piece::Zeros(block.end - block.start));
                bad.push(index);
            }
        }
    }
    Ok(check.reply(data, bad))
}

/// Looks each chunk up by its name, because a listing fails for all of them if it meets one unreadable page.
async fn get_any(
    io: &Io,
    pool: PoolId,
    stripe: StripeId,
    positions: Positions,
    range: Range<u32>,
) -> Reply {
    let get = async |position: u8| {
        (position, read(io, pool, ChunkId { stripe, position }, range.clone()).await)
    };
    data_reply(join(positions_in(positions).map(get), usize::MAX).await)
}

async fn digest(io: &Io, pool: PoolId, chunk: ChunkId) -> Reply {
    let xor_of_blocks = |found: ChunkData| {
        let mut sum = vec![0; BLOCK as usize];
        let blocks = found.data.chunks(BLOCK as usize);
        blocks.for_each(|block| kermes_erasure::xor_into(&mut sum, block));
        ChunkData { data: sum.into(), ..found }
    };
    data_reply([(chunk.position, read(io, pool, chunk, 0..u32::MAX).await.map(xor_of_blocks))])
}

pub fn data_reply(results: impl IntoIterator<Item = (u8, Result<ChunkData, ReadError>)>) -> Reply {
    let mut chunks = Vec::new();
    let mut unreadable = 0;
    for (position, result) in results {
        match result {
            Ok(found) => chunks.push(found),
            Err(ReadError::NotFound) => {}
            Err(_) => unreadable |= bit(position),
        }
    }
    Reply::Data { chunks, unreadable }
}

/// Waits until all that has been submitted is durable. Returns false if the store has refused that.
async fn barrier(io: &Io) -> bool {
    let job_io = io.clone();
    let empty = move |cx: &mut Context<'_>| job_io.submit(cx, Transaction::new());
    match io.with(move |cx| (!cx.store.is_quiet()).then(|| empty(cx))).await {
        Some(pending) => pending.succeeded().await,
        None => true,
    }
}

/// Lists the chunks from `from` on that have these reversed hashes. The primary releases other copies of what is listed, so
/// the reply waits until all of it is durable.
async fn list_durable(
    io: &Io,
    pool: PoolId,
    from: ChunkId,
    ranges: impl IntoIterator<Item = RangeInclusive<u32>>,
) -> Reply {
    // A listing does not show the effect of transactions that are still delayed.
    if !barrier(io).await {
        return Reply::Failed;
    }
    let mut chunks = Vec::new();
    for hashes in ranges {
        let stripe = StripeId { reversed_hash: *hashes.start(), ..StripeId::default() };
        let start = object_of(pool, from.max(ChunkId { stripe, position: 0 }));
        let (end, most) =
            (bound_after(chunk_pool(pool), *hashes.end()), LISTED_MAX.get() - chunks.len());
        match io.look_up(move |cx| list(cx.store, &start, &end, most)).await {
            Ok(found) => chunks.extend(found),
            Err(_) => return Reply::Unreadable,
        }
    }
    match barrier(io).await {
        true => Reply::Listed { is_last: !LISTED_MAX.is_reached_by(chunks.len()), chunks },
        false => Reply::Failed,
    }
}

/// Replies [`Reply::Done`] if this is a replica of the log as of `epoch`, and no object with the hash names any of the tags.
async fn disown(io: &Io, (pg, epoch): (PgId, Epoch), reversed_hash: u32, tags: Vec<Tag>) -> Reply {
    let search = Search::new(pg.pool, reversed_hash, tags);
    let (count, search) = (search.unnamed.len(), Rc::new(RefCell::new(search)));
    while barrier(io).await {
        let shared = search.clone();
        let step = move |cx: &mut Context<'_>| {
            let slot = cx.pgs.get(&pg).filter(|slot| slot.is_replica() && slot.since() <= epoch);
            let slot = slot.filter(|slot| is_intact(cx, slot, reversed_hash.reverse_bits()));
            slot.map(|slot| shared.borrow_mut().step(cx.store, slot.log(), &mut 0)).transpose()
        };
        match io.look_up(step).await {
            Ok(Some(false)) => io.take_turn(Class::Recovery, 0).await,
            Ok(Some(true)) if search.borrow().unnamed.len() == count => return Reply::Done,
            _ => break,
        }
    }
    Reply::Failed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_sort_like_their_chunks_and_name_them() {
        let chunk = |(reversed_hash, epoch, number, position)| {
            let tag = Tag { epoch: Epoch(epoch), number };
            ChunkId { stripe: StripeId { reversed_hash, tag }, position }
        };
        let chunks =
            [(1, 9, 9, 9), (1, 9, 9, 16), (1, 9, 16, 0), (1, 16, 0, 0), (2, 0, 0, 0)].map(chunk);
        let objects = chunks.map(|chunk| object_of(PoolId(3), chunk));
        assert!(chunks.is_sorted() && objects.is_sorted());
        assert_eq!(objects[1].name, "00000001.00000009.0000000000000009.10");
        assert_eq!(objects.map(|o| chunk_of(&o)), chunks.map(|chunk| Some((PoolId(3), chunk))));
        assert_eq!(chunk_of(&HObject::head(PoolId(3), "", "", "1.2.3.4")), None);
    }
}
