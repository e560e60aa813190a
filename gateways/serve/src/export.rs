//! The image as the queues of one thread see it.

use crate::allocation::{self, Extent};
use crate::borrower::Borrower;
use crate::command::Command;
use bytes::Bytes;
use client::LocalCluster;
use rbd::io::{Disk, IoError};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// What is the same on every thread.
#[derive(Debug, Clone)]
pub struct Description {
    /// What clients and messages call the image.
    pub name: String,
    pub is_read_only: bool,
    /// The server has begun to close the image, and will exit.
    pub is_closing: Arc<AtomicBool>,
}

/// An open image. Clones are handles to the same one.
#[derive(Clone)]
pub struct Export {
    pub description: Rc<Description>,
    pub access: Access,
}

#[derive(Clone)]
pub enum Access {
    /// This is the first thread, which has the watch, the exclusive lock and the object map.
    Owner(Disk<LocalCluster>),
    Borrower(Rc<Borrower>),
}

impl Export {
    /// Returns the data of a read, and otherwise nothing. A change has to be awaited to its end.
    pub async fn run(&self, command: Command) -> Result<Bytes, IoError> {
        let result = match &self.access {
            Access::Owner(disk) => command.run_on(disk).await,
            Access::Borrower(borrower) => borrower.run(command).await,
        };
        if result.is_err() && self.description.is_closing.load(Ordering::Acquire) {
            // A guest would drop its data after an error. A request without a reply goes to the next server.
            return std::future::pending().await;
        }
        result
    }

    /// See [`allocation::extents`].
    pub async fn extents(&self, range: Range<u64>) -> Result<Vec<Extent>, IoError> {
        match &self.access {
            Access::Owner(disk) => allocation::extents(disk, range).await,
            Access::Borrower(borrower) => borrower.extents(range).await,
        }
    }

    pub async fn size(&self) -> Result<u64, IoError> {
        match &self.access {
            Access::Owner(disk) => disk.size().await,
            Access::Borrower(borrower) => borrower.size().await,
        }
    }
}
