//! Every backup of an image restores exactly, whichever client has changed the image and wherever that was killed.
//!
//! The image is the middle of a chain of three. Our client and one that behaves as librbd (`librbd.rs`) change it in turns,
//! and nothing repairs what an interrupted write leaves. Later it is flattened, and the base drops its snapshot and is
//! overwritten. A guest has the top of the chain open all the time. Each shortcut is compared with a model of the bytes.

use super::Checked;
use super::client::Client;
use super::host::Host;
use super::interruptible::Interruptible;
use super::librbd::{self, Image};
use bytes::Bytes;
use futures_util::future::{join, try_join_all};
use messenger::messages::Op;
use objecter::{Completion, Request};
use rbd::diff::{Change, Diff, Status};
use rbd::io::{Disk, IoError, with_disk};
use rbd::parent::{self, Format};
use rbd::{At, Cluster, Error, ImageRef, Pool, copy, create, snapshot};
use serde_json::{Value, json};
use std::time::Duration;
use types::SnapId;
use types::errno::ETIMEDOUT;

const BASE: &str = "base";
const MIDDLE: &str = "middle";
const TOP: &str = "top";
const COPY: &str = "copy";
/// The snapshot of each parent from which its clone is made.
const ORIGIN: &str = "origin";
const ORDER: u8 = 12;
const OBJECT: usize = 1 << ORDER;
const OBJECTS: usize = 4;
const SIZE: usize = OBJECTS * OBJECT;
const STEPS: u64 = 6;
/// These run even after the chaos has ended.
const STEPS_MIN: u64 = 3;
const SNAPSHOTS_MAX: usize = 4;
/// More than our client sends for a first write under snapshots, with its lock.
const WRITES_MAX: u64 = 16;
const REST: Duration = Duration::from_millis(500);
const TRIM_POLLS_MAX: usize = 15;

/// A snapshot or the head of the middle image, and the bytes that it must show.
#[derive(Clone)]
struct State {
    id: SnapId,
    name: String,
    data: Vec<u8>,
}

struct Story<'a> {
    client: &'a Client<'a>,
    pool: Pool<Interruptible>,
    /// The oldest first.
    snapshots: Vec<State>,
    head: Vec<u8>,
}

pub async fn run(host: &Host) -> Checked {
    let client = &Client::connect(host, "").await?;
    let mut story = Story::begin(client).await?;
    let mut shown = story.head.clone();
    let flatten_at = host.within(STEPS_MIN - 1..STEPS - 1);
    let run_guest = async |guest: &Disk<Interruptible>| {
        for step in (0..STEPS).take_while(|step| *step < STEPS_MIN || host.has_time()) {
            if step == flatten_at {
                story.drop_base().await?;
            } else {
                story.step(step).await?;
            }
            host.waits_for("the guest");
            if host.once_in(4) {
                let (offset, data) = story.draw_write();
                guest.write(offset as u64, data.clone()).await?;
                shown = written(&shown, offset, &data);
            }
            ensure!(guest.read(0, SIZE as u64).await? == shown, "the guest reads other data");
            client.rest(REST).await;
        }
        Checked::Ok(())
    };
    with_disk(&Interruptible::pool_of(client), ImageRef::Name(TOP), run_guest).await?;
    ensure!(story.export(TOP, At::Head).await? == shown, "the guest's image keeps other data");
    story.check(&story.states()).await?;
    story.check_deep_copy().await
}

fn options() -> create::Options {
    create::Options { order: ORDER, ..create::Options::new(SIZE as u64) }
}

fn written(before: &[u8], offset: usize, data: &[u8]) -> Vec<u8> {
    [&before[..offset], data, &before[offset + data.len()..]].concat()
}

impl<'a> Story<'a> {
    /// Makes the chain. No layer has the last object.
    async fn begin(client: &'a Client<'a>) -> Checked<Self> {
        let (pool, data) = (Interruptible::pool_of(client), vec![1; SIZE - OBJECT]);
        let head = written(&[0; SIZE], 0, &data);
        let mut story = Self { client, pool, snapshots: Vec::new(), head };
        create::create(&story.pool, BASE, &options()).await?;
        story.write(BASE, 0, data.into()).await?;
        snapshot::create(&story.open(BASE, At::Head).await?, ORIGIN).await?;
        story.clone_origin(BASE, MIDDLE).await?;
        story.take_snapshot(ORIGIN.into()).await?;
        story.clone_origin(MIDDLE, TOP).await?;
        Ok(story)
    }

    /// A write that may be killed, one that completes, a snapshot, and perhaps a rollback to an earlier one.
    async fn step(&mut self, number: u64) -> Checked {
        let (host, image) = (self.client.host, &self.open(MIDDLE, At::Head).await?);
        host.waits_for("a change of the image");
        if host.once_in(3) {
            self.write_until_interrupted().await?;
        } else {
            let mut steps = self.plan_write(image, self.draw_write()).await?;
            steps.truncate(host.index(steps.len()));
            librbd::run(image, steps).await?;
        }
        self.write_beside_backup(image).await?;
        if host.once_in(3) {
            librbd::rebuild_map(image).await?;
        }
        if self.snapshots.len() == SNAPSHOTS_MAX {
            let removed = self.snapshots.remove(1 + host.index(SNAPSHOTS_MAX - 1));
            snapshot::remove(image, &removed.name).await?;
        }
        // Later snapshots are preferred, because the first has no clean objects.
        let [one, other] = [(); 2].map(|()| host.index(self.snapshots.len()));
        let State { id, name, data } = self.snapshots[one.max(other)].clone();
        self.take_snapshot(format!("step {number}")).await?;
        let image = &self.open(MIDDLE, At::Head).await?;
        match host.within(0..6) {
            0 => snapshot::rollback(image, &name, &|_, _| ()).await?,
            1..5 => librbd::rollback(image, id).await?,
            _ => return Ok(()),
        }
        self.head = data;
        self.check_last(&self.states()).await
    }

    async fn take_snapshot(&mut self, name: String) -> Checked {
        let id = snapshot::create(&self.open(MIDDLE, At::Head).await?, &name).await?;
        self.snapshots.push(State { id, name, data: self.head.clone() });
        Ok(())
    }

    async fn plan_write(
        &self,
        image: &Image,
        (offset, data): (usize, Bytes),
    ) -> Checked<Vec<librbd::Step>> {
        let (object, op) = (offset / OBJECT, Op::write((offset % OBJECT) as u64, data));
        librbd::write(image, object as u64, &self.head[object * OBJECT..][..OBJECT], op).await
    }

    async fn write_beside_backup(&mut self, image: &Image) -> Checked {
        let (offset, data) = self.draw_write();
        let steps = self.plan_write(image, (offset, data.clone())).await?;
        self.head = written(&self.head, offset, &data);
        let (wrote, checked) =
            join(librbd::run(image, steps), self.check_last(&self.snapshots)).await;
        wrote.and(checked)
    }

    async fn write_until_interrupted(&mut self) -> Checked {
        let (offset, data) = self.draw_write();
        let new = written(&self.head, offset, &data);
        self.pool.cluster.writes_left.set(Some(self.client.host.within(1..WRITES_MAX)));
        let result = self.write(MIDDLE, offset, data).await;
        self.pool.cluster.writes_left.set(None);
        let is_interrupted = result.as_ref().is_err_and(|error| error.errno() == -ETIMEDOUT);
        if !is_interrupted {
            result?;
        }
        let found = self.export(MIDDLE, At::Head).await?;
        ensure!(found == new || is_interrupted && found == self.head, "a write leaves other data");
        self.head = found.into();
        Ok(())
    }

    /// Flattens the middle image. The base then loses its snapshot, and gets other data.
    async fn drop_base(&self) -> Checked {
        self.check(&self.states()).await?;
        self.client.host.waits_for("the end of the base");
        parent::flatten(&self.open(MIDDLE, At::Head).await?, &|_, _| ()).await?;
        let base = self.open(BASE, At::Head).await?;
        snapshot::remove(&base, ORIGIN).await?;
        self.await_trim(base.snapshots[0].info.id).await?;
        let base = self.open(BASE, At::Head).await?;
        for object in 0..OBJECTS as u64 {
            let op = Op::write(0, vec![u8::MAX; OBJECT].into());
            librbd::run(&base, librbd::write(&base, object, &[], op).await?).await?;
        }
        Ok(())
    }

    /// Until then the map tells the OSDs that the snapshot is gone. Faults may delay the trim for longer than this waits.
    async fn await_trim(&self, SnapId(id): SnapId) -> Checked {
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let has_it = |range: Value| {
            let [first, count] = ["begin", "length"].map(|key| range[key].as_u64().unwrap_or(0));
            (first..first + count).contains(&id)
        };
        for _ in 0..TRIM_POLLS_MAX {
            let cmd = json!({ "prefix": "osd dump", "format": "json" }).to_string();
            let request = Request::Command { cmd, input: Default::default() };
            let Completion::Command { output, .. } = self.client.request(request).await? else {
                break;
            };
            let dump: Value = serde_json::from_slice(&output.to_bytes()).unwrap_or_default();
            let queues = list(&dump["removed_snaps_queue"]);
            if !queues.iter().flat_map(|queue| list(&queue["snaps"])).any(has_it) {
                break;
            }
            self.pool.cluster.sleep(2 * REST).await;
        }
        Ok(())
    }

    /// Checks each of `states`, and the backups between each pair of them.
    async fn check(&self, states: &[State]) -> Checked {
        try_join_all((1..=states.len()).map(|count| self.check_last(&states[..count])))
            .await
            .map(drop)
    }

    /// Checks the last of `states`, and its backups since each of the others.
    async fn check_last(&self, states: &[State]) -> Checked {
        self.client.host.waits_for("backups");
        let (to, earlier) = states.split_last().expect("the first snapshot stays");
        let image = self.open(MIDDLE, At::SnapshotId(to.id)).await?;
        check_allocation(&image, to).await?;
        for from in earlier.iter().map(Some).chain([None]) {
            check_backup(&image, from, to, self.client.host.once_in(2)).await?;
        }
        Ok(())
    }

    async fn check_deep_copy(&self) -> Checked {
        self.client.host.waits_for("a deep copy");
        let id = create::create(&self.pool, COPY, &options()).await?;
        copy::deep(&self.open(MIDDLE, At::Head).await?, &self.pool, &id, &|_, _| ()).await?;
        for State { id, name, data } in self.states() {
            let at = if id == SnapId::HEAD { At::Head } else { At::Snapshot(&name) };
            ensure!(self.export(COPY, at).await? == data, "a deep copy differs at {name}");
        }
        Ok(())
    }

    fn states(&self) -> Vec<State> {
        let head = State { id: SnapId::HEAD, name: "the head".into(), data: self.head.clone() };
        self.snapshots.iter().cloned().chain([head]).collect()
    }

    /// An offset, and bytes that stay within its object.
    fn draw_write(&self) -> (usize, Bytes) {
        const LEN: usize = 512;
        let host = self.client.host;
        (host.index(SIZE / LEN) * LEN, vec![host.within(2..255) as u8; LEN].into())
    }

    async fn clone_origin(&self, parent: &str, name: &str) -> Checked {
        let origin = self.open(parent, At::Snapshot(ORIGIN)).await?;
        Ok(parent::clone_as(&origin, &self.pool, name, &options(), Format::V2).await.map(drop)?)
    }

    async fn open(&self, name: &str, at: At<'_>) -> Result<Image, Error> {
        Ok(rbd::open(&self.pool, ImageRef::Name(name), at).await?)
    }

    async fn write(&self, name: &str, offset: usize, data: Bytes) -> Result<(), IoError> {
        let write = async |disk: &Disk<Interruptible>| disk.write(offset as u64, data).await;
        with_disk(&self.pool, ImageRef::Name(name), write).await
    }

    async fn export(&self, name: &str, at: At<'_>) -> Result<Bytes, IoError> {
        Disk::open_read_only(&self.pool, ImageRef::Name(name), at).await?.read(0, SIZE as u64).await
    }
}

async fn check_backup(
    image: &Image,
    from: Option<&State>,
    to: &State,
    whole_objects: bool,
) -> Checked {
    let mut restored = from.map_or(vec![0; SIZE], |from| from.data.clone());
    let apply = |Change { offset, len, .. }: Change, data: Option<Bytes>| {
        let data = data.unwrap_or_else(|| vec![0; len as usize].into());
        restored = written(&restored, offset as usize, &data);
        Ok::<_, IoError>(())
    };
    Diff { image, from: from.map(|from| from.id), whole_objects }.read(&|_, _| (), apply).await?;
    let wrong = restored.iter().zip(&to.data).find(|(found, expected)| found != expected);
    let from = from.map_or("nothing", |from| &from.name);
    ensure!(wrong.is_none(), "the backup from {from} to {} restores {wrong:?}", to.name);
    Ok(())
}

/// Checks an export, that holes are zeros, and that the estimate of the used space is not too low.
async fn check_allocation(image: &Image, State { id, name, data }: &State) -> Checked {
    let (image_id, at) = (ImageRef::Id(&image.id), At::SnapshotId(*id));
    let disk = Disk::open_read_only(&image.pool, image_id, at).await?;
    ensure!(disk.read(0, SIZE as u64).await? == *data, "the export of {name} differs");
    let status = Status { from: None, whole_objects: true, includes_parent: true };
    let mut holes = data.clone();
    for Change { offset, len, .. } in status.of(&disk, 0..SIZE as u64).await? {
        holes[offset as usize..][..len as usize].fill(0);
    }
    ensure!(types::is_zero(&holes), "{name} has data in a hole");
    let used = async |whole_objects| Diff { image, from: None, whole_objects }.used().await;
    // A copy-up may add an object to the snapshot meanwhile, so the estimate comes last.
    let (exact, estimate) = (used(false).await?, used(true).await?);
    ensure!(estimate >= exact, "{name} uses {exact} bytes, and is estimated at {estimate}");
    Ok(())
}
