//! Ops on the watchers of an object: clients that get the notifications which others send about it. Who
//! watches is stored with the object, so that another primary knows it; the connections and timers are
//! in [`crate::watch`], which hears of an executed message by its [`WatchEvent`]s.

use super::engine::{Context, DONE, OpResult};
use super::*;
use messenger::messages::op::watch_op;
use std::time::Duration;
use types::enc::{self, versioned};
use types::{Decode, Reader};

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
    /// These watched it before: one of them may be unknown here, after a change of primary.
    Known(Vec<Watcher>),
    /// It listens on the connection that the message came by. Without `pings` only the end of that
    /// connection says that it is gone.
    Connected {
        watcher: Watcher,
        pings: bool,
    },
    /// It wants to hear no more.
    Left {
        cookie: u64,
    },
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

/// Those who watch the object as the ops so far leave it.
pub(super) fn watchers(cx: &mut Context<'_>) -> Result<Vec<Watcher>, engine::Fail> {
    if let Some(watchers) = &cx.watchers {
        return Ok(watchers.clone());
    }
    let stored = match cx.before {
        Some(_) => cx.object.xattr(WATCHERS_XATTR)?,
        None => None,
    };
    // Who cannot be read is not told, and comes again when it hears nothing.
    let watchers: Vec<Watcher> =
        stored.and_then(|bytes| Vec::from_slice(&bytes).ok()).unwrap_or_default();
    if !watchers.is_empty() {
        cx.events.push(WatchEvent::Known(watchers.clone()));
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
    let mut watchers = watchers(cx)?;
    let is_it = |w: &Watcher| w.cookie == cookie && w.client.name == client.name;
    let known = watchers.iter().position(is_it);
    match (op, known) {
        (watch_op::UNWATCH, Some(index)) => {
            watchers.remove(index);
            set_watchers(cx, watchers)?;
            cx.events.push(WatchEvent::Left { cookie });
        }
        (watch_op::WATCH | watch_op::LEGACY_WATCH, None) => {
            watchers.push(watcher);
            set_watchers(cx, watchers)?;
            let pings = op == watch_op::WATCH;
            cx.events.push(WatchEvent::Connected { watcher, pings });
        }
        (watch_op::RECONNECT | watch_op::PING, None) => return Err(errno::ENOTCONN.into()),
        (watch_op::UNWATCH, None) => {}
        // Who comes again does not say its timeout again.
        (op, Some(index)) => {
            let (watcher, pings) = (watchers[index], op != watch_op::LEGACY_WATCH);
            cx.events.push(WatchEvent::Connected { watcher, pings });
        }
        _ => return Err(errno::EINVAL.into()),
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
    let watchers = watchers(cx)?;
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
