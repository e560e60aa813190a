//! The loads of cores, in replicas or in primaries.

/// One pool may be the only busy one, so a PG of the pool that is being balanced outweighs any number of others. The sum over
/// all pools only decides which cores get its remainder.
const OF_POOL: i64 = 1 << 32;
/// The load of one PG of that pool.
pub const PG: i64 = OF_POOL + 1;

/// The PGs on each core: those of one pool, and those of all.
pub struct Loads<'a> {
    pub pool: Vec<i32>,
    pub total: &'a mut [i32],
}

impl Loads<'_> {
    pub fn of(&self, core: usize) -> i64 {
        i64::from(self.pool[core]) * OF_POOL + i64::from(self.total[core])
    }

    /// Returns half of what the sum of squares loses if a PG changes cores.
    pub fn gain(&self, from: usize, to: usize) -> i64 {
        self.of(from) - self.of(to) - PG
    }

    pub fn shift(&mut self, from: usize, to: usize) {
        for counts in [&mut self.pool[..], &mut *self.total] {
            counts[from] -= 1;
            counts[to] += 1;
        }
    }
}

/// Returns the difference between loads up to which they are left alone.
pub fn tolerance(limits: super::Limits) -> i64 {
    PG.saturating_mul(limits.deviation as i64)
}
