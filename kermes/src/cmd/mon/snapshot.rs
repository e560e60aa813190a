//! Fetches a snapshot of the monitors' state as a client, in parts.

use crate::cmd::connect::{Cluster, ask_monitor};
use anyhow::{Result, ensure};
use messenger::Message;
use messenger::messages::TypedMessage;
use messenger::messages::quorum::StatePart;
use mon::commands::errno::EAGAIN;
use mon::kv::KvMap;
use mon::snapshot::{self, Incoming};
use mon::{STATE_COMMAND, STATE_PART};
use serde_json::json;

/// An election or a new session ends a transfer.
const RESTARTS_MAX: u32 = 10;

pub async fn fetch(cluster: &Cluster) -> Result<KvMap> {
    let mut incoming = Incoming::default();
    let mut restarts = 0;
    loop {
        let command = json!({"prefix": STATE_COMMAND, "offset": incoming.offset()});
        let (result, status, output) = ask_monitor(cluster, command.to_string()).await?;
        if result == EAGAIN && restarts < RESTARTS_MAX {
            incoming = Incoming::default();
            restarts += 1;
            continue;
        }
        ensure!(result == 0, "{STATE_COMMAND}: {status}");
        if status != STATE_PART {
            return Ok(snapshot::decode(&output)?);
        }
        let message = Message { kind: StatePart::KIND, front: output, ..Message::default() };
        if let Some(store) = incoming.add(&StatePart::from_message(&message)?)? {
            return Ok(store);
        }
    }
}
