//! The counts of requests to images, from which the monitor makes `ceph_rbd_*`.
//! docs/formats.md#counts-of-images
//!
//! Users bill by them. So unlike rates they cover every image, and a core repeats each
//! [`ImageCounts`] until it has the [`ImageCountsAck`].

use super::internal::kind;
use super::plain_message;
use super::qos::Tenant;
use std::collections::BTreeSet;
use types::PoolId;
use types::enc::{Decode, Encode, Reader, Result};

/// The option of OSDs in which the leading monitor lists the pools whose images are counted.
pub const POOLS_OPTION: &str = "kermes_counted_pools";

/// The upper bounds of the buckets of latencies, in microseconds.
pub const BOUNDS_US: [u64; 10] =
    [100, 250, 500, 1000, 2500, 5000, 10_000, 50_000, 250_000, 1_000_000];

/// The value of [`POOLS_OPTION`].
pub fn pools_to_text(pools: impl Iterator<Item = PoolId>) -> String {
    pools.map(|pool| pool.to_string()).collect::<Vec<_>>().join(",")
}

/// Reads the value of [`POOLS_OPTION`].
pub fn pools_of_text(text: &str) -> BTreeSet<PoolId> {
    text.split(',').filter_map(|id| id.parse().ok().map(PoolId)).collect()
}

/// Sums over the completed reads or writes of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    pub requests: u64,
    pub bytes: u64,
    pub latency_ns: u64,
    /// The requests that end in each bucket of [`BOUNDS_US`]. Slower ones are in none.
    pub buckets: [u64; BOUNDS_US.len()],
}

impl Counts {
    /// Counts one request.
    pub fn note(&mut self, bytes: u64, latency_ns: u64) {
        self.requests += 1;
        self.bytes += bytes;
        self.latency_ns += latency_ns;
        if let Some(at) = BOUNDS_US.iter().position(|bound| latency_ns <= 1000 * bound) {
            self.buckets[at] += 1;
        }
    }

    fn add(&mut self, other: &Self) {
        let sums = [&mut self.requests, &mut self.bytes, &mut self.latency_ns];
        for (sum, more) in sums.into_iter().chain(&mut self.buckets).zip(other.figures()) {
            *sum = sum.saturating_add(more);
        }
    }

    fn figures(&self) -> impl Iterator<Item = u64> {
        [self.requests, self.bytes, self.latency_ns].into_iter().chain(self.buckets)
    }
}

/// The reads and then the writes of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Traffic(pub [Counts; 2]);

impl Traffic {
    pub fn add(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(sum, more)| sum.add(more));
    }

    pub fn requests(&self) -> u64 {
        self.0[0].requests.saturating_add(self.0[1].requests)
    }
}

/// Identifies an [`ImageCounts`], so that the monitor adds it only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BatchId {
    pub core: u16,
    /// A random number, which changes when the OSD starts.
    pub run: u64,
    pub sequence: u64,
}

/// Requests that one core has counted, and that are in no earlier batch.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ImageCounts {
    pub id: BatchId,
    /// The requests of images for which the core had no room.
    pub uncounted: u64,
    pub images: Vec<(Tenant, Traffic)>,
}

/// The reply to an [`ImageCounts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct ImageCountsAck(pub BatchId);

impl Encode for Traffic {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.iter().flat_map(Counts::figures).for_each(|figure| figure.encode(out));
    }
}

impl Decode for Traffic {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let mut traffic = Self::default();
        for Counts { requests, bytes, latency_ns, buckets } in &mut traffic.0 {
            for figure in [requests, bytes, latency_ns].into_iter().chain(buckets) {
                *figure = r.u64()?;
            }
        }
        Ok(traffic)
    }
}

plain_message!(ImageCounts, kind::IMAGE_COUNTS);

plain_message!(ImageCountsAck, kind::IMAGE_COUNTS_ACK);
