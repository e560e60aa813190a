//! The statistics of this monitor's OSDs, which it forwards to the leader of a quorum.
//!
//! OSDs report only changes, so everything is kept for the next leader. It is forwarded at a bounded rate, because a million
//! PGs at once would take a leader longer than its lease lasts. A newer report replaces one that waits.

use super::pacer::Pacer;
use messenger::messages::image_stats::ImageStats;
use messenger::messages::internal::{OsdStats, PgStat};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::node::ConnId;
use types::{Instant, PgId};

/// The time that is budgeted for each PG, about ten times what the leader needs.
const PER_PG: Duration = Duration::from_micros(25);
/// The same for each namespace with a quota in a PG.
const PER_ROW: Duration = Duration::from_nanos(250);
/// The same for the rest of a report.
const PER_REPORT: Duration = Duration::from_micros(100);

/// The sequence of a report that only shows that its OSD is alive. OSDs count from 1.
pub(super) const BEACON: u64 = 0;

/// Everything that an OSD has reported about itself and the PGs of which it is primary.
struct Report {
    last: OsdStats,
    pgs: BTreeMap<PgId, PgStat>,
    /// The PGs that the leader is missing, or `None` if it is missing all.
    unsent: Option<BTreeSet<PgId>>,
    /// The image statistics that the leader is missing. Each core reports its own.
    images: Vec<ImageStats>,
}

#[derive(Default)]
pub(super) struct Reports {
    by_session: BTreeMap<ConnId, Report>,
    due: Pacer,
}

impl Reports {
    pub fn add(&mut self, conn: ConnId, mut stats: OsdStats) {
        let pgs = std::mem::take(&mut stats.pgs);
        let first = || Report {
            last: stats.clone(),
            pgs: BTreeMap::new(),
            unsent: None,
            images: Vec::new(),
        };
        let report = self.by_session.entry(conn).or_insert_with(first);
        if let Some(images) = stats.images.take() {
            report.images.retain(|older| older.core != images.core);
            report.images.push(images);
        }
        report.last = stats;
        if let Some(unsent) = &mut report.unsent {
            unsent.extend(pgs.iter().map(|pg| pg.pgid));
        }
        report.pgs.extend(pgs.into_iter().map(|pg| (pg.pgid, pg)));
        self.due.add(conn);
    }

    /// Forgets the PGs of an OSD that `is_deleted` selects, because a session may last for years.
    pub fn forget(&mut self, conn: ConnId, is_deleted: impl Fn(&PgId) -> bool) {
        let Some(report) = self.by_session.get_mut(&conn) else { return };
        for (pg, _) in report.pgs.extract_if(.., |pg, _| is_deleted(pg)) {
            if let Some(unsent) = &mut report.unsent {
                unsent.remove(&pg);
            }
        }
    }

    pub fn remove(&mut self, conn: ConnId) {
        self.by_session.remove(&conn);
    }

    /// Marks everything as unsent, because the leader may have none of it.
    pub fn repeat(&mut self) {
        for (conn, report) in &mut self.by_session {
            report.unsent = None;
            self.due.add(*conn);
        }
    }

    pub fn next_deadline(&self) -> Instant {
        self.due.next_deadline()
    }

    /// The beacon that goes ahead of a report that has to wait, because the leader marks a silent OSD down.
    pub fn beacon(&self, conn: ConnId) -> Option<OsdStats> {
        let report = self.by_session.get(&conn).filter(|_| self.due.waits(conn))?;
        Some(OsdStats { sequence: BEACON, ..report.last.clone() })
    }

    /// The next report that the rate allows.
    pub fn next(&mut self, now: Instant) -> Option<(ConnId, OsdStats)> {
        loop {
            let conn = self.due.next(now)?;
            let Some(report) = self.by_session.get_mut(&conn) else { continue };
            let pgs: Vec<PgStat> = match report.unsent.replace(BTreeSet::new()) {
                Some(unsent) => unsent.iter().map(|pg| report.pgs[pg].clone()).collect(),
                None => report.pgs.values().cloned().collect(),
            };
            let rows: usize = pgs.iter().map(|pg| pg.namespaces.rows.len()).sum();
            self.due.pay(now, PER_REPORT + PER_PG * pgs.len() as u32 + PER_ROW * rows as u32);
            let images = report.images.pop();
            if !report.images.is_empty() {
                self.due.add(conn);
            }
            return Some((conn, OsdStats { pgs, images, ..report.last.clone() }));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg_stats::tests::active;
    use types::{Epoch, OsdId};

    fn stats(seeds: std::ops::Range<u32>) -> OsdStats {
        OsdStats {
            sequence: 1,
            pgs: seeds.map(active).collect(),
            ..OsdStats::empty(OsdId(0), Epoch(1), Epoch(1))
        }
    }

    /// The number of PGs in each report that is sent at the next deadline.
    fn sent(reports: &mut Reports) -> Vec<usize> {
        let now = reports.next_deadline();
        std::iter::from_fn(|| reports.next(now)).map(|(_, stats)| stats.pgs.len()).collect()
    }

    #[test]
    fn deleted_pgs_are_not_repeated() {
        let mut reports = Reports::default();
        reports.add(ConnId(1), stats(0..4));
        reports.forget(ConnId(1), |pg| pg.seed > 0);
        reports.repeat();
        assert_eq!(reports.next(Instant::ZERO).unwrap().1.pgs.len(), 1);
    }

    #[test]
    fn a_leader_gets_what_has_changed_and_the_next_one_all_a_little_at_a_time() {
        let mut reports = Reports::default();
        (0..3).for_each(|conn| reports.add(ConnId(conn), stats(0..300)));
        assert_eq!([sent(&mut reports), sent(&mut reports)], [vec![300, 300], vec![300]]);
        reports.add(ConnId(2), stats(0..2));
        reports.add(ConnId(2), stats(1..3));
        assert_eq!([1, 2].map(|conn| reports.beacon(ConnId(conn)).is_some()), [false, true]);
        assert_eq!(sent(&mut reports), [3]);
        reports.repeat();
        reports.remove(ConnId(0));
        assert_eq!(sent(&mut reports), [300, 300]);
        assert_eq!(reports.next_deadline(), Instant::NEVER);
    }
}
