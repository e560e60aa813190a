//! A pool keeps its objects when one epoch renames it, changes it, and moves its PGs to OSDs that have no copy.
//!
//! The pool is the program's own, because other clients find theirs by its name. It has two replicas, so that four OSDs
//! are enough to replace both.

use super::Checked;
use super::client::{Client, find_pool};
use super::host::Host;
use futures_util::future::try_join_all;
use messenger::messages::Op;
use objecter::Request;
use serde_json::{Value, json};
use std::time::Duration;

const PGS: u32 = 4;
const OBJECTS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const REST: Duration = Duration::from_secs(8);

pub async fn run(host: &Host, osds: usize) -> Checked {
    let mut client = Client::connect(host, "").await?;
    let create = json!({ "prefix": "osd pool create", "pool": name(0), "pg_num": PGS, "size": 2 });
    client.command(create).await?;
    client.pool.id = find_pool(&client.pool.cluster, &name(0)).await?;
    for round in (1..).take_while(|_| host.has_time()) {
        host.waits_for("a pool that moves");
        let write = |object| client.op(object, Op::write_full(name(round).into()));
        try_join_all(OBJECTS.map(write)).await?;
        rename_and_move(&client, round, osds).await?;
        for object in OBJECTS {
            let data = rbd::found(client.read(object).await)?;
            ensure!(data == Some(name(round).into()), "{}/{object} holds {data:?}", name(round));
        }
        client.rest(REST).await;
    }
    Ok(())
}

fn name(round: u32) -> String {
    format!("moving{round}")
}

/// Sends all commands at once. The first occupies the monitors' log, so that the others mostly share an epoch.
async fn rename_and_move(client: &Client<'_>, round: u32, osds: usize) -> Checked {
    let priority = (round % 2 + 1).to_string();
    let mut commands = vec![
        json!({ "prefix": "config-key set", "key": "moving", "val": name(round) }),
        json!({ "prefix": "osd pool rename", "srcpool": name(round - 1), "destpool": name(round) }),
        json!({ "prefix": "osd pool set", "pool": name(round), "var": "recovery_priority", "val": priority }),
    ];
    for pg in 0..PGS {
        let first = client.host.index(osds);
        let ids = [first, (first + 1) % osds].map(|osd| format!("osd.{osd}"));
        let pgid = format!("{}.{pg:x}", client.pool.id.0);
        commands.push(json!({ "prefix": "osd pg-upmap", "pgid": pgid, "id": ids }));
    }
    // Their results are ignored, because a resend may change their order.
    let send = |command: &Value| {
        client.request(Request::Command { cmd: command.to_string(), input: Default::default() })
    };
    try_join_all(commands.iter().map(send)).await?;
    client.request(Request::NewestMap).await?;
    Ok(())
}
