//! Objects with very many omap keys. They are slow to recover, so a deep scrub counts them for the
//! health check LARGE_OMAP_OBJECTS.

use types::HObject;

/// The large objects that one deep scrub has met.
#[derive(Debug, Default)]
pub struct LargeOmaps {
    count: u64,
    last: Option<HObject>,
}

impl LargeOmaps {
    /// Returns false for an object that is counted already. A scrub visits objects in order, and
    /// repeats a step when its answers cannot be compared.
    pub fn add(&mut self, object: &HObject) -> bool {
        let is_new = self.last.as_ref().is_none_or(|last| object > last);
        if is_new {
            self.count += 1;
            self.last = Some(object.clone());
        }
        is_new
    }

    pub fn count(&self) -> u64 {
        self.count
    }
}
