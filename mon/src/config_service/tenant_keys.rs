//! Counts the config-keys that tenants add with their schedules and tasks.

use types::PoolId;
use types::shared_budget::SharedBudget;

/// What one namespace may store. That is room for 100,000 tasks with ordinary names.
pub const TENANT_BYTES_MAX: usize = 16 << 20;
/// What a key takes beside its name and its value.
const OVERHEAD_BYTES: usize = 64;

#[derive(Debug, Clone)]
pub struct TenantKeys(SharedBudget);

impl Default for TenantKeys {
    fn default() -> Self {
        Self(SharedBudget::new(TENANT_BYTES_MAX))
    }
}

impl TenantKeys {
    pub(super) fn on_change(&mut self, name: &str, old: Option<&[u8]>, new: Option<&[u8]>) {
        let Some((pool, namespace)) = tenant_of(name) else { return };
        let bytes =
            |value: Option<&[u8]>| value.map_or(0, |it| OVERHEAD_BYTES + name.len() + it.len());
        self.0.remove(pool, namespace, bytes(old));
        self.0.add(pool, namespace, bytes(new));
    }

    pub fn has_room(&self, pool: PoolId, namespace: &str) -> bool {
        self.0.has_room(pool, namespace, OVERHEAD_BYTES)
    }
}

/// Such a key has the words of its kind, then the pool's ID and the namespace (docs/formats.md).
fn tenant_of(name: &str) -> Option<(PoolId, &str)> {
    let mut parts = name.strip_prefix("mgr/rbd_support/")?.split('/');
    let pool = parts.find_map(|part| part.parse().ok())?;
    Some((PoolId(pool), parts.next().unwrap_or_default()))
}
