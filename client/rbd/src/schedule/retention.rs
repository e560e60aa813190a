//! Decides when a schedule takes a snapshot, and which ones it keeps.
//!
//! Snapshots are counted in the order of their creation, and never by their age. So neither an
//! outage nor a jump of the clock expires more of them than new ones have been taken.

use std::collections::BTreeSet;

/// A clock that is at most this many seconds behind the last snapshot belongs to another monitor,
/// and has not jumped.
const SKEW_MAX: u32 = 5 * 60;

/// A line of a schedule, such as "24 hourly".
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// The length of a period, in minutes.
    pub interval: u32,
    /// The minutes after 1970 at which one of the periods begins.
    pub start: u32,
    /// How many periods keep their first snapshot.
    pub keep: u32,
}

impl Rule {
    fn period_of(&self, time: u32) -> i64 {
        (i64::from(time / 60) - i64::from(self.start)).div_euclid(self.interval.max(1).into())
    }
}

/// Whether a snapshot has to be taken at `now`, if the last one was taken at `last`.
pub fn is_due(rules: &[Rule], last: Option<u32>, now: u32) -> bool {
    let Some(last) = last else { return true };
    let is_skew = now < last && last - now <= SKEW_MAX;
    !is_skew && rules.iter().any(|rule| rule.period_of(last) != rule.period_of(now))
}

/// The indices of the snapshots that no rule keeps. `times` is in the order of creation.
pub fn expired(rules: &[Rule], times: &[u32]) -> Vec<usize> {
    let mut kept = BTreeSet::from_iter(times.len().checked_sub(1));
    for rule in rules {
        let begins_period =
            |at: &usize| *at == 0 || rule.period_of(times[at - 1]) != rule.period_of(times[*at]);
        kept.extend((0..times.len()).rev().filter(begins_period).take(rule.keep as usize));
    }
    (0..times.len()).filter(|at| !kept.contains(at)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u32 = 3600;
    const RULES: [Rule; 2] =
        [Rule { interval: 60, start: 0, keep: 24 }, Rule { interval: 1440, start: 120, keep: 7 }];

    /// The hours of the snapshots that are left after a round at each of `hours`.
    fn left_after(hours: impl IntoIterator<Item = u32>) -> Vec<u32> {
        let mut times: Vec<u32> = Vec::new();
        for now in hours.into_iter().map(|hour| hour * HOUR) {
            times.extend(is_due(&RULES, times.last().copied(), now).then_some(now));
            expired(&RULES, &times).into_iter().rev().for_each(|at| _ = times.remove(at));
        }
        times.into_iter().map(|time| time / HOUR).collect()
    }

    #[test]
    fn a_day_of_hours_and_a_week_of_days_are_kept() {
        let days = (3..9).map(|day| day * 24 + 2);
        assert_eq!(left_after(0..240), Vec::from_iter(days.chain(216..240)));
    }

    #[test]
    fn a_repeated_round_changes_nothing() {
        assert_eq!(left_after((0..100).flat_map(|hour| [hour, hour])), left_after(0..100));
    }

    #[test]
    fn a_jump_of_the_clock_expires_one_snapshot_for_each_rule() {
        let before = left_after(1000..1240);
        for jump in [100_000, 10] {
            let after = left_after((1000..1240).chain([jump]));
            assert_eq!(after.last(), Some(&jump));
            assert_eq!(before.iter().filter(|hour| !after.contains(hour)).count(), 2);
        }
    }

    #[test]
    fn a_snapshot_from_the_future_neither_stops_the_schedule_nor_stays() {
        assert_eq!(left_after([100_000].into_iter().chain(0..240)), left_after(0..240));
    }

    #[test]
    fn a_leader_whose_clock_lags_takes_no_second_snapshot() {
        let due = |behind| is_due(&RULES, Some(10 * HOUR), 10 * HOUR - behind);
        assert_eq!([0, 1, SKEW_MAX, SKEW_MAX + 1].map(due), [false, false, false, true]);
    }
}
