//! Three OSDs with one PG, on which osd.0 is the primary. Every message arrives.

use crate::shard::tests::*;
use messenger::messages::peer::Seen;

pub struct Trio {
    pub osds: [World; 3],
    seconds: u64,
    tid: u64,
    /// An OSD whose replies to scrubs are those of 0.6.0.
    pub without_hashes: Option<OsdId>,
}

impl Trio {
    /// `change` alters the map before any OSD has seen it.
    pub fn new(change: impl FnOnce(&mut OsdMap)) -> Self {
        let World { superblock, mut view, .. } = World::with_acting(&[0, 1, 2]);
        let map = Rc::make_mut(&mut view.map);
        map.info.iter_mut().for_each(|info| info.up_thru = map.epoch);
        map.pg_upmap.extend(map.pg_temp.pop_first());
        change(map);
        let view = View::new(view.map, true, Default::default());

        let osds = [0, 1, 2].map(|osd| {
            let mut w = World::start(formatted_disk(), superblock, view.clone(), 0);
            w.shard.shared.me = OsdId(osd);
            w.shard.shared.lease.until.extend([0, 1, 2].map(|osd| (OsdId(osd), Instant::NEVER)));
            w.settle();
            w.map();
            w
        });
        let mut trio = Self { osds, seconds: 0, tid: 0, without_hashes: None };
        trio.wait(2);
        trio
    }

    fn now(&self) -> Now {
        Now { mono: NOW.mono + Duration::from_secs(self.seconds), ..NOW }
    }

    fn exchange(&mut self) {
        self.osds.iter_mut().for_each(World::settle);
        while let Some(from) = self.osds.iter().position(|w| !w.sent.is_empty()) {
            let (to, mut body) = self.osds[from].sent.remove(0);
            let from = OsdId(from as u32);
            if let Body::Seen { seen: Seen { objects, has_old_blocks, .. }, .. } = &mut body
                && self.without_hashes == Some(from)
            {
                *has_old_blocks = false;
                objects.iter_mut().flat_map(|o| o.digests_mut()).for_each(|d| d.hash = None);
            }

            let (now, to) = (self.now(), &mut self.osds[to.0 as usize]);
            let message = PeerMessage { pg: PG, epoch: Epoch(3), body };
            to.with(now, |parts, cx| parts.on_peer(cx, from, message));
            to.settle();
        }
    }

    pub fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.seconds += 1;
            let now = self.now();
            for w in &mut self.osds {
                w.go_on(self.seconds * 1000);
                let mut out = Vec::new();
                w.shard.on_tick(now, &w.view, &mut out);
                w.take(out);
            }
            self.exchange();
        }
    }

    /// Runs an operation on the object `x`, and returns its data or its error.
    pub fn run(&mut self, op: Op) -> Result<Bytes, i32> {
        self.tid += 1;
        self.osds[0].send(self.tid, "x", op);
        self.exchange();
        for _ in 0..100 {
            match self.osds[0].replies.pop() {
                Some((_, reply)) if reply.result < 0 => return Err(reply.result),
                Some((_, mut reply)) => {
                    return Ok(reply.outcomes.pop().unwrap_or_default().output.to_bytes());
                }
                None => self.wait(1),
            }
        }
        panic!("no reply: {:?}", self.osds[0].alarms);
    }

    /// Runs a deep scrub, with any repairs, and returns the errors that are left.
    pub fn scrub(&mut self, repair: bool) -> u64 {
        self.osds[0].shard.order_scrubs(&ScrubOrder { pgs: vec![PG], deep: true, repair });
        self.wait(10);
        assert_eq!(self.osds[0].scrub_level(), None);
        self.osds[0].shard.shared.pgs[&PG].record().errors()
    }
}
