//! One job of the loads of guests: its images, and its requests to the newest of them.

use crate::content::OBJECT_BYTES;
use crate::options::LoadArgs;
use crate::tally::{Measured, Tally};
use anyhow::Result;
use bytes::Bytes;
use client::LocalCluster;
use futures_util::future::{join, join_all};
use messenger::messages::Op;
use rbd::calls::directory::{DIRECTORY, INFO, TRASH};
use rbd::create::{Options, create};
use rbd::io::{Disk, with_disk};
use rbd::parent::{Format, clone_as};
use rbd::{At, Cluster, Image, ImageRef, Pool, snapshot};
use runtime::clock::Clock;
use std::cell::RefCell;
use std::time::Duration;
use types::Xorshift;

pub const DEPTH: usize = 32;
const THIN_BYTES: u64 = 1 << 40;
/// The number of snapshots that are taken during a load.
const SNAPSHOTS: u32 = 6;
/// The snapshot from which an image is cloned.
const BASE: &str = "base";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    ThinWrite,
    /// The baseline of the next two.
    Read,
    CloneRead,
    ChainRead,
    CloneWrite,
    SnapshotWrite,
}

pub const LOADS: [Load; 6] = [
    Load::ThinWrite,
    Load::Read,
    Load::CloneRead,
    Load::ChainRead,
    Load::CloneWrite,
    Load::SnapshotWrite,
];

impl Load {
    pub fn title(self) -> &'static str {
        match self {
            Self::ThinWrite => "4 KiB first writes to a thin image of 1 TiB",
            Self::Read => "4 KiB random reads of an image without a parent",
            Self::CloneRead => "4 KiB random reads of a new clone",
            Self::ChainRead => "4 KiB random reads through eight clones",
            Self::CloneWrite => "64 KiB sequential writes to a new clone",
            Self::SnapshotWrite => "4 KiB random writes while snapshots are taken",
        }
    }

    pub fn block_bytes(self) -> u64 {
        if self == Self::CloneWrite { 64 << 10 } else { 4 << 10 }
    }

    pub fn is_read(self) -> bool {
        matches!(self, Self::Read | Self::CloneRead | Self::ChainRead)
    }

    /// The layer of the measured image. Layer 0 has no parent, and each other one is a clone of the one before.
    fn top(self) -> usize {
        match self {
            Self::ThinWrite | Self::Read | Self::SnapshotWrite => 0,
            Self::CloneRead | Self::CloneWrite => 1,
            Self::ChainRead => 8,
        }
    }

    /// The offsets of the requests. First writes end before most of them would find their object written.
    fn offsets(self, image_bytes: u64, mut random: Xorshift) -> impl Iterator<Item = u64> {
        let block = self.block_bytes();
        let blocks = image_bytes / block;
        let count = match self {
            Self::ThinWrite => blocks.min(THIN_BYTES / OBJECT_BYTES / 4),
            Self::CloneWrite => blocks,
            _ => u64::MAX,
        };
        (0..count).map(move |index| match self {
            Self::ThinWrite => random.draw() % (THIN_BYTES / block) * block,
            Self::CloneWrite => index * block,
            _ => random.draw() % blocks * block,
        })
    }
}

pub struct Job {
    pub pool: Pool<LocalCluster>,
    /// The stem of its images' names.
    pub name: String,
    /// The size of a filled image, and the most that is written to a thin one.
    pub image_bytes: u64,
}

impl Job {
    /// Fails if the key or the pool allows no images.
    pub async fn probe(&self) -> Result<()> {
        create(&self.pool, &self.layer(0), &Options::new(OBJECT_BYTES)).await?;
        self.remove(0).await
    }

    pub async fn create_images(&self, load: Load) -> Result<()> {
        let is_thin = load == Load::ThinWrite;
        let options = Options::new(if is_thin { THIN_BYTES } else { self.image_bytes });
        create(&self.pool, &self.layer(0), &options).await?;
        if !is_thin {
            self.fill().await?;
        }
        for layer in 0..load.top() {
            snapshot::create(&self.open(layer, At::Head).await?, BASE).await?;
            let parent = self.open(layer, At::Snapshot(BASE)).await?;
            clone_as(&parent, &self.pool, &self.layer(layer + 1), &options, Format::V2).await?;
        }
        Ok(())
    }

    pub async fn measure(&self, load: Load, options: &LoadArgs) -> Result<Measured> {
        let work = async |disk: &Disk<LocalCluster>| {
            // A running guest has the lock, and with it the object map.
            disk.locked(async |_| anyhow::Ok(())).await?;
            let requests = self.send_requests(disk, load, options);
            if load != Load::SnapshotWrite {
                return requests.await;
            }
            let (measured, rotated) =
                join(requests, self.rotate_snapshots(options.duration())).await;
            rotated.and(measured)
        };
        with_disk(&self.pool, ImageRef::Name(&self.layer(load.top())), work).await
    }

    pub async fn remove_images(&self, load: Load) -> Result<()> {
        for layer in (0..=load.top()).rev() {
            self.remove(layer).await?;
        }
        Ok(())
    }

    /// Removes the objects that all images of a pool share, unless they list an image of another client.
    pub async fn remove_directories(&self) -> Result<()> {
        for object in [DIRECTORY, TRASH, INFO] {
            let keys = rbd::found(self.pool.read(object, vec![Op::omap_get_keys(b"", 1)]).await)?;
            // The reply begins with the number of keys.
            if keys.is_some_and(|reply| reply.output(0).to_bytes().starts_with(&[0; 4])) {
                rbd::found(self.pool.remove(object).await)?;
            }
        }
        Ok(())
    }

    async fn fill(&self) -> Result<()> {
        let data = self.random_data(OBJECT_BYTES);
        let fill = async |disk: &Disk<LocalCluster>| {
            for offset in (0..self.image_bytes).step_by(data.len()) {
                disk.write(offset, data.clone()).await?;
            }
            Ok(())
        };
        with_disk(&self.pool, ImageRef::Name(&self.layer(0)), fill).await
    }

    async fn send_requests(
        &self,
        disk: &Disk<LocalCluster>,
        load: Load,
        options: &LoadArgs,
    ) -> Result<Measured> {
        let data = self.random_data(options.bs);
        let offsets = RefCell::new(load.offsets(self.image_bytes, self.random()));
        let (clock, tally) = (Clock::new(), RefCell::new(Tally::new(options.interval())));
        tally.borrow_mut().begin(clock.mono());
        let end = clock.mono() + options.duration();
        let next = || offsets.borrow_mut().next().filter(|_| clock.mono() < end);
        let send = async || {
            while let Some(offset) = next() {
                let begun = clock.mono();
                match load.is_read() {
                    true => _ = disk.read(offset, options.bs).await?,
                    false => disk.write(offset, data.clone()).await?,
                }
                let (now, mut tally) = (clock.mono(), tally.borrow_mut());
                tally.record(now, begun, load.is_read());
                tally.tick(now);
            }
            Ok(())
        };
        // All are awaited also after an error, because a write in flight holds the lock.
        join_all((0..options.depth).map(|_| send())).await.into_iter().collect::<Result<()>>()?;
        let mut tally = tally.into_inner();
        tally.end(clock.mono());
        Ok(tally.measured().clone())
    }

    /// Takes snapshots as a backup schedule does: each replaces the one before.
    async fn rotate_snapshots(&self, duration: Duration) -> Result<()> {
        let begun = tokio::time::Instant::now();
        for number in (0..SNAPSHOTS).take_while(|_| begun.elapsed() < duration) {
            tokio::time::sleep_until(begun + duration * number / SNAPSHOTS).await;
            let image = self.open(0, At::Head).await?;
            snapshot::create(&image, &number.to_string()).await?;
            if let Some(previous) = number.checked_sub(1) {
                snapshot::remove(&image, &previous.to_string()).await?;
            }
        }
        Ok(())
    }

    async fn remove(&self, layer: usize) -> Result<()> {
        snapshot::purge(&mut self.open(layer, At::Head).await?, &|_, _| ()).await?;
        Ok(rbd::trash::remove_image(&self.pool, &self.layer(layer), &|_, _| ()).await?)
    }

    async fn open(&self, layer: usize, at: At<'_>) -> Result<Image<LocalCluster>> {
        Ok(rbd::open(&self.pool, ImageRef::Name(&self.layer(layer)), at).await?)
    }

    fn layer(&self, layer: usize) -> String {
        format!("{}.{layer}", self.name)
    }

    fn random(&self) -> Xorshift {
        Xorshift::new(self.pool.cluster.random() | 1)
    }

    fn random_data(&self, bytes: u64) -> Bytes {
        let mut random = self.random();
        (0..bytes / 8).flat_map(|_| random.draw().to_le_bytes()).collect()
    }
}
