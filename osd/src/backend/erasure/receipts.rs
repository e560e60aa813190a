//! The receipts that an OSD stores for its chunks. `ledger.rs` issues and uses them. docs/formats.md#receipts
//!
//! A receipt describes the store that it lies in, so it is wiped, replaced or restored together with the chunks. It stays
//! true because of these rules:
//!
//! * The transaction that stores a new stripe's chunk adds a *note* with its hash, because no log may ever name it.
//! * The transaction that releases a chunk removes the receipt.
//! * All receipts are removed before the store drops a lost page.
//! * A receipt is ignored if another process has booted from the store since, which may have been of an earlier release.

use super::holder::position_of;
use crate::context::task::Io;
use crate::context::{Context, OnDurable};
use crate::map::last_boot;
use crate::scheduler::Class;
use bytes::Bytes;
use maps::OsdMap;
use messenger::messages::peer::chunks::{Purpose, Receipt, Request, Tag};
use seastore::{Miss, ObjectName, TxnOp};
use std::cell::RefCell;
use std::collections::BTreeMap;
use types::bound::Bound;
use types::{Decode, Encode, Epoch, HObject, OsdId, PgId, PoolId, SnapId};

/// If a PG gets no receipt for this many chunks, its old one is removed, and so are its notes.
pub const NOTES_MAX: Bound = Bound { name: "osd.erasure_notes", value: 4096, least: 8 };

/// The byte after a PG in a key.
const RECEIPT: u8 = 0;
const NOTE: u8 = 1;
const END: u8 = 2;

#[derive(Debug, Default)]
pub struct Receipts {
    /// Until this process has booted: the epoch of the last map, and this OSD's last boot in it.
    last_seen: Option<(Epoch, Epoch)>,
    /// Afterwards: the boot of the previous process, if that is known, and otherwise the first one of this process.
    trusted_from: Option<Epoch>,
    pgs: BTreeMap<PgId, State>,
    /// The store has lost pages, and all receipts have been removed.
    is_wiped: bool,
}

#[derive(Debug, Default)]
struct State {
    /// Receipts are accepted only with later tags of the same interval. Its primary has recalled the old one, and no page
    /// was lost since.
    accepted_after: Option<Tag>,
    notes: usize,
}

fn object() -> ObjectName {
    HObject { pool: PoolId(-1), name: "receipts".into(), snap: SnapId(0), ..HObject::min() }.into()
}

fn key(pg: PgId, kind: u8) -> Bytes {
    [&pg.pool.0.to_be_bytes()[..], &pg.seed.to_be_bytes(), &[kind]].concat().into()
}

fn pg_of(key: &[u8]) -> Option<PgId> {
    let (pool, rest) = key.split_first_chunk()?;
    Some(PgId {
        pool: PoolId(i64::from_be_bytes(*pool)),
        seed: u32::from_be_bytes(*rest.first_chunk()?),
    })
}

fn note_key(pg: PgId, tag: Tag) -> Bytes {
    [&key(pg, NOTE)[..], &tag.epoch.0.to_be_bytes(), &tag.number.to_be_bytes()].concat().into()
}

fn set(key: Bytes, value: impl Encode) -> TxnOp {
    TxnOp::OmapSet { o: object(), pairs: vec![(key, value.to_vec().into())] }
}

/// Removes the receipt of a PG, and its notes.
fn remove(pg: PgId) -> TxnOp {
    TxnOp::OmapRemoveRange { o: object(), first: key(pg, RECEIPT), last: key(pg, END) }
}

impl Receipts {
    /// Takes the stored map, and each later one.
    pub fn on_map(&mut self, map: &OsdMap, me: OsdId, is_booted: bool) {
        let boot = last_boot(map, me);
        if !is_booted {
            self.last_seen = Some((map.epoch, boot));
        } else if self.trusted_from.is_none() {
            let previous = self.last_seen.filter(|(epoch, _)| epoch.next() == boot);
            self.trusted_from = Some(previous.map_or(boot, |(_, boot)| boot));
        }
        self.pgs.retain(|pg, _| map.pools.contains_key(&pg.pool));
    }

    /// Removes all receipts once the store has lost a page. Chunks below it cannot be read.
    pub fn on_tick(&mut self, cx: &mut Context<'_>) {
        let has_lost_pages = !cx.store.lost.is_empty();
        if !std::mem::replace(&mut self.is_wiped, has_lost_pages) && has_lost_pages {
            self.wipe(cx);
        }
    }

    fn wipe(&mut self, cx: &mut Context<'_>) {
        self.pgs.clear();
        cx.store.submit(vec![TxnOp::Remove { o: object() }].into(), OnDurable::Optional);
    }

    /// A primary recalls the receipt. Returns the first boot whose receipt is valid, or `None` if none is.
    pub fn on_recall(&mut self, cx: &Context<'_>, pg: PgId, since: Epoch) -> Option<Epoch> {
        let trusted_from = self.trusted_from.filter(|_| cx.store.lost.is_empty())?;
        let after = &mut self.pgs.entry(pg).or_default().accepted_after;
        *after = (*after).max(Some(Tag { epoch: since, number: 0 }));
        Some(trusted_from)
    }

    /// Whether a receipt with this tag may be stored. No earlier one may afterwards.
    pub fn accept(&mut self, pg: PgId, tag: Tag) -> bool {
        let after = self.pgs.get_mut(&pg).and_then(|state| state.accepted_after.as_mut());
        after
            .filter(|after| after.epoch == tag.epoch && **after < tag)
            .map(|after| *after = tag)
            .is_some()
    }

    /// The changes that belong in the transaction of a request.
    pub fn changes(&mut self, cx: &Context<'_>, pg: PgId, request: &Request) -> Vec<TxnOp> {
        match request {
            // The receipts may lie on a lost page, and chunks must not depend on that.
            _ if self.is_wiped => Vec::new(),
            Request::Put { chunk, purpose: Purpose::Write | Purpose::Fold, .. } => {
                let notes = &mut self.pgs.entry(pg).or_default().notes;
                *notes = if NOTES_MAX.is_reached_by(*notes + 1) { 0 } else { *notes + 1 };
                match notes {
                    0 => vec![remove(pg)],
                    _ => vec![set(note_key(pg, chunk.stripe.tag), chunk.stripe.reversed_hash)],
                }
            }
            Request::Keep(receipt) => {
                self.pgs.entry(pg).or_default().notes = 0;
                let (first, last) = (key(pg, NOTE), note_key(pg, receipt.tag));
                let value = (last_boot(&cx.view.map, cx.me), (**receipt).clone());
                vec![
                    set(key(pg, RECEIPT), value),
                    TxnOp::OmapRemoveRange { o: object(), first, last },
                ]
            }
            Request::Revoke { .. } | Request::Release { .. } => vec![remove(pg)],
            _ => Vec::new(),
        }
    }
}

/// The receipt of a PG with the hashes of its notes, if it was stored in the boot `trusted_from` or a later one.
pub async fn load(io: &Io, pg: PgId, trusted_from: Epoch) -> Option<Receipt> {
    let (after, noted) = (RefCell::new(None::<Vec<u8>>), RefCell::new(Vec::new()));
    let look = move |cx: &mut Context<'_>| {
        let start = after.borrow().clone();
        cx.store.omap_scan(&object(), start.as_deref(), &key(pg, NOTE), &mut |key, value| {
            noted.borrow_mut().push(u32::from_slice(value).ok());
            after.replace(Some(key.to_vec()));
            true
        })?;
        let stored = cx.store.omap_get(&object(), &key(pg, RECEIPT))?;
        let stored = stored.and_then(|bytes| <(Epoch, Receipt)>::from_slice(bytes).ok());
        Ok(stored.zip(noted.take().into_iter().collect::<Option<Vec<u32>>>()))
    };
    let ((boot, mut receipt), noted) = io.look_up(look).await.ok()??;
    receipt.pending.extend(noted);
    (boot >= trusted_from).then_some(receipt)
}

/// Removes what is stored for the PGs in which this OSD has no position.
pub async fn remove_unused(io: &Io) {
    let mut after = None;
    while let Ok(Some(pg)) = io.look_up(move |cx| remove_next_unused(cx, after)).await {
        after = Some(pg);
        io.take_turn(Class::Removal, 0).await;
    }
}

fn remove_next_unused(cx: &mut Context<'_>, after: Option<PgId>) -> Result<Option<PgId>, Miss> {
    let (after, mut next) = (after.map(|pg| key(pg, END)), None);
    cx.store.omap_scan_lengths(&object(), after.as_deref(), b"", &mut |key, _| {
        next = pg_of(key);
        false
    })?;
    let Some(pg) = next.filter(|_| cx.view.booted) else { return Ok(None) };
    let exists = cx.view.map.pool(pg.pool).is_some_and(|pool| pg.seed < pool.pg_num);
    if !exists || position_of(&cx.view.map, pg, cx.me).is_none() {
        cx.store.submit(vec![remove(pg)].into(), OnDurable::Optional);
    }
    Ok(Some(pg))
}
