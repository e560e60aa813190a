//! Asks the other copies of a PG for parts of an object, one copy after the other.
//!
//! Any copy may supply a block whose hash is the local one's, even an outdated copy or a stray. Any
//! other part must come from a copy that vouches for the same version of the object.

use super::BLOCK;
use super::Contents;
use crate::context::exchange::{Event, Exchange};
use crate::context::faults::{Bad, Outlook, hash_of};
use crate::context::{PgContext, PgTask};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::ops::own_xattrs;
use crate::pg::MapView;
use bytes::Bytes;
use messenger::messages::peer::{Body, Chunk, DECLINED, Excerpt, Part, Wanted};
use seastore::{ReadError, ValueKind};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::{Decode, HObject, OsdId};

/// The result of one round of requests.
pub struct Fetched {
    pub contents: Contents,
    /// The parts that have to be rewritten, each with the OSD that has sent it.
    pub sources: BTreeMap<Part, Option<OsdId>>,
    /// What the other copies may yet deliver.
    pub outlook: Outlook,
}

/// The requests for the parts of one object. A reply may come rounds later.
pub struct Fetch {
    task: PgTask,
    object: HObject,
    exchange: Exchange,
    /// The info in the first chunk of each push of release 0.6.0.
    pushed_infos: BTreeMap<OsdId, Bytes>,
}

impl Fetch {
    pub fn new(task: &PgTask, object: &HObject) -> Self {
        let (own, number) = (object.clone(), Rc::new(Cell::new(0)));
        let awaited = number.clone();
        let exchange = task.exchange(move |_, body| match body {
            Body::Excerpt { excerpt, .. } => excerpt.number == awaited.get(),
            Body::Push { object, .. } | Body::Have { object, seq: DECLINED } => *object == own,
            _ => false,
        });
        number.set(exchange.id().number);
        Self { task: task.clone(), object: object.clone(), exchange, pushed_infos: BTreeMap::new() }
    }

    /// Asks each copy once, and removes from `bad` what has arrived. `info` is the local object's.
    pub async fn run(&mut self, info: &Bytes, bad: &mut Vec<Bad>) -> Fetched {
        let (object, wanted) = (self.object.clone(), bad.clone());
        let begin = move |cx: &mut PgContext<'_>| {
            (remembered(cx, &object, wanted), sources(cx), BTreeSet::from_iter(cx.pg.others()))
        };
        let (mut fetched, sources, acting) = self.task.with(begin).await;
        bad.retain(|bad| !fetched.contents.contains_key(&bad.part));

        // A block without the right hash is taken only if no later copy has a better one.
        let mut proven = BTreeSet::new();
        for osd in sources {
            let parts =
                bad.iter().map(|bad| bad.part.clone()).filter(|part| !proven.contains(part));
            let parts = Vec::from_iter(parts);
            if parts.is_empty() {
                break;
            }

            let (excerpts, mut outlook) = self.ask(osd, parts).await;
            if outlook == Outlook::Unanswered && !acting.contains(&osd) {
                // Only the acting set is waited for. A stray that is still there reports again.
                outlook = Outlook::MayPass;
                self.task.with(move |cx| cx.pg.transfers_mut().forget_holder(osd)).await;
            }
            fetched.outlook = fetched.outlook.max(outlook);

            for (from, excerpt) in excerpts {
                let is_acting = acting.contains(&from);
                let is_vouched = excerpt.info.is_some_and(|theirs| {
                    theirs == info || is_acting && stands_in_for(&theirs, info)
                });
                if is_acting && !is_vouched && !excerpt.parts.is_empty() {
                    // The fetch may have overtaken a write.
                    fetched.outlook = fetched.outlook.max(Outlook::MayPass);
                }
                for (part, data) in excerpt.parts {
                    let Some(bad) = bad.iter().find(|bad| bad.part == part) else { continue };
                    let is_proven = is_proven(bad, data.as_deref(), is_vouched);
                    if is_proven || is_vouched && !fetched.contents.contains_key(&part) {
                        proven.extend(is_proven.then(|| part.clone()));
                        fetched.sources.insert(part.clone(), Some(from));
                        fetched.contents.insert(part, data);
                    }
                }
            }
        }

        bad.retain(|bad| !fetched.contents.contains_key(&bad.part));
        fetched
    }

    /// Waits one timeout for the reply of `osd`. Also returns the late replies of other OSDs.
    pub async fn ask(&mut self, osd: OsdId, parts: Vec<Part>) -> (Vec<(OsdId, Excerpt)>, Outlook) {
        let wanted = Wanted { number: self.exchange.id().number, parts };
        let body = Body::Fetch { object: self.object.clone(), wanted: Box::new(wanted.clone()) };
        self.task.send(osd, body).await;
        self.exchange.expect(osd);

        let mut excerpts = Vec::new();
        loop {
            let (from, excerpt, is_last) = match self.exchange.next().await {
                Event::Reply(from, Body::Excerpt { excerpt, .. }) => (from, *excerpt, true),
                Event::Reply(from, Body::Push { seq, chunk, .. }) => {
                    let is_last = chunk.last;
                    (from, self.on_chunk(from, seq, *chunk, &wanted).await, is_last)
                }
                Event::Reply(from, _) => (from, Excerpt::default(), true),
                Event::Repeat(from) if from == osd => return (excerpts, Outlook::Unanswered),
                Event::Silent(from) if from == osd => return (excerpts, Outlook::MayPass),
                Event::Repeat(_) | Event::Silent(_) | Event::Complete => continue,
            };

            let outlook = if excerpt.may_pass { Outlook::MayPass } else { Outlook::Final };
            excerpts.push((from, excerpt));
            if from == osd && is_last {
                return (excerpts, outlook);
            }
        }
    }

    /// Takes the wanted parts from the whole push with which release 0.6.0 answers a fetch.
    async fn on_chunk(&mut self, from: OsdId, seq: u64, chunk: Chunk, wanted: &Wanted) -> Excerpt {
        let object = self.object.clone();
        let is_active = self.task.with(move |cx| {
            cx.send(from, Body::PushAck { object, seq, begun: false });
            cx.pg.is_active() && cx.pg.mapping().contains(from)
        });
        let is_active = is_active.await;
        if !chunk.last {
            self.exchange.expect(from);
        }
        if chunk.first {
            self.pushed_infos.remove(&from);
            let info = value_in(&chunk.xattrs, INFO_XATTR).filter(|_| is_active);
            self.pushed_infos.extend(info.map(|info| (from, info)));
        }

        let part_in = |part: &Part| match part {
            Part::Block(offset) => {
                let start = usize::try_from(offset.checked_sub(chunk.offset)?).ok()?;
                let end = chunk.data.len().min(start.saturating_add(BLOCK as usize));
                (start < end && chunk.parts.is_empty()).then(|| chunk.data.slice(start..end))
            }
            Part::Value { kind, name } => match super::key_of(*kind, name).kind {
                ValueKind::Xattr => value_in(&chunk.xattrs, name)
                    .filter(|value| own_xattrs::check(&self.object, name, value).is_ok()),
                ValueKind::OmapValue => value_in(&chunk.omap, name),
                ValueKind::OmapHeader => Some(chunk.omap_header.clone()).filter(|h| !h.is_empty()),
            },
        };
        let parts =
            wanted.parts.iter().filter_map(|part| Some((part.clone(), Some(part_in(part)?))));
        let info = self.pushed_infos.get(&from).cloned();
        Excerpt { number: wanted.number, info, parts: parts.collect(), may_pass: true }
    }
}

fn value_in(pairs: &[(Bytes, Bytes)], name: &[u8]) -> Option<Bytes> {
    pairs.iter().find(|(other, _)| other == name).map(|(_, value)| value.clone())
}

/// The blocks that an earlier repair has fetched. Only those with wrong contents are rewritten
/// again.
fn remembered(cx: &PgContext<'_>, object: &HObject, wanted: Vec<Bad>) -> Fetched {
    let mapping = cx.pg.mapping();
    let is_copy_away = mapping.up.len().max(mapping.acting.len()) < mapping.size as usize;
    let outlook = if is_copy_away { Outlook::MayPass } else { Outlook::Final };
    let mut fetched = Fetched { contents: Contents::new(), sources: BTreeMap::new(), outlook };
    for bad in wanted {
        let Some(data) = cx.store.faults.rewritten(object, &bad) else { continue };
        if matches!(bad.error, ReadError::Corrupt(_)) {
            fetched.sources.insert(bad.part.clone(), None);
        }
        fetched.contents.insert(bad.part, Some(data));
    }
    fetched
}

/// The OSDs that may have a copy of the PG: the acting set, the recovery targets, and strays.
fn sources(cx: &PgContext<'_>) -> Vec<OsdId> {
    let mapping = cx.pg.mapping();
    let members = mapping.acting.iter().chain(&mapping.up).map(|member| member.osd);
    let mut seen = BTreeSet::from([cx.me]);
    let all = members.chain(cx.pg.transfers().holders());
    // Only a primary can take the whole push with which release 0.6.0 answers.
    let may_ask = cx.pg.is_primary() || cx.view.map.all_run_this_release();
    all.filter(|osd| may_ask && cx.view.is_up(*osd) && seen.insert(*osd)).collect()
}

/// A replica has acknowledged every write, so its info stands in for one that cannot be decoded.
fn stands_in_for(theirs: &[u8], ours: &[u8]) -> bool {
    let is_valid = |info| ObjectInfo::from_slice(info).is_ok();
    !ours.is_empty() && !is_valid(ours) && is_valid(theirs)
}

/// Whether no other copy could have better contents for `bad`.
fn is_proven(bad: &Bad, data: Option<&[u8]>, is_vouched: bool) -> bool {
    match bad.part {
        Part::Block(_) => data.is_some_and(|data| bad.error.checksum() == Some(hash_of(data))),
        Part::Value { .. } => is_vouched,
    }
}
