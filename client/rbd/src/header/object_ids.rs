//! The IDs of the data objects that an image has used last, so that a request neither formats nor
//! hashes a name.

use super::image::Image;
use crate::Cluster;
use objecter::ObjectId;
use std::cell::RefCell;
use types::ObjectLocator;

/// With objects of 4 MiB, this many cover 4 GiB of an image, in about 200 KiB of memory.
const IDS_MAX: u64 = 1024;

/// A direct-mapped cache: an object replaces the one whose index is equal modulo [`IDS_MAX`].
#[derive(Default)]
pub struct ObjectIds(RefCell<Vec<Option<Entry>>>);

struct Entry {
    object: u64,
    id: ObjectId,
}

impl ObjectIds {
    /// The ID of a data object of `image`, which must be the same image in each call.
    #[inline]
    pub fn get<C: Cluster>(&self, image: &Image<C>, object: u64) -> ObjectId {
        let entries = &mut *self.0.borrow_mut();
        let at = (object % IDS_MAX) as usize;
        if entries.len() <= at {
            entries.resize_with(at + 1, || None);
        }

        match &mut entries[at] {
            Some(entry) if entry.object == object => entry.id.clone(),
            other => {
                let locator = ObjectLocator::new(image.data.id, &image.data.namespace);
                let id = ObjectId::new(locator, image.data_object(object));
                other.insert(Entry { object, id }).id.clone()
            }
        }
    }
}
