//! The differences between two states of an image. Start with [`Diff`].
//!
//! OSDs report which bytes of an object have changed, because they keep its versions for snapshots
//! (`header/versions.rs`). Object maps only avoid the requests for objects that neither state has
//! (`maps.rs`).

mod maps;
mod status;

pub use status::Status;

use crate::calls::features;
use crate::header::migration::is_filled;
use crate::header::stripe::Run;
use crate::header::versions::Difference;
use crate::io::Disk;
use crate::operations::trim::CONCURRENT;
use crate::{At, Cluster, Image, ImageRef, IoError, Progress, object_map};
use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt, stream};
use maps::Maps;
use objecter::Failure;
use std::collections::BTreeSet;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use types::SnapId;

/// The size of one read, and the number of reads in flight.
const PIECE_BYTES_MAX: u64 = 4 << 20;
pub(crate) const READS: usize = 8;

/// A comparison of two states of an image.
#[derive(Debug, Clone, Copy)]
pub struct Diff<'a, C> {
    /// The image, open at the later state.
    pub image: &'a Image<C>,
    /// The earlier state, which is a snapshot of the same image. `None` is an empty image.
    pub from: Option<SnapId>,
    /// Whether an object with any change is reported as changed entirely.
    pub whole_objects: bool,
}

/// How a range has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It was written, possibly with the same bytes or with zeros.
    Written,
    /// It was discarded or truncated, and reads as zeros.
    Discarded,
    /// The image has no object for it, so it reads from the parent or from a migration's source.
    Parent,
}

/// A changed range of an image, within one data object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Change {
    /// Its first byte in the image.
    pub offset: u64,
    /// Its length in bytes.
    pub len: u64,
    /// Whether it has data now, and whose.
    pub kind: Kind,
}

impl<C: Cluster> Diff<'_, C> {
    /// Whether the object maps of these states are valid. Otherwise the cluster is asked for each object.
    pub fn is_fast(&self) -> bool {
        let invalid = features::flag::OBJECT_MAP_INVALID | features::flag::FAST_DIFF_INVALID;
        let image = self.image;
        let is_between = |id: SnapId| self.from.is_some_and(|from| from <= id) && id < image.at;
        let between = image.snapshots.iter().filter(|snapshot| is_between(snapshot.info.id));
        let mut flags = between.map(|snapshot| snapshot.flags).chain([image.flags]);
        image.has(features::FAST_DIFF)
            && image.incomplete().is_none()
            && flags.all(|flags| flags & invalid == 0)
    }

    /// The objects that may have changed within these bytes of the image.
    fn objects(&self, range: Range<u64>) -> Range<u64> {
        let image = self.image;
        let end = if self.from == Some(image.at) {
            0
        } else {
            image.object_count(range.end.min(image.size))
        };
        image.layout().objects_around(range).start.min(end)..end
    }

    async fn maps(&self, objects: Range<u64>) -> Result<Option<Maps>, Failure> {
        if !self.is_fast() || objects.is_empty() {
            return Ok(None);
        }
        Maps::load(self.image, self.from, objects).await
    }

    /// A stream of the changes of each data object, in order of object.
    pub async fn changes(
        &self,
    ) -> Result<impl Stream<Item = Result<Vec<Change>, Failure>>, Failure> {
        self.changes_within(0..self.image.size).await
    }

    /// As [`Diff::changes`], of the object sets that hold these bytes of the image.
    pub async fn changes_within(
        &self,
        range: Range<u64>,
    ) -> Result<impl Stream<Item = Result<Vec<Change>, Failure>>, Failure> {
        if crate::support::check_read(self.image).is_err() {
            return Err(Failure::Errno(types::errno::EOPNOTSUPP));
        }
        let objects = self.objects(range);
        // A diff has to agree with reads, and those use the head's map only under the lock.
        let maps = match self.image.at {
            SnapId::HEAD => None,
            _ => self.maps(objects.clone()).await?.map(Rc::new),
        };
        let shows_parent = self.from.is_none() && self.image.parent.is_some();
        let filter = maps.clone().filter(|_| !shows_parent);
        let has_any = move |objects| filter.as_ref().is_none_or(|maps| maps.has_any(objects));
        let changes = object_map::select(objects, has_any).map(move |object| {
            let maps = maps.clone();
            async move { self.of_object(object, maps.as_deref()).await }
        });
        Ok(stream::iter(changes).buffered(CONCURRENT))
    }

    /// As [`Diff::changes`] from an empty image, if a listing has found no objects but `listed`.
    pub(crate) fn changes_among(
        &self,
        listed: &BTreeSet<u64>,
    ) -> impl Stream<Item = Result<Vec<Change>, Failure>> {
        assert!(self.from.is_none(), "a listing does not tell what a snapshot has");
        let has_any =
            move |objects| self.image.below().is_some() || listed.range(objects).next().is_some();
        let changes = object_map::select(self.objects(0..self.image.size), has_any).map(
            move |object| async move {
                let difference = if listed.contains(&object) {
                    self.ask(object).await?
                } else {
                    Difference::Absent
                };
                Ok(self.in_image(object, difference))
            },
        );
        stream::iter(changes).buffered(CONCURRENT)
    }

    async fn of_object(&self, object: u64, maps: Option<&Maps>) -> Result<Vec<Change>, Failure> {
        let difference = match maps.map(|maps| maps.has_any(object..object + 1)) {
            Some(false) => Difference::Absent,
            // If it turns out to be missing, its bytes are still read correctly.
            Some(true) if self.whole_objects && self.from.is_none() => {
                Difference::whole(self.image.object_bytes())
            }
            _ => self.ask(object).await?,
        };
        Ok(self.in_image(object, difference))
    }

    async fn ask(&self, object: u64) -> Result<Difference, Failure> {
        let image = self.image;
        let versions = image.versions(object).await?;
        if image.incomplete().is_some() && !is_filled(image, versions.as_ref()) {
            return Ok(self.of_unfilled());
        }

        let difference = versions.unwrap_or_default().compare(self.from, image.at);
        Ok(match difference {
            Difference::Data { written, cut } if self.whole_objects => {
                match written.is_empty() && cut.is_empty() {
                    true => Difference::NONE,
                    false => Difference::whole(image.object_bytes()),
                }
            }
            Difference::Removed(_) if self.whole_objects => {
                Difference::Removed(image.object_bytes())
            }
            other => other,
        })
    }

    /// The difference of an object that a migration has yet to copy. It is the same in all states
    /// since the migration began, and may have changed in any before.
    fn of_unfilled(&self) -> Difference {
        let is_copied = |id| self.image.copied_snapshots().any(|it| it.info.id == id);
        match self.from {
            Some(from) if is_copied(from) => Difference::whole(self.image.object_bytes()),
            _ => Difference::Absent,
        }
    }

    /// Where in the image the bytes of an object lie that have changed.
    fn in_image(&self, object: u64, difference: Difference) -> Vec<Change> {
        let image = self.image;
        let runs = image.layout().bytes_of(object, image.size);
        let place = |range: Range<u64>, kind| {
            let place = |run: &Run| {
                let (from, to) = (range.start.max(run.at), range.end.min(run.at + run.len));
                let offset = run.offset + from.saturating_sub(run.at);
                (from < to).then(|| Change { offset, len: to - from, kind })
            };
            runs.iter().filter_map(place).collect::<Vec<Change>>()
        };
        let inherited = || {
            let overlap = image.below().map_or(0, |below| below.overlap);
            image.layout().bytes_of(object, overlap.min(image.size))
        };

        match difference {
            Difference::Data { written, cut } => {
                let written = written.into_iter().flat_map(|range| place(range, Kind::Written));
                written.chain(place(cut, Kind::Discarded)).collect()
            }
            // The parent shows through, as it does after an interrupted shrink.
            Difference::Removed(size) if !inherited().is_empty() => {
                let shown = inherited().iter().map(|run| run.at + run.len).max().unwrap_or(0);
                [place(0..shown, Kind::Written), place(shown..size, Kind::Discarded)].concat()
            }
            Difference::Removed(size) => place(0..size, Kind::Discarded),
            // A snapshot showed the same of the parent.
            Difference::Absent if self.from.is_some() => Vec::new(),
            Difference::Absent => {
                let runs = inherited().into_iter();
                runs.map(|run| Change { offset: run.offset, len: run.len, kind: Kind::Parent })
                    .collect()
            }
        }
    }

    /// The bytes that were written since the earlier state. With `whole_objects` and valid object
    /// maps, it is estimated from those, as in librbd.
    pub async fn used(&self) -> Result<u64, Failure> {
        let (image, objects) = (self.image, self.objects(0..self.image.size));
        let is_estimate = self.whole_objects && crate::support::check_read(image).is_ok();
        let maps = match self.from {
            _ if !is_estimate || !self.is_fast() || objects.is_empty() => None,
            Some(from) => Maps::load_written(image, from).await?,
            None => Maps::load(image, None, objects.clone()).await?,
        };
        if let Some(maps) = maps {
            let listed = object_map::select(objects, |objects| maps.has_any(objects));
            let runs = listed.flat_map(|object| image.layout().bytes_of(object, image.size));
            return Ok(runs.map(|run| run.len).sum());
        }
        let written = |change: &Change| if change.kind == Kind::Written { change.len } else { 0 };
        let changes = self.changes().await?;
        changes
            .try_fold(0, async |sum, changes| Ok(sum + changes.iter().map(written).sum::<u64>()))
            .await
    }

    /// Reads the changed ranges, and passes them to `write` in order of data object. A range of
    /// zeros is passed without data.
    pub async fn read<E: From<IoError>>(
        &self,
        progress: Progress<'_>,
        mut write: impl FnMut(Change, Option<Bytes>) -> Result<(), E>,
    ) -> Result<(), E> {
        let image = self.image;
        let (id, at) = (ImageRef::Id(&image.id), At::SnapshotId(image.at));
        let disk = &Disk::open_read_only(&image.pool, id, at).await?;
        if self.from.is_none() {
            disk.check_copyable().await?;
        }

        let changes = self.changes().await.map_err(IoError::from)?;
        let pieces = changes.map_ok(|changes| {
            stream::iter(changes.into_iter().flat_map(Change::pieces).map(Ok::<_, Failure>))
        });
        let read = |change: Change| async move {
            if change.kind == Kind::Discarded {
                return Ok((change, None));
            }
            let data = disk.read(change.offset, change.len).await?;
            Ok((change, (!types::is_zero(&data)).then_some(data)))
        };
        let reads = pieces.try_flatten().map_err(IoError::from).map_ok(read);
        let mut reads = pin!(reads.try_buffered(READS));
        while let Some((change, data)) = reads.try_next().await? {
            // Where neither the image nor its parent have data, nothing is to be said.
            if change.kind != Kind::Parent || data.is_some() {
                write(change, data)?;
            }
            progress(change.offset + change.len, image.size);
        }
        Ok(self.check_present().await?)
    }

    /// [`Image::check_present`] for both states.
    pub(crate) async fn check_present(&self) -> Result<(), IoError> {
        for at in self.from.into_iter().chain([self.image.at]) {
            self.image.check_present(at).await?;
        }
        Ok(())
    }
}

impl Change {
    /// Parts that can be read at once.
    pub(crate) fn pieces(self) -> impl Iterator<Item = Self> {
        let end = self.offset + self.len;
        let max = if self.kind == Kind::Discarded { self.len.max(1) } else { PIECE_BYTES_MAX };
        let mut offset = self.offset;
        std::iter::from_fn(move || {
            let piece = Self { offset, len: max.min(end - offset), ..self };
            offset += piece.len;
            (piece.len > 0).then_some(piece)
        })
    }
}
