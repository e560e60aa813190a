//! `kermes rbd group snap`.

use super::{name_of, open, with_snapshot};
use crate::cmd::rbd::schedules::{self, ScheduleCommand};
use crate::cmd::rbd::{Session, print};
use anyhow::{Context, Result};
use clap::Subcommand;
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum SnapCommand {
    /// Create a snapshot, for which the writers of all images pause
    Create {
        /// [POOL/[NAMESPACE/]]GROUP@SNAPSHOT
        snapshot: String,
    },
    /// List the snapshots of a group, the oldest first
    #[command(visible_alias = "list")]
    Ls { group: String },
    /// Remove a snapshot; a part that has clones is hidden until they are gone
    #[command(visible_alias = "remove")]
    Rm { snapshot: String },
    /// Rename a snapshot; a schedule then never removes it
    Rename { snapshot: String, new_name: String },
    /// Roll all images back to a snapshot; stop their guest first, and all later writes are lost
    Rollback { snapshot: String },
    /// Take and remove snapshots of a group periodically
    #[command(subcommand)]
    Schedule(ScheduleCommand),
}

pub async fn run(s: &Session, command: SnapCommand) -> Result<()> {
    let (what, argument) = match command {
        SnapCommand::Ls { group } => return list(s, &group).await,
        SnapCommand::Schedule(command) => return schedules::run(s, command, true).await,
        SnapCommand::Create { ref snapshot } => ("create", snapshot),
        SnapCommand::Rm { ref snapshot } => ("rm", snapshot),
        SnapCommand::Rename { ref snapshot, .. } => ("rename", snapshot),
        SnapCommand::Rollback { ref snapshot } => ("rollback", snapshot),
    };
    let (name, snapshot) = with_snapshot(s, argument)?;
    let group = open(s, &name).await?;
    let done = match &command {
        SnapCommand::Create { .. } => group.create_snapshot(&snapshot).await,
        SnapCommand::Rm { .. } => group.remove_snapshot(&snapshot).await,
        SnapCommand::Rename { new_name, .. } => group.rename_snapshot(&snapshot, new_name).await,
        _ => group.roll_back(&snapshot, &s.progress("rolling back")).await,
    };
    done.with_context(|| format!("group snap {what} {name}"))
}

async fn list(s: &Session, group: &str) -> Result<()> {
    let name = name_of(s, group)?;
    let all = open(s, &name).await?.snapshots().await.with_context(|| name.to_string())?;
    let mut rows = Vec::new();
    for record in &all.records {
        let state = if all.is_complete(record) { "complete" } else { "incomplete" };
        let time = all.parts(record).first().map(|(_, info)| print::time(info.taken));
        rows.push(vec![
            record.id.clone(),
            record.name.clone(),
            state.into(),
            time.unwrap_or_default(),
        ]);
    }

    if s.is_json() {
        let value = |row: &Vec<String>| json!({"id": row[0], "snapshot": row[1], "state": row[2], "timestamp": row[3]});
        print::json(&rows.iter().map(value).collect());
    } else if !rows.is_empty() {
        print::table(&["ID", "NAME", "STATE", "TIMESTAMP"], &rows);
    }
    Ok(())
}
