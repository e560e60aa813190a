//! `kermes store export`.

use super::chunks::{bits_in, is_chunk, range_of_chunks, stored_map};
use super::file::{Begin, Frame, Lost, Writer};
use super::fsck::finding_of;
use super::shard::{Mode, Next, Readers, Shard, copies_of, shard_by};
use super::show::{find, omap_part};
use super::{DeviceArgs, Range, What, print_json, range_of};
use anyhow::{Context, Result, anyhow, bail};
use bytes::Bytes;
use cli::connect::{Format, human_bytes};
use cli::progress::Progress;
use osd::ops::layout::LAYOUT_XATTR;
use seastore::{Finding, ObjectInfo, ObjectName, ObjectScan, Piece};
use serde_json::json;
use std::collections::VecDeque;
use std::fs::{File, OpenOptions};
use std::io::{BufWriter, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use types::PgId;
use types::node::BLOCK_SIZE;

/// Bytes of one read, and at most of one frame of data.
const READ_BYTES: u64 = 1 << 20;
/// Reads of an object under way.
const READS: u64 = 16;

/// A file that is removed again unless it is finished.
struct NewFile<'a> {
    path: &'a Path,
    keep: bool,
}
impl Drop for NewFile<'_> {
    fn drop(&mut self) {
        if !self.keep {
            let _ = std::fs::remove_file(self.path);
        }
    }
}

struct Export {
    out: Writer<BufWriter<File>>,
    skip_damaged: bool,
    objects: u64,
    bytes: u64,
    lost: u64,
    progress: Progress,
}

pub fn export(
    args: &DeviceArgs,
    what: &What,
    shard: Option<u16>,
    path: &Path,
    skip_damaged: bool,
) -> Result<i32> {
    let (device, sb) = args.open()?;
    let readers = Readers::new(device);
    let open = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let file = open.with_context(|| format!("cannot make {}", path.display()))?;
    let mut kept = NewFile { path, keep: false };
    let failed = || format!("cannot write {}", path.display());
    let mut export = Export {
        out: Writer::new(BufWriter::with_capacity(1 << 20, file)).with_context(failed)?,
        skip_damaged,
        objects: 0,
        bytes: 0,
        lost: 0,
        progress: Progress::new("export"),
    };
    let begin =
        Begin { cluster: sb.cluster, osd: sb.osd.0, store: sb.store_uuid, pg: None, root: None };
    match (&what.pg, &what.object) {
        (Some(pg), _) => export.pg(&readers, sb, begin, *pg, shard)?,
        (None, Some(name)) => {
            let (mut shard, o, info) = find(&readers, sb, Mode::Look, name)?;
            if let Some(finding) = shard.outdated_one(&o) {
                bail!("{finding}: only an older version of the object is left");
            }
            if shard.look(|store| Ok(store.xattr(&o, LAYOUT_XATTR)?.is_some())).unwrap_or(false) {
                bail!(
                    "{name} is erasure-coded, and its data are in chunks on several OSDs: export its \
                     placement group from each of them with --pg"
                );
            }
            export.out.put(&Frame::Begin(begin)).with_context(failed)?;
            if let Some(finding) = shard.damaged_journal() {
                export.damage(&finding, Lost::Objects)?;
            }
            export.object(&mut shard, &o, &info)?;
        }
        (None, None) => bail!("specify what to export: --pg or --object"),
    }
    export.out.put(&Frame::End { objects: export.objects }).with_context(failed)?;
    let file = export.out.finish().with_context(failed)?.into_inner().with_context(failed)?;
    file.sync_all().with_context(failed)?;
    // The device may be erased next, so the file's name has to be durable too.
    sync_directory_of(path).with_context(failed)?;
    kept.keep = true;
    drop(export.progress);
    match args.format {
        Format::Plain => println!(
            "{} objects, {} of data{}",
            export.objects,
            human_bytes(export.bytes),
            match export.lost {
                0 => String::new(),
                n => format!("; {n} parts are damaged and left out"),
            }
        ),
        Format::Json => print_json(&json!({
            "objects": export.objects, "data_bytes": export.bytes, "damaged": export.lost,
        })),
    }
    Ok((export.lost > 0) as i32)
}

impl Export {
    fn put(&mut self, frame: &Frame) -> Result<()> {
        self.out.put(frame).context("cannot write the file")
    }

    /// Says what is damaged; the end, unless it is to be left out.
    fn damage(&mut self, finding: &Finding, lost: Lost) -> Result<()> {
        if !self.skip_damaged {
            bail!("{finding}; --skip-damaged leaves it out and continues");
        }
        self.progress.hide();
        runtime::reportln!("kermes: {finding}; left out");
        self.lost += 1;
        self.put(&Frame::Lost(lost))
    }

    fn pg(
        &mut self,
        readers: &Readers,
        sb: seastore::Superblock,
        begin: Begin,
        pg: PgId,
        wanted_shard: Option<u16>,
    ) -> Result<()> {
        let map = stored_map(readers, sb).unwrap_or_default();
        let expected = wanted_shard.unwrap_or(shard_by(map.as_ref(), pg, sb.shards));
        let mut copies = copies_of(readers, sb, pg, expected)?;
        copies.retain(|copy| wanted_shard.is_none_or(|wanted| copy.shard == wanted));
        // The copies that resharding makes are equal.
        if let [one, other, ..] = copies[..]
            && !sb.is_resharding()
        {
            bail!(
                "PG {pg} is in the shards {} and {}; --shard chooses one",
                one.shard,
                other.shard
            );
        }
        let absent = || {
            anyhow!("no placement group {pg} here: `kermes store info --format json` lists them")
        };
        if wanted_shard.is_some() && copies.is_empty() {
            return Err(absent());
        }

        // The stored map and the collection may be on different sides of a split. The wider range has all chunks.
        let held = copies.first().map(|copy| copy.bits);
        let mapped = bits_in(map.as_ref(), pg);
        let chunk_bits = held.into_iter().chain(mapped).min().ok_or_else(absent)?;
        let root =
            map.as_ref().map(|map| map.shard_root_of(pg).seed).filter(|root| *root != pg.seed);
        self.put(&Frame::Begin(Begin {
            pg: Some((pg, held.unwrap_or(chunk_bits))),
            root,
            ..begin
        }))?;

        let index = copies.first().map_or(expected, |copy| copy.shard);
        let mut shard = Shard::mount(readers, sb, index, Mode::Look)?;
        if let Some(bits) = held {
            self.range(&mut shard, range_of(pg, bits), Lost::Objects)?;
        }

        let (start, end) = range_of_chunks(pg, chunk_bits);
        let has_chunks = |shard: &mut Shard<'_>| {
            shard.look(|store| store.list(&start, &end, 1)).is_ok_and(|first| !first.is_empty())
        };
        if mapped.is_some() || has_chunks(&mut shard) {
            self.range(&mut shard, (start.clone(), end.clone()), Lost::Chunks)?;
            drop(shard);
            // An import may have put chunks into any shard.
            let others = (0..sb.shards).filter(|other| *other != index);
            for mut shard in others.flat_map(|other| Shard::mount(readers, sb, other, Mode::Look)) {
                if has_chunks(&mut shard) {
                    self.range(&mut shard, (start.clone(), end.clone()), Lost::Chunks)?;
                }
            }
        }
        if held.is_none() && self.objects == 0 { Err(absent()) } else { Ok(()) }
    }

    /// `lost` stands for what cannot be read of the range.
    fn range(&mut self, shard: &mut Shard<'_>, (start, end): Range, lost: Lost) -> Result<()> {
        for finding in shard.outdated() {
            if finding.object.as_ref().is_none_or(|o| start <= **o && **o < end) {
                self.damage(&finding, lost.clone())?;
            }
        }
        let mut scan = ObjectScan::new(&shard.store, &start, &end);
        loop {
            match shard.next_objects(&mut scan)? {
                Next::Done => return Ok(()),
                Next::Lost(mut finding) => {
                    finding.what += "; the objects on it are lost";
                    self.damage(&finding, lost.clone())?;
                }
                Next::Objects(found) => {
                    for (o, info) in found {
                        if !shard.outdated.contains_key(&o) {
                            self.object(shard, &o, &info)?;
                        }
                    }
                }
            }
        }
    }

    fn object(&mut self, shard: &mut Shard<'_>, o: &ObjectName, info: &ObjectInfo) -> Result<()> {
        if is_chunk(o) {
            return self.chunk(shard, o, info.size);
        }
        self.put(&Frame::Object { name: (**o).clone(), size: info.size })?;
        self.xattrs(shard, o)?;
        self.omap(shard, o, info)?;
        if let Some(pair) = shard.doubt_of(o) {
            self.put(&Frame::Omap(vec![pair]))?;
        }
        self.data(shard, o, info.size)?;
        self.objects += 1;
        self.put(&Frame::ObjectEnd)
    }

    /// The xattrs are read one by one, because a large one may be damaged by itself.
    fn xattrs(&mut self, shard: &mut Shard<'_>, o: &ObjectName) -> Result<()> {
        let damaged = |e| Finding::new(format!("xattrs: {e}")).of(o.clone());
        let names = shard.look(|store| {
            let mut names = Vec::new();
            store.xattr_lengths(o, &mut |name, _| names.push(Bytes::copy_from_slice(name)))?;
            Ok(names)
        });
        let names = match names {
            Ok(names) => names,
            Err(e) => return self.damage(&damaged(e), Lost::Xattrs),
        };
        for name in names {
            match shard.look(|store| Ok(store.xattr(o, &name)?.unwrap_or_default().to_vec())) {
                Ok(value) => self.put(&Frame::Xattr { name, value: value.into() })?,
                Err(e) => self.damage(&damaged(e), Lost::Xattrs)?,
            }
        }
        Ok(())
    }

    /// A damaged chunk is left out entirely: with a hole it would decode to wrong data, while an absent
    /// one is rebuilt.
    fn chunk(&mut self, shard: &mut Shard<'_>, o: &ObjectName, size: u64) -> Result<()> {
        let data = match shard.read(o, 0, size)?.result {
            Ok(data) => data,
            Err(error) => return self.damage(&finding_of(o, 0, &error), Lost::Chunks),
        };
        self.put(&Frame::Object { name: (**o).clone(), size })?;
        self.xattrs(shard, o)?;
        self.pieces(0, data.pieces)?;
        self.objects += 1;
        self.put(&Frame::ObjectEnd)
    }

    fn omap(&mut self, shard: &mut Shard<'_>, o: &ObjectName, info: &ObjectInfo) -> Result<()> {
        if info.omap_count == 0 && info.omap_header_bytes == 0 {
            return Ok(());
        }
        match shard.look(|store| store.omap_header(o).map(Bytes::copy_from_slice)) {
            Ok(header) if header.is_empty() => {}
            Ok(header) => self.put(&Frame::OmapHeader(header))?,
            Err(e) => {
                let finding = Finding::new(format!("omap header: {e}")).of(o.clone());
                self.damage(&finding, Lost::Omap)?;
            }
        }
        let mut after: Option<Vec<u8>> = None;
        loop {
            match omap_part(shard, o, after.as_deref()) {
                Ok(pairs) => {
                    let Some((last, _)) = pairs.last() else { return Ok(()) };
                    after = Some(last.clone());
                    let pairs = pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect();
                    self.put(&Frame::Omap(pairs))?;
                }
                Err(e) => {
                    if let Some(key) = next_large_key(shard, o, after.as_deref()) {
                        let what = format!("omap key {}: {e}", super::show::text_of(&key));
                        self.damage(&Finding::new(what).of(o.clone()), Lost::Omap)?;
                        after = Some(key);
                        continue;
                    }
                    let behind = match &after {
                        Some(key) => format!(" behind {}", super::show::text_of(key)),
                        None => String::new(),
                    };
                    let what = format!("omap keys{behind}: {e}");
                    return self.damage(&Finding::new(what).of(o.clone()), Lost::Omap);
                }
            }
        }
    }

    fn data(&mut self, shard: &mut Shard<'_>, o: &ObjectName, size: u64) -> Result<()> {
        let mut waiting: VecDeque<(u64, Option<super::shard::Done>)> = VecDeque::new();
        let (mut next, mut ended) = (0, 0);
        while ended < size {
            while next < size && next < ended + READS * READ_BYTES {
                shard.begin_read(o, next, READ_BYTES, next);
                waiting.push_back((next, None));
                next += READ_BYTES;
            }
            while waiting.front().is_some_and(|(_, done)| done.is_none()) {
                let done = shard.next_read()?;
                let place = waiting.iter_mut().find(|(offset, _)| *offset == done.token);
                place.expect("a read of ours").1 = Some(done);
            }
            let (offset, done) = waiting.pop_front().expect("one waits");
            ended = offset + READ_BYTES;
            match done.expect("it has ended").result {
                Ok(data) => self.pieces(offset, data.pieces)?,
                Err(_) => {
                    // Reads under way are waited for first, so that one block at a time is read.
                    for at in 0..waiting.len() {
                        while waiting[at].1.is_none() {
                            let done = shard.next_read()?;
                            let place = waiting.iter_mut().find(|(o, _)| *o == done.token);
                            place.expect("a read of ours").1 = Some(done);
                        }
                    }
                    self.blocks(shard, o, offset, ended.min(size))?;
                }
            }
            self.progress.show(&format!("{} objects, {}", self.objects, human_bytes(self.bytes)));
        }
        Ok(())
    }

    /// One frame for what has no hole in it, however it lies on the device: the same object always
    /// makes the same frames.
    fn pieces(&mut self, mut offset: u64, pieces: Vec<Piece>) -> Result<()> {
        let mut pieces = pieces.into_iter().peekable();
        while let Some(piece) = pieces.next() {
            let data = match piece {
                Piece::Zeros(len) => {
                    offset += len;
                    continue;
                }
                Piece::Data(data) => data,
            };
            let data = match pieces.peek() {
                Some(Piece::Data(_)) => {
                    let mut joined = data.to_vec();
                    while let Some(Piece::Data(more)) =
                        pieces.next_if(|p| matches!(p, Piece::Data(_)))
                    {
                        joined.extend_from_slice(&more);
                    }
                    joined.into()
                }
                _ => data,
            };
            let len = data.len() as u64;
            self.bytes += len;
            self.put(&Frame::Data { offset, data })?;
            offset += len;
        }
        Ok(())
    }

    /// Block by block, where something is damaged.
    fn blocks(&mut self, shard: &mut Shard<'_>, o: &ObjectName, from: u64, end: u64) -> Result<()> {
        for offset in (from..end).step_by(BLOCK_SIZE) {
            let len = (BLOCK_SIZE as u64).min(end - offset);
            match shard.read(o, offset, len)?.result {
                Ok(data) => self.pieces(offset, data.pieces)?,
                Err(error) => {
                    let finding = finding_of(o, offset, &error);
                    self.damage(&finding, Lost::Data { offset, len, checksum: error.checksum() })?;
                }
            }
        }
        Ok(())
    }
}

/// The omap key that follows `after`, if it has a large value. The keys after it are readable whether or not that is.
fn next_large_key(shard: &mut Shard<'_>, o: &ObjectName, after: Option<&[u8]>) -> Option<Vec<u8>> {
    let next = shard.look(|store| {
        let mut found = None;
        store.omap_scan_lengths(o, after, b"", &mut |key, len| {
            found = (len > seastore::VALUE_BYTES_MAX).then(|| key.to_vec());
            false
        })?;
        Ok(found)
    });
    next.ok()?
}

/// Makes a file's name durable. A write-only directory cannot be synced, nor can those of some file systems, and that
/// must not cost a complete export.
fn sync_directory_of(path: &Path) -> std::io::Result<()> {
    let synced = File::open(path.with_file_name(".")).and_then(|directory| directory.sync_all());
    synced.or_else(|error| match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_without_fsync_is_no_error() {
        sync_directory_of(Path::new("/proc/export")).unwrap();
        assert!(sync_directory_of(Path::new("/proc/missing/export")).is_err());
    }
}
