//! The layers of an open image: the image, followed by its ancestors. Each shows through where the one before it has no object.
//!
//! A layer that is a snapshot comes with its object map, which needs no lock because a snapshot's bytes never change. A
//! copy-up may still add an object to it, but with the bytes that the layers below have shown there.
//!
//! The source of a migration is the layer below its target.
//!
//! Any snapshot may be removed while it is open, so [`Layers::confirm`] follows each request for its objects.

use super::filling::Filling;
use super::image::{self, At, Image, ImageRef, Parent};
use super::migration::{Role, confirm_source};
use super::object_ids::ObjectIds;
use super::presence::Presence;
use super::stripe::Run;
use super::support;
use crate::calls::features::MIGRATING;
use crate::calls::object_map::{Map, State};
use crate::{Cluster, IoError, OpenError, Pool};
use objecter::ObjectId;
use std::ops::{Deref, Range};
use std::rc::Rc;
use types::{Epoch, SnapId};

/// A migration may be executed, and then committed, between two requests.
const ATTEMPTS: u32 = 3;

/// The index of a layer is its *depth*.
pub struct Layers<C> {
    images: Vec<Rc<Image<C>>>,
    maps: Vec<Option<Rc<Map>>>,
    presences: Vec<Rc<Presence>>,
    ids: Vec<Rc<ObjectIds>>,
    /// Of the layers that are incomplete targets of migrations.
    fillings: Vec<Option<Rc<Filling<C>>>>,
}

impl<C> Deref for Layers<C> {
    type Target = [Rc<Image<C>>];

    fn deref(&self) -> &Self::Target {
        &self.images
    }
}

impl<C: Cluster> Layers<C> {
    /// Reads the ancestors of `image`, unless they are those of `known`.
    pub async fn read(mut image: Image<C>, known: Option<&Self>) -> Result<Self, IoError> {
        for _ in 0..ATTEMPTS {
            if let Some(layers) = Self::try_read(image.clone(), known).await? {
                return Ok(layers);
            }
            image.refresh().await?;
        }
        Err(IoError::Features(MIGRATING))
    }

    /// Returns `None` if the source of a migration is gone, or still in use.
    async fn try_read(image: Image<C>, known: Option<&Self>) -> Result<Option<Self>, IoError> {
        let place = |image: &Image<C>| (image.id.clone(), image.below().map(|it| it.image));
        let known = known.filter(|known| place(&known[0]) == place(&image));
        let cluster = image.pool.cluster.clone();
        let (images, maps, presences, ids, fillings) = Default::default();
        let mut layers = Self { images, maps, presences, ids, fillings };
        layers.push(image, known.and_then(|known| known.maps[0].clone()), None).await?;
        if let Some(known) = known {
            layers.images.extend_from_slice(&known.images[1..]);
            layers.maps.extend_from_slice(&known.maps[1..]);
            layers.presences.clone_from(&known.presences);
            layers.ids.extend_from_slice(&known.ids[1..]);
            layers.fillings.clone_from(&known.fillings);
            return Ok(Some(layers));
        }

        while let Some(Parent { image, .. }) = layers[layers.len() - 1].below() {
            let (last, epoch) = (layers.len() - 1, cluster.reply_epoch());
            let is_source = layers.fillings[last].is_some();
            let pool = Pool::new(cluster.clone(), image.pool, &image.namespace);
            let at = At::SnapshotId(image.snapshot);
            let below = match image::open(&pool, ImageRef::Id(&image.id), at).await {
                Err(OpenError::NoSuchImage | OpenError::NoSuchSnapshot) if is_source => {
                    return Ok(None);
                }
                below => below?,
            };
            let is_released = below.snapshot(below.at).is_some_and(|it| it.info.is_left_over());
            if is_source && (is_released || !matches!(below.role(), Role::Left | Role::Returning)) {
                return Ok(None);
            }
            if is_released {
                // A flatten has released it, and so has copied all objects, perhaps after the last map was loaded.
                layers.maps[last] = None;
                break;
            }
            layers.push(below, None, epoch).await?;
        }
        Ok(Some(layers))
    }

    /// `epoch` is one from before the header was read.
    async fn push(
        &mut self,
        image: Image<C>,
        known: Option<Rc<Map>>,
        epoch: Option<Epoch>,
    ) -> Result<(), IoError> {
        support::check_read(&image)?;
        let filling = image.incomplete().map(|_| Rc::default());
        let may_change = filling.is_some() || image.at == SnapId::HEAD && self.is_empty();
        let map = match known {
            _ if may_change || !image.has_valid_map() => None,
            None => image.load_map(image.at).await?.map(Rc::new),
            known => known,
        };
        self.maps.push(map.filter(|map| map.count() >= image.object_count(image.size)));
        self.images.push(Rc::new(image));
        self.presences.push(Rc::new(Presence::new(epoch)));
        self.ids.push(Rc::default());
        self.fillings.push(filling);
        Ok(())
    }

    /// Fails if a layer is a snapshot or a source that may have been removed before one of the
    /// replies so far.
    pub async fn confirm(&self, depth: usize) -> Result<(), IoError> {
        if self[depth].at != SnapId::HEAD {
            self.presences[depth].confirm(&self[depth]).await?;
        } else if depth > 0 {
            Box::pin(confirm_source(&self[depth - 1])).await?;
        }
        Ok(())
    }

    /// Fails if the head lacks an object because a migration's commit removes it. A client whose
    /// watch has expired is not told of that, but a commit begins with a new epoch.
    pub async fn confirm_hole(&self) -> Result<(), IoError> {
        if self[0].at != SnapId::HEAD || self[0].pool.cluster.reply_epoch().is_none() {
            return Ok(());
        }
        Ok(self.presences[0].confirm(&self[0]).await?)
    }

    /// What is known of a layer that is the incomplete target of a migration.
    #[inline]
    pub fn filling(&self, depth: usize) -> Option<&Filling<C>> {
        self.fillings[depth].as_deref()
    }

    /// The ID of a data object of a layer.
    #[inline]
    pub fn object_id(&self, depth: usize, object: u64) -> ObjectId {
        self.ids[depth].get(&self[depth], object)
    }

    /// The object map of a layer, if that cannot change and has a valid one.
    pub fn map(&self, depth: usize) -> Option<&Map> {
        self.maps[depth].as_deref()
    }

    pub fn is_absent(&self, depth: usize, object: u64) -> bool {
        self.map(depth).is_some_and(|map| map.state(object) == Some(State::Absent))
    }

    /// How many bytes from the start of a layer may come from its parent.
    pub fn overlap(&self, depth: usize) -> u64 {
        let shown = match self.filling(depth) {
            Some(_) => self[depth].below().map(|source| source.overlap),
            None => self[depth].parent.as_ref().map(|parent| parent.overlap),
        };
        shown.zip(self.get(depth + 1)).map_or(0, |(shown, image)| shown.min(image.size))
    }

    /// The parts of the image's `object` that lie within the parent overlap.
    pub fn parent_runs(&self, object: u64) -> Vec<Run> {
        self[0].layout().bytes_of(object, self.overlap(0))
    }

    /// Whether an ancestor may have data for any of these objects of the layer at `depth`.
    pub fn may_inherit(&self, depth: usize, objects: Range<u64>) -> bool {
        let mut bytes = self[depth].layout().bytes_around(objects);
        (depth + 1..self.len()).any(|depth| {
            bytes.end = bytes.end.min(self.overlap(depth - 1));
            let objects = self[depth].layout().objects_around(bytes.clone());
            !bytes.is_empty()
                && !self[depth].is_unfilled()
                && !self.map(depth).is_some_and(|map| map.lacks(objects))
        })
    }

    /// The parent, if its map shows an `object` with exactly the bytes that the image inherits for its own.
    ///
    /// An OSD's copy cannot be confirmed before it is stored. So its source is never a further ancestor, whose snapshot this
    /// image does not keep, nor the source of a migration.
    pub fn source_of(&self, object: u64) -> Option<&Image<C>> {
        let (layout, parent) = (self[0].layout(), self.get(1)?);
        let end = layout.bytes_around(object..object + 1).end;
        let lines_up = parent.layout() == layout && end <= self.overlap(0);
        let kept = &self[0].parent.as_ref()?.image;
        let is_kept = (kept.pool, &kept.id) == (parent.pool.id, &parent.id);
        (is_kept && lines_up && !self.map(1)?.lacks(object..object + 1)).then_some(&**parent)
    }
}
