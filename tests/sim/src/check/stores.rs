//! What the OSDs' disks hold at the end of a world, read as a start after a power cut reads it.
//!
//! Every store must mount and be consistent in itself; all members of a PG's last acting set must
//! hold the same log head and the same objects, byte for byte, and no other OSD any; every block must match its checksum.

#[cfg(test)]
pub(crate) mod damage;

use super::chunks::{self, Chunks};
use crate::disk::Disk;
use bytes::Bytes;
use osd::backend::erasure::chunk_of;
use osd::inventory::check::InventoryCheck;
use osd::ops::clones::{CLONES_XATTR, Clones};
use osd::ops::layout::STRIPE_BYTES_MAX;
use osd::pg::info::{CopyState, PgInfo};
use osd::pg::interval::same_interval;
use osd::pg::log::Entry;
use osd::pg::{INFO_KEY, meta_object};
use seastore::sharing::Owners;
use seastore::{
    IoCompletion, Miss, ReadError, ReadStart, Store, StoreConfig, StoreEffect, StoreEvent,
    Superblock, Transaction, TxnOp,
};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::Decode;
use types::{EVersion, HObject, OsdId, PgId, PoolId, SnapId};

/// A store and the disk under it, with nothing in between.
struct Mounted {
    store: Store,
    disk: Disk,
    next_write: u64,
    events: Vec<StoreEvent>,
}

impl Mounted {
    fn open(disk: Disk, superblock: Superblock, shard: u16) -> Result<Self, String> {
        // Few misses: enough that they are met.
        let defaults = StoreConfig::new(superblock, shard, u64::MAX);
        Self::with_config(disk, StoreConfig { miss_one_in: 100, ..defaults })
    }

    fn with_config(disk: Disk, config: StoreConfig) -> Result<Self, String> {
        let store = Store::open(config);
        let mut mounted = Self { store, disk, next_write: 1, events: Vec::new() };
        let mut fx = Vec::new();
        mounted.store.mount(&mut fx);
        mounted.perform(fx);
        let failed = mounted.events.iter().find_map(|e| match e {
            StoreEvent::Failed(e) => Some(e.to_string()),
            _ => None,
        });
        match failed {
            Some(text) => Err(text),
            None if mounted.events.iter().any(|e| matches!(e, StoreEvent::Mounted(_))) => {
                Ok(mounted)
            }
            None => Err("the mount does not end".into()),
        }
    }

    /// Serves the store's requests until it has none.
    fn perform(&mut self, mut fx: Vec<StoreEffect>) {
        while !fx.is_empty() || self.store.wants_turn() {
            for effect in std::mem::take(&mut fx) {
                let done = match effect {
                    StoreEffect::Read { io, offset, len } => {
                        IoCompletion::Read { io, result: Ok(self.disk.read(offset, len)) }
                    }
                    StoreEffect::Write { io, offset, buf, .. } => {
                        self.disk.submit(self.next_write, offset, buf);
                        self.disk.complete(self.next_write, true);
                        self.next_write += 1;
                        IoCompletion::Write { io, result: Ok(()) }
                    }
                    StoreEffect::Flush { io } => IoCompletion::Flush { io, result: Ok(()) },
                    StoreEffect::Discard { io, offset, len } => {
                        self.disk.discard(offset, len);
                        IoCompletion::Discard { io, result: Ok(()) }
                    }
                    StoreEffect::Zone { io, offset, op, .. } => {
                        self.disk.begin_zone_op(offset, op);
                        self.disk.end_zone_op(offset);
                        IoCompletion::Zone { io, result: Ok(()) }
                    }
                    StoreEffect::ReportZones { io, offset, len } => {
                        IoCompletion::Zones { io, result: Ok(self.disk.report(offset, len)) }
                    }
                };
                self.store.on_io(done, &mut self.events, &mut fx);
            }
            self.store.end_of_turn(&mut fx);
            self.store.take_events(&mut self.events);
        }
        self.store.take_events(&mut self.events);
    }

    /// Looks at metadata, as often as something is missed.
    fn look<T>(&mut self, mut look: impl FnMut(&Store) -> Result<T, Miss>) -> Result<T, String> {
        const TOKEN: u64 = u64::MAX;
        loop {
            let miss = match look(&self.store) {
                Ok(seen) => return Ok(seen),
                Err(miss) => miss,
            };
            let mut fx = Vec::new();
            self.store.fetch(&miss, TOKEN, &mut fx);
            self.events.clear();
            self.perform(fx);
            let result = self.events.drain(..).find_map(|e| match e {
                StoreEvent::Fetched { token: TOKEN, result } => Some(result),
                _ => None,
            });
            result.ok_or("a fetch does not end")?.map_err(|e| e.to_string())?;
        }
    }

    fn read(&mut self, object: &HObject, len: u64) -> Result<Bytes, String> {
        self.read_range(object, 0, len).map_err(|e| e.to_string())
    }

    fn read_range(&mut self, object: &HObject, offset: u64, len: u64) -> Result<Bytes, ReadError> {
        const TOKEN: u64 = u64::MAX;
        let mut fx = Vec::new();
        match self.store.read(object, offset, len, TOKEN, &mut fx)? {
            ReadStart::Ready(data) => Ok(data.into_bytes()),
            ReadStart::Pending => {
                self.events.clear();
                self.perform(fx);
                let result = self.events.drain(..).find_map(|e| match e {
                    StoreEvent::ReadDone { token: TOKEN, result } => Some(result),
                    _ => None,
                });
                Ok(result.expect("a read ends")?.into_bytes())
            }
        }
    }

    /// Writes, checkpoints and reads on, as a start would go on.
    fn take_a_write(&mut self) -> Result<(), String> {
        let probe = HObject::lower_bound(PoolId(i64::MAX - 1), 0);
        let ops = vec![TxnOp::Touch { o: probe.clone().into() }, TxnOp::Remove { o: probe.into() }];
        self.commit(ops)
    }

    fn commit(&mut self, ops: Vec<TxnOp>) -> Result<(), String> {
        self.store.submit(Transaction::from(ops), 1).map_err(|e| e.to_string())?;
        let mut fx = Vec::new();
        self.store.end_of_turn(&mut fx);
        self.events.clear();
        self.perform(fx);
        match self.events.iter().any(|e| matches!(e, StoreEvent::Durable { .. })) {
            true => Ok(()),
            false => Err("a write after the mount does not end".into()),
        }
    }
}

/// One object as a member holds it.
#[derive(PartialEq, Eq)]
pub(super) struct Stored {
    data: Result<Bytes, String>,
    pub xattrs: Vec<(Bytes, Bytes)>,
    omap_header: Bytes,
    omap: Vec<(Bytes, Bytes)>,
}

impl Stored {
    /// In which way two copies differ.
    fn difference(&self, other: &Self) -> &'static str {
        match () {
            () if self.xattrs != other.xattrs => "xattrs (with the version)",
            () if self.omap != other.omap => "omap",
            () if self.omap_header != other.omap_header => "omap header",
            () => "data",
        }
    }
}

/// One member's copy of a PG.
pub(super) struct PgCopy {
    pub info: PgInfo,
    /// The bits of an object's hash that decide whether it belongs to this copy.
    pub hash_mask: u32,
    entries: BTreeMap<u64, Bytes>,
    pub objects: BTreeMap<HObject, Stored>,
}

impl PgCopy {
    fn head(&self) -> EVersion {
        let last = self.entries.values().next_back().cloned();
        last.and_then(|bytes| Entry::parse(&bytes).ok()).map_or(self.info.log_head, |e| e.version)
    }
}

pub(super) type Copies = BTreeMap<PgId, BTreeMap<OsdId, PgCopy>>;

type Pairs = Vec<(Bytes, Bytes)>;

fn omap(store: &Store, o: &HObject, prefix: &[u8]) -> Result<Pairs, Miss> {
    let mut pairs = Vec::new();
    store.omap_scan(o, None, prefix, &mut |k, v| {
        pairs.push((Bytes::copy_from_slice(k), Bytes::copy_from_slice(v)));
        true
    })?;
    Ok(pairs)
}

/// The object's size, and all of it but its data.
fn metadata(store: &Store, o: &HObject) -> Result<(u64, Stored), Miss> {
    let copy = Bytes::copy_from_slice;
    let mut xattrs = Vec::new();
    store.xattrs(o, &mut |k, v| xattrs.push((copy(k), copy(v))))?;
    let stored = Stored {
        data: Ok(Bytes::new()),
        xattrs,
        omap_header: copy(store.omap_header(o)?),
        omap: omap(store, o, b"")?,
    };
    Ok((store.stat(o)?.map_or(0, |s| s.size), stored))
}

fn load_shard(
    osd: OsdId,
    m: &mut Mounted,
    (copies, chunks): (&mut Copies, &mut Chunks),
    findings: &mut Vec<String>,
) -> Result<(), String> {
    let pgs: Vec<(PgId, u8)> = m.store.collections().collect();
    let all = (HObject::lower_bound(PoolId(0), 0), HObject::max());
    let names = m.look(|s| s.list(&all.0, &all.1, usize::MAX))?;
    let spares = [-1000, -1].map(|pool| HObject::lower_bound(PoolId(pool), 0));
    for spare in m.look(|s| s.list(&spares[0], &spares[1], usize::MAX))? {
        findings.push(format!("osd.{}: the spare {spare} is left", osd.0));
    }
    for (name, (pool, chunk)) in names.iter().filter_map(|name| Some((name, chunk_of(name)?))) {
        let data = m.read(name, STRIPE_BYTES_MAX.into());
        chunks.entry((pool, chunk.stripe)).or_default().insert((osd, chunk.position), data);
    }
    for (pg, bits) in pgs {
        let meta = meta_object(pg);
        let info = m.look(|s| Ok(s.omap_get(&meta, INFO_KEY)?.map(Bytes::copy_from_slice)))?;
        let Some(info) = info else { continue };
        let info = match PgInfo::from_slice(&info) {
            Ok(info) => info,
            Err(e) => {
                findings.push(format!("osd.{} pg {pg}: info: {e}", osd.0));
                continue;
            }
        };
        let mut entries = BTreeMap::new();
        for (_, value) in m.look(|s| omap(s, &meta, b"l"))? {
            match Entry::parse(&value) {
                Ok(e) => drop(entries.insert(e.version.version, value)),
                Err(e) => findings.push(format!("osd.{} pg {pg}: log entry: {e}", osd.0)),
            }
        }
        let mask = (1u64 << bits) as u32 - 1;
        let mine = |o: &HObject| {
            o.pool == pg.pool && o.hash & mask == pg.seed & mask && !o.name.is_empty()
        };
        let mut objects = BTreeMap::new();
        for name in names.iter().filter(|o| mine(o)) {
            let (size, mut stored) = m.look(|s| metadata(s, name))?;
            stored.data = m.read(name, size);
            if let Err(e) = &stored.data {
                findings.push(format!("osd.{} pg {pg}: {name}: {e}", osd.0));
            }
            objects.insert((**name).clone(), stored);
        }
        let copy = PgCopy { info, hash_mask: mask, entries, objects };
        copies.entry(pg).or_default().insert(osd, copy);
    }
    Ok(())
}

/// Compares the usage in each PG's log, and its clone index, with its objects.
fn check_inventories(m: &mut Mounted) -> Result<Vec<String>, String> {
    let mut findings = Vec::new();
    for (pg, _) in Vec::from_iter(m.store.collections()) {
        let Some(mut check) = m.look(|store| InventoryCheck::begin(store, pg))? else { continue };
        while !m.look(|store| check.step(store))? {}
        findings.extend(check.findings().iter().map(|finding| format!("pg {pg}: {finding}")));
        if let Some(logged) = check.logged.filter(|logged| *logged != check.counted()) {
            findings
                .push(format!("pg {pg} has {:?}, and its log says {logged:?}", check.counted()));
        }
    }
    Ok(findings)
}

/// Checks what the OSDs' disks hold. `removed`: all PGs were clean and quiet, so their copies agree, and have nothing
/// of these snapshots.
pub fn check(disks: &[(OsdId, &Disk)], removed: Option<&BTreeSet<u64>>) -> Vec<String> {
    let mut findings = Vec::new();
    let (mut copies, mut chunks) = (Copies::new(), Chunks::new());
    for (osd, disk) in disks {
        let superblock = match disk.superblock() {
            Ok(superblock) => superblock,
            Err(e) => {
                findings.push(format!("osd.{}: {e}", osd.0));
                continue;
            }
        };
        let mut owners = Owners::new(superblock);
        for shard in 0..superblock.shards {
            let at = format!("osd.{} shard {shard}", osd.0);
            let mut mounted = match Mounted::open((*disk).clone(), superblock, shard) {
                Ok(mounted) => mounted,
                Err(e) => {
                    findings.push(format!("{at} cannot be mounted: {e}"));
                    continue;
                }
            };
            let conflicts = owners.claim(shard, &mounted.store.owned_segments());
            findings.extend(conflicts.iter().map(|conflict| format!("osd.{}: {conflict}", osd.0)));
            let found = mounted.look(|store| store.check()).unwrap_or_else(|e| vec![e]);
            findings.extend(found.iter().map(|f| format!("{at}: {f}")));
            if let Err(e) =
                load_shard(*osd, &mut mounted, (&mut copies, &mut chunks), &mut findings)
            {
                findings.push(format!("{at}: {e}"));
            }
            if removed.is_some() {
                let found = check_inventories(&mut mounted).unwrap_or_else(|e| vec![e]);
                findings.extend(found.iter().map(|f| format!("{at}: {f}")));
            }
            if let Err(e) = mounted.take_a_write() {
                findings.push(format!("{at}: {e}"));
            }
            let found = mounted.look(|store| store.check()).unwrap_or_else(|e| vec![e]);
            findings.extend(found.iter().map(|f| format!("{at}, later: {f}")));
        }
    }
    if let Some(removed) = removed {
        findings.extend(chunks::check_clean(&copies, chunks));
        for (pg, members) in &copies {
            compare(*pg, members, &mut findings);
            let of = |copy: &PgCopy| left_of(removed, copy);
            findings.extend(members.values().flat_map(of).map(|f| format!("pg {pg}: {f}")));
        }
    }
    findings
}

/// Checks, at any moment, that each stripe that a log may name has at least `least` chunks on the disks.
pub fn check_redundancy(disks: Vec<(OsdId, Disk)>, least: usize) -> Vec<String> {
    match load_all(disks) {
        Ok((copies, chunks)) => chunks::check_redundancy(&copies, &chunks, least),
        Err(error) => vec![error],
    }
}

/// Describes the stripes that have fewer than `k` readable chunks on OSDs other than `absent`.
pub fn undecodable_without(disks: Vec<(OsdId, Disk)>, absent: OsdId, k: usize) -> Vec<String> {
    let (copies, mut chunks) = load_all(disks).unwrap_or_default();
    for held in chunks.values_mut() {
        held.retain(|(osd, _), data| *osd != absent && data.is_ok());
    }
    chunks::check_redundancy(&copies, &chunks, k)
}

fn load_all(disks: Vec<(OsdId, Disk)>) -> Result<(Copies, Chunks), String> {
    let (mut copies, mut chunks) = (Copies::new(), Chunks::new());
    for (osd, disk) in disks {
        let mut load = || -> Result<(), String> {
            let superblock = disk.superblock().map_err(|e| e.to_string())?;
            (0..superblock.shards).try_for_each(|shard| {
                let mut mounted = Mounted::open(disk.clone(), superblock, shard)?;
                load_shard(osd, &mut mounted, (&mut copies, &mut chunks), &mut Vec::new())
            })
        };
        load().map_err(|e| format!("osd.{}: {e}", osd.0))?;
    }
    Ok((copies, chunks))
}

/// The only shard of a disk, and the chunks in it.
#[cfg(test)]
fn mount_chunks(disk: Disk) -> (Mounted, Vec<seastore::ObjectName>) {
    let superblock = disk.superblock().unwrap();
    let mut mounted = Mounted::open(disk, superblock, 0).unwrap();
    let mut names = mounted.look(|s| s.list(&HObject::min(), &HObject::max(), usize::MAX)).unwrap();
    names.retain(|name| chunk_of(name).is_some());
    (mounted, names)
}

/// The position of each chunk on a disk with one shard.
#[cfg(test)]
pub(crate) fn chunks_on(disk: Disk) -> Vec<u8> {
    mount_chunks(disk).1.iter().filter_map(|name| Some(chunk_of(name)?.1.position)).collect()
}

/// What a store has of a pool.
#[derive(Default)]
pub(crate) struct Held {
    pub pgs: BTreeSet<PgId>,
    pub has_chunks: bool,
}

/// Returns `None` if the store is too damaged even to be salvaged.
pub(crate) fn pgs_on(disk: &Disk) -> Option<Held> {
    let superblock = disk.superblock().ok()?;
    let mut held = Held::default();
    for shard in 0..superblock.shards {
        let config = StoreConfig { salvage: true, ..StoreConfig::new(superblock, shard, 0) };
        let mut mounted = Mounted::with_config(disk.clone(), config).ok()?;
        held.pgs.extend(mounted.store.collections().map(|(pg, _)| pg).filter(|pg| pg.pool.0 > 0));

        let names = mounted.look(|s| s.list(&HObject::min(), &HObject::max(), usize::MAX));
        held.has_chunks |= names.ok()?.iter().any(|name| chunk_of(name).is_some());
    }
    Some(held)
}

/// The bytes of object data on a disk.
pub(crate) fn data_bytes_on(disk: Disk) -> u64 {
    let superblock = disk.superblock().expect("mkfs wrote it");
    let mount = |shard| Mounted::open(disk.clone(), superblock, shard).expect("its OSD runs");
    (0..superblock.shards).map(|shard| mount(shard).store.statfs().data).sum()
}

/// The same without chunks, on a disk with one shard.
#[cfg(test)]
pub(crate) fn overlay_bytes_on(disk: Disk) -> u64 {
    let (mut mounted, chunks) = mount_chunks(disk);
    let bytes_of =
        |o: &seastore::ObjectName| mounted.look(|s| s.allocated_bytes(o, 0, u64::MAX)).unwrap();
    let chunk_bytes: u64 = chunks.iter().map(bytes_of).sum();
    mounted.store.statfs().data - chunk_bytes
}

/// Changes a byte of the longest chunk through the store and removes its manifest, so that only the parity shows it.
#[cfg(test)]
pub(crate) fn spoil_chunk(disk: Disk) -> Disk {
    let (mut mounted, names) = mount_chunks(disk);
    let chunks = names.into_iter().map(|o| (mounted.read(&o, u32::MAX.into()).unwrap(), o));
    let (old, o) = chunks.max_by_key(|(data, _)| data.len()).unwrap();
    let (mounted, _) = mount_chunks(apply(mounted, damage::remove_manifest(o.clone())));
    apply(mounted, TxnOp::Write { o, offset: 0, data: vec![!old[0]].into() })
}

/// Removes an object behind the back of its PG.
#[cfg(test)]
pub(crate) fn lose_object(disk: Disk, object: HObject) -> Disk {
    apply(mount_chunks(disk).0, TxnOp::Remove { o: object.into() })
}

/// The same for the first chunk.
#[cfg(test)]
pub(crate) fn lose_chunk(disk: Disk) -> Disk {
    let (mounted, mut chunks) = mount_chunks(disk);
    apply(mounted, TxnOp::Remove { o: chunks.swap_remove(0) })
}

#[cfg(test)]
fn apply(mut mounted: Mounted, op: TxnOp) -> Disk {
    mounted.store.submit(vec![op].into(), 1).unwrap();
    let mut fx = Vec::new();
    mounted.store.end_of_turn(&mut fx);
    mounted.perform(fx);
    mounted.disk
}

/// What a copy still has of removed snapshots. A clone that its head does not know was made for a write that did not
/// come, and stays as long as its snapshot.
fn left_of(removed: &BTreeSet<u64>, copy: &PgCopy) -> Vec<String> {
    let mut findings = Vec::new();
    let mut known = BTreeSet::new();
    for (name, object) in copy.objects.iter().filter(|(name, _)| name.snap == SnapId::HEAD) {
        let stored = object.xattrs.iter().find(|(name, _)| name == CLONES_XATTR);
        let clones = stored.and_then(|(_, bytes)| Clones::from_slice(bytes).ok());
        for clone in clones.iter().flat_map(Clones::iter) {
            let left: Vec<&u64> = clone.snaps.iter().filter(|s| removed.contains(s)).collect();
            if !left.is_empty() {
                findings.push(format!("{name}: clone {} is left for {left:?}", clone.id));
            }
            known.insert(HObject { snap: SnapId(clone.id), ..name.clone() });
        }
    }
    let left = copy.objects.keys().filter(|name| removed.contains(&name.snap.0));
    let unknown = left.filter(|name| !known.contains(*name));
    findings.extend(unknown.map(|name| format!("{name} is left")));
    findings
}

fn compare(pg: PgId, members: &BTreeMap<OsdId, PgCopy>, findings: &mut Vec<String>) {
    let newest = members.values().max_by_key(|c| c.info.since).expect("a PG has a copy");
    let acting: BTreeSet<OsdId> = newest.info.mapping.acting.iter().map(|m| m.osd).collect();
    for (osd, copy) in members.iter().filter(|(osd, _)| !acting.contains(osd)) {
        let objects = copy.objects.len();
        findings.push(format!("pg {pg}: osd.{} is no member and holds {objects} objects", osd.0));
    }
    // The stored number of PGs may be an old one that gives the same objects.
    let bits = |copy: &PgCopy| maps::pool::split_bits(pg.seed, copy.info.mapping.pg_num);
    let mut reference: Option<(OsdId, &PgCopy)> = None;
    for osd in acting {
        let Some(copy) = members.get(&osd) else {
            findings.push(format!("pg {pg}: osd.{} is a member and has no copy", osd.0));
            continue;
        };
        // Where epochs were never seen, an interval seems to begin later.
        let started = copy.info.last_started == copy.info.since;
        if copy.info.state != CopyState::Complete
            || !same_interval(&copy.info.mapping, &newest.info.mapping)
            || bits(copy) != bits(newest)
            || !started
        {
            let (state, since) = (copy.info.state, copy.info.since);
            findings.push(format!(
                "pg {pg}: osd.{} is {state:?} since {since}, the others since {}",
                osd.0, newest.info.since
            ));
        }
        let Some((first, other)) = reference else {
            reference = Some((osd, copy));
            continue;
        };
        let pair = format!("pg {pg}: osd.{} and osd.{}", first.0, osd.0);
        if other.head() != copy.head() {
            findings.push(format!("{pair}: log heads {} and {}", other.head(), copy.head()));
        }
        for (version, entry) in &other.entries {
            if copy.entries.get(version).is_some_and(|e| e != entry) {
                findings.push(format!("{pair}: log entry {version} differs"));
            }
        }
        let names: BTreeSet<&HObject> = other.objects.keys().chain(copy.objects.keys()).collect();
        for name in names {
            match (other.objects.get(name), copy.objects.get(name)) {
                (Some(a), Some(b)) if a == b => {}
                (Some(a), Some(b)) => {
                    findings.push(format!("{pair}: {name}: {} differ", a.difference(b)));
                }
                (a, _) => {
                    let has = if a.is_some() { first } else { osd };
                    findings.push(format!("{pair}: only osd.{} has {name}", has.0));
                }
            }
        }
    }
}
