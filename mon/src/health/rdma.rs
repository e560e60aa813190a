//! The health check for OSDs that are configured for RDMA and use TCP.

use super::{Check, Services, Severity, push};
use types::OsdId;
use types::node::Fallbacks;

/// A cause stands before its effects, because only an OSD's first reason is shown.
const REASONS: [(Fallbacks, &str); 4] = [
    (Fallbacks::NO_DEVICE, "cannot use its RDMA device"),
    (Fallbacks::OTHER_CARD, "has peers or clients on another card or port than its RDMA device"),
    (Fallbacks::EXHAUSTED, "has run out of queue pairs or locked memory"),
    (Fallbacks::PEERS, "reaches other OSDs over TCP"),
];

pub(super) fn check(s: &Services, out: &mut Vec<Check>) {
    let mut detail = Vec::new();
    for (osd, stat) in s.stats.osds.iter() {
        if let Some((_, text)) = REASONS.iter().find(|(reason, _)| stat.fallbacks.contains(*reason))
            && s.osd.map().is_up(OsdId(*osd))
        {
            detail.push(format!("osd.{osd} {text}"));
        }
    }
    if !detail.is_empty() {
        let summary = format!("{} osd(s) use TCP instead of RDMA", detail.len());
        push(out, "OSD_RDMA_FALLBACK", Severity::Warn, summary, detail);
    }
}
