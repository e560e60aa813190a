//! Lets other threads overwrite an image while its lock and its object map stay with one [`Disk`], the *owner*.
//!
//! A [`Loan`] counts as one change in flight that lasts until the loan is returned. So whatever waits for the owner's
//! changes, such as a snapshot or the release of the lock, also waits for those of the borrowers.
//!
//! A borrower writes only to objects that the owner has written during the same loan. Those exist, need nothing of a
//! parent, and are in the object map. This holds until the loan ends, because no object is removed meanwhile.

use super::change::write_ops;
use super::lock::Lock;
use super::read::check_range;
use super::{AtEnd, Disk, Inner, IoError, Layers, State};
use crate::{Cluster, support};
use bytes::Bytes;
use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use types::FixedMap;

/// The pause before a header that could not be read is read again.
const RETRY: Duration = Duration::from_secs(1);

/// The owner's side of a loan. Drop it only after every [`Borrowed`] of it has been dropped.
pub struct Loan<C: Cluster> {
    owner: Disk<C>,
    layers: Rc<Layers<C>>,
}

impl<C: Cluster> Loan<C> {
    /// Waits until the owner may change the image and needs it for nothing else. This does not acquire the lock.
    pub async fn begin(owner: &Disk<C>) -> Self {
        let layers = owner.0.state.until(|state| {
            let may_begin = !owner.is_read_only() && !state.is_lent && state.may_lend();
            may_begin.then(|| {
                (state.is_lent, state.changes) = (true, state.changes + 1);
                state.layers.clone()
            })
        });
        Self { layers: layers.await, owner: owner.clone() }
    }

    /// Waits until the owner needs the loan back.
    pub async fn recalled(&self) {
        let holds = |state: &State<C>| state.may_lend() && state.shows(&self.layers);
        self.owner.0.state.until(|state| (!holds(state)).then_some(())).await;
    }
}

impl<C: Cluster> Drop for Loan<C> {
    fn drop(&mut self) {
        self.owner.0.state.change(|state| state.is_lent = false);
        self.owner.0.end();
    }
}

/// A borrower's side of a loan. Its client must have the owner's address, or breaking the lock would not fence it.
pub struct Borrowed<C> {
    disk: Disk<C>,
    /// A bit for each object that the owner has written during this loan, in words of 64.
    written: RefCell<FixedMap<u64, u64>>,
}

impl<C: Cluster> Borrowed<C> {
    /// `disk` is the borrower's own handle of the image, open for reading. Call this after the loan has begun.
    pub fn new(disk: &Disk<C>) -> Self {
        disk.forget_header();
        Self { disk: disk.clone(), written: RefCell::default() }
    }

    /// Notes a write that was given to the owner after this value was made, and has succeeded.
    pub fn on_owner_wrote(&self, offset: u64, len: u64) {
        let layout = self.disk.0.state.look(|state| state.image().layout());
        let mut written = self.written.borrow_mut();
        for object in layout.objects(offset, len).into_keys() {
            *written.entry(object / 64).or_default() |= 1 << (object % 64);
        }
    }

    /// Returns false if nothing was written, because the write is one for the owner.
    pub async fn write(&self, offset: u64, data: &Bytes) -> Result<bool, IoError> {
        let (layers, len) = (self.disk.0.layers().await?, data.len() as u64);
        check_range(&layers, offset, len)?;
        let image = &layers[0];
        let run = image.layout().single_run(offset, len);
        let Some((object, run)) = run.filter(|(object, _)| self.is_written(*object)) else {
            return Ok(false);
        };
        let ops = write_ops(image, &[run], data);
        image.data.write_under(&image.data_object(object), image.context.clone(), ops).await?;
        Ok(true)
    }

    fn is_written(&self, object: u64) -> bool {
        self.written.borrow().get(&(object / 64)).is_some_and(|bits| bits >> (object % 64) & 1 == 1)
    }
}

impl<C: Cluster> Disk<C> {
    /// Keeps the header current, and calls `on_change` whenever it may have changed.
    pub async fn follow_header(&self, on_change: impl Fn()) -> Infallible {
        loop {
            let Ok(known) = self.0.layers().await else {
                self.0.cluster.sleep(RETRY).await;
                continue;
            };
            on_change();
            self.0.state.until(|state| (!state.shows(&known)).then_some(())).await;
            on_change();
        }
    }

    /// Has the next request read the header again.
    pub fn forget_header(&self) {
        self.0.state.change(|state| state.is_stale = true);
    }

    /// Whether the image has limits on its rates, which each open disk enforces for itself.
    pub async fn has_limits(&self) -> Result<bool, IoError> {
        self.0.layers().await?;
        Ok(self.is_limited())
    }

    /// As [`Disk::has_limits`], by the header that was last read.
    pub fn is_limited(&self) -> bool {
        self.0.state.look(|state| !state.limits.is_empty())
    }
}

impl<C: Cluster> Inner<C> {
    /// Waits until no other change of `object` is in flight, here or at a borrower, and keeps new ones out.
    pub(super) async fn take_alone(&self, object: u64) {
        self.state.change(|state| state.recalls += 1);
        let _end = AtEnd(|| self.state.change(|state| state.recalls -= 1));
        self.state.until(|state| if state.is_lent { None } else { state.take(object, true) }).await;
    }
}

impl<C: Cluster> State<C> {
    fn may_lend(&self) -> bool {
        matches!(self.lock, Lock::Held | Lock::Needless)
            && self.pauses + self.recalls == 0
            && !(self.is_unwatched || self.is_stale || self.is_reading)
            && self.limits.is_empty()
            && support::check_write(self.image()).is_ok()
    }

    /// Whether `layers` are what the header says now.
    fn shows(&self, layers: &Rc<Layers<C>>) -> bool {
        !self.is_stale && !self.is_reading && Rc::ptr_eq(&self.layers, layers)
    }
}
