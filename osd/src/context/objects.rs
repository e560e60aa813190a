//! Iterates over a range of objects, so that a caller keeps what it has seen before a cache miss.

use seastore::{Miss, ObjectName, Store};
use types::HObject;
use types::bound::Bound;

/// The objects that are listed at a time. Their metadata have to be in memory together.
const BATCH: Bound = Bound { name: "osd.listed_objects", value: 16, least: 1 };

/// The number of objects with which work may end early at a miss. With fewer it starts again, which is cheap.
pub const OBJECTS_AT_HAND: usize = BATCH.value;

/// The objects from `start` on and before `end`, without the meta objects of PGs. A miss is the last item.
pub fn objects_in<'a>(
    store: &'a Store,
    start: &HObject,
    end: &'a HObject,
) -> impl Iterator<Item = Result<ObjectName, Miss>> + use<'a> {
    let mut next = Some(ObjectName::from(start.clone()));
    let mut batch = Vec::<ObjectName>::new().into_iter();
    std::iter::from_fn(move || {
        loop {
            if let Some(object) = batch.find(|object| !object.name.is_empty()) {
                return Some(Ok(object));
            }
            let start = next.take()?;
            let mut found = match store.list(&start, end, BATCH.get() + 1) {
                Ok(found) => found,
                Err(miss) => return Some(Err(miss)),
            };
            next = if BATCH.is_exceeded_by(found.len()) { found.pop() } else { None };
            batch = found.into_iter();
        }
    })
}
