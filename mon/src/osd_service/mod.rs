//! The OSDMap service: the current map, recent epochs for daemons and clients that lag, and the edits for the next epoch.
//!
//! Handlers edit a copy ([`OsdService::edit`]); a [`Draft`] turns what differs into one
//! Incremental for the next log entry; [`OsdService::apply`] takes it when it is committed. [`liveness`] marks OSDs
//! up and down, `lent` and `holds` set `pg_temp`, [`upmaps`] drops invalid upmaps, [`pg_num`] and [`merges`] change PG counts,
//! and [`snaps`] has snapshots.

pub mod cores;
mod diff;
mod draft;
pub mod erasure;
mod failure_reports;
pub mod fences;
mod group_flags;
mod history;
mod holds;
mod lent;
mod link;
pub mod liveness;
pub mod merges;
pub(crate) mod migrate;
pub mod pg_num;
pub mod placements;
pub mod room_rules;
pub mod snaps;
mod subtree;
pub mod swap;
pub mod upmaps;

use crate::budget::{Budget, Job};
use crate::kv::{self, KvMap};
use bytes::Bytes;
use crush::CrushMap;
use history::{FULLS, History, INCREMENTALS, epoch_of};
use maps::stretch::Rooms;
use maps::{Incremental, MapStamp, OsdMap};
use messenger::Message;
use messenger::messages::{OsdMapUpdate, TypedMessage};
use placements::{Placements, Placer};
use serde_json::Value;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use swap::Swaps;
use types::bound::Bound;
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::{DecodeError, Epoch, OsdId, PgId, PoolId, UTime};

pub use draft::Draft;
pub(crate) use group_flags::{Transition, is_forbidden};
pub use liveness::{Boot, BootRefused, Liveness};

/// Maps in one message.
const MAPS_PER_MESSAGE: Bound = Bound { name: "mon.maps_per_message", value: 40, least: 1 };
/// The time of an edit of the CRUSH map, for each of its items.
const CRUSH_EDIT_PER_ITEM: Duration = Duration::from_nanos(500);

pub struct OsdService {
    map: Rc<OsdMap>,
    crush: Rc<CrushMap>,
    placements: Placements,
    /// [`OsdService::place_all_pgs`] has not finished.
    is_placing: Cell<bool>,
    /// `map` as it is encoded, once it is asked for.
    full: OnceCell<Bytes>,
    /// What the last proposal makes, so that it is not made again when it is committed.
    proposed: Option<Proposed>,
    /// What the last follower got, and from where on: there may be thousands, and most lack the same.
    sent: Option<(Epoch, Vec<Message>)>,
    pub history: History,
    edited: Option<Edited>,
    /// What each OSD said of itself at boot.
    metadata: BTreeMap<u32, Rc<Value>>,
    staged_metadata: BTreeMap<u32, Option<Value>>,
    pub liveness: Liveness,
    joins: lent::Joins,
    holds: holds::Holds,
    upmaps: upmaps::Upmaps,
    swaps: Swaps,
    /// See [`OsdService::pgs_against_rule`].
    against_rule: OnceCell<Vec<(PgId, Vec<i32>)>>,
    /// Those of the committed map, once they are asked for.
    rooms: OnceCell<Rooms>,
    unstretched_pools: OnceCell<BTreeMap<PoolId, String>>,
    pub link: link::Link,
    purged: snaps::Purged,
}

pub type Drafting = Job<Result<Draft, OsdStoreError>>;

struct Proposed {
    incremental: Vec<u8>,
    map: OsdMap,
    full: Bytes,
    placements: Placements,
}

struct Edited {
    map: OsdMap,
    crush: CrushMap,
    swaps: Swaps,
    /// The incremental carries the CRUSH map even if that is unchanged.
    renews_crush: bool,
    placements: RefCell<Placements>,
}

/// Why a stored or committed map cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OsdStoreError {
    /// The store holds no OSDMap: `mkfs` did not run or did not finish.
    #[error("the store holds no OSDMap")]
    NoMap,
    #[error("stored OSDMap: {0}")]
    Decode(DecodeError),
    /// This epoch's incremental is missing or does not fit the map before it.
    #[error("the OSDMap of epoch {epoch} cannot be made")]
    Broken { epoch: Epoch },
}
impl From<DecodeError> for OsdStoreError {
    fn from(e: DecodeError) -> Self {
        Self::Decode(e)
    }
}

impl OsdService {
    pub fn load(store: &KvMap, budget: &Budget) -> Result<Self, OsdStoreError> {
        let history = History::load(store);
        let (_, newest) = history.checkpoints.last_key_value().ok_or(OsdStoreError::NoMap)?;
        let mut map = OsdMap::decode(newest)?;
        while let Some(bytes) = history.incrementals.get(&map.epoch.next()) {
            advance(&mut map, bytes)?;
        }
        let metadata = kv::scan(store, "osdmeta")
            .filter_map(|(name, v)| {
                Some((name.parse().ok()?, Rc::new(serde_json::from_slice(v).ok()?)))
            })
            .collect();
        let crush = Rc::new(CrushMap::from_slice(&map.crush_raw)?);
        let (placements, purged) = (Placements::new(budget, &map), snaps::Purged::load(store));
        Ok(Self::new(
            (Rc::new(map), crush),
            placements,
            history,
            metadata,
            purged,
            Swaps::load(store),
        ))
    }

    /// What [`OsdService::load`] would return, without decoding the store again.
    pub fn committed(&self) -> Self {
        let (maps, placements) = ((self.map.clone(), self.crush.clone()), self.placements.clone());
        Self::new(
            maps,
            placements,
            self.history.clone(),
            self.metadata.clone(),
            self.purged.committed(),
            self.swaps.clone(),
        )
    }

    fn new(
        (map, crush): (Rc<OsdMap>, Rc<CrushMap>),
        placements: Placements,
        history: History,
        metadata: BTreeMap<u32, Rc<Value>>,
        purged: snaps::Purged,
        swaps: Swaps,
    ) -> Self {
        Self {
            map,
            crush,
            placements,
            is_placing: Cell::new(false),
            full: OnceCell::new(),
            proposed: None,
            sent: None,
            history,
            edited: None,
            metadata,
            staged_metadata: BTreeMap::new(),
            liveness: Liveness::default(),
            joins: lent::Joins::default(),
            holds: holds::Holds::default(),
            upmaps: upmaps::Upmaps::default(),
            swaps,
            against_rule: OnceCell::new(),
            rooms: OnceCell::new(),
            unstretched_pools: OnceCell::new(),
            link: link::Link::default(),
            purged,
        }
    }

    /// The committed map.
    pub fn map(&self) -> &Rc<OsdMap> {
        &self.map
    }
    pub fn crush(&self) -> &Rc<CrushMap> {
        &self.crush
    }
    /// Whether the committed map may still have invalid upmaps, or swaps of 0.5.0.
    pub fn has_unchecked_upmaps(&self) -> bool {
        self.upmaps.has_backlog(&self.map)
    }
    /// Those of the committed map.
    pub fn swaps(&self) -> &Swaps {
        &self.swaps
    }
    pub fn epoch(&self) -> Epoch {
        self.map.epoch
    }
    /// The committed map, encoded.
    pub fn full(&self) -> &Bytes {
        self.full.get_or_init(|| self.map.encode().into())
    }
    /// The PGs that the committed map keeps on OSDs which their rule does not allow, each with those OSDs.
    pub fn pgs_against_rule(&self) -> &[(PgId, Vec<i32>)] {
        self.against_rule.get_or_init(|| upmaps::Rules::of(&self.map).broken_by_temps())
    }
    /// The rooms of the committed map.
    pub fn rooms(&self) -> &Rooms {
        self.rooms.get_or_init(|| Rooms::of(&self.map))
    }
    /// The pools of a stretched cluster that would not survive a room, each with the reason.
    pub fn unstretched_pools(&self) -> &BTreeMap<PoolId, String> {
        let find = || room_rules::faults(&self.map, self.rooms());
        self.unstretched_pools.get_or_init(find)
    }
    /// The oldest epoch from which a client can follow with incrementals alone.
    pub fn oldest(&self) -> Epoch {
        self.history.first_recent().unwrap_or(self.map.epoch)
    }
    /// The epoch that edits belong to.
    pub fn next_epoch(&self) -> Epoch {
        self.map.epoch.next()
    }

    /// The map as the edits of this turn leave it.
    pub fn view(&self) -> &OsdMap {
        self.edited.as_ref().map_or(&self.map, |e| &e.map)
    }
    /// The CRUSH map as the edits of this turn leave it.
    pub fn crush_view(&self) -> &CrushMap {
        self.edited.as_ref().map_or(&self.crush, |e| &e.crush)
    }

    /// The placements of the committed map.
    pub fn placements(&self) -> &Placements {
        &self.placements
    }
    /// [`OsdService::view`] with its placements.
    pub fn placer(&self) -> Placer<'_> {
        let Some(edited) = &self.edited else { return Placer::new(&self.map, &self.placements) };
        edited.placements.borrow_mut().follow(&edited.map);
        Placer::new(&edited.map, &edited.placements.borrow())
    }
    /// Whether CRUSH's results for all PGs of the committed map are known. If not, they are computed over the next turns.
    pub fn place_all_pgs(&self) -> bool {
        self.is_placing.set(!self.placements.fill(&self.map, usize::MAX));
        !self.is_placing.get()
    }
    pub fn continue_placing(&self) {
        if self.is_placing.get() {
            self.place_all_pgs();
        }
    }

    /// The copy that becomes the next epoch.
    pub fn edit(&mut self) -> &mut OsdMap {
        &mut self.edited().map
    }
    /// As [`OsdService::edit`], with the swaps of that map.
    pub fn edit_swaps(&mut self) -> (&mut Swaps, &mut OsdMap) {
        let Edited { swaps, map, .. } = self.edited();
        (swaps, map)
    }
    /// The copy of the CRUSH map that becomes the next epoch's.
    pub fn edit_crush(&mut self) -> &mut CrushMap {
        self.placements.budget().charge(CRUSH_EDIT_PER_ITEM, self.crush_view().names.len());
        &mut self.edited().crush
    }
    /// Gives the CRUSH map a new version in the next epoch, even if it is unchanged.
    pub fn renew_crush(&mut self) {
        self.edited().renews_crush = true;
    }
    fn edited(&mut self) -> &mut Edited {
        self.edited.get_or_insert_with(|| Edited {
            map: (*self.map).clone(),
            crush: (*self.crush).clone(),
            swaps: self.swaps.clone(),
            renews_crush: false,
            placements: RefCell::new(self.placements.clone()),
        })
    }

    /// Edits that were staged or not: something waits for the log.
    pub fn has_edits(&self) -> bool {
        self.edited.is_some() || !self.staged_metadata.is_empty()
    }

    pub fn metadata(&self, osd: u32) -> Option<&Value> {
        self.metadata.get(&osd).map(Rc::as_ref)
    }
    /// As [`OsdService::metadata`], with the boots of this turn.
    pub fn latest_metadata(&self, osd: OsdId) -> Option<&Value> {
        let staged = self.staged_metadata.get(&osd.0);
        staged.map_or_else(|| self.metadata(osd.0), Option::as_ref)
    }
    /// Keeps what an OSD said of itself; `None` forgets it.
    pub fn set_metadata(&mut self, osd: u32, value: Option<Value>) {
        self.staged_metadata.insert(osd, value);
    }

    /// Takes the edits for the next log entry. If the map is among them, the entry also needs [`OsdService::stage_draft`].
    pub fn stage(&mut self, now: UTime, out: &mut Vec<KvChange>) -> Option<Drafting> {
        for (osd, value) in std::mem::take(&mut self.staged_metadata) {
            out.push(match value {
                Some(value) => kv::put("osdmeta", &osd.to_string(), value.to_string().into_bytes()),
                None => kv::delete("osdmeta", &osd.to_string()),
            });
        }
        let mut edited = self.edited.take()?;
        if edited.crush != *self.crush {
            edited.map.crush_raw = edited.crush.to_vec().into();
            // Ids are reused, so a later bucket must not inherit the flags of one that was removed.
            edited.map.crush_node_flags.retain(|id, _| edited.crush.bucket(*id).is_some());
            edited.map.crush = edited.crush;
        }
        let draft = Draft {
            holds: self.holds.clone(),
            upmaps: self.upmaps.clone(),
            swaps: edited.swaps,
            placements: self.placements.clone(),
            dropped_upmaps: Vec::new(),
            epoch: None,
        };
        let work = draft.make(self.map.clone(), edited.map, edited.renews_crush, now);
        Some(Job::new(self.placements.budget(), work))
    }

    /// Adds one incremental to the entry, or nothing if the edits cancel out.
    pub fn stage_draft(&mut self, draft: Draft, out: &mut Vec<KvChange>) {
        let Draft { holds, upmaps, swaps, placements, dropped_upmaps, epoch } = draft;
        self.swaps.stage(&swaps, out);
        (self.holds, self.upmaps) = (holds, upmaps);
        if let [first, others @ ..] = &dropped_upmaps[..] {
            let text =
                format!("dropped the invalid upmaps of pg {first} and {} more", others.len());
            self.liveness.remarks.push(text);
        }
        let Some(draft::NewEpoch { inc, map, full }) = epoch else { return };
        self.purged.stage(&inc, &map, out);
        let incremental = inc.encode();
        self.history.stage(inc.epoch, &incremental, &full, out);
        self.proposed = Some(Proposed { incremental, map, full, placements });
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), OsdStoreError> {
        if let Some(epoch) = kv::name_in(key, INCREMENTALS).and_then(epoch_of) {
            let Some(value) = value else {
                self.history.incrementals.remove(&epoch);
                return Ok(());
            };
            let crush_before = self.map.crush_raw.clone();
            (self.sent, self.against_rule) = (None, OnceCell::new());
            (self.rooms, self.unstretched_pools) = Default::default();
            self.link.on_epoch();
            // Another leader's entry may be there instead.
            match self.proposed.take().filter(|proposed| proposed.incremental == value) {
                Some(Proposed { map, full, placements, .. }) => {
                    self.placements = placements;
                    (self.map, self.full) = (Rc::new(map), OnceCell::from(full));
                }
                None => {
                    advance(Rc::make_mut(&mut self.map), value)?;
                    self.full = OnceCell::new();
                }
            }
            self.placements.follow(&self.map);
            if self.map.crush_raw != crush_before {
                self.crush = Rc::new(CrushMap::from_slice(&self.map.crush_raw)?);
            }
            self.history.incrementals.insert(epoch, Bytes::copy_from_slice(value));
        } else if let Some(epoch) = kv::name_in(key, FULLS).and_then(epoch_of) {
            match value {
                Some(value) => {
                    self.history.checkpoints.insert(epoch, Bytes::copy_from_slice(value));
                }
                None => {
                    self.history.checkpoints.remove(&epoch);
                }
            }
        } else if let Some(osd) = kv::name_in(key, "osdmeta").and_then(|n| n.parse().ok()) {
            match value.and_then(|v| serde_json::from_slice(v).ok()) {
                Some(value) => drop(self.metadata.insert(osd, Rc::new(value))),
                None => drop(self.metadata.remove(&osd)),
            }
        } else if let Some(name) = snaps::name_in(key) {
            self.purged.apply(name, value);
        } else if let Some(name) = kv::name_in(key, swap::SECTION) {
            self.swaps.apply(name, value);
        }
        Ok(())
    }

    /// The stamp of an epoch that is still kept.
    pub fn stamp_at(&self, epoch: Epoch) -> Option<MapStamp> {
        match self.history.incrementals.get(&epoch) {
            Some(bytes) => MapStamp::of_incremental(bytes).ok(),
            None => MapStamp::of_full(self.history.checkpoints.get(&epoch)?).ok(),
        }
    }

    /// The incremental that made an epoch, if it is still kept.
    pub fn incremental(&self, epoch: Epoch) -> Option<Incremental> {
        Incremental::decode(self.history.incrementals.get(&epoch)?).ok()
    }

    /// The map of an epoch that is still kept.
    pub fn map_at(&self, epoch: Epoch) -> Option<OsdMap> {
        if epoch == self.map.epoch {
            return Some((*self.map).clone());
        }
        if epoch > self.map.epoch {
            return None;
        }
        let (_, base) = self.history.checkpoints.range(..=epoch).next_back()?;
        let mut map = OsdMap::decode(base).ok()?;
        while map.epoch < epoch {
            let next = self.history.incrementals.get(&map.epoch.next())?;
            advance(&mut map, next).ok()?;
        }
        Some(map)
    }

    /// Messages that bring a receiver from `start`, the first epoch it lacks, to the present: all
    /// incrementals, or the full map for 0 and for what is not recent. Nothing if it is ahead.
    pub fn updates_from(&self, start: Epoch) -> Vec<OsdMapUpdate> {
        let newest = self.map.epoch;
        let update = |incrementals, fulls| OsdMapUpdate {
            fsid: self.map.fsid,
            incrementals,
            fulls,
            oldest: self.oldest(),
            newest,
        };
        if start > newest {
            return Vec::new();
        }
        if start < self.oldest() || !self.history.incrementals.contains_key(&start) {
            // librados skips only the epochs before `oldest`, and would ask for the others again and again.
            let fulls = BTreeMap::from([(newest, self.full().clone())]);
            let oldest = if start.0 == 0 { self.oldest() } else { newest };
            return vec![OsdMapUpdate { oldest, ..update(BTreeMap::new(), fulls) }];
        }
        let wanted: Vec<_> = self.history.incrementals.range(start..=newest).collect();
        if wanted.len() > MAPS_PER_MESSAGE.get() {
            MAPS_PER_MESSAGE.note_reached();
        }
        wanted
            .chunks(MAPS_PER_MESSAGE.get())
            .map(|chunk| {
                let maps = chunk.iter().map(|(epoch, bytes)| (**epoch, (*bytes).clone()));
                update(maps.collect(), BTreeMap::new())
            })
            .collect()
    }

    /// The next message for an OSD that lacks `start`, and the first epoch that it lacks then. `None` if `start` is recent or
    /// is no longer kept.
    pub fn old_epochs_from(&self, start: Epoch) -> Option<(Message, Epoch)> {
        let old = &self.history.incrementals;
        if start >= self.oldest() || !old.contains_key(&start) {
            return None;
        }
        let page = old.range(start..).take(MAPS_PER_MESSAGE.get());
        let incrementals: BTreeMap<_, _> = page.map(|(epoch, inc)| (*epoch, inc.clone())).collect();
        let next = incrementals.last_key_value()?.0.next();
        let (fsid, newest, fulls) = (self.map.fsid, self.map.epoch, BTreeMap::new());
        let update = OsdMapUpdate { fsid, incrementals, fulls, oldest: start, newest };
        Some((update.into_message(0), next))
    }

    /// [`OsdService::updates_from`] as messages.
    pub fn messages_from(&mut self, start: Epoch) -> Vec<Message> {
        if let Some((from, messages)) = &self.sent
            && *from == start
        {
            return messages.clone();
        }
        let updates = self.updates_from(start).into_iter();
        let messages: Vec<Message> = updates.map(|update| update.into_message(0)).collect();
        self.sent = Some((start, messages.clone()));
        messages
    }
}

fn advance(map: &mut OsdMap, incremental: &[u8]) -> Result<(), OsdStoreError> {
    let inc = Incremental::decode(incremental)?;
    let epoch = inc.epoch;
    map.apply(&inc).map_err(|_| OsdStoreError::Broken { epoch })
}

#[cfg(test)]
pub(crate) mod tests;
