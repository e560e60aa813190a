//! Ops on the watchers of an object: clients that get the notifications which others send about it. Who
//! watches is stored with the object, so that another primary knows it; the connections and timers are
//! in [`crate::watch`], which hears of an executed message by its [`WatchEvent`]s.

use super::engine::{Context, DONE, OpResult};
use super::*;
use messenger::messages::op::watch_op;
use std::time::Duration;
use types::enc::{self, versioned};
use types::{Decode, EVersion, EntityName, Reader};

/// Name of the xattr that holds an object's watchers. Clients' names begin with another letter.
pub const WATCHERS_XATTR: &[u8] = b"watchers";

/// A client that watches an object, under a number of its own choice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watcher {
    pub client: Caller,
    pub cookie: u64,
    /// It is gone when nothing was heard of it for so long.
    pub timeout: Duration,
}

/// One client may watch an object under several cookies.
pub type WatcherId = (EntityName, u64);

impl Watcher {
    pub fn id(&self) -> WatcherId {
        (self.client.name, self.cookie)
    }
}

/// What the primary adds to a request about watchers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hint {
    /// This version of the object names the watcher, so its ping need not read the others.
    Stored(EVersion, Watcher),
    /// The request's unwatch removes these watchers, which have expired.
    Expired(Vec<WatcherId>),
    /// These stored watchers are blocklisted, so a listing leaves them out.
    Fenced(Vec<WatcherId>),
}

impl Encode for Watcher {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.client.name.encode(out);
            self.client.addr.encode(out);
            self.cookie.encode(out);
            (self.timeout.as_secs() as u32).encode(out);
        });
    }
}
impl Decode for Watcher {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("watcher", 1)?;
        let client = Caller { name: r.get()?, addr: r.get()? };
        let (cookie, timeout) = (r.u64()?, Duration::from_secs(r.u32()?.into()));
        Ok(Self { client, cookie, timeout })
    }
}

/// What an executed message means for the watchers of its object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WatchEvent {
    /// The watchers of this version of the object. Some may be unknown here, after a change of primary.
    Known(EVersion, Vec<Watcher>),
    /// It listens on the connection that the message came by. Without `pings` only the end of that
    /// connection says that it is gone.
    Connected {
        watcher: Watcher,
        pings: bool,
    },
    /// These have unwatched or expired.
    Left(Vec<WatcherId>),
    /// There is no object any more.
    Deleted,
    Notify {
        id: u64,
        cookie: u64,
        timeout: Duration,
        payload: Bytes,
    },
    /// The watcher's answer to a notification.
    Answered {
        id: u64,
        cookie: u64,
        reply: Bytes,
    },
}

/// `asked`, or `default` of clients that ask for nothing.
fn seconds(asked: u32, default: Duration) -> Duration {
    if asked == 0 { default } else { Duration::from_secs(asked.into()) }
}

/// A request that was executed before has come again, perhaps by another connection: watchers of it
/// listen there.
pub fn connected_again(request: &OpRequest, limits: &Limits) -> Vec<WatchEvent> {
    let connected = |op: &Op| match op.request() {
        Ok(op::OpRequest::Watch { cookie, op, timeout_sec, .. }) if op != watch_op::UNWATCH => {
            let timeout = seconds(timeout_sec, limits.watch_timeout);
            let watcher = Watcher { client: request.caller, cookie, timeout };
            Some(WatchEvent::Connected { watcher, pings: op != watch_op::LEGACY_WATCH })
        }
        _ => None,
    };
    request.ops.iter().filter_map(connected).collect()
}

/// As [`super::execute`], with what the primary knows about the request's watchers.
pub fn execute(
    request: &OpRequest,
    object: &dyn ObjectReader,
    limits: &Limits,
    hint: Option<&Hint>,
) -> Result<Box<Execution>, Need> {
    engine::run(request, object, limits, hint)
}

/// Those who watch the object as the ops so far leave it.
pub(super) fn watchers(cx: &mut Context<'_>) -> Result<Vec<Watcher>, engine::Fail> {
    if let Some(watchers) = &cx.watchers {
        return Ok(watchers.clone());
    }
    let stored = match cx.before {
        Some(_) => cx.object.xattr(WATCHERS_XATTR)?,
        None => None,
    };
    let watchers: Vec<Watcher> = match stored {
        Some(value) => own_xattrs::decode(cx.object.name(), &value).map_err(Miss::from)?,
        None => Vec::new(),
    };
    if let Some(before) = cx.before.as_ref().filter(|_| !watchers.is_empty()) {
        cx.events.push(WatchEvent::Known(before.version, watchers.clone()));
    }
    cx.watchers = Some(watchers.clone());
    Ok(watchers)
}

pub(super) fn set_watchers(
    cx: &mut Context<'_>,
    watchers: Vec<Watcher>,
) -> Result<(), engine::Fail> {
    let name = Bytes::from_static(WATCHERS_XATTR);
    if watchers.is_empty() {
        cx.change(Change::RemoveXattr { name });
    } else {
        let value = watchers.to_vec();
        if value.len() > seastore::VALUE_BYTES_MAX {
            return Err(errno::E2BIG.into());
        }
        cx.change(Change::SetXattr { name, value: value.into() });
    }
    cx.watchers = Some(watchers);
    Ok(())
}

pub(super) fn watch(cx: &mut Context<'_>, cookie: u64, op: u8, timeout: u32) -> OpResult {
    if !cx.exists {
        return Err(errno::ENOENT.into());
    }
    let client = cx.request.caller;
    let timeout = seconds(timeout, cx.limits.watch_timeout);
    let watcher = Watcher { client, cookie, timeout };
    if op == watch_op::UNWATCH {
        return match cx.hint {
            Some(Hint::Expired(ids)) => unwatch(cx, ids.clone()),
            _ => unwatch(cx, vec![watcher.id()]),
        };
    }
    let unchanged = cx.before.as_ref().filter(|_| cx.watchers.is_none()).map(|info| info.version);
    let stored = match cx.hint {
        Some(Hint::Stored(version, stored))
            if unchanged == Some(*version) && stored.id() == watcher.id() =>
        {
            Some(*stored)
        }
        _ => watchers(cx)?.into_iter().find(|stored| stored.id() == watcher.id()),
    };
    let watcher = match (op, stored) {
        // A client that reconnects does not repeat its timeout.
        (_, Some(stored)) => stored,
        (watch_op::WATCH | watch_op::LEGACY_WATCH, None) => {
            let mut watchers = watchers(cx)?;
            watchers.push(watcher);
            set_watchers(cx, watchers)?;
            watcher
        }
        (watch_op::RECONNECT | watch_op::PING, None) => return Err(errno::ENOTCONN.into()),
        _ => return Err(errno::EINVAL.into()),
    };
    cx.events.push(WatchEvent::Connected { watcher, pings: op != watch_op::LEGACY_WATCH });
    DONE
}

fn unwatch(cx: &mut Context<'_>, mut ids: Vec<WatcherId>) -> OpResult {
    ids.sort_unstable();
    let mut watchers = watchers(cx)?;
    let count = watchers.len();
    watchers.retain(|watcher| ids.binary_search(&watcher.id()).is_err());
    if watchers.len() < count {
        set_watchers(cx, watchers)?;
        cx.events.push(WatchEvent::Left(ids));
    }
    DONE
}

/// The object is being deleted: nothing of it is left to watch.
pub(super) fn forget_watchers(cx: &mut Context<'_>) -> Result<(), engine::Fail> {
    if !watchers(cx)?.is_empty() {
        cx.events.push(WatchEvent::Deleted);
    }
    cx.watchers = Some(Vec::new());
    Ok(())
}

/// Output: the notification's id, by which the client knows the answer that follows.
pub(super) fn notify(
    cx: &mut Context<'_>,
    cookie: u64,
    timeout: u32,
    payload: Bytes,
    out: &mut Vec<Piece>,
) -> OpResult {
    watchers(cx)?;
    let notifies = |event: &&WatchEvent| matches!(event, WatchEvent::Notify { .. });
    let id = cx.request.notify_id + cx.events.iter().filter(notifies).count() as u64;
    let timeout = seconds(timeout, cx.limits.notify_timeout);
    cx.events.push(WatchEvent::Notify { id, cookie, timeout, payload });
    out.push(Piece::Bytes(id.to_vec().into()));
    DONE
}

pub(super) fn notify_ack(cx: &mut Context<'_>, id: u64, cookie: u64, reply: Bytes) -> OpResult {
    cx.events.push(WatchEvent::Answered { id, cookie, reply });
    DONE
}

/// `obj_list_watch_response_t`.
pub(super) fn list_watchers(cx: &mut Context<'_>, out: &mut Vec<Piece>) -> OpResult {
    let mut watchers = watchers(cx)?;
    if let Some(Hint::Fenced(ids)) = cx.hint {
        watchers.retain(|watcher| !ids.contains(&watcher.id()));
    }
    let mut reply = Vec::new();
    versioned(&mut reply, 1, 1, |reply| {
        (watchers.len() as u32).encode(reply);
        for watcher in &watchers {
            versioned(reply, 2, 1, |reply| {
                watcher.client.name.encode(reply);
                watcher.cookie.encode(reply);
                (watcher.timeout.as_secs() as u32).encode(reply);
                watcher.client.addr.encode(reply);
            });
        }
    });
    out.push(Piece::Bytes(reply.into()));
    DONE
}
