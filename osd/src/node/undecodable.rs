//! The alarm for messages that are dropped because they cannot be decoded.
//!
//! Every part of a core ends up here: the node by `Core::decode`, a shard's parts by `PgContext::undecodable`, and a PG by
//! its effect `Undecodable`. The number of lines is limited, so that no peer can flood the log.

use super::{Fx, log};
use std::fmt::Display;
use std::time::Duration;
use types::node::LogLevel;
use types::{DecodeError, Instant};

/// A core logs at most [`LINES_MAX`] lines in this time.
const PERIOD: Duration = Duration::from_secs(60);
const LINES_MAX: u32 = 10;

#[derive(Debug, Default)]
pub(crate) struct Undecodable {
    /// When the current period ends.
    period_end: Instant,
    /// The lines of the current period.
    lines: u32,
    /// The messages since the start, including those that were not logged.
    dropped: u64,
}

impl Undecodable {
    /// Counts a dropped message, and logs it unless the period has had all its lines.
    #[cold]
    pub fn report(&mut self, now: Instant, what: impl Display, error: &DecodeError, fx: &mut Fx) {
        self.dropped += 1;
        if now >= self.period_end {
            self.period_end = now + PERIOD;
            self.lines = 0;
        }
        if self.lines == LINES_MAX {
            return;
        }

        self.lines += 1;
        let dropped = self.dropped;
        let text = format!("{what} cannot be decoded and is dropped ({dropped} so far): {error}");
        log(fx, LogLevel::Error, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::node::Effect;

    #[test]
    fn a_flood_is_counted_and_takes_few_lines() {
        let error = DecodeError::Invalid { what: "kind", value: 9 };
        let mut undecodable = Undecodable::default();
        let mut fx = Fx::new();
        for _ in 0..1000 {
            undecodable.report(Instant(1), "a message", &error, &mut fx);
        }
        assert_eq!(fx.len(), LINES_MAX as usize);

        undecodable.report(Instant(1) + PERIOD, "a message", &error, &mut fx);
        let expected = "a message cannot be decoded and is dropped (1001 so far): kind cannot be 9";
        assert!(matches!(fx.last(), Some(Effect::Log { text, .. }) if text == expected));
    }
}
