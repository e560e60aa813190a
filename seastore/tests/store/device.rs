//! All shards of one virtual disk with their broker. Requests complete and messages arrive in a
//! random order, and a model knows what each shard must hold.

use crate::common::{Disk, Rng, format, name};
use crate::crash::{Fate, crashed_disk};
use crate::world::World;
use bytes::Bytes;
use seastore::sharing::{Broker, Owners, ToBroker, ToShard};
use seastore::*;
use std::collections::{BTreeMap, VecDeque};

/// The object whose xattr counts a shard's transactions.
const COUNTER: u64 = u64::MAX;

/// One transaction: the new contents of an object, or its removal.
type Put = (u64, Option<Bytes>);

pub struct Member {
    pub world: World,
    pub to_broker: VecDeque<ToBroker>,
    pub from_broker: VecDeque<ToShard>,
    /// Every transaction that was submitted, and how many were acknowledged.
    log: Vec<Put>,
    durable: usize,
}

pub struct Device {
    pub disk: Disk,
    pub superblock: Superblock,
    pub members: Vec<Member>,
    broker: Broker,
    pub rng: Rng,
    /// Segments that the broker has granted.
    pub granted: usize,
}

impl Member {
    /// The objects after the first `count` transactions.
    fn objects_after(&self, count: usize) -> BTreeMap<u64, Bytes> {
        let last: BTreeMap<_, _> = self.log[..count].iter().cloned().collect();
        last.into_iter().filter_map(|(object, data)| Some((object, data?))).collect()
    }
    pub fn objects(&self) -> BTreeMap<u64, Bytes> {
        self.objects_after(self.log.len())
    }
}

impl Device {
    pub fn new(device_bytes: u64, shards: u16, seed: u64) -> Self {
        let (disk, superblock) = format(device_bytes, shards);
        Self::mount(disk, superblock, Rng(seed))
    }

    /// Every shard is mounted; none has joined the broker yet.
    pub fn mount(disk: Disk, superblock: Superblock, mut rng: Rng) -> Self {
        let (discard, cache_bytes) = (rng.chance(3), [256 << 10, 8 << 20][rng.below(2) as usize]);
        // The virtual disk fills a discarded range with garbage, which takes memory.
        let discard = discard && superblock.device_bytes < 1 << 30;
        let member = |shard| {
            let defaults = StoreConfig::new(superblock, shard, rng.next());
            let config = StoreConfig { brokered: true, discard, cache_bytes, ..defaults };
            let world = World::opened(Disk::default(), config);
            let (to_broker, from_broker) = Default::default();
            Member { world, to_broker, from_broker, log: Vec::new(), durable: 0 }
        };
        let members = (0..superblock.shards).map(member).collect();
        let broker = Broker::new(superblock);
        let mut device = Self { disk, superblock, members, broker, rng, granted: 0 };
        for shard in 0..device.members.len() {
            let mounted = device.with(shard, |world| world.mount());
            mounted.unwrap_or_else(|error| panic!("shard {shard}: {error}"));
            device.end_turn(shard);
        }
        device
    }

    /// Lends the disk to one shard's driver.
    pub fn with<T>(&mut self, shard: usize, f: impl FnOnce(&mut World) -> T) -> T {
        let world = &mut self.members[shard].world;
        std::mem::swap(&mut world.disk, &mut self.disk);
        let result = f(world);
        std::mem::swap(&mut world.disk, &mut self.disk);
        result
    }
    pub fn store(&self, shard: usize) -> &Store {
        &self.members[shard].world.store
    }

    fn end_turn(&mut self, shard: usize) {
        self.with(shard, World::turn);
        let member = &mut self.members[shard];
        for event in &member.world.events {
            match event {
                StoreEvent::Durable { token } => member.durable = *token as usize,
                StoreEvent::Room | StoreEvent::DiscardRefused { .. } => {}
                StoreEvent::Failed(_) if member.world.fault.is_some() => {}
                other => panic!("shard {shard}: {other:?}"),
            }
        }
        member.world.events.retain(|event| *event == StoreEvent::Room);
        member.to_broker.extend(std::iter::from_fn(|| member.world.store.take_broker_message()));
    }

    /// Completes one request or delivers one message. `false`: there is none.
    pub fn step(&mut self) -> bool {
        let lengths = |m: &Member| [m.world.waiting.len(), m.to_broker.len(), m.from_broker.len()];
        let all = self.members.iter().flat_map(lengths).enumerate();
        let ready: Vec<_> = all.filter(|(_, len)| *len > 0).collect();
        if ready.is_empty() {
            return false;
        }
        let (index, len) = ready[self.rng.below(ready.len() as u64) as usize];
        let shard = index / 3;
        let member = &mut self.members[shard];
        match index % 3 {
            0 => {
                let request = self.rng.below(len as u64) as usize;
                self.with(shard, |world| world.perform(request));
            }
            1 => {
                let (message, mut out) = (member.to_broker.pop_front().unwrap(), Vec::new());
                self.broker.on_message(shard as u16, message, &mut out).unwrap();
                for (to, message) in out {
                    if let ToShard::Grant { segments } = &message {
                        self.granted += segments.len();
                    }
                    self.members[to as usize].from_broker.push_back(message);
                }
                return true;
            }
            _ => member.world.store.on_broker_message(member.from_broker.pop_front().unwrap()),
        }
        self.end_turn(shard);
        true
    }

    pub fn run(&mut self) {
        for _ in 0..200_000 {
            if !self.step() {
                return;
            }
        }
        panic!("the device never comes to rest: {}", self.describe());
    }

    pub fn describe(&self) -> String {
        self.members.iter().map(|m| format!("\n{}", m.world.store.space_line())).collect()
    }

    /// Submits once. Objects below 4 KiB are kept in an omap, so that pages fill the shard.
    pub fn try_put(&mut self, shard: usize, put: &Put) -> Result<(), SubmitError> {
        let member = &mut self.members[shard];
        let (o, token) = (name(put.0), member.log.len() as u64 + 1);
        let mut ops = vec![TxnOp::Remove { o: o.clone() }];
        if let Some(data) = put.1.clone() {
            let pairs = (0..40).map(|key| (format!("{key:02}").into(), data.clone())).collect();
            ops.push(match data.len() {
                0..4096 => TxnOp::OmapSet { o, pairs },
                _ => TxnOp::Write { o, offset: 0, data },
            });
        }
        let value = token.to_le_bytes().to_vec().into();
        ops.push(TxnOp::SetXattr { o: name(COUNTER), name: "count".into(), value });
        member.world.events.clear();
        let result = member.world.store.submit(ops.into(), token);
        if result.is_ok() {
            member.log.push(put.clone());
        }
        self.end_turn(shard);
        result
    }

    pub fn has_room(&self, shard: usize) -> bool {
        self.members[shard].world.events.contains(&StoreEvent::Room)
    }

    /// After `Busy` it tries again only at `Room`, which must come.
    pub fn put(
        &mut self,
        shard: usize,
        object: u64,
        data: Option<Bytes>,
    ) -> Result<(), SubmitError> {
        let put = (object, data);
        for _ in 0..10_000 {
            match self.try_put(shard, &put) {
                Err(SubmitError::Busy) => {}
                result => return result,
            }
            while !self.has_room(shard) {
                assert!(self.step(), "shard {shard} is busy for ever: {}", self.describe());
            }
        }
        panic!("shard {shard} is woken in vain: {}", self.describe());
    }

    /// The number of segments without an owner. None may have two.
    pub fn unowned(&self) -> usize {
        let mut owners = Owners::new(self.superblock);
        for (shard, member) in (0..).zip(&self.members) {
            assert_eq!(owners.claim(shard, &member.world.store.owned_segments()), []);
        }
        owners.unowned(0).len()
    }

    /// The disk as a crash at this moment would leave it.
    pub fn crashed(&mut self, fate: Fate) -> Disk {
        let in_flight = self.members.iter().flat_map(|m| &m.world.waiting);
        crashed_disk(&self.disk, in_flight, fate, &mut self.rng)
    }

    /// Mounts what a crash at this moment would leave, as `superblock` describes it. Each shard must
    /// hold its transactions up to one that is no older than the last acknowledged.
    pub fn after_crash_as(&mut self, superblock: Superblock, fate: Fate) -> Self {
        let mut after = Self::mount(self.crashed(fate), superblock, Rng(self.rng.next()));
        after.unowned();
        for (shard, before) in self.members.iter().enumerate() {
            let count = after.with(shard, |world| {
                let value = |s: &Store| Ok(s.xattr(&name(COUNTER), b"count")?.map(<[u8]>::to_vec));
                world.look(value).unwrap().map_or(0, |v| u64::from_le_bytes(v.try_into().unwrap()))
            }) as usize;
            assert!((before.durable..=before.log.len()).contains(&count), "shard {shard}: {count}");
            after.members[shard].log = before.log[..count].to_vec();
            after.members[shard].durable = count;
        }
        after
    }
    pub fn after_crash(&mut self, fate: Fate) -> Self {
        self.after_crash_as(self.superblock, fate)
    }

    /// Comes to rest. Then every segment has exactly one owner, and every shard holds what it should.
    pub fn verify(&mut self) {
        (0..self.members.len()).for_each(|shard| self.end_turn(shard));
        self.run();
        assert_eq!(self.unowned(), 0, "{}", self.describe());
        for shard in 0..self.members.len() {
            let objects = self.members[shard].objects();
            self.with(shard, |world| {
                world.assert_consistent(&format!("shard {shard}"));
                let names = world.names().into_iter().filter(|o| *o != name(COUNTER));
                assert_eq!(names.count(), objects.len(), "shard {shard}");
                for (object, data) in objects {
                    let found = match data.len() {
                        0..4096 => world.metadata(&name(object)).omap[&b"39"[..]].clone(),
                        _ => world.read(&name(object), 0, u64::MAX).unwrap(),
                    };
                    assert!(found == data, "shard {shard}: object {object} differs");
                }
            });
            self.end_turn(shard);
        }
    }
}
