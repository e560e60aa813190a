//! The description of this client's locks on one open image, by which it recognizes them.
//!
//! RADOS names a holder by its global ID. A client whose tickets have expired, as during a suspension, gets a new ID, and its
//! locks then seem to be another client's.

use crate::calls::lock::{self, NAME};
use crate::{Cluster, Image, found};
use objecter::Failure;

#[derive(Debug, Clone)]
pub struct Signature(String);

impl Signature {
    /// No other client ever gets `global_id`.
    pub fn new(global_id: u64) -> Self {
        Self(format!("client.{global_id}"))
    }

    pub fn as_str(&self) -> &str {
        &self.0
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
        let own = holders.find(|(id, holder)| id.cookie == cookie && holder.description == self.0);
        let Some((id, _)) = own else { return Ok(false) };
        let broken = image.pool.write_when_full(object, vec![lock::break_lock(NAME, &id)]).await;
        Ok(found(broken)?.is_some())
    }
}
