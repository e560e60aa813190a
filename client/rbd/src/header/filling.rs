//! What a client knows of a migration's target while that is filled from its source.

use super::image::{self, At, Image, ImageRef};
use super::{Layers, migration};
use crate::{Cluster, IoError};
use futures_util::future::try_join_all;
use objecter::Failure;
use std::cell::{OnceCell, RefCell};
use types::FixedSet;

pub struct Filling<C> {
    /// The objects that need nothing more of the source. No later write changes that.
    filled: RefCell<FixedSet<u64>>,
    history: OnceCell<Vec<Layers<C>>>,
}

impl<C> Default for Filling<C> {
    fn default() -> Self {
        Self { filled: RefCell::default(), history: OnceCell::new() }
    }
}

impl<C: Cluster> Filling<C> {
    pub fn is_known_filled(&self, object: u64) -> bool {
        self.filled.borrow().contains(&object)
    }

    pub fn on_filled(&self, object: u64) {
        self.filled.borrow_mut().insert(object);
    }

    /// Whether an object may be read from the target, in the state at which that is open.
    pub async fn is_readable(&self, target: &Image<C>, object: u64) -> Result<bool, Failure> {
        if target.is_unfilled() {
            return Ok(false);
        }
        if !self.is_known_filled(object)
            && migration::is_filled(target, target.versions(object).await?.as_ref())
        {
            self.on_filled(object);
        }
        Ok(self.is_known_filled(object))
    }

    /// The layers of each snapshot that the target has of its source, oldest first.
    pub async fn history(&self, target: &Image<C>) -> Result<&[Layers<C>], IoError> {
        if let Some(history) = self.history.get() {
            return Ok(history);
        }

        let read = async |snapshot: &image::Snapshot| {
            let at = At::SnapshotId(snapshot.info.id);
            let state = image::open(&target.pool, ImageRef::Id(&target.id), at).await?;
            Layers::read(state, None).await
        };
        let history = try_join_all(target.copied_snapshots().map(read)).await?;
        Ok(self.history.get_or_init(|| history))
    }
}
