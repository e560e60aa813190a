//! Issues the receipts that spare the next interval a survey of the whole PG. docs/design/0015-erasure-coding.md#receipts
//!
//! A [`Receipt`] says that a position needs no survey as of one version of the log, except at its *pending* hashes. So a new
//! primary surveys those, and the hashes that the log names after that version.
//!
//! A position that was away has an old receipt, and the log may not reach back to it. So the pending hashes also include all
//! that were written since the *base*, which is the last receipt that all k+m positions have stored.

use super::page::Scope;
use super::pressure::Pressure;
use super::primary::Primary;
use super::receipts::NOTES_MAX;
use crate::context::PgSlot;
use crate::context::task::join;
use crate::pg::log::{ENTRIES_KEPT, PgLog};
use crate::scheduler::Class;
use messenger::messages::peer::chunks::{Receipt, Reply, Request, Tag};
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;
use types::bound::Bound;
use types::{Instant, OsdId};

/// The most hashes that are remembered as written since the base, and the most objects and stripes that may wait for a
/// fold or for removal. With more there is no receipt.
const PENDING_MAX: Bound = Bound { name: "osd.erasure_pending_hashes", value: 16384, least: 2 };

/// A PG that is written gets a receipt after this many entries or new stripes, well before the log or the notes forget any.
const RENEWAL_ENTRIES: u64 = ENTRIES_KEPT as u64 / 2;

/// It also gets one after a short pause if that spares a survey this many hashes, and after a long pause if it spares any. So
/// occasional writes do not each cause k+m more.
const SPARED_MIN: u64 = 64;
const PAUSE_SHORT: Duration = Duration::from_secs(1);
const PAUSE_LONG: Duration = Duration::from_secs(60);

/// A recall is repeated for this long, because the session with an OSD that has just booted may fail once.
const RECALL_PATIENCE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Ledger {
    /// The positions whose OSDs store receipts.
    keepers: Vec<(u8, OsdId)>,
    /// Without it no receipt is issued until the PG is surveyed.
    history: Option<History>,
    /// A survey has left nothing to do, and none has become necessary since.
    is_surveyed: bool,
    /// No keeper has a receipt.
    is_revoked: bool,
    /// The head of the log and the number of pending hashes at the last receipt, unless a new one is due.
    issued: Option<(u64, usize)>,
    new_stripes: usize,
    /// The head of the log, and since when it has been that.
    head: (u64, Instant),
}

/// What has happened since the base.
#[derive(Debug, PartialEq, Eq)]
struct History {
    base: Tag,
    /// Objects that are ripe only under a higher pressure may be missing.
    pressure: u8,
    /// Reversed hashes, ascending: those that were written up to `version`, and those that earlier receipts left pending.
    hashes: Vec<u32>,
    version: u64,
}

impl History {
    fn starting_at(base: Tag, version: u64, pressure: Pressure) -> Self {
        Self { base, pressure: pressure as u8, hashes: Vec::new(), version }
    }

    /// The history that the receipts of all present positions continue, if they do.
    fn of(
        receipts: &[(u8, Receipt)],
        (log, range): (&PgLog, &RangeInclusive<u32>),
        pressure: Pressure,
    ) -> Option<Self> {
        let (_, newest) = receipts.iter().max_by_key(|(_, receipt)| receipt.tag)?;
        let is_covered = |(position, receipt): &(u8, Receipt)| {
            let is_ours = receipt.position == *position && receipt.last_hash == *range.end();
            is_ours && receipt.tag >= newest.base
        };
        let is_valid = receipts.iter().all(is_covered)
            && log.contains(newest.version)
            && pressure as u8 <= newest.pressure;
        let hashes = receipts.iter().flat_map(|(_, receipt)| &receipt.pending).copied().collect();
        let Receipt { base, pressure, version, .. } = *newest;
        is_valid
            .then_some(Self { base, pressure, hashes, version: version.version })?
            .follow(log, range)
    }

    /// Adds what the log has after `version`. Returns `None` if it has forgotten some of that, or if it is too much.
    fn follow(mut self, log: &PgLog, range: &RangeInclusive<u32>) -> Option<Self> {
        let is_known = log.tail().version <= self.version;
        self.hashes.extend(log.after(self.version).map(|entry| entry.object().hash_reversed()));
        self.hashes.retain(|hash| range.contains(hash));
        self.hashes.sort();
        self.hashes.dedup();
        self.version = log.head().version;
        (is_known && !PENDING_MAX.is_exceeded_by(self.hashes.len())).then_some(self)
    }
}

impl Ledger {
    pub fn on_new_stripe(&mut self) {
        self.new_stripes += 1;
    }

    /// Takes the result of a survey, or false when one becomes necessary.
    pub fn set_surveyed(&mut self, is_surveyed: bool) {
        self.is_surveyed = is_surveyed;
        self.issued.take_if(|_| is_surveyed);
    }

    /// `unfinished` is the number of objects and stripes that wait for a fold or for removal.
    fn is_due(&mut self, (head, now): (u64, Instant), unfinished: usize) -> bool {
        if head != self.head.0 {
            self.head = (head, now);
        }
        let Some((version, pending)) = self.issued else { return true };
        let needed = unfinished + self.history.as_ref().map_or(0, |history| history.hashes.len());
        let spared = head - version + pending.saturating_sub(needed) as u64;
        let pause = if spared >= SPARED_MIN { PAUSE_SHORT } else { PAUSE_LONG };
        head - version >= RENEWAL_ENTRIES
            || self.new_stripes >= NOTES_MAX.get() / 4
            || spared > 0 && now.since(self.head.1) >= pause
    }
}

/// Asks the positions for their receipts at the start of the interval, and returns what has to be surveyed.
pub async fn recall(primary: &Rc<Primary>) -> Scope {
    let patience = primary.io.now() + RECALL_PATIENCE;
    let ask = async |(position, osd)| loop {
        match primary.request(osd, Request::Recall { since: primary.since }).await {
            Reply::Recalled(receipt) => return Some(((position, osd), receipt)),
            Reply::Failed if primary.io.now() < patience => {
                primary.io.sleep(RECALL_PATIENCE / 8).await
            }
            _ => return None,
        }
    };
    let replies = join(primary.present().map(ask), usize::MAX).await;
    primary.ledger.borrow_mut().keepers = replies.iter().flatten().map(|(at, _)| *at).collect();
    let receipts: Option<Vec<_>> = replies
        .into_iter()
        .map(|reply| reply.and_then(|((position, _), receipt)| Some((position, *receipt?))))
        .collect();
    let Some(receipts) = receipts.filter(|_| primary.moves.positions() == 0) else {
        return Scope::Whole;
    };
    let resume = primary.wait_for(move |primary, cx| {
        let Some(slot) = primary.slot(cx) else { return Ok(None) };
        let history = History::of(&receipts, (slot.log(), &primary.hashes), primary.pressure.get());
        let scope = history.as_ref().map(|history| Scope::Pending(history.hashes[..].into()));
        primary.ledger.borrow_mut().history = history;
        Ok(Some(scope.unwrap_or(Scope::Whole)))
    });
    resume.await.unwrap_or(Scope::Whole)
}

/// A survey has found what the receipts may not mention. Returns whether they have been removed.
pub async fn revoke(primary: &Primary) -> bool {
    let keepers = {
        let ledger = &mut *primary.ledger.borrow_mut();
        (ledger.history, ledger.is_surveyed) = (None, false);
        if ledger.is_revoked { Vec::new() } else { ledger.keepers.clone() }
    };
    let tag = primary.new_tag();
    let revoke = |(_, osd)| primary.request(osd, Request::Revoke { tag });
    let replies = join(keepers.into_iter().map(revoke), usize::MAX).await;
    let is_revoked = replies.iter().all(|reply| *reply == Reply::Done);
    primary.ledger.borrow_mut().is_revoked = is_revoked;
    is_revoked
}

fn is_due(primary: &Primary, slot: &PgSlot, now: Instant) -> bool {
    let (policy, garbage) = (primary.policy.borrow(), primary.garbage.borrow());
    let unfinished = policy.unfinished_count().saturating_add(garbage.unfinished_count());
    let mut ledger = primary.ledger.borrow_mut();
    // An empty log does not tell a new PG from one that has lost its log.
    slot.complete() > 0
        && (ledger.history.is_some() || ledger.is_surveyed)
        && ledger.keepers.len() == primary.present().count()
        && primary.moves.positions() == 0
        && primary.serves(slot)
        && !PENDING_MAX.is_exceeded_by(unfinished)
        && ledger.is_due((slot.log().head().version, now), unfinished)
}

/// Has a receipt that is due issued in a turn of its own, because those of all PGs may be due at once.
pub fn on_tick(primary: &Rc<Primary>, slot: &PgSlot, now: Instant) {
    if is_due(primary, slot, now) {
        let owner = primary.clone();
        primary.spawn(async move {
            let (io, pg) = (owner.io.clone(), owner.pg);
            io.take_turn(Class::Recovery, 0).await;
            io.with(move |cx| cx.with_pg(pg, |cx| renew(&owner, cx.pg, cx.now.mono))).await;
        });
    }
}

/// Issues a receipt if one is due. Nothing waits for it, not even the next one: an OSD that has died replies to none.
pub fn renew(primary: &Rc<Primary>, slot: &PgSlot, now: Instant) {
    if !is_due(primary, slot, now) {
        return;
    }
    let (ledger, log) = (&mut *primary.ledger.borrow_mut(), slot.log());
    let (policy, garbage) = (primary.policy.borrow(), primary.garbage.borrow());
    let (tag, pressure) = (primary.new_tag(), primary.pressure.get());
    let version = log.get(slot.complete()).map_or(log.tail(), |entry| entry.version);
    let follow = |history: History| history.follow(log, &primary.hashes);
    let restart =
        || ledger.is_surveyed.then(|| History::starting_at(tag, version.version, pressure));
    ledger.history = ledger.history.take().and_then(follow).or_else(|| restart().and_then(follow));
    let Some(history) = &ledger.history else { return };
    let mut pending = history.hashes.clone();
    pending.extend(policy.unfinished_hashes().chain(garbage.unfinished_hashes()));
    pending.sort();
    pending.dedup();
    (ledger.issued, ledger.new_stripes) = (Some((log.head().version, pending.len())), 0);
    ledger.is_revoked = false;
    let (base, pressure, last_hash) = (history.base, history.pressure, *primary.hashes.end());
    let receipt = Receipt { tag, version, base, pressure, position: 0, last_hash, pending };
    primary.spawn(deliver(primary.clone(), receipt));
}

/// Has every position store a receipt, and then makes that the base.
async fn deliver(primary: Rc<Primary>, receipt: Receipt) {
    let keep = |(position, osd)| {
        primary.request(osd, Request::Keep(Box::new(Receipt { position, ..receipt.clone() })))
    };
    let replies = join(primary.present().map(keep), usize::MAX).await;
    let ledger = &mut *primary.ledger.borrow_mut();
    let is_everywhere = primary.holes() == 0 && replies.iter().all(|reply| *reply == Reply::Done);
    if is_everywhere
        && ledger.is_surveyed
        && let Some(history) = ledger.history.as_mut().filter(|history| history.base <= receipt.tag)
    {
        *history =
            History::starting_at(receipt.tag, receipt.version.version, primary.pressure.get());
        ledger.issued.take_if(|_| history.pressure > receipt.pressure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg::log::{Entry, EntryFields, EntryKind};
    use types::{EVersion, Epoch, HObject, PoolId, ReqId};

    const RANGE: RangeInclusive<u32> = 0..=999;

    fn version(version: u64) -> EVersion {
        EVersion { epoch: 3, version }
    }

    fn tag(number: u64) -> Tag {
        Tag { epoch: Epoch(3), number }
    }

    /// The versions 11 to 13, each of which writes an object whose reversed hash is that number.
    fn log() -> PgLog {
        let mut log = PgLog::new(version(10));
        for number in 11..=13u32 {
            log.append(Entry::new(&EntryFields {
                kind: EntryKind::Modify,
                version: version(number.into()),
                prior: EVersion::default(),
                user_version: 0,
                result: 0,
                reqid: ReqId::default(),
                object: &HObject::lower_bound(PoolId(1), number.reverse_bits()),
                outcomes: Vec::new(),
            }));
        }
        log
    }

    /// Position 1 has been away since a version that the log has forgotten.
    fn pending_after(change: impl Fn(&mut Receipt, &mut Receipt)) -> Option<Vec<u32>> {
        let receipt = |position, number, pending| Receipt {
            tag: tag(number),
            version: version(number),
            base: tag(5),
            pressure: Pressure::NearFull as u8,
            position,
            last_hash: *RANGE.end(),
            pending,
        };
        let (mut new, mut old) = (receipt(0, 11, vec![7, 11]), receipt(1, 5, vec![2]));
        change(&mut new, &mut old);
        let history = History::of(&[(0, new), (1, old)], (&log(), &RANGE), Pressure::NearFull);
        history.map(|history| history.hashes)
    }

    #[test]
    fn the_hashes_of_all_receipts_and_of_the_later_log_are_pending() {
        assert_eq!(pending_after(|_, _| {}), Some(vec![2, 7, 11, 12, 13]));
    }

    #[test]
    fn any_doubt_about_a_receipt_has_the_whole_pg_surveyed() {
        assert_eq!(pending_after(|_, old| old.tag = tag(4)), None, "older than the base");
        assert_eq!(pending_after(|_, old| old.position = 2), None, "of another position");
        assert_eq!(pending_after(|_, old| old.last_hash = 1999), None, "from before a split");
        assert_eq!(pending_after(|new, _| new.version = version(9)), None, "beyond the log");
        assert_eq!(pending_after(|new, _| new.version.epoch = 2), None, "of another log");
        assert_eq!(pending_after(|new, _| new.pressure = 0), None, "more objects may be ripe");
    }

    #[test]
    fn occasional_writes_get_one_receipt_a_minute() {
        let mut ledger = Ledger { issued: Some((100, 0)), ..Ledger::default() };
        let mut is_due =
            |head, seconds| ledger.is_due((head, Instant::ZERO + Duration::from_secs(seconds)), 0);
        assert!(!is_due(100, 0) && !is_due(100, 100));
        assert!(!is_due(101, 100) && !is_due(101, 159) && is_due(101, 160));
        assert!(is_due(100 + RENEWAL_ENTRIES, 160));
    }
}
