//! Watching an object: hearing what other clients say of it.

use crate::{Cluster, During, Error, Object};
use bytes::Bytes;
use objecter::{Completion, Heard, Notified, Request, WatchId};
use std::time::Duration;

/// A watched object. It ends with this value.
#[derive(Debug)]
pub struct Watch {
    cluster: Cluster,
    id: WatchId,
    object: String,
}

/// What another client says to all who watch an object. It waits for the answers of all; a notification that is dropped
/// is answered with no bytes.
#[derive(Debug)]
pub struct Notification {
    cluster: Cluster,
    watch: WatchId,
    id: u64,
    /// Number of the client that notifies.
    pub notifier: u64,
    pub payload: Bytes,
    is_answered: bool,
}

impl Watch {
    /// The next notification. Dropping the future loses none.
    ///
    /// # Errors
    /// [`Error::WatchLost`] when the OSD has given the watch up: notifications were perhaps missed. Look at the object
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
    /// Answers, and waits until the OSD knows it.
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
    /// Hears what other clients say with [`Object::notify`], from now on. The object has to exist.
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

    /// Tells all who watch the object, and returns their answers, and who gave none within `timeout` (whole seconds).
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
