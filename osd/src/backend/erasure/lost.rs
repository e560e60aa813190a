//! The objects that name a stripe of which some bytes can be neither read nor decoded.
//!
//! Only live bytes count. An object that has overwritten or discarded the lost ones gets a new stripe, and any other is
//! *unfound*. Nothing is removed for that until `ceph pg PGID mark_unfound_lost delete`.

use super::page::{Named, Page};
use super::primary::{Primary, encoded, info_of};
use super::{fold, garbage};
use crate::backend::Backend;
use crate::backend::replicated::Replicated;
use crate::context::task::join;
use crate::context::{Context, PgContext};
use crate::map::View;
use crate::ops::layout;
use crate::ops::usage::{self, Usage, UsageChange};
use crate::pg::MapView;
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use crate::snaps::loss::{Contents, Remains};
use messenger::messages::peer::chunks::{ChunkId, Reply, Request, StripeId};
use seastore::{Miss, ObjectName};
use std::rc::Rc;
use types::{EVersion, HObject, OsdId, SnapId};

/// The OSDs that [`find_strays`] asks at a time.
const ASKED_AT_ONCE: usize = 64;

/// The OSDs that are down and have not been declared lost. Nothing records where chunks used to be,
/// so any of them may have the missing ones.
pub fn possible_holders(view: &View) -> Vec<OsdId> {
    view.osds().into_iter().filter(|osd| !view.is_up(*osd) && !view.is_lost(*osd)).collect()
}

/// Asks every OSD for chunks of the PG, and makes a stray of each that does not deny having any.
/// Returns false if there are [`possible_holders`], which cannot be asked.
///
/// A stray reports itself only some time after it has started, or after a new interval has. Until
/// then objects look unfound, and a verdict would delete them.
pub async fn find_strays(primary: &Rc<Primary>) -> bool {
    let up = |cx: &mut Context<'_>| {
        Vec::from_iter(cx.view.osds().into_iter().filter(|osd| cx.view.is_up(*osd)))
    };
    let mut others = primary.io.with(up).await;
    let known = primary.holders();
    others.retain(|osd| !known.contains(osd));

    let stripe = StripeId { reversed_hash: *primary.hashes.start(), ..StripeId::default() };
    let (from, last) = (ChunkId { stripe, position: 0 }, *primary.hashes.end());
    let list = |osd: &OsdId| primary.request(*osd, Request::List { from, last });
    let replies = join(others.iter().map(list), ASKED_AT_ONCE).await;

    let has_none = Reply::Listed { chunks: Vec::new(), is_last: true };
    let strays = others.into_iter().zip(replies).filter(move |(_, reply)| *reply != has_none);
    let owner = primary.clone();
    let record = move |cx: &mut Context<'_>| {
        let strays = strays.map(|(osd, _)| osd).filter(|osd| cx.view.is_up(*osd));
        owner.strays.borrow_mut().extend(strays);
        possible_holders(cx.view).is_empty()
    };
    primary.io.with(record).await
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

/// A clone leaves its head's list first. If the interval ends then, it is still unfound.
fn remove(cx: &mut Context<'_>, primary: &Primary, object: &HObject) -> Result<(), Miss> {
    let head = HObject { snap: SnapId::HEAD, ..object.clone() };
    let unlisted = match object.snap {
        SnapId::HEAD => None,
        _ => Remains::of_head(cx.store, &head, Contents::Current, |clone| clone == object)?,
    };
    let removed = Remains::of_lost(cx.store, object, |_| false)?;

    let mut steps = Vec::new();
    for (object, remains) in unlisted.map(|of| (&head, of)).into_iter().chain([(object, removed)]) {
        let prior = info_of(cx, object)?.unwrap_or_default().version;
        steps.push(Step { object, remains, prior, before: usage::of_stored(cx.store, object)? });
    }

    let cx = &mut primary.resolve(cx).expect("a PG with a settled object serves");
    steps.into_iter().for_each(|step| step.submit(cx, primary));
    cx.alarm(format!("pg {}: {object} has too few chunks, and is deleted as ordered", primary.pg));
    Ok(())
}

/// One log entry of a removal.
struct Step<'a> {
    object: &'a HObject,
    remains: Remains,
    prior: EVersion,
    before: Usage,
}

impl Step<'_> {
    fn submit(self, cx: &mut PgContext<'_>, primary: &Primary) {
        let Self { object, remains, prior, before } = self;
        let (kind, after) = match (remains.is_nothing(), remains.info.is_whiteout) {
            (true, _) => (EntryKind::Delete, Usage::default()),
            (false, true) => (EntryKind::Modify, Usage { objects: 1, ..Usage::default() }),
            (false, false) => (EntryKind::Modify, before),
        };
        let version = cx.pg.next_version();
        let changes = remains.changes(prior, version);
        let write = NewWrite::internal(kind, object.clone(), (prior, version), changes);

        fold::on_write(primary, &write);
        cx.count_write(object, UsageChange { before, after });
        Replicated.submit(cx, NewWrite { user_version: remains.info.user_version, ..write });
    }
}
