//! Notifications: a watcher never misses one unnoticed.
//!
//! Every watch that stood when a notification began has acknowledged it, is reported to the notifier as timed out, or
//! has ended. The client of a watch that has ended learns of that. Two watchers stall for about as long as their timeouts.

use super::client::Client;
use super::host::Host;
use super::{Checked, Launcher};
use bytes::Bytes;
use futures_util::future::{Either, select};
use messenger::messages::Op;
use objecter::{Completion, Failure, Heard, Notified, Request, WatchId, WatcherId};
use rbd::Cluster;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use types::errno::ENOTCONN;

const NAMESPACE: &str = "notifications";
const OBJECT: &str = "watched";
const REST: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Model {
    /// The watches that their clients believe to stand.
    watches: RefCell<BTreeSet<WatcherId>>,
    is_over: Cell<bool>,
}

pub fn start(launcher: &mut Launcher<'_>) {
    let model = Rc::new(Model::default());
    for name in ["watcher.0", "watcher.1"] {
        let model = model.clone();
        launcher.spawn(name, async move |host| run_watcher(host, &model).await);
    }
    launcher.spawn("notifier", async move |host| {
        let result = run_notifier(host, &model).await;
        model.is_over.set(true);
        result
    });
}

async fn run_watcher(host: &Host, model: &Model) -> Checked {
    let client = Client::connect(host, NAMESPACE).await?;
    client.op(OBJECT, Op::create(false)).await?;
    while !model.is_over.get() {
        host.waits_for("a watch");
        let timeout = Duration::from_secs(host.within(1..6));
        let id = client.watch(OBJECT, timeout).await?;
        host.waits_for("notifications");
        model.watches.borrow_mut().insert(id);
        let result = listen(&client, model, id, timeout).await;
        model.watches.borrow_mut().remove(&id);
        result?;
    }
    Ok(())
}

/// Acknowledges notifications until the watch is lost or the notifier has finished.
async fn listen(client: &Client<'_>, model: &Model, id: WatcherId, timeout: Duration) -> Checked {
    let (host, watch) = (client.host, WatchId(id.cookie));
    while !model.is_over.get() {
        if host.has_time() && host.once_in(12) {
            client.stall(timeout * host.within(5..12) as u32 / 10);
        }
        let (heard, rest) = (pin!(client.pool.cluster.heard(watch)), pin!(client.rest(2 * REST)));
        let Either::Left((heard, _)) = select(heard, rest).await else { continue };
        match heard {
            Heard::Lost { errno: ENOTCONN } => return Ok(()),
            Heard::Lost { errno } => return Err(Failure::Errno(errno).into()),
            Heard::Notify { id: notify, payload, .. } => {
                let reply = reply_to(&payload, id);
                // This fails if the watch is lost, which is heard next.
                let _ = client.request(Request::NotifyAck { watch, notify, reply }).await;
            }
        }
    }
    let _ = client.request(Request::Unwatch(watch)).await;
    Ok(())
}

fn reply_to(payload: &Bytes, watcher: WatcherId) -> Bytes {
    format!("watch {} has heard {}", watcher.cookie, payload.escape_ascii()).into()
}

async fn run_notifier(host: &Host, model: &Model) -> Checked {
    let client = Client::connect(host, NAMESPACE).await?;
    client.op(OBJECT, Op::create(false)).await?;
    host.waits_for("a notification that every watcher acknowledges");
    let mut has_reached_all = false;
    while host.has_time() || !has_reached_all {
        client.rest(REST).await;
        let watches = model.watches.borrow().clone();
        let Notified { replies, missed } = notify(&client).await?;
        has_reached_all = watches.iter().all(|id| replies.contains_key(id));
        for id in watches.iter().filter(|id| !replies.contains_key(id) && !missed.contains(id)) {
            let listed = client.watchers(OBJECT).await?;
            let has_ended =
                listed.iter().all(|it| (it.client.num as u64, it.cookie) != (id.client, id.cookie));
            ensure!(has_ended, "a notification has passed over {id:?}, which still watches");
        }
    }
    Ok(())
}

/// Sends a notification, and checks the replies that it has got.
async fn notify(client: &Client<'_>) -> Checked<Notified> {
    let began = client.host.now();
    let payload = Bytes::from(began.0.to_string());
    let timeout = Duration::from_secs(client.host.within(1..8));
    let request = Request::Notify {
        pool: client.pool.id,
        nspace: NAMESPACE.into(),
        object: OBJECT.into(),
        payload: payload.clone(),
        timeout,
    };
    let Completion::Notified(notified) = client.request(request).await? else {
        return Err(Failure::BadReply.into());
    };
    let took = client.host.now().since(began);
    ensure!(
        notified.missed.is_empty() || took >= timeout,
        "a timeout of {timeout:?} has ended after {took:?}"
    );
    for (id, reply) in &notified.replies {
        ensure!(
            *reply == reply_to(&payload, *id),
            "the reply of {id:?} to {payload:?} is {reply:?}"
        );
    }
    Ok(notified)
}
