//! A test mode in which accesses to metadata miss at random, although what they need is in memory.
//!
//! Real misses are rare in a small test, yet callers must handle one at every access. See
//! [`crate::StoreConfig::miss_one_in`].

use crate::core::Core;
use crate::device::Io;
use crate::event::{ReadError, StoreEvent};
use crate::miss::{Miss, MissKind};
use bytes::Bytes;
use std::cell::Cell;
use std::collections::BTreeMap;
use types::HObject;
use types::Xorshift;
use types::node::{BLOCK_SIZE, IoError};

/// What has been fetched does not miss again for this many accesses.
const KEPT_ACCESSES: u64 = 256;

/// What an access needs, as coarsely as pages divide it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Access {
    Onode = 0,
    Omap = 1,
    List = 2,
}

pub(crate) struct InjectedMisses {
    one_in: u32,
    /// The state of an xorshift generator.
    random: Cell<Xorshift>,
    accesses: Cell<u64>,
    /// The keys that have been fetched, and the last access for which each is kept.
    kept: BTreeMap<u64, Cell<u64>>,
    /// Accesses are being repeated after a fetch. They keep what they use, as they keep real pages.
    pub is_in_retry: bool,
    /// The key of each fetch in flight, by its token.
    fetches: BTreeMap<u64, u64>,
}

impl InjectedMisses {
    /// With `one_in` 0 nothing misses.
    pub fn new(one_in: u32, seed: u64) -> Self {
        // Zero is the one state that xorshift never leaves.
        let random = Cell::new(Xorshift::new(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1));
        Self {
            one_in,
            random,
            accesses: Cell::new(0),
            kept: BTreeMap::new(),
            is_in_retry: false,
            fetches: BTreeMap::new(),
        }
    }

    /// Decides whether an access misses.
    #[inline]
    pub fn check(&self, core: &Core, o: &HObject, access: Access) -> Result<(), Miss> {
        if self.one_in == 0 || !core.is_ready() {
            Ok(())
        } else {
            self.draw_miss(key_of(o, access))
        }
    }

    /// The same for a scan. A miss comes with the number of items that the caller sees before it.
    pub fn check_scan(&self, core: &Core, o: &HObject, access: Access) -> Option<(usize, Miss)> {
        let miss = self.check(core, o, access).err()?;
        Some((self.draw() as usize % 4, miss))
    }

    #[cold]
    fn draw_miss(&self, key: u64) -> Result<(), Miss> {
        self.accesses.set(self.accesses.get() + 1);
        let kept = self.kept.get(&key).filter(|until| self.accesses.get() <= until.get());
        if let Some(until) = kept.filter(|_| self.is_in_retry) {
            until.set(self.accesses.get() + KEPT_ACCESSES);
        }
        if kept.is_some() || !self.draw().is_multiple_of(self.one_in.into()) {
            return Ok(());
        }
        Err(Miss(MissKind::Injected(key)))
    }

    fn draw(&self) -> u64 {
        let mut random = self.random.get();
        let drawn = random.draw();
        self.random.set(random);
        drawn >> 16
    }

    /// Reads the superblock, which every device has, so that the fetch takes as long as a real one and may fail.
    pub fn fetch(&mut self, core: &mut Core, key: u64, token: u64) {
        self.fetches.insert(token, key);
        core.device.read(Io::Injected { token }, 0, BLOCK_SIZE);
    }

    pub fn on_read(&mut self, core: &mut Core, token: u64, result: Result<Bytes, IoError>) {
        let Some(key) = self.fetches.remove(&token) else { return };
        if result.is_ok() {
            let now = self.accesses.get();
            self.kept.retain(|_, until| until.get() > now);
            self.kept.insert(key, Cell::new(now + KEPT_ACCESSES));
        }
        let device_offset = core.device_offset(0);
        let unreadable = |error| ReadError::Metadata {
            object: None,
            page: 0,
            device_offset,
            error: Some(error),
        };
        core.events
            .push(StoreEvent::Fetched { token, result: result.map(drop).map_err(unreadable) });
    }

    pub fn has_caller(&self, token: u64) -> bool {
        self.fetches.contains_key(&token)
    }

    /// Forgets the fetches in flight, and returns their tokens.
    pub fn abort(&mut self) -> impl Iterator<Item = u64> + use<> {
        std::mem::take(&mut self.fetches).into_keys()
    }
}

fn key_of(o: &HObject, access: Access) -> u64 {
    let names = [&o.nspace, &o.key, &o.name];
    let crc = names.iter().fold(o.hash, |crc, name| types::hash::crc32c(crc, name.as_bytes()));
    let pool = o.pool.0 as u64;
    (crc as u64 | (o.hash as u64) << 32).wrapping_add(pool << 20).wrapping_mul(4) + access as u64
}
