//! Primary-copy replication: the primary sends each write to all replicas at once, and only the primary replies.

use super::{Mapping, Replicas, Scheme};
use types::OsdId;

pub struct PrimaryCopy;

impl Scheme for PrimaryCopy {
    fn receivers(&self, mapping: &Mapping, osd: OsdId) -> Replicas {
        if mapping.primary == Some(osd) { mapping.replicas() } else { 0 }
    }

    fn tail(&self, _: &Mapping) -> Option<OsdId> {
        None
    }
}
