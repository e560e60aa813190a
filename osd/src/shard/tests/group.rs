//! The OSDs of one PG, joined by a network that the test controls.

use super::*;
use messenger::messages::peer::Part;

pub(super) const BLOCK: usize = 4096;

/// Each [`World`] is osd.0 to itself, so its own number and 0 change places in what it sees.
pub(super) struct Group {
    pub osds: Vec<World>,
    pub ticks: u64,
    tid: u64,
    /// The messages to and from these OSDs are lost.
    pub cut_off: Vec<usize>,
    /// These OSDs treat messages as release 0.6.0 does.
    pub previous: Vec<usize>,
    /// The bytes of objects that repairs and pushes have sent.
    pub moved: usize,
}

fn as_seen_by(viewer: usize, osd: usize) -> usize {
    match osd {
        0 => viewer,
        _ if osd == viewer => 0,
        _ => osd,
    }
}

/// What release 0.6.0 makes of a message, in either direction.
fn in_previous_release(body: Body) -> Body {
    match body {
        Body::Fetch { object, .. } => Body::Pull { object, base: None },
        Body::Push { object, seq, chunk } => Body::Push { object, seq: seq as u32 as u64, chunk },
        Body::PushAck { object, seq, begun } => {
            Body::PushAck { object, seq: seq as u32 as u64, begun }
        }
        body => body,
    }
}

pub(super) fn x_at(snap: SnapId) -> HObject {
    HObject { snap, ..HObject::head(PG.pool, "", "", "x") }
}

/// Blocks whose bytes are `first`, `first + 1` and so on.
pub(super) fn blocks(first: u8, count: u8) -> Bytes {
    (first..first + count).flat_map(|byte| [byte; BLOCK]).collect()
}

impl World {
    /// The offset on the device of the last block that consists of `byte`.
    pub(super) fn place_of(&self, byte: u8) -> usize {
        let mut blocks = self.disk.as_chunks().0.iter();
        blocks.rposition(|block| *block == [byte; BLOCK]).expect("it was written") * BLOCK
    }

    pub(super) fn rot(&mut self, byte: u8) {
        let at = self.place_of(byte);
        self.disk[at + 9] ^= 0x80;
    }

    pub(super) fn kill_sector(&mut self, byte: u8) {
        self.dead_sectors.push(self.place_of(byte));
    }

    /// Reads the local copy, and repairs nothing.
    pub(super) fn stored_data(&mut self, object: &HObject) -> Option<Bytes> {
        let (found, object) = (Rc::new(std::cell::Cell::new(None)), object.clone());
        let out = found.clone();
        self.with(self.now, |_, cx| {
            cx.with_pg(PG, |cx| {
                cx.spawn(async move |task| {
                    out.set(task.read(&object, 0..1 << 24).await.ok().map(|data| data.into_bytes()))
                });
            })
        });
        self.settle();
        found.take()
    }

    /// Returns `said`, or else the chunk that a push sends once wrong contents have lasted.
    pub(super) fn or_later_chunk(&mut self, mut said: Vec<(OsdId, Body)>) -> Vec<(OsdId, Body)> {
        for _ in 0..13 {
            if said.is_empty() && self.shard.shared.pgs[&PG].transfers().has_pushes() {
                self.pass_tick();
                said = std::mem::take(&mut self.sent);
                said.retain(|(_, body)| matches!(body, Body::Push { .. }));
            }
        }
        said
    }

    /// Lets a quarter of a second pass.
    pub(super) fn pass_tick(&mut self) {
        self.now.mono = self.now.mono + Duration::from_millis(250);
        self.tick();
        self.settle();
    }
}

impl Group {
    pub fn new(count: usize) -> Self {
        let world = |viewer| {
            let acting = Vec::from_iter((0..count).map(|osd| as_seen_by(viewer, osd) as i32));
            let mut w = World::with_acting(&acting);
            Rc::make_mut(&mut w.view.map).flags |=
                maps::map_flags::REQUIRE_0_3 | maps::map_flags::REQUIRE_0_7;
            let others = (1..count).map(|osd| (OsdId(osd as u32), Instant::NEVER));
            w.shard.shared.lease.until.extend(others);
            w
        };
        let osds = (0..count).map(world).collect();
        let (cut_off, previous) = Default::default();
        let mut group = Self { osds, ticks: 0, tid: 0, cut_off, previous, moved: 0 };
        group.exchange();
        assert!(group.osds[0].shard.shared.pgs[&PG].is_active());
        group
    }

    /// The same with an object `x` of eight blocks, whose bytes are 100 to 107.
    pub fn with_x(count: usize) -> Self {
        let mut group = Self::new(count);
        assert_eq!(group.run(Op::write_full(blocks(100, 8))), Ok(Bytes::new()));
        group
    }

    /// Delivers messages until there are none.
    pub fn exchange(&mut self) {
        self.osds.iter_mut().for_each(World::settle);
        while self.deliver_one() {}
    }

    pub fn deliver_one(&mut self) -> bool {
        let Some(from) = self.osds.iter().position(|w| !w.sent.is_empty()) else { return false };
        let (to, mut body) = self.osds[from].sent.remove(0);
        let to = as_seen_by(from, to.0 as usize);
        if [from, to].iter().any(|osd| self.cut_off.contains(osd)) {
            return true;
        }
        if self.previous.contains(&to) {
            body = in_previous_release(body);
        }
        self.moved += match &body {
            Body::Push { chunk, .. } => chunk.data.len(),
            Body::Excerpt { excerpt, .. } => {
                let len = |(_, data): &(Part, Option<Bytes>)| data.as_ref().map_or(0, Bytes::len);
                excerpt.parts.iter().map(len).sum()
            }
            _ => 0,
        };

        let (w, from) = (&mut self.osds[to], OsdId(as_seen_by(to, from) as u32));
        let message = PeerMessage { pg: PG, epoch: w.view.map.epoch, body };
        w.with(w.now, |parts, cx| parts.on_peer(cx, from, message));
        w.settle();
        true
    }

    pub fn wait(&mut self, seconds: u64) {
        (0..4 * seconds).for_each(|_| self.tick());
    }

    fn tick(&mut self) {
        self.ticks += 1;
        self.osds.iter_mut().for_each(World::pass_tick);
        self.exchange();
    }

    /// Submits a request for `x`, and returns its ID.
    pub fn send(&mut self, op: Op) -> u64 {
        self.send_at(SnapId::HEAD, op)
    }

    pub fn send_at(&mut self, snap: SnapId, op: Op) -> u64 {
        self.tid += 1;
        let mut request = self.osds[0].request(7, self.tid, "x", vec![op]);
        request.request.snap = snap;
        self.osds[0].submit(request);
        self.tid
    }

    pub fn reply(&self, tid: u64) -> Option<Result<Bytes, i32>> {
        let (_, reply) = self.osds[0].replies.iter().find(|(of, _)| *of == tid)?;
        let output = || reply.outcomes[0].output.to_bytes();
        Some(if reply.result < 0 { Err(reply.result) } else { Ok(output()) })
    }

    /// Lets time pass until a request has its reply.
    pub fn await_reply(&mut self, tid: u64) -> Result<Bytes, i32> {
        self.exchange();
        for _ in 0..1000 {
            match self.reply(tid) {
                Some(reply) => return reply,
                None => self.tick(),
            }
        }
        panic!("request {tid} has no reply: {:?}", self.osds[0].alarms);
    }

    pub fn run(&mut self, op: Op) -> Result<Bytes, i32> {
        let tid = self.send(op);
        self.await_reply(tid)
    }

    /// Makes later writes preserve the snapshots from 1 to `seq`.
    pub fn snapshot(&mut self, seq: u64) {
        self.osds[0].snap_context = SnapContext { seq, snaps: (1..=seq).rev().collect() };
    }

    /// The space that each OSD's data take.
    pub fn stored_bytes(&self) -> Vec<u64> {
        self.osds.iter().map(World::data_bytes).collect()
    }
}
