//! Delegation of writes: other threads overwrite an image while its lock and object map stay with
//! one [`OpenDisk`], the *owner*.
//!
//! A [`Loan`] counts as one change in flight that lasts until the loan is returned. So anything that waits for the owner's
//! changes, such as a snapshot or the release of the lock, also waits for those of the borrowers.
//!
//! A borrower writes only to objects that the owner has written during the same loan. Those exist, need nothing of a
//! parent, and are in the object map. This holds until the loan ends, because no object is removed meanwhile.

use super::fence::submit;
use super::write::write_ops;
use super::{OpenDisk, check_range};
use crate::header::Layers;
use crate::header::stripe::Extent;
use crate::{Cluster, IoError};
use bytes::Bytes;
use std::cell::RefCell;
use std::rc::Rc;
use types::FixedMap;

/// The owner's side of a loan.
pub struct Loan<C: Cluster> {
    owner: OpenDisk<C>,
    layers: Rc<Layers<C>>,
}

impl<C: Cluster> Loan<C> {
    pub async fn begin(owner: &OpenDisk<C>) -> Self {
        let begin = || (!owner.0.header.has_limits()).then(|| owner.0.lock.try_begin()).flatten();
        Self { layers: owner.0.claims.lend(begin).await, owner: owner.clone() }
    }

    pub async fn recalled(&self) {
        let owner = &self.owner.0;
        let is_current =
            || owner.header.current().is_some_and(|now| Rc::ptr_eq(&now, &self.layers));
        owner.claims.recalled(|| owner.lock.is_ready() && is_current()).await;
    }
}

impl<C: Cluster> Drop for Loan<C> {
    fn drop(&mut self) {
        self.owner.0.claims.end_loan();
        self.owner.0.lock.end();
    }
}

/// A borrower's side of a loan.
pub struct Borrowed<C> {
    disk: OpenDisk<C>,
    /// A bit for each object that the owner has written during this loan, in words of 64.
    written: RefCell<FixedMap<u64, u64>>,
}

impl<C: Cluster> Borrowed<C> {
    pub fn new(disk: &OpenDisk<C>) -> Self {
        disk.0.header.expire();
        Self { disk: disk.clone(), written: RefCell::default() }
    }

    pub fn on_owner_wrote(&self, offset: u64, len: u64) {
        // A header from before the loan may have the layout of a migration's source.
        let Some(layout) = self.disk.0.header.current().map(|it| it[0].layout()) else { return };
        let mut written = self.written.borrow_mut();
        for Extent { object, .. } in layout.extents(offset, len) {
            *written.entry(object / 64).or_default() |= 1 << (object % 64);
        }
    }

    pub async fn write(&self, offset: u64, data: &Bytes) -> Result<bool, IoError> {
        let (layers, len) = (self.disk.0.header.layers().await?, data.len() as u64);
        check_range(&layers, offset, len)?;
        let image = &layers[0];
        let extent = image.layout().single_extent(offset, len);
        let Some(extent) = extent.filter(|extent| self.is_written(extent.object)) else {
            return Ok(false);
        };
        self.disk.0.times.on_use(crate::header::limits::Direction::Write);
        let ops = write_ops(image, extent, data, self.disk.0.header.alloc_hints());
        submit(&layers, (extent.object, &image.context), ops, None).await?;
        Ok(true)
    }

    fn is_written(&self, object: u64) -> bool {
        self.written.borrow().get(&(object / 64)).is_some_and(|bits| bits >> (object % 64) & 1 == 1)
    }
}
