//! Repairs the copies that a scrub has found to be bad, one object at a time and under its lock.
//!
//! The primary repairs its own copy first, and then orders each replica to do the same. A copy that
//! only cannot be read gets its bad parts. One that differs from the right copies is replaced.

use super::{Finding, Findings, shard_error};
use crate::context::exchange::Event;
use crate::context::transfers::{Given, Trust};
use crate::context::{PgContext, PgTask, ScrubLevel};
use crate::pull;
use crate::repair::Repair;
use messenger::messages::peer::{Body, DECLINED, Remedy};
use types::{HObject, OsdId};

/// Repairs each finding that has a right copy, and then requests a deep scrub. With `is_ordered`,
/// copies that all have bad parts also complete each other.
pub fn start(cx: &mut PgContext<'_>, findings: &Findings, is_ordered: bool) {
    let is_repairable =
        |finding: &Finding| !finding.right.is_empty() || is_ordered && finding.is_unreadable();
    let findings = findings.iter().filter(|(_, finding)| is_repairable(finding));
    let findings = Vec::from_iter(findings.map(|(object, found)| (object.clone(), found.clone())));
    if findings.is_empty() || std::mem::replace(&mut cx.pg.orders().is_repairing, true) {
        return;
    }

    let me = cx.me;
    cx.spawn(async move |task| {
        for (object, finding) in findings {
            let _lock = task.lock(object.hash).await;
            let is_repaired = repair_copies(&task, me, &object, &finding).await;
            task.with(move |cx| cx.pg.count_repaired(is_repaired.into())).await;
        }
        task.with(|cx| {
            cx.pg.orders().is_repairing = false;
            cx.pg.scrubs.request(ScrubLevel::Deep);
        })
        .await;
    });
}

/// Returns whether all copies are right now.
async fn repair_copies(task: &PgTask, me: OsdId, object: &HObject, finding: &Finding) -> bool {
    let is_bad = |osd: &OsdId| !finding.right.contains(osd);
    let others = Vec::from_iter(finding.shown.keys().copied().filter(|osd| *osd != me));
    // A copy that cannot be read may differ too, which shows when its parts are not found.
    let is_unreadable = |osd: OsdId| finding.shown[&osd].errors == shard_error::READ;

    let mut is_right = true;
    if finding.shown.contains_key(&me) && is_bad(&me) {
        let own = async |remedy| match &finding.right[..] {
            [] => {
                remedy == Remedy::Mend
                    && apply(task, object, remedy, &others, Trust::SameVersion).await
            }
            right => apply(task, object, remedy, right, Trust::Any).await,
        };
        is_right = is_unreadable(me) && own(Remedy::Mend).await || own(Remedy::Replace).await;
    }

    // Beside release 0.6.0 a replica cannot fetch parts.
    let may_mend = task.with(|cx| cx.view.map.all_run_this_release()).await;
    let mut are_right = is_right;
    for osd in others.into_iter().filter(is_bad) {
        are_right &= may_mend && is_unreadable(osd) && order(task, osd, object, Remedy::Mend).await
            || is_right && order(task, osd, object, Remedy::Replace).await;
    }
    are_right
}

/// Repairs the local copy, and returns whether it is intact. A torn one can only be replaced.
async fn apply(
    task: &PgTask,
    object: &HObject,
    remedy: Remedy,
    sources: &[OsdId],
    trust: Trust,
) -> bool {
    let own = object.clone();
    if remedy == Remedy::Replace || task.with(move |cx| cx.pg.local.is_dirty(&own)).await {
        return pull::replace(task, object, sources, trust).await;
    }

    let Err(error) = Repair::new(task, object).check_all().await else { return true };
    task.alarm(format!("no other replica has sent what {object} lacks: {error}")).await;
    false
}

/// Has a replica repair its copy. Returns false if it cannot, or falls silent.
async fn order(task: &PgTask, to: OsdId, object: &HObject, remedy: Remedy) -> bool {
    let next = task.with(|cx| {
        let orders = cx.pg.orders();
        // No order follows the last number, until the next interval.
        orders.last = orders.last.checked_add(1)?;
        Some(orders.last)
    });
    let Some(number) = next.await else { return false };

    let replies = [true, false].map(|is_repaired| reply_to(object, number, is_repaired));
    let exchange = task.exchange(move |from, body| from == to && replies.contains(body));
    let given = Given { to, object: object.clone(), exchange: exchange.id() };
    task.with(|cx| cx.pg.orders().given = Some(given)).await;
    exchange.expect(to);
    let is_done = loop {
        task.send(to, Body::Repair { object: object.clone(), number, remedy }).await;
        match exchange.next().await {
            Event::Repeat(_) => {}
            event => break matches!(event, Event::Reply(_, Body::Repaired { .. })),
        }
    };

    let own = object.clone();
    task.with(move |cx| {
        // No chunk may follow when clients use the object again.
        cx.pg.orders().given = None;
        cx.pg.transfers_mut().cancel_push(cx.tasks, to, &own);
    })
    .await;
    task.alarm(match is_done {
        true => format!("osd.{to} has repaired {object}"),
        false => format!("osd.{to} has not replaced its copy of {object}"),
    })
    .await;
    is_done
}

/// Takes the primary's order. A repetition may arrive when clients already use the object again.
pub fn on_order(cx: &mut PgContext<'_>, from: OsdId, object: HObject, number: u32, remedy: Remedy) {
    if !cx.pg.is_replica() || cx.pg.mapping().primary != Some(from) {
        return;
    }
    let orders = cx.pg.orders();
    if number <= orders.last {
        let reply = orders.reply.clone().filter(|_| number == orders.last);
        return reply.into_iter().for_each(|reply| cx.send(from, reply));
    }

    (orders.last, orders.reply) = (number, None);
    cx.spawn(async move |task| {
        let is_repaired = apply(&task, &object, remedy, &[from], Trust::Any).await;
        let reply = reply_to(&object, number, is_repaired);
        task.with(move |cx| {
            if cx.pg.orders().last == number {
                cx.pg.orders().reply = Some(reply.clone());
                cx.send(from, reply);
            }
        })
        .await;
    });
}

fn reply_to(object: &HObject, number: u32, is_repaired: bool) -> Body {
    let object = object.clone();
    match is_repaired {
        true => Body::Repaired { object, number },
        false => Body::Have { object, seq: DECLINED },
    }
}
