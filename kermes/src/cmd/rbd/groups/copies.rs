//! `kermes rbd group export` and `group clone`: all images of a group's snapshot, elsewhere.

use super::{name_of, open, with_snapshot};
use crate::cmd::connect::Cluster;
use crate::cmd::rbd::images::ShapeArgs;
use crate::cmd::rbd::names::{Name, usage};
use crate::cmd::rbd::{Opened, Session, diff, print, transfer};
use anyhow::{Context, Result};
use clap::Args;
use rbd::diff::Diff;
use rbd::parent::{self, Format};
use rbd::{At, Error, ImageRef, Pool, group};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

/// Export each image of a group's snapshot to a file
///
/// The files are named IMAGE.raw, or IMAGE.diff for `import-diff` and `check-diff`. They get these
/// names only when all are complete.
///
/// Examples:
///   kermes rbd group export vm1@monday full
///   kermes rbd group export --diff vm1@monday monday
///   kermes rbd group export --from-snap monday vm1@tuesday tuesday
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct ExportArgs {
    /// [POOL/[NAMESPACE/]]GROUP@SNAPSHOT
    snapshot: String,
    /// It is created if it does not exist
    directory: PathBuf,
    /// Write diffs, with which a chain of backups can begin
    #[arg(long)]
    diff: bool,
    /// Write the changes since this snapshot of the group, or all data of an image that it lacks
    #[arg(long, value_name = "SNAP")]
    from_snap: Option<String>,
}

pub async fn export(s: &Session, args: ExportArgs) -> Result<()> {
    let (name, snapshot) = with_snapshot(s, &args.snapshot)?;
    let all = open(s, &name).await?.snapshots().await?;
    let states = all.open(&snapshot).await.with_context(|| name.to_string())?;
    let bases = match &args.from_snap {
        Some(from) => all.open(from).await.with_context(|| from.clone())?,
        None => Vec::new(),
    };
    let is_diff = args.diff || args.from_snap.is_some();
    let path =
        |label| args.directory.join(format!("{label}.{}", if is_diff { "diff" } else { "raw" }));
    let files = Vec::from_iter(labels(s, &states).await?.into_iter().map(path));
    if let Some(file) = files.iter().find(|file| file.symlink_metadata().is_ok()) {
        let exists = std::io::Error::from_raw_os_error(-types::errno::EEXIST);
        return Err(exists).with_context(|| file.display().to_string());
    }
    fs::create_dir_all(&args.directory).with_context(|| args.directory.display().to_string())?;

    let write = async |state: &Opened, file: &str| {
        if !is_diff {
            return transfer::export_to(s, state, &name, file).await;
        }
        let base = bases.iter().find(|it| (it.pool.id, &it.id) == (state.pool.id, &state.id));
        let from = base.and(args.from_snap.clone());
        if base.is_some_and(|base| base.at > state.at) {
            return usage(format!("{} is newer than {name}", from.unwrap_or_default()));
        }
        let changes = Diff { image: state, from: base.map(|base| base.at), whole_objects: false };
        diff::export_to(s, changes, (from, &name), file, true).await
    };
    let mut written = Ok(());
    for (state, file) in states.iter().zip(&files) {
        if written.is_ok() {
            // An interrupted export has left it.
            let _ = fs::remove_file(unfinished(file));
            written = write(state, &unfinished(file)).await;
        }
    }
    if written.is_err() {
        files.iter().for_each(|file| drop(fs::remove_file(unfinished(file))));
    }
    written?;

    files.iter().try_for_each(|file| fs::rename(unfinished(file), file))?;
    File::open(&args.directory)?.sync_all()?;
    report(s, files.iter().map(|file| file.display().to_string()).collect());
    Ok(())
}

fn unfinished(file: &Path) -> String {
    format!("{}.unfinished", file.display())
}

/// Clone each image of a group's snapshot, and put the clones into a group
///
/// The clone of IMAGE is named NEW_GROUP-IMAGE, and is in the new group's pool. The snapshot needs
/// no protection.
///
/// Example:
///   kermes rbd group clone vm1@monday restored
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct CloneArgs {
    /// [POOL/[NAMESPACE/]]GROUP@SNAPSHOT
    snapshot: String,
    /// [POOL/[NAMESPACE/]]GROUP
    new_group: String,
    #[command(flatten)]
    shape: ShapeArgs,
}

pub async fn clone(s: &Session, args: CloneArgs) -> Result<()> {
    let ((from, snapshot), to) = (with_snapshot(s, &args.snapshot)?, name_of(s, &args.new_group)?);
    let all = open(s, &from).await?.snapshots().await?;
    let states = all.open(&snapshot).await.with_context(|| from.to_string())?;
    let name = |label| Name { image: format!("{}-{label}", to.image), ..to.clone() };
    let names = Vec::from_iter(labels(s, &states).await?.into_iter().map(name));
    let pool = s.pool_of(&to).await?;

    // An interrupted command has left a group with nothing but some of the clones.
    let mut clones = Vec::new();
    for (state, name) in states.iter().zip(&names) {
        clones.push(existing_clone(state, &pool, name).await.with_context(|| name.to_string())?);
    }
    let group = match group::create(&pool, &to.image).await {
        Err(Error::GroupExists) => open(s, &to).await?,
        created => created.with_context(|| to.to_string())?,
    };
    let is_clone = |id: &String| clones.iter().flatten().any(|clone| clone.id == *id);
    if !group.members().await?.iter().all(|member| is_clone(&member.image.id)) {
        return Err(Error::GroupExists).with_context(|| to.to_string());
    }

    for ((state, name), clone) in states.iter().zip(&names).zip(&clones) {
        if clone.is_none() {
            let options = args.shape.options(s, &pool, state.size, Some(state)).await?;
            // Every client that can open a group's image knows format 2.
            let made = parent::clone_as(state, &pool, &name.image, &options, Format::V2).await;
            made.with_context(|| name.to_string())?;
        }
        group.add(&s.open(name).await?).await.with_context(|| name.to_string())?;
    }
    report(s, names.iter().map(Name::to_string).collect());
    Ok(())
}

/// The image `name` if it is a clone of `state`. Any other image of that name is an error.
async fn existing_clone(
    state: &Opened,
    pool: &Pool<Cluster>,
    name: &Name,
) -> Result<Option<Opened>, Error> {
    let image = match rbd::open(pool, ImageRef::Name(&name.image), At::Head).await {
        Err(rbd::OpenError::NoSuchImage) => return Ok(None),
        image => image?,
    };
    let children = parent::children(state, state.at).await?;
    let is_clone = children.iter().any(|child| child.pool == pool.id && child.id == image.id);
    if is_clone { Ok(Some(image)) } else { Err(Error::ImageExists) }
}

/// A different name for each image: its own, or `POOL-IMAGE` where two pools have the same one.
async fn labels(s: &Session, states: &[Opened]) -> Result<Vec<String>> {
    let pools = s.pool_names().await?;
    let label = |state: &Opened| {
        // A former member may be in the trash.
        let name = if state.name.is_empty() { &state.id } else { &state.name };
        let is_shared = states.iter().filter(|other| other.name == *name).count() > 1;
        let pool = pools.get(&state.pool.id).filter(|_| is_shared);
        pool.map_or_else(|| name.clone(), |pool| format!("{pool}-{name}")).replace('/', "_")
    };
    let labels = Vec::from_iter(states.iter().map(label));
    if BTreeSet::from_iter(&labels).len() < labels.len() {
        return usage("two images of the snapshot would get the same name; rename one");
    }
    Ok(labels)
}

/// Prints the files or images that were made.
fn report(s: &Session, made: Vec<String>) {
    match s.is_json() {
        true => print::json(&json!(made)),
        false => made.iter().for_each(|name| println!("{}", types::text::escape(name))),
    }
}
