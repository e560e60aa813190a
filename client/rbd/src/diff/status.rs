//! Block status: which bytes of an open image have data, in any of its layers.

use super::maps::Maps;
use super::{Change, Diff, Kind};
use crate::calls::header::get_flags;
use crate::calls::object_map::Map;
use crate::disk::OpenDisk;
use crate::header::Layers;
use crate::io::Disk;
use crate::object_map::select;
use crate::operations::trim::CONCURRENT;
use crate::{Cluster, IoError, compiled};
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::ops::Range;
use types::SnapId;

/// A query for the changes or the block status of an open image. It needs no requests where the
/// disk has the object maps in memory.
#[derive(Debug, Clone, Copy)]
pub struct Status {
    /// As [`Diff::from`].
    pub from: Option<SnapId>,
    /// As [`Diff::whole_objects`].
    pub whole_objects: bool,
    /// Whether data that a clone shows of its ancestors counts as written.
    pub includes_parent: bool,
}

impl Status {
    /// The changes within `range`, in order and cut to it. None is of [`Kind::Parent`].
    pub async fn of<C: Cluster>(
        self,
        disk: &Disk<C>,
        range: Range<u64>,
    ) -> Result<Vec<Change>, IoError> {
        self.boxed(&disk.open, range).await
    }

    /// It is compiled in this crate, as the functions of `compiled.rs` are.
    fn boxed(
        self,
        disk: &compiled::OpenDisk,
        range: Range<u64>,
    ) -> LocalBoxFuture<'_, Result<Vec<Change>, IoError>> {
        Box::pin(self.of_open(disk, range))
    }

    async fn of_open<C: Cluster>(
        self,
        disk: &OpenDisk<C>,
        range: Range<u64>,
    ) -> Result<Vec<Change>, IoError> {
        let image = disk.0.header.layers().await?[0].clone();
        // Without a watch, this client would not hear that the object map has been flagged as invalid.
        if disk.0.lock.is_read_only()
            && image.pool.ask(&image.header(), get_flags(image.at)).await? != image.flags
        {
            disk.0.header.expire();
        }
        let layers = disk.0.header.layers().await?;
        let read = async |layers: &Layers<C>| self.of_layers(disk, layers, range.clone()).await;
        let changes = disk.0.header.read_through(&layers, read).await?;
        if let Some(from) = self.from {
            image.check_present(from).await?;
        }
        Ok(changes)
    }

    async fn of_layers<C: Cluster>(
        self,
        disk: &OpenDisk<C>,
        layers: &Layers<C>,
        range: Range<u64>,
    ) -> Result<Vec<Change>, IoError> {
        let mut found = self.of_layer(disk, layers, 0, range).await?;
        let looks_below = self.includes_parent || layers[0].incomplete().is_some();
        found.retain(|change| change.kind != Kind::Parent || looks_below);
        for depth in 1..layers.len() {
            let mut shown = found.iter().filter(|change| change.kind == Kind::Parent);
            let Some(first) = shown.next() else { break };
            let last = shown.next_back().unwrap_or(first);
            let below =
                self.of_layer(disk, layers, depth, first.offset..last.offset + last.len).await?;
            for change in std::mem::take(&mut found) {
                if change.kind != Kind::Parent {
                    found.push(change);
                    continue;
                }
                let after = below.partition_point(|part| part.offset + part.len <= change.offset);
                let range = change.offset..change.offset + change.len;
                found.extend(below[after..].iter().map_while(|part| cut(*part, &range)));
            }
        }
        found.retain(|change| change.kind != Kind::Parent);
        Ok(found)
    }

    async fn of_layer<C: Cluster>(
        self,
        disk: &OpenDisk<C>,
        layers: &Layers<C>,
        depth: usize,
        range: Range<u64>,
    ) -> Result<Vec<Change>, IoError> {
        let diff =
            Diff { image: &*layers[depth], from: self.from, whole_objects: self.whole_objects };
        let objects = diff.objects(range.clone());
        let in_memory = |map: &Map| Maps::part_of(map, objects.clone());
        let known = match layers.map(depth) {
            _ if self.from.is_some() || diff.image.incomplete().is_some() => None,
            Some(map) => Some(in_memory(map)),
            // A maintenance operation changes only the stored map.
            None if depth == 0 && disk.0.lock.is_ready() => disk.0.map.read(in_memory),
            None => None,
        };
        // The head's stored map serves only block status. An ancestor's may have been flagged as invalid unnoticed.
        let is_block_status = self.whole_objects && self.from.is_none();
        let may_load = depth == 0 && (is_block_status || diff.image.at != SnapId::HEAD);
        let maps = match known {
            None if may_load => diff.maps(objects.clone()).await?,
            known => known,
        };
        let is_wanted = |objects: Range<u64>| {
            maps.as_ref().is_none_or(|maps| maps.has_any(objects.clone()))
                || layers.may_inherit(depth, objects)
        };
        let changes =
            select(objects, is_wanted).map(|object| diff.of_object(object, maps.as_ref()));
        let all: Vec<Change> = stream::iter(changes).buffered(CONCURRENT).try_concat().await?;
        layers.confirm(depth).await?;
        let mut changes: Vec<Change> = all.into_iter().filter_map(|one| cut(one, &range)).collect();
        changes.sort_unstable_by_key(|change| change.offset);
        Ok(changes)
    }
}

/// The part of a change that lies within a range.
fn cut(change: Change, range: &Range<u64>) -> Option<Change> {
    let offset = change.offset.max(range.start);
    let end = range.end.min(change.offset + change.len);
    (offset < end).then(|| Change { offset, len: end - offset, ..change })
}
