//! A migration keeps all states of an image and of its clone, wherever its commands or its guest
//! are killed.
//!
//! The image may be a clone itself, has snapshots of several sizes, and gets another layout. A
//! guest writes, discards and takes snapshots meanwhile. Each attempt of either has a client of its
//! own.

use super::Checked;
use super::client::Client;
use super::host::Host;
use super::interruptible::Interruptible;
use bytes::Bytes;
use futures_util::future::try_join;
use rbd::calls::directory::Source;
use rbd::diff::{Change, Diff};
use rbd::image::Stripe;
use rbd::io::{Disk, IoError, with_disk};
use rbd::migration::{self, MigrationError, Step, Target};
use rbd::parent::{self, Format};
use rbd::{At, Error, Image, ImageRef, Pool, create, resize, snapshot, trash};
use std::cell::{Cell, RefCell};
use std::time::Duration;
use types::errno::{EBLOCKLISTED, EBUSY, ENOENT, ESTALE, ETIMEDOUT};

const BASE: &str = "migrant's parent";
const DISK: &str = "migrant";
const TOP: &str = "migrant's clone";
const SECTOR: usize = 512;
const SIZE: usize = 32 << 10;
const SNAPSHOTS_MAX: usize = 5;
const REST: Duration = Duration::from_millis(300);
/// Each attempt may make this many more writes than the last.
const MORE_WRITES: u64 = 12;

struct Story<'a> {
    host: &'a Host,
    head: RefCell<Vec<u8>>,
    /// Names and contents, the oldest first. The first has the clone.
    snapshots: RefCell<Vec<(String, Vec<u8>)>>,
    /// The change that the guest has begun, and has to repeat after a failure.
    unfinished: Cell<Option<Edit>>,
    is_guest_wanted: Cell<bool>,
    /// An abort refuses to remove the snapshots that only the target has.
    will_abort: bool,
}

/// A range that gets one byte. Zeros are a discard.
#[derive(Clone, Copy)]
struct Edit {
    offset: usize,
    len: usize,
    byte: u8,
}

pub async fn run(host: &Host) -> Checked {
    let client = Client::connect(host, "").await?;
    let pool = &Interruptible::pool_of(&client);
    let story = Story {
        host,
        head: RefCell::new(vec![0; SIZE]),
        snapshots: RefCell::default(),
        unfinished: Cell::new(None),
        is_guest_wanted: Cell::new(true),
        will_abort: host.once_in(3),
    };
    story.begin(pool).await?;

    let (options, flatten) = (story.draw_options(), host.once_in(3));
    let operate = async {
        let prepare = async |pool: &Pool<Interruptible>| {
            let target = Target { pool, name: DISK, options: &options, flatten };
            migration::prepare(pool, DISK, target).await
        };
        story.repeat(pool, prepare).await?;
        if !story.will_abort || host.once_in(2) {
            story.take(pool, Step::Execute).await?;
        }
        if !story.will_abort {
            story.take(pool, Step::Commit).await?;
        }
        story.is_guest_wanted.set(false);
        Ok(())
    };
    try_join(operate, story.run_guest()).await?;
    if story.will_abort {
        story.take(pool, Step::Abort).await?;
    }

    host.waits_for("the last check of a migration");
    story.check_snapshots(pool).await?;
    let head = story.head.borrow().clone();
    ensure!(export(pool, DISK, At::Head).await? == head, "the migrated image has other data");
    let is_left = trash::list(pool).await?.iter().any(|(_, it)| it.source == Source::Migration);
    ensure!(!is_left, "the source of a migration stays in the trash");
    Ok(())
}

impl Story<'_> {
    fn draw_options(&self) -> create::Options {
        let stripe = self.host.once_in(4).then_some(Stripe { unit: 1024, count: 3 });
        let order = self.host.within(12..15) as u8;
        create::Options { order, stripe, ..create::Options::new(SIZE as u64) }
    }

    async fn begin(&self, pool: &Pool<Interruptible>) -> Checked {
        self.host.waits_for("an image to migrate");
        if self.host.once_in(2) {
            create::create(pool, BASE, &self.draw_options()).await?;
            self.edit_twice(pool, BASE).await?;
            snapshot::create(&open(pool, BASE, At::Head).await?, "origin").await?;
            let origin = open(pool, BASE, At::Snapshot("origin")).await?;
            parent::clone_as(&origin, pool, DISK, &self.draw_options(), Format::V2).await?;
        } else {
            create::create(pool, DISK, &self.draw_options()).await?;
        }

        for number in 0..self.host.within(0..4) {
            self.edit_twice(pool, DISK).await?;
            let name = format!("before {number}");
            snapshot::create(&open(pool, DISK, At::Head).await?, &name).await?;
            self.snapshots.borrow_mut().push((name, self.head.borrow().clone()));
            if self.host.once_in(3) {
                let size = self.host.within(8..SIZE as u64 / 512) * 512;
                resize::resize(&open(pool, DISK, At::Head).await?, size, true, &|_, _| ()).await?;
                self.head.borrow_mut().resize(size as usize, 0);
            }
        }
        if !self.snapshots.borrow().is_empty() {
            let origin = open(pool, DISK, At::Snapshot("before 0")).await?;
            parent::clone_as(&origin, pool, TOP, &self.draw_options(), Format::V2).await?;
        }
        self.edit_twice(pool, DISK).await
    }

    async fn edit_twice(&self, pool: &Pool<Interruptible>, name: &str) -> Checked {
        let edit = async |disk: &Disk<_>| self.edit(disk).await.and(self.edit(disk).await);
        Ok(with_disk(pool, ImageRef::Name(name), edit).await?)
    }

    async fn edit(&self, disk: &Disk<Interruptible>) -> Result<(), IoError> {
        let edit = self.unfinished.get().unwrap_or_else(|| {
            let sectors = self.head.borrow().len() / SECTOR;
            let first = self.host.index(sectors) & !(7 * self.host.index(2));
            let count = 1 + self.host.index((sectors - first).min(24));
            let byte = if self.host.once_in(3) { 0 } else { self.host.within(1..256) as u8 };
            Edit { offset: first * SECTOR, len: count * SECTOR, byte }
        });
        self.unfinished.set(Some(edit));

        let Edit { offset, len, byte } = edit;
        match byte {
            0 => disk.discard(offset as u64, len as u64).await?,
            _ => disk.write(offset as u64, vec![byte; len].into()).await?,
        }
        self.head.borrow_mut()[offset..offset + len].fill(byte);
        self.unfinished.set(None);
        Ok(())
    }

    /// A guest is started again when it is killed or fenced, or finds the image between two names.
    async fn run_guest(&self) -> Checked {
        while self.is_guest_wanted.get() || self.unfinished.get().is_some() {
            let client = Client::connect(self.host, "").await?;
            let pool = Interruptible::pool_of(&client);
            pool.cluster.writes_left.set(self.host.once_in(2).then(|| self.host.within(1..40)));
            let live = async |disk: &Disk<_>| self.use_disk(&client, disk).await;
            match with_disk(&pool, ImageRef::Name(DISK), live).await {
                Err(stop) if matches!(stop.errno, Some(ETIMEDOUT | EBLOCKLISTED | ENOENT)) => {}
                ended => ended?,
            }
            client.rest(REST).await;
        }
        Ok(())
    }

    async fn use_disk(&self, client: &Client<'_>, disk: &Disk<Interruptible>) -> Checked {
        loop {
            self.edit(disk).await?;
            let head = self.head.borrow().clone();
            ensure!(disk.read(0, head.len() as u64).await? == head, "a guest reads other data");
            if !self.is_guest_wanted.get() {
                return Ok(());
            }

            let count = self.snapshots.borrow().len();
            if !self.will_abort && (1..SNAPSHOTS_MAX).contains(&count) && self.host.once_in(6) {
                let name = format!("during {}", self.host.within(0..u64::MAX));
                match snapshot::create_on(disk, &name).await {
                    Err(refused) if refused.errno() == -EBUSY => {}
                    taken => self.snapshots.borrow_mut().push(taken.map(|()| (name, head))?),
                }
            }
            client.rest(REST).await;
        }
    }

    async fn take(&self, pool: &Pool<Interruptible>, step: Step) -> Checked {
        self.repeat(pool, async |pool| migration::proceed(pool, DISK, step, &|_, _| ()).await).await
    }

    /// Kills a command at ever later writes until it succeeds, and checks what each attempt leaves.
    async fn repeat(
        &self,
        checker: &Pool<Interruptible>,
        command: impl AsyncFn(&Pool<Interruptible>) -> Result<(), Error>,
    ) -> Checked {
        for attempt in 1.. {
            self.host.waits_for("a step of a migration");
            let client = Client::connect(self.host, "").await?;
            let pool = Interruptible::pool_of(&client);
            pool.cluster.writes_left.set(Some(self.host.within(1..attempt * MORE_WRITES)));
            let result = command(&pool).await;

            match self.check_snapshots(checker).await {
                // The image is between two names.
                Err(stop) if stop.errno == Some(ENOENT) && result.is_err() => {}
                checked => checked?,
            }
            match result {
                Err(Error::Migration(MigrationError::NotMigrating)) if attempt > 1 => break,
                // The guest was killed while it tried the target's pool.
                Err(Error::Migration(MigrationError::Denied { failure, .. }))
                    if failure.errno() == -ETIMEDOUT => {}
                // The guest may be silent, and may have taken a snapshot or fenced the command.
                Err(it) if matches!(-it.errno(), ETIMEDOUT | EBUSY | ESTALE | EBLOCKLISTED) => {}
                ended => return Ok(ended?),
            }
            client.rest(REST).await;
        }
        Ok(())
    }

    /// Checks the clone, and restores each snapshot from the one before it and their diff.
    async fn check_snapshots(&self, pool: &Pool<Interruptible>) -> Checked {
        let snapshots = self.snapshots.borrow().clone();
        let (mut from, mut restored) = (None, Vec::new());
        for (name, data) in &snapshots {
            let image = &open(pool, DISK, At::Snapshot(name)).await?;
            restored.resize(data.len(), 0);
            let apply = |Change { offset, len, .. }, bytes: Option<Bytes>| {
                let range = &mut restored[offset as usize..][..len as usize];
                range.copy_from_slice(&bytes.unwrap_or_else(|| vec![0; len as usize].into()));
                Ok::<_, IoError>(())
            };
            Diff { image, from, whole_objects: false }.read(&|_, _| (), apply).await?;
            ensure!(restored == *data, "the backup of the snapshot {name} has other data");
            ensure!(export(pool, DISK, At::Snapshot(name)).await? == data, "{name} has other data");
            from = Some(image.at);
        }
        if let Some((_, data)) = snapshots.first() {
            ensure!(export(pool, TOP, At::Head).await? == data, "the clone has other data");
        }
        Ok(())
    }
}

async fn open(
    pool: &Pool<Interruptible>,
    name: &str,
    at: At<'_>,
) -> Result<Image<Interruptible>, Error> {
    Ok(rbd::open(pool, ImageRef::Name(name), at).await?)
}

async fn export(pool: &Pool<Interruptible>, name: &str, at: At<'_>) -> Checked<Bytes> {
    let disk = Disk::open_read_only(pool, ImageRef::Name(name), at).await?;
    Ok(disk.read(0, disk.size().await?).await?)
}
