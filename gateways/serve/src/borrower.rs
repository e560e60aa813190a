//! The image on a thread other than the first, with a client of its own.
//!
//! The thread sends its reads to the OSDs itself, and its overwrites too while it has a loan. Everything else goes to
//! the first thread, and so does a request that has failed here, because that thread knows whether the image is lost.

use crate::allocation::Extent;
use crate::command::Command;
use crate::owner::{Owner, Share};
use bytes::Bytes;
use client::LocalCluster;
use rbd::io::{Borrowed, Disk, IoError};
use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;

/// This thread's part of a loan.
struct Loan {
    image: Borrowed<LocalCluster>,
    _share: Share,
}

pub struct Borrower {
    owner: Owner,
    /// The image, open for reading, once this thread's client has connected.
    disk: RefCell<Option<Disk<LocalCluster>>>,
    /// The value of [`Owner::header_changes`] that `disk` has been told of.
    header_changes: Cell<Option<u64>>,
    /// Each write in flight here has a reference too.
    loan: RefCell<Option<Rc<Loan>>>,
}

impl Borrower {
    pub fn new(owner: Owner) -> Self {
        Self {
            owner,
            disk: RefCell::new(None),
            header_changes: Cell::new(None),
            loan: RefCell::new(None),
        }
    }

    /// Reads from `disk` from now on. If its client has the owner's address, this also takes each loan and returns it.
    pub async fn attach(&self, disk: Disk<LocalCluster>, has_owners_address: bool) {
        self.disk.replace(Some(disk.clone()));
        self.header_changes.set(None);
        let (disk, mut loans) = (&disk, self.owner.loans());
        loans.mark_changed();
        while has_owners_address && loans.changed().await.is_ok() {
            let share = loans.borrow_and_update().clone();
            self.loan
                .replace(share.map(|_share| Rc::new(Loan { image: Borrowed::new(disk), _share })));
        }
    }

    /// Passes all requests to the first thread until the next [`Borrower::attach`].
    pub fn detach(&self) {
        self.disk.replace(None);
        self.loan.replace(None);
    }

    pub async fn run(&self, command: Command) -> Result<Bytes, IoError> {
        if let Ok(Some(data)) = self.run_here(&command).await {
            return Ok(data);
        }
        let written = match &command {
            Command::Write { offset, data } => Some((*offset, data.len() as u64)),
            _ => None,
        };
        // The owner may have to wait for the loan to end, so this request must not keep it.
        let loan = self.loan.borrow().as_ref().map(Rc::downgrade).unwrap_or_default();
        let data = self.owner.run(command).await?;
        if let (Some((offset, len)), Some(loan)) = (written, loan.upgrade()) {
            loan.image.on_owner_wrote(offset, len);
        }
        Ok(data)
    }

    pub async fn extents(&self, range: Range<u64>) -> Result<Vec<Extent>, IoError> {
        self.owner.extents(range).await
    }

    pub async fn size(&self) -> Result<u64, IoError> {
        self.owner.size().await
    }

    /// Returns `None` for a request that only the owner can run.
    async fn run_here(&self, command: &Command) -> Result<Option<Bytes>, IoError> {
        let Some(disk) = self.disk.borrow().clone() else { return Ok(None) };
        let changes = Some(self.owner.header_changes());
        if self.header_changes.replace(changes) != changes {
            disk.forget_header();
        }
        let loan = || self.loan.borrow().clone();
        Ok(match command {
            Command::Read { offset, len } if !disk.has_limits().await? => {
                Some(disk.read(*offset, *len).await?)
            }
            Command::Write { offset, data } => match loan() {
                Some(loan) => loan.image.write(*offset, data).await?.then(Bytes::new),
                None => None,
            },
            // Writes are durable when they complete, and an image that is lent is not lost.
            Command::Flush => loan().map(|_| Bytes::new()),
            // The owner has some of this thread's requests.
            Command::Reconnect => {
                disk.cluster().reconnect();
                None
            }
            _ => None,
        })
    }
}
