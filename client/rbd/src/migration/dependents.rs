//! Moves what names an image to the other image of its migration: its clones and its group. Each
//! step accepts its own result, so an interrupted move can be repeated.

use super::MigrationError;
use super::pair::update;
use crate::calls::clones::{self, CHILDREN, Child, ParentImage};
use crate::calls::groups::{self, GroupImage, GroupSnapshot, GroupSpec, member_state};
use crate::calls::snapshots::Protection;
use crate::compiled::{Image, Pool};
use crate::header::migration::follow;
use crate::operations::clones::{Children, as_parent, old_children};
use crate::operations::directory::open_if_present;
use crate::pool::list_all;
use crate::{Error, found, notify, parent};
use messenger::messages::op::watch_op::is_own_cookie;
use objecter::Failure;
use types::SnapId;
use types::errno::EEXIST;

/// A clone of one of an image's snapshots.
pub struct Dependent {
    pub snapshot: SnapId,
    pub image: Image,
    /// It is listed in its parent's header, and not in [`CHILDREN`].
    pub is_format_2: bool,
}

pub async fn clones_of(parent: &Image) -> Result<Vec<Dependent>, Error> {
    let mut all = Vec::new();
    for snapshot in &parent.snapshots {
        let (id, mut listed) = (snapshot.info.id, Vec::new());
        if snapshot.info.child_count > 0 {
            listed.extend(Children::of(parent, id).await?.alive.into_iter().map(|it| (it, true)));
        }
        if snapshot.protection != Protection::None {
            let old = old_children(parent, id).await?;
            old.denial.map_or(Ok(()), Err)?;
            listed.extend(old.found.into_iter().map(|it| (it, false)));
        }

        for (child, is_format_2) in listed {
            let pool = Pool::new(parent.pool.cluster.clone(), child.pool, &child.namespace);
            let image = open_if_present(&pool, &child.id).await?;
            all.extend(image.map(|image| Dependent { snapshot: id, image, is_format_2 }));
        }
    }
    Ok(all)
}

/// All images that show a snapshot of `ancestor`: its clones, their clones, and so on.
pub async fn descendants_of(ancestor: &Image) -> Result<Vec<Image>, Error> {
    let (mut all, mut unvisited) = (Vec::<Image>::new(), vec![ancestor.clone()]);
    while let Some(parent) = unvisited.pop() {
        for clone in clones_of(&parent).await? {
            // The clients of a clone that migrates itself have its target open.
            let image = follow(clone.image).await?;
            if !all.iter().any(|other| (other.pool.id, &other.id) == (image.pool.id, &image.id)) {
                all.push(image.clone());
                unvisited.push(image);
            }
        }
    }
    Ok(all)
}

/// Fails if another client than ours has one of `descendants` open. librbd and the kernel keep an
/// ancestor's header as they have read it, and would read zeros from an image that is gone.
pub async fn check_follow(descendants: &[Image]) -> Result<(), Error> {
    for image in descendants {
        let watchers = found(notify::watchers(&image.pool, &image.id).await)?.unwrap_or_default();
        if let Some(watcher) = watchers.iter().find(|it| !is_own_cookie(it.cookie)) {
            let (clone, _) = parent::name_of(&image.pool, &image.id).await?;
            let client = watcher.client.num as u64;
            return Err(MigrationError::CloneCannotFollow { client, clone }.into());
        }
    }
    Ok(())
}

pub async fn group_of(image: &Image) -> Result<Option<GroupSpec>, Failure> {
    Ok(Some(image.pool.ask(&image.header(), groups::get_group()).await?).filter(GroupSpec::exists))
}

/// `counterpart` gives the snapshot of `to` for one of `from`.
pub async fn move_all(
    from: &Image,
    to: &Image,
    counterpart: impl Fn(SnapId) -> Option<SnapId>,
) -> Result<(), Error> {
    for clone in clones_of(from).await? {
        if let Some(snapshot) = counterpart(clone.snapshot) {
            move_clone(from, to, snapshot, clone).await?;
        }
    }
    match group_of(from).await? {
        Some(group) => move_member(from, to, &group, counterpart).await,
        None => Ok(()),
    }
}

/// A clone is always listed with the parent that its header names.
async fn move_clone(
    from: &Image,
    to: &Image,
    snapshot: SnapId,
    clone: Dependent,
) -> Result<(), Error> {
    let Dependent { mut image, is_format_2, .. } = clone;
    let (old, new) = (as_parent(from, clone.snapshot), as_parent(to, snapshot));
    let (pool, id) = (image.pool.clone(), image.id.clone());
    let child = Child { pool: pool.id, namespace: pool.namespace.clone(), id: id.clone() };
    let registered = match is_format_2 {
        true => {
            to.pool
                .write_when_full(&to.header(), vec![clones::attach_child(snapshot, &child)])
                .await
        }
        false => pool.write_when_full(CHILDREN, vec![clones::add_old_child(&new, &id)]).await,
    };
    if registered != Err(Failure::Errno(EEXIST)) {
        registered?;
    }

    let attach = async |image: &Image| match &image.parent {
        _ if parent_of(image).await? != old => Ok(Vec::new()),
        Some(parent) => Ok(vec![clones::replace_parent(&new, parent.overlap)]),
        None => Err(MigrationError::DetachedClone(image.id.clone()).into()),
    };
    update(&mut image, attach).await?;
    notify::changed(&image).await?;

    // It may have been flattened meanwhile.
    let is_attached = parent_of(&image).await? == new;
    for (parent, link) in [(to, &new), (from, &old)].into_iter().skip(usize::from(is_attached)) {
        found(match is_format_2 {
            true => {
                let op = clones::detach_child(link.snapshot, &child);
                parent.pool.write_when_full(&parent.header(), vec![op]).await
            }
            false => {
                pool.write_when_full(CHILDREN, vec![clones::remove_old_child(link, &id)]).await
            }
        })?;
    }
    Ok(())
}

/// The parent that the image or any of its snapshots shows.
async fn parent_of(image: &Image) -> Result<ParentImage, Failure> {
    image.pool.ask(&image.header(), clones::get_parent()).await
}

async fn move_member(
    from: &Image,
    to: &Image,
    group: &GroupSpec,
    counterpart: impl Fn(SnapId) -> Option<SnapId>,
) -> Result<(), Error> {
    let (pool, header) = (Pool { id: group.pool, ..from.pool.clone() }, groups::header(&group.id));
    let member = |image: &Image| GroupImage { id: image.id.clone(), pool: image.pool.id };
    to.pool.write_when_full(&to.header(), vec![groups::join(group)]).await?;

    fn id_of(snapshot: &GroupSnapshot) -> &str {
        &snapshot.id
    }
    for mut snapshot in list_all(&pool, &header, groups::list_snapshots, id_of).await? {
        let mut parts = snapshot.images.iter_mut();
        let part = parts.find(|part| (part.pool, &part.image) == (from.pool.id, &from.id));
        // The class does not replace the record of an incomplete snapshot, which nothing restores.
        let part = part.filter(|_| snapshot.state == groups::snapshot_state::COMPLETE);
        if let Some(part) = part
            && let Some(id) = counterpart(part.id)
        {
            (part.pool, part.image, part.id) = (to.pool.id, to.id.clone(), id);
            pool.write_when_full(&header, vec![groups::set_snapshot(&snapshot)]).await?;
        }
    }

    let add = groups::set_image(&member(to), member_state::ATTACHED);
    pool.write_when_full(&header, vec![add, groups::remove_image(&member(from))]).await?;
    Ok(found(from.pool.write_when_full(&from.header(), vec![groups::leave(group)]).await)
        .map(drop)?)
}
