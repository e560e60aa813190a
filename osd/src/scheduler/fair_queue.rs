//! A fair queue orders the tenants that wait for one resource, by start-time fair queueing (Goyal et al., 1996).
//!
//! A tenant's tag is what it has had of the resource, divided by its weight. The lowest tag goes first. The queue's
//! virtual time is the last tag that was served, and a tenant that returns from a pause continues from there.

use super::tenants::TenantId;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

pub type Tag = i128;

/// The reciprocal of a weight.
#[derive(Debug, Clone, Copy)]
pub struct Stride(i64);

impl Stride {
    pub fn of(weight: u64) -> Self {
        Self(((1 << 32) / weight) as i64)
    }

    /// What `amount` of a resource adds to a tag.
    #[inline]
    pub fn times(self, amount: i64) -> Tag {
        Tag::from(self.0).wrapping_mul(amount.into())
    }
}

#[derive(Debug, Default)]
pub struct FairQueue {
    waiting: BinaryHeap<Reverse<(Tag, TenantId)>>,
    time: Tag,
}

impl FairQueue {
    #[inline]
    pub fn time(&self) -> Tag {
        self.time
    }

    /// A tenant with this tag is served without having waited.
    #[inline]
    pub fn advance(&mut self, tag: Tag) {
        self.time = self.time.max(tag);
    }

    pub fn push(&mut self, tag: Tag, tenant: TenantId) {
        self.waiting.push(Reverse((tag, tenant)));
    }

    pub fn first(&self) -> Option<TenantId> {
        self.waiting.peek().map(|Reverse((_, tenant))| *tenant)
    }

    pub fn pop(&mut self) -> Option<TenantId> {
        let Reverse((tag, tenant)) = self.waiting.pop()?;
        self.advance(tag);
        Some(tenant)
    }

    pub fn tenants(&self) -> impl Iterator<Item = TenantId> {
        self.waiting.iter().map(|Reverse((_, tenant))| *tenant)
    }

    #[inline]
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn clear(&mut self) {
        self.waiting.clear();
    }
}
