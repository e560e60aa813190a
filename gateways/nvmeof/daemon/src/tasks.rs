//! The work on images that the monitors give to one gateway. A task may be repeated, so each step accepts its own result.

use crate::access;
use crate::full_try::FullTry;
use client::{Failure, LocalCluster};
use nvmeof::config::beacon::{Found, NewImage, Step, Task, TaskError, TaskResult};
use rbd::calls::lock;
use rbd::features::{self, EXCLUSIVE_LOCK, FAST_DIFF, OBJECT_MAP};
use rbd::io::Disk;
use rbd::{At, Cluster, Error, ImageRef, OpenError, Pool, create, guard, support};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use types::PoolId;
use types::errno::{EBUSY, EDQUOT, EEXIST, EINVAL, ENOSPC};

/// The features with which an image has one writer at a time.
const SINGLE_WRITER: u64 = EXCLUSIVE_LOCK | OBJECT_MAP | FAST_DIFF;

/// How long a release waits for the image's watchers to leave. That of a dead gateway expires within this time.
const WATCHER_PATIENCE: Duration = Duration::from_secs(12);
const WATCHER_POLL: Duration = Duration::from_millis(250);

type Image = rbd::Image<FullTry>;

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

impl From<access::Denial> for Refusal {
    fn from(denial: access::Denial) -> Self {
        Self(denial.errno, denial.text)
    }
}

async fn run(cluster: LocalCluster, task: &Task) -> Result<Found, Refusal> {
    let pool =
        Pool::new(FullTry(cluster), PoolId(task.namespace.pool), &task.namespace.rados_namespace);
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
            let id = &task.namespace.image_id;
            let removed = nvmeof::reservations::remove(&pool, id).await;
            match removed.and(rbd::served::unmark(&pool, id).await) {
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
    pool: &Pool<FullTry>,
    task: &Task,
    new: Option<&NewImage>,
) -> Result<Found, Refusal> {
    if let Some(new) = new {
        let data_pool = new.data_pool.map(PoolId);
        if let Some(id) = data_pool {
            access::check_pool(&Pool { id, ..pool.clone() }, "rbd_data", true).await?;
        }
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
    access::check(pool, &image.id, !task.namespace.read_only).await?;
    // This also checks the features of the image's parents.
    Disk::open_read_only(pool, ImageRef::Id(&image.id), At::Head).await?;
    check_unused(&image).await?;
    let lock = pool.ask(&image.header(), lock::get_info(lock::NAME)).await?;
    match lock.holders.keys().next() {
        Some(holder) => {
            Err(Refusal(EBUSY, format!("it is locked by {}; see `rbd lock ls`", holder.client)))
        }
        None => Ok(describe(&image)),
    }
}

async fn check_unused(image: &Image) -> Result<(), Refusal> {
    let watchers = guard::watchers(&image.pool, &image.id).await?;
    let Some(watcher) = watchers.first() else { return Ok(()) };
    let place = watcher.addr.sock.map(|sock| format!(" at {}", sock.ip())).unwrap_or_default();
    Err(Refusal(EBUSY, format!("it is in use by {}{place}", watcher.client)))
}

async fn prepare(image: &Image) -> Result<String, Refusal> {
    nvmeof::reservations::create(&image.pool, &image.id).await?;
    rbd::served::mark(&image.pool, &image.id).await?;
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

/// Gives an image the features `bits` back. One that is in use or has no space stays without them, which is always safe.
async fn release(mut image: Image, bits: u64) -> Result<String, Refusal> {
    if bits == 0 {
        return Ok(String::new());
    }
    let result = restore(&mut image, bits).await;
    let (name, names) = (&image.name, features::names(bits).join(", "));
    let enabled = format!("enabled {names} on image {name} again");
    match result {
        Ok(()) if bits & OBJECT_MAP == 0 || image.snapshots.is_empty() => Ok(enabled),
        Ok(()) => {
            Ok(format!("{enabled}; diffs of its snapshots are slow until `rbd object-map rebuild`"))
        }
        Err(Refusal(EBUSY | ENOSPC | EDQUOT, why)) if bits & !image.features == 0 => {
            Ok(format!("{enabled}; it needs `rbd object-map rebuild` later, because {why}"))
        }
        Err(Refusal(EBUSY | ENOSPC | EDQUOT, why)) => Ok(format!(
            "left {names} disabled on image {name}, because {why}; `kermes rbd feature enable` enables them later"
        )),
        Err(refusal) => Err(refusal),
    }
}

/// A client that has opened the image without the features may never notice them, as the kernel's driver does not. Its
/// writes would be missing from a valid object map.
async fn restore(image: &mut Image, bits: u64) -> Result<(), Refusal> {
    if bits & !image.features != 0 {
        wait_until_unused(image).await?;
        image.refresh().await?;
    }
    if bits & !image.features != 0 {
        features::enable(image, bits & !image.features).await?;
        image.refresh().await?;
    }
    if image.has(OBJECT_MAP) && image.flags != 0 {
        // A client watches the header before it reads it, so this finds one that has come since the last check.
        wait_until_unused(image).await?;
        features::rebuild_object_map(image, &|_, _| ()).await?;
    }
    Ok(())
}

async fn wait_until_unused(image: &Image) -> Result<(), Refusal> {
    let deadline = tokio::time::Instant::now() + WATCHER_PATIENCE;
    loop {
        match check_unused(image).await {
            Err(Refusal(EBUSY, _)) if tokio::time::Instant::now() < deadline => {
                image.pool.cluster.sleep(WATCHER_POLL).await;
            }
            result => return result,
        }
    }
}
