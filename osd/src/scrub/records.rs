//! Gives all replicas of a PG the same record of its last scrubs.
//!
//! A replica that is new, or that was down during a scrub, may become the primary. With its own record
//! it would forget the PG's errors, and report a scrub that never ran.

use crate::context::{Context, OnDurable};
use crate::pg::scrub_record::Record;
use messenger::messages::peer::Body;
use types::enc::{Decode, Encode};
use types::{OsdId, PgId};

/// Stores the record of a scrub that has just ended, here and on every replica.
pub fn publish(cx: &mut Context<'_>, id: PgId, record: Record) {
    store(cx, id, record);
    send_to_all(cx, id, false);
    cx.report_soon(id);
}

/// Offers this copy's record to a primary that is peering.
pub fn offer_to_primary(cx: &mut Context<'_>, id: PgId, primary: OsdId) {
    let Some(slot) = cx.pgs.get(&id) else { return };
    let record = slot.record.to_vec().into();
    cx.send(id, primary, Body::Scrubbed { record, is_offer: true });
}

/// Offers the newest record that peering has found to all replicas.
pub fn offer_to_replicas(cx: &mut Context<'_>, id: PgId) {
    send_to_all(cx, id, true);
}

pub fn on_record(cx: &mut Context<'_>, id: PgId, record: &[u8], is_offer: bool) {
    let (Some(slot), Ok(record)) = (cx.pgs.get(&id), Record::from_slice(record)) else { return };
    if !is_offer || record.supersedes(&slot.record) {
        store(cx, id, record);
    }
}

/// Sends the primary's record to the replicas and the recovery targets.
fn send_to_all(cx: &mut Context<'_>, id: PgId, is_offer: bool) {
    let Some(slot) = cx.pgs.get(&id) else { return };
    let record = bytes::Bytes::from(slot.record.to_vec());
    let mut osds: Vec<OsdId> = slot.pg.others().chain(slot.pg.targets.osds()).collect();
    osds.sort_unstable();
    osds.dedup();
    for osd in osds {
        cx.send(id, osd, Body::Scrubbed { record: record.clone(), is_offer });
    }
}

fn store(cx: &mut Context<'_>, id: PgId, record: Record) {
    let Some(slot) = cx.pgs.get_mut(&id) else { return };
    let change = slot.set_record(record);
    slot.changed = true;
    // The PG's meta object may be on a page that is lost.
    if !cx.store.lost.damages(cx.view, id) {
        cx.store.submit(vec![change].into(), OnDurable::Nothing);
    }
}
