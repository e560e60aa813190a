//! The layers of an open image: the image, followed by its ancestors. Each shows through where the one before it has no object.
//!
//! A layer that is a snapshot comes with its object map, which needs no lock because a snapshot's bytes never change. A
//! copy-up may still add an object to it, but with the bytes that the layers below have shown there.
//!
//! Any snapshot may be removed while it is open, so [`Layers::confirm`] follows each request for its objects.

use super::image::{Image, Parent};
use super::migration::open_ancestor;
use super::object_ids::ObjectIds;
use super::presence::Presence;
use super::stripe::Run;
use super::support;
use crate::calls::object_map::{Map, State};
use crate::{Cluster, IoError};
use objecter::ObjectId;
use std::ops::{Deref, Range};
use std::rc::Rc;
use types::{Epoch, SnapId};

/// The index of a layer is its *depth*.
pub struct Layers<C> {
    images: Vec<Rc<Image<C>>>,
    maps: Vec<Option<Rc<Map>>>,
    presences: Vec<Rc<Presence>>,
    ids: Vec<Rc<ObjectIds>>,
}

impl<C> Deref for Layers<C> {
    type Target = [Rc<Image<C>>];

    fn deref(&self) -> &Self::Target {
        &self.images
    }
}

impl<C: Cluster> Layers<C> {
    /// Reads the ancestors of `image`, unless they are those of `known`.
    pub async fn read(image: Image<C>, known: Option<&Self>) -> Result<Self, IoError> {
        let parent_of = |image: &Image<C>| image.parent.clone().map(|parent| parent.image);
        let known = known.filter(|known| parent_of(&known[0]) == parent_of(&image));
        let cluster = image.pool.cluster.clone();
        let mut layers =
            Self { images: Vec::new(), maps: Vec::new(), presences: Vec::new(), ids: Vec::new() };
        layers.push(image, known.and_then(|known| known.maps[0].clone()), None).await?;
        if let Some(known) = known {
            layers.images.extend_from_slice(&known.images[1..]);
            layers.maps.extend_from_slice(&known.maps[1..]);
            layers.presences.clone_from(&known.presences);
            layers.ids.extend_from_slice(&known.ids[1..]);
            return Ok(layers);
        }
        while let Some(Parent { image, .. }) = layers[layers.len() - 1].parent.clone() {
            let epoch = cluster.reply_epoch();
            let parent = open_ancestor(&cluster, &image).await?;
            if parent.snapshot(parent.at).is_some_and(|it| it.info.is_left_over()) {
                // A flatten has released it, and so has copied all objects, perhaps after the last map was loaded.
                let last = layers.len() - 1;
                layers.maps[last] = None;
                break;
            }
            layers.push(parent, None, epoch).await?;
        }
        Ok(layers)
    }

    /// `epoch` is one from before the header was read.
    async fn push(
        &mut self,
        image: Image<C>,
        known: Option<Rc<Map>>,
        epoch: Option<Epoch>,
    ) -> Result<(), IoError> {
        support::check_read(&image)?;
        let map = match known {
            _ if image.at == SnapId::HEAD || !image.has_valid_map() => None,
            None => image.load_map(image.at).await?.map(Rc::new),
            known => known,
        };
        self.maps.push(map.filter(|map| map.count() >= image.object_count(image.size)));
        self.images.push(Rc::new(image));
        self.presences.push(Rc::new(Presence::new(epoch)));
        self.ids.push(Rc::default());
        Ok(())
    }

    /// Fails if a layer is a snapshot that may have been removed before one of the replies so far.
    pub async fn confirm(&self, depth: usize) -> Result<(), IoError> {
        if self[depth].at != SnapId::HEAD {
            self.presences[depth].confirm(&self[depth]).await?;
        }
        Ok(())
    }

    /// The ID of a data object of a layer.
    #[inline]
    pub fn object_id(&self, depth: usize, object: u64) -> ObjectId {
        self.ids[depth].get(&self[depth], object)
    }

    /// The object map of a layer, if that is a snapshot with a valid one.
    pub fn map(&self, depth: usize) -> Option<&Map> {
        self.maps[depth].as_deref()
    }

    pub fn is_absent(&self, depth: usize, object: u64) -> bool {
        self.map(depth).is_some_and(|map| map.state(object) == Some(State::Absent))
    }

    /// How many bytes from the start of a layer may come from its parent.
    pub fn overlap(&self, depth: usize) -> u64 {
        let below = self[depth].parent.as_ref().zip(self.get(depth + 1));
        below.map_or(0, |(parent, image)| parent.overlap.min(image.size))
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
            !bytes.is_empty() && !self.map(depth).is_some_and(|map| map.lacks(objects))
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
