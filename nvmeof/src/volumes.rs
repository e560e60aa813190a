//! The namespaces of one core, and the I/O commands that run on their images.
//!
//! A core opens an image at its first command and closes it when it is idle, so that a namespace which is not used
//! costs neither memory nor a watch.

use crate::flow::{Job, Reply};
use crate::hop::{Counters, Report};
use crate::nvm::Action;
use crate::presence::Pulse;
use crate::spec::{ALL_NAMESPACES, Status, nvm};
use executor::Executor;
use futures_util::future::select;
use maps::{map_flags, pool_flags};
use nvmeof_config::{Config, Namespace};
use objecter::embedded::EmbeddedClient;
use rbd::io::{Disk, IoError, Permit};
use rbd::{ImageRef, Pool};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, Waker};
use std::time::Duration;
use types::errno::EBLOCKLISTED;
use types::node::ConnId;
use types::{Instant, PoolId};

/// An image is closed when it has had no command for this long.
const IDLE: Duration = Duration::from_secs(60);

/// The namespaces of a subsystem by their IDs. The I/O queues share it with [`Volumes`], which keeps it current.
#[derive(Clone, Default)]
pub struct Namespaces(Rc<RefCell<BTreeMap<u32, Rc<Volume>>>>);

struct Volume {
    name: String,
    config: RefCell<Namespace>,
    image: RefCell<Option<Rc<OpenImage>>>,
    used_at: Cell<Instant>,
    is_removed: Cell<bool>,
    counters: Cell<Counters>,
    /// The error that was logged last. It is not logged again until another one has occurred.
    last_error: RefCell<Option<IoError>>,
}

/// One opening of an image. Its volume, its task and each of its commands hold a reference.
#[derive(Default)]
struct OpenImage {
    /// The disk and the pool of its data.
    opened: OnceCell<Result<(Disk<EmbeddedClient>, PoolId), IoError>>,
    is_closing: Cell<bool>,
    waiting: RefCell<Vec<Waker>>,
}

impl OpenImage {
    async fn until(&self, condition: impl Fn() -> bool) {
        poll_fn(|context| {
            if condition() {
                return Poll::Ready(());
            }
            self.waiting.borrow_mut().push(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    fn wake(&self) {
        self.waiting.take().into_iter().for_each(Waker::wake);
    }
}

/// What the tasks leave for the target.
pub enum Outcome {
    Finished(ConnId, Job, Reply),
    Warning(String),
    /// The OSDs refuse this client permanently.
    Blocklisted,
}

/// What all tasks of a core share.
struct Context {
    client: EmbeddedClient,
    pulse: Rc<Pulse>,
    outcomes: RefCell<Vec<Outcome>>,
}

pub struct Volumes {
    context: Rc<Context>,
    tasks: Executor,
    subsystems: BTreeMap<String, Namespaces>,
    /// The volumes whose images are opening, open or closing, each with a reference that its task also holds.
    open: Vec<(Rc<Volume>, Rc<OpenImage>)>,
}

impl Volumes {
    pub fn new(client: EmbeddedClient, pulse: Rc<Pulse>) -> Self {
        Self {
            context: Rc::new(Context { client, pulse, outcomes: RefCell::default() }),
            tasks: Executor::default(),
            subsystems: BTreeMap::new(),
            open: Vec::new(),
        }
    }

    pub fn configure(&mut self, config: &Config) {
        for (nqn, namespaces) in &self.subsystems {
            let wanted = config.subsystems.get(nqn).map(|subsystem| &subsystem.namespaces);
            namespaces.0.borrow_mut().retain(|id, volume| {
                let new = wanted.and_then(|wanted| wanted.get(id));
                let new = new.filter(|new| is_same_image(new, &volume.config.borrow()));
                volume.is_removed.set(new.is_none());
                new.inspect(|new| volume.config.borrow_mut().clone_from(new)).is_some()
            });
        }
        self.subsystems.retain(|nqn, _| config.subsystems.contains_key(nqn));
        for (nqn, subsystem) in &config.subsystems {
            let mut volumes = self.subsystems.entry(nqn.clone()).or_default().0.borrow_mut();
            for (id, namespace) in &subsystem.namespaces {
                volumes.entry(*id).or_insert_with(|| Rc::new(Volume::new(nqn, *id, namespace)));
            }
        }
        self.close_idle();
    }

    pub fn of(&self, subsystem: &str) -> Namespaces {
        self.subsystems.get(subsystem).cloned().unwrap_or_default()
    }

    /// Starts an I/O command, which ends with an [`Outcome::Finished`]. `permit` fences its changes.
    pub fn start(&mut self, conn: ConnId, mut job: Job, of: &Namespaces, permit: Rc<dyn Permit>) {
        let id = job.request.command.namespace();
        let is_flush = job.request.command.opcode() == nvm::FLUSH && job.fused.is_none();
        let Some(volume) = of.0.borrow().get(&id).cloned() else {
            let is_valid = is_flush && id == ALL_NAMESPACES;
            let status = if is_valid { Status::SUCCESS } else { Status::INVALID_NAMESPACE };
            return self.context.finish(conn, job, status.into());
        };
        let action = match Action::of(&mut job, &volume.config.borrow()) {
            Ok(Action::Nothing) => return self.context.finish(conn, job, Reply::DONE),
            Ok(action) => action,
            Err(status) => return self.context.finish(conn, job, status.into()),
        };
        let (context, image) = (self.context.clone(), self.image_of(&volume));
        let started_at = context.pulse.now();
        volume.used_at.set(started_at);
        self.tasks.spawn((), async move {
            let reply = context.run(&action, &image, permit).await.unwrap_or_else(|error| {
                context.report(&volume, &error);
                action.status_of(&error).into()
            });
            volume.count(&action, reply.status, context.pulse.now() - started_at);
            context.finish(conn, job, reply);
        });
    }

    fn image_of(&mut self, volume: &Rc<Volume>) -> Rc<OpenImage> {
        let mut current = volume.image.borrow_mut();
        if let Some(image) = current.as_ref().filter(|image| !image.is_closing.get()) {
            return image.clone();
        }
        let image = current.insert(Rc::default()).clone();
        self.open.push((volume.clone(), image.clone()));
        self.tasks.spawn((), keep_open(self.context.clone(), volume.clone(), image.clone()));
        image
    }

    /// Polls the tasks that can go on, and swaps their outcomes into the empty `outcomes`.
    pub fn run(&mut self, outcomes: &mut Vec<Outcome>) {
        self.tasks.run();
        std::mem::swap(outcomes, &mut self.context.outcomes.borrow_mut());
    }

    /// Closes the images that are not needed, and forgets those that are closed.
    pub fn close_idle(&mut self) {
        let now = self.context.pulse.now();
        self.open.retain(|(volume, image)| {
            // This list, the volume and the task hold a reference. Any further one is a command's.
            let is_idle = volume.is_removed.get() || now - volume.used_at.get() >= IDLE;
            if is_idle && Rc::strong_count(image) <= 3 && !image.is_closing.replace(true) {
                image.wake();
            }
            if image.is_closing.get() {
                volume.image.borrow_mut().take_if(|current| Rc::ptr_eq(current, image));
            }
            Rc::strong_count(image) > 1
        });
    }

    pub fn has_open_images(&self) -> bool {
        !self.open.is_empty()
    }

    pub fn report(&mut self, report: &mut Report) {
        self.close_idle();
        report.closing_images =
            self.open.iter().filter(|(volume, _)| volume.is_removed.get()).count();
        for (nqn, namespaces) in &self.subsystems {
            for (id, volume) in &*namespaces.0.borrow() {
                if volume.counters.get() != Counters::default() {
                    report.counters.insert((nqn.clone(), *id), volume.counters.get());
                }
            }
        }
    }
}

fn is_same_image(one: &Namespace, other: &Namespace) -> bool {
    (one.uuid, one.pool, &one.rados_namespace, &one.image_id)
        == (other.uuid, other.pool, &other.rados_namespace, &other.image_id)
}

/// Opens an image, and serves its watch until it is idle or lost. The next command then opens it again.
async fn keep_open(context: Rc<Context>, volume: Rc<Volume>, image: Rc<OpenImage>) {
    let config = volume.config.borrow().clone();
    let pool = Pool::new(context.client.clone(), PoolId(config.pool), &config.rados_namespace);
    let opened = async {
        let disk = Disk::open(&pool, ImageRef::Id(&config.image_id)).await?;
        match disk.image().await {
            Ok(header) => Ok((disk, header.data.id)),
            Err(error) => {
                disk.close().await;
                Err(error)
            }
        }
    }
    .await;
    let opened = image.opened.get_or_init(|| opened);
    image.wake();
    if let Ok((disk, _)) = opened {
        let close = async {
            image.until(|| image.is_closing.get()).await;
            disk.close().await;
        };
        select(pin!(disk.attend()), pin!(close)).await;
    }
    image.is_closing.set(true);
}

impl Context {
    async fn run(
        &self,
        action: &Action,
        image: &OpenImage,
        permit: Rc<dyn Permit>,
    ) -> Result<Reply, IoError> {
        image.until(|| image.opened.get().is_some()).await;
        let opened = image.opened.get().expect("the image has been opened");
        let (disk, pool) = opened.as_ref().map_err(IoError::clone)?;
        // The objecter would hold the write back until there is space, and the host would time out.
        if action.needs_space() && self.is_full(*pool) {
            return Ok(Status::CAPACITY_EXCEEDED.into());
        }
        let (disk, mut is_header_fresh) = (disk.fenced(permit), false);
        loop {
            match action.run(&disk).await {
                // The host may have learnt of a new size before this core.
                Err(IoError::OutOfRange) if !is_header_fresh => disk.forget_header(),
                result => return Ok(result?.map_or_else(Reply::from, Reply::data)),
            }
            is_header_fresh = true;
        }
    }

    fn is_full(&self, pool: PoolId) -> bool {
        self.client.inspect(|client| {
            client.map().is_some_and(|map| {
                let is_full =
                    map.pools.get(&pool).is_some_and(|pool| pool.has_flag(pool_flags::FULL));
                is_full || map.has_flag(map_flags::FULL)
            })
        })
    }

    fn finish(&self, conn: ConnId, job: Job, reply: Reply) {
        self.outcomes.borrow_mut().push(Outcome::Finished(conn, job, reply));
    }

    fn report(&self, volume: &Volume, error: &IoError) {
        let mut outcomes = self.outcomes.borrow_mut();
        if *error == IoError::Abandoned {
            return;
        }
        if error.errno() == -EBLOCKLISTED {
            outcomes.push(Outcome::Blocklisted);
        } else if volume.last_error.replace(Some(error.clone())).as_ref() != Some(error) {
            outcomes.push(Outcome::Warning(format!("{}: {error}", volume.name)));
        }
    }
}

impl Volume {
    fn new(subsystem: &str, id: u32, config: &Namespace) -> Self {
        Self {
            name: format!("namespace {id} of {subsystem}"),
            config: RefCell::new(config.clone()),
            image: RefCell::default(),
            used_at: Cell::default(),
            is_removed: Cell::default(),
            counters: Cell::default(),
            last_error: RefCell::default(),
        }
    }

    fn count(&self, action: &Action, status: Status, latency: Duration) {
        let mut counters = self.counters.get();
        counters.errors += u64::from(!status.is_success() && status != Status::COMPARE_FAILURE);
        let tally = match action {
            Action::Discard(_) => &mut counters.discards,
            _ if action.needs_space() => &mut counters.writes,
            _ => &mut counters.reads,
        };
        tally.commands += 1;
        tally.bytes = tally.bytes.wrapping_add(action.bytes());
        tally.nanoseconds = tally.nanoseconds.wrapping_add(latency.as_nanos() as u64);
        self.counters.set(counters);
    }
}
