//! The administrator's client, which creates the pool and the image and takes snapshots, as `kermes rbd` does.

use super::history::{ADMIN, Change, Ending, SharedHistory, Snapshot, block_of, tags_of};
use super::{BLOCK_BYTES, BLOCKS, Checked};
use crate::cluster::{Cluster, POOL};
use crate::disk::Disk as Device;
use crate::faults::pool_set;
use crate::linear::Action;
use crate::plan::{Coding, PROFILE};
use crate::world::ProcessId;
use executor::Executor;
use nvmeof::config::Namespace;
use objecter::embedded::EmbeddedClient;
use objecter::{Completion, Request};
use rbd::calls::snapshots;
use rbd::io::{Disk, with_disk};
use rbd::{At, Cluster as _, Image, ImageRef, Pool, create, features};
use serde_json::{Value, json};
use std::cell::{Cell, OnceCell, RefCell};
use std::error::Error;
use std::rc::Rc;
use std::time::Duration;
use types::node::{Effect, Input, Node};
use types::time::Now;
use types::{Instant, PoolId};

const POOL_ID: PoolId = PoolId(1);
const IMAGE_BYTES: u64 = BLOCKS * BLOCK_BYTES as u64;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

/// The kind of pool and image.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    pub erasure: Option<Coding>,
    /// The replication scheme, if it is not the default.
    pub scheme: Option<&'static str>,
    pub is_clone: bool,
    /// The image has the exclusive lock and the object map, as if someone had enabled them again.
    pub is_locked: bool,
}

/// The scenario's end of the client.
pub struct Admin {
    pub process: ProcessId,
    shared: Rc<Shared>,
    tasks: Rc<Executor>,
    snapshots: u32,
}

struct Shared {
    pool: Pool<EmbeddedClient>,
    history: SharedHistory,
    image_id: OnceCell<String>,
    running: Cell<usize>,
    failure: RefCell<Option<String>>,
}

struct AdminNode(EmbeddedClient, Rc<Executor>);

impl Admin {
    pub fn start(cluster: &mut Cluster, history: SharedHistory) -> Self {
        let client =
            EmbeddedClient::new(cluster.client_config("admin"), cluster.world.chance.seed());
        let (process, tasks) =
            (cluster.world.add_host("admin", Device::new(0), None), Rc::<Executor>::default());
        cluster.world.start(process, AdminNode(client.clone(), tasks.clone()));
        let (pool, (image_id, running, failure)) =
            (Pool::new(client, POOL_ID, ""), Default::default());
        Self {
            process,
            shared: Rc::new(Shared { pool, history, image_id, running, failure }),
            tasks,
            snapshots: 0,
        }
    }

    /// Fails if one of its tasks has.
    pub fn is_idle(&self) -> Checked<bool> {
        self.shared.failure.take().map_or(Ok(self.shared.running.get() == 0), Err)
    }

    pub fn namespace(&self) -> Option<Namespace> {
        Some(Namespace {
            pool: POOL_ID.0,
            rados_namespace: String::new(),
            image_id: self.shared.image_id.get()?.clone(),
            uuid: [1; 16],
            block_bytes: BLOCK_BYTES as u32,
            size_bytes: IMAGE_BYTES,
            read_only: false,
            is_finely_striped: false,
        })
    }

    pub fn create_image(&self, cluster: &mut Cluster, setup: Setup) {
        self.spawn(cluster, async move |shared| {
            shared.create_pool(setup).await?;
            let id = shared.create_image(setup).await?;
            shared.image_id.get_or_init(|| id);
            Ok(())
        });
    }

    /// Gives a command to the monitor, which may refuse it.
    pub fn command(&self, cluster: &mut Cluster, command: Value) {
        self.spawn(cluster, async move |shared| shared.command(&command).await.map(drop));
    }

    pub fn take_snapshot(&mut self, cluster: &mut Cluster, quiesces: bool) {
        self.snapshots += 1;
        let name = format!("s{}", self.snapshots);
        self.spawn(cluster, async move |shared| shared.take_snapshot(name, quiesces).await);
    }

    pub fn read_snapshots_again(&self, cluster: &mut Cluster) {
        for Snapshot { name, tags, .. } in &self.shared.history.borrow().snapshots {
            let (name, before) = (name.clone(), tags.clone());
            self.spawn(cluster, async move |shared| match shared.read(&name).await? {
                now if now == before => Ok(()),
                now => {
                    Err(format!("snapshot {name} has changed from {before:?} to {now:?}").into())
                }
            });
        }
    }

    fn spawn(&self, cluster: &mut Cluster, task: impl AsyncFnOnce(&Shared) -> Outcome + 'static) {
        let shared = self.shared.clone();
        shared.running.update(|count| count + 1);
        self.tasks.spawn((), async move {
            if let Err(error) = task(&shared).await {
                shared.failure.replace(Some(format!("the administrator has failed: {error}")));
            }
            shared.running.update(|count| count - 1);
        });
        cluster.world.wake(self.process);
    }
}

impl Shared {
    /// Returns whether the command has succeeded.
    async fn command(&self, command: &Value) -> Outcome<bool> {
        let request = Request::Command { cmd: command.to_string(), input: Default::default() };
        Ok(matches!(
            self.pool.cluster.request(request).await?,
            Completion::Command { result: 0, .. }
        ))
    }

    async fn create_pool(&self, setup: Setup) -> Outcome {
        let client = &self.pool.cluster;
        let is_up = |map: &maps::OsdMap| map.osds().all(|osd| map.is_up(osd));
        while !client.inspect(|node| node.map().is_some_and(is_up)) {
            client.sleep(Duration::from_millis(10)).await;
        }
        let create = json!({ "prefix": "osd pool create", "pool": POOL, "pg_num": 2 });
        let mut commands = vec![create];
        if let Some(coding) = setup.erasure {
            commands[0]["pool_type"] = "erasure".into();
            commands[0]["erasure_code_profile"] = PROFILE.into();
            commands.insert(0, coding.profile());
        } else if let Some(scheme) = setup.scheme {
            commands.push(pool_set("replication", 0));
            commands[1]["val"] = scheme.into();
        }
        for command in commands {
            if !self.command(&command).await? {
                return Err(format!("the monitor refuses {command}").into());
            }
        }
        Ok(client.request(Request::NewestMap).await.map(drop)?)
    }

    /// Each object has two blocks.
    async fn create_image(&self, setup: Setup) -> Outcome<String> {
        let features = if setup.is_locked { features::DEFAULT } else { features::LAYERING };
        let options = create::Options { order: 13, features, ..create::Options::new(IMAGE_BYTES) };
        let id = create::create(&self.pool, "first", &options).await?;
        if !setup.is_clone {
            return Ok(id);
        }
        let (began, data) = (self.now(), block_of(1).repeat(BLOCKS as usize));
        with_disk(&self.pool, ImageRef::Id(&id), async |disk| disk.write(0, data.into()).await)
            .await?;
        let change = Change {
            host: ADMIN,
            blocks: 0..BLOCKS,
            action: Action::Write(1),
            ending: Ending::Done,
        };
        self.history.borrow_mut().add_change(change, &[began], self.now());
        rbd::snapshot::create(&self.open(&id, At::Head).await?, "base").await?;
        rbd::snapshot::protect(&self.open(&id, At::Head).await?, "base").await?;
        let parent = self.open(&id, At::Snapshot("base")).await?;
        Ok(rbd::parent::clone(&parent, &self.pool, "clone", &options).await?)
    }

    async fn take_snapshot(&self, name: String, is_quiesced: bool) -> Outcome {
        let (began, image) = (self.now(), self.open(self.id(), At::Head).await?);
        if is_quiesced {
            rbd::snapshot::create(&image, &name).await?;
        } else {
            // These are the steps of Ceph's `rbd snap create --skip-quiesce`.
            let request = Request::CreateSnapId { pool: POOL_ID };
            let Completion::SnapId(id) = self.pool.cluster.request(request).await? else {
                return Err("the monitor has sent no snapshot ID".into());
            };
            self.pool.write(&image.header(), vec![snapshots::add(&name, id)]).await?;
            rbd::guard::changed(&image).await?;
        }
        let (time, tags) = (began..self.now(), self.read(&name).await?);
        let mut history = self.history.borrow_mut();
        history.add_read(ADMIN, time, 0, &tags);
        history.snapshots.push(Snapshot { name, tags, is_quiesced });
        Ok(())
    }

    async fn read(&self, snapshot: &str) -> Outcome<Vec<u64>> {
        let disk =
            Disk::open_read_only(&self.pool, ImageRef::Id(self.id()), At::Snapshot(snapshot))
                .await?;
        Ok(tags_of(&disk.read(0, IMAGE_BYTES).await?)?)
    }

    async fn open(&self, id: &str, at: At<'_>) -> Outcome<Image<EmbeddedClient>> {
        Ok(rbd::open(&self.pool, ImageRef::Id(id), at).await?)
    }

    fn id(&self) -> &str {
        self.image_id.get().expect("the image is created first")
    }

    fn now(&self) -> Instant {
        self.pool.cluster.monotonic()
    }
}

impl Node for AdminNode {
    type Hop = ();

    fn handle(&mut self, now: Now, input: Input<()>, _: &mut Vec<Effect<()>>) {
        self.0.handle(now, input);
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Vec<Effect<()>>) {
        self.0.deliver(now);
        self.1.run();
        self.0.take_effects(effects);
    }

    fn next_deadline(&self) -> Instant {
        self.0.next_deadline()
    }
}
