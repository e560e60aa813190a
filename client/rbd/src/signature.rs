//! The description of this client's locks on one open image, by which it recognizes them.
//!
//! RADOS names a holder by its global ID. A client whose tickets have expired, as during a suspension, gets a new ID, and its
//! locks then seem to be another client's.

use crate::calls::lock::{self, NAME};
use crate::notify::messages::ClientId;
use crate::{Cluster, Image, found};
use objecter::Failure;

#[derive(Debug, Clone)]
pub struct Signature {
    description: String,
    map_cookie: String,
}

impl Signature {
    /// `first` has the global ID and the watch with which the image was opened. No other client
    /// ever gets that global ID.
    pub fn new(first: ClientId) -> Self {
        Self {
            description: format!("client.{}", first.client),
            map_cookie: first.watch.to_string(),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.description
    }

    /// The cookie of the lock on the object map. A client cannot blocklist itself, so only this
    /// fences a handle whose exclusive lock another handle of the same client has broken.
    pub fn map_cookie(&self) -> &str {
        &self.map_cookie
    }

    /// Breaks the lock on `object` if it has this signature and `cookie`. Returns whether it has done so.
    pub async fn break_own<C: Cluster>(
        &self,
        image: &Image<C>,
        object: &str,
        cookie: &str,
    ) -> Result<bool, Failure> {
        let info = found(image.pool.ask(object, lock::get_info(NAME)).await)?;
        let mut holders = info.into_iter().flat_map(|info| info.holders);
        let own = holders
            .find(|(id, holder)| id.cookie == cookie && holder.description == self.description);
        let Some((id, _)) = own else { return Ok(false) };
        let broken = image.pool.write_when_full(object, vec![lock::break_lock(NAME, &id)]).await;
        Ok(found(broken)?.is_some())
    }
}
