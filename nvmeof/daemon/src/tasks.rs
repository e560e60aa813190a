//! The work on images that the monitors give to one gateway. A task may be repeated, so each step accepts its own result.

use client::{Failure, LocalCluster};
use nvmeof::config::beacon::{Found, NewImage, Step, Task, TaskError, TaskResult};
use rbd::calls::lock;
use rbd::features::{self, EXCLUSIVE_LOCK, FAST_DIFF, OBJECT_MAP};
use rbd::io::Disk;
use rbd::{At, Error, ImageRef, OpenError, Pool, create, guard, support};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use tokio::sync::Notify;
use types::PoolId;
use types::errno::{EBUSY, EEXIST, EINVAL};

/// The features with which an image has one writer at a time.
const SINGLE_WRITER: u64 = EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF;

type Image = rbd::Image<LocalCluster>;

pub struct Tasks {
    cluster: LocalCluster,
    news: Rc<Notify>,
    /// By ID. A task that is running has no result.
    results: Rc<RefCell<BTreeMap<u64, Option<TaskResult>>>>,
}

impl Tasks {
    pub fn new(cluster: LocalCluster, news: Rc<Notify>) -> Self {
        Self { cluster, news, results: Rc::default() }
    }

    /// Starts the tasks that are new, and forgets the results that are no longer asked for.
    pub fn follow(&self, tasks: Vec<Task>) {
        let mut results = self.results.borrow_mut();
        results.retain(|id, result| result.is_none() || tasks.iter().any(|task| task.id == *id));
        for task in tasks {
            results.entry(task.id).or_insert_with(|| {
                let (cluster, results) = (self.cluster.clone(), self.results.clone());
                let news = self.news.clone();
                tokio::task::spawn_local(async move {
                    let result = run(cluster, &task).await.map_err(|Refusal(errno, text)| {
                        TaskError { errno, text: format!("image {}: {text}", task.image_name) }
                    });
                    results.borrow_mut().insert(task.id, Some(result));
                    news.notify_one();
                });
                None
            });
        }
    }

    pub fn results(&self) -> BTreeMap<u64, Option<TaskResult>> {
        self.results.borrow().clone()
    }
}

/// A negative errno, and the reason.
struct Refusal(i32, String);

impl<E: Into<Error>> From<E> for Refusal {
    fn from(error: E) -> Self {
        let error = error.into();
        Self(-error.errno(), error.to_string())
    }
}

async fn run(cluster: LocalCluster, task: &Task) -> Result<Found, Refusal> {
    let pool = Pool::new(cluster, PoolId(task.namespace.pool), &task.namespace.rados_namespace);
    let open = || rbd::open(&pool, ImageRef::Id(&task.namespace.image_id), At::Head);
    let remark = match &task.step {
        Step::Inspect { create } => return inspect(&pool, task, create.as_ref()).await,
        Step::Prepare => prepare(&open().await?).await?,
        Step::Grow { size_bytes } => {
            rbd::resize::resize(&open().await?, *size_bytes, false, &|_, _| ()).await?;
            String::new()
        }
        Step::Identify { .. } => String::new(),
        Step::Release { features, .. } => {
            match nvmeof::reservations::remove(&pool, &task.namespace.image_id).await {
                Ok(()) | Err(Failure::NoSuchPool) => {}
                Err(failure) => return Err(failure.into()),
            }
            let remark = match open().await {
                Err(OpenError::NoSuchImage | OpenError::Cluster(Failure::NoSuchPool)) => {
                    Ok(String::new())
                }
                Err(error) => Err(error.into()),
                Ok(image) => release(image, *features).await,
            };
            let remark = remark.map_err(|Refusal(errno, text)| {
                Refusal(
                    errno,
                    format!("it is no longer served, but its features are not restored: {text}"),
                )
            })?;
            return Ok(Found { remark, ..Found::default() });
        }
    };
    Ok(Found { remark, ..describe(&open().await?) })
}

fn describe(image: &Image) -> Found {
    let (image_id, features) = (image.id.clone(), image.features & SINGLE_WRITER);
    Found {
        image_id,
        image_name: image.name.clone(),
        size_bytes: image.size,
        features,
        remark: String::new(),
    }
}

async fn inspect(
    pool: &Pool<LocalCluster>,
    task: &Task,
    new: Option<&NewImage>,
) -> Result<Found, Refusal> {
    if let Some(new) = new {
        let data_pool = new.data_pool.map(PoolId);
        let options = create::Options { data_pool, ..create::Options::new(new.size_bytes) };
        match create::create(pool, &task.image_name, &options).await {
            Ok(_) | Err(Error::ImageExists) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let image = rbd::open(pool, ImageRef::Name(&task.image_name), At::Head).await?;
    if new.is_some_and(|new| new.size_bytes != image.size) {
        return Err(Refusal(EEXIST, format!("it exists, and has {} bytes", image.size)));
    }
    if image.size < task.namespace.block_bytes.into() {
        return Err(Refusal(EINVAL, format!("it has {} bytes, less than a block", image.size)));
    }
    support::check_maintenance(&image)?;
    support::check_not_mirrored(&image).await?;
    // This also reads the image's parents, which may be in pools that the key does not open.
    Disk::open_read_only(pool, ImageRef::Id(&image.id), At::Head).await?;
    if let Some(watcher) = guard::watchers(pool, &image.id).await?.first() {
        let place = watcher.addr.sock.map(|sock| format!(" at {}", sock.ip())).unwrap_or_default();
        return Err(Refusal(EBUSY, format!("it is in use by {}{place}", watcher.client)));
    }
    let lock = pool.ask(&image.header(), lock::get_info(lock::NAME)).await?;
    match lock.holders.keys().next() {
        Some(holder) => {
            Err(Refusal(EBUSY, format!("it is locked by {}; see `rbd lock ls`", holder.client)))
        }
        None => Ok(describe(&image)),
    }
}

async fn prepare(image: &Image) -> Result<String, Refusal> {
    let bits = image.features & SINGLE_WRITER;
    if bits == 0 {
        return Ok(String::new());
    }
    features::disable(image, bits).await?;
    let (name, names) = (&image.name, features::names(bits).join(", "));
    Ok(format!(
        "disabled {names} on image {name} while it is served, so that all gateways can write"
    ))
}

async fn release(mut image: Image, bits: u64) -> Result<String, Refusal> {
    if bits & !image.features != 0 {
        features::enable(&image, bits & !image.features).await?;
        image.refresh().await?;
    }
    if image.has(OBJECT_MAP) && image.flags & features::flag::OBJECT_MAP_INVALID != 0 {
        features::rebuild_object_map(&image, &|_, _| ()).await?;
    }
    let (name, names) = (&image.name, features::names(bits).join(", "));
    Ok(match bits {
        0 => String::new(),
        _ if bits & OBJECT_MAP == 0 || image.snapshots.is_empty() => {
            format!("enabled {names} on image {name} again")
        }
        _ => format!(
            "enabled {names} on image {name} again; its snapshots need `rbd object-map rebuild`"
        ),
    })
}
