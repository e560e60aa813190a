//! Gives all replicas of a PG the same record of its last scrubs.
//!
//! A replica that is new, or that was down during a scrub, may become the primary. With its own record
//! it would forget the PG's errors, and report a scrub that never ran.

use crate::context::{PgContext, ScrubLevel};
use crate::pg::scrub_record::Record;
use messenger::messages::peer::Body;
use types::OsdId;
use types::enc::{Decode, Encode};

/// A block that a push has left out is an error of its sender and of its receiver.
const ERRORS_OF_LOST_BLOCK: u64 = 2;

/// Stores the record of a scrub that has just ended, here and on every replica.
pub fn publish(cx: &mut PgContext<'_>, record: Record) {
    store(cx, record);
    cx.pg.inventory.is_audit_due = true;
    send_to_all(cx, false);
    cx.report_soon();
}

/// Records on all replicas that a push has left out a block. The scrub that will find it too begins only when the PG is
/// clean, which is also when its strays would be removed.
pub fn note_lost_block(cx: &mut PgContext<'_>) {
    if cx.pg.is_primary() && cx.pg.record().deep_errors < ERRORS_OF_LOST_BLOCK {
        publish(cx, Record { deep_errors: ERRORS_OF_LOST_BLOCK, ..*cx.pg.record() });
    }
    // A recovery target may be the primary by the time that the PG is clean.
    cx.pg.scrubs.request(ScrubLevel::Repair);
}

/// Offers this copy's record to a primary that is peering.
pub fn offer_to_primary(cx: &mut PgContext<'_>, primary: OsdId) {
    let record = cx.pg.record().to_vec().into();
    cx.send(primary, Body::Scrubbed { record, is_offer: true });
}

/// Offers the newest record that peering has found to all replicas.
pub fn offer_to_replicas(cx: &mut PgContext<'_>) {
    send_to_all(cx, true);
}

pub fn on_record(cx: &mut PgContext<'_>, from: OsdId, record: &[u8], is_offer: bool) {
    let record = match Record::from_slice(record) {
        Ok(record) => record,
        Err(error) => return cx.undecodable(from, error),
    };
    cx.pg.inventory.is_audit_due |= !is_offer;
    if !is_offer || record.supersedes(cx.pg.record()) {
        store(cx, record);
    }
}

/// Sends the primary's record to the replicas and the recovery targets.
fn send_to_all(cx: &mut PgContext<'_>, is_offer: bool) {
    let record = bytes::Bytes::from(cx.pg.record().to_vec());
    let mut osds: Vec<OsdId> = cx.pg.others().chain(cx.pg.targets.osds()).collect();
    osds.sort_unstable();
    osds.dedup();
    for osd in osds {
        cx.send(osd, Body::Scrubbed { record: record.clone(), is_offer });
    }
}

fn store(cx: &mut PgContext<'_>, record: Record) {
    let change = cx.pg.set_record(record);
    cx.pg.mark_changed();
    if std::mem::take(&mut cx.pg.scrubs.has_rehashed) {
        cx.store.inner_mut().request_checkpoint();
    }
    // The PG's meta object may be on a page that is lost.
    if !cx.store.lost.damages(cx.view, cx.pg.id()) {
        cx.store.submit_for(cx.pg.id(), [change]);
    }
}
