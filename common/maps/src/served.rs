//! Which PGs of a pool have served. One that has, and has no copy, has lost its data.
//!
//! The record is a pool option under a number that Ceph does not use. docs/formats.md#served-pgs

use crate::PgPool;
use crate::pool::{PoolOption, parent_seed};

const OPTION: i32 = 1001;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Served {
    /// The pool's number of PGs at the time of the record. A later child counts as its parent.
    pg_num: u32,
    /// The PGs that have not served, four in each digit. The last digit is not zero.
    others: Vec<u8>,
}

impl Served {
    /// Of `pg_num` PGs, all but `others` have served.
    pub fn all_but(pg_num: u32, others: impl IntoIterator<Item = u32>) -> Self {
        let mut digits = Vec::new();
        for seed in others {
            let at = seed as usize / 4;
            digits.resize(digits.len().max(at + 1), 0);
            digits[at] |= 1 << (seed % 4);
        }
        Self { pg_num, others: digits }
    }

    /// The record of a pool. It has none until one of its PGs has served.
    pub fn of(pool: &PgPool) -> Option<Self> {
        let PoolOption::Text(text) = pool.options.get(&OPTION)? else { return None };
        let (pg_num, digits) = text.split_once(':')?;
        let others: Option<_> =
            digits.chars().map(|digit| Some(digit.to_digit(16)? as u8)).collect();
        Some(Self { pg_num: pg_num.parse().ok().filter(|count| *count > 0)?, others: others? })
    }

    pub fn set(&self, pool: &mut PgPool) {
        let digits = self.others.iter().filter_map(|digit| char::from_digit((*digit).into(), 16));
        let text = format!("{}:{}", self.pg_num, String::from_iter(digits));
        pool.options.insert(OPTION, PoolOption::Text(text));
    }

    pub fn is_complete(&self) -> bool {
        self.others.is_empty()
    }

    pub fn contains(&self, seed: u32) -> bool {
        let seed = parent_seed(seed, self.pg_num);
        self.others.get(seed as usize / 4).is_none_or(|digit| digit & 1 << (seed % 4) == 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_has_served_if_its_parent_has() {
        let mut pool = PgPool::new_replicated(3, 12, 0, types::Epoch(1), Default::default());
        assert_eq!(Served::of(&pool), None);
        Served::all_but(12, [5, 1, 11]).set(&mut pool);
        assert_eq!(pool.options[&OPTION], PoolOption::Text("12:228".into()));

        let served = Served::of(&pool).unwrap();
        let others = Vec::from_iter((0..18).filter(|seed| !served.contains(*seed)));
        assert_eq!(others, [1, 5, 11, 13, 17]);
    }
}
