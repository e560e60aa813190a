//! Pulls: this OSD requests a whole object, which its [`Receiver`](crate::recovery::Receiver) then
//! stores.

use crate::context::exchange::{Event, Exchange};
use crate::context::transfers::{Pull, Trust};
use crate::context::{PgContext, PgTask};
use messenger::messages::peer::{Body, DECLINED};
use types::{HObject, OsdId};

/// Pulls an object that this peering primary is missing, until it has arrived.
pub fn start(cx: &mut PgContext<'_>, from: OsdId, object: HObject, base: Option<u64>) {
    cx.spawn(async move |task| {
        let exchange = begin(&task, &object, from, Trust::Any).await;
        loop {
            task.send(from, Body::Pull { object: object.clone(), base }).await;
            exchange.expect(from);
            match exchange.next().await {
                Event::Complete => return,
                Event::Reply(..) => task.await_timeout(from).await,
                Event::Repeat(_) | Event::Silent(_) => {}
            }
        }
    });
}

/// Replaces the local object by the copy of the first of `sources` that sends it. The primary must
/// have the object's lock. Returns whether the object is complete.
pub async fn replace(task: &PgTask, object: &HObject, sources: &[OsdId], trust: Trust) -> bool {
    let own = object.clone();
    let was_dirty = task.with(move |cx| cx.update(|pg, fx| pg.local.begin_repair(&own, fx))).await;

    let (mut source, mut last) = (None, None);
    for &from in sources {
        let exchange = last.insert(begin(task, object, from, trust).await);
        exchange.expect(from);
        let event = loop {
            task.send(from, Body::Pull { object: object.clone(), base: None }).await;
            match exchange.next().await {
                Event::Repeat(_) => {}
                event => break event,
            }
        };
        if let Event::Complete = event {
            source = Some(from);
            break;
        }
    }

    let (object, last) = (object.clone(), last.map(|exchange| exchange.id()));
    task.with(move |cx| {
        // A later order for the same object has taken over.
        let pulls = &mut cx.pg.transfers_mut().pulls;
        if pulls.get(&object).is_some_and(|pull| Some(pull.exchange) != last) {
            return false;
        }
        pulls.remove(&object);

        let is_untouched = !was_dirty && !cx.pg.replaced().contains(&object);
        if source.is_some() || is_untouched {
            cx.update(|pg, fx| pg.local.on_repaired(&object, fx));
        }
        let pg = cx.pg.id();
        cx.alarm(match source {
            Some(osd) => format!("pg {pg}: {object} is replaced by the copy of osd.{osd}"),
            None => format!("pg {pg}: no other replica has sent {object}"),
        });
        source.is_some()
    })
    .await
}

/// Lets the receiver take the object from `from`. The exchange's only reply is a refusal.
async fn begin(task: &PgTask, object: &HObject, from: OsdId, trust: Trust) -> Exchange {
    let own = object.clone();
    let exchange = task.exchange(move |osd, body| {
        osd == from && matches!(body, Body::Have { object, seq: DECLINED } if *object == own)
    });
    let (object, pull) = (object.clone(), Pull { from, trust, exchange: exchange.id() });
    task.with(move |cx| cx.pg.transfers_mut().pulls.insert(object, pull)).await;
    exchange
}
