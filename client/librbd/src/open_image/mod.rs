//! The part of an open image that lives under the engine's lock: its disk, and the order of its requests.

mod barrier;
mod order;

use crate::error::{Errno, Result};
use barrier::Barrier;
use client::LocalCluster;
use order::Order;
use rbd::io::Disk;

pub struct OpenImage {
    pub disk: Disk<LocalCluster>,
    pub cluster: LocalCluster,
    pub barrier: Barrier,
    pub order: Order,
}

impl OpenImage {
    pub fn new(disk: Disk<LocalCluster>, cluster: LocalCluster) -> Self {
        Self { disk, cluster, barrier: Barrier::default(), order: Order::default() }
    }

    /// Returns the length of a request, which ends at the end of the image as it does in librbd.
    pub async fn clip(&self, offset: u64, len: u64) -> Result<u64> {
        match self.disk.size().await?.checked_sub(offset) {
            _ if len == 0 => Ok(0),
            Some(rest @ 1..) => Ok(len.min(rest)),
            _ => Err(Errno::INVALID),
        }
    }
}
