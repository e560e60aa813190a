//! Groups of images, such as the disks of one guest, which get their snapshots at one moment.
//!
//! This file has the groups and their members. [`Snapshots`] lists a group's snapshots.

mod snapshots;

pub use snapshots::{Part, Snapshots};

use crate::calls::directory::id_of_name;
use crate::calls::groups::{self as calls, DIRECTORY, GroupImage, GroupSpec, Member, member_state};
use crate::error::means;
use crate::header::{image::header_object, support};
use crate::operations::directory::{check_name, open_if_present};
use crate::pool::{PAGE, list_all};
use crate::{Cluster, Error, Image, Pool, Progress, found, notify, pools};
use messenger::messages::Op;
use objecter::Failure;

/// A group. Its images are in its namespace, of any pool.
#[derive(Debug, Clone)]
pub struct Group<C> {
    /// The pool of its header.
    pub pool: Pool<C>,
    /// The ID in the name of its header, which never changes.
    pub id: String,
}

/// The names and IDs of a namespace's groups, in order of name.
pub async fn list<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, String)>, Failure> {
    list_all(pool, DIRECTORY, calls::list, |(name, _)| name).await
}

/// Looks a group up by its name.
pub async fn open<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<Group<C>, Error> {
    let id = means(pool.ask(DIRECTORY, id_of_name(name)).await, &[(2, Error::NoSuchGroup)])?;
    Ok(Group { pool: pool.clone(), id })
}

/// Creates an empty group, or finishes a creation that was interrupted.
pub async fn create<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<Group<C>, Error> {
    check_name(name)?;
    if !pool.namespace.is_empty() && !pools::has_namespace(pool, &pool.namespace).await? {
        return Err(Error::NoSuchNamespace);
    }

    let added = pool.write(DIRECTORY, vec![calls::add(name, &new_id(pool))]).await;
    if added != Err(Failure::Errno(types::errno::EEXIST)) {
        added?;
    }
    let group = open(pool, name).await?;
    let created = pool.write(&group.header(), vec![Op::create(true)]).await;
    means(created, &[(17, Error::GroupExists)]).map(|()| group)
}

/// Renames a group within its namespace.
pub async fn rename<C: Cluster>(pool: &Pool<C>, from: &str, to: &str) -> Result<(), Error> {
    check_name(to)?;
    let op = calls::rename(from, to, &open(pool, from).await?.id);
    means(pool.write(DIRECTORY, vec![op]).await, &[(17, Error::GroupExists)])
}

/// Removes a group with its snapshots. Its images stay.
pub async fn remove<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    progress: Progress<'_>,
) -> Result<(), Error> {
    let group = open(pool, name).await?;
    let records = group.records().await?;
    for (done, record) in (1..).zip(&records) {
        group.remove_record(record).await?;
        progress(done, records.len() as u64);
    }
    for member in group.members().await? {
        group.release(&member.image).await?;
    }

    pool.remove(&group.header()).await?;
    found(pool.write_when_full(DIRECTORY, vec![calls::remove(name, &group.id)]).await)?;
    Ok(())
}

fn new_id<C: Cluster>(pool: &Pool<C>) -> String {
    format!("{:014x}", pool.cluster.random() >> 8)
}

fn entry_of<C>(image: &Image<C>) -> GroupImage {
    GroupImage { id: image.id.clone(), pool: image.pool.id }
}

impl<C: Cluster> Group<C> {
    /// The name of the header object, in [`Group::pool`].
    pub fn header(&self) -> String {
        calls::header(&self.id)
    }

    /// The pool and namespace of one of its images.
    pub fn pool_of(&self, image: &GroupImage) -> Pool<C> {
        Pool { id: image.pool, ..self.pool.clone() }
    }

    /// Its images, in order of pool and ID.
    pub async fn members(&self) -> Result<Vec<Member>, Failure> {
        let mut all: Vec<Member> = Vec::new();
        loop {
            let after = all.last().map(|last| last.image.clone()).unwrap_or_default();
            let page = self.pool.ask(&self.header(), calls::list_images(&after, PAGE)).await;
            let page = found(page)?.unwrap_or_default();
            let is_last = (page.len() as u64) < PAGE;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// Adds an image. It succeeds for one that is a member already.
    pub async fn add(&self, image: &Image<C>) -> Result<(), Error> {
        if image.pool.namespace != self.pool.namespace {
            return Err(Error::OtherNamespace);
        }
        support::check_header_change(image).await?;
        let named = image.pool.ask(&image.header(), calls::get_group()).await?;
        if named.exists() && named != self.spec() {
            return Err(Error::InOtherGroup);
        }

        let entry = entry_of(image);
        if !named.exists() {
            self.change(calls::set_image(&entry, member_state::INCOMPLETE)).await?;
            let joined = image.pool.write(&image.header(), vec![calls::join(&self.spec())]).await;
            // After any other error, such as a timeout, the image may name the group.
            if matches!(joined, Err(Failure::Errno(_))) {
                self.change(calls::remove_image(&entry)).await?;
            }
            means(joined, &[(17, Error::InOtherGroup)])?;
        }
        notify::changed(image).await?;
        self.change(calls::set_image(&entry, member_state::ATTACHED)).await
    }

    /// Takes an image out of the group. It keeps its parts of the group's snapshots.
    pub async fn remove_image(&self, image: &GroupImage) -> Result<(), Error> {
        match self.members().await?.iter().any(|member| member.image == *image) {
            true => self.release(image).await,
            false => Err(Error::NotInGroup),
        }
    }

    async fn release(&self, entry: &GroupImage) -> Result<(), Error> {
        if let Some(image) = self.open_image(entry).await?
            && self.is_named_by(entry).await?
        {
            support::check_header_change(&image).await?;
            self.change(calls::set_image(entry, member_state::INCOMPLETE)).await?;
            let op = calls::leave(&self.spec());
            found(image.pool.write_when_full(&image.header(), vec![op]).await)?;
            notify::changed(&image).await?;
        }
        self.change(calls::remove_image(entry)).await
    }

    /// The headers of all members. Each has to name this group, because a client that may write the
    /// group can list any image in it.
    pub(crate) async fn confirmed_images(&self) -> Result<Vec<Image<C>>, Error> {
        let mut images = Vec::new();
        for Member { image: entry, state } in self.members().await? {
            match self.open_image(&entry).await? {
                Some(image)
                    if state == member_state::ATTACHED && self.is_named_by(&entry).await? =>
                {
                    images.push(image);
                }
                _ => return Err(Error::UnfinishedMember(entry.id)),
            }
        }
        Ok(images)
    }

    async fn is_named_by(&self, image: &GroupImage) -> Result<bool, Failure> {
        let named = self.pool_of(image).ask(&header_object(&image.id), calls::get_group()).await;
        Ok(named? == self.spec())
    }

    /// `None` if the image or its pool is gone.
    async fn open_image(&self, image: &GroupImage) -> Result<Option<Image<C>>, Error> {
        match open_if_present(&self.pool_of(image), &image.id).await {
            Err(Error::Open(crate::OpenError::Cluster(Failure::NoSuchPool))) => Ok(None),
            opened => opened,
        }
    }

    /// Changes the header, without creating that of a group that was removed meanwhile.
    async fn change(&self, op: Op) -> Result<(), Error> {
        let changed = self.pool.write_when_full(&self.header(), vec![Op::stat(), op]).await;
        means(changed, &[(2, Error::NoSuchGroup), (17, Error::SnapshotExists)])
    }

    fn spec(&self) -> GroupSpec {
        GroupSpec { pool: self.pool.id, id: self.id.clone() }
    }
}
