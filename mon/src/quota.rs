//! The quota of a pool or a namespace.

use crate::text;
use maps::PgPool;
use messenger::messages::namespace_usage::Used;

/// The limits of a pool or a namespace. 0 means none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Quota {
    pub max_bytes: u64,
    pub max_objects: u64,
}

impl Quota {
    pub fn of(pool: &PgPool) -> Self {
        Self { max_bytes: pool.quota_max_bytes, max_objects: pool.quota_max_objects }
    }

    /// Returns the limit that is reached, for example `max_objects: 10`.
    pub fn reached_by(self, used: Used) -> Option<String> {
        let over = |limit: u64, used: u64| limit > 0 && used >= limit;
        if over(self.max_bytes, used.bytes) {
            return Some(format!("max_bytes: {}", text::bytes(self.max_bytes)));
        }
        over(self.max_objects, used.objects).then(|| format!("max_objects: {}", self.max_objects))
    }

    /// Whether a limit of `old` is raised or removed.
    pub fn allows_more_than(self, old: Self) -> bool {
        let is_raised = |new: u64, old: u64| old > 0 && (new == 0 || new > old);
        is_raised(self.max_bytes, old.max_bytes) || is_raised(self.max_objects, old.max_objects)
    }
}
