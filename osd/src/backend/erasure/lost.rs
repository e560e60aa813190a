//! `ceph pg PGID mark_unfound_lost delete` for chunks: removes the objects that have a stripe with
//! fewer than k chunks.

use super::garbage;
use super::primary::{Primary, encoded, info_of};
use super::walk::Walk;
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::Context;
use crate::map::View;
use crate::ops::clones::{CLONES_XATTR, Clones, Ranges};
use crate::ops::info::INFO_XATTR;
use crate::ops::usage::{self, Usage, UsageChange};
use crate::ops::{Change, ObjectInfo, own_xattrs};
use crate::pg::MapView;
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use bytes::Bytes;
use messenger::messages::peer::chunks::StripeId;
use seastore::{Miss, ObjectName};
use std::cell::RefCell;
use std::rc::Rc;
use types::{Encode, HObject, OsdId};

/// The OSDs that are down and have not been declared lost. Nothing records where chunks used to be,
/// so any of them may have the missing ones.
pub fn possible_holders(view: &View) -> Vec<OsdId> {
    view.osds().into_iter().filter(|osd| !view.is_up(*osd) && !view.is_lost(*osd)).collect()
}

/// Removes every object that names `stripe`. Returns false if their metadata cannot be read.
pub async fn give_up(primary: &Rc<Primary>, stripe: StripeId) -> bool {
    // Reads that wait for the stripe fail from here on. One of them may hold its object.
    primary.given_up.borrow_mut().insert(stripe);
    let state =
        Rc::new(RefCell::new((Walk::new(primary.pg.pool, stripe.reversed_hash), Vec::new())));
    loop {
        let state = state.clone();
        let step = primary
            .wait_for(move |primary, cx| remove_next(cx, primary, stripe, &mut state.borrow_mut()));
        match step.await {
            Ok(false) => primary.end_turn().await,
            result => return result.is_ok(),
        }
    }
}

/// Takes a step of the walk, and removes one of the objects that it has `found` to name the stripe. Returns whether none
/// is left, or `None` if that has to wait.
fn remove_next(
    cx: &mut Context<'_>,
    primary: &Rc<Primary>,
    stripe: StripeId,
    (walk, found): &mut (Walk, Vec<ObjectName>),
) -> Result<Option<bool>, Miss> {
    let is_ready =
        primary.is_settled(cx, stripe.reversed_hash.reverse_bits()) && cx.store.accepting();
    let Some(slot) = primary.slot(cx).filter(|_| is_ready) else { return Ok(None) };
    let stripes_of = |object: &HObject| -> Result<Vec<StripeId>, Miss> {
        let layout = primary.layout(cx, object)?;
        Ok(layout.iter().flat_map(|of| of.stripes()).map(|of| encoded(object, of).id).collect())
    };
    let has_ended = walk.step((cx.store, slot.log()), &mut 0, |object| {
        let stripes = stripes_of(object)?;
        found.extend(stripes.contains(&stripe).then(|| object.clone()));
        Ok(1 + stripes.len())
    })?;
    let Some(object) = found.last() else { return Ok(Some(has_ended)) };
    let stripes = stripes_of(object)?;
    if stripes.contains(&stripe) {
        remove(cx, primary, object)?;
        garbage::suspect(primary, stripes);
    }
    found.pop();
    Ok(Some(false))
}

/// A head with clones stays as a whiteout, so that its other snapshots can still be read.
fn remove(cx: &mut Context<'_>, primary: &Primary, object: &HObject) -> Result<(), Miss> {
    let prior = info_of(cx, object)?.unwrap_or_default().version;
    let before = usage::of_stored(cx.store, object)?;
    let clones = own_xattrs::read::<Clones>(cx.store, object)?;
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
