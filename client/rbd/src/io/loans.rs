//! The public side of `disk/delegation.rs`.

use super::{Disk, IoError};
use crate::{Cluster, compiled};
use bytes::Bytes;
use std::marker::PhantomData;
use std::rc::Rc;

/// Lets other threads overwrite an image while its lock and object map stay with one [`Disk`], the
/// owner. Drop it only after every [`Borrowed`] of it has been dropped.
pub struct Loan<C: Cluster>(compiled::Loan, PhantomData<Rc<C>>);

impl<C: Cluster> Loan<C> {
    /// Waits until the owner may change the image and needs it for nothing else. This does not
    /// acquire the lock.
    pub async fn begin(owner: &Disk<C>) -> Self {
        Self(compiled::begin_loan(&owner.open).await, PhantomData)
    }

    /// Waits until the owner needs the loan back.
    pub async fn recalled(&self) {
        compiled::recalled(&self.0).await;
    }
}

/// A borrower's side of a [`Loan`]. Its client must have the owner's address, or breaking the lock
/// would not fence it.
pub struct Borrowed<C>(compiled::Borrowed, PhantomData<Rc<C>>);

impl<C: Cluster> Borrowed<C> {
    /// `disk` is the borrower's own handle of the image, open for reading. Call this after the loan
    /// has begun.
    pub fn new(disk: &Disk<C>) -> Self {
        Self(compiled::Borrowed::new(&disk.open), PhantomData)
    }

    /// Records a write that was given to the owner after this value was made, and has succeeded.
    pub fn on_owner_wrote(&self, offset: u64, len: u64) {
        self.0.on_owner_wrote(offset, len);
    }

    /// Writes within one stripe unit of an object that the owner has written during this loan.
    /// Returns false, without writing, if the owner has to do this write.
    pub async fn write(&self, offset: u64, data: &Bytes) -> Result<bool, IoError> {
        compiled::write_borrowed(&self.0, offset, data).await
    }
}
