//! Watching objects and notifying those who watch.

use super::super::connect::{Format, Pool, unexpected};
use super::printable;
use anyhow::{Result, bail};
use bytes::Bytes;
use client::{Completion, Failure, Heard, Request, Watcher, WatcherId, Watchers};
use messenger::messages::Op;
use serde_json::json;
use std::time::Duration;
use types::Decode;

/// Time in which watchers have to answer.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(10);

/// Prints what is notified until a line comes on stdin.
pub async fn watch(pool: &Pool, object: &str, format: Format) -> Result<()> {
    let (pool_id, nspace) = (pool.id, pool.nspace.clone());
    let request =
        Request::Watch { pool: pool_id, nspace, object: object.to_owned(), timeout: None };
    let watch = match pool.cluster.request(request).await? {
        Completion::Watching(watch) => watch,
        other => return Err(unexpected(other)),
    };
    if format == Format::Plain {
        println!("press enter to exit...");
    }
    // A thread of its own, as the end of the watch does not wait for a line.
    let (entered, mut line) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let _ = std::io::stdin().read_line(&mut String::new());
        let _ = entered.send(());
    });
    loop {
        let heard = tokio::select! {
            heard = pool.cluster.heard(watch) => heard,
            _ = &mut line => {
                return Ok(pool.cluster.request(Request::Unwatch(watch)).await.map(drop)?);
            }
        };
        let (notify, notifier, payload) = match heard {
            Heard::Notify { id, notifier, payload } => (id, notifier, payload),
            Heard::Lost { errno } => bail!("the watch is lost: {}", Failure::Errno(errno)),
        };
        match format {
            Format::Plain => {
                println!("NOTIFY cookie {} notify_id {notify} from {notifier}", watch.0);
                println!("{}", printable(&payload));
            }
            Format::Json => println!(
                "{}",
                json!({ "notify_id": notify, "notifier": notifier, "message": printable(&payload) })
            ),
        }
        let reply = Bytes::new();
        pool.cluster.request(Request::NotifyAck { watch, notify, reply }).await?;
    }
}

/// An error if a watcher did not answer.
pub async fn notify(pool: &Pool, object: &str, message: String, format: Format) -> Result<()> {
    let request = Request::Notify {
        pool: pool.id,
        nspace: pool.nspace.clone(),
        object: object.to_owned(),
        payload: message.into(),
        timeout: NOTIFY_TIMEOUT,
    };
    let notified = match pool.cluster.request(request).await? {
        Completion::Notified(notified) => notified,
        other => return Err(unexpected(other)),
    };
    match format {
        Format::Plain => {
            for (WatcherId { client, cookie }, reply) in &notified.replies {
                println!("reply client.{client} cookie {cookie} : {} bytes", reply.len());
            }
            for WatcherId { client, cookie } in &notified.missed {
                println!("timeout client.{client} cookie {cookie}");
            }
        }
        Format::Json => {
            let id = |w: &WatcherId| json!({ "client": w.client, "cookie": w.cookie });
            let replies: Vec<_> = notified.replies.keys().map(id).collect();
            let missed: Vec<_> = notified.missed.iter().map(id).collect();
            println!("{}", json!({ "replies": replies, "missed": missed }));
        }
    }
    if !notified.missed.is_empty() {
        bail!("{} watchers did not reply", notified.missed.len());
    }
    Ok(())
}

pub async fn list(pool: &Pool, object: &str, format: Format) -> Result<()> {
    let reply = pool.op(object, vec![Op::list_watchers()]).await?.output(0).to_bytes();
    let Watchers(watchers) = Watchers::from_slice(&reply).map_err(|_| Failure::BadReply)?;
    match format {
        Format::Plain => {
            for Watcher { client, cookie, addr } in watchers {
                println!("watcher={addr} {client} cookie={cookie}");
            }
        }
        Format::Json => {
            let each = watchers.iter().map(|Watcher { client, cookie, addr }| {
                json!({ "client": client.to_string(), "cookie": cookie, "address": addr.to_string() })
            });
            println!("{}", json!(each.collect::<Vec<_>>()));
        }
    }
    Ok(())
}
