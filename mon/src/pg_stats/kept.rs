//! What OSDs reported last, kept in the store now and then, so that a monitor that starts can say how
//! much there is before they report again. It says nothing of how PGs and OSDs are.

use super::OsdStat;
use crate::kv::{self, KvMap};
use maps::OsdMap;
use messenger::Message;
use messenger::messages::internal::{OsdStats, PgStat, Space, kind};
use messenger::messages::{ObjectStatSum, TypedMessage};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node::KvChange;
use types::{Epoch, Instant, OsdId, PgId};

const SECTION: &str = "osdstats";
/// While things change.
const KEEP_EVERY: Duration = Duration::from_secs(60);

/// Reports in one log entry, at most: changes of the map wait for it.
const OSDS_PER_TICK: usize = 50;
/// The PGs that are read in one turn.
const PGS_READ: usize = 2048;

#[derive(Debug, Default)]
pub struct Kept {
    /// Of the run before this one.
    pub osds: BTreeMap<u32, OsdStat>,
    pub pgs: BTreeMap<PgId, PgStat>,
    /// OSDs whose reports are in the store.
    stored: BTreeSet<u32>,
    /// Those of them that have yet to be read.
    unread: BTreeSet<u32>,
    /// Those that have reported something new since.
    changed: BTreeSet<u32>,
    /// OSDs that are gone.
    gone: BTreeSet<u32>,
    next: Instant,
    /// OSDs of this round that wait for their tick, and those of the next log entry.
    round: BTreeSet<u32>,
    due: BTreeSet<u32>,
}

impl Kept {
    pub fn load(store: &KvMap) -> Self {
        let stored: BTreeSet<u32> =
            kv::scan(store, SECTION).filter_map(|(name, _)| name.parse().ok()).collect();
        Self { unread: stored.clone(), stored, ..Self::default() }
    }

    pub fn is_read(&self) -> bool {
        self.unread.is_empty()
    }

    /// Reads the next reports, and returns their PGs.
    pub fn read_more(&mut self, store: &KvMap) -> Vec<PgStat> {
        let mut pgs = Vec::new();
        while pgs.len() < PGS_READ
            && let Some(osd) = self.unread.pop_first()
        {
            let Some(value) = store.get(&kv::key(SECTION, &osd.to_string())) else { continue };
            let front = bytes::Bytes::copy_from_slice(value);
            let message = Message { kind: kind::OSD_STATS, front, ..Message::default() };
            let Ok(stats) = OsdStats::from_message(&message) else { continue };
            let Space { total, used, available } = stats.space;
            self.osds.insert(osd, OsdStat { total, used, available, ..OsdStat::default() });
            pgs.extend(stats.pgs);
        }
        // Only how much there is holds from one run to the next.
        for stat in &mut pgs {
            let sum = stat.sum;
            stat.sum = ObjectStatSum {
                num_objects: sum.num_objects,
                num_bytes: sum.num_bytes,
                num_omap_bytes: sum.num_omap_bytes,
                num_omap_keys: sum.num_omap_keys,
                num_rd: sum.num_rd,
                num_rd_kb: sum.num_rd_kb,
                num_wr: sum.num_wr,
                num_wr_kb: sum.num_wr_kb,
                ..ObjectStatSum::default()
            };
        }
        pgs
    }

    pub fn note_change(&mut self, osd: u32) {
        self.changed.insert(osd);
    }

    pub fn on_map(&mut self, map: &OsdMap) {
        self.osds.retain(|osd, _| map.exists(OsdId(*osd)));
        let gone = self.stored.iter().filter(|osd| !map.exists(OsdId(**osd)));
        self.gone.extend(gone);
        self.unread.retain(|osd| map.exists(OsdId(*osd)));
        self.stored.retain(|osd| map.exists(OsdId(*osd)));
    }

    pub fn on_tick(&mut self, now: Instant) {
        if now >= self.next && self.round.is_empty() && !self.changed.is_empty() {
            self.next = now + KEEP_EVERY;
            self.round = std::mem::take(&mut self.changed);
        }
        self.due.extend(std::iter::from_fn(|| self.round.pop_first()).take(OSDS_PER_TICK));
    }
    /// The monitor stops: the next log entry is the last.
    pub fn on_stop(&mut self) {
        self.due.append(&mut self.round);
        self.due.append(&mut self.changed);
    }

    pub fn has_staged(&self) -> bool {
        !self.due.is_empty() || !self.gone.is_empty()
    }

    pub fn stage(
        &mut self,
        osds: &BTreeMap<u32, OsdStat>,
        led_by: impl Fn(OsdId) -> Vec<PgStat>,
        out: &mut Vec<KvChange>,
    ) {
        let gone = std::mem::take(&mut self.gone).into_iter();
        out.extend(gone.map(|osd| kv::delete(SECTION, &osd.to_string())));
        for osd in std::mem::take(&mut self.due) {
            let Some(stat) = osds.get(&osd) else { continue };
            let stats = OsdStats {
                osd: OsdId(osd),
                epoch: Epoch(0),
                up_from: stat.up_from,
                sequence: stat.sequence,
                space: Space { total: stat.total, used: stat.used, available: stat.available },
                commit_latency_us: 0,
                apply_latency_us: 0,
                images: None,
                // What a PG has trimmed it says again.
                pgs: led_by(OsdId(osd))
                    .into_iter()
                    .map(|pg| PgStat { purged: Default::default(), ..pg })
                    .collect(),
                slow: Default::default(),
                fallbacks: Default::default(),
                lost_metadata: 0,
                uncopied_bytes: 0,
                compressed: Default::default(),
                done: Default::default(),
            };
            out.push(kv::put(SECTION, &osd.to_string(), stats.into_message(0).front.to_vec()));
            self.stored.insert(osd);
        }
    }
}
