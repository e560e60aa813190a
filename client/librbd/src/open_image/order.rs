//! Makes overlapping requests of one image take effect in the order of their submission, as they do in librbd.
//!
//! An OSD keeps the order in which requests reach an object. But a change may wait before it is sent: for the lock, the
//! object map, a copy-up or a rate limit. A later request to the same bytes therefore waits until that change is complete.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use tokio::sync::oneshot;

#[derive(Default)]
pub struct Order(RefCell<Claims>);

/// The first byte of a request, and its number in the order of submission.
type Key = (u64, u64);

#[derive(Default)]
struct Claims {
    by_start: BTreeMap<Key, Claimed>,
    /// No claim is longer, so a search begins this far before its range.
    longest: u64,
    submitted: u64,
}

struct Claimed {
    end: u64,
    /// Dropping these wakes the requests that wait for this one.
    waiters: Vec<oneshot::Sender<()>>,
}

/// Holds later requests to the same bytes back, until it is dropped.
pub struct Claim<'a> {
    order: &'a Order,
    key: Key,
}

impl Order {
    /// Waits for the earlier requests that have claimed any of these bytes. The first poll counts as the submission.
    pub async fn change(&self, offset: u64, len: u64) -> Claim<'_> {
        let bytes = offset..offset.saturating_add(len);
        let claim = Claim { order: self, key: self.0.borrow_mut().insert(&bytes) };
        loop {
            let Some(ended) = self.0.borrow_mut().wait_for_earlier(&bytes, claim.key.1) else {
                return claim;
            };
            let _ = ended.await;
        }
    }

    /// As [`Order::change`]. A read that need not wait is sent ahead of all later requests, so it claims nothing,
    /// unless a rate limit may delay it.
    pub async fn read(&self, offset: u64, len: u64, is_limited: bool) -> Option<Claim<'_>> {
        if !is_limited {
            self.0.borrow().latest_overlap(&(offset..offset.saturating_add(len)), u64::MAX)?;
        }
        Some(Box::pin(self.change(offset, len)).await)
    }
}

impl Claims {
    fn insert(&mut self, bytes: &Range<u64>) -> Key {
        if self.by_start.is_empty() {
            self.longest = 0;
        }
        self.longest = self.longest.max(bytes.end - bytes.start);
        self.submitted += 1;
        let key = (bytes.start, self.submitted);
        self.by_start.insert(key, Claimed { end: bytes.end, waiters: Vec::new() });
        key
    }

    /// The latest claim on any of `bytes` among those that were submitted before the request with this number.
    fn latest_overlap(&self, bytes: &Range<u64>, before: u64) -> Option<Key> {
        let near =
            self.by_start.range((bytes.start.saturating_sub(self.longest), 0)..(bytes.end, 0));
        let earlier = near.filter(|(key, claimed)| key.1 < before && claimed.end > bytes.start);
        earlier.map(|(key, _)| *key).max_by_key(|key| key.1)
    }

    /// Waiting for only the latest keeps a queue of writes to one block from waking all of them each time.
    fn wait_for_earlier(
        &mut self,
        bytes: &Range<u64>,
        before: u64,
    ) -> Option<oneshot::Receiver<()>> {
        let key = self.latest_overlap(bytes, before)?;
        let (sender, receiver) = oneshot::channel();
        self.by_start.get_mut(&key)?.waiters.push(sender);
        Some(receiver)
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.order.0.borrow_mut().by_start.remove(&self.key);
    }
}
