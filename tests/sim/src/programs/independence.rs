//! The independence of PGs: requests that wait for an inactive PG never stop the same client's requests for other PGs.
//!
//! A client makes a second pool inactive, and sends requests that need it. It activates the pool only when its requests
//! for the world's pool have completed, so any dependence is a deadlock. Then the waiting requests have to complete too.

use super::Checked;
use super::client::{Client, find_pool};
use super::host::Host;
use futures_util::future::try_join_all;
use messenger::messages::Op;
use objecter::OpSpec;
use serde_json::json;
use std::time::Duration;
use types::ObjectLocator;

const NAMESPACE: &str = "independence";
pub const IDLE_POOL: &str = "idle";
/// More replicas than any world with programs has OSDs.
const TOO_MANY: u32 = 10;
const SOURCE: &str = "source";
const DATA: &str = "data";
const REST: Duration = Duration::from_secs(6);

pub async fn run(host: &Host) -> Checked {
    let client = Client::connect(host, NAMESPACE).await?;
    let set = |var, value: u32| {
        client.command(json!({ "prefix": "osd pool set", "pool": IDLE_POOL, "var": var, "val": value.to_string() }))
    };
    client.op(SOURCE, Op::write_full(DATA.into())).await?;
    client.command(json!({ "prefix": "osd pool create", "pool": IDLE_POOL, "pg_num": 4, "size": TOO_MANY })).await?;
    set("min_size", TOO_MANY).await?;
    let idle = find_pool(&client.pool.cluster, IDLE_POOL).await?;

    let mut waiting = Vec::new();
    for number in 0..host.within(1..9) {
        let object = format!("waiting{number}");
        let send = |pool, op| client.submit(OpSpec::new(pool, NAMESPACE, &object, vec![op]));
        waiting.push(send(idle, Op::write_full(DATA.into())));
        // A read without a length may have the largest reply.
        waiting.extend((0..host.within(0..8)).map(|_| send(idle, Op::read(0, 0))));
        let copy = Op::copy_from(&object, &ObjectLocator::new(idle, NAMESPACE), 0);
        waiting.push(send(client.pool.id, copy));
    }
    host.waits_for("healthy PGs while others are inactive");
    let result = use_healthy_pgs(&client).await;

    host.waits_for("PGs that have become active");
    set("size", 3).await?;
    for reply in waiting {
        // A copy may look for its source before that is written.
        rbd::found(reply.await)?;
    }
    result
}

async fn use_healthy_pgs(client: &Client<'_>) -> Checked {
    let locator = ObjectLocator::new(client.pool.id, NAMESPACE);
    let copy_and_read = async |number: u32| -> Checked {
        let object = format!("healthy{number}");
        client.op(&object, Op::copy_from(SOURCE, &locator, 0)).await?;
        let data = client.read(&object).await?;
        ensure!(data == DATA, "{object} holds {data:?}");
        Ok(())
    };
    loop {
        client.rest(REST).await;
        try_join_all((0..8).map(&copy_and_read)).await?;
        if !client.host.has_time() || client.host.once_in(8) {
            return Ok(());
        }
    }
}
