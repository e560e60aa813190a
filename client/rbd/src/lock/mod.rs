//! The exclusive lock, which lets one client at a time change an image. It works as librbd's does.
//!
//! Every change lies between [`ExclusiveLock::begin`] and [`ExclusiveLock::end`]. The first one acquires the lock and
//! opens the object map. When another client requests the lock, it is released after the changes in flight.

pub mod forward;
pub mod lease;
pub mod owner;
pub mod watcher;

use crate::calls::features;
use crate::calls::lock::{self, Holder, HolderId, Kind, NAME};
use crate::header::{Header, Layers, support};
use crate::notify::messages::{ClientId, Message};
use crate::notify::{self, Notifier};
use crate::object_map::ObjectMap;
use crate::shared::{OnDrop, Shared, Waiters};
use crate::signature::Signature;
use crate::{Cluster, Error, Image, IoError, found};
use futures_util::future::select;
use objecter::{Failure, WatchId};
use slab::Slab;
use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Waker;
use std::time::Duration;
use types::errno::{EBLOCKLISTED, EBUSY, EEXIST, ENOENT, ENOTCONN, EROFS};

/// How long an owner may take to release the lock after it has agreed to.
const RELEASE_TIME: Duration = Duration::from_secs(10);
/// The delay before the lock is requested again from an owner that has not replied, or a refused watch is registered again.
const RETRY: Duration = Duration::from_secs(1);
/// How long the requester has to acquire a released lock, before this client may acquire it again.
const YIELD: Duration = Duration::from_secs(1);
/// After this many reads of a clone have missed, a free lock is worth the dozen requests that it takes. It is a power of two.
const MISSES_BEFORE_LOCKING: u64 = 64;

pub struct ExclusiveLock<C> {
    header: Rc<Header<C>>,
    map: Rc<ObjectMap>,
    notifier: Rc<Notifier<C>>,
    signature: Signature,
    is_read_only: bool,
    releases_after_maintenance: Cell<bool>,
    /// The last attempt to lock or to unlock has failed or was cancelled, so the header may name this client.
    is_in_doubt: Cell<bool>,
    state: Shared<State>,
    /// The changes in flight, which are woken only if the image is lost.
    abortable: RefCell<Slab<Waker>>,
    /// The reads of a clone that have found no object since this client last acquired the lock.
    misses: Cell<u64>,
    is_wanted_for_reads: Shared<bool>,
}

/// What an image is open for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

/// What an attempt to acquire the lock does if another client owns it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum IfOwned {
    Leave,
    BreakIfDead,
    /// It also breaks the lock of a dead owner.
    Request,
}

#[derive(Default)]
struct State {
    phase: Phase,
    /// The number of changes in flight.
    changes: usize,
    /// No change begins while this is not 0.
    pauses: usize,
    /// [`ExclusiveLock::paused`] is running.
    is_in_maintenance: bool,
    /// It has begun its change.
    is_maintaining: bool,
    /// How often another client has released the lock.
    releases: u64,
    /// Why a lost watch has not been replaced yet. Changes fail with this meanwhile.
    watch_failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Phase {
    #[default]
    Free,
    /// It was released for another client, which has not acquired it yet.
    Yielded,
    Acquiring,
    Owned,
    Releasing,
    /// The image is closed, or was taken from this client. This phase is final.
    Lost {
        errno: i32,
    },
}

impl<C: Cluster> ExclusiveLock<C> {
    pub fn new(
        header: Rc<Header<C>>,
        map: Rc<ObjectMap>,
        notifier: Rc<Notifier<C>>,
        access: Access,
        waiters: &Waiters,
    ) -> Self {
        let is_read_only = access == Access::Read;
        let state = Shared::new(State::default(), waiters);
        let signature = Signature::new(notifier.me().client);
        Self {
            header,
            map,
            notifier,
            signature,
            is_read_only,
            releases_after_maintenance: Cell::new(false),
            is_in_doubt: Cell::new(false),
            state,
            abortable: RefCell::default(),
            misses: Cell::new(0),
            is_wanted_for_reads: Shared::new(false, &Waiters::default()),
        }
    }

    /// How other clients know this open image.
    pub fn me(&self) -> ClientId {
        self.notifier.me()
    }

    pub fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// Has [`ExclusiveLock::paused`] release the lock, which spares loading the object map again.
    pub fn release_after_maintenance(&self) {
        self.releases_after_maintenance.set(true);
    }

    pub fn is_owned(&self) -> bool {
        self.phase() == Phase::Owned
    }

    /// Whether a change could begin without waiting for the lock.
    pub fn is_ready(&self) -> bool {
        let (phase, pauses) = self.state.read(|state| (state.phase, state.pauses));
        !self.is_read_only
            && pauses == 0
            && (phase == Phase::Owned || self.is_unused(phase))
            && self.header.left().is_none()
    }

    /// Waits for the lock, and begins a change. The lock is kept until [`ExclusiveLock::end`], also if the caller is
    /// cancelled, because its writes may still be in flight then.
    pub fn begin(&self) -> impl Future<Output = Result<Rc<Layers<C>>, IoError>> {
        self.begin_with(IfOwned::Request)
    }

    async fn begin_with(&self, if_owned: IfOwned) -> Result<Rc<Layers<C>>, IoError> {
        loop {
            if let Some(layers) = self.try_begin() {
                return Ok(layers);
            }
            if !Box::pin(self.prepare(if_owned)).await? {
                return Err(IoError::Locked);
            }
        }
    }

    /// Begins a change if that needs no waiting.
    pub fn try_begin(&self) -> Option<Rc<Layers<C>>> {
        let layers = self.header.current()?;
        (self.is_ready() && support::check_write(&layers[0]).is_ok()).then(|| {
            self.state.change_quietly(|state| state.changes += 1);
            layers
        })
    }

    pub fn end(&self) {
        self.state.change(|state| state.changes -= 1);
    }

    /// Waits until a change can begin. Returns false if the lock was left with its owner.
    async fn prepare(&self, if_owned: IfOwned) -> Result<bool, IoError> {
        if self.is_read_only {
            return Err(IoError::ReadOnly);
        }
        loop {
            // A feature that was enabled after the image was opened may rule out writing.
            support::check_write(&self.header.layers().await?[0])?;
            let must_acquire = self.state.until(|state| match state.phase {
                Phase::Lost { errno } => Some(Err(IoError::Lost { errno })),
                _ if state.pauses > 0 => state.watch_failure.map(|failure| Err(failure.into())),
                _ if self.header.left().is_some() => None,
                phase if phase == Phase::Owned || self.is_unused(phase) => Some(Ok(false)),
                phase => (phase == Phase::Free).then_some(Ok(true)),
            });
            match must_acquire.await? {
                true if !self.acquire(if_owned).await? => return Ok(false),
                false if self.header.current().is_some() && self.header.left().is_none() => {
                    return support::check_write(&self.image()).map(|()| true);
                }
                _ => {}
            }
        }
    }

    /// Runs `work` under the lock with no other change in flight, then reads the header and the object map again and
    /// notifies the other clients. `work` must not begin a change.
    pub async fn paused<T>(
        &self,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.paused_with(IfOwned::Request, work).await
    }

    /// As [`ExclusiveLock::paused`], but fails with [`Error::Locked`] if another live client owns the lock.
    pub async fn paused_unless_owned<T>(
        &self,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.paused_with(IfOwned::BreakIfDead, work).await
    }

    async fn paused_with<T>(
        &self,
        if_owned: IfOwned,
        work: impl AsyncFnOnce(&Image<C>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let take = |is_taken: &mut bool| (!std::mem::replace(is_taken, true)).then_some(());
        self.state.until(|state| take(&mut state.is_in_maintenance)).await;
        let maintenance = OnDrop(|| self.state.change(|state| state.is_in_maintenance = false));
        let before = self.begin_with(if_owned).await?[0].clone();
        self.state.change(|state| state.is_maintaining = true);
        let maintaining = OnDrop(|| self.state.change(|state| state.is_maintaining = false));
        let pause = self.pause();
        let drain = pin!(async {
            self.drain_to(1).await?;
            self.map.flush(&before).await;
            // Snapshots are protected and cloned without the lock.
            self.header.expire_image();
            let image = self.header.layers().await?[0].clone();
            support::check_maintenance(&image)?;
            // Another client may have flagged the loaded map as invalid, which needs no lock either.
            if self.map.is_loaded() && !image.has_valid_map() {
                self.map.open(&image, &self.signature).await?;
            }
            Ok(image)
        });
        let result = match self.unless_lost(drain).await {
            Ok(image) => work(&image).await,
            Err(error) => Err(error.into()),
        };
        self.header.expire_image();
        let has_lock = matches!(self.phase(), Phase::Owned | Phase::Releasing);
        let must_abandon =
            has_lock && (self.releases_after_maintenance.get() || self.reload().await != Ok(true));
        drop(maintaining);
        self.end();
        let notified = if must_abandon {
            // A client that learned of the release first would acquire a lock that the image has stopped using.
            let notified = notify::changed(&before).await;
            self.abandon(Phase::Owned).await;
            notified
        } else {
            drop((pause, maintenance));
            notify::changed(&before).await
        };
        result.and_then(|value| Ok(notified.map(|()| value)?))
    }

    /// Runs `work` while the other clients have paused their writes. They write only if the image has no lock.
    pub async fn quiesced<T>(&self, work: impl Future<Output = T>) -> Result<T, Failure> {
        if self.is_unused(self.phase()) {
            self.notifier.quiesced(work).await
        } else {
            Ok(work.await)
        }
    }

    /// Fails if the image is lost.
    pub fn check(&self) -> Result<(), IoError> {
        if let Phase::Lost { errno } = self.phase() { Err(IoError::Lost { errno }) } else { Ok(()) }
    }

    /// Runs `work`, but fails at once if the image is lost meanwhile.
    pub async fn unless_lost<T>(
        &self,
        mut work: Pin<&mut impl Future<Output = Result<T, IoError>>>,
    ) -> Result<T, IoError> {
        let key = Cell::new(None);
        let replace = |new| key.replace(new).map(|old| self.abortable.borrow_mut().remove(old));
        let _end = OnDrop(|| drop(replace(None)));
        let run = poll_fn(|context| {
            let poll = work.as_mut().poll(context);
            if poll.is_pending() {
                self.check()?;
                let new = self.abortable.borrow_mut().insert(context.waker().clone());
                replace(Some(new));
            }
            poll
        });
        run.await
    }

    /// Fails all current and later changes with the negative `errno`.
    pub fn lose(&self, errno: i32) -> IoError {
        if self.check().is_ok() {
            self.state.change(|state| state.phase = Phase::Lost { errno });
        }
        self.map.unload();
        self.notifier.unlist();
        self.abortable.borrow().iter().for_each(|(_, waker)| waker.wake_by_ref());
        IoError::Lost { errno }
    }

    /// Releases the lock after the changes in flight, and ends the watch.
    pub async fn close(&self) {
        if self.notifier.watch_id().is_some() {
            self.give_up().await;
            self.lose(ENOTCONN);
            self.notifier.unwatch().await;
        }
    }

    /// Whether the image has a watch, and is neither closed nor lost.
    pub fn is_watching(&self) -> bool {
        self.notifier.watch_id().is_some() && self.check().is_ok()
    }

    /// Counts a request that the object map would have spared. Attempts to get the lock for that back off exponentially.
    pub fn on_read_missed(&self) {
        self.misses.update(|count| count + 1);
        if self.misses.get() >= MISSES_BEFORE_LOCKING && self.misses.get().is_power_of_two() {
            self.is_wanted_for_reads.change(|is_wanted| *is_wanted = true);
        }
    }

    /// Acquires a free lock whenever reads want it, because only its owner may use the object map.
    async fn acquire_for_reads(&self) -> Infallible {
        loop {
            self.is_wanted_for_reads
                .until(|is_wanted| std::mem::take(is_wanted).then_some(()))
                .await;
            let image = self.image();
            let is_free = self.state.read(|state| state.phase == Phase::Free && state.pauses == 0);
            if is_free
                && !self.is_read_only
                && image.has_valid_map()
                && support::check_write(&image).is_ok()
            {
                // Reads work without it.
                let _ = self.acquire(IfOwned::Leave).await;
            }
        }
    }

    /// Repeats an attempt to lock whose result is unknown. Other clients would wait forever for an owner that does not reply.
    async fn resolve_doubt(&self) {
        let is_free = self.state.read(|state| state.phase == Phase::Free && state.pauses == 0);
        if is_free && self.is_in_doubt.get() {
            // The other client repeats its request.
            let _ = self.acquire(IfOwned::Leave).await;
        }
    }

    /// Returns false if the lock was left with its owner.
    async fn acquire(&self, if_owned: IfOwned) -> Result<bool, IoError> {
        self.advance(Phase::Free, Phase::Acquiring);
        let _end = OnDrop(|| _ = self.advance(Phase::Acquiring, Phase::Free));
        let (image, cookie) = (self.image(), self.cookie());
        let is_own = |id: &HolderId, holder: &Holder| {
            holder.description == self.signature.as_str()
                || id.client.num as u64 == self.notifier.me().client
        };
        // A client cannot fence itself, so it waits until its other handle has released the lock.
        let is_open_here = |id: &HolderId, holder: &Holder| {
            is_own(id, holder) && self.notifier.has_sibling(|it| owner::cookie(it) == id.cookie)
        };
        // This client's writes under an earlier watch arrive before its new ones. An invalid setting keeps fencing on.
        let must_fence = |id: &HolderId, holder: &Holder| {
            !is_own(id, holder) && self.header.settings().blocklists_on_break_lock() != Ok(false)
        };
        loop {
            let op =
                lock::lock(NAME, Kind::Exclusive, &cookie, owner::TAG, self.signature.as_str());
            self.is_in_doubt.set(true);
            let result = image.pool.write_when_full(&image.header(), vec![op]).await;
            self.is_in_doubt.set(!matches!(result, Ok(()) | Err(Failure::Errno(EEXIST | EBUSY))));
            match result {
                // A cancelled attempt may have succeeded.
                Ok(()) | Err(Failure::Errno(EEXIST)) => break,
                Err(Failure::Errno(EBUSY)) if if_owned == IfOwned::Leave => return Ok(false),
                // The lock that is needed now is that of a migration's target.
                Err(Failure::Errno(EBUSY)) if self.header.left().is_some() => return Ok(true),
                Err(Failure::Errno(EBUSY)) => {
                    match owner::break_unless_alive(&image, is_open_here, must_fence).await? {
                        true if if_owned == IfOwned::Request => self.request().await?,
                        true => return Ok(false),
                        false => {}
                    }
                }
                Err(Failure::Errno(EBLOCKLISTED)) => return Err(self.lose(EBLOCKLISTED)),
                Err(other) => return Err(other.into()),
            }
        }
        let is_needed = self.reload().await;
        if is_needed != Ok(true) {
            self.abandon(Phase::Acquiring).await;
        } else if self.advance(Phase::Acquiring, Phase::Owned) {
            self.misses.set(0);
            self.notifier.queue(Message::Acquired(self.notifier.me()));
        }
        is_needed.map(|_| true)
    }

    /// Requests the lock from its owner, and waits until another attempt is worthwhile.
    async fn request(&self) -> Result<(), IoError> {
        let (released, cluster) = (self.next_release(), self.notifier.cluster());
        match self.notifier.send(Message::Request(self.notifier.me())).await? {
            Some(0) => _ = select(pin!(released), pin!(cluster.sleep(RELEASE_TIME))).await,
            Some(EROFS) => return Err(IoError::Locked),
            _ => _ = select(pin!(released), pin!(cluster.sleep(RETRY))).await,
        }
        Ok(())
    }

    /// Completes when another client releases the lock after this call.
    fn next_release(&self) -> impl Future<Output = ()> {
        let before = self.state.read(|state| state.releases);
        self.state.until(move |state| (state.releases != before).then_some(()))
    }

    /// Reads the header and the object map again, as the owner. Unless it returns true, which means that the image still
    /// has the feature exclusive-lock and has not moved, the lock has to be abandoned.
    async fn reload(&self) -> Result<bool, IoError> {
        self.header.expire_image();
        let image = self.header.layers().await?[0].clone();
        if self.header.left().is_some() {
            return Ok(false);
        }
        support::check_write(&image)?;
        self.map.open(&image, &self.signature).await?;
        Ok(image.has(features::EXCLUSIVE_LOCK))
    }

    /// Releases a lock that this client cannot use, although no other client has requested it.
    async fn abandon(&self, from: Phase) {
        if self.advance(from, Phase::Releasing) {
            self.release(Phase::Free).await;
        }
    }

    /// Releases the lock if this client owns it or is acquiring it.
    async fn give_up(&self) {
        let is_settled = |phase| !matches!(phase, Phase::Acquiring | Phase::Releasing);
        self.state.until(|state| is_settled(state.phase).then_some(())).await;
        if self.advance(Phase::Owned, Phase::Releasing) {
            self.release(Phase::Yielded).await;
        }
    }

    /// Moves from [`Phase::Releasing`] to `then`, after the changes in flight.
    async fn release(&self, then: Phase) {
        if self.drain_to(0).await.is_err() {
            // Writes may still be in flight, so the next owner has to break the lock.
            return;
        }
        self.is_in_doubt.set(true);
        let unlock = async {
            self.map.close(&self.image()).await?;
            self.unlock().await
        };
        match unlock.await {
            Err(failure) if is_final(failure) => _ = self.lose(-failure.errno()),
            Err(_) => _ = self.advance(Phase::Releasing, then),
            Ok(()) => {
                self.advance(Phase::Releasing, then);
                let _ = self.notifier.send(Message::Released(self.notifier.me())).await;
            }
        }
    }

    /// Takes this client's lock off the header, if it is there.
    async fn unlock(&self) -> Result<(), Failure> {
        let (image, cookie) = (self.image(), self.cookie());
        let ops = vec![lock::unlock(NAME, &cookie)];
        if found(image.pool.write_when_full(&image.header(), ops).await)?.is_none() {
            // The next owner would blocklist this client for a lock that it has left under an earlier global ID.
            self.signature.break_own(&image, &image.header(), &cookie).await?;
        }
        self.is_in_doubt.set(false);
        Ok(())
    }

    /// Returns whether this client owns the lock that `requester` wants. If so, no further change begins, and
    /// [`ExclusiveLock::hand_over`] has to follow.
    fn on_request(&self, requester: ClientId) -> bool {
        requester != self.notifier.me() && self.advance(Phase::Owned, Phase::Releasing)
    }

    async fn hand_over(&self) {
        self.release(Phase::Yielded).await;
        self.notifier.cluster().sleep(YIELD).await;
        self.end_yield();
    }

    fn end_yield(&self) {
        self.advance(Phase::Yielded, Phase::Free);
    }

    fn on_released(&self) {
        self.state.change(|state| state.releases += 1);
    }

    /// Replaces a watch that is lost or on a migration's source, however long that is refused. The
    /// lock names that watch, so it is released, and the next change acquires it again. Changes in
    /// flight are safe, because a client that breaks the lock blocklists this one first.
    async fn rewatch(&self) -> Result<(), Failure> {
        let _pause = self.pause();
        self.give_up().await;
        let replace = async || {
            if self.is_in_doubt.get() {
                self.unlock().await?;
            }
            if self.header.left().is_none() {
                return self.notifier.watch().await;
            }
            self.notifier.move_to(&self.header.cached()[0]).await?;
            self.header.on_watch_moved();
            Ok(())
        };
        while let Err(failure) = replace().await {
            if is_final(failure) || self.check().is_err() {
                return Err(failure);
            }
            self.state.change(|state| state.watch_failure = Some(failure));
            self.notifier.cluster().sleep(RETRY).await;
        }
        self.state.change(|state| state.watch_failure = None);
        if let Err(lost) = self.check() {
            self.notifier.unwatch().await;
            return Err(Failure::Errno(-lost.errno()));
        }
        // Notifications were missed.
        self.header.expire();
        self.end_yield();
        Ok(())
    }

    /// Waits for the changes that began under the old header, if no lock separates them from the work of the client that
    /// has changed it. That client may rebuild the object map next, and must find their objects.
    async fn drain_unlocked_changes(&self) {
        if self.is_unused(self.phase()) {
            let _pause = self.pause();
            let _ = self.drain_to(0).await;
        }
    }

    /// Waits until no change of data is in flight, or the image is lost. A maintenance operation
    /// does not count, because it may itself wait for the other clients to quiesce.
    async fn drain_data(&self) {
        let is_drained = |state: &State| {
            state.changes == usize::from(state.is_maintaining)
                || matches!(state.phase, Phase::Lost { .. })
        };
        self.state.until(|state| is_drained(state).then_some(())).await;
    }

    /// Keeps new changes from beginning until the result is dropped.
    fn pause(&self) -> impl Sized {
        self.state.change(|state| state.pauses += 1);
        OnDrop(|| self.state.change(|state| state.pauses -= 1))
    }

    /// Fails if the image is lost, because its changes are then given up and never end.
    async fn drain_to(&self, changes: usize) -> Result<(), IoError> {
        let drained = self.state.until(|state| match state.phase {
            Phase::Lost { errno } => Some(Err(IoError::Lost { errno })),
            _ => (state.changes == changes).then_some(Ok(())),
        });
        drained.await
    }

    /// Whether changes need no lock. The feature may be enabled or disabled while the image is open.
    fn is_unused(&self, phase: Phase) -> bool {
        matches!(phase, Phase::Free | Phase::Yielded) && !self.image().has(features::EXCLUSIVE_LOCK)
    }

    /// Enters the phase `to` if the current one is `from`, and returns whether it was.
    fn advance(&self, from: Phase, to: Phase) -> bool {
        self.state.change(|state| (state.phase == from).then(|| state.phase = to).is_some())
    }

    fn phase(&self) -> Phase {
        self.state.read(|state| state.phase)
    }

    fn cookie(&self) -> String {
        owner::cookie(WatchId(self.notifier.me().watch))
    }

    /// The image that is watched.
    fn image(&self) -> Rc<Image<C>> {
        self.header.left().unwrap_or_else(|| self.header.cached()[0].clone())
    }
}

/// Whether a failure ends an open image: its client is blocklisted or has stopped, or the image is gone. Any other may pass,
/// as a denial does when its capabilities are corrected.
fn is_final(failure: Failure) -> bool {
    matches!(-failure.errno(), EBLOCKLISTED | ENOENT)
}
