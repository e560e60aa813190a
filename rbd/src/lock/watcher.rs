//! What other clients say about the image, and what is to be said to them.

use super::lock::{ENOTCONN, Lock};
use super::messages::{ClientId, Message, response};
use super::{Disk, Inner};
use crate::{Cluster, Image};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use objecter::{Completion, Failure, Heard, Request, WatchId};
use std::collections::VecDeque;
use types::errno::{EOPNOTSUPP, ETIMEDOUT};

enum Event {
    Heard(Heard),
    Say(Message),
    /// A new watch in place of a lost one.
    Watched(Result<WatchId, Failure>),
    Done,
}

pub(super) async fn watch<C: Cluster>(image: &Image<C>) -> Result<WatchId, Failure> {
    let (pool, nspace) = (image.pool.id, image.pool.namespace.clone());
    let request = Request::Watch { pool, nspace, object: image.header(), timeout: None };
    match image.pool.cluster.request(request).await? {
        Completion::Watching(watch) => Ok(watch),
        _ => Err(Failure::BadReply),
    }
}

impl<C: Cluster> Disk<C> {
    /// Answers other clients, and gives the lock up when one asks for it. To be awaited beside everything that is
    /// done with the disk; it ends when the disk is closed or lost.
    pub async fn attend(&self) {
        let this = &*self.0;
        let Some(mut watch) = this.watch.get() else { return };
        let mut tasks = FuturesUnordered::new();
        tasks.push(this.listen(watch).boxed_local());
        tasks.push(this.next_to_say().boxed_local());
        while let Some(event) = tasks.next().await {
            match event {
                Event::Heard(Heard::Lost { errno: ENOTCONN | ETIMEDOUT })
                    if this.state.look(|state| state.lock.lost().is_none()) =>
                {
                    tasks.push(this.watch_again().map(Event::Watched).boxed_local());
                }
                Event::Watched(Ok(new)) => {
                    watch = new;
                    tasks.push(this.listen(watch).boxed_local());
                }
                Event::Watched(Err(failure)) => return this.lose(-failure.errno()),
                Event::Heard(Heard::Lost { errno }) => return this.lose(errno),
                Event::Heard(Heard::Notify { id, notifier, payload }) => {
                    tasks.push(this.listen(watch).boxed_local());
                    tasks.push(self.answer(watch, id, notifier, payload).boxed_local());
                }
                Event::Say(message) => {
                    tasks.push(this.next_to_say().boxed_local());
                    tasks.push(this.say(message).map(|()| Event::Done).boxed_local());
                }
                Event::Done => {}
            }
        }
    }

    async fn answer(&self, watch: WatchId, notify: u64, notifier: u64, payload: Bytes) -> Event {
        let this = &*self.0;
        let message = Message::decode(&payload).unwrap_or(Message::Other);
        let (reply, has_work) = match message {
            Message::Request(client) if this.must_yield(client) => (response(0), true),
            Message::Perform(id, _) => this.admit(id),
            // A client that gets this reply requests the lock, and runs the operation itself.
            Message::Other if this.state.look(|state| state.lock == Lock::Held) => {
                (response(EOPNOTSUPP), false)
            }
            _ => (Bytes::new(), false),
        };
        this.note(&message);
        if message == Message::Header && notifier != this.client {
            this.drain_unlocked_changes().await;
        }
        let _ = this.cluster.request(Request::NotifyAck { watch, notify, reply }).await;
        match message {
            Message::Request(_) if has_work => {
                this.release(Lock::Yielded).await;
                this.end_yield().await;
            }
            Message::Perform(id, operation) if has_work => self.run_requested(id, &operation).await,
            _ => {}
        }
        Event::Done
    }
}

impl<C: Cluster> Inner<C> {
    /// The OSD has given the watch up, as it did not hear this client for long. The lock names that watch, so it is
    /// given up too, and the next change takes it anew. Changes that are under way are safe: a client that breaks the
    /// lock shuts this one out first.
    async fn watch_again(&self) -> Result<WatchId, Failure> {
        self.state.change(|state| state.is_unwatched = true);
        self.give_up().await;
        let watch = watch(&self.state.look(|state| state.image().clone())).await?;
        if let Some(lost) = self.state.look(|state| state.lock.lost()) {
            let _ = self.cluster.request(Request::Unwatch(watch)).await;
            return Err(Failure::Errno(-lost.errno()));
        }
        self.watch.set(Some(watch));
        self.state.change(|state| {
            // Notifications were missed.
            (state.is_unwatched, state.is_stale) = (false, true);
            if state.lock == Lock::Yielded {
                state.lock = Lock::Free;
            }
        });
        Ok(watch)
    }

    async fn listen(&self, watch: WatchId) -> Event {
        Event::Heard(self.cluster.heard(watch).await)
    }

    async fn next_to_say(&self) -> Event {
        Event::Say(self.outbox.until(VecDeque::pop_front).await)
    }

    /// Queues a message for the other clients.
    pub(super) fn post(&self, message: Message) {
        self.outbox.change(|outbox| outbox.push_back(message));
    }

    /// Waits for the changes that began under the old header, if no lock keeps them apart from the notifier's work. That
    /// client may rebuild the object map next, and must find their objects.
    async fn drain_unlocked_changes(&self) {
        if self.state.look(|state| state.lock != Lock::Needless) {
            return;
        }
        self.state.change(|state| state.pauses += 1);
        self.state.until(|state| (state.changes == 0).then_some(())).await;
        self.state.change(|state| state.pauses -= 1);
    }

    /// Whether this client has the lock that `client` asks for. Then no change begins any more.
    fn must_yield(&self, client: ClientId) -> bool {
        self.state.change(|state| {
            let holds = state.holds_for(self.me(), client);
            if holds {
                state.lock = Lock::Releasing;
            }
            holds
        })
    }

    fn note(&self, message: &Message) {
        self.state.change(|state| match *message {
            Message::Progress { id, done, total } => state.requests.on_progress(id, done, total),
            Message::Complete { id, result } => state.requests.on_complete(id, result),
            Message::Header => state.is_stale = true,
            Message::Released(client) if client != self.me() => state.released += 1,
            // It has what it asked for.
            Message::Acquired(client) if client != self.me() && state.lock == Lock::Yielded => {
                state.lock = Lock::Free;
            }
            _ => {}
        });
    }
}
