//! A copy has one state of its source, although it is fetched in chunks.
//!
//! The source is replaced meanwhile by a copy of another object, if possible of one with the same user version, size and mtime.

use super::Checked;
use super::client::Client;
use super::host::Host;
use bytes::Bytes;
use futures_util::future::{join, try_join};
use messenger::messages::Op;
use objecter::Failure;
use std::time::Duration;
use types::ObjectLocator;
use types::errno::{EOVERFLOW, ERANGE};

const NAMESPACE: &str = "copies";
const SOURCE: &str = "source";
const TARGET: &str = "target";
const ORIGINALS: [&str; 2] = ["former", "latter"];
const REST: Duration = Duration::from_secs(3);

pub async fn run(host: &Host) -> Checked {
    let client = Client::connect(host, NAMESPACE).await?;
    host.waits_for("a copy");
    write_originals(&client).await?;
    while host.has_time() {
        let began = host.now();
        client.op(SOURCE, copy_of(&client, ORIGINALS[0])).await?;
        let copy_time = host.now().since(began).min(REST);
        let copy = async {
            client.rest(copy_time).await;
            client.op(TARGET, copy_of(&client, SOURCE)).await
        };
        let (replaced, copied) =
            join(client.op(SOURCE, copy_of(&client, ORIGINALS[1])), copy).await;
        replaced?;
        // As in Ceph, a copy fails if its source gets another version.
        if !matches!(copied, Err(Failure::Errno(ERANGE | EOVERFLOW))) {
            copied?;
            let data = client.read(TARGET).await?;
            ensure!(ORIGINALS.map(content).contains(&data), "a copy mixes two objects");
        }
        client.rest(REST).await;
    }
    Ok(())
}

/// A write that begins with a copy gets the source's version plus one, unless its PG has a higher one.
async fn write_originals(client: &Client<'_>) -> Checked {
    client.op(SOURCE, Op::create(false)).await?;
    let write = |object| {
        let ops = vec![copy_of(client, SOURCE), Op::write_full(content(object))];
        client.submit(client.pool.spec(object, ops))
    };
    for _ in (0..6).take_while(|_| client.host.has_time()) {
        let (first, second) = try_join(write(ORIGINALS[0]), write(ORIGINALS[1])).await?;
        if first.user_version == second.user_version {
            break;
        }
        let newer = ORIGINALS[usize::from(first.user_version < second.user_version)];
        client.op(SOURCE, copy_of(client, newer)).await?;
    }
    Ok(())
}

fn copy_of(client: &Client<'_>, source: &str) -> Op {
    Op::copy_from(source, &ObjectLocator::new(client.pool.id, NAMESPACE), 0)
}

/// It takes several chunks if their bound is shrunk.
fn content(original: &str) -> Bytes {
    original.repeat(3_500).into()
}
