//! `kermes store import`.

use super::chunks::{is_chunk, stored_map};
use super::extent::{Extent, Sibling, are_snapshots};
use super::file::{Begin, Frame, Frames, Lost};
use super::reshard::remove_copy;
use super::shard::{Mode, Next, Readers, Shard, copies_of, shard_by};
use super::writer::Writer;
use super::{DeviceArgs, print_json, range_of, shown};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use cli::connect::{Format, human_bytes};
use cli::progress::Progress;
use osd::backend::erasure::{chunk_of, chunk_pool};
use osd::misplaced::StoredPg;
use osd::ops::layout::STRIPE_BYTES_MAX;
use osd::pg::doubt::{self, Doubt, Lack};
use osd::pg::log_key;
use osd::pg::meta_object;
use seastore::compression::{Algorithm, Policy, PoolPolicy};
use seastore::quarantine::LostBlock;
use seastore::{ObjectName, ObjectScan, Superblock, TxnOp};
use serde_json::json;
use std::fs::File;
use std::path::Path;
use types::node::BLOCK_SIZE;
use types::options::{By, Settings};
use types::{HObject, PgId, PoolId, SnapId};

/// Bytes that go into one transaction, about.
const TXN_BYTES: usize = 4 << 20;

/// What the file says of itself, all of it verified.
#[derive(Default)]
struct Verified {
    objects: u64,
    /// How many of the objects are chunks.
    chunks: u64,
    lost: u64,
    names: Vec<HObject>,
}

pub fn import(
    args: &DeviceArgs,
    path: &Path,
    force: bool,
    compress: Option<Algorithm>,
) -> Result<i32> {
    let (device, sb) = args.open()?;
    crate::check_not_reused(&device, &sb)?;
    ensure!(!sb.is_resharding(), "resharding is unfinished; `kermes store reshard` continues it");
    let at = || format!("{}", path.display());
    let open = || -> Result<(Frames<File>, Begin)> {
        let file = File::open(path).context("cannot be opened")?;
        let mut frames = Frames::new(file)?;
        let begin = frames.begin()?;
        Ok((frames, begin))
    };
    let mut progress = Progress::new("import");
    let (frames, begin) = open().with_context(at)?;
    let verified = verify(frames, &begin, &mut progress).with_context(at)?;
    ensure!(
        begin.cluster == sb.cluster || force,
        "{} is of cluster {}, the store of {}; --force imports it anyway",
        path.display(),
        begin.cluster,
        sb.cluster
    );
    let sb = crate::prepare_for_writing(&device, sb)?;
    let readers = Readers::new(device);
    let pool = begin.pg.map(|(pg, _)| pg.pool).or(verified.names.first().map(|name| name.pool));
    let policy = compression_policy(&readers, sb, pool.zip(compress));
    let mut import = match begin.pg {
        Some((pg, _)) if verified.chunks > 0 && verified.chunks == verified.objects => {
            Import::of_chunks(&readers, sb, shard_for(&readers, sb, pg, begin.root)?)?
        }
        Some((pg, bits)) => {
            let shard = shard_for(&readers, sb, pg, begin.root)?;
            Import::of_pg(&readers, sb, StoredPg { pg, bits, shard }, force)?
        }
        None => {
            let name = verified.names.first().context("the file holds no object")?;
            Import::of_object(&readers, sb, name, force)?
        }
    };
    import.writer.compress(policy);
    let (frames, _) = open().with_context(at)?;
    let result = import.take_all(frames, verified.objects, &mut progress);
    drop(progress);
    if result.is_err()
        && let Err(error) = import.undo()
    {
        runtime::reportln!("kermes: what has been imported cannot be removed: {error:#}");
    }
    result.with_context(|| format!("cannot import {}", at()))?;

    let (objects, bytes) = (import.objects, import.bytes);
    match args.format {
        Format::Plain => println!(
            "{objects} objects, {} of data{}",
            human_bytes(bytes),
            match verified.lost {
                0 => String::new(),
                n => format!("; {n} parts were damaged before the export and are missing"),
            }
        ),
        Format::Json => print_json(&json!({
            "objects": objects, "data_bytes": bytes, "damaged": verified.lost,
        })),
    }
    Ok((verified.lost > 0) as i32)
}

/// What the OSD compresses by its stored map, and the pool for which the operator has asked.
fn compression_policy(
    readers: &Readers,
    sb: Superblock,
    asked: Option<(PoolId, Algorithm)>,
) -> Policy {
    // A single object can be imported although the shard with the map is damaged.
    let map = stored_map(readers, sb).ok().flatten();
    let defaults = Settings::new(By::OSD, &Default::default());
    let mut policy = map.map(|map| osd::compression::policy(&map, &defaults)).unwrap_or_default();
    if let Some((pool, algorithm)) = asked {
        policy.pools.extend([pool, chunk_pool(pool)].map(|it| (it, PoolPolicy::forced(algorithm))));
    }
    policy
}

/// The shard in which an OSD will look for a PG, by the file's `root` or else by the stored map. With neither this may be
/// wrong, and the OSD then moves the PG.
fn shard_for(readers: &Readers, sb: Superblock, pg: PgId, root: Option<u32>) -> Result<u16> {
    let pg = PgId { seed: root.unwrap_or(pg.seed), ..pg };
    Ok(shard_by(stored_map(readers, sb)?.as_ref(), pg, sb.shards))
}

/// Reads the whole file and checks that it is one.
fn verify(mut frames: Frames<File>, begin: &Begin, progress: &mut Progress) -> Result<Verified> {
    let mut verified = Verified::default();
    let mut object: Option<(HObject, u64)> = None;
    loop {
        let frame = frames.next()?;
        let inside = object.is_some();
        match frame {
            Frame::End { objects } => {
                ensure!(
                    !inside && objects == verified.objects,
                    "the file is damaged: some of its objects are missing"
                );
                frames.end()?;
                return Ok(verified);
            }
            Frame::Object { name, size } => {
                ensure!(!inside, "an object begins within another");
                ensure!(size <= seastore::OBJECT_SIZE_MAX, "an object is too large");
                if let Some((pg, bits)) = begin.pg {
                    let (start, end) = range_of(pg, bits);
                    let is_own_chunk = chunk_of(&name).is_some_and(|(pool, _)| pool == pg.pool)
                        && size <= STRIPE_BYTES_MAX.into();
                    verified.chunks += u64::from(is_own_chunk);
                    let own = is_own_chunk || start <= name && name < end;
                    ensure!(own, "object {} is not of PG {pg}", shown(&name));
                } else {
                    ensure!(verified.names.is_empty(), "it holds more than one object");
                    verified.names.push(name.clone());
                }
                object = Some((name, size));
            }
            Frame::ObjectEnd => {
                ensure!(object.take().is_some(), "an object ends that has not begun");
                verified.objects += 1;
            }
            Frame::Lost(lost) => {
                ensure!(
                    inside || matches!(lost, Lost::Objects | Lost::Chunks),
                    "a loss belongs to no object"
                );
                if let (Lost::Data { offset, len, .. }, Some((_, size))) = (lost, &object) {
                    let is_block = len <= BLOCK_SIZE as u64 && offset % BLOCK_SIZE as u64 == 0;
                    ensure!(
                        is_block && offset < *size && offset + len <= *size,
                        "a loss of {len} bytes at {offset} is no block of its object"
                    );
                }
                verified.lost += 1;
            }
            Frame::Data { offset, data } => {
                let size = object.as_ref().map_or(0, |(_, size)| *size);
                let end = offset.checked_add(data.len() as u64);
                ensure!(end.is_some_and(|end| end <= size), "data lie outside their object");
            }
            Frame::Begin(_) => bail!("it begins twice"),
            Frame::Xattr { .. } | Frame::OmapHeader(_) | Frame::Omap(_) => {
                ensure!(inside, "a part belongs to no object");
            }
        }
        progress.show(&format!("{} objects verified", verified.objects));
    }
}

/// An import under way.
struct Import<'a> {
    writer: Writer<'a>,
    /// The shard that gets the objects.
    shard: u16,
    pg: Option<(PgId, u8)>,
    /// What the object of the file is called here until it is whole.
    object: Option<(ObjectName, ObjectName)>,
    /// The last complete object. While another is imported, only a version of that one.
    previous: Option<ObjectName>,
    /// The export has left out objects, xattrs or omap keys.
    is_partial: bool,
    /// Those keys may be the end of the PG's log.
    has_lost_log: bool,
    ops: Vec<TxnOp>,
    ops_bytes: usize,
    objects: u64,
    bytes: u64,
}

/// An object on its way is called so: in no pool, and in no placement group.
fn on_its_way() -> ObjectName {
    let min = HObject::min();
    HObject { pool: PoolId(-1), name: "import".into(), snap: SnapId(0), ..min }.into()
}

impl<'a> Import<'a> {
    fn new(writer: Writer<'a>, shard: u16, pg: Option<(PgId, u8)>) -> Self {
        Self {
            writer,
            shard,
            pg,
            object: None,
            previous: None,
            is_partial: false,
            has_lost_log: false,
            ops: Vec::new(),
            ops_bytes: 0,
            objects: 0,
            bytes: 0,
        }
    }

    fn of_pg(
        readers: &'a Readers,
        sb: Superblock,
        StoredPg { pg, bits, shard: index }: StoredPg,
        force: bool,
    ) -> Result<Self> {
        let copies = copies_of(readers, sb, pg, index)?;
        ensure!(copies.is_empty() || force, "placement group {pg} is there; --force replaces it");
        let mut writer = Writer::mount(readers, sb, index)?;

        // A copy in this shard is replaced as a whole, even if it is from before a split.
        let held = copies.iter().find(|copy| copy.shard == index);
        let (start, end) = range_of(pg, held.map_or(bits, |held| held.bits.min(bits)));
        let overlaps = |(other, bits): &(PgId, u8)| {
            let (other_start, other_end) = range_of(*other, *bits);
            *other != pg && other_start < end && start < other_end
        };
        if let Some((other, _)) = writer.shard(index).store.collections().find(overlaps) {
            bail!(
                "{pg} overlaps {other} of this store, because one of them is from before a split or a merge; import it on another OSD"
            );
        }
        if let Some(wider) = copies.iter().find(|copy| copy.shard != index && copy.bits < bits) {
            bail!(
                "shard {} has {pg} from before a split, with objects that the file would not replace; import it on another OSD",
                wider.shard
            );
        }
        for copy in copies.iter().filter(|copy| copy.shard != index) {
            drop(writer);
            remove_copy(&mut Writer::mount(readers, sb, copy.shard)?, copy)?;
            writer = Writer::mount(readers, sb, index)?;
        }

        let mut this = Self::new(writer, index, Some((pg, bits)));
        if held.is_some() {
            this.push(TxnOp::RemoveCollection { pg }, 64)?;
            this.commit()?;
        }
        this.remove_all(&start, &end, force)?;
        Ok(this)
    }

    /// A chunk never changes, so chunks are added to whatever the store has of their PG.
    fn of_chunks(readers: &'a Readers, sb: Superblock, index: u16) -> Result<Self> {
        Ok(Self::new(Writer::mount(readers, sb, index)?, index, None))
    }

    /// Removes what is left of the placement group.
    fn remove_all(&mut self, start: &HObject, end: &HObject, force: bool) -> Result<()> {
        loop {
            let mut scan = ObjectScan::new(&self.writer.shard(self.shard).store, start, end);
            let found = match self.writer.shard(self.shard).next_objects(&mut scan)? {
                Next::Done => return Ok(()),
                Next::Lost(finding) => bail!("the existing data cannot be removed: {finding}"),
                Next::Objects(found) => found,
            };
            ensure!(
                force,
                "the store already has objects of the placement group, such as {}, perhaps from an import that \
                 was cut short; --force removes them",
                shown(&found[0].0)
            );
            for (o, _) in found {
                self.push(TxnOp::Remove { o }, 64)?;
            }
            self.commit()?;
        }
    }

    fn of_object(
        readers: &'a Readers,
        sb: Superblock,
        name: &HObject,
        force: bool,
    ) -> Result<Self> {
        for index in 0..sb.shards {
            let mut shard = Shard::mount(readers, sb, index, Mode::Look)?;
            let holds = |(pg, bits): &(PgId, u8)| {
                let (start, end) = range_of(*pg, *bits);
                start <= *name && *name < end
            };
            if !shard.store.collections().any(|held| holds(&held)) {
                continue;
            }
            let there = shard.look(|store| store.exists(name))?;
            ensure!(!there || force, "object {} is there; --force replaces it", shown(name));
            drop(shard);
            let writer = Writer::mount(readers, sb, index)?;
            let mut this = Self::new(writer, index, None);
            this.push(TxnOp::Remove { o: on_its_way() }, 64)?;
            this.commit()?;
            return Ok(this);
        }
        bail!("no placement group of this store holds {}: import the group", shown(name))
    }

    fn push(&mut self, op: TxnOp, bytes: usize) -> Result<()> {
        self.ops.push(op);
        self.ops_bytes += bytes + 128;
        Ok(())
    }
    fn commit(&mut self) -> Result<()> {
        self.ops_bytes = 0;
        let ops = std::mem::take(&mut self.ops);
        self.writer.commit(self.shard, ops)
    }

    /// Imports the rest of a file that has `objects` objects.
    fn take_all(
        &mut self,
        mut frames: Frames<File>,
        objects: u64,
        progress: &mut Progress,
    ) -> Result<()> {
        loop {
            match frames.next()? {
                Frame::End { .. } => return self.end(),
                frame => self.take(frame)?,
            }
            let bytes = human_bytes(self.bytes);
            progress.show(&format!("{} of {objects} objects, {bytes}", self.objects));
        }
    }

    /// Removes what a failed import has stored, because no OSD would see it or free its space.
    /// Chunks stay: each is complete, and an OSD finds them.
    fn undo(&mut self) -> Result<()> {
        self.ops = vec![TxnOp::Remove { o: on_its_way() }];
        self.commit()?;

        let Some((pg, bits)) = self.pg else { return Ok(()) };
        let (start, end) = range_of(pg, bits);
        self.remove_all(&start, &end, true)
    }

    fn write(&mut self, to: &ObjectName, extent: Extent) -> Result<()> {
        let len = extent.data.len() as u64;
        self.bytes += len;

        // A part of the previous version that has a lost block shares nothing.
        let (shard, window) = (self.writer.shard(self.shard), extent.offset..extent.offset + len);
        let sibling =
            self.previous.as_ref().and_then(|name| Sibling::read(shard, name, window).ok());
        let ops = extent.into_ops(to, sibling.as_ref());
        ops.into_iter().try_for_each(|(op, bytes)| self.push(op, bytes))
    }

    fn take(&mut self, frame: Frame) -> Result<()> {
        let to = self.object.as_ref().map(|(to, _)| to.clone());
        let to = || to.context("a part belongs to no object");
        match frame {
            Frame::Object { name, size } => {
                let name = ObjectName::from(name);
                self.previous
                    .take_if(|previous| is_chunk(&name) || !are_snapshots(previous, &name));
                // Its data are read from the store.
                if self.previous.is_some() {
                    self.commit()?;
                }
                let to =
                    if self.pg.is_some() || is_chunk(&name) { name.clone() } else { on_its_way() };
                if is_chunk(&name) {
                    self.push(TxnOp::Remove { o: to.clone() }, 0)?;
                }
                self.object = Some((to.clone(), name));
                self.push(TxnOp::Touch { o: to.clone() }, 0)?;
                self.push(TxnOp::Truncate { o: to, size }, 0)?;
            }
            Frame::Data { offset, data } => self.write(&to()?, Extent { offset, data })?,
            Frame::Xattr { name, value } => {
                let len = name.len() + value.len();
                self.push(TxnOp::SetXattr { o: to()?, name, value }, len)?;
            }
            Frame::OmapHeader(header) => {
                let len = header.len();
                self.push(TxnOp::OmapSetHeader { o: to()?, header }, len)?;
            }
            Frame::Omap(pairs) => {
                let len = pairs.iter().map(|(k, v): &(Bytes, Bytes)| k.len() + v.len() + 16).sum();
                self.push(TxnOp::OmapSet { o: to()?, pairs }, len)?;
            }
            Frame::ObjectEnd => {
                let (to, name) = self.object.take().context("an object ends that has not begun")?;
                self.objects += 1;
                self.previous = Some(name.clone());
                if to != name {
                    self.push(TxnOp::Clone { o: to.clone(), to: name }, 0)?;
                    self.push(TxnOp::Remove { o: to }, 0)?;
                }
            }
            // A hole would read as zeros.
            Frame::Lost(Lost::Data { offset, len, checksum }) => {
                let block = |checksum| Box::new(LostBlock { checksum, candidate: Bytes::new() });
                let known = checksum.map(block);
                self.push(TxnOp::Lose { o: to()?, offset, len, known }, len as usize)?;
            }
            Frame::Lost(Lost::Objects | Lost::Xattrs) => self.is_partial = true,
            Frame::Lost(Lost::Omap) => {
                self.is_partial = true;
                self.has_lost_log |= self.pg.is_some_and(|(pg, _)| {
                    self.object.as_ref().is_some_and(|(_, name)| **name == meta_object(pg))
                });
            }
            Frame::Lost(Lost::Chunks) => {}
            Frame::Begin(_) | Frame::End { .. } => bail!("a part is at a wrong place"),
        }
        // An OSD uses a chunk as soon as it exists, so it must never be there in part.
        let is_in_chunk = self.object.as_ref().is_some_and(|(_, name)| is_chunk(name));
        if self.ops_bytes >= TXN_BYTES && !is_in_chunk {
            self.commit()?;
        }
        Ok(())
    }

    /// Everything is on the device; a placement group becomes known.
    fn end(&mut self) -> Result<()> {
        if let Some((pg, bits)) = self.pg {
            if self.is_partial {
                let pairs = vec![doubt::stored(Doubt::undated(Lack::Objects))];
                self.push(TxnOp::OmapSet { o: meta_object(pg).into(), pairs }, 64)?;
            }
            // With the start of its log, the copy would pass for as old as an outdated one.
            if self.has_lost_log {
                let (o, first, last) = (meta_object(pg).into(), log_key(0), log_key(u64::MAX));
                self.push(TxnOp::OmapRemoveRange { o, first, last }, 64)?;
            }
            self.push(TxnOp::CreateCollection { pg, bits }, 64)?;
        }
        if self.ops.is_empty() { Ok(()) } else { self.commit() }
    }
}

#[cfg(test)]
mod tests;
