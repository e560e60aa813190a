//! The snapshots of a group. Each is a *record* in the group's header, and a *part* in each image.
//!
//! The record is stored before the parts and removed after them, so an interrupted command leaves
//! an incomplete snapshot that can be found and removed.

use super::{Group, entry_of, new_id};
use crate::calls::groups::{
    self as calls, GroupImage, GroupSnapshot, ImageSnapshot, snapshot_state,
};
use crate::calls::snapshots::{Info, Kind};
use crate::erased::AnyCluster;
use crate::error::means;
use crate::header::support;
use crate::operations::directory::check_name;
use crate::operations::groups::part_name;
use crate::operations::removal::check_unused;
use crate::pool::list_all;
use crate::{At, Cluster, Error, Image, ImageRef, Progress, compiled, served, snapshot};
use messenger::messages::Op;
use objecter::Failure;
use std::collections::{BTreeMap, BTreeSet};
use types::SnapId;
use types::errno::EOPNOTSUPP;

/// A dead client delays a snapshot until its watch has expired, so a later attempt is faster.
const ATTEMPTS: usize = 3;

/// The snapshots of a group, as they were when they were read.
pub struct Snapshots<C> {
    /// The oldest first.
    pub records: Vec<GroupSnapshot>,
    group: Group<C>,
    /// The members, and former ones that have parts.
    images: Vec<Image<C>>,
}

/// An image, and its part of a group's snapshot.
pub type Part<'a, C> = (&'a Image<C>, &'a Info);

impl<C: Cluster> Snapshots<C> {
    /// The snapshot with this name.
    pub fn named(&self, name: &str) -> Result<&GroupSnapshot, Error> {
        self.records.iter().find(|record| record.name == name).ok_or(Error::NoSuchGroupSnapshot)
    }

    /// The parts that a snapshot has now.
    pub fn parts(&self, record: &GroupSnapshot) -> Vec<Part<'_, C>> {
        let is_part = |info: &&Info| self.group.record_of(info) == Some(&record.id);
        let mut parts = Vec::new();
        for image in &self.images {
            let part = image.snapshots.iter().map(|snapshot| &snapshot.info).find(is_part);
            parts.extend(part.map(|info| (image, info)));
        }
        parts
    }

    /// Whether a snapshot's creation has ended, and its removal has not begun.
    pub fn is_complete(&self, record: &GroupSnapshot) -> bool {
        record.state == snapshot_state::COMPLETE && self.parts(record).len() == record.images.len()
    }

    /// Opens each image at its part of a complete snapshot, to be read or cloned.
    pub async fn open(&self, name: &str) -> Result<Vec<Image<C>>, Error> {
        let record = self.named(name)?;
        if !self.is_complete(record) {
            return Err(Error::IncompleteSnapshot);
        }

        let mut states = Vec::new();
        for (image, info) in self.parts(record) {
            let at = At::SnapshotId(info.id);
            states.push(crate::open(&image.pool, ImageRef::Id(&image.id), at).await?);
        }
        Ok(states)
    }
}

impl<C: Cluster> Group<C> {
    /// Reads the group's snapshots, and the headers of their images.
    pub async fn snapshots(&self) -> Result<Snapshots<C>, Error> {
        let mut records = self.records().await?;
        let order =
            list_all(&self.pool, &self.header(), calls::list_snapshot_order, |(id, _)| id).await;
        let order = match order {
            Err(Failure::Errno(EOPNOTSUPP)) => BTreeMap::new(),
            order => BTreeMap::from_iter(order?),
        };
        // Records without a number are older than the others.
        let first_part = |record: &GroupSnapshot| record.images.first().map(|part| part.id);
        records.sort_by_key(|record| (order.get(&record.id).copied(), first_part(record)));

        let images = self.images_of(&records).await?;
        Ok(Snapshots { records, group: self.clone(), images })
    }

    /// Takes a snapshot of all images at one moment, for which their writers pause. It replaces an
    /// incomplete snapshot of this name.
    pub async fn create_snapshot(&self, name: &str) -> Result<(), Error> {
        check_name(name)?;
        if let Some(record) = self.records().await?.iter().find(|record| record.name == name) {
            if record.state == snapshot_state::COMPLETE {
                return Err(Error::SnapshotExists);
            }
            self.remove_record(record).await?;
        }

        for _ in 1..ATTEMPTS {
            match self.try_snapshot(name).await {
                Err(Error::PauseExpired) => {}
                result => return result,
            }
        }
        self.try_snapshot(name).await
    }

    async fn try_snapshot(&self, name: &str) -> Result<(), Error> {
        let images = self.confirmed_images().await?;
        images.iter().try_for_each(support::check_maintenance)?;
        let planned = |image: &Image<C>| ImageSnapshot {
            pool: image.pool.id,
            image: image.id.clone(),
            id: SnapId::HEAD,
        };
        let record = GroupSnapshot {
            id: new_id(&self.pool),
            name: name.into(),
            state: snapshot_state::INCOMPLETE,
            images: images.iter().map(planned).collect(),
        };
        // In a full pool this waits, before any writer is paused.
        let ops = vec![Op::stat(), calls::set_snapshot(&record)];
        let meanings = [(2, Error::NoSuchGroup), (17, Error::SnapshotExists)];
        means(self.pool.write(&self.header(), ops).await, &meanings)?;

        let pool = AnyCluster::pool(&self.pool);
        let images = Vec::from_iter(images.iter().map(AnyCluster::image));
        let taken = compiled::snapshot_group(&pool, &self.id, &record, &images).await;
        if taken.is_err() {
            // What stays is listed as incomplete.
            let _ = self.remove_record(&record).await;
        }
        taken
    }

    /// Removes a snapshot. A part that has clones is hidden until they are gone.
    pub async fn remove_snapshot(&self, name: &str) -> Result<(), Error> {
        let record = self.records().await?.into_iter().find(|record| record.name == name);
        self.remove_record(&record.ok_or(Error::NoSuchGroupSnapshot)?).await
    }

    /// Renames a complete snapshot.
    pub async fn rename_snapshot(&self, from: &str, to: &str) -> Result<(), Error> {
        check_name(to)?;
        let all = self.snapshots().await?;
        let record = all.named(from)?;
        if !all.is_complete(record) {
            return Err(Error::IncompleteSnapshot);
        }

        let renamed = GroupSnapshot { name: to.into(), ..record.clone() };
        let ops = vec![calls::get_snapshot(&record.id).op, calls::set_snapshot(&renamed)];
        let meanings = [(2, Error::NoSuchGroupSnapshot), (17, Error::SnapshotExists)];
        means(self.pool.write(&self.header(), ops).await, &meanings)
    }

    /// Restores the data and the sizes that all images had at a snapshot.
    ///
    /// It fails while another client has one of them open. The exclusive lock would not show that,
    /// because a guest that is idle has not taken it back since the group's last snapshot.
    pub async fn roll_back(&self, name: &str, progress: Progress<'_>) -> Result<(), Error> {
        let states = self.snapshots().await?.open(name).await?;
        let members = self.confirmed_images().await?;
        if !states.iter().map(entry_of).eq(members.iter().map(entry_of)) {
            return Err(Error::OtherMembers);
        }
        for image in &members {
            support::check_maintenance(image)?;
            support::check_complete(image)?;
            served::check_not(image).await?;
            check_unused(&image.pool, &image.id).await?;
        }

        let states = Vec::from_iter(states.iter().map(AnyCluster::image));
        compiled::roll_back_group(&states, progress).await
    }

    pub(super) async fn records(&self) -> Result<Vec<GroupSnapshot>, Failure> {
        list_all(&self.pool, &self.header(), calls::list_snapshots, |record| &record.id).await
    }

    pub(super) async fn remove_record(&self, record: &GroupSnapshot) -> Result<(), Error> {
        self.remove_parts(record).await?;
        self.change(calls::remove_snapshot(&record.id)).await?;
        // A client that was still creating the snapshot may have added parts meanwhile.
        self.remove_parts(record).await
    }

    /// Removes the parts of `record`, those that have no record, and those whose removal has begun.
    async fn remove_parts(&self, record: &GroupSnapshot) -> Result<(), Error> {
        let images = self.images_of(std::slice::from_ref(record)).await?;
        // They are read after the images, so a part without one will never get one.
        let records = BTreeSet::from_iter(self.records().await?.into_iter().map(|it| it.id));
        let prefix = part_name(self.pool.id, &self.id, "");
        let is_doomed = |info: &&Info| match (&info.kind, self.record_of(info)) {
            (Kind::Trash { name, .. }, _) => info.is_left_over() && name.starts_with(&prefix),
            (_, id) => id.is_some_and(|id| *id == record.id || !records.contains(id)),
        };
        let mut doomed = Vec::new();
        for image in &images {
            for info in image.snapshots.iter().map(|it| &it.info).filter(is_doomed) {
                // A removal that one image refuses must leave the snapshot complete.
                support::check_maintenance(image)?;
                support::check_snapshot_removal(image, info.id)?;
                doomed.push((image, info));
            }
        }
        for (image, info) in doomed {
            snapshot::remove_any(image, info).await?;
        }
        Ok(())
    }

    /// The members and the images of `records` that still exist, in the order of the members.
    async fn images_of(&self, records: &[GroupSnapshot]) -> Result<Vec<Image<C>>, Error> {
        let members = self.members().await?.into_iter().map(|it| (it.image.pool, it.image.id));
        let parts = records.iter().flat_map(|it| &it.images).map(|it| (it.pool, it.image.clone()));
        let mut images = Vec::new();
        for (pool, id) in BTreeSet::from_iter(members.chain(parts)) {
            images.extend(self.open_image(&GroupImage { id, pool }).await?);
        }
        Ok(images)
    }

    /// The ID of this group's snapshot of which `info` is a part.
    fn record_of<'a>(&self, info: &'a Info) -> Option<&'a String> {
        let Kind::Group { pool, group, snapshot } = &info.kind else { return None };
        (*pool == self.pool.id.0 && *group == self.id).then_some(snapshot)
    }
}
