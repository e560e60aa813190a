//! An interrupted operation on an image loses no data, and its repetition finishes it.
//!
//! The program takes a snapshot, clones it, removes it, and flattens and renames the clone. The images have no exclusive
//! lock, for which each repetition would wait.

use super::Checked;
use super::client::Client;
use super::host::Host;
use super::interruptible::Interruptible;
use rbd::io::{Disk, with_disk};
use rbd::parent::{self, Format};
use rbd::{At, Error, Image, ImageRef, OpenError, Pool};
use rbd::{create, features, snapshot, trash};
use types::errno::ETIMEDOUT;

const PARENT: &str = "parent";
const SNAPSHOT: &str = "snapshot";
const CLONE: &str = "clone";
const RENAMED: &str = "renamed";
const DATA: &str = "of the snapshot";

pub async fn run(host: &Host) -> Checked {
    let client = Client::connect(host, "").await?;
    let pool = &Interruptible::pool_of(&client);
    let options = create::Options { features: features::LAYERING, ..create::Options::new(4096) };
    create::create(pool, PARENT, &options).await?;
    write(pool, DATA).await?;

    host.waits_for("a snapshot");
    let take = async || snapshot::create(&open(pool, PARENT).await?, SNAPSHOT).await.map(drop);
    repeat(pool, take, Error::SnapshotExists).await?;
    write(pool, "of the head").await?;

    host.waits_for("a clone");
    let source = rbd::open(pool, ImageRef::Name(PARENT), At::Snapshot(SNAPSHOT)).await;
    parent::clone_as(&source.map_err(Error::from)?, pool, CLONE, &options, Format::V2).await?;
    check_data(pool, CLONE).await?;
    let remove = async || snapshot::remove(&open(pool, PARENT).await?, SNAPSHOT).await;
    repeat(pool, remove, OpenError::NoSuchSnapshot.into()).await?;

    host.waits_for("a flatten");
    let flatten = async || parent::flatten(&open(pool, CLONE).await?, &|_, _| ()).await;
    repeat(pool, flatten, Error::NoParent).await?;

    host.waits_for("a rename");
    let rename = async || trash::rename(pool, CLONE, RENAMED).await;
    repeat(pool, rename, OpenError::NoSuchImage.into()).await?;
    check_data(pool, RENAMED).await
}

/// Interrupts `operation` at ever later writes until it succeeds, or until the error `done` shows that it has.
async fn repeat(
    pool: &Pool<Interruptible>,
    operation: impl AsyncFn() -> Result<(), Error>,
    done: Error,
) -> Checked {
    let mut writes = 1;
    loop {
        pool.cluster.writes_left.set(Some(writes));
        let result = operation().await;
        pool.cluster.writes_left.set(None);
        match result {
            Err(error) if error == done && writes > 1 => return Ok(()),
            Err(error) if error.errno() == -ETIMEDOUT => writes += 1,
            result => return Ok(result?),
        }
    }
}

async fn open(pool: &Pool<Interruptible>, name: &str) -> Result<Image<Interruptible>, OpenError> {
    rbd::open(pool, ImageRef::Name(name), At::Head).await
}

async fn write(pool: &Pool<Interruptible>, data: &'static str) -> Checked {
    Ok(with_disk(pool, ImageRef::Name(PARENT), async |disk| disk.write(0, data.into()).await)
        .await?)
}

async fn check_data(pool: &Pool<Interruptible>, name: &str) -> Checked {
    let disk = Disk::open_read_only(pool, ImageRef::Name(name), At::Head).await?;
    let data = disk.read(0, DATA.len() as _).await?;
    ensure!(data == DATA, "the image {name} holds {data:?}");
    Ok(())
}
