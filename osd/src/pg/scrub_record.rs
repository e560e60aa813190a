//! The stored record of a PG's last scrubs, and the schedule of its next one.

use maps::pool::PoolOption;
use maps::{PgPool, pool_options};
use messenger::messages::internal::ScrubTimes;
use std::time::Duration;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{EVersion, PgId, UTime};

/// Key of the encoded [`Record`] in the meta object's omap.
pub const RECORD_KEY: &[u8] = b"s";

const FORMAT: u8 = 1;
/// Written only if there are large omap objects, because older releases cannot read it.
const FORMAT_LARGE_OMAPS: u8 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Compares the lists of objects, their sizes and their xattrs.
    Light,
    /// Also compares their data and omap.
    Deep,
}

/// The results of a PG's last scrubs. Every replica stores the same record.
///
/// ```text
/// | size | field, little endian                                             |
/// |    1 | format, 1 or 2                                                   |
/// |   20 | the last scrub: version of the PG (u64, u32 epoch), when (u32 sec, u32 nsec) |
/// |   20 | the last deep one                                                |
/// |    8 | copies with an error that a light scrub finds                    |
/// |    8 | others                                                           |
/// |    8 | objects that were repaired                                       |
/// |    8 | in format 2: large omap objects that the last deep scrub found   |
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Record {
    pub light: (EVersion, UTime),
    pub deep: (EVersion, UTime),
    pub light_errors: u64,
    pub deep_errors: u64,
    pub repaired: u64,
    pub large_omaps: u64,
}

impl Encode for Record {
    fn encode(&self, out: &mut Vec<u8>) {
        let format = if self.large_omaps > 0 { FORMAT_LARGE_OMAPS } else { FORMAT };
        format.encode(out);
        for (version, at) in [self.light, self.deep] {
            version.encode(out);
            at.encode(out);
        }
        [self.light_errors, self.deep_errors, self.repaired].iter().for_each(|n| n.encode(out));
        if format == FORMAT_LARGE_OMAPS {
            self.large_omaps.encode(out);
        }
    }
}

impl Decode for Record {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let format = r.u8()?;
        if !matches!(format, FORMAT | FORMAT_LARGE_OMAPS) {
            return Err(DecodeError::Invalid { what: "scrub record format", value: format.into() });
        }
        Ok(Self {
            light: (r.get()?, r.get()?),
            deep: (r.get()?, r.get()?),
            light_errors: r.u64()?,
            deep_errors: r.u64()?,
            repaired: r.u64()?,
            large_omaps: if format == FORMAT_LARGE_OMAPS { r.u64()? } else { 0 },
        })
    }
}

/// When scrubs begin without a command, and what they repair and report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    pub light_every: Duration,
    pub deep_every: Duration,
    /// The first hour of the day (UTC) in which such a scrub may begin, and the first in which none may. Equal hours
    /// allow the whole day.
    pub hours: (u64, u64),
    /// Whether the flags of the cluster and of the pool let a light scrub begin, and a deep one.
    pub allows_light: bool,
    pub allows_deep: bool,
    /// A deep scrub that finds at most this many errors repairs them.
    pub errors_repaired: u64,
    /// A deep scrub reports objects with more omap keys than this.
    pub large_omap_keys: u64,
}

impl Default for Policy {
    fn default() -> Self {
        let day = Duration::from_secs(24 * 3600);
        Self {
            light_every: day,
            deep_every: 7 * day,
            hours: (0, 0),
            allows_light: true,
            allows_deep: true,
            errors_repaired: 0,
            large_omap_keys: 200_000,
        }
    }
}

impl Policy {
    /// This policy with the intervals that the pool sets for itself.
    pub fn for_pool(self, pool: &PgPool) -> Self {
        let interval = |name| match pool.options.get(&pool_options::find(name)?.0)? {
            PoolOption::Float(seconds) => Duration::try_from_secs_f64(seconds.min(1e9)).ok(),
            _ => None,
        };
        if pool.options.is_empty() {
            return self;
        }
        Self {
            light_every: interval("scrub_min_interval").unwrap_or(self.light_every),
            deep_every: interval("deep_scrub_interval").unwrap_or(self.deep_every),
            ..self
        }
    }

    fn is_open(&self, now: UTime) -> bool {
        let hour = now.sec as u64 / 3600 % 24;
        let (first, end) = self.hours;
        match first <= end {
            true => first == end || (first..end).contains(&hour),
            false => hour >= first || hour < end,
        }
    }
}

impl Record {
    /// The record of two merged PGs, whose next scrub is due as soon as that of either was.
    pub fn merged(&self, other: &Self) -> Self {
        let older = |one: (EVersion, UTime), other| std::cmp::min_by_key(one, other, |(_, at)| *at);
        Self {
            light: older(self.light, other.light),
            deep: older(self.deep, other.deep),
            light_errors: self.light_errors + other.light_errors,
            deep_errors: self.deep_errors + other.deep_errors,
            repaired: self.repaired + other.repaired,
            large_omaps: self.large_omaps + other.large_omaps,
        }
    }

    /// The record of a new PG, which counts as scrubbed at `now`.
    pub fn new(now: UTime) -> Self {
        let never = (EVersion::default(), now);
        Self { light: never, deep: never, ..Self::default() }
    }

    /// Whether this record is to replace `other`, which is of another replica. A record without a
    /// version dates from the creation of a replica, so the oldest of those is the PG's. Scrubs are ordered
    /// by the PG's version first, because their times are from clocks that may have been wrong.
    pub fn supersedes(&self, other: &Self) -> bool {
        let is_of_scrub = |record: &Self| record.light.0 != EVersion::default();
        // A lost block is recorded between scrubs.
        let (errors, other_errors) = (self.deep_errors, other.deep_errors);
        match (is_of_scrub(self), is_of_scrub(other)) {
            (true, true) => (self.light, errors) > (other.light, other_errors),
            (false, false) if errors != other_errors => errors > other_errors,
            (false, false) => self.light.1 < other.light.1,
            (is_of_scrub, _) => is_of_scrub,
        }
    }

    pub fn errors(&self) -> u64 {
        self.light_errors + self.deep_errors
    }

    /// The scrub that is due, if any. Each PG adds up to half an interval, depending on its number, so that PGs that
    /// were created together are not scrubbed together.
    pub fn due(&self, pg: PgId, policy: &Policy, now: UTime) -> Option<Kind> {
        let spread = (pg.seed.wrapping_mul(0x9e37_79b9) >> 16) as f64 / 65536.0 / 2.0;
        let is_due = |(_, at): (EVersion, UTime), every: Duration| {
            // A time far in the future is from a clock that was ahead, and must not put off scrubs until then.
            let age = now.to_duration().abs_diff(at.to_duration());
            !every.is_zero() && age >= every.mul_f64(1.0 + spread)
        };
        if !policy.is_open(now) {
            None
        } else if policy.allows_deep && is_due(self.deep, policy.deep_every) {
            Some(Kind::Deep)
        } else if is_due(self.light, policy.light_every) {
            // A light scrub could not tell whether the errors of a deep one are still there.
            match self.deep_errors {
                0 => policy.allows_light.then_some(Kind::Light),
                _ => policy.allows_deep.then_some(Kind::Deep),
            }
        } else {
            None
        }
    }

    pub fn times(&self) -> ScrubTimes {
        ScrubTimes { light: self.light, deep: self.deep }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    const HOUR: u32 = 3600;

    fn at(hours: u32) -> UTime {
        UTime { sec: 20_000 * 24 * HOUR + hours * HOUR, nsec: 0 }
    }
    fn pg(seed: u32) -> PgId {
        PgId { pool: PoolId(1), seed }
    }

    #[test]
    fn the_last_scrub_supersedes_earlier_ones_and_any_new_replica() {
        let scrubbed = |hours| Record {
            light: (EVersion { epoch: 2, version: 3 }, at(hours)),
            ..Record::default()
        };
        let with_loss = |record| Record { deep_errors: 1, ..record };
        let ascending = [
            Record::new(at(9)),
            Record::new(at(3)),
            with_loss(Record::new(at(9))),
            scrubbed(1),
            with_loss(scrubbed(1)),
            scrubbed(2),
        ];
        for (i, one) in ascending.iter().enumerate() {
            for (j, other) in ascending.iter().enumerate() {
                assert_eq!(one.supersedes(other), i > j, "{i} and {j}");
            }
        }
    }

    #[test]
    fn a_scrub_by_a_clock_that_was_ahead_neither_delays_nor_hides_later_ones() {
        let scrubbed = |version, hours| {
            let last = (EVersion { epoch: 2, version }, at(hours));
            Record { light: last, deep: last, ..Record::default() }
        };
        let (ahead, later) = (scrubbed(3, 10_000), scrubbed(4, 1));
        assert_eq!(ahead.due(pg(0), &Policy::default(), at(0)), Some(Kind::Deep));
        assert_eq!(later.due(pg(0), &Policy::default(), at(0)), None);
        assert!(later.supersedes(&ahead) && !ahead.supersedes(&later));
    }

    #[test]
    fn records_round_trip() {
        let version = EVersion { epoch: 2, version: 3 };
        let record = Record {
            light: (version, at(1)),
            deep_errors: 4,
            light_errors: 5,
            repaired: 6,
            ..Record::new(at(2))
        };
        assert_eq!(Record::from_slice(&record.to_vec()), Ok(record));
        assert_eq!(record.to_vec().len(), 65, "format 1, which older releases read");
        let large = Record { large_omaps: 7, ..record };
        assert_eq!(Record::from_slice(&large.to_vec()), Ok(large));
        assert!(Record::from_slice(&[3]).is_err());
    }

    #[test]
    fn a_pools_own_intervals_replace_the_osds() {
        let mut pool = PgPool::new_replicated(3, 8, 0, types::Epoch(1), at(0));
        let (id, _) = pool_options::find("deep_scrub_interval").unwrap();
        pool.options.insert(id, PoolOption::Float(2.0 * HOUR as f64));
        let (record, policy) = (Record::new(at(0)), Policy::default().for_pool(&pool));
        assert_eq!(record.due(pg(0), &policy, at(1)), None);
        assert_eq!(record.due(pg(0), &policy, at(2)), Some(Kind::Deep));
    }

    #[test]
    fn scrubs_come_due_one_after_another() {
        let (record, policy) = (Record::new(at(0)), Policy::default());
        assert_eq!(record.due(pg(0), &policy, at(23)), None);
        assert_eq!(record.due(pg(0), &policy, at(24)), Some(Kind::Light));
        assert_eq!(record.due(pg(0), &policy, at(7 * 24)), Some(Kind::Deep));
        let due = |hours| {
            (0..64).filter(|seed| record.due(pg(*seed), &policy, at(hours)).is_some()).count()
        };
        assert!(due(24) < 8 && (20..45).contains(&due(30)) && due(36) == 64);
        let found = Record { deep_errors: 1, ..record };
        assert_eq!(found.due(pg(0), &policy, at(24)), Some(Kind::Deep));
    }

    #[test]
    fn hours_of_the_day_are_kept() {
        let record = Record::new(at(0));
        let due =
            |hours, at| record.due(pg(0), &Policy { hours, ..Policy::default() }, at).is_some();
        assert!(due((0, 0), at(48)) && due((0, 6), at(48)) && due((22, 6), at(48)));
        assert!(!due((1, 6), at(48)) && !due((22, 6), at(48 + 6)) && due((22, 6), at(48 + 23)));
    }
}
