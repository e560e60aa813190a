//! Whole images, from and to files and other images.

use super::diff::parts;
use super::images::ShapeArgs;
use super::names::{Name, usage};
use super::{Opened, Session};
use crate::cmd::connect::Cluster;
use anyhow::{Context, Result};
use bytes::Bytes;
use clap::{Args, Subcommand};
use rbd::calls::header;
use rbd::create::create;
use rbd::io::{Disk, IoError, with_disk};
use rbd::{At, ImageRef, Pool, parent, resize};
use std::collections::VecDeque;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};
use tokio::task::{JoinHandle, spawn_local};
use types::is_zero;

/// Bytes per request, and requests under way.
pub const CHUNK: u64 = 4 << 20;
/// Blocks of this size that contain only zeros are not written.
const SPARSE_BYTES: usize = 4096;
const WINDOW: usize = 8;
/// Bytes of an image whose size is still unknown. It doubles when it is full.
const FIRST_SIZE: u64 = 64 << 20;

/// The bytes of a disk in order, with several reads under way.
struct Source {
    disk: Disk<Cluster>,
    size: u64,
    next: u64,
    under_way: VecDeque<JoinHandle<Result<Bytes, IoError>>>,
}

impl Source {
    async fn open(image: &Opened) -> Result<Self> {
        let (id, at) = (ImageRef::Id(&image.id), At::SnapshotId(image.at));
        let disk = Disk::open_read_only(&image.pool, id, at).await?;
        disk.check_copyable().await?;
        Ok(Self { disk, size: image.size, next: 0, under_way: VecDeque::new() })
    }

    async fn next(&mut self) -> Result<Option<Bytes>> {
        while self.next < self.size && self.under_way.len() < WINDOW {
            let (disk, offset) = (self.disk.clone(), self.next);
            let len = CHUNK.min(self.size - offset);
            self.under_way.push_back(spawn_local(async move { disk.read(offset, len).await }));
            self.next += len;
        }
        match self.under_way.pop_front() {
            Some(read) => Ok(Some(read.await??)),
            None => {
                let image = self.disk.image().await?;
                image.check_present(image.at).await?;
                Ok(None)
            }
        }
    }
}

/// Changes of an image that are under way.
#[derive(Default)]
pub struct Window(VecDeque<JoinHandle<Result<(), IoError>>>);

impl Window {
    /// Waits for the oldest when there are many.
    pub async fn add(
        &mut self,
        change: impl Future<Output = Result<(), IoError>> + 'static,
    ) -> Result<()> {
        self.0.push_back(spawn_local(change));
        if self.0.len() == WINDOW {
            self.0.pop_front().expect("it is full").await??;
        }
        Ok(())
    }
    /// Waits for all of them, also after an error: a change has to be awaited to its end.
    pub async fn finish(mut self) -> Result<()> {
        let mut result = Ok(());
        while let Some(change) = self.0.pop_front() {
            result = result.and(change.await?);
        }
        Ok(result?)
    }
}

/// Writes chunks one after the other, with several under way. Zeros are what an image has anyway.
struct Target {
    disk: Disk<Cluster>,
    offset: u64,
    under_way: Window,
}

impl Target {
    fn new(disk: &Disk<Cluster>, offset: u64) -> Self {
        Self { disk: disk.clone(), offset, under_way: Window::default() }
    }
    async fn write(&mut self, data: Bytes) -> Result<()> {
        let mut writes = Vec::new();
        for (range, _) in parts(&data, SPARSE_BYTES).into_iter().filter(|(_, is_zero)| !is_zero) {
            let (disk, offset) = (self.disk.clone(), self.offset + range.start as u64);
            let part = data.slice(range);
            writes.push(spawn_local(async move { disk.write(offset, part).await }));
        }
        self.offset += data.len() as u64;
        if writes.is_empty() {
            return Ok(());
        }
        let all = async move {
            let mut result = Ok(());
            for write in writes {
                result = result.and(write.await.expect("a write is never cancelled"));
            }
            result
        };
        self.under_way.add(all).await
    }
    async fn finish(self) -> Result<()> {
        self.under_way.finish().await
    }
}

/// Export an image or a snapshot to a file
#[derive(Debug, Args)]
pub struct ExportArgs {
    /// [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]
    source: String,
    /// The file; '-' for stdout. By default one with the image's name
    file: Option<String>,
}

pub async fn export(s: &Session, args: ExportArgs) -> Result<()> {
    let name = s.place.parse(&args.source)?;
    let image = s.open(&name).await?;
    let file = args.file.unwrap_or_else(|| name.image.clone());
    export_to(s, &image, &name, &file).await
}

/// Writes the state at which `image` is open to a new file.
pub async fn export_to(s: &Session, image: &Opened, name: &Name, file: &str) -> Result<()> {
    let file = file.to_owned();
    let mut source = Source::open(image).await.with_context(|| name.to_string())?;
    let progress = s.progress("exporting");
    let mut done = 0;
    if file == "-" {
        let mut out = std::io::stdout().lock();
        while let Some(data) = source.next().await.with_context(|| name.to_string())? {
            out.write_all(&data)?;
            done += data.len() as u64;
            progress(done, image.size);
        }
        return Ok(out.flush()?);
    }
    let mut out = File::create_new(&file).with_context(|| file.clone())?;
    while let Some(data) = source.next().await.with_context(|| name.to_string())? {
        // Zeros become holes.
        match is_zero(&data) {
            true => drop(out.seek(SeekFrom::Current(data.len() as i64))?),
            false => out.write_all(&data).with_context(|| file.clone())?,
        }
        done += data.len() as u64;
        progress(done, image.size);
    }
    out.set_len(image.size).and_then(|()| out.sync_all()).with_context(|| file.clone())
}

/// Import a file as a new image
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The file; '-' for stdin
    file: String,
    /// [POOL/[NAMESPACE/]]IMAGE; by default the file's name
    target: Option<String>,
    #[command(flatten)]
    shape: ShapeArgs,
}

fn read_chunk(source: &mut dyn Read) -> std::io::Result<Bytes> {
    let mut chunk = Vec::new();
    source.take(CHUNK).read_to_end(&mut chunk)?;
    Ok(chunk.into())
}

pub async fn import(s: &Session, args: ImportArgs) -> Result<()> {
    let file = args.file;
    let name = match (&args.target, file.rsplit('/').next()) {
        (Some(target), _) => s.place.without_snapshot(Some(target))?,
        (None, Some(name)) if name != "-" && !name.is_empty() => s.place.parse(name)?,
        _ => return usage("an import from stdin needs an image name"),
    };
    let (mut source, size): (Box<dyn Read>, Option<u64>) = match &file[..] {
        "-" => (Box::new(std::io::stdin()), None),
        path => {
            let mut opened = File::open(path).with_context(|| file.clone())?;
            // Of a block device the end says how long it is.
            let size = opened.seek(SeekFrom::End(0)).with_context(|| file.clone())?;
            opened.rewind()?;
            (Box::new(opened), Some(size))
        }
    };
    let pool = s.pool_of(&name).await?;
    let options = args.shape.options(s, &pool, size.unwrap_or(FIRST_SIZE), None).await?;
    let id = create(&pool, &name.image, &options).await.with_context(|| name.to_string())?;
    let progress = s.progress("importing");
    let filled = fill(&pool, &id, &mut *source, size, &progress).await;
    if filled.is_err() {
        // Half an image is none.
        let _ = rbd::trash::remove_image(&pool, &name.image, &|_, _| ()).await;
    }
    filled.with_context(|| format!("import {file} {name}"))
}

/// `size`: `None` where only the end of `source` tells.
async fn fill(
    pool: &Pool<Cluster>,
    id: &str,
    source: &mut dyn Read,
    size: Option<u64>,
    progress: &impl Fn(u64, u64),
) -> Result<()> {
    let (mut offset, mut room) = (0, size.unwrap_or(FIRST_SIZE));
    let mut next = read_chunk(source)?;
    while !next.is_empty() {
        let end = offset + next.len() as u64;
        if end > room {
            room = end.max(room * 2);
            set_size(pool, id, room).await?;
        }
        let part = with_disk(pool, ImageRef::Id(id), async |disk: &Disk<Cluster>| {
            let mut target = Target::new(disk, offset);
            while !next.is_empty() && target.offset + next.len() as u64 <= room {
                let written = target.write(std::mem::take(&mut next)).await;
                if written.is_err() {
                    let _ = target.finish().await;
                    return written.map(|()| 0);
                }
                progress(target.offset, room);
                next = read_chunk(source)?;
            }
            let end = target.offset;
            target.finish().await.map(|()| end)
        });
        offset = part.await?;
    }
    if offset != room { set_size(pool, id, offset).await } else { Ok(()) }
}

async fn set_size(pool: &Pool<Cluster>, id: &str, size: u64) -> Result<()> {
    let image = rbd::open(pool, ImageRef::Id(id), At::Head).await?;
    Ok(resize::resize(&image, size, true, &|_, _| ()).await?)
}

/// Copy an image or a snapshot to a new image, without its snapshots
#[derive(Debug, Args)]
pub struct CopyArgs {
    /// [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]
    source: String,
    /// [POOL/[NAMESPACE/]]IMAGE
    target: String,
    #[command(flatten)]
    shape: ShapeArgs,
}

/// Opens the source of a copy, and creates the empty target. Returns the source, and the target's pool and ID.
async fn begin_copy(
    s: &Session,
    from: &Name,
    to: &Name,
    shape: &ShapeArgs,
) -> Result<(Opened, Pool<Cluster>, String)> {
    let (image, pool) = (s.open(from).await?, s.pool_of(to).await?);
    // A source that cannot be read must not leave a target behind.
    Source::open(&image).await.with_context(|| from.to_string())?;
    let options = shape.options(s, &pool, image.size, Some(&image)).await?;
    let id = create(&pool, &to.image, &options).await.with_context(|| to.to_string())?;
    Ok((image, pool, id))
}

pub async fn copy(s: &Session, args: CopyArgs) -> Result<()> {
    let (from, to) = (s.place.parse(&args.source)?, s.place.parse(&args.target)?);
    let (image, pool, id) = begin_copy(s, &from, &to, &args.shape).await?;
    let progress = s.progress("copying");
    let copied = with_disk(&pool, ImageRef::Name(&to.image), async |disk: &Disk<Cluster>| {
        let (mut source, mut target) = (Source::open(&image).await?, Target::new(disk, 0));
        let mut result = Ok(());
        while result.is_ok() {
            let Some(data) = source.next().await.transpose() else { break };
            result = match data {
                Ok(data) => target.write(data).await,
                Err(error) => Err(error),
            };
            progress(target.offset, image.size);
        }
        let finished = target.finish().await;
        result.and(finished)?;
        // Metadata come last, because they may limit the rate of writes.
        let metadata = header::set_metadata(&parent::inherited_metadata(&image).await?);
        anyhow::Ok(pool.write(&rbd::image::header_object(&id), vec![metadata]).await?)
    })
    .await;
    if copied.is_err() {
        let _ = rbd::trash::remove_image(&pool, &to.image, &|_, _| ()).await;
    }
    copied.with_context(|| format!("cp {from} {to}"))
}

#[derive(Debug, Subcommand)]
pub enum DeepCommand {
    /// Copy an image with its snapshots and metadata; the copy of a clone has no parent
    #[command(visible_alias = "copy")]
    Cp {
        /// [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]; with a snapshot, later changes are left out
        source: String,
        /// [POOL/[NAMESPACE/]]IMAGE
        target: String,
        /// Accepted for compatibility with Ceph's rbd; the copy is always flattened
        #[arg(long)]
        flatten: bool,
        #[command(flatten)]
        shape: ShapeArgs,
    },
}

pub async fn deep(s: &Session, command: DeepCommand) -> Result<()> {
    let DeepCommand::Cp { source, target, shape, .. } = command;
    let (from, to) = (s.place.parse(&source)?, s.place.without_snapshot(Some(&target))?);
    let (image, pool, id) = begin_copy(s, &from, &to, &shape).await?;
    let copied = rbd::copy::deep(&image, &pool, &id, &s.progress("copying")).await;
    copied.with_context(|| format!("deep cp {from} {to}, which is left unfinished"))
}
