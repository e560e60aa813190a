//! The counts of images that the monitor has not acknowledged yet.
//!
//! One batch is in flight at a time, and is repeated unchanged, so that the monitor can tell
//! whether it has added it. What is counted meanwhile is summed by image.

use messenger::messages::image_counts::{BatchId, ImageCounts, Traffic};
use messenger::messages::qos::Tenant;
use std::collections::{BTreeMap, BTreeSet};
use types::PoolId;

/// The images in one message, which takes the monitor about a millisecond.
pub const BATCH_MAX: usize = 1024;
/// The images that wait for the next round. Clients choose their IDs, so they need a bound.
pub const WAITING_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub struct Ledger {
    /// The pools of the headers of the images that are counted.
    pub pools: BTreeSet<PoolId>,
    run: u64,
    sequence: u64,
    sent: Option<ImageCounts>,
    /// The images that are being sent, and those that follow when all of these have been.
    round: BTreeMap<Tenant, Traffic>,
    waiting: BTreeMap<Tenant, Traffic>,
    uncounted: u64,
}

impl Ledger {
    /// `run` differs between the starts of an OSD.
    pub fn new(run: u64) -> Self {
        Self { run, ..Self::default() }
    }

    /// Whether the requests of a tenant are counted.
    pub fn counts(&self, describe: impl FnOnce() -> Tenant) -> bool {
        !self.pools.is_empty()
            && describe().image().is_some_and(|(pool, _)| self.pools.contains(&pool))
    }

    pub fn add(&mut self, tenant: Tenant, traffic: &Traffic) {
        if self.waiting.len() < WAITING_MAX || self.waiting.contains_key(&tenant) {
            self.waiting.entry(tenant).or_default().add(traffic);
        } else {
            self.uncounted += traffic.requests();
        }
    }

    /// The batch to send: the one that has no acknowledgement yet, or else a new one.
    pub fn batch(&mut self, core: u16) -> Option<ImageCounts> {
        if self.sent.is_none() {
            if self.round.is_empty() {
                self.round = std::mem::take(&mut self.waiting);
            }
            let images = std::iter::from_fn(|| self.round.pop_first()).take(BATCH_MAX);
            let images: Vec<_> = images.collect();
            if !images.is_empty() {
                self.sequence += 1;
                let id = BatchId { core, run: self.run, sequence: self.sequence };
                let uncounted = std::mem::take(&mut self.uncounted);
                self.sent = Some(ImageCounts { id, uncounted, images });
            }
        }
        self.sent.clone()
    }

    /// Takes an acknowledgement, and returns the next batch if it was that of the last one.
    pub fn on_ack(&mut self, id: BatchId) -> Option<ImageCounts> {
        self.sent.take_if(|sent| sent.id == id)?;
        self.batch(id.core)
    }
}
