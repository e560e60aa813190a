//! The exclusive lock of an image, which clients have in turn. librbd's: a lock of the class `lock` on the header,
//! whose cookie names its holder's watch. A holder without its watch is dead.

use super::messages::{self, ClientId, Message};
use super::{AtEnd, Inner, IoError, Layers, object_map};
use crate::calls::lock::{self, HolderId, Kind, NAME};
use crate::image::Image;
use crate::{Cluster, features, found, guard, support};
use futures_util::future::select;
use messenger::messages::Op;
use objecter::{Completion, Failure, Request, WatchId, Watchers};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
pub(super) use types::errno::ENOTCONN;
use types::errno::{EBLOCKLISTED, EBUSY, EEXIST, EROFS, ETIMEDOUT};
use types::{Decode, EntityAddr};

const TAG: &str = "internal";
/// Time for the holder to answer that it will give the lock up, and then to do so.
const ANSWER_TIME: Duration = Duration::from_secs(5);
const RELEASE_TIME: Duration = Duration::from_secs(10);
/// Before a client that does not answer is asked again.
const RETRY: Duration = Duration::from_secs(1);
/// Time for the client that asked for the lock to take it, before this one does again.
const YIELD: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lock {
    /// The image does without.
    Needless,
    Free,
    /// Given up for another client, whose turn it is.
    Yielded,
    Acquiring,
    Held,
    Releasing,
    /// For good.
    Lost {
        errno: i32,
    },
}

impl Lock {
    pub fn lost(self) -> Option<IoError> {
        match self {
            Self::Lost { errno } => Some(IoError::Lost { errno }),
            _ => None,
        }
    }
}

/// What the next step of a change is.
enum Step<C> {
    Acquire,
    Refresh,
    Go(Rc<Layers<C>>),
}

/// What a client does about a live holder of the lock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Manner {
    /// It requests the lock, and waits for it.
    Request,
    /// It leaves the lock there.
    Try,
}

fn cookie(watch: WatchId) -> String {
    format!("auto {}", watch.0)
}

impl<C: Cluster> Inner<C> {
    /// Waits for the lock, and begins a change of data, to be ended with [`Inner::end`]. Until then the lock is not
    /// given up.
    pub(super) async fn begin(&self) -> Result<Rc<Layers<C>>, IoError> {
        self.begin_if(Manner::Request).await?.ok_or(IoError::Locked)
    }

    /// Takes the lock unless a live client holds it. Returns whether this client may change the image now.
    pub(super) async fn try_lock(&self) -> Result<bool, IoError> {
        Ok(self.begin_if(Manner::Try).await?.map(|_| self.end()).is_some())
    }

    async fn begin_if(&self, manner: Manner) -> Result<Option<Rc<Layers<C>>>, IoError> {
        let watch = || self.watch.get().filter(|_| !self.is_read_only).ok_or(IoError::ReadOnly);
        watch()?;
        loop {
            // A feature that was enabled since the image was opened may rule writing out.
            support::check_write(&self.layers().await?[0])?;
            let step = self.state.until(|state| match state.lock {
                Lock::Lost { errno } => Some(Err(IoError::Lost { errno })),
                _ if state.is_unwatched || state.pauses > 0 => None,
                Lock::Held | Lock::Needless if state.is_stale || state.is_reading => {
                    Some(Ok(Step::Refresh))
                }
                Lock::Held | Lock::Needless => {
                    Some(support::check_write(state.image()).map(|()| {
                        state.changes += 1;
                        Step::Go(state.layers.clone())
                    }))
                }
                Lock::Free => {
                    state.lock = Lock::Acquiring;
                    Some(Ok(Step::Acquire))
                }
                Lock::Yielded | Lock::Acquiring | Lock::Releasing => None,
            });
            match step.await? {
                Step::Go(layers) => return Ok(Some(layers)),
                Step::Acquire if !Box::pin(self.acquire(watch()?, manner)).await? => {
                    return Ok(None);
                }
                Step::Acquire | Step::Refresh => {}
            }
        }
    }

    pub(super) fn end(&self) {
        self.state.change(|state| state.changes -= 1);
    }

    /// The image belongs to another client now, or this one to none.
    pub(super) fn lose(&self, errno: i32) {
        self.state.change(|state| {
            if state.lock.lost().is_none() {
                state.lock = Lock::Lost { errno };
            }
            state.map = None;
        });
        self.lost.change(|lost| *lost = self.state.look(|state| state.lock.lost()));
    }

    /// Returns false if the lock was left with its holder.
    async fn acquire(&self, watch: WatchId, manner: Manner) -> Result<bool, IoError> {
        let _end = AtEnd(|| {
            self.state.change(|state| {
                if state.lock == Lock::Acquiring {
                    state.lock = Lock::Free;
                }
            });
        });
        let image = self.state.look(|state| state.image().clone());
        let header = image.header();
        loop {
            let op = lock::lock(NAME, Kind::Exclusive, &cookie(watch), TAG, "");
            match image.pool.write_when_full(&header, vec![op]).await {
                // An attempt whose answer was not waited for.
                Ok(()) | Err(Failure::Errno(EEXIST)) => break,
                Err(Failure::Errno(EBUSY)) => {
                    if self.has_live_holder(&image).await? {
                        match manner {
                            Manner::Request => self.request_lock().await?,
                            Manner::Try => return Ok(false),
                        }
                    }
                }
                Err(Failure::Errno(errno @ EBLOCKLISTED)) => {
                    self.lose(errno);
                    return Err(IoError::Lost { errno });
                }
                Err(other) => return Err(other.into()),
            }
        }
        // The last holder may have changed everything.
        let is_needed = self.reload().await;
        if is_needed != Ok(true) {
            self.abandon().await;
            return is_needed.map(|_| true);
        }
        self.state.change(|state| {
            if state.lock == Lock::Acquiring {
                state.lock = Lock::Held;
                self.post(Message::Acquired(self.me()));
            }
        });
        Ok(true)
    }

    /// Reads the header and the object map again, as the holder of the lock. Returns whether the image still has the
    /// feature exclusive-lock. Unless it returns true, the lock has to be abandoned.
    pub(super) async fn reload(&self) -> Result<bool, IoError> {
        self.state.change(|state| state.is_stale = true);
        let image = self.layers().await?[0].clone();
        support::check_write(&image)?;
        let map = object_map::open(&image).await?;
        self.state.change(|state| state.map = map);
        Ok(image.has(features::EXCLUSIVE_LOCK))
    }

    /// Releases a lock that this client cannot use, although no other client has requested it.
    pub(super) async fn abandon(&self) {
        let is_ours = self.state.change(|state| {
            let is_ours = matches!(state.lock, Lock::Acquiring | Lock::Held);
            if is_ours {
                state.lock = Lock::Releasing;
            }
            is_ours
        });
        if is_ours {
            self.release(Lock::Free).await;
        }
    }

    /// Whether a client that still watches the image holds the lock. The lock of a dead one is broken.
    async fn has_live_holder(&self, image: &Image<C>) -> Result<bool, IoError> {
        let header = image.header();
        let Some((id, addr)) = holder(image).await? else { return Ok(false) };
        let watchers = image.pool.read(&header, vec![Op::list_watchers()]).await?;
        let Watchers(watchers) =
            Watchers::from_slice(&watchers.output(0).to_bytes()).map_err(|_| Failure::BadReply)?;
        let is_it = |cookie: u64, at: &EntityAddr| {
            id.cookie == self::cookie(WatchId(cookie)) && is_same(at, &addr)
        };
        let is_alive = watchers.iter().any(|watcher| is_it(watcher.cookie, &watcher.addr));
        if !is_alive {
            self.break_lock(image, &id, &addr).await?;
        }
        Ok(is_alive)
    }

    /// Sends a request that only the holder replies to. Returns its reply: 0 or a negative errno.
    pub(super) async fn ask_holder(&self, message: Message) -> Result<Option<i32>, IoError> {
        match self.notify(message).await {
            Ok(Completion::Notified(notified)) => {
                let reply = notified.replies.values().find(|reply| !reply.is_empty());
                Ok(reply.and_then(|reply| messages::read_response(reply).ok()))
            }
            Ok(_) => Err(Failure::BadReply.into()),
            Err(Failure::TimedOut | Failure::Errno(ETIMEDOUT)) => Ok(None),
            Err(other) => Err(other.into()),
        }
    }

    /// Asks the holder for the lock, and waits until it is worth trying again.
    async fn request_lock(&self) -> Result<(), IoError> {
        let released = self.state.look(|state| state.released);
        match self.ask_holder(Message::Request(self.me())).await? {
            Some(0) => {
                let is_released = |released: u64, before| (released != before).then_some(());
                let released = self.state.until(|state| is_released(state.released, released));
                select(pin!(released), pin!(self.cluster.sleep(RELEASE_TIME))).await;
            }
            Some(EROFS) => return Err(IoError::Locked),
            // One that does not answer is alive only as long as it watches.
            _ => self.cluster.sleep(RETRY).await,
        }
        Ok(())
    }

    /// First no OSD may take anything of the dead holder any more: its writes may still be under way.
    async fn break_lock(
        &self,
        image: &Image<C>,
        id: &HolderId,
        addr: &EntityAddr,
    ) -> Result<(), IoError> {
        if holder(image).await?.is_none_or(|(now, _)| now != *id) {
            return Ok(());
        }
        // A lock that this client had by a watch that it lost: what it sent before arrives before what it sends now.
        let is_own = id.client.num as u64 == self.client;
        // An invalid setting does not turn the fencing off.
        let settings = self.state.look(|state| state.settings.clone());
        if !is_own && settings.blocklists_on_break_lock() != Ok(false) {
            guard::blocklist(&self.cluster, addr).await?;
        }
        found(image.pool.write_when_full(&image.header(), vec![lock::break_lock(NAME, id)]).await)?;
        Ok(())
    }

    /// After the lock was set to [`Lock::Releasing`]: gives it up when nothing is under way, and sets it to `then`.
    pub(super) async fn release(&self, then: Lock) {
        let Some(watch) = self.watch.get() else { return };
        self.state.until(|state| (state.changes == 0).then_some(())).await;
        let image = self.state.look(|state| state.image().clone());
        self.state.change(|state| state.map = None);
        let released = async {
            object_map::close(&image).await?;
            let unlock = vec![lock::unlock(NAME, &cookie(watch))];
            found(image.pool.write_when_full(&image.header(), unlock).await)
        };
        if let Err(failure) = released.await {
            return self.lose(-failure.errno());
        }
        self.state.change(|state| {
            if state.lock == Lock::Releasing {
                state.lock = then;
                state.follow_features();
            }
        });
        self.say(Message::Released(self.me())).await;
    }

    /// The next client had its time to take the lock.
    pub(super) async fn end_yield(&self) {
        self.cluster.sleep(YIELD).await;
        self.state.change(|state| {
            if state.lock == Lock::Yielded {
                state.lock = Lock::Free;
            }
        });
    }

    /// Gives the lock up if this client has it, or is just getting it.
    pub(super) async fn give_up(&self) {
        let held = self.state.until(|state| match state.lock {
            Lock::Acquiring | Lock::Releasing => None,
            lock => Some(lock == Lock::Held),
        });
        if held.await {
            // This also recalls a loan.
            self.state.change(|state| state.lock = Lock::Releasing);
            self.release(Lock::Yielded).await;
        }
    }

    pub(super) async fn close(&self) {
        self.give_up().await;
        let Some(watch) = self.watch.get() else { return };
        self.lose(ENOTCONN);
        // An OSD forgets it by itself if this fails.
        let _ = self.cluster.request(Request::Unwatch(watch)).await;
    }

    /// Tells the other clients. Those that do not answer are not waited for long.
    pub(super) async fn say(&self, message: Message) {
        let _ = self.notify(message).await;
    }

    async fn notify(&self, message: Message) -> Result<Completion, Failure> {
        let image = self.state.look(|state| state.image().clone());
        let request = Request::Notify {
            pool: image.pool.id,
            nspace: image.pool.namespace.clone(),
            object: image.header(),
            payload: message.encode(),
            timeout: ANSWER_TIME,
        };
        self.cluster.request(request).await
    }
}

impl<C> super::State<C> {
    /// Starts or stops using the lock after the feature exclusive-lock was enabled or disabled. A client that went on
    /// without the lock would not maintain the object map, and snapshots would miss its writes.
    pub(super) fn follow_features(&mut self) {
        let has_feature = self.image().features & features::EXCLUSIVE_LOCK != 0;
        self.lock = match (self.lock, has_feature) {
            (Lock::Needless, true) => Lock::Free,
            (Lock::Free | Lock::Yielded, false) => Lock::Needless,
            (lock, _) => lock,
        };
    }

    /// Whether another client has to ask this one.
    pub(super) fn holds_for(&self, me: ClientId, asks: ClientId) -> bool {
        self.lock == Lock::Held && asks != me
    }
}

/// Who has the lock. An error if that is no client that gives it up.
pub async fn holder<C: Cluster>(
    image: &Image<C>,
) -> Result<Option<(HolderId, EntityAddr)>, IoError> {
    let Some(lock) = found(image.pool.ask(&image.header(), lock::get_info(NAME)).await)? else {
        return Ok(None);
    };
    let Some((id, holder)) = lock.holders.into_iter().next() else { return Ok(None) };
    if lock.tag != TAG || lock.kind != Kind::Exclusive || !id.cookie.starts_with("auto ") {
        return Err(IoError::Locked);
    }
    Ok(Some((id, holder.addr)))
}

/// Clients' addresses are told with one kind or another.
fn is_same(one: &EntityAddr, other: &EntityAddr) -> bool {
    (one.sock, one.nonce) == (other.sock, other.nonce)
}

impl<C: Cluster> Image<C> {
    pub(super) fn has_object_map(&self) -> bool {
        self.has(features::OBJECT_MAP) && self.flags & features::flag::OBJECT_MAP_INVALID == 0
    }
}
