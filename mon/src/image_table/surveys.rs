//! When each pool is surveyed.

use super::selection::Selection;
use std::collections::BTreeMap;
use std::time::Duration;
use types::time::Now;
use types::{Instant, PoolId, UTime};

/// The pause after a survey is at least this many times as long as the survey, to bound its load.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// A survey that has waited for a PG must not hold up the next one for longer.
const PAUSE_MAX: Duration = Duration::from_secs(3600);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(15);

/// One run over the images of a pool.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Survey {
    pub pool: PoolId,
    pub began: Instant,
    pub began_wall: UTime,
}

#[derive(Debug, Default)]
struct OfPool {
    last_good: Option<Survey>,
    is_running: bool,
    not_before: Instant,
    /// Whether the next one does not wait for the interval, because an image is new.
    is_urgent: bool,
}

#[derive(Debug, Default)]
pub struct Surveys(BTreeMap<PoolId, OfPool>);

impl Surveys {
    pub(crate) fn follow(&mut self, selection: &Selection) {
        self.0.retain(|pool, _| selection.has_pool(*pool));
        for pool in selection.pools() {
            self.0.entry(pool).or_default();
        }
    }

    pub(crate) fn hurry(&mut self, pool: PoolId) {
        self.0.entry(pool).or_default().is_urgent = true;
    }

    /// Begins the survey that has been due for the longest time.
    pub(crate) fn begin(&mut self, now: Now, interval: Duration) -> Option<Survey> {
        let is_due = |it: &OfPool| {
            let is_old = it.last_good.is_none_or(|last| now.mono.since(last.began) >= interval);
            !it.is_running && now.mono >= it.not_before && (is_old || it.is_urgent)
        };
        let due = self.0.iter_mut().filter(|(_, it)| is_due(it));
        let (pool, it) = due.min_by_key(|(_, it)| it.not_before)?;
        (it.is_running, it.is_urgent) = (true, false);
        Some(Survey { pool: *pool, began: now.mono, began_wall: now.wall })
    }

    /// A survey has ended. If it `has_succeeded`, all its findings have been recorded.
    pub fn end(&mut self, now: Instant, survey: Survey, has_succeeded: bool) {
        let Some(it) = self.0.get_mut(&survey.pool) else { return };
        it.is_running = false;
        if has_succeeded {
            let pause = now.since(survey.began) * PAUSE_FACTOR;
            (it.last_good, it.not_before) = (Some(survey), now + pause.clamp(PAUSE_MIN, PAUSE_MAX));
        } else {
            (it.is_urgent, it.not_before) = (true, now + PAUSE_AFTER_FAILURE);
        }
    }

    /// The last survey of a pool that has succeeded.
    pub fn last_good(&self, pool: PoolId) -> Option<Survey> {
        self.0.get(&pool)?.last_good
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pg_stats::tests::at;

    #[test]
    fn a_survey_waits_for_its_interval_or_a_new_image_and_takes_a_tenth_of_the_time() {
        let (mut surveys, pool) = (Surveys::default(), PoolId(1));
        surveys.hurry(pool);
        let mut run = |from: u64, seconds: u64, is_urgent: bool, has_succeeded: bool| {
            if is_urgent {
                surveys.hurry(pool);
            }
            let interval = Duration::from_secs(300);
            let survey = (from..).find_map(|time| surveys.begin(at(time), interval)).unwrap();
            let began = u64::from(survey.began_wall.sec);
            assert_eq!(surveys.begin(at(began + 9999), interval), None, "it is running");
            surveys.end(at(began + seconds).mono, survey, has_succeeded);
            began
        };
        assert_eq!(run(0, 0, false, true), 0);
        assert_eq!(run(0, 0, true, true), 1);
        assert_eq!(run(1, 2, false, true), 301);
        assert_eq!(run(303, 0, true, false), 323);
        assert_eq!(run(323, 1000, false, true), 338);
        assert_eq!(run(1338, 0, true, true), 1338 + 3600);
    }
}
