//! A client whose writes never wait for space.

use client::{Completion, Failure, Heard, LocalCluster, Request, WatchId};
use messenger::messages::osd_op::flag;
use rbd::Cluster;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Epoch, Instant, UTime};

/// Sets `FULL_TRY` on every operation. A full pool accepts small changes of an image's metadata, and refuses the others.
#[derive(Clone)]
pub struct FullTry(pub LocalCluster);

impl Cluster for FullTry {
    async fn request(&self, mut request: Request) -> Result<Completion, Failure> {
        if let Request::Op(spec) = &mut request {
            spec.flags |= flag::FULL_TRY;
        }
        self.0.request(request).await
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        self.0.heard(watch).await
    }

    async fn sleep(&self, time: Duration) {
        self.0.sleep(time).await;
    }

    fn now(&self) -> UTime {
        self.0.now()
    }

    fn monotonic(&self) -> Instant {
        self.0.monotonic()
    }

    fn reply_epoch(&self) -> Option<Epoch> {
        self.0.reply_epoch()
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        self.0.with_image_watches(access);
    }

    fn random(&self) -> u64 {
        self.0.random()
    }

    async fn options(&self) -> Result<BTreeMap<String, String>, Failure> {
        Cluster::options(&self.0).await
    }
}
