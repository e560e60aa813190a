//! The image as the queues of one thread see it.

use crate::borrower::Borrower;
use crate::command::Command;
use bytes::Bytes;
use client::LocalCluster;
use rbd::io::{Disk, IoError};
use std::rc::Rc;

/// What is the same on every thread, and never changes.
#[derive(Debug, Clone)]
pub struct Description {
    /// What clients and messages call the image.
    pub name: String,
    pub is_read_only: bool,
    pub object_bytes: u64,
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
        match &self.access {
            Access::Owner(disk) => command.run_on(disk).await,
            Access::Borrower(borrower) => borrower.run(command).await,
        }
    }

    pub async fn size(&self) -> Result<u64, IoError> {
        match &self.access {
            Access::Owner(disk) => disk.size().await,
            Access::Borrower(borrower) => borrower.size().await,
        }
    }
}
