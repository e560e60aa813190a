//! `kermes rbd trash`.

use super::{Session, print};
use anyhow::{Context, Result};
use clap::Subcommand;
use client::Failure;
use rbd::calls::directory::{Removed, Source};
use rbd::{Error, trash};
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub enum TrashCommand {
    /// Move an image to the trash, which keeps its data
    #[command(visible_alias = "move")]
    Mv {
        image: Option<String>,
        /// Protect it from removal for this long: 30m, 12h, 7d
        #[arg(long, value_parser = humantime::parse_duration, default_value = "0s")]
        expires_at: Duration,
    },
    /// List the ids and names of the images in the trash
    #[command(visible_alias = "list")]
    Ls {
        /// [POOL[/NAMESPACE]]
        pool: Option<String>,
        /// Include images whose removal was interrupted
        #[arg(short, long)]
        all: bool,
        /// Also show when each was moved, and until when it is protected
        #[arg(short, long)]
        long: bool,
    },
    /// Restore an image, under its old name or that of --image
    Restore {
        /// [POOL/[NAMESPACE/]]ID, as `trash ls` shows it
        #[arg(value_name = "ID")]
        image_id: String,
    },
    /// Permanently remove an image from the trash
    #[command(visible_alias = "remove")]
    Rm {
        /// [POOL/[NAMESPACE/]]ID, as `trash ls` shows it
        #[arg(value_name = "ID")]
        image_id: String,
        /// Remove it even if it is still protected
        #[arg(long)]
        force: bool,
    },
    /// Remove all expired images that users have moved to the trash
    Purge {
        /// [POOL[/NAMESPACE]]
        pool: Option<String>,
    },
}

pub async fn run(s: &Session, command: TrashCommand) -> Result<()> {
    match command {
        TrashCommand::Mv { image, expires_at } => {
            let name = s.place.without_snapshot(image.as_deref())?;
            let pool = s.pool_of(&name).await?;
            let moved = trash::move_image(&pool, &name.image, expires_at).await;
            moved.with_context(|| format!("trash mv {name}"))
        }
        TrashCommand::Ls { pool, all, long } => list(s, pool.as_deref(), all, long).await,
        TrashCommand::Restore { image_id } => {
            let name = s.place.parse(&image_id)?;
            let pool = s.pool_of(&name).await?;
            let restored = trash::restore(&pool, &name.image, s.place.image.as_deref()).await;
            restored.map_err(explain).with_context(|| format!("trash restore {name}"))
        }
        TrashCommand::Rm { image_id, force } => {
            let name = s.place.parse(&image_id)?;
            let pool = s.pool_of(&name).await?;
            let removed = trash::remove(&pool, &name.image, force, &s.progress("removing")).await;
            removed.map_err(explain).with_context(|| format!("trash rm {name}"))
        }
        TrashCommand::Purge { pool } => purge(s, pool.as_deref()).await,
    }
}

async fn purge(s: &Session, pool: Option<&str>) -> Result<()> {
    let (pool, namespace) = s.place.pool_and_namespace(pool)?;
    let pool = s.listed_pool(&pool, &namespace).await?;
    let now = rbd::Cluster::now(&s.cluster);
    let progress = s.progress("removing images");
    let mut due = trash::list(&pool).await?;
    // Other entries belong to a migration, to mirroring, or to a removal in progress.
    due.retain(|(_, removed)| is_users(removed) && removed.until <= now);
    let total = due.len() as u64;
    let mut done = 0;
    // A parent can be removed only after its clones, so images that were refused are tried again.
    loop {
        let (before, mut refused, mut errors) = (done, Vec::new(), Vec::new());
        for (id, removed) in due {
            match trash::remove(&pool, &id, false, &|_, _| ()).await {
                Ok(()) | Err(Error::NotInTrash) => {
                    done += 1;
                    progress(done, total);
                }
                Err(error) => {
                    // The first is the exit code, by which a schedule knows to try Ceph's rbd.
                    let at =
                        if -error.errno() == types::errno::EOPNOTSUPP { 0 } else { errors.len() };
                    errors.insert(
                        at,
                        explain(error).context(format!(
                            "trash purge: {id}, {}",
                            types::text::escape(&removed.name)
                        )),
                    );
                    refused.push((id, removed));
                }
            }
        }
        if done == before || refused.is_empty() {
            let mut errors = errors.into_iter();
            let first = errors.next();
            errors.for_each(|error| runtime::reportln!("kermes: {error:#}"));
            return first.map_or(Ok(()), Err);
        }
        due = refused;
    }
}

fn is_users(removed: &Removed) -> bool {
    matches!(removed.source, Source::User | Source::UserParent)
}

/// Adds the reason to the bare errors with which the state of a trash entry is refused.
fn explain(error: Error) -> anyhow::Error {
    let reason = match error {
        Error::Cluster(Failure::Errno(-117)) => {
            "its move to the trash has not finished; repeat that"
        }
        Error::Cluster(Failure::Errno(-16 | -22)) => {
            "a move, restore or removal of it has not finished; repeat that"
        }
        _ => return error.into(),
    };
    anyhow::Error::from(error).context(reason)
}

fn source(source: Source) -> &'static str {
    match source {
        Source::User => "USER",
        Source::Mirroring => "MIRRORING",
        Source::Migration => "MIGRATION",
        Source::Removing => "REMOVING",
        Source::UserParent => "USER_PARENT",
        Source::Other(_) => "UNKNOWN",
    }
}

async fn list(s: &Session, pool: Option<&str>, all: bool, long: bool) -> Result<()> {
    let (pool, namespace) = s.place.pool_and_namespace(pool)?;
    let mut images = trash::list(&s.listed_pool(&pool, &namespace).await?).await?;
    images.retain(|(_, removed)| all || is_users(removed));
    let now = rbd::Cluster::now(&s.cluster);
    let status = |removed: &Removed| match removed.until > now {
        true => format!("protected until {}", print::time(removed.until)),
        false => format!("expired at {}", print::time(removed.until)),
    };
    if s.is_json() {
        let value = |(id, removed): &(String, Removed)| {
            let mut value = json!({ "id": id, "name": removed.name });
            if long {
                value["source"] = json!(source(removed.source));
                value["deleted_at"] = json!(print::time(removed.at));
                value["status"] = json!(status(removed));
            }
            value
        };
        print::json(&Value::Array(images.iter().map(value).collect()));
        return Ok(());
    }
    if !long {
        images
            .iter()
            .for_each(|(id, removed)| println!("{id} {}", types::text::escape(&removed.name)));
        return Ok(());
    }
    let row = |(id, removed): &(String, Removed)| {
        let (id, name) = (id.clone(), removed.name.clone());
        vec![id, name, source(removed.source).into(), print::time(removed.at), status(removed)]
    };
    if !images.is_empty() {
        let rows: Vec<Vec<String>> = images.iter().map(row).collect();
        print::table(&["ID", "NAME", "SOURCE", "DELETED_AT", "STATUS"], &rows);
    }
    Ok(())
}
