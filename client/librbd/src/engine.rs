//! One connection to a cluster, and the rules for which thread works on it.
//!
//! The client, its images and all requests are futures behind one lock, and the thread that holds the lock runs them.
//! A caller encodes and sends its own request. A caller that waits becomes the *poller*: it sleeps in epoll without the
//! lock, and receives for all threads. Other waiting threads follow it on a condition variable.
//!
//! The background thread does only what no caller can:
//! * It runs callbacks, and is the poller while requests with callbacks are in flight. A callback may take a lock that its
//!   program holds during another call, so it cannot run inside that call.
//! * It is the poller while no caller comes, to answer other clients and keep watches alive.
//! * It keeps the time for a caller that is the poller, whose every sleep would otherwise set and cancel a kernel timer.
//! * It sends the rest of a burst of submissions together.

use crate::completion::{Completion, Driver};
use crate::error::{self, Errno, Result};
use crate::fork::Process;
use crate::notification::{Notification, Queue};
use crate::open_image::OpenImage;
use client::{ClientConfig, LocalCluster};
use executor::Executor;
use runtime::allocator::reuse_blocks;
use runtime::clock::Clock;
use runtime::rdma::RdmaConfig;
use runtime::sockets::{Events, Poller};
use slab::Slab;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;
use types::Instant;
use types::node::LogLevel;

/// The background thread becomes the poller when no caller has been one for this long.
const STANDBY: Duration = Duration::from_millis(50);
/// A request of this size is sent at once: its system call costs little beside its bytes.
const LARGE_BYTES: usize = 64 << 10;
/// This many submissions with no reply between them are a burst.
const BURST: usize = 3;
/// A caller's queue is sent in this many batches, so that the caller, the OSD and its device each have one to work on.
const BATCHES: u64 = 3;
/// A caller that has waited long for its replies gains nothing from that, and each send costs both ends more than a request.
/// While it has completions to reap, it may hold its requests back for this part of that wait.
const SLACK_PART: u32 = 4;

thread_local! {
    static IS_BACKGROUND: Cell<bool> = const { Cell::new(false) };
}

pub struct Engine {
    core: Mutex<Core>,
    /// Where waiting callers follow the poller.
    followers: Condvar,
    /// Where the background thread waits while it is not needed.
    standby: Condvar,
    poller: Arc<Poller>,
    clock: Clock,
    /// How long a poller spins before it sleeps.
    busy_poll: Duration,
    process: Process,
}

/// What tasks work with. It is reachable only under the engine's lock.
pub struct Local {
    pub cluster: LocalCluster,
    pub executor: Executor,
    pub images: RefCell<Slab<Rc<OpenImage>>>,
    /// Completions for the background thread to deliver, in order.
    due: RefCell<VecDeque<Delivery>>,
    /// Requests in flight, and those of them that the background thread will deliver.
    in_flight: Cell<usize>,
    in_background: Cell<usize>,
    /// A waiting caller may be able to go on.
    has_news: Cell<bool>,
}

struct Delivery {
    completion: Arc<Completion>,
    notification: Option<Arc<Notification>>,
}

struct Core {
    /// `None` after the shutdown.
    local: Option<Rc<Local>>,
    poller: Option<Sleep>,
    followers: usize,
    background: Background,
    thread: Option<JoinHandle<()>>,
    /// A caller has come since the background thread last looked.
    has_callers: bool,
    /// Submissions since the last send, and since the last reply.
    unsent: usize,
    burst: usize,
    /// Until then a caller that is reaping need not send.
    slack_until: Instant,
    /// Counts the completions that the background thread has taken from `due`, and those that it is done with.
    taken: u64,
    delivered: u64,
}

// SAFETY: the `Rc`s in `local` are cloned and dropped only under the lock. None gets out: what `Engine::call` and
// `Engine::submit` take and return is `Send`, and the tasks that hold them are part of `local`.
unsafe impl Send for Core {}

/// The poller's current wait.
#[derive(Clone, Copy)]
struct Sleep {
    until: Instant,
    is_callers: bool,
    /// Without a timeout, the background thread ends it.
    has_timeout: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Background {
    /// It will send and look for work before it waits again.
    Running,
    Standby,
    Polling,
}

type Guard<'a> = MutexGuard<'a, Core>;

/// An asynchronous request, without its work.
pub struct Submission<'a> {
    pub completion: Arc<Completion>,
    pub notification: Option<&'a Arc<Notification>>,
    pub bytes: usize,
}

impl Engine {
    pub fn start(
        config: ClientConfig,
        rdma: Option<RdmaConfig>,
        busy_poll: Duration,
    ) -> Result<Arc<Self>> {
        let log = |level, text: &str| {
            if matches!(level, LogLevel::Warn | LogLevel::Error) {
                error::report(text);
            }
        };
        let cluster = LocalCluster::new(config, rdma, None, Arc::new(log))?;
        let poller = cluster.poller();
        let local = Local {
            cluster,
            executor: Executor::default(),
            images: RefCell::default(),
            due: RefCell::default(),
            in_flight: Cell::new(0),
            in_background: Cell::new(0),
            has_news: Cell::new(false),
        };
        let core = Core {
            local: Some(Rc::new(local)),
            poller: None,
            followers: 0,
            background: Background::Running,
            thread: None,
            has_callers: true,
            unsent: 0,
            burst: 0,
            slack_until: Instant::ZERO,
            taken: 0,
            delivered: 0,
        };
        let engine = Arc::new(Self {
            core: Mutex::new(core),
            followers: Condvar::new(),
            standby: Condvar::new(),
            poller,
            clock: Clock::new(),
            busy_poll,
            process: Process::current(),
        });
        let own = engine.clone();
        let thread = spawn_without_signals(move || own.run_background())?;
        engine.lock()?.thread = Some(thread);
        Ok(engine)
    }

    /// Fails in a forked child.
    pub fn check_process(&self) -> Result<()> {
        self.process.check()
    }

    fn lock(&self) -> Result<Guard<'_>> {
        self.check_process()?;
        reuse_blocks();
        Ok(self.relock())
    }

    fn relock(&self) -> Guard<'_> {
        self.core.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` to its end.
    pub fn call<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&Rc<Local>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let core = self.lock()?;
        let (local, result) = (core.local()?, Arc::new(Mutex::new(None)));
        let (own, slot) = (local.clone(), result.clone());
        local.executor.start((), async move {
            let result = work(&own).await;
            *slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
            own.has_news.set(true);
        });
        let result = || result.lock().unwrap_or_else(PoisonError::into_inner);
        self.wait(core, Instant::NEVER, |_| result().is_some())?;
        result().take().expect("the wait has ended")
    }

    /// Starts `work`, whose result goes to the completion.
    pub fn submit(
        self: &Arc<Self>,
        submission: Submission<'_>,
        work: impl AsyncFnOnce(&Local) -> Result<usize> + Send + 'static,
    ) -> Result<()> {
        let Submission { completion, notification, bytes } = submission;
        let mut core = self.lock()?;
        let local = core.local()?;
        let is_reaped = notification.is_some_and(|notification| notification.signals_ahead());
        let in_background = !is_reaped && (completion.has_callback() || notification.is_some());
        completion.bind(self.clone(), is_reaped)?;
        let (own, own_notification) = (local.clone(), notification.cloned());
        let queue = notification.and_then(|notification| notification.on_submit());
        local.in_flight.update(|count| count + 1);
        local.in_background.update(|count| count + usize::from(in_background));
        local.executor.start((), async move {
            completion.finish(work(&own).await);
            own.on_finished(Delivery { completion, notification: own_notification }, in_background);
        });
        local.executor.run();
        core.unsent += 1;
        core.burst += 1;
        core.has_callers |= !in_background;
        if bytes >= LARGE_BYTES || !self.defer_send(&mut core, queue) {
            core.send();
        }
        // After the send, this system call overlaps with the OSD's work.
        notification.inspect(|notification| notification.signal_ahead());
        self.publish(&mut core);
        Ok(())
    }

    /// Whether a thread that is about to come will send the request with others. A caller that comes back to reap has a
    /// `queue`.
    fn defer_send(&self, core: &mut Core, queue: Option<Queue>) -> bool {
        if let Some(Queue { depth, has_ready }) = queue {
            let has_slack = || has_ready && self.clock.mono() < core.slack_until;
            return core.poller.is_none() && (core.unsent as u64 * BATCHES < depth || has_slack());
        }
        // A callback wakes its program before the background thread is back. A lone request gains nothing by waiting for that.
        let joins_others = core.background == Background::Running && !core.has_lone_request();
        if !joins_others && core.burst < BURST {
            return false;
        }
        self.wake_background(core);
        true
    }

    fn wake_background(&self, core: &mut Core) {
        match std::mem::replace(&mut core.background, Background::Running) {
            Background::Running => {}
            Background::Standby => self.standby.notify_one(),
            Background::Polling => self.poller.wake(),
        }
    }

    /// Wakes the threads that have to react to what the lock's holder has done. Comes before every unlock.
    fn publish(&self, core: &mut Core) {
        let Some(local) = &core.local else { return };
        let has_news = local.has_news.take();
        if core.followers > 0 && (has_news || core.poller.is_none()) {
            self.followers.notify_all();
        }
        if let Some(sleep) = &mut core.poller
            && sleep.until != Instant::ZERO
            && (has_news && sleep.is_callers || local.cluster.deadline() < sleep.until)
        {
            sleep.until = Instant::ZERO;
            self.poller.wake();
        }
        if !local.due.borrow().is_empty() || local.in_background.get() > 0 && core.poller.is_none()
        {
            self.wake_background(core);
        }
    }

    /// Works or waits until `is_done`, which runs under the lock, but for at most `limit`.
    pub fn wait_at_most(&self, limit: Duration, mut is_done: impl FnMut() -> bool) -> Result<()> {
        self.wait(self.lock()?, self.clock.mono() + limit, |_| is_done())
    }

    /// Waits for the callbacks of all requests that have finished, unless this is one of them.
    pub fn wait_for_callbacks(&self) -> Result<()> {
        if IS_BACKGROUND.get() {
            return Ok(());
        }
        let core = self.lock()?;
        let finished = core.taken + core.local()?.due.borrow().len() as u64;
        self.wait(core, Instant::NEVER, |core| core.delivered >= finished)
    }

    fn wait<'a>(
        &'a self,
        mut core: Guard<'a>,
        limit: Instant,
        mut is_done: impl FnMut(&Core) -> bool,
    ) -> Result<()> {
        loop {
            core.local()?;
            core.has_callers = true;
            core.send();
            if is_done(&core) {
                break;
            }
            let time_left = self.clock.until(limit);
            if time_left == Some(Duration::ZERO) {
                break;
            }
            if core.poller.is_none() {
                core = self.poll_once(core, limit, true);
            } else {
                self.publish(&mut core);
                core.followers += 1;
                core = wait_on(&self.followers, core, time_left);
                core.followers -= 1;
            }
        }
        self.publish(&mut core);
        Ok(())
    }

    /// Is the poller for one wait, and runs the tasks that can go on after it.
    fn poll_once<'a>(&'a self, mut core: Guard<'a>, limit: Instant, is_callers: bool) -> Guard<'a> {
        let Some(local) = &core.local else { return core };
        let (now, until) = (self.clock.mono(), limit.min(local.cluster.deadline()));
        let spins = local.in_flight.get() > 0 || is_callers;
        // This thread has seen the news, and its deadline is the newest: only the others have to be woken.
        core.poller = Some(Sleep { until: Instant::ZERO, is_callers, has_timeout: true });
        self.publish(&mut core);
        let has_timeout = core.background != Background::Standby || until <= now + STANDBY;
        core.poller = Some(Sleep { until, is_callers, has_timeout });
        drop(core);
        let mut events = Events::default();
        if spins && !self.busy_poll.is_zero() {
            let end = until.min(now + self.busy_poll);
            while events.is_empty() && self.clock.until(end) != Some(Duration::ZERO) {
                // Other threads that are ready need the CPU more.
                std::thread::yield_now();
                self.poller.wait(Some(Duration::ZERO), &mut events);
            }
        }
        if events.is_empty() {
            self.poller.wait(has_timeout.then(|| self.clock.until(until)).flatten(), &mut events);
        }
        let mut core = self.relock();
        core.poller = None;
        core.burst = 0;
        let woken = self.clock.mono();
        core.slack_until = woken + woken.since(now) / SLACK_PART;
        if let Some(local) = &core.local {
            local.cluster.receive(&events);
            local.executor.run();
        }
        core
    }

    fn run_background(&self) {
        IS_BACKGROUND.set(true);
        reuse_blocks();
        let (mut core, mut batch) = (self.relock(), VecDeque::new());
        loop {
            core.background = Background::Running;
            core.send();
            let Some(local) = &core.local else { return };
            std::mem::swap(&mut batch, &mut *local.due.borrow_mut());
            let is_needed = local.in_background.get() > 0 || !core.has_callers;
            if !batch.is_empty() {
                core = self.deliver(core, &mut batch);
            } else if is_needed && core.poller.is_none() {
                core.background = Background::Polling;
                core = self.poll_once(core, Instant::NEVER, false);
            } else {
                let soon = self.clock.mono() + STANDBY;
                self.return_timeout(&mut core, soon);
                self.publish(&mut core);
                (core.background, core.has_callers) = (Background::Standby, false);
                core = wait_on(&self.standby, core, Some(STANDBY));
            }
        }
    }

    /// Has a poller whose deadline is not after `limit` keep its own time.
    fn return_timeout(&self, core: &mut Core, limit: Instant) {
        if let Some(sleep) = &mut core.poller
            && !sleep.has_timeout
            && sleep.until <= limit
        {
            sleep.has_timeout = true;
            self.poller.wake();
        }
    }

    fn deliver<'a>(&'a self, mut core: Guard<'a>, batch: &mut VecDeque<Delivery>) -> Guard<'a> {
        core.taken += batch.len() as u64;
        // A callback may take any time.
        self.return_timeout(&mut core, Instant::NEVER);
        self.publish(&mut core);
        drop(core);
        for Delivery { completion, notification } in batch.drain(..) {
            completion.deliver();
            notification.inspect(|notification| notification.on_complete(completion));
        }
        let mut core = self.relock();
        core.delivered = core.taken;
        core.local.as_ref().inspect(|local| local.has_news.set(true));
        core
    }

    /// Drops all requests without completing them, closes the connections, and ends the background thread.
    pub fn shut_down(&self) {
        let Ok(mut core) = self.lock() else { return };
        if let Some(local) = core.local.take() {
            local.executor.cancel(|()| true);
        }
        let thread = core.thread.take();
        drop(core);
        self.followers.notify_all();
        self.standby.notify_one();
        self.poller.wake();
        if let Some(thread) = thread.filter(|_| !IS_BACKGROUND.get()) {
            let _ = thread.join();
        }
    }
}

impl Driver for Engine {
    fn poll(&self) {
        let Ok(mut core) = self.lock() else { return };
        core.has_callers = true;
        core.send();
        if core.poller.is_none() {
            core = self.poll_once(core, Instant::ZERO, true);
            core.send();
        }
        self.publish(&mut core);
    }

    fn wait_until(&self, is_done: &dyn Fn() -> bool) -> Result<()> {
        if is_done() { Ok(()) } else { self.wait(self.lock()?, Instant::NEVER, |_| is_done()) }
    }
}

impl Core {
    fn local(&self) -> Result<&Rc<Local>> {
        self.local.as_ref().ok_or(Errno::SHUT_DOWN)
    }

    /// Whether the request that was just submitted is the only one, and follows at most one callback.
    fn has_lone_request(&self) -> bool {
        let is_only = |local: &Rc<Local>| local.in_flight.get() + local.due.borrow().len() == 1;
        self.taken - self.delivered <= 1 && self.local.as_ref().is_some_and(is_only)
    }

    /// Sends all requests. A send can let a task go on, by returning its buffer.
    fn send(&mut self) {
        self.unsent = 0;
        let Some(local) = &self.local else { return };
        local.executor.run();
        local.cluster.send();
        while local.executor.run() {
            local.cluster.send();
        }
    }
}

impl Local {
    fn on_finished(&self, delivery: Delivery, in_background: bool) {
        self.in_flight.update(|count| count - 1);
        self.has_news.set(true);
        if in_background {
            self.in_background.update(|count| count - 1);
            return self.due.borrow_mut().push_back(delivery);
        }
        match delivery.notification {
            Some(notification) => notification.on_complete(delivery.completion),
            // It has no callback.
            None => delivery.completion.deliver(),
        }
    }
}

fn wait_on<'a>(condition: &Condvar, core: Guard<'a>, limit: Option<Duration>) -> Guard<'a> {
    match limit {
        None => condition.wait(core).unwrap_or_else(PoisonError::into_inner),
        Some(limit) => {
            condition.wait_timeout(core, limit).unwrap_or_else(PoisonError::into_inner).0
        }
    }
}

/// Signals are meant for the program's own threads.
fn spawn_without_signals(body: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>> {
    let builder = std::thread::Builder::new().name("kermes-rbd".into()).stack_size(8 << 20);
    // SAFETY: zero is valid for a signal set, and the pointers are to sets on this stack.
    unsafe {
        let (mut all, mut before) = (std::mem::zeroed(), std::mem::zeroed());
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut before);
        let thread = builder.spawn(body);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const before, std::ptr::null_mut());
        Ok(thread?)
    }
}
