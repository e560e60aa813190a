//! The objects that name a stripe of which some bytes can be neither read nor decoded.
//!
//! Only live bytes count. An object that has overwritten or discarded the lost ones gets a new stripe, and any other is
//! *unfound*. Nothing is removed for that until `ceph pg PGID mark_unfound_lost delete`.

use super::page::{Named, Page};
use super::primary::{Primary, encoded, info_of};
use super::{fold, garbage};
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::Context;
use crate::map::View;
use crate::ops::clones::{CLONES_XATTR, Clones, Ranges};
use crate::ops::info::INFO_XATTR;
use crate::ops::layout;
use crate::ops::usage::{self, Usage, UsageChange};
use crate::ops::{Change, ObjectInfo, own_xattrs};
use crate::pg::MapView;
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use bytes::Bytes;
use messenger::messages::peer::chunks::StripeId;
use seastore::{Miss, ObjectName};
use std::rc::Rc;
use types::{Encode, HObject, OsdId};

/// The OSDs that are down and have not been declared lost. Nothing records where chunks used to be,
/// so any of them may have the missing ones.
pub fn possible_holders(view: &View) -> Vec<OsdId> {
    view.osds().into_iter().filter(|osd| !view.is_up(*osd) && !view.is_lost(*osd)).collect()
}

/// The objects that still name a stripe after [`rescue`].
#[derive(Default)]
pub struct Rescue {
    /// Their indexes in the page.
    pub unfound: Vec<usize>,
    /// An object could not get its new stripe or could not be removed, which may work later.
    pub has_failed: bool,
}

/// Encodes the stripe again for each object that does not need its `lost` bytes, and removes those of the others that
/// the operator has given up.
pub async fn rescue(
    primary: &Rc<Primary>,
    page: &Page,
    named: &Named,
    lost: &layout::Ranges,
    is_given_up: impl Fn(&HObject) -> bool,
) -> Rescue {
    let stripe = named.pin.stripe.id;
    let mut rescue = Rescue::default();
    for user in &named.users {
        let object = &page.objects[user.object];
        if !user.live.overlaps(lost) {
            rescue.has_failed |= !fold::replace(primary, object, stripe).await;
        } else if is_given_up(object) {
            rescue.has_failed |= !give_up(primary, object, stripe, lost).await;
        } else {
            rescue.unfound.push(user.object);
        }
    }
    rescue
}

/// Removes `object` if it still needs the `lost` bytes of `stripe`. Returns whether it has ceased to name the stripe.
async fn give_up(
    primary: &Rc<Primary>,
    object: &ObjectName,
    stripe: StripeId,
    lost: &layout::Ranges,
) -> bool {
    primary.giving_up.borrow_mut().insert(stripe);

    let object = object.clone();
    let lost = lost.clone();
    let removal = primary.wait_for(move |primary, cx| {
        if !primary.is_settled(cx, object.hash) || !cx.store.accepting() {
            return Ok(None);
        }
        let Some(layout) = primary.layout(cx, &object)? else { return Ok(Some(false)) };
        let Some(named) = layout.stripes().iter().find(|of| of.tag == stripe.tag) else {
            return Ok(Some(true));
        };
        if !named.live.overlaps(&lost) {
            return Ok(Some(false));
        }

        remove(cx, primary, &object)?;
        garbage::suspect(primary, layout.stripes().iter().map(|of| encoded(&object, of).id));
        Ok(Some(true))
    });
    let is_gone = removal.await.unwrap_or(false);
    primary.giving_up.borrow_mut().remove(&stripe);
    primary.end_turn().await;
    is_gone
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
    fold::on_write(primary, &write);
    cx.count_write(object, UsageChange { before, after });
    Replicated.submit(cx, write);

    cx.alarm(format!("pg {}: {object} has too few chunks, and is deleted as ordered", primary.pg));
    Ok(())
}
