//! A scrub, as one task on the primary: it reserves its slots, has every replica scan a few objects
//! at a time, compares their replies, records the result, and hands wrong copies to the repair.

use super::compare::{Comparison, compare_replies};
use super::orders;
use super::reserver::Reservation;
use super::scanner::{self, LOOK_BYTES, LOOK_PAIRS, Scanned};
use super::schedule::{allows_scrub, choose};
use super::{Findings, records};
use crate::context::exchange::Event;
use crate::context::scrubs::{Choice, Phase};
use crate::context::task::{Answer, race};
use crate::context::{
    Action, BackendScrub, Context, OBJECT_BYTES, OBJECTS_AT_HAND, PgContext, PgTask, ScrubLevel,
    objects_in, range_of,
};
use crate::scheduler::Class;
use messenger::messages::peer::{Body, Look, Place, Seen};
use seastore::{Miss, ObjectName};
use std::collections::BTreeMap;
use std::time::Duration;
use types::bound::Bound;
use types::{HObject, OsdId};

/// The objects of one request in a deep scrub, and in a light one.
const OBJECTS_DEEP: Bound = Bound { name: "osd.deep_scrub_objects", value: 64, least: 1 };
const OBJECTS_LIGHT: Bound = Bound { name: "osd.scrub_objects", value: 256, least: 1 };

/// How often a request is made while its replies are of different versions, and the pause between.
const TRIES_MAX: u32 = 200;
const AGAIN: Duration = Duration::from_millis(10);

/// Starts the shard's next scrub, unless it has one.
pub fn start_next(cx: &mut Context<'_>) {
    if cx.pgs.values().all(|slot| slot.scrubs.phase.is_none())
        && let Some(Choice { pg, .. }) = choose(cx)
    {
        let cx = &mut cx.resolve(pg).expect("the PG was just chosen");
        cx.pg.scrubs.phase = Some(Phase::Chosen);
        let number = cx.pg.scrubs.next_number();
        cx.spawn(|task| run(task, number));
    }
}

/// Why a scrub has no result.
enum Stop {
    /// Its PG may not be scrubbed now, or another one comes first.
    Interrupted,
    /// The next one would probably fail too, so it waits. The reason is logged.
    Failed(Option<String>),
}

async fn run(task: PgTask, number: u32) {
    let mut slots = Reservation::new(task.clone(), number);
    let mut result = Err(Stop::Interrupted);
    if let Some(choice) = slots.acquire().await {
        race(async { result = scrub(&task, choice).await }, slots.keep(choice)).await;
    }
    slots.release().await;

    task.with(|cx| finish(cx, result)).await;
    task.io.with(start_next).await
}

/// What a scrub has found.
struct Outcome {
    level: ScrubLevel,
    findings: Findings,
    large_omaps: u64,
    /// The errors that the back end has found, and not repaired.
    backend_errors: u64,
}

async fn scrub(task: &PgTask, choice @ Choice { pg, level, .. }: Choice) -> Result<Outcome, Stop> {
    let begin = task.with(move |cx| {
        cx.pg.scrubs.begin(choice);
        cx.report_soon();
        range_of(pg, cx.pg.mapping().pg_num)
    });
    let (start, end) = begin.await;

    let mut cursor = Cursor { after: start, rest: None };
    let (mut findings, mut large_omaps) = (Findings::default(), 0);
    while cursor.after < end {
        let (plan, Replies { seen, rest }) = step(task, level, &cursor).await?;
        let objects = seen.values().map(|seen| seen.objects.len() as u64).max().unwrap_or(0);
        let object_bytes = if plan.look.deep { LOOK_BYTES.get() as u64 } else { OBJECT_BYTES };

        for (object, keys) in plan.large_omaps {
            task.alarm(format!("Large omap object found: {object} has {keys} keys")).await;
            large_omaps += 1;
        }
        let has_old_blocks = seen.values().any(|seen| seen.has_old_blocks);
        let Comparison { findings: found, agreed } = compare_replies(seen);
        for (object, finding) in found {
            task.alarm(format!("replicas of {object} are not the same: {finding}")).await;
            findings.add(object, finding);
        }

        let bytes = (objects * object_bytes).min(LOOK_BYTES.get() as u64);
        task.io.take_turn(Class::Scrub, bytes).await;
        cursor = Cursor { after: plan.look.upto.clone(), rest };
        if has_old_blocks && !agreed.is_empty() {
            // If a replica is silent, a later scrub finds its old blocks again.
            _ = ask(task, &Look { agreed, ..plan.look }).await;
            task.io.take_turn(Class::Scrub, bytes).await;
        }
    }

    let backend_errors = scrub_backend(task, level, &findings).await?;
    Ok(Outcome { level, findings, large_omaps, backend_errors })
}

/// Everything up to `after` has been compared, except for the `rest` of that object.
#[derive(Clone)]
struct Cursor {
    after: HObject,
    rest: Option<Place>,
}

/// What each replica has seen for one request.
struct Replies {
    seen: BTreeMap<OsdId, Seen>,
    /// As in [`Scanned`].
    rest: Option<Place>,
}

/// Asks for what follows the cursor, until all replies are of the same version.
async fn step(task: &PgTask, level: ScrubLevel, cursor: &Cursor) -> Result<(Plan, Replies), Stop> {
    let failed = |why: String| Stop::Failed(Some(format!("pg {} is not scrubbed: {why}", task.pg)));
    for _ in 0..TRIES_MAX {
        let cursor = cursor.clone();
        let plan = task.look_up(move |cx| {
            allows_scrub(cx.pg, Some(level)).then(|| plan(cx, level, &cursor)).transpose()
        });
        let plan = plan.await.map_err(|error| failed(error.to_string()))?;
        let plan = plan.ok_or(Stop::Interrupted)?;

        let asked = ask(task, &plan.look).await;
        let replies = asked.map_err(|osd| failed(format!("osd.{osd} is silent")))?;
        if let Some((osd, _)) = replies.seen.iter().find(|(_, seen)| seen.failed) {
            return Err(failed(format!("osd.{osd} cannot read which objects it has")));
        }
        let as_of = replies.seen.values().next().expect("this OSD has replied").as_of;
        if as_of != Seen::NOT_NOW && replies.seen.values().all(|seen| seen.as_of == as_of) {
            return Ok((plan, replies));
        }
        task.io.sleep(AGAIN).await;
    }
    Err(failed("its replicas never reply at the same version".into()))
}

/// Has every replica, this one too, scan some objects. The error is a silent one.
async fn ask(task: &PgTask, look: &Look) -> Result<Replies, OsdId> {
    let begin = task.with(|cx| (cx.me, Vec::from_iter(cx.pg.others()), cx.pg.scrubs.next_number()));
    let (me, others, asked) = begin.await;
    let exchange =
        task.exchange(move |_, body| matches!(body, Body::Seen { number, .. } if *number == asked));
    let send = async || {
        let look = look.clone();
        task.with(move |cx| scanner::relay(cx, asked, &look)).await
    };
    others.iter().for_each(|osd| exchange.expect(*osd));
    send().await;

    let Scanned { seen, rest } = scanner::scan(task, look.clone()).await;
    let mut replies = Replies { seen: BTreeMap::from([(me, seen)]), rest };
    while replies.seen.len() <= others.len() {
        match exchange.next().await {
            Event::Reply(from, Body::Seen { seen, .. }) if others.contains(&from) => {
                replies.seen.entry(from).or_insert(seen);
            }
            Event::Repeat(_) => send().await,
            Event::Silent(osd) => return Err(osd),
            Event::Reply(..) | Event::Complete => {}
        }
    }
    Ok(replies)
}

/// Has the back end check what it stores outside the replicas. Returns its errors.
async fn scrub_backend(task: &PgTask, level: ScrubLevel, findings: &Findings) -> Result<u64, Stop> {
    let (answer, (errors, deep_errors)) = (task.io.pending(), findings.errors());
    let token = answer.token();
    let order = move |cx: &mut PgContext<'_>| {
        let repairs = level >= ScrubLevel::Repair || cx.settings.scrub.errors_repaired > 0;
        // A PG that was never written and has chunks has lost its logs, which may yet be restored.
        let is_written = cx.pg.log().head().version > 0;
        // An object whose repair has not ended may not name all its chunks.
        let removes_orphans = is_written && errors == deep_errors && !cx.pg.is_being_copied();
        let order = BackendScrub { token, level, repairs, removes_orphans };
        cx.defer(Action::Backend(cx.pg.id(), order));
    };
    task.with(order).await;

    match answer.await {
        Answer::Count(errors) => Ok(errors),
        // The back end may need one of those objects, so their repair cannot wait for it.
        _ if deep_errors > 0 => Ok(0),
        _ => Err(Stop::Failed(None)),
    }
}

fn finish(cx: &mut PgContext<'_>, result: Result<Outcome, Stop>) {
    cx.report_soon();
    match result {
        Ok(outcome) => record(cx, outcome),
        Err(Stop::Interrupted) => cx.pg.scrubs.interrupt(),
        Err(Stop::Failed(reason)) => {
            reason.into_iter().for_each(|text| cx.alarm(text));
            cx.pg.scrubs.interrupt();
            cx.pg.scrubs.pause(cx.now.mono);
        }
    }
}

/// Publishes the outcome, and has what it has found repaired if that is allowed.
fn record(cx: &mut PgContext<'_>, outcome: Outcome) {
    let Outcome { level, findings, large_omaps, backend_errors } = outcome;
    let (all, deep) = findings.errors();
    let (mut record, now) = (*cx.pg.record(), (cx.pg.log().head(), cx.now.wall));
    (record.light, record.light_errors) = (now, all - deep);
    // A light scrub finds unreadable xattrs, but cannot tell that other deep errors are gone.
    record.deep_errors = record.deep_errors.max(deep);
    if level >= ScrubLevel::Deep {
        (record.deep, record.deep_errors) = (now, deep + backend_errors);
        record.large_omaps = large_omaps;
    }
    records::publish(cx, record);

    let is_ordered = level >= ScrubLevel::Repair;
    let is_automatic = level >= ScrubLevel::Deep && all <= cx.settings.scrub.errors_repaired;
    let repairs_findings = all > 0 && (is_ordered || is_automatic);
    if repairs_findings {
        orders::start(cx, &findings, is_ordered);
    }

    let (scrubs, errors) = (&mut cx.pg.scrubs, all + backend_errors);
    (scrubs.phase, scrubs.findings) = (None, Some(findings));
    let is_repairing = repairs_findings || is_ordered && backend_errors > 0;
    if scrubs.repaired_errors != Some(errors) {
        scrubs.forget_failures();
        scrubs.repaired_errors = is_repairing.then_some(errors);
    } else if is_repairing {
        // A scrub follows each repair, so lasting damage would keep the PG scrubbing.
        scrubs.pause(cx.now.mono);
    }
}

/// The next request.
struct Plan {
    look: Look,
    /// Those of its objects that have too many omap keys, with their counts.
    large_omaps: Vec<(ObjectName, usize)>,
}

fn plan(cx: &PgContext<'_>, level: ScrubLevel, cursor: &Cursor) -> Result<Plan, Miss> {
    let (after, deep) = (&cursor.after, level >= ScrubLevel::Deep);
    let look = |upto: &HObject, from| Look {
        after: after.clone(),
        upto: upto.clone(),
        deep,
        from,
        agreed: Vec::new(),
    };
    if let Some(rest) = &cursor.rest {
        return Ok(Plan { look: look(after, rest.clone()), large_omaps: Vec::new() });
    }

    let (_, end) = range_of(cx.pg.id(), cx.pg.mapping().pg_num);
    let most = if deep { OBJECTS_DEEP } else { OBJECTS_LIGHT };
    let (mut last, mut large_omaps) = (None, Vec::new());
    let (mut bytes, mut pairs) = (0, 0);
    let objects = objects_in(cx.store, after, &end);
    let mut objects = objects.filter(|o| !o.as_ref().is_ok_and(|o| **o == *after)).enumerate();
    let upto = loop {
        // The last request goes to the end of the PG, where another replica may have more objects.
        let Some((index, object)) = objects.next() else { break None };
        // Only the memory that a light scrub takes depends on the sizes, so it does without them.
        let found = object.and_then(|object| match cx.store.stat(&object) {
            Err(miss) if deep => Err(miss),
            stat => Ok((stat.ok().flatten().unwrap_or_default(), object)),
        });
        if most.is_reached_by(index) || found.is_err() && index >= OBJECTS_AT_HAND {
            break last;
        }

        let (stat, object) = found?;
        bytes += stat.large_value_bytes + if deep { stat.size } else { 0 };
        pairs += if deep { stat.omap_count } else { 0 };
        // An object that does not fit begins a request, and is continued by further ones.
        let is_full = LOOK_BYTES.is_exceeded_by(bytes as usize) || LOOK_PAIRS.is_exceeded_by(pairs);
        if is_full && last.is_some() {
            break last;
        }
        if deep && stat.omap_count as u64 > cx.settings.scrub.large_omap_keys {
            large_omaps.push((object.clone(), stat.omap_count));
        }
        last = Some(object);
        if is_full {
            break last;
        }
    };
    Ok(Plan { look: look(upto.as_deref().unwrap_or(&end), Place::default()), large_omaps })
}
