//! `kermes rbd export-diff` and `import-diff`: what has changed in an image, in a file.

pub mod check;
mod format;

use super::Session;
use super::names::{Name, usage};
use super::transfer::{CHUNK, Window};
use crate::cmd::connect::Cluster;
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use clap::Args;
use format::{Proof, Record, Records, Rest, Writer};
use rbd::diff::{Change, Diff};
use rbd::io::{Disk, with_disk};
use rbd::{Error, ImageRef, OpenError, resize, snapshot};
use std::fs::File;
use std::io::{BufReader, BufWriter, Read, Write};
use std::ops::Range;
use std::os::fd::AsFd;
use types::is_zero;

/// Write an image's changes since a snapshot, or all its data, to a file for import-diff
#[derive(Debug, Args)]
pub struct ExportDiffArgs {
    /// [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT], and the file; '-' for stdout
    #[arg(num_args = 0..=2, value_names = ["IMAGE", "FILE"])]
    words: Vec<String>,
    /// The file, instead of the positional argument
    #[arg(long, value_name = "FILE")]
    path: Option<String>,
    /// The snapshot at which the diff starts
    #[arg(long, value_name = "SNAP")]
    from_snap: Option<String>,
    /// Export changed objects in full
    #[arg(long)]
    whole_object: bool,
    /// Write exactly what Ceph's rbd writes, for a stream of several diffs that it is to read
    #[arg(long)]
    no_checksum: bool,
}

/// The image and the file, each as an argument or as an option.
fn image_and_file(
    s: &Session,
    mut words: Vec<String>,
    path: Option<String>,
    is_file_first: bool,
) -> Result<(Name, String)> {
    if is_file_first {
        words.reverse();
    }
    let image = match s.place.image {
        None if !words.is_empty() => Some(words.remove(0)),
        _ => None,
    };
    let name = s.place.image(image.as_deref())?;
    match (&words[..], path) {
        ([], Some(file)) => Ok((name, file)),
        ([file], None) => Ok((name, file.clone())),
        _ => usage("which file? give its name once; '-' is stdin or stdout"),
    }
}

pub async fn export(s: &Session, args: ExportDiffArgs) -> Result<()> {
    let (name, file) = image_and_file(s, args.words, args.path, false)?;
    let image = s.open(&name).await?;
    let from = match &args.from_snap {
        None => None,
        Some(from) => match image.snapshot_named(from) {
            None => return Err(OpenError::NoSuchSnapshot).context(from.clone()),
            Some(snapshot) if snapshot.info.id > image.at => {
                return usage(format!("{from} is newer than {name}"));
            }
            Some(snapshot) => Some(snapshot.info.id),
        },
    };
    let diff = Diff { image: &image, from, whole_objects: args.whole_object };
    export_to(s, diff, (args.from_snap, &name), &file, !args.no_checksum).await
}

/// Writes a diff to a new file, which names the snapshots `from` and that of `name` as its ends.
pub async fn export_to(
    s: &Session,
    diff: Diff<'_, Cluster>,
    (from, name): (Option<String>, &Name),
    file: &str,
    has_checksum: bool,
) -> Result<()> {
    let mut head = vec![Record::Size(diff.image.size)];
    head.extend(name.snapshot.clone().map(Record::To));
    head.extend(from.map(Record::From));
    head.reverse();
    let progress = s.progress("exporting");
    let proof = if has_checksum { Proof::Checksum } else { Proof::None };
    let write = async |out: &mut dyn Write| -> Result<()> {
        let mut out = Writer::begin(out, proof)?;
        head.iter().try_for_each(|record| out.record(record))?;
        diff.read(&progress, |change: Change, data: Option<Bytes>| -> Result<()> {
            let Change { offset, len, .. } = change;
            if let Some(data) = data {
                out.record(&Record::Data { offset, len })?;
                out.data(&data)?;
            } else {
                out.record(&Record::Zeros { offset, len })?;
            }
            Ok(())
        })
        .await?;
        Ok(out.finish()?)
    };
    if file == "-" {
        // The standard one would divide its writes at newlines.
        let stdout = File::from(std::io::stdout().as_fd().try_clone_to_owned()?);
        return write(&mut BufWriter::new(stdout)).await.with_context(|| name.to_string());
    }
    let mut out = BufWriter::new(File::create_new(file).with_context(|| file.to_owned())?);
    let written = match write(&mut out).await {
        Ok(()) => out.get_ref().sync_all().map_err(Into::into),
        error => error,
    };
    if written.is_err() {
        // A part of the changes is of no use.
        let _ = std::fs::remove_file(file);
    }
    written.with_context(|| format!("export-diff {name} {file}"))
}

/// Apply a file of export-diff to an image
///
/// The image must be unchanged since the diff's start snapshot. The end snapshot is then created,
/// unless the file is damaged. `check-diff` finds that before the image is changed.
/// After a failure, run `snap rollback` to the start snapshot, and import again.
#[derive(Debug, Args)]
pub struct ImportDiffArgs {
    /// The file, '-' for stdin; and [POOL/[NAMESPACE/]]IMAGE
    #[arg(num_args = 0..=2, value_names = ["FILE", "IMAGE"])]
    words: Vec<String>,
    /// The file, instead of the positional argument
    #[arg(long, value_name = "FILE")]
    path: Option<String>,
    /// Runs of zeros of at least this length are not allocated
    #[arg(long, default_value = "4K", value_parser = crate::cmd::connect::parse_bytes)]
    sparse_size: u64,
}

pub async fn import(s: &Session, args: ImportDiffArgs) -> Result<()> {
    let (name, file) = image_and_file(s, args.words, args.path, true)?;
    if name.snapshot.is_some() || args.sparse_size == 0 {
        return usage("changes are made to an image, and --sparse-size is at least 1");
    }
    let source = match &file[..] {
        "-" => File::from(std::io::stdin().as_fd().try_clone_to_owned()?),
        path => File::open(path).with_context(|| file.clone())?,
    };
    let imported = apply(s, &name, source, args.sparse_size as usize).await;
    imported.with_context(|| format!("import-diff {file} {name}"))
}

/// What comes before the data.
#[derive(Default)]
struct Head {
    from: Option<String>,
    to: Option<String>,
    is_protected: bool,
    size: Option<u64>,
}

impl Head {
    /// With the record that follows.
    fn read(records: &mut Records<impl Read>) -> Result<(Self, Record)> {
        let mut head = Self::default();
        loop {
            match records.record()? {
                Record::From(from) => head.from = Some(from),
                Record::To(to) => head.to = Some(to),
                Record::Protection(is_protected) => head.is_protected = is_protected,
                Record::Size(size) => head.size = Some(size),
                next => return Ok((head, next)),
            }
        }
    }
}

async fn apply(s: &Session, name: &Name, source: File, sparse: usize) -> Result<()> {
    let has_end = source.metadata()?.is_file();
    let mut records = Records::open(BufReader::new(source))
        .context("the input is not a file of `export-diff`")?;
    let (head, mut next) = Head::read(&mut records)?;
    let image = s.open(name).await?;
    let has = |snapshot: &String| image.snapshot_named(snapshot).is_some();
    if let Some(from) = head.from.filter(|from| !has(from)) {
        return usage(format!("the diff starts at snapshot {from}, which the image does not have"));
    }
    if let Some(to) = head.to.as_ref().filter(|to| has(to)) {
        return Err(Error::SnapshotExists).context(to.clone());
    }
    let size = head.size.unwrap_or(image.size);
    let progress = s.progress("importing");
    with_disk(&image.pool, ImageRef::Id(&image.id), async |disk: &Disk<Cluster>| {
        if size != image.size {
            resize::resize_on(disk, size, true).await?;
        }
        let mut window = Window::default();
        let mut result = Ok(());
        while result.is_ok() && next != Record::End {
            result = change(disk, &mut window, &mut records, &next, sparse).await;
            if let Record::Data { offset, .. } | Record::Zeros { offset, .. } = next {
                progress(offset, size);
            }
            if result.is_ok() {
                match records.record() {
                    Ok(record) => next = record,
                    Err(error) => result = Err(error.into()),
                }
            }
        }
        let finished = window.finish().await;
        result.and(finished)?;
        let checked = records.finish().and_then(|_| match has_end {
            true => Rest::read(records.into_source()),
            // The writer of a pipe may keep it open until the import has ended.
            false => Rest::read(records.into_source().buffer()),
        });
        checked
            .context("the file is damaged, and the image has its wrong bytes until a rollback")?;

        let Some(to) = &head.to else { return anyhow::Ok(()) };
        snapshot::create_on(disk, to).await?;
        if head.is_protected {
            snapshot::protect(&*disk.image().await?, to).await?;
        }
        Ok(())
    })
    .await
}

/// Does what a record says, and reads its data.
async fn change(
    disk: &Disk<Cluster>,
    window: &mut Window,
    records: &mut Records<impl Read>,
    record: &Record,
    sparse: usize,
) -> Result<()> {
    match *record {
        Record::Zeros { offset, len } => {
            let disk = disk.clone();
            window.add(async move { disk.discard(offset, len).await }).await
        }
        Record::Data { offset, len } => {
            let mut done = 0;
            while done < len {
                let data = Bytes::from(records.data(CHUNK.min(len - done))?);
                for (part, is_zero) in parts(&data, sparse) {
                    let at = offset.saturating_add(done + part.start as u64);
                    let (disk, part) = (disk.clone(), data.slice(part));
                    let change = async move {
                        match is_zero {
                            true => disk.discard(at, part.len() as u64).await,
                            false => disk.write(at, part).await,
                        }
                    };
                    window.add(change).await?;
                }
                done += data.len() as u64;
            }
            Ok(())
        }
        _ => bail!("the file is damaged: a snapshot's name or the size follows data"),
    }
}

/// Runs of blocks of `sparse` bytes that are zeros, or are not.
pub fn parts(data: &[u8], sparse: usize) -> Vec<(Range<usize>, bool)> {
    let mut parts: Vec<(Range<usize>, bool)> = Vec::new();
    for block in data.chunks(sparse) {
        let is_zero = is_zero(block);
        match parts.last_mut() {
            Some((last, was_zero)) if *was_zero == is_zero => last.end += block.len(),
            last => {
                let start = last.map_or(0, |(last, _)| last.end);
                parts.push((start..start + block.len(), is_zero));
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_are_cut_where_zeros_begin_and_end() {
        let data = [1, 0, 0, 0, 0, 0, 0, 1, 1];
        assert_eq!(parts(&data, 2), [(0..2, false), (2..6, true), (6..9, false)]);
        assert_eq!(parts(&[0; 5], 4), [(0..5, true)]);
        assert!(parts(&[], 4).is_empty());
    }
}
