//! `kermes rbd snap`.

use super::names::usage;
use super::schedules::{self, ScheduleCommand};
use super::{Session, print};
use anyhow::{Context, Result};
use clap::Subcommand;
use rbd::calls::snapshots::{self as calls, Kind, Protection};
use rbd::{guard, snapshot};
use serde_json::{Value, json};

#[derive(Debug, Subcommand)]
pub enum SnapCommand {
    /// Create a snapshot
    #[command(visible_alias = "add")]
    Create {
        /// [POOL/[NAMESPACE/]]IMAGE@SNAPSHOT
        snapshot: Option<String>,
    },
    /// List the snapshots of an image
    #[command(visible_alias = "list")]
    Ls {
        image: Option<String>,
        /// Include snapshots that are kept for clones or belong to groups
        #[arg(short, long)]
        all: bool,
    },
    /// Remove a snapshot; one with clones is hidden until they are gone
    #[command(visible_alias = "remove")]
    Rm { snapshot: Option<String> },
    /// Protect a snapshot from removal, so that it can be cloned
    Protect { snapshot: Option<String> },
    /// Unprotect a snapshot that has no clones
    Unprotect { snapshot: Option<String> },
    /// Rename a snapshot
    Rename {
        /// IMAGE@SNAPSHOT
        from: String,
        /// IMAGE@SNAPSHOT of the same image
        to: String,
    },
    /// Remove all snapshots of an image
    Purge { image: Option<String> },
    /// Roll an image back to a snapshot; all later writes are lost
    #[command(visible_alias = "revert")]
    Rollback { snapshot: Option<String> },
    /// Limit the number of an image's snapshots
    #[command(subcommand)]
    Limit(LimitCommand),
    /// Take and remove snapshots periodically, for an image, a namespace or a pool
    #[command(subcommand)]
    Schedule(ScheduleCommand),
}

#[derive(Debug, Subcommand)]
pub enum LimitCommand {
    Set {
        image: Option<String>,
        #[arg(long)]
        limit: u64,
    },
    Clear {
        image: Option<String>,
    },
}

pub async fn run(s: &Session, command: SnapCommand) -> Result<()> {
    if let SnapCommand::Schedule(command) = command {
        return schedules::run(s, command, false).await;
    }
    let (what, argument) = match &command {
        SnapCommand::Schedule(_) => unreachable!("it was handled above"),
        SnapCommand::Ls { image, all } => return list(s, image.as_deref(), *all).await,
        SnapCommand::Purge { image } => return purge(s, image.as_deref()).await,
        SnapCommand::Rename { from, to } => return rename(s, from, to).await,
        SnapCommand::Limit(LimitCommand::Set { image, limit }) => {
            return set_limit(s, image.as_deref(), *limit).await;
        }
        SnapCommand::Limit(LimitCommand::Clear { image }) => {
            return set_limit(s, image.as_deref(), u64::MAX).await;
        }
        SnapCommand::Create { snapshot } => ("create", snapshot),
        SnapCommand::Rm { snapshot } => ("rm", snapshot),
        SnapCommand::Protect { snapshot } => ("protect", snapshot),
        SnapCommand::Unprotect { snapshot } => ("unprotect", snapshot),
        SnapCommand::Rollback { snapshot } => ("rollback", snapshot),
    };
    let (name, snapshot) = s.place.with_snapshot(argument.as_deref())?;
    let image = s.open_head(&name).await?;
    let done = match command {
        SnapCommand::Create { .. } => snapshot::create(&image, &snapshot).await.map(drop),
        SnapCommand::Rm { .. } => snapshot::remove(&image, &snapshot).await,
        SnapCommand::Protect { .. } => snapshot::protect(&image, &snapshot).await,
        SnapCommand::Unprotect { .. } => snapshot::unprotect(&image, &snapshot).await,
        _ => snapshot::rollback(&image, &snapshot, &s.progress("rolling back")).await,
    };
    done.with_context(|| format!("snap {what} {name}"))
}

async fn purge(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let mut image = s.open(&name).await?;
    let purged = snapshot::purge(&mut image, &s.progress("removing snapshots")).await;
    purged.with_context(|| format!("snap purge {name}"))
}

async fn rename(s: &Session, from: &str, to: &str) -> Result<()> {
    let (from, old) = s.place.with_snapshot(Some(from))?;
    let (to, new) = s.place.with_snapshot(Some(to))?;
    let image_of = |name: &super::Name| super::Name { snapshot: None, ..name.clone() };
    if image_of(&from) != image_of(&to) {
        return usage(format!("{from} cannot become {to}, which is of another image"));
    }
    let renamed = snapshot::rename(&s.open_head(&from).await?, &old, &new).await;
    renamed.with_context(|| format!("snap rename {from} {to}"))
}

async fn set_limit(s: &Session, image: Option<&str>, limit: u64) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let image = s.open(&name).await?;
    rbd::support::check_header_change(&image).await.map_err(rbd::Error::from)?;
    let set = image.pool.write(&image.header(), vec![calls::set_limit(limit)]).await;
    set.with_context(|| format!("snap limit {name}"))?;
    Ok(guard::changed(&image).await?)
}

async fn list(s: &Session, image: Option<&str>, all: bool) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let image = s.open(&name).await?;
    let mut listed = image.snapshots;
    listed.reverse();
    listed.retain(|snapshot| all || snapshot.info.kind == Kind::User);
    if s.is_json() {
        let value = |snapshot: &rbd::image::Snapshot| {
            let info = &snapshot.info;
            let is_protected = snapshot.protection != Protection::None;
            let mut value = json!({
                "id": info.id.0, "name": info.name, "size": info.size,
                "protected": is_protected.to_string(), "timestamp": print::time(info.taken),
            });
            if all {
                value["namespace"] = json!({ "type": info.kind.name() });
                if let Kind::Trash { name, .. } = &info.kind {
                    value["namespace"]["original_name"] = json!(name);
                }
            }
            value
        };
        print::json(&Value::Array(listed.iter().map(value).collect()));
        return Ok(());
    }
    if listed.is_empty() {
        return Ok(());
    }
    let row = |snapshot: &rbd::image::Snapshot| {
        let info = &snapshot.info;
        let is_protected = snapshot.protection != Protection::None;
        let mut row = vec![
            info.id.0.to_string(),
            info.name.clone(),
            print::size(info.size),
            if is_protected { "yes".into() } else { String::new() },
            print::time(info.taken),
        ];
        if all {
            row.push(match &info.kind {
                Kind::Trash { name, .. } => format!("trash ({name})"),
                kind => kind.name().into(),
            });
        }
        row
    };
    let rows: Vec<Vec<String>> = listed.iter().map(row).collect();
    let names = [">SNAPID", "NAME", ">SIZE", "PROTECTED", "TIMESTAMP", "NAMESPACE"];
    print::table(&names[..if all { 6 } else { 5 }], &rows);
    Ok(())
}
