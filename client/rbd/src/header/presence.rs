//! The proof that a snapshot still existed when it was read.
//!
//! An OSD of Ceph answers a read of a removed snapshot with ENOENT or with the head's data, and
//! nothing notifies a client that has no watch. But a removal makes a new epoch of the OSDMap. So
//! the header is asked only after a reply of a newer epoch.

use super::image::Image;
use crate::shared::{OnDrop, Shared, Waiters};
use crate::{Cluster, OpenError};
use std::cell::Cell;
use types::Epoch;

pub struct Presence {
    /// The snapshot's removal had not begun after this epoch was committed.
    epoch: Cell<Option<Epoch>>,
    is_asking: Shared<bool>,
}

impl Presence {
    pub fn new(epoch: Option<Epoch>) -> Self {
        Self { epoch: Cell::new(epoch), is_asking: Shared::new(false, &Waiters::default()) }
    }

    /// Fails unless the snapshot at which `image` is open has outlasted all replies so far. Concurrent callers share a request.
    pub async fn confirm<C: Cluster>(&self, image: &Image<C>) -> Result<(), OpenError> {
        let needed = image.pool.cluster.reply_epoch();
        let is_known = || needed.is_some() && needed <= self.epoch.get();
        if is_known() {
            return Ok(());
        }
        self.is_asking.until(|is_asking| (!std::mem::replace(is_asking, true)).then_some(())).await;
        let _end = OnDrop(|| self.is_asking.change(|is_asking| *is_asking = false));
        if !is_known() {
            let epoch = image.pool.cluster.reply_epoch();
            Box::pin(image.check_present(image.at)).await?;
            self.epoch.set(epoch);
        }
        Ok(())
    }
}
