//! Listings: a listing names each object that exists throughout it once, and none that is absent throughout it, also
//! while PGs split and merge.
//!
//! One client creates and removes objects, some of which live on in a snapshot. Another lists them in short pages, and
//! compares each page with the objects between its two cursors.

use super::client::Client;
use super::host::Host;
use super::{Checked, Launcher};
use futures_util::future::try_join_all;
use messenger::messages::Op;
use objecter::{Completion, Failure, OpSpec, Page, Request};
use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use types::{HObject, Instant, ObjectLocator, PoolId, SnapContext, SnapId};

const NAMESPACE: &str = "listings";
const OBJECTS: usize = 32;
const REST: Duration = Duration::from_millis(400);

#[derive(Default)]
struct Object {
    name: String,
    exists: Cell<bool>,
    /// When its last change was acknowledged, or [`Instant::NEVER`] while one is in flight.
    settled_at: Cell<Instant>,
}

pub fn start(launcher: &mut Launcher<'_>) {
    let object = |number| Object { name: format!("listed{number}"), ..Object::default() };
    let objects: Rc<[Object]> = (0..OBJECTS).map(object).collect();
    let listed = objects.clone();
    launcher.spawn("creator", async move |host| run_creator(host, &objects).await);
    launcher.spawn("lister", async move |host| run_lister(host, &listed).await);
}

async fn run_creator(host: &Host, objects: &[Object]) -> Checked {
    let client = Client::connect(host, NAMESPACE).await?;
    host.waits_for("a creation or a removal");
    let first = objects.iter().step_by(2);
    try_join_all(first.map(|object| toggle(&client, object, SnapContext::default()))).await?;
    let seq = client.create_snapshot().await?;
    while host.has_time() {
        let snapc = SnapContext { seq, snaps: vec![seq] };
        toggle(&client, &objects[host.index(OBJECTS)], snapc).await?;
        client.rest(2 * REST).await;
    }
    Ok(())
}

/// Removes the object if it exists, and otherwise creates it.
async fn toggle(client: &Client<'_>, object: &Object, snapc: SnapContext) -> Checked {
    let op = if object.exists.get() { Op::delete() } else { Op::create(true) };
    object.settled_at.set(Instant::NEVER);
    client.submit(OpSpec { snapc, ..client.pool.spec(&object.name, vec![op]) }).await?;
    object.exists.set(!object.exists.get());
    object.settled_at.set(client.host.now());
    Ok(())
}

async fn run_lister(host: &Host, objects: &[Object]) -> Checked {
    let client = Client::connect(host, NAMESPACE).await?;
    host.waits_for("a page");
    let (pool, mut cursor) = (client.pool.id, HObject::min());
    while host.has_time() {
        if host.once_in(8) {
            // The PG may split or merge before the request arrives.
            client.stall(3 * REST);
        }
        let (began, count) = (host.now(), host.within(1..4));
        let request =
            Request::List { pool, nspace: NAMESPACE.into(), cursor: cursor.clone(), count };
        let Completion::List(page) = client.request(request).await? else {
            return Err(Failure::BadReply.into());
        };
        let range = cursor..page.next.clone().unwrap_or_else(HObject::max);
        check_page(&page, &range, pool, objects, began)?;
        cursor = page.next.unwrap_or_else(HObject::min);
        client.rest(REST).await;
    }
    Ok(())
}

fn check_page(
    page: &Page,
    range: &Range<HObject>,
    pool: PoolId,
    objects: &[Object],
    began: Instant,
) -> Checked {
    let Range { start, end } = range;
    ensure!(start <= end, "the cursor goes back from {start} to {end}");
    for entry in &page.entries {
        let is_known = objects.iter().any(|object| object.name == entry.name);
        ensure!(is_known && entry.nspace == NAMESPACE, "a page has the foreign {entry:?}");
    }
    for Object { name, exists, settled_at } in objects {
        let count = page.entries.iter().filter(|entry| entry.name == *name).count();
        let is_right = match range.contains(&position(pool, name)) {
            true if settled_at.get() < began => count == usize::from(exists.get()),
            true => count <= 1,
            false => count == 0,
        };
        ensure!(is_right, "the page from {start} to {end} has {name} {count} times");
    }
    Ok(())
}

/// The place of an object in the order of listings.
fn position(pool: PoolId, name: &str) -> HObject {
    HObject {
        pool,
        hash: ObjectLocator::new(pool, NAMESPACE).hash_of(name),
        nspace: NAMESPACE.into(),
        key: String::new(),
        name: name.into(),
        snap: SnapId::HEAD,
        max: false,
    }
}
