//! The times of day and the weekdays on which the balancer takes steps by itself.

use crate::config_service::ConfigService;
use std::ops::Range;
use types::UTime;

/// Both ranges are in UTC. One that ends before its start wraps around, and one that ends at its start has everything.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    /// As HHMM.
    times: Range<u32>,
    /// Sunday is 0.
    weekdays: Range<u32>,
}

impl Window {
    pub fn of(config: &ConfigService) -> Self {
        let number = |name| config.value(name).parse::<f64>().unwrap_or_default() as u32;
        Self {
            times: number("mgr/balancer/begin_time") % 2400..number("mgr/balancer/end_time") % 2400,
            weekdays: number("mgr/balancer/begin_weekday") % 7
                ..number("mgr/balancer/end_weekday") % 7,
        }
    }

    pub fn contains(&self, time: UTime) -> bool {
        const WEEKDAY_OF_EPOCH: u32 = 4;
        let has = |range: &Range<u32>, value: u32| match range.is_empty() {
            true => value >= range.start || value < range.end,
            false => range.contains(&value),
        };
        has(&self.times, time.sec / 3600 % 24 * 100 + time.sec / 60 % 60)
            && has(&self.weekdays, (time.sec / 86_400 + WEEKDAY_OF_EPOCH) % 7)
    }
}
