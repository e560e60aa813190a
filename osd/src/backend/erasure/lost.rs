//! `ceph pg PGID mark_unfound_lost delete` for chunks: removes the objects that have a stripe with
//! fewer than k chunks.

use super::garbage;
use super::holder::bound_after;
use super::primary::{Primary, encoded, info_of};
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::Context;
use crate::map::View;
use crate::ops::clones::{CLONES_XATTR, Clones, Ranges};
use crate::ops::info::INFO_XATTR;
use crate::ops::usage::{self, Usage, UsageChange};
use crate::ops::{Change, ObjectInfo};
use crate::pg::MapView;
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use bytes::Bytes;
use messenger::messages::peer::chunks::StripeId;
use seastore::Miss;
use std::rc::Rc;
use types::{Decode, Encode, HObject, OsdId};

/// The OSDs that are down and have not been declared lost. Nothing records where chunks used to be,
/// so any of them may have the missing ones.
pub fn possible_holders(view: &View) -> Vec<OsdId> {
    view.osds().into_iter().filter(|osd| !view.is_up(*osd) && !view.is_lost(*osd)).collect()
}

/// Removes every object that names `stripe`. Returns false if their metadata cannot be read.
pub async fn give_up(primary: &Rc<Primary>, stripe: StripeId) -> bool {
    // Reads that wait for the stripe fail from here on. One of them may hold its object.
    primary.given_up.borrow_mut().insert(stripe);
    let remove_next = move |primary: &Rc<Primary>, cx: &mut Context<'_>| {
        let hash = stripe.reversed_hash.reverse_bits();
        if !primary.is_settled(cx, hash) || !cx.store.accepting() {
            return Ok(None);
        }
        let pool = primary.pg.pool;
        let (start, end) =
            (HObject::lower_bound(pool, hash), bound_after(pool, stripe.reversed_hash));
        for object in cx.store.list(&start, &end, usize::MAX)? {
            let Some(layout) = primary.layout(cx, &object)? else { continue };
            let stripes = layout.stripes().iter().map(|stripe| encoded(&object, stripe).id);
            if stripes.clone().any(|id| id == stripe) {
                remove(cx, primary, &object)?;
                garbage::suspect(primary, stripes);
                return Ok(Some(true));
            }
        }
        Ok(Some(false))
    };
    loop {
        match primary.wait_for(remove_next).await {
            Ok(true) => {}
            result => return result.is_ok(),
        }
    }
}

/// A head with clones stays as a whiteout, so that its other snapshots can still be read.
fn remove(cx: &mut Context<'_>, primary: &Primary, object: &HObject) -> Result<(), Miss> {
    let prior = info_of(cx, object)?.unwrap_or_default().version;
    let before = usage::of_stored(cx.store, object)?;
    let clones =
        cx.store.xattr(object, CLONES_XATTR)?.and_then(|bytes| Clones::from_slice(bytes).ok());
    let cx = &mut primary.resolve(cx).expect("a PG with a settled object serves");
    let version = cx.pg.next_version();
    let (mut kind, mut changes, mut after) =
        (EntryKind::Delete, vec![Change::Remove], Usage::default());
    if let Some(mut clones) = clones.filter(|clones| !clones.is_empty()) {
        clones.note_changed(&Ranges::from_iter([(0, u64::MAX)]));
        let info = ObjectInfo {
            version,
            prior_version: prior,
            is_whiteout: true,
            has_clones: true,
            is_measured: true,
            ..ObjectInfo::default()
        };
        let set = |name, value| Change::SetXattr { name: Bytes::from_static(name), value };
        let xattrs = [set(CLONES_XATTR, clones.to_vec().into()), set(INFO_XATTR, info.to_xattr())];
        changes.extend([Change::Touch].into_iter().chain(xattrs));
        (kind, after.objects) = (EntryKind::Modify, 1);
    }
    let write = NewWrite::internal(kind, object.clone(), (prior, version), changes);
    super::fold::on_write(primary, &write);
    cx.count_write(object, UsageChange { before, after });
    Replicated.submit(cx, write);

    cx.alarm(format!("pg {}: {object} has too few chunks, and is deleted as ordered", primary.pg));
    Ok(())
}
