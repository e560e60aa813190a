//! Fencing and epoch barriers: no write of a blocklisted client takes effect after a write that was sent with the map
//! that lists it, and its watches end.
//!
//! In each round a new client, the *victim*, appends to some objects and copies onto others. Its *successor* blocklists
//! it, waits for that map, and overwrites the objects, which must not change afterwards.

use super::client::Client;
use super::host::Host;
use super::{Checked, Stop};
use futures_util::future::{try_join, try_join_all};
use messenger::messages::Op;
use objecter::Failure;
use serde_json::json;
use std::cell::Cell;
use std::time::Duration;
use types::errno::EBLOCKLISTED;
use types::{EntityAddr, ObjectLocator};

const NAMESPACE: &str = "fencing";
const OBJECTS: [&str; 4] = ["a", "b", "c", "d"];
/// The victim watches this object, and copies from it.
const SOURCE: &str = "source";
const OF_VICTIM: &str = "victim ";
const OF_SUCCESSOR: &str = "successor ";
/// Longer than any world.
const FOREVER: Duration = Duration::from_secs(3600);
const REST: Duration = Duration::from_secs(2);

pub async fn run(host: &Host) -> Checked {
    let successor = Client::connect(host, NAMESPACE).await?;
    successor.op(SOURCE, Op::write_full(OF_VICTIM.into())).await?;
    while host.has_time() {
        round(host, &successor).await?;
    }
    Ok(())
}

async fn round(host: &Host, successor: &Client<'_>) -> Checked {
    host.waits_for("the victim's watch");
    let victim = Client::connect(host, NAMESPACE).await?;
    let watch = victim.watch(SOURCE, FOREVER).await?;
    let Some(watcher) = successor.watchers(SOURCE).await?.pop() else {
        return Err(Stop::violation(format!("{watch:?} is not listed")));
    };
    // This opens the victim's connections.
    try_join_all(OBJECTS.map(|object| victim.op(object, Op::append(OF_VICTIM.into())))).await?;
    successor.rest(REST).await;

    host.waits_for("the writes around a fence");
    let is_replaced = Cell::new(false);
    let writes = OBJECTS.map(|object| write_until_fenced(&victim, object, &is_replaced));
    let replacement = async {
        replace(successor, &victim, watcher.addr).await?;
        is_replaced.set(true);
        Ok(())
    };
    try_join(try_join_all(writes), replacement).await?;
    successor.rest(REST).await;
    for object in OBJECTS {
        let data = successor.read(object).await?;
        ensure!(
            data == OF_SUCCESSOR,
            "a fenced client wrote after its successor: {object} holds {data:?}"
        );
    }

    host.waits_for("the end of a fenced client's watch");
    while !successor.watchers(SOURCE).await?.is_empty() {
        successor.rest(REST).await;
    }
    Ok(())
}

/// Blocklists the victim, and overwrites its objects.
async fn replace(successor: &Client<'_>, victim: &Client<'_>, addr: EntityAddr) -> Checked {
    if victim.host.once_in(2) {
        // Its requests then carry an old epoch, and arrive together with the successor's.
        victim.stall(FOREVER);
    }
    let addr = format!("{}/{}", addr.sock.ok_or(Failure::BadReply)?, addr.nonce);
    successor
        .command(json!({ "prefix": "osd blocklist", "blocklistop": "add", "addr": addr }))
        .await?;
    victim.stall(Duration::ZERO);
    try_join_all(OBJECTS.map(|object| successor.op(object, Op::write_full(OF_SUCCESSOR.into()))))
        .await?;
    Ok(())
}

async fn write_until_fenced(
    victim: &Client<'_>,
    object: &str,
    is_replaced: &Cell<bool>,
) -> Checked {
    let began = victim.host.now();
    let op = match victim.host.once_in(3) {
        true => Op::copy_from(SOURCE, &ObjectLocator::new(victim.pool.id, NAMESPACE), 0),
        false => Op::append(OF_VICTIM.into()),
    };
    loop {
        let must_fail = is_replaced.get();
        match victim.op(object, op.clone()).await {
            Err(Failure::Errno(EBLOCKLISTED)) => return Ok(()),
            reply => reply?,
        };
        ensure!(!must_fail, "{object} accepts a new write of a fenced client");
        // The rests grow, so that a long wait for the monitors costs few writes.
        victim.rest(victim.host.now().since(began)).await;
    }
}
