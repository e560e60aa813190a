//! `kermes rbd migration`: moves an image to another pool or layout while it is in use.

use super::images::ShapeArgs;
use super::names::Name;
use super::{Opened, Session, schedules};
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use rbd::calls::migration::{end, state};
use rbd::migration::{self, Ends, Location, Step, Target};
use rbd::{At, ImageRef};
use serde_json::{Value, json};
use types::text::escape_lines;

#[derive(Debug, Subcommand)]
pub enum MigrationCommand {
    Prepare(PrepareArgs),
    /// Copy the data to the target, beside the image's I/O
    Execute {
        /// The target, or the source
        image: Option<String>,
    },
    /// Remove the source of an executed migration
    Commit {
        /// The target, or the source
        image: Option<String>,
    },
    /// Copy all changes back to the source, and remove the target; close the image first
    Abort {
        /// The target, or the source
        image: Option<String>,
        /// Lose all that was written since `prepare`, for example if the target's pool is gone
        #[arg(long)]
        force: bool,
    },
}

/// Put an empty target in the place of an image, which it shows until all is copied
///
/// Disks that Kermes's client serves pause for a moment and follow the image, and so do its clones
/// and its group. Stop librbd and the kernel's driver first, and start them again on the target.
#[derive(Debug, Args)]
pub struct PrepareArgs {
    /// [POOL/[NAMESPACE/]]IMAGE
    source: String,
    /// [POOL/[NAMESPACE/]]IMAGE; the source's name by default
    target: Option<String>,
    /// Give a clone its parent's data, and detach it
    #[arg(long)]
    flatten: bool,
    #[command(flatten)]
    shape: ShapeArgs,
}

pub async fn run(s: &Session, command: MigrationCommand) -> Result<()> {
    let (image, step, word, activity) = match command {
        MigrationCommand::Prepare(args) => return prepare(s, args).await,
        MigrationCommand::Execute { image } => (image, Step::Execute, "execute", "copying"),
        MigrationCommand::Commit { image } => (image, Step::Commit, "commit", "removing"),
        MigrationCommand::Abort { image, force } => {
            let step = if force { Step::ForcedAbort } else { Step::Abort };
            (image, step, "abort", "copying back")
        }
    };
    let name = s.place.without_snapshot(image.as_deref())?;
    let pool = s.pool_of(&name).await?;
    let what = || format!("migration {word} {name}");

    let undone = match step {
        Step::Abort | Step::ForcedAbort => {
            migration::ends(&pool, &name.image).await.with_context(what)?
        }
        Step::Execute | Step::Commit => None,
    };
    migration::proceed(&pool, &name.image, step, &s.progress(activity)).await.with_context(what)?;
    if let Some(Ends { source, target }) = undone {
        let pools = s.pool_names().await?;
        let name = |Location { pool, namespace, name: image }| {
            let pool = pools.get(&pool).cloned().unwrap_or_default();
            Name { pool, namespace, image, snapshot: None }
        };
        schedules::follow(s, &name(target), &name(source)).await?;
    }
    Ok(())
}

async fn prepare(s: &Session, args: PrepareArgs) -> Result<()> {
    let from = s.place.without_snapshot(Some(&args.source))?;
    let to = s.place.without_snapshot(Some(args.target.as_deref().unwrap_or(&args.source)))?;
    let (source, pool) = (s.pool_of(&from).await?, s.pool_of(&to).await?);

    // After an interruption the source may be in the trash. Its target then exists already.
    let model = rbd::open(&source, ImageRef::Name(&from.image), At::Head).await.ok();
    let options = args.shape.options(s, &pool, 0, model.as_ref()).await?;
    let target = Target { pool: &pool, name: &to.image, options: &options, flatten: args.flatten };
    let prepared = migration::prepare(&source, &from.image, target).await;
    prepared.with_context(|| format!("migration prepare {from} {to}"))?;
    schedules::follow(s, &from, &to).await
}

/// The part of `kermes rbd status` about a migration, with the names of Ceph's.
pub struct MigrationStatus {
    source: End,
    target: End,
    state: &'static str,
    description: String,
}

struct End {
    name: Name,
    id: String,
}

impl MigrationStatus {
    pub async fn of(s: &Session, image: &Opened) -> Result<Option<Self>> {
        let Some(record) = &image.migration else { return Ok(None) };
        let pools = s.pool_names().await?;
        let end = |pool, namespace: &str, image: &str, id: &str| {
            let pool = pools.get(pool).cloned().unwrap_or_default();
            let name =
                Name { pool, namespace: namespace.into(), image: image.into(), snapshot: None };
            End { name, id: id.into() }
        };
        let own = end(&image.pool.id, &image.pool.namespace, &image.name, &image.id);
        let other = end(&record.pool, &record.namespace, &record.name, &record.id);

        let (source, target) = if record.end == end::SOURCE { (own, other) } else { (other, own) };
        let description = String::from_utf8_lossy(&record.description).into_owned();
        Ok(Some(Self { source, target, state: state::name(record.state), description }))
    }

    pub fn json(&self) -> Value {
        let mut value = json!({ "state": self.state, "state_description": self.description });
        for (side, End { name, id }) in [("source", &self.source), ("dest", &self.target)] {
            value[format!("{side}_pool_name")] = json!(name.pool);
            value[format!("{side}_pool_namespace")] = json!(name.namespace);
            value[format!("{side}_image_name")] = json!(name.image);
            value[format!("{side}_image_id")] = json!(id);
        }
        value
    }

    pub fn print(&self) {
        println!("Migration:");
        for (side, End { name, id }) in [("source", &self.source), ("destination", &self.target)] {
            println!("\t{side}: {}", escape_lines(&format!("{name} ({id})")));
        }
        match self.description.is_empty() {
            true => println!("\tstate: {}", self.state),
            false => println!("\tstate: {} ({})", self.state, escape_lines(&self.description)),
        }
    }
}
