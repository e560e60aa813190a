//! The mark of an image that gateways serve to hosts.
//!
//! Such an image has no exclusive lock, and no watcher while the gateways are stopped. The mark is
//! a key of the trash, so that the class refuses every client's removal.

use crate::calls::directory::TRASH;
use crate::calls::features;
use crate::{Cluster, Error, Image, Pool, found};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::Failure;
use rbd_format::trash::served_key;
use std::collections::BTreeMap;
use types::Decode;

fn key(id: &str) -> Bytes {
    served_key(id.as_bytes()).into()
}

/// Marks the image with this ID as served.
pub async fn mark<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<(), Failure> {
    pool.write_when_full(TRASH, vec![Op::omap_set_vals(&[(key(id), Bytes::new())])]).await
}

/// Removes the mark, if the image has one.
pub async fn unmark<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<(), Failure> {
    found(pool.write_when_full(TRASH, vec![Op::omap_rm_keys(&[key(id)])]).await).map(drop)
}

/// Refuses an image that is served.
pub(crate) async fn check_not<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    if image.has(features::EXCLUSIVE_LOCK) {
        return Ok(());
    }

    let ops = vec![Op::omap_get_vals_by_keys(&[key(&image.id)])];
    let Some(reply) = found(image.pool.read(TRASH, ops).await)? else { return Ok(()) };
    match BTreeMap::<Bytes, Bytes>::from_slice(&reply.output(0).to_bytes()) {
        Ok(marks) if marks.is_empty() => Ok(()),
        Ok(_) => Err(Error::Served),
        Err(_) => Err(Failure::BadReply.into()),
    }
}
