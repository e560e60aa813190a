//! `kermes rbd group`: groups and their images.

mod copies;
mod snapshots;

use super::names::{Name, usage};
use super::{Session, print};
use crate::cmd::connect::Cluster;
use anyhow::{Context, Result};
use clap::Subcommand;
use rbd::calls::groups::{GroupImage, member_state};
use rbd::group::{self, Group};
use serde_json::json;

#[derive(Debug, Subcommand)]
pub enum GroupCommand {
    /// Create an empty group
    Create {
        /// [POOL/[NAMESPACE/]]GROUP
        group: String,
    },
    /// List the groups of a pool
    #[command(visible_alias = "list")]
    Ls {
        /// [POOL[/NAMESPACE]]
        pool: Option<String>,
    },
    /// Remove a group and its snapshots; its images stay
    #[command(visible_alias = "remove")]
    Rm {
        group: String,
    },
    /// Rename a group
    Rename {
        group: String,
        new_name: String,
    },
    /// Manage the images of a group
    #[command(subcommand)]
    Image(ImageCommand),
    /// Manage snapshots that have all images of a group at one moment
    #[command(subcommand)]
    Snap(snapshots::SnapCommand),
    Export(copies::ExportArgs),
    Clone(copies::CloneArgs),
}

#[derive(Debug, Subcommand)]
pub enum ImageCommand {
    /// Add an image of any pool, which has to be in a namespace of the same name
    Add { group: String, image: String },
    /// List the images of a group
    #[command(visible_alias = "list")]
    Ls { group: String },
    /// Take an image out of a group; it stays in the snapshots that the group has
    #[command(visible_alias = "remove")]
    Rm {
        group: String,
        #[arg(required_unless_present = "image_id")]
        image: Option<String>,
        /// [POOL/]ID, as `group image ls` shows a member that was deleted
        #[arg(long, value_name = "ID", conflicts_with = "image")]
        image_id: Option<String>,
    },
}

pub async fn run(s: &Session, command: GroupCommand) -> Result<()> {
    match command {
        GroupCommand::Create { group } => {
            let name = name_of(s, &group)?;
            let created = group::create(&s.pool_of(&name).await?, &name.image).await;
            created.map(drop).with_context(|| format!("group create {name}"))
        }
        GroupCommand::Ls { pool } => list(s, pool.as_deref()).await,
        GroupCommand::Rm { group } => {
            let (name, progress) = (name_of(s, &group)?, s.progress("removing snapshots"));
            let removed = group::remove(&s.pool_of(&name).await?, &name.image, &progress).await;
            removed.with_context(|| format!("group rm {name}"))
        }
        GroupCommand::Rename { group, new_name } => rename(s, &group, &new_name).await,
        GroupCommand::Image(ImageCommand::Add { group, image }) => {
            let (name, image) = (name_of(s, &group)?, s.place.without_snapshot(Some(&image))?);
            let added = open(s, &name).await?.add(&s.open(&image).await?).await;
            added.with_context(|| format!("group image add {name} {image}"))
        }
        GroupCommand::Image(ImageCommand::Ls { group }) => list_images(s, &group).await,
        GroupCommand::Image(ImageCommand::Rm { group, image, image_id }) => {
            remove_image(s, &group, image, image_id).await
        }
        GroupCommand::Snap(command) => snapshots::run(s, command).await,
        GroupCommand::Export(args) => copies::export(s, args).await,
        GroupCommand::Clone(args) => copies::clone(s, args).await,
    }
}

/// The name of a group, which has the form of an image's.
fn name_of(s: &Session, text: &str) -> Result<Name> {
    match s.place.parse(text)? {
        Name { snapshot: Some(_), .. } => usage("this is done to a group, not to a snapshot"),
        name => Ok(name),
    }
}

fn with_snapshot(s: &Session, text: &str) -> Result<(Name, String)> {
    let name = s.place.parse(text)?;
    match name.snapshot.clone() {
        Some(snapshot) => Ok((name, snapshot)),
        None => usage(format!("which snapshot of {name}? give GROUP@SNAPSHOT")),
    }
}

pub async fn open(s: &Session, name: &Name) -> Result<Group<Cluster>> {
    group::open(&s.pool_of(name).await?, &name.image).await.with_context(|| name.to_string())
}

async fn list(s: &Session, pool: Option<&str>) -> Result<()> {
    let (pool, namespace) = s.place.pool_and_namespace(pool)?;
    let groups = group::list(&s.listed_pool(&pool, &namespace).await?).await?;
    let names = Vec::from_iter(groups.into_iter().map(|(name, _)| name));
    match s.is_json() {
        true => print::json(&json!(names)),
        false => names.iter().for_each(|name| println!("{}", types::text::escape(name))),
    }
    Ok(())
}

async fn rename(s: &Session, from: &str, to: &str) -> Result<()> {
    let from = name_of(s, from)?;
    let to = match to.contains('/') {
        true => name_of(s, to)?,
        false => Name { image: to.into(), ..from.clone() },
    };
    if (&to.pool, &to.namespace) != (&from.pool, &from.namespace) {
        return usage(format!(
            "{from} cannot become {to}: a group stays in its pool and namespace"
        ));
    }
    let renamed = group::rename(&s.pool_of(&from).await?, &from.image, &to.image).await;
    renamed.with_context(|| format!("group rename {from} {to}"))
}

async fn list_images(s: &Session, group: &str) -> Result<()> {
    let name = name_of(s, group)?;
    let (group, pools) = (open(s, &name).await?, s.pool_names().await?);
    let mut rows = Vec::new();
    for member in group.members().await? {
        let (id, pool) = (&member.image.id, pools.get(&member.image.pool));
        let listed = match pool {
            Some(_) => rbd::parent::name_of(&group.pool_of(&member.image), id).await?.0,
            None => String::new(),
        };
        let pool = pool.cloned().unwrap_or_else(|| member.image.pool.to_string());
        let image = if listed.is_empty() { id.clone() } else { listed };
        rows.push((Name { pool, image, ..name.clone() }, member));
    }
    rows.sort_by_key(|(name, member)| (member.image.pool, name.image.clone()));
    let rows = Vec::from_iter(rows.into_iter().map(|(name, member)| (name, member.state)));

    if s.is_json() {
        let value = |(name, state): &(Name, u8)| json!({"image": name.image, "pool": name.pool, "namespace": name.namespace, "state": state});
        print::json(&rows.iter().map(value).collect());
    } else {
        for (name, state) in rows {
            println!("{name}{}", if state == member_state::ATTACHED { "" } else { " incomplete" });
        }
    }
    Ok(())
}

async fn remove_image(
    s: &Session,
    group: &str,
    image: Option<String>,
    id: Option<String>,
) -> Result<()> {
    let name = name_of(s, group)?;
    let group = open(s, &name).await?;
    let given = s.place.without_snapshot(image.as_deref().or(id.as_deref()))?;
    let entry = if id.is_some() {
        // Its pool may be gone too.
        let member = group.members().await?.into_iter().find(|it| it.image.id == given.image);
        member.ok_or(rbd::Error::NotInGroup)?.image
    } else {
        let image = s.open(&given).await?;
        GroupImage { id: image.id, pool: image.pool.id }
    };
    group.remove_image(&entry).await.with_context(|| format!("group image rm {name} {given}"))
}
