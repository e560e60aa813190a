//! What [`crate::autoscaler`] keeps between its runs.

use crate::kv::{self, KvMap};
use types::Instant;
use types::node::KvChange;

/// Holds one name, [`KNOWN`], in clusters whose pools are as old as the autoscaler, or were turned off.
const SECTION: &str = "autoscaler";
const KNOWN: &str = "known";

#[derive(Debug, Default)]
pub struct Autoscaler {
    pub(crate) is_known: bool,
    pub(crate) staged: Vec<KvChange>,
    /// When a monitor that leads looks at pools next.
    pub(crate) next: Instant,
    /// What the cluster log has said last about skipped pools.
    pub(crate) skipped: Option<String>,
}

impl Autoscaler {
    pub fn load(store: &KvMap) -> Self {
        Self { is_known: kv::scan(store, SECTION).next().is_some(), ..Self::default() }
    }
    /// What makes it known, also in the store of a new cluster.
    pub fn known() -> KvChange {
        kv::put(SECTION, KNOWN, Vec::new())
    }
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        if kv::name_in(key, SECTION).is_some() {
            self.is_known = value.is_some();
        }
    }
    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged);
    }
    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }
}
