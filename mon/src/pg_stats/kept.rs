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

#[derive(Debug, Default)]
pub struct Kept {
    /// Of the run before this one.
    pub osds: BTreeMap<u32, OsdStat>,
    pub pgs: BTreeMap<PgId, PgStat>,
    /// OSDs whose reports are in the store.
    stored: BTreeSet<u32>,
    /// Those that have reported something new since.
    changed: BTreeSet<u32>,
    /// OSDs that are gone.
    gone: BTreeSet<u32>,
    next: Instant,
    due: bool,
}

impl Kept {
    pub fn load(store: &KvMap) -> Self {
        let mut kept = Self::default();
        for (name, value) in kv::scan(store, SECTION) {
            let front = bytes::Bytes::copy_from_slice(value);
            let message = Message { kind: kind::OSD_STATS, front, ..Message::default() };
            let (Ok(osd), Ok(stats)) = (name.parse(), OsdStats::from_message(&message)) else {
                continue;
            };
            kept.stored.insert(osd);
            let Space { total, used, available } = stats.space;
            kept.osds.insert(osd, OsdStat { total, used, available, ..OsdStat::default() });
            for stat in stats.pgs {
                let older = kept.pgs.get(&stat.pgid).is_none_or(|known| {
                    (known.reported_epoch, known.reported_sequence)
                        <= (stat.reported_epoch, stat.reported_sequence)
                });
                if older {
                    kept.pgs.insert(stat.pgid, stat);
                }
            }
        }
        // Only how much there is holds from one run to the next.
        for stat in kept.pgs.values_mut() {
            let sum = stat.sum;
            stat.sum = ObjectStatSum {
                num_objects: sum.num_objects,
                num_bytes: sum.num_bytes,
                num_rd: sum.num_rd,
                num_rd_kb: sum.num_rd_kb,
                num_wr: sum.num_wr,
                num_wr_kb: sum.num_wr_kb,
                ..ObjectStatSum::default()
            };
        }
        kept
    }

    pub fn note_change(&mut self, osd: u32) {
        self.changed.insert(osd);
    }

    pub fn on_map(&mut self, map: &OsdMap) {
        self.pgs.retain(|pg, _| map.pools.get(&pg.pool).is_some_and(|p| pg.seed < p.pg_num));
        self.osds.retain(|osd, _| map.exists(OsdId(*osd)));
        let gone = self.stored.iter().filter(|osd| !map.exists(OsdId(**osd)));
        self.gone.extend(gone);
        self.stored.retain(|osd| map.exists(OsdId(*osd)));
    }

    pub fn on_tick(&mut self, now: Instant) {
        if now >= self.next && !self.changed.is_empty() {
            self.next = now + KEEP_EVERY;
            self.due = true;
        }
    }
    /// The monitor stops: the next log entry is the last.
    pub fn on_stop(&mut self) {
        self.due = !self.changed.is_empty();
    }

    pub fn has_staged(&self) -> bool {
        self.due || !self.gone.is_empty()
    }

    pub fn stage(
        &mut self,
        osds: &BTreeMap<u32, OsdStat>,
        pgs: &BTreeMap<PgId, PgStat>,
        out: &mut Vec<KvChange>,
    ) {
        let gone = std::mem::take(&mut self.gone).into_iter();
        out.extend(gone.map(|osd| kv::delete(SECTION, &osd.to_string())));
        if !std::mem::take(&mut self.due) {
            return;
        }
        let mut by_osd: BTreeMap<u32, Vec<PgStat>> = BTreeMap::new();
        for stat in pgs.values() {
            let Some(primary) = stat.acting_primary else { continue };
            if self.changed.contains(&primary.0) {
                // What it has trimmed it says again.
                let stat = PgStat { purged: Default::default(), ..stat.clone() };
                by_osd.entry(primary.0).or_default().push(stat);
            }
        }
        for osd in std::mem::take(&mut self.changed) {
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
                pgs: by_osd.remove(&osd).unwrap_or_default(),
                slow: Default::default(),
                done: Default::default(),
            };
            out.push(kv::put(SECTION, &osd.to_string(), stats.into_message(0).front.to_vec()));
            self.stored.insert(osd);
        }
    }
}
