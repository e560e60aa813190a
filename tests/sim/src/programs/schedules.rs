//! A schedule's snapshots of a group show one moment, and it removes exactly those that have
//! expired, wherever its client was killed.
//!
//! A guest writes each number to the first image and then to the second. Each round is begun by a
//! client that dies at a random request, and finished by another. The second image also has a
//! schedule of its own.

use super::client::Client;
use super::host::Host;
use super::{Checked, Stop};
use futures_util::future::{Either, join, pending, select};
use objecter::embedded::EmbeddedClient;
use objecter::{Completion, Failure, Heard, Request, WatchId};
use rbd::calls::snapshots::Kind;
use rbd::group::{self, Group};
use rbd::io::{Disk, with_disk};
use rbd::schedule::{self, Round, Rule};
use rbd::{At, Cluster, Error, ImageRef, Pool, create};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use types::errno::{EBLOCKLISTED, ETIMEDOUT};
use types::{Epoch, Instant, UTime};

const GROUP: &str = "scheduled";
const IMAGES: [&str; 2] = ["scheduled log", "scheduled data"];
/// A user's snapshot, whose name looks like those of the schedule.
const OWN: &str = "minute 0 of a user";
const KEEP: u32 = 2;
const RULES: [Rule; 1] = [Rule { interval: 1, start: 0, keep: KEEP }];
/// More than a round sends.
const REQUESTS_MAX: u64 = 220;
/// How often the guest and the killer look at the scheduler.
const POLL: Duration = Duration::from_millis(20);

pub async fn run(host: &Host) -> Checked {
    let client = Client::connect(host, "").await?;
    let group = group::create(&client.pool, GROUP).await?;
    let mut ids = Vec::new();
    for name in IMAGES {
        let options = create::Options { order: 12, ..create::Options::new(4096) };
        ids.push(create::create(&client.pool, name, &options).await?);
        let image = rbd::open(&client.pool, ImageRef::Name(name), At::Head).await;
        group.add(&image.map_err(Error::from)?).await?;
    }
    let own = async |pool: &Pool<Mortal>| match group::open(pool, GROUP)
        .await?
        .create_snapshot(OWN)
        .await
    {
        Err(Error::SnapshotExists) => Ok(()),
        result => result,
    };
    let (busy, is_over) = (Rc::default(), Cell::new(false));
    while !attempt(host, u64::MAX, &busy, own).await? {}

    let rounds = async {
        for minute in (1..).take_while(|minute| *minute == 1 || host.has_time()) {
            host.waits_for("a round");
            let name = &format!("minute {minute}");
            let round = Round { rules: &RULES, now: minute * 60, name };
            let work = async |pool: &Pool<Mortal>| {
                schedule::run_on_group(&group::open(pool, GROUP).await?, round).await?;
                schedule::run_on_image(pool, &ids[1], round).await
            };
            attempt(host, host.within(1..REQUESTS_MAX), &busy, work).await?;
            while !attempt(host, u64::MAX, &busy, work).await? {}
            check(&group, minute).await?;
        }
        Ok(())
    };
    let rounds = async { (rounds.await, is_over.set(true)).0 };
    let (checked, written): (Checked, _) = join(rounds, run_guest(host, &busy, &is_over)).await;
    checked.and(written)
}

/// Runs `work` in a new client, which dies when it has sent `requests`. Returns whether it ended.
async fn attempt(
    host: &Host,
    requests: u64,
    busy: &Rc<Cell<bool>>,
    work: impl AsyncFnOnce(&Pool<Mortal>) -> Result<(), Error>,
) -> Checked<bool> {
    let client = Client::connect(host, "").await?;
    let (cluster, left) = (client.pool.cluster.clone(), Rc::new(Cell::new(requests)));
    let mortal = Mortal { client: cluster, left: left.clone(), busy: busy.clone() };
    let death = async {
        while left.get() > 0 {
            client.pool.cluster.sleep(POLL).await;
        }
    };
    match select(pin!(work(&Pool::new(mortal, client.pool.id, ""))), pin!(death)).await {
        Either::Left((result, _)) => has_ended(result.map_err(Stop::from)),
        Either::Right(_) => Ok(false),
    }
}

/// A partition lets others break a client's lock, and keeps a guest from confirming its pause.
fn has_ended(result: Checked) -> Checked<bool> {
    match result {
        Err(Stop { errno: Some(EBLOCKLISTED | ETIMEDOUT), .. }) => Ok(false),
        result => result.map(|()| true),
    }
}

/// Writes while the scheduler is `busy`, and restarts if it is blocklisted.
async fn run_guest(host: &Host, busy: &Cell<bool>, is_over: &Cell<bool>) -> Checked {
    let number = Cell::new(1u64);
    while !is_over.get() {
        let client = Client::connect(host, "").await?;
        let write = async |disks: [&Disk<EmbeddedClient>; 2]| {
            while !is_over.get() {
                if !busy.take() {
                    client.pool.cluster.sleep(POLL).await;
                    continue;
                }
                for disk in disks {
                    disk.write(0, number.get().to_le_bytes().to_vec().into()).await?;
                }
                number.update(|number| number + 1);
            }
            Checked::Ok(())
        };
        let (pool, [first, second]) = (&client.pool, IMAGES.map(ImageRef::Name));
        let both = async |first: &Disk<EmbeddedClient>| {
            with_disk(pool, second, async |second: &Disk<_>| write([first, second]).await).await
        };
        has_ended(with_disk(pool, first, both).await)?;
    }
    Ok(())
}

/// Checks what the round of `minute` has left.
async fn check(group: &Group<EmbeddedClient>, minute: u32) -> Checked {
    let kept = (1..=minute).skip(minute.saturating_sub(KEEP) as usize);
    let kept = Vec::from_iter(kept.map(|minute| format!("minute {minute}")));
    // A snapshot that replaces an unfinished one has a suffix.
    let stem = |name: &str| name.split('.').next().unwrap_or_default().to_owned();
    let all = group.snapshots().await?;
    let names = Vec::from_iter(all.records.iter().map(|record| stem(&record.name)));
    ensure!(names[0] == OWN && names[1..] == kept, "the group has {names:?} in minute {minute}");

    for record in &all.records {
        let mut numbers = Vec::new();
        for name in IMAGES {
            let parts = all.parts(record);
            let part = parts.iter().find(|(image, _)| image.name == name);
            let Some((image, info)) = part.filter(|_| all.is_complete(record)) else {
                return Err(Stop::violation(format!("{} is incomplete", record.name)));
            };
            let disk =
                Disk::open_read_only(&image.pool, ImageRef::Name(name), At::SnapshotId(info.id));
            let data = disk.await?.read(0, 8).await?;
            numbers.push(u64::from_le_bytes(data[..].try_into().expect("it has read 8 bytes")));
        }
        let is_one_moment = matches!(numbers[0].checked_sub(numbers[1]), Some(0 | 1));
        ensure!(is_one_moment, "{} has the numbers {numbers:?}", record.name);
    }

    for (image, _) in all.parts(&all.records[0]) {
        let infos = image.snapshots.iter().rev().map(|snapshot| &snapshot.info);
        let (own, parts): (Vec<_>, Vec<_>) = infos.partition(|info| info.kind == Kind::User);
        ensure!(parts.len() == names.len(), "{} has {parts:?} for {names:?}", image.name);
        let own = Vec::from_iter(own.iter().map(|info| stem(&info.name)));
        ensure!(image.name == IMAGES[0] || own == kept, "the image has {own:?} in minute {minute}");
    }
    Ok(())
}

/// A client that hears no reply to its last request, and sends none after it.
#[derive(Clone)]
struct Mortal {
    client: EmbeddedClient,
    left: Rc<Cell<u64>>,
    /// Set by each request.
    busy: Rc<Cell<bool>>,
}

impl Cluster for Mortal {
    async fn request(&self, request: Request) -> Result<Completion, Failure> {
        let Some(left) = self.left.get().checked_sub(1) else { return pending().await };
        self.left.set(left);
        self.busy.set(true);
        let reply = self.client.request(request).await;
        if self.left.get() == 0 { pending().await } else { reply }
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        self.client.heard(watch).await
    }

    async fn sleep(&self, time: Duration) {
        self.client.sleep(time).await
    }

    fn now(&self) -> UTime {
        self.client.now()
    }

    fn monotonic(&self) -> Instant {
        self.client.monotonic()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        self.client.reply_epoch()
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        self.client.with_image_watches(access);
    }

    fn random(&self) -> u64 {
        self.client.random()
    }
}
