//! Sums over the last report of each core of each OSD, by tenant or image.
//!
//! They are updated with each report, because 8,000 cores with 1,000 rows each are too many to add up in one turn.

use crate::budget::Budget;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use types::{Instant, OsdId};

/// A core with requests reports every five seconds.
pub const REPORT_HOLDS: Duration = Duration::from_secs(7);
/// The time to add or subtract a row.
const PER_ROW: Duration = Duration::from_nanos(600);
/// Rates are fixed-point numbers, so that a report is subtracted exactly.
const RATE_ONE: f64 = 4096.0;

type Core = (OsdId, u16);
type Rows<K, const N: usize> = Vec<(K, [u64; N])>;

/// The figure for a `total` that has accumulated over `span`.
pub fn to_rate(total: u64, span: Duration) -> u64 {
    (total as f64 / span.as_secs_f64().max(0.001) * RATE_ONE) as u64
}

/// The rate per second of a sum of such figures.
pub fn from_rate(figure: u64) -> f64 {
    figure as f64 / RATE_ONE
}

#[derive(Debug)]
pub struct Totals<K, const N: usize> {
    reports: BTreeMap<Core, (Instant, Rows<K, N>)>,
    /// When reports have arrived, the oldest first.
    arrivals: VecDeque<(Instant, Core)>,
    /// For each key, the number of its rows and their sum.
    sums: BTreeMap<K, (usize, [u64; N])>,
}

impl<K, const N: usize> Default for Totals<K, N> {
    fn default() -> Self {
        Self { reports: BTreeMap::new(), arrivals: VecDeque::new(), sums: BTreeMap::new() }
    }
}

impl<K: Ord + Clone, const N: usize> Totals<K, N> {
    pub fn on_report(&mut self, now: Instant, core: Core, rows: Rows<K, N>) {
        for (key, row) in &rows {
            if let Some((count, sum)) = self.sums.get_mut(key) {
                *count += 1;
                sum.iter_mut().zip(row).for_each(|(sum, more)| *sum = sum.wrapping_add(*more));
            } else {
                self.sums.insert(key.clone(), (1, *row));
            }
        }
        self.remove(core);
        self.reports.insert(core, (now, rows));
        self.arrivals.push_back((now, core));
    }

    /// Drops old reports, as far as the budget allows.
    pub fn expire(&mut self, now: Instant, budget: &Budget) {
        let is_due =
            |(at, _): &mut (Instant, Core)| now >= *at + REPORT_HOLDS && !budget.must_defer();
        while let Some((at, core)) = self.arrivals.pop_front_if(is_due) {
            if self.reports.get(&core).is_some_and(|(latest, _)| *latest == at) {
                budget.charge(PER_ROW, self.remove(core));
            }
        }
    }

    /// Returns the number of rows.
    fn remove(&mut self, core: Core) -> usize {
        let (_, rows) = self.reports.remove(&core).unwrap_or_default();
        for (key, row) in &rows {
            match self.sums.get_mut(key) {
                Some((count, sum)) if *count > 1 => {
                    *count -= 1;
                    sum.iter_mut().zip(row).for_each(|(sum, less)| *sum = sum.wrapping_sub(*less));
                }
                _ => drop(self.sums.remove(key)),
            }
        }
        rows.len()
    }

    /// The sum of each key.
    pub fn sums(&self) -> impl Iterator<Item = (&K, &[u64; N])> {
        self.sums.iter().map(|(key, (_, sum))| (key, sum))
    }

    /// The rows of one OSD's cores.
    pub fn rows_of(&self, osd: OsdId) -> impl Iterator<Item = (&K, &[u64; N])> {
        let reports = self.reports.range((osd, 0)..=(osd, u16::MAX));
        reports.flat_map(|(_, (_, rows))| rows).map(|(key, row)| (key, row))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_gets_one_row_for_each_key_and_old_reports_go_a_few_at_a_time() {
        const KEYS: usize = 200;
        let turns = [20, 200].map(|osds: u32| {
            let (mut totals, budget) = (Totals::default(), Budget::default());
            let second = |count| Instant::ZERO + Duration::from_secs(count);
            for (at, figure) in [(0, 7), (5, 3)] {
                for osd in 0..osds {
                    let rows = (0..KEYS).map(|key| (key, [figure])).collect();
                    totals.on_report(second(at), (OsdId(osd), 0), rows);
                }
            }
            totals.expire(second(11), &budget);
            assert!(totals.sums().map(|(_, sum)| *sum).eq([[3 * u64::from(osds)]; KEYS]));
            let mut turns = 0;
            while totals.sums().next().is_some() {
                budget.renew();
                totals.expire(second(12), &budget);
                turns += 1;
            }
            turns
        });
        assert_eq!(turns, [1, 6]);
    }
}
