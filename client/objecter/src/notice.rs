//! What a client hears of watched objects, and of its notifications.

use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::{self, Reader};
use types::{Decode, EntityAddr, EntityName};

/// Identifies a watch of this client. It is the watch's cookie on the wire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatchId(pub u64);

/// An event of a watch. A notification may be delivered again after a session was lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heard {
    /// A notification. Its sender waits until [`crate::Request::NotifyAck`] acknowledges it.
    Notify {
        /// Identifies it in the acknowledgement.
        id: u64,
        /// The global ID of the sender.
        notifier: u64,
        /// The bytes that the sender has passed.
        payload: Bytes,
    },
    /// The watch has ended, and notifications may have been missed.
    Lost {
        /// Negative: -107 (ENOTCONN) if the OSD has dropped the watch, -2 (ENOENT) if the object
        /// was removed, and -108 if this client is blocklisted.
        errno: i32,
    },
}

/// Identifies a watch of any client.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WatcherId {
    /// The client's global ID.
    pub client: u64,
    /// The number of the [`WatchId`] in that client.
    pub cookie: u64,
}

/// The decoded output of [`messenger::messages::Op::list_watchers`] (Ceph's
/// `obj_list_watch_response_t`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watchers(pub Vec<Watcher>);
/// One watch on an object, as its OSD lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watcher {
    /// The client's name with its global ID, such as `client.4123`.
    pub client: EntityName,
    /// The number of the [`WatchId`] in that client.
    pub cookie: u64,
    /// The client's address.
    pub addr: EntityAddr,
}
impl Decode for Watchers {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut list) = r.versioned("obj_list_watch_response_t", 1)?;
        let count = list.count("watchers", 6)?;
        let read = |_| {
            let (_, mut watcher) = list.versioned("watch_item_t", 2)?;
            let (client, cookie) = (watcher.get()?, watcher.u64()?);
            watcher.skip("timeout", 4)?;
            Ok(Watcher { client, cookie, addr: watcher.get()? })
        };
        (0..count).map(read).collect::<enc::Result<_>>().map(Self)
    }
}

/// How a notification ended.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Notified {
    /// The payload of each acknowledgement.
    pub replies: BTreeMap<WatcherId, Bytes>,
    /// The watchers that have not acknowledged it in time.
    pub missed: Vec<WatcherId>,
}

impl Notified {
    /// The data of the message that ends a notification (ceph-wire.md section 7.5).
    pub(crate) fn decode(bytes: &[u8]) -> enc::Result<Self> {
        if bytes.is_empty() {
            return Ok(Self::default());
        }
        let id = |(client, cookie)| WatcherId { client, cookie };
        let mut r = Reader::new(bytes);
        let replies: BTreeMap<(u64, u64), Bytes> = r.get()?;
        let missed: Vec<(u64, u64)> = r.get()?;
        Ok(Self {
            replies: replies.into_iter().map(|(watcher, reply)| (id(watcher), reply)).collect(),
            missed: missed.into_iter().map(id).collect(),
        })
    }
}
