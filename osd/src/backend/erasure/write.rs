//! Adapts a client's write to the layout of its object, before the write is logged.
//!
//! Most writes go to the overlay, like writes to a replicated pool, and only take their ranges out of
//! the layout. Stripes that a write covers entirely are *staged* instead: they are encoded and stored
//! at all positions while the object is held, and the log entry then carries their tags and no data.
//! If staging fails, the write runs again and goes to the overlay.

use super::parked::Parked;
use super::primary::{Pin, Primary, encoded};
use super::{garbage, policy, ripeness};
use crate::client_op::{ClientOp, Locked, Origin};
use crate::context::task::join;
use crate::context::{Context, Next, PgContext, PgSlot};
use crate::ops::layout::{Layout, Stripe, replaced_by};
use crate::ops::usage::Usage;
use crate::ops::{Change, Disposition, Execution, errno};
use crate::pg::log::EntryKind;
use crate::pg::replicate::NewWrite;
use bytes::Bytes;
use messenger::messages::peer::chunks::{Purpose, Reply, StripeId};
use seastore::Miss;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::{EVersion, HObject, ReqId};

/// The stripes of one write that are encoded and sent at a time.
const IN_FLIGHT_MAX: usize = 8;

/// A write is refused if it would make a layout longer than this, which takes about 100,000 separate
/// ranges that have not been folded. The store limits the length of an xattr.
pub const LAYOUT_BYTES_MAX: usize = seastore::VALUE_BYTES_MAX * 3 / 4;

/// The writes whose stripes are being stored, by the hash of the object that each has locked.
#[derive(Default)]
pub struct Staged(BTreeMap<u32, StagedWrite>);

struct StagedWrite {
    reqid: ReqId,
    /// `None` once the write has been submitted to the log.
    request: Option<(Locked, Box<Execution>)>,
    /// They end only when the log has the write: until then no layout names the stripes.
    pins: Vec<Pin>,
}

impl Staged {
    pub fn origins(&self) -> impl Iterator<Item = Origin> + '_ {
        self.0.values().filter_map(|write| Some(write.request.as_ref()?.0.op.origin))
    }

    /// The request `reqid`, which may not be a staged one, has been logged or abandoned.
    pub fn remove(&mut self, hash: u32, reqid: ReqId) {
        if self.0.get(&hash).is_some_and(|write| write.reqid == reqid) {
            self.0.remove(&hash);
        }
    }
}

/// The changes of a write in which whole stripes are encoded.
#[derive(Default)]
struct Direct {
    changes: Vec<Change>,
    stripes: Vec<(Pin, Bytes)>,
    result: Aftermath,
}

/// What a write leaves of its object's overlay.
#[derive(Default)]
struct Aftermath {
    usage: Usage,
    /// A stripe that the write changes may be worth folding.
    may_be_ripe: bool,
}

/// The two ways to log a write.
#[derive(Default)]
struct Plan {
    /// With its data in the overlay.
    replicated: Aftermath,
    direct: Direct,
    /// Stripes that may lose their last reference. The collector finds out whether they have.
    released: Vec<StripeId>,
}

impl Aftermath {
    /// `changes` leave the object with `layout` and `size`. `usage` does not include the layout yet.
    fn of(
        primary: &Primary,
        (layout, size): (&Layout, u64),
        changes: &[Change],
        usage: Usage,
    ) -> Self {
        let usage = usage.with_layout(layout);
        let is_ripe =
            |range| ripeness::may_be_ripe(primary, (layout, size), range, usage.overlay_bytes());
        Self { usage, may_be_ripe: changes.iter().filter_map(replaced_by).any(is_ripe) }
    }

    /// The bytes that the write adds to the backlog of folds.
    fn backlog_bytes(&self, execution: &Execution) -> u64 {
        let growth =
            self.usage.overlay_bytes().saturating_sub(execution.usage.before.overlay_bytes());
        if self.may_be_ripe { growth } else { 0 }
    }

    /// The write is about to be logged in this way.
    fn account(
        self,
        cx: &PgContext<'_>,
        primary: &Rc<Primary>,
        op: &ClientOp,
        execution: &mut Execution,
    ) {
        if self.may_be_ripe {
            policy::on_write(cx, primary, &op.request.object, self.backlog_bytes(execution));
        }
        execution.usage.after = self.usage;
    }
}

enum Refusal {
    Layout(Miss),
    TooFragmented,
}

impl From<Miss> for Refusal {
    fn from(miss: Miss) -> Self {
        Self::Layout(miss)
    }
}

/// Returns the write if it can be logged now.
pub fn prepare(
    cx: &mut PgContext<'_>,
    (primary, parked): (&Rc<Primary>, &mut Parked),
    mut op: Box<ClientOp>,
    mut execution: Box<Execution>,
) -> Option<(Box<ClientOp>, Box<Execution>)> {
    if !primary.is_writable() {
        parked.add(cx, primary, op);
        return None;
    }
    match adapt(cx, primary, &mut op, &mut execution) {
        Ok(plan) if !plan.direct.stripes.is_empty() => stage(cx, primary, op, execution, plan),
        Ok(plan) if plan.replicated.backlog_bytes(&execution) > 0 && policy::is_behind(primary) => {
            parked.add(cx, primary, op)
        }
        Ok(plan) => {
            garbage::suspect(primary, plan.released);
            plan.replicated.account(cx, primary, &op, &mut execution);
            return Some((op, execution));
        }
        Err(Refusal::Layout(miss)) => cx.await_metadata(op, miss),
        Err(Refusal::TooFragmented) => cx.refuse_write(op, errno::EFBIG),
    }
    None
}

/// Adds the new layout to the changes of `execution`, and the old one to its usage.
fn adapt(
    cx: &PgContext<'_>,
    primary: &Rc<Primary>,
    op: &mut ClientOp,
    execution: &mut Execution,
) -> Result<Plan, Refusal> {
    let head = &op.request.object;
    let stripe_bytes = primary.tuning.stripe_bytes;
    let load = |snap| Layout::load(cx.store, &HObject { snap, ..head.clone() }, stripe_bytes);
    let mut released: Vec<StripeId> = Vec::new();
    let ids = |layout: &Layout| -> Vec<StripeId> {
        layout.stripes().iter().map(|stripe| encoded(head, stripe).id).collect()
    };
    for clone in &execution.clones {
        released.extend(ids(&load(clone.snap)?));
    }
    let (mut direct, usage) = (Direct::default(), execution.usage.after);
    let mut replicated = Aftermath { usage, may_be_ripe: false };
    if let Disposition::Write(mutation) = &mut execution.disposition {
        let old = op.layout.take().map_or_else(|| load(head.snap), |layout| Ok(*layout))?;
        execution.usage.before = execution.usage.before.with_layout(&old);
        let size = mutation.size();
        let changes = mutation.changes_mut();
        // These changes replace the layout along with all other xattrs.
        let is_reset = |change: &Change| matches!(change, Change::Remove | Change::CopyOf { .. });
        let first = changes.iter().rposition(is_reset).map_or(0, |at| at + 1);
        let base = match first.checked_sub(1).map(|at| &changes[at]) {
            Some(Change::CopyOf { snap }) => load(*snap)?,
            Some(_) => Layout::empty(stripe_bytes),
            None => old.clone(),
        };
        // Chunks without any redundancy would be less safe than the overlay.
        if primary.holes() < primary.code.parity_count() && !op.staging_failed {
            direct = Direct::plan(primary, (head, size, usage), &base, changes, first);
        }
        let (mut layout, mut is_changed) = (base, false);
        for range in changes[first..].iter().filter_map(replaced_by) {
            is_changed |= layout.shadow(&range);
        }
        if is_changed {
            changes.push(layout.to_change());
        }
        if changes.last().into_iter().chain(direct.changes.last()).any(is_too_long) {
            return Err(Refusal::TooFragmented);
        }
        replicated = Aftermath::of(primary, (&layout, size), changes, usage);
        // Stripes that waited because of the trimmed clones may be ripe.
        replicated.may_be_ripe |= op.trims.is_some() && !layout.stripes().is_empty();
        let is_gone =
            |stripe: &&Stripe| layout.stripe(stripe.index).is_none_or(|s| s.tag != stripe.tag);
        released
            .extend(old.stripes().iter().filter(is_gone).map(|stripe| encoded(head, stripe).id));
    }
    // A later change of the same request may have replaced a new stripe, and staging may fail.
    released.extend(direct.stripes.iter().map(|(pin, _)| pin.stripe.id));
    Ok(Plan { replicated, direct, released })
}

/// Whether this change stores a layout that is too long.
pub fn is_too_long(change: &Change) -> bool {
    let Change::SetXattr { name, value } = change else { return false };
    name == crate::ops::layout::LAYOUT_XATTR && value.len() > LAYOUT_BYTES_MAX
}

impl Direct {
    /// `base` is the layout to which `changes[first..]` apply, and `size` and `usage` are the object's after them.
    fn plan(
        primary: &Primary,
        (object, size, usage): (&HObject, u64, Usage),
        base: &Layout,
        changes: &[Change],
        first: usize,
    ) -> Self {
        let least = primary.tuning.encoded_bytes_min();
        let is_large = |change: &Change| matches!(change, Change::Write { data, .. } if data.len() as u64 >= least);
        if !changes[first..].iter().any(is_large) {
            return Self::default();
        }
        let mut direct = Self { changes: changes[..first].to_vec(), ..Self::default() };
        let mut layout = base.clone();
        let stripe_bytes = u64::from(layout.stripe_bytes());
        for change in &changes[first..] {
            if let Some(range) = replaced_by(change) {
                layout.shadow(&range);
            }
            let Change::Write { offset, data } = change else {
                direct.changes.push(change.clone());
                continue;
            };
            let (start, end) = (offset.next_multiple_of(stripe_bytes), offset + data.len() as u64);
            let part =
                |from: u64, to: u64| data.slice((from - offset) as usize..(to - offset) as usize);
            let mut at = start;
            while at < end {
                let (index, len) = ((at / stripe_bytes) as u32, stripe_bytes.min(end - at));
                let is_whole = len == stripe_bytes || end >= size && len >= least;
                if !is_whole || layout.stripe(index).is_some() {
                    break;
                }
                let pin = primary.new_stripe(object, len as u32);
                layout.set(Stripe::new(
                    index,
                    pin.stripe.id.tag,
                    len as u32,
                    (0..len as u32).into(),
                ));
                direct.stripes.push((pin, part(at, at + len)));
                at += len;
            }
            if at == start {
                direct.changes.push(change.clone());
                continue;
            }
            direct.changes.push(Change::Zero { offset: start, len: at - start });
            let edges = [(*offset, start), (at, end)].into_iter().filter(|(from, to)| from < to);
            direct.changes.extend(
                edges.map(|(from, to)| Change::Write { offset: from, data: part(from, to) }),
            );
        }
        direct.changes.push(layout.to_change());
        direct.result = Aftermath::of(primary, (&layout, size), changes, usage);
        direct
    }
}

/// Gives an empty log an entry that changes nothing. Chunks beside an empty log pass for those of
/// a lost one, and are kept, so none may be stored before an entry is complete.
fn begin_log(cx: &mut PgContext<'_>, object: &HObject) {
    if cx.pg.log().head().version == 0 {
        let versions = (EVersion::default(), cx.pg.next_version());
        cx.submit(NewWrite::internal(EntryKind::Failed, object.clone(), versions, Vec::new()));
    }
}

async fn await_complete_entry(primary: &Rc<Primary>) {
    let has_one = |slot: &PgSlot| (slot.complete() > 0).then_some(());
    let waited = primary.wait_for(move |primary, cx| Ok(primary.slot(cx).and_then(has_one))).await;
    waited.expect("nothing is read");
}

fn stage(
    cx: &mut PgContext<'_>,
    primary: &Rc<Primary>,
    op: Box<ClientOp>,
    execution: Box<Execution>,
    plan: Plan,
) {
    begin_log(cx, &op.request.object);
    let is_log_new = cx.pg.complete() == 0;

    let Plan { direct, released, .. } = plan;
    garbage::suspect(primary, released);
    let (hash, reqid) = (op.hash, op.request.reqid);
    let stripes: Vec<_> =
        direct.stripes.iter().map(|(pin, data)| (pin.stripe, data.clone())).collect();
    let pins = direct.stripes.into_iter().map(|(pin, _)| pin).collect();
    let write =
        StagedWrite { reqid, request: Some((Locked { op, lock: cx.lock(hash) }, execution)), pins };
    primary.staged.borrow_mut().0.insert(hash, write);
    let owner = primary.clone();
    primary.spawn(async move {
        if is_log_new {
            await_complete_entry(&owner).await;
        }
        let stores =
            stripes.iter().map(|(stripe, data)| owner.store(*stripe, data, Purpose::Write));
        let is_stored = join(stores, IN_FLIGHT_MAX).await.iter().all(|reply| *reply == Reply::Done);
        let stored = is_stored.then_some((direct.changes, direct.result));
        let primary = owner.clone();
        owner.io.with(move |cx| commit(cx, &primary, hash, stored)).await;
    });
}

/// Passes a staged write on to the log, with the changes that name its chunks if they are `stored`.
fn commit(
    cx: &mut Context<'_>,
    primary: &Rc<Primary>,
    hash: u32,
    stored: Option<(Vec<Change>, Aftermath)>,
) {
    // Otherwise the write stays staged until the end of the interval drops it, and its client resends it.
    let Some(cx) = &mut primary.resolve(cx) else { return };
    let mut staged = primary.staged.borrow_mut();
    let request = staged.0.get_mut(&hash).and_then(|write| write.request.take());
    let (Locked { mut op, lock }, mut execution) = request.expect("a write is staged until now");
    let Some((changes, result)) = stored else {
        // The usual cause is a full OSD, so the write has to be admitted again before its data go to the log.
        staged.0.remove(&hash);
        op.staging_failed = true;
        return cx.pass_on(op, Next::Run(lock));
    };

    staged.0[&hash].pins.iter().for_each(|pin| primary.pins.assert_durable(pin.stripe.id));
    if let Disposition::Write(mutation) = &mut execution.disposition {
        *mutation.changes_mut() = changes;
    }
    result.account(cx, primary, &op, &mut execution);
    cx.pass_on(op, Next::Commit(lock, execution));
}
