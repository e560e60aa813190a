//! A mounted [`Core`] on a device in memory, for the unit tests of the parts.
//!
//! A test calls the steps of the part that it is about, and decides when requests complete. The tests of the whole store
//! are in `tests/store/`.

use crate::config::StoreConfig;
use crate::core::Core;
use crate::device::{Completion, Io, Zones};
use crate::event::{IoCompletion, StoreEffect};
use crate::format::{MkfsParams, Superblock, mkfs_plan, superblock_for};
use crate::mount::Mount;
use crate::reads::Reads;
use crate::relocator::Relocator;
use crate::txn::{ObjectName, TxnOp};
use crate::write_queue::WriteQueue;
use bytes::Bytes;
use std::collections::BTreeMap;
use types::node::BLOCK_SIZE;
use types::zone::ZoneTraits;
use types::{Fsid, HObject, OsdId, PoolId};

pub fn name(n: u32) -> ObjectName {
    HObject::head(PoolId(1), "", "", &format!("o{n}")).into()
}

/// A write of `blocks` blocks of `byte` to object `n`, from `block` on.
pub fn write(n: u32, block: u64, blocks: usize, byte: u8) -> TxnOp {
    let data = vec![byte; blocks * BLOCK_SIZE].into();
    TxnOp::Write { o: name(n), offset: block * BLOCK_SIZE as u64, data }
}

/// Sets these keys of the omap of object 9 to values that take a page each.
pub fn set_pages(keys: impl Iterator<Item = u16>, byte: u8) -> TxnOp {
    let pair = |key: u16| (key.to_be_bytes().to_vec().into(), vec![byte; 3000].into());
    TxnOp::OmapSet { o: name(9), pairs: keys.map(pair).collect() }
}

/// The same with values that begin with `len` times this byte, and go on with zeros.
pub fn change_pages(keys: impl Iterator<Item = u16>, len: usize, byte: u8) -> TxnOp {
    let mut value = vec![byte; len];
    value.resize(3000, 0);
    let pair = |key: u16| (key.to_be_bytes().to_vec().into(), value.clone().into());
    TxnOp::OmapSet { o: name(9), pairs: keys.map(pair).collect() }
}

/// The blocks that have been written, by their device offsets.
#[derive(Clone)]
pub struct Disk(BTreeMap<u64, Bytes>);

impl Disk {
    pub fn block_mut(&mut self, offset: u64) -> &mut Bytes {
        self.0.get_mut(&offset).unwrap()
    }

    fn perform(&mut self, effect: StoreEffect) -> IoCompletion {
        match effect {
            StoreEffect::Read { io, offset, len } => {
                let block =
                    |at| self.0.get(&at).map_or(vec![0; BLOCK_SIZE], |block| block.to_vec());
                let blocks: Vec<_> =
                    (offset..offset + len as u64).step_by(BLOCK_SIZE).map(block).collect();
                IoCompletion::Read { io, result: Ok(blocks.concat().into()) }
            }
            StoreEffect::Write { io, offset, buf, .. } => {
                for at in (0..buf.len()).step_by(BLOCK_SIZE) {
                    self.0.insert(offset + at as u64, buf.slice(at..at + BLOCK_SIZE));
                }
                IoCompletion::Write { io, result: Ok(()) }
            }
            StoreEffect::Flush { io } => IoCompletion::Flush { io, result: Ok(()) },
            other => panic!("this device has no zones and no discard: {other:?}"),
        }
    }
}

pub struct Rig {
    pub core: Core,
    pub disk: Disk,
    pub relocator: Relocator,
}

impl Rig {
    /// An empty shard of 32 MiB.
    pub fn new() -> Self {
        let params = MkfsParams {
            cluster: Fsid([1; 16]),
            osd: OsdId(0),
            osd_uuid: Fsid([2; 16]),
            store_uuid: Fsid([3; 16]),
            device_bytes: 32 << 20,
            shards: 1,
            zones: None,
        };
        let disk = Disk(mkfs_plan(&params).unwrap().into_iter().collect());
        Self::mount(disk, StoreConfig::new(superblock_for(&params).unwrap(), 0, 1))
    }

    /// Makes the space accounting that of a zoned device. No request may follow.
    pub fn pretend_zones(&mut self) {
        let zones = Some(ZoneTraits { bytes: 1 << 20, capacity: 1 << 20, active_max: 0 });
        self.core.device.zones =
            Zones::new(&Superblock { zones, ..self.core.config.superblock }, 0);
    }

    /// What a mount would find after a crash at this moment.
    pub fn remounted(&self) -> Self {
        self.remounted_with_cache(self.core.config.cache_bytes)
    }

    pub fn remounted_with_cache(&self, cache_bytes: usize) -> Self {
        let nonce = self.core.config.nonce + 1;
        Self::mount(self.disk.clone(), StoreConfig { nonce, cache_bytes, ..self.core.config })
    }

    /// A shard whose checkpoint has this many pages of [`set_pages`], with values of zeros.
    pub fn with_pages(count: u16) -> Self {
        let mut rig = Self::new();
        for first in (0..count).step_by(200) {
            rig.commit(vec![set_pages(first..count.min(first + 200), 0)]);
            rig.checkpoint();
        }
        rig
    }

    fn mount(mut disk: Disk, config: StoreConfig) -> Self {
        let (mut mount, mut effects) = (Mount::new(Core::new(config)), Vec::new());
        mount.start();
        let mut core = loop {
            mount.core_mut().device.take_effects(&mut effects);
            if mount.core_mut().take_turn_request() {
                mount.settle_zones();
            } else {
                mount.on_io(disk.perform(effects.remove(0)));
            }
            if let Some(core) = mount.take_finished() {
                break core;
            }
        };
        assert!(core.is_ready(), "{:?}", core.events);
        core.events.clear();
        let mut rig = Self { core, disk, relocator: Relocator::new(&config) };
        rig.run_device();
        rig
    }

    /// Performs all requests that have been submitted. Returns their completions, except those of journal records.
    pub fn run_device(&mut self) -> Vec<Completion> {
        let (mut effects, mut others) = (Vec::new(), Vec::new());
        self.core.device.take_effects(&mut effects);
        for effect in effects {
            let done = self.core.complete(self.disk.perform(effect)).unwrap();
            self.core.device.release(done.io);
            match done.io {
                Io::Record { sequence } => self.core.on_record_written(sequence, &done),
                _ => others.push(done),
            }
        }
        others
    }

    /// Applies a transaction that needs no fetch. Its record stays open.
    pub fn apply(&mut self, ops: Vec<TxnOp>) {
        let mut queue = WriteQueue::default();
        queue
            .submit(&mut self.core, &Reads::default(), &mut self.relocator, &mut ops.into(), 0)
            .unwrap();
        assert!(queue.is_empty());
    }

    /// Applies such a transaction, and makes it durable.
    pub fn commit(&mut self, ops: Vec<TxnOp>) {
        self.apply(ops);
        self.core.commit();
        assert!(self.run_device().is_empty());
        self.core.events.clear();
    }

    /// Takes a checkpoint, from its start to its end.
    pub fn checkpoint(&mut self) {
        let mut checkpointer = crate::checkpointer::Checkpointer::default();
        self.core.checkpoint.is_requested = true;
        while !checkpointer.step(&mut self.core) {
            assert_eq!(self.core.checkpoint.shortage, None);
            self.run_device().iter().for_each(|done| checkpointer.on_io(&mut self.core, done));
        }
    }

    /// Takes all but `count` free segments out of use. [`crate::segments::Segments::deposit`] returns them.
    pub fn leave_free(&mut self, count: u64) -> Vec<u32> {
        self.core.segments.withdraw(self.core.segments.free_count() - count)
    }

    /// The logical address and the place of a block of object `n`.
    pub fn locate(&self, n: u32, block: u32) -> (u64, u32) {
        let laddr = self.core.meta.onode_ref(&name(n)).unwrap().unwrap().laddr_of(block).unwrap();
        (laddr, self.core.meta.block(laddr).unwrap().unwrap().0)
    }
}
