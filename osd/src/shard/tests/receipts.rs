//! An OSD that holds chunks of an erasure-coded pool, and the events that end its receipt.

use super::*;
use messenger::messages::peer::chunks::{
    ChunkId, ChunkMessage, Purpose, Receipt, Reply, Request, RequestId, StripeId, Tag,
};

const CODED: PgId = PgId { pool: PoolId(2), seed: 0 };
const SINCE: Epoch = Epoch(3);

fn tag(number: u64) -> Tag {
    Tag { epoch: SINCE, number }
}

/// Its reversed hash is the number of its tag.
fn chunk(number: u32) -> ChunkId {
    ChunkId { stripe: StripeId { reversed_hash: number, tag: tag(number.into()) }, position: 2 }
}

impl World {
    fn ask(&mut self, request: Request) -> Reply {
        let (mut out, epoch) = (Vec::new(), self.view.map.epoch);
        let body = Body::Chunks(ChunkMessage::Request(RequestId { epoch, number: 1 }, request));
        self.shard.on_peer(
            NOW,
            &self.view,
            PRIMARY,
            PeerMessage { pg: CODED, epoch, body },
            &mut out,
        );
        self.take(out);
        self.settle();
        match self.sent.pop() {
            Some((_, Body::Chunks(ChunkMessage::Reply(_, reply)))) => reply,
            other => panic!("{other:?}"),
        }
    }

    fn keep(&mut self, number: u64) -> Reply {
        self.ask(Request::Keep(Box::new(Receipt { tag: tag(number), ..Receipt::default() })))
    }

    /// The pending hashes of the receipt.
    fn recall(&mut self) -> Option<Vec<u32>> {
        match self.ask(Request::Recall { since: SINCE }) {
            Reply::Recalled(receipt) => receipt.map(|receipt| receipt.pending),
            other => panic!("{other:?}"),
        }
    }

    fn with_receipt(mut self) -> Self {
        let map = Rc::make_mut(&mut self.view.map);
        let mut pool = PgPool::new_replicated(3, 1, 0, Epoch(2), NOW.wall);
        pool.make_erasure_coded(2, 1);
        map.pools.insert(CODED.pool, pool);
        self.map();
        assert_eq!((self.recall(), self.keep(10)), (None, Reply::Done));
        assert_eq!(self.recall(), Some(Vec::new()));
        self
    }
}

#[test]
fn a_chunk_is_pending_until_a_later_receipt_and_a_release_ends_the_receipt() {
    let mut w = World::with_acting(&[1, 0]).with_receipt();
    for number in [11, 13] {
        w.ask(Request::Put { chunk: chunk(number), purpose: Purpose::Write, data: "x".into() });
    }
    assert_eq!(w.recall(), Some(vec![11, 13]));
    assert_eq!((w.keep(12), w.recall()), (Reply::Done, Some(vec![13])));
    w.ask(Request::Release { chunk: chunk(11), epoch: w.view.map.epoch });
    assert_eq!(w.recall(), None);
}

#[test]
fn a_receipt_that_arrives_after_its_revocation_is_refused() {
    let mut w = World::with_acting(&[1, 0]).with_receipt();
    assert_eq!(w.ask(Request::Revoke { tag: tag(12) }), Reply::Done);
    assert_eq!((w.keep(11), w.recall()), (Reply::Failed, None));
}

#[test]
fn a_lost_page_ends_the_receipt_durably() {
    let mut w = World::with_lost_page(2).with_receipt();
    w.answer_scrub();
    w.tick();
    w.settle();
    assert!(!w.shard.shared.store.lost.is_empty());
    assert_eq!((w.recall(), w.keep(11)), (None, Reply::Failed));
    let receipts =
        HObject { pool: PoolId(-1), name: "receipts".into(), snap: SnapId(0), ..HObject::min() };
    assert_eq!(w.shard.shared.store.exists(&receipts).ok(), Some(false));
}
