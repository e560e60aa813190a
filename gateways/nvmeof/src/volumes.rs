//! The namespaces of one core, and the I/O commands that run on their images.
//!
//! A core opens an image at its first command and closes it when it is idle, so that a namespace which is not used
//! costs neither memory nor a watch. An image with registrants stays open, because they expect reservation notices.

use crate::discards::Line;
use crate::flow::{Job, Reply};
use crate::hop::{Counters, NamespaceNotice, Report};
use crate::nvm::Action;
use crate::presence::Pulse;
use crate::reservations::{self, Access, HostId, Replica};
use crate::spec::{ALL_NAMESPACES, Status, nvm};
use executor::Executor;
use futures_util::future::{join, select};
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

/// The host that has sent a command, and whether it still waits for it.
pub struct Origin {
    pub host: HostId,
    pub permit: Rc<dyn Permit>,
}

struct Volume {
    subsystem: String,
    id: u32,
    config: RefCell<Namespace>,
    image: RefCell<Option<Rc<OpenImage>>>,
    used_at: Cell<Instant>,
    is_removed: Cell<bool>,
    counters: Cell<Counters>,
    /// The error that was logged last. It is not logged again until another one has occurred.
    last_error: RefCell<Option<IoError>>,
}

/// One opening of an image. Its volume, its task and each of its commands hold a reference.
struct OpenImage {
    /// The disk and the pool of its data.
    opened: OnceCell<Result<(Disk<EmbeddedClient>, PoolId), IoError>>,
    reservations: Rc<Replica>,
    discards: Line,
    is_closing: Cell<bool>,
    waiting: RefCell<Vec<Waker>>,
}

impl OpenImage {
    fn new(reservations: Replica) -> Self {
        let (opened, discards, is_closing, waiting) = Default::default();
        Self { opened, reservations: Rc::new(reservations), discards, is_closing, waiting }
    }

    fn begin_closing(&self) {
        if !self.is_closing.replace(true) {
            self.wake();
        }
    }

    async fn until(&self, condition: impl Fn() -> bool) {
        poll_fn(|context| {
            if condition() {
                return Poll::Ready(());
            }
            let mut waiting = self.waiting.borrow_mut();
            if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
                waiting.push(context.waker().clone());
            }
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
    Notice(Box<NamespaceNotice>),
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

    /// Starts an I/O command, which ends with an [`Outcome::Finished`].
    pub fn start(&mut self, conn: ConnId, mut job: Job, of: &Namespaces, origin: Origin) {
        let id = job.request.command.namespace();
        let is_flush = job.request.command.opcode() == nvm::FLUSH && job.fused.is_none();
        let Some(volume) = of.0.borrow().get(&id).cloned() else {
            let is_valid = is_flush && id == ALL_NAMESPACES;
            let status = if is_valid { Status::SUCCESS } else { Status::INVALID_NAMESPACE };
            return self.context.finish(conn, job, status.into());
        };
        let action = Action::of(&mut job, &volume.config.borrow());
        match action {
            Ok(action) => self.spawn(conn, (job, action), volume, origin),
            Err(status) => self.context.finish(conn, job, status.into()),
        }
    }

    /// As [`Volumes::start`], for an admin command that needs the reservation state of one namespace.
    pub fn start_admin(
        &mut self,
        conn: ConnId,
        (job, request): (Job, reservations::Request),
        of: &Namespaces,
        origin: Origin,
    ) {
        match of.0.borrow().get(&job.request.command.namespace()).cloned() {
            Some(volume) => self.spawn(conn, (job, Action::Reservation(request)), volume, origin),
            None => self.context.finish(conn, job, Status::INVALID_FIELD.into()),
        }
    }

    fn spawn(
        &mut self,
        conn: ConnId,
        (job, action): (Job, Action),
        volume: Rc<Volume>,
        origin: Origin,
    ) {
        let (context, image) = (self.context.clone(), self.image_of(&volume));
        let started_at = context.pulse.now();
        volume.used_at.set(started_at);
        self.tasks.spawn((), async move {
            let reply = context.run(&action, &image, origin).await.unwrap_or_else(|error| {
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
        let config = volume.config.borrow();
        let reservations = Replica::new(self.context.pool_of(&config), &config.image_id);
        let image = current.insert(Rc::new(OpenImage::new(reservations))).clone();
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
            let is_idle =
                now - volume.used_at.get() >= IDLE && !image.reservations.has_registrants();
            if (is_idle || volume.is_removed.get()) && Rc::strong_count(image) <= 3 {
                image.begin_closing();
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

/// Opens an image, and serves its watches until it is idle or lost. The next command then opens it again.
async fn keep_open(context: Rc<Context>, volume: Rc<Volume>, image: Rc<OpenImage>) {
    let config = volume.config.borrow().clone();
    let opened = async {
        let disk = Disk::open(&context.pool_of(&config), ImageRef::Id(&config.image_id)).await?;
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
        let closing = || image.until(|| image.is_closing.get());
        let serve_disk = async {
            select(
                pin!(disk.attend()),
                pin!(async {
                    closing().await;
                    disk.close().await
                }),
            )
            .await;
            image.begin_closing();
        };
        let deliver = |notice| {
            let (subsystem, namespace) = (volume.subsystem.clone(), volume.id);
            let notice = Box::new(NamespaceNotice { subsystem, namespace, notice });
            context.outcomes.borrow_mut().push(Outcome::Notice(notice));
        };
        let serve_reservations = async {
            select(pin!(image.reservations.attend(deliver)), pin!(closing())).await;
            image.begin_closing();
            image.reservations.close().await;
        };
        join(serve_disk, serve_reservations).await;
    }
    image.is_closing.set(true);
}

impl Context {
    async fn run(
        &self,
        action: &Action,
        image: &OpenImage,
        origin: Origin,
    ) -> Result<Reply, IoError> {
        image.until(|| image.opened.get().is_some()).await;
        let opened = image.opened.get().expect("the image has been opened");
        let (disk, pool) = opened.as_ref().map_err(IoError::clone)?;
        let (Origin { host, mut permit }, access) = (origin, action.access());
        let reservations = &image.reservations;
        if let Action::Reservation(request) = action {
            return Box::pin(reservations.execute(*request, host, &*permit)).await;
        }
        let _turn = match action {
            Action::Discard(ranges) => {
                Some(Box::pin(image.discards.enter(disk, ranges, &self.pulse)).await?)
            }
            _ => None,
        };
        if !reservations.admits(&host, access).await? {
            return Ok(Status::RESERVATION_CONFLICT.into());
        }
        // The OSDs would still accept overwrites, and spend the space on them that discards need.
        if action.needs_space() && self.is_full(*pool) {
            return Ok(Status::CAPACITY_EXCEEDED.into());
        }
        if access == Access::Write {
            permit = reservations.restrict(host, permit);
        }
        let (disk, mut is_header_fresh) = (disk.fenced(permit), false);
        let result = loop {
            match action.run(&disk).await {
                // The host may have learnt of a new size before this core.
                Err(IoError::OutOfRange) if !is_header_fresh => disk.forget_header(),
                // A part may have been written, which the status of a conflict would deny.
                Err(IoError::Abandoned) if !reservations.allows(&host, access) => {
                    return Ok(Status::ABORT_REQUESTED.into());
                }
                result => break result?,
            }
            is_header_fresh = true;
        };
        // A preemption does not wait for reads, so this one may have seen what the new holder has written.
        if access == Access::Read && !reservations.admits(&host, access).await? {
            return Ok(Status::RESERVATION_CONFLICT.into());
        }
        Ok(result.map_or_else(Reply::from, Reply::data))
    }

    fn pool_of(&self, config: &Namespace) -> Pool<EmbeddedClient> {
        Pool::new(self.client.clone(), PoolId(config.pool), &config.rados_namespace)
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
            let Volume { subsystem, id, .. } = volume;
            outcomes.push(Outcome::Warning(format!("namespace {id} of {subsystem}: {error}")));
        }
    }
}

impl Volume {
    fn new(subsystem: &str, id: u32, config: &Namespace) -> Self {
        Self {
            subsystem: subsystem.into(),
            id,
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
        let is_expected = matches!(status, Status::COMPARE_FAILURE | Status::RESERVATION_CONFLICT);
        counters.errors += u64::from(!status.is_success() && !is_expected);
        let tally = match action {
            Action::Nothing | Action::Reservation(_) => return,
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
