//! The exclusive lock of an image, which clients have in turn. librbd's: a lock of the class `lock` on the header,
//! whose cookie names its holder's watch. A holder without its watch is dead.

use super::messages::{self, ClientId, Message};
use super::{AtEnd, Inner, IoError, Layers, object_map};
use crate::calls::lock::{self, HolderId, Kind, NAME};
use crate::image::Image;
use crate::{Cluster, features, found};
use futures_util::future::select;
use messenger::messages::Op;
use objecter::{Completion, Failure, Request, WatchId, Watchers};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
pub(super) use types::errno::ENOTCONN;
use types::errno::{EBLOCKLISTED, EBUSY, EEXIST, EROFS};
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

fn cookie(watch: WatchId) -> String {
    format!("auto {}", watch.0)
}

impl<C: Cluster> Inner<C> {
    /// Waits for the lock, and begins a change of data, to be ended with [`Inner::end`]. Until then the lock is not
    /// given up.
    pub(super) async fn begin(&self) -> Result<Rc<Layers<C>>, IoError> {
        let watch = || self.watch.get().ok_or(IoError::ReadOnly);
        watch()?;
        loop {
            self.layers().await?;
            let step = self.state.until(|state| match state.lock {
                Lock::Lost { errno } => Some(Err(IoError::Lost { errno })),
                _ if state.is_unwatched => None,
                Lock::Held | Lock::Needless if state.is_stale => Some(Ok(Step::Refresh)),
                Lock::Held | Lock::Needless => {
                    state.changes += 1;
                    Some(Ok(Step::Go(state.layers.clone())))
                }
                Lock::Free => {
                    state.lock = Lock::Acquiring;
                    Some(Ok(Step::Acquire))
                }
                Lock::Yielded | Lock::Acquiring | Lock::Releasing => None,
            });
            match step.await? {
                Step::Go(layers) => return Ok(layers),
                Step::Refresh => {}
                Step::Acquire => self.acquire(watch()?).await?,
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
    }

    async fn acquire(&self, watch: WatchId) -> Result<(), IoError> {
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
                Err(Failure::Errno(EBUSY)) => self.make_way(&image).await?,
                Err(Failure::Errno(errno @ EBLOCKLISTED)) => {
                    self.lose(errno);
                    return Err(IoError::Lost { errno });
                }
                Err(other) => return Err(other.into()),
            }
        }
        // The last holder may have changed everything.
        self.state.change(|state| state.is_stale = true);
        let layers = self.layers().await?;
        let map = object_map::open(&layers[0]).await?;
        self.state.change(|state| {
            state.map = map;
            if state.lock == Lock::Acquiring {
                state.lock = Lock::Held;
                state.said.push_back(Message::Acquired(self.me()));
            }
        });
        Ok(())
    }

    /// Asks the holder for the lock, or breaks it if that is dead.
    async fn make_way(&self, image: &Image<C>) -> Result<(), IoError> {
        let header = image.header();
        let Some((id, addr)) = holder(image).await? else { return Ok(()) };
        let watchers = image.pool.read(&header, vec![Op::list_watchers()]).await?;
        let Watchers(watchers) =
            Watchers::from_slice(&watchers.output(0).to_bytes()).map_err(|_| Failure::BadReply)?;
        let is_it = |cookie: u64, at: &EntityAddr| {
            id.cookie == self::cookie(WatchId(cookie)) && is_same(at, &addr)
        };
        if !watchers.iter().any(|watcher| is_it(watcher.cookie, &watcher.addr)) {
            return self.break_lock(image, &id, &addr).await;
        }
        let released = self.state.look(|state| state.released);
        let request = Request::Notify {
            pool: image.pool.id,
            nspace: image.pool.namespace.clone(),
            object: header,
            payload: Message::Request(self.me()).encode(),
            timeout: ANSWER_TIME,
        };
        let Completion::Notified(notified) = self.cluster.request(request).await? else {
            return Err(Failure::BadReply.into());
        };
        let answer = notified.replies.values().find(|reply| !reply.is_empty());
        match answer.map(|answer| messages::read_response(answer)) {
            Some(Ok(0)) => {
                let is_released = |released: u64, before| (released != before).then_some(());
                let released = self.state.until(|state| is_released(state.released, released));
                select(pin!(released), pin!(self.cluster.sleep(RELEASE_TIME))).await;
            }
            Some(Ok(EROFS)) => return Err(IoError::Locked),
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
        if let (Some(sock), false) = (addr.sock, is_own) {
            let cmd = format!(
                r#"{{"prefix":"osd blocklist","blocklistop":"add","addr":"{sock}/{}"}}"#,
                addr.nonce
            );
            let request = Request::Command { cmd, input: Default::default() };
            match self.cluster.request(request).await? {
                Completion::Command { result: 0.., .. } => {}
                Completion::Command { result, .. } => return Err(Failure::Errno(result).into()),
                _ => return Err(Failure::BadReply.into()),
            }
            // What this client sends from now on tells OSDs of the map that has it.
            self.cluster.request(Request::NewestMap).await?;
        }
        found(image.pool.write_when_full(&image.header(), vec![lock::break_lock(NAME, id)]).await)?;
        Ok(())
    }

    /// After the lock was set to [`Lock::Releasing`]: gives it up when nothing is under way.
    pub(super) async fn release(&self) {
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
                state.lock = Lock::Yielded;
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
            Lock::Held => {
                state.lock = Lock::Releasing;
                Some(true)
            }
            _ => Some(false),
        });
        if held.await {
            self.release().await;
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
        let image = self.state.look(|state| state.image().clone());
        let request = Request::Notify {
            pool: image.pool.id,
            nspace: image.pool.namespace.clone(),
            object: image.header(),
            payload: message.encode(),
            timeout: ANSWER_TIME,
        };
        let _ = self.cluster.request(request).await;
    }
}

impl<C> super::State<C> {
    /// Whether another client has to ask this one.
    pub(super) fn holds_for(&self, me: ClientId, asks: ClientId) -> bool {
        self.lock == Lock::Held && asks != me
    }
}

/// Who has the lock. An error if that is no client that gives it up.
async fn holder<C: Cluster>(image: &Image<C>) -> Result<Option<(HolderId, EntityAddr)>, IoError> {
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
