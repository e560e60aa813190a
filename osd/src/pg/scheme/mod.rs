//! Replication schemes: the route that a write takes to the replicas, and which OSD may reply to it besides the primary.
//! They are those of the RADOS paper (Weil et al., 2007, section 3.1). docs/replication.md
//!
//! In every scheme each replica acknowledges to the primary, and a write is complete when the whole acting set has it.

mod chain;
mod primary_copy;
mod splay;

use super::interval::Mapping;
pub(super) use chain::Watchdog;
pub(super) use splay::TailReplies;
pub use splay::TailReply;
use types::OsdId;

/// A subset of the acting set, with one bit for each index.
pub type Replicas = u32;

pub trait Scheme {
    /// The replicas to which `osd` sends a write.
    fn receivers(&self, mapping: &Mapping, osd: OsdId) -> Replicas;
    /// The replica that replies to a client which asks for that.
    fn tail(&self, mapping: &Mapping) -> Option<OsdId>;
}

/// The scheme of one write. The route is fixed for an interval. Primary-copy and splay have the same one, so a pool changes
/// between them without peering, and the client's map decides: `asks_tail` is its request for a reply from the tail.
pub fn of(mapping: &Mapping, asks_tail: bool) -> &'static dyn Scheme {
    match (mapping.is_chain, asks_tail) {
        (true, _) => &chain::Chain,
        (false, true) => &splay::Splay,
        (false, false) => &primary_copy::PrimaryCopy,
    }
}

/// The OSDs to which `osd` sends writes, and any message that must not overtake them.
pub fn next_hops(mapping: &Mapping, osd: OsdId) -> impl Iterator<Item = OsdId> {
    mapping.osds_of(of(mapping, false).receivers(mapping, osd))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg::interval::Member;

    #[test]
    fn routes_begin_at_a_primary_that_is_not_first_in_the_acting_set() {
        let acting = [4, 5, 6, 7].map(|osd| Member { osd: OsdId(osd), up_from: types::Epoch(1) });
        let direct =
            Mapping { acting: acting.into(), primary: Some(OsdId(5)), ..Mapping::default() };
        let chain = Mapping { is_chain: true, ..direct.clone() };
        let hops = |mapping| {
            [5, 4, 6, 7, 9]
                .map(|osd| next_hops(mapping, OsdId(osd)).map(|to| to.0).collect::<Vec<_>>())
        };
        assert_eq!(hops(&direct), [vec![4, 6, 7], vec![], vec![], vec![], vec![]]);
        assert_eq!(hops(&chain), [vec![4], vec![6], vec![7], vec![], vec![]]);
        let tail = |mapping, asks| of(mapping, asks).tail(mapping).map(|osd| osd.0);
        assert_eq!(
            [tail(&direct, false), tail(&direct, true), tail(&chain, true)],
            [None, Some(7), Some(7)]
        );
    }
}
