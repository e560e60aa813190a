//! `noup`, `nodown`, `noin` and `noout` for some OSDs only. The OSDMap holds them for single OSDs,
//! CRUSH buckets and device classes, so a flag on a host also covers an OSD that is added later.

use super::OsdService;
use maps::{map_flags, osd_state};
use types::OsdId;

/// An automatic change of an OSD's state that an operator can forbid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transition {
    Up,
    Down,
    In,
    Out,
}

/// Whether a flag of the cluster, the OSD, a bucket above it or its class forbids the transition.
pub fn is_forbidden(service: &OsdService, osd: OsdId, transition: Transition) -> bool {
    let (cluster_flag, flag) = match transition {
        Transition::Up => (map_flags::NOUP, osd_state::NOUP),
        Transition::Down => (map_flags::NODOWN, osd_state::NODOWN),
        Transition::In => (map_flags::NOIN, osd_state::NOIN),
        Transition::Out => (map_flags::NOOUT, osd_state::NOOUT),
    };
    let (map, crush, id) = (service.view(), service.crush_view(), osd.0 as i32);
    let class_flags = crush.class_map.get(&id).and_then(|class| map.device_class_flags.get(class));
    let covers =
        |(bucket, flags): (&i32, &u32)| flags & flag != 0 && crush.subtree_contains(*bucket, id);
    map.has_flag(cluster_flag)
        || map.state[osd.0 as usize] & flag != 0
        || class_flags.is_some_and(|flags| flags & flag != 0)
        || map.crush_node_flags.iter().any(covers)
}
