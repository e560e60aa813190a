//! The object maps that our client leaves are right for rbd-mirror, wherever that client was killed.
//!
//! A guest writes to a thin image and discards, once in a burst that has objects marked ahead. After each round it takes a
//! snapshot. Beside the next round, a mirror with librbd's habits copies what the maps show as changed.

use super::Checked;
use super::client::Client;
use super::host::Host;
use super::interruptible::Interruptible;
use super::librbd::{self, Image};
use bytes::Bytes;
use futures_util::future::{join, join_all};
use rbd::io::{Disk, IoError, with_disk};
use rbd::{At, Error, ImageRef, Pool, create, snapshot};
use std::time::Duration;
use types::errno::ETIMEDOUT;

const NAME: &str = "mirrored";
const ORDER: u8 = 12;
/// The objects that are changed at random, and compared. Those of the burst follow them.
const OBJECTS: u64 = 12;
const BURST: u64 = 128;
const ROUNDS: u64 = 3;
/// The guest changes three objects at once, this often in each round.
const WAVES: u64 = 4;
/// More than a round sends after its burst, with the release of its lock.
const WRITES_MAX: u64 = 32;
/// Long enough for the end of a burst, and for look-ups after a crash.
const REST: Duration = Duration::from_secs(3);

/// The data of each object, which is empty for an absent one.
type Objects = Vec<Bytes>;

pub async fn run(host: &Host) -> Checked {
    let client = &Client::connect(host, "").await?;
    let pool = &Interruptible::pool_of(client);
    let size = (OBJECTS + BURST) << ORDER;
    create::create(pool, NAME, &create::Options { order: ORDER, ..create::Options::new(size) })
        .await?;
    let mut head = vec![Bytes::new(); OBJECTS as usize];
    let (mut mirror, bursts_in) = (head.clone(), host.within(0..2));
    for round in (0..ROUNDS).take_while(|round| *round == 0 || host.has_time()) {
        host.waits_for("the guest and the mirror");
        let (image, shown) = (&open(pool).await?, head.clone());
        let burst = if round == bursts_in { BURST } else { 0 };
        let (ran, replayed) =
            join(run_guest(client, image, burst, &mut head), replay(image, &mut mirror, &shown))
                .await;
        ran.and(replayed)?;
        host.waits_for("a snapshot");
        if let Some(replaced) = image.snapshots.get(1) {
            snapshot::remove(image, &replaced.info.name).await?;
        }
        snapshot::create(image, &format!("round {round}")).await?;
    }
    replay(&open(pool).await?, &mut mirror, &head).await
}

async fn open(pool: &Pool<Interruptible>) -> Result<Image, Error> {
    Ok(rbd::open(pool, ImageRef::Name(NAME), At::Head).await?)
}

async fn run_guest(client: &Client<'_>, image: &Image, burst: u64, head: &mut Objects) -> Checked {
    let (host, writes_left) = (client.host, &image.pool.cluster.writes_left);
    let work = async |disk: &Disk<Interruptible>| {
        let writes = (OBJECTS..OBJECTS + burst).map(|it| disk.write(it << ORDER, "x".into()));
        join_all(writes).await.into_iter().collect::<Result<(), IoError>>()?;
        writes_left.set(Some(host.within(1..WRITES_MAX)));
        for _ in (0..WAVES).take_while(|_| writes_left.get() != Some(0)) {
            let first = host.index(head.len() - 2);
            let objects = (first as u64..).zip(&mut head[first..first + 3]);
            let changes = objects.map(|(object, data)| change(host, (disk, image), object, data));
            join_all(changes).await.into_iter().collect::<Checked>()?;
            if host.once_in(3) {
                client.rest(REST).await;
            }
        }
        Checked::Ok(())
    };
    let result = with_disk(&image.pool, ImageRef::Id(&image.id), work).await;
    writes_left.set(None);
    result
}

/// Writes or discards an object that has `data`.
async fn change(
    host: &Host,
    (disk, image): (&Disk<Interruptible>, &Image),
    object: u64,
    data: &mut Bytes,
) -> Checked {
    let new = Bytes::from_iter((!host.once_in(3)).then(|| host.within(1..256) as u8));
    let result = match new.is_empty() {
        true => disk.discard(object << ORDER, 1 << ORDER).await,
        false => disk.write(object << ORDER, new.clone()).await,
    };
    *data = match result {
        Err(error) if error.errno() == -ETIMEDOUT => librbd::read(image, image.at, object).await?,
        result => result.map(|()| new)?,
    };
    Ok(())
}

/// Brings `mirror` from the snapshot before the newest one to the newest, which must have `shown`.
async fn replay(image: &Image, mirror: &mut Objects, shown: &Objects) -> Checked {
    if let Some(newest) = image.snapshots.first() {
        librbd::replay(image, newest.info.id, mirror).await?;
    }
    ensure!(mirror == shown, "the mirror has {mirror:?} in place of {shown:?}");
    Ok(())
}
