//! Watch and notify: a client that watches an object receives the notifications that others send to it.

use crate::{Cluster, During, Error, Object};
use bytes::Bytes;
use objecter::{Completion, Heard, Notified, Request, WatchId};
use std::time::Duration;

/// A watch on an object. Dropping it ends the watch.
#[derive(Debug)]
pub struct Watch {
    cluster: Cluster,
    id: WatchId,
    object: String,
}

/// A message to all watchers of an object. Its sender waits for their replies, and dropping it sends an empty one.
#[derive(Debug)]
pub struct Notification {
    cluster: Cluster,
    watch: WatchId,
    id: u64,
    /// The global ID of the sender.
    pub notifier: u64,
    /// The bytes that the sender has passed to [`Object::notify`].
    pub payload: Bytes,
    is_answered: bool,
}

impl Watch {
    /// The next notification. Dropping the future loses none.
    ///
    /// # Errors
    /// [`Error::WatchLost`] when the OSD has dropped the watch. Notifications may have been missed, so read the object
    /// and watch it again.
    pub async fn next(&mut self) -> Result<Notification, Error> {
        match self.cluster.heard(self.id).await {
            Heard::Notify { id, notifier, payload } => {
                let cluster = self.cluster.clone();
                let watch = self.id;
                Ok(Notification { cluster, watch, id, notifier, payload, is_answered: false })
            }
            Heard::Lost { errno } => {
                Err(Error::WatchLost { during: During::new("watch", &self.object), errno: -errno })
            }
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.cluster.unwatch(self.id);
    }
}

impl Notification {
    /// Replies, and waits until the OSD has the reply.
    ///
    /// # Errors
    /// If the watch is lost.
    pub async fn answer(mut self, reply: impl Into<Bytes>) -> Result<(), Error> {
        self.is_answered = true;
        let request = self.ack(reply.into());
        let sent = self.cluster.request(request).await;
        sent.map(drop).map_err(|e| Error::of(e, During::new("answer", "a notification")))
    }

    fn ack(&self, reply: Bytes) -> Request {
        Request::NotifyAck { watch: self.watch, notify: self.id, reply }
    }
}

impl Drop for Notification {
    fn drop(&mut self) {
        if !self.is_answered {
            self.cluster.send(self.ack(Bytes::new()));
        }
    }
}

impl Object {
    /// Starts to receive the notifications of [`Object::notify`]. The object has to exist.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn watch(&self) -> Result<Watch, Error> {
        let (pool, nspace) = (self.pool().id(), self.pool().namespace_name().to_owned());
        let object = self.name().to_owned();
        let request = Request::Watch { pool, nspace, object, timeout: None };
        let cluster = self.pool().cluster().clone();
        match cluster.request(request).await {
            Ok(Completion::Watching(id)) => Ok(Watch { cluster, id, object: self.to_string() }),
            Ok(_) => Err(Error::BadReply(self.during("watch"))),
            Err(failure) => Err(Error::of(failure, self.during("watch"))),
        }
    }

    /// Notifies all watchers. Returns their replies, and those that sent none within `timeout` (whole seconds).
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn notify(
        &self,
        payload: impl Into<Bytes>,
        timeout: Duration,
    ) -> Result<Notified, Error> {
        let request = Request::Notify {
            pool: self.pool().id(),
            nspace: self.pool().namespace_name().to_owned(),
            object: self.name().to_owned(),
            payload: payload.into(),
            timeout,
        };
        match self.pool().cluster().request(request).await {
            Ok(Completion::Notified(notified)) => Ok(notified),
            Ok(_) => Err(Error::BadReply(self.during("notify"))),
            Err(failure) => Err(Error::of(failure, self.during("notify"))),
        }
    }
}
