//! Recovery during peering, over a link that cannot carry its chunks as fast as they are made.

use super::*;
use crate::pg::info::{CopyInfo, CopyState};

const PEER: OsdId = PRIMARY;
const MIB: usize = 1 << 20;
const CHUNKS: usize = 16;
const TICKS_PER_CHUNK: usize = 12;

impl World {
    /// Lets the link deliver one chunk, and returns what this OSD has sent meanwhile.
    fn wait_for_link(&mut self) -> Vec<(OsdId, Body)> {
        (0..TICKS_PER_CHUNK).flat_map(|_| self.sent_at_tick()).collect()
    }

    fn sent_at_tick(&mut self) -> Vec<(OsdId, Body)> {
        self.tick();
        self.settle();
        std::mem::take(&mut self.sent)
    }

    /// A primary that has begun to push a large object to a new replica, and what it has sent.
    fn pushing() -> (Self, Vec<(OsdId, Body)>) {
        let mut w = Self::with_acting(&[0, 1]);
        let (o, data) = (entry(2, 1).object().into(), vec![7; CHUNKS * MIB].into());
        w.shard.submit_raw(vec![TxnOp::Write { o, offset: 0, data }].into());
        w.told(Body::info(None));
        let sent = w.told(Body::Prepared);
        (w, sent)
    }

    /// A primary that has requested its only object from the replica.
    fn pulling() -> Self {
        let mut w = Self::with_acting(&[0, 1]);
        let (last, tail) = (entry(2, 1), EVersion::default());
        let (state, last_started, past) = (CopyState::Complete, Epoch(2), Default::default());
        let info = CopyInfo { state, last_started, head: last.version, tail, past, doubt: None };
        w.told(Body::info(Some(info.clone().into())));

        let (entries, dirty, executed) = (vec![last.bytes().clone()], Vec::new(), Bytes::new());
        let sent = w.told(Body::Log { info: info.into(), entries, dirty, executed });
        assert!(matches!(sent[..], [(PEER, Body::Pull { .. })]), "{sent:?}");
        w
    }
}

fn ack_of((_, body): (OsdId, Body)) -> Option<Body> {
    let Body::Push { object, seq, .. } = body else { return None };
    Some(Body::PushAck { object, seq, begun: false })
}

#[test]
fn repeated_pushes_do_not_fill_the_link() {
    let (mut w, sent) = World::pushing();
    let mut link = VecDeque::from_iter(sent.into_iter().filter_map(ack_of));
    let mut delivered = 0;
    while let Some(ack) = link.pop_front() {
        link.extend(w.wait_for_link().into_iter().chain(w.told(ack)).filter_map(ack_of));
        delivered += 1;
        assert!(delivered <= CHUNKS + 4);
    }
    assert!(delivered >= CHUNKS);
}

#[test]
fn repeated_pulls_do_not_fill_the_link() {
    let mut w = World::pulling();
    let push = |index: usize| {
        let (offset, data) = ((index * MIB) as u64, vec![7; MIB].into());
        let (first, last, size) = (index == 0, index + 1 == CHUNKS, (CHUNKS * MIB) as u64);
        let chunk = Box::new(Chunk { first, last, size, offset, data, ..Chunk::default() });
        Body::Push { object: entry(2, 1).object(), seq: index as u64, chunk }
    };

    let (mut link, mut current, mut delivered) = (VecDeque::from([0]), 0, 0);
    while current < CHUNKS {
        let index = link.pop_front().expect("a chunk is in flight");
        for (_, body) in w.wait_for_link().into_iter().chain(w.told(push(index))) {
            match body {
                Body::PushAck { seq, .. } if seq as usize == current => current += 1,
                Body::Pull { .. } => {}
                _ => continue,
            }
            link.push_back(current);
        }
        delivered += 1;
        assert!(delivered <= CHUNKS + 4);
    }
}

#[test]
fn a_transfer_is_repeated_at_the_tick_after_its_session_was_lost() {
    for mut w in [World::pushing().0, World::pulling()] {
        assert_eq!(w.sent_at_tick(), []);
        w.shard.on_peer_reset(NOW, &w.view, PEER, &mut Vec::new());
        let sent = w.sent_at_tick();
        assert!(matches!(sent[..], [(PEER, Body::Push { .. } | Body::Pull { .. })]));
    }
}

/// An OSD that returns has many PGs that each miss a few writes.
#[test]
fn chunks_shrink_so_that_many_transfers_fit_in_a_send_queue() {
    let object = |n: usize| HObject::head(PG.pool, "", "", &n.to_string());
    let pairs = (0..500).map(|n| (n.to_string().into(), vec![7; 2000].into())).collect();
    let omap = TxnOp::OmapSet { o: object(0).into(), pairs };
    let data = TxnOp::Write { o: object(0).into(), offset: 0, data: vec![7; MIB].into() };
    for (contents, transfers) in [(&omap, 40), (&omap, 400), (&data, 40), (&data, 400)] {
        let mut w = World::with_acting(&[1, 0]);
        w.shard.submit_raw(vec![contents.clone()].into());
        w.settle();
        let pull = |n| w.told(Body::Pull { object: object(n), base: None });
        let first_chunks = Vec::from_iter((0..transfers).flat_map(pull));

        let sent = w.told(first_chunks.into_iter().find_map(ack_of).unwrap());
        let [(PEER, Body::Push { chunk, .. })] = &sent[..] else { panic!("{sent:?}") };
        let bytes = transfers * (chunk.data.len() + chunk.omap.len() * 2000);
        assert!((15 * MIB..18 * MIB).contains(&bytes), "{bytes}");
    }
}
