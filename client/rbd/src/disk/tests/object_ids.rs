//! The cache of data objects' IDs.

use super::*;

#[test]
fn objects_that_share_an_entry_keep_their_own_names() {
    const OBJECTS: [u64; 5] = [3, 3, 3 + (1 << 20), 0, 3];
    let mut world = World::new(Store::new(), |disk| async move {
        let layers = disk.open.0.header.cached();
        OBJECTS.map(|object| layers.object_id(0, object).name().to_owned())
    });
    assert_eq!(world.run().result, Some(OBJECTS.map(|object| format!("data.{object:016x}"))));
}
