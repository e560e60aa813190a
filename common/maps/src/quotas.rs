//! The namespaces of a pool that have a quota, and those that have reached it.
//! docs/formats.md#namespace-quotas
//!
//! Both are pool options under numbers that Ceph does not use. Every client reads the map, so it
//! has neither the names nor the limits, which only the monitors need.

use crate::PgPool;
use crate::pool::PoolOption;
use types::Epoch;

const LIMITED_OPTION: i32 = 1003;
const FULL_OPTION: i32 = 1004;

/// The most quotas of namespaces in a cluster. Each PG reports a row for each one of its pool.
pub const QUOTAS_MAX: usize = 1000;

/// Stands for the name of a namespace in maps, logs and reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NamespaceId(pub u64);

impl NamespaceId {
    /// The 64-bit FNV-1a hash of the name.
    pub fn of(name: &str) -> Self {
        let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        Self(name.bytes().fold(0xcbf2_9ce4_8422_2325, mix))
    }
}

/// A set of namespaces, in ascending order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NamespaceSet(Vec<NamespaceId>);

impl FromIterator<NamespaceId> for NamespaceSet {
    fn from_iter<I: IntoIterator<Item = NamespaceId>>(ids: I) -> Self {
        let mut ids = Vec::from_iter(ids);
        ids.sort_unstable();
        ids.dedup();
        Self(ids)
    }
}

impl NamespaceSet {
    /// The namespaces of a pool that have reached their quota.
    pub fn full_in(pool: &PgPool) -> Self {
        text_of(pool, FULL_OPTION).map(Self::parse).unwrap_or_default()
    }

    pub fn iter(&self) -> impl Iterator<Item = NamespaceId> {
        self.0.iter().copied()
    }

    pub fn contains(&self, id: NamespaceId) -> bool {
        self.0.binary_search(&id).is_ok()
    }

    /// An empty set does not even hash the name, because every write asks.
    #[inline]
    pub fn contains_name(&self, name: &str) -> bool {
        !self.0.is_empty() && self.contains(NamespaceId::of(name))
    }

    fn parse(text: &str) -> Self {
        text.split(' ').filter_map(|id| u64::from_str_radix(id, 16).ok()).map(NamespaceId).collect()
    }

    /// Returns `None` for an empty set.
    fn to_text(&self) -> Option<String> {
        let words = Vec::from_iter(self.iter().map(|id| format!("{:x}", id.0)));
        (!words.is_empty()).then(|| words.join(" "))
    }
}

/// What the map says about the quotas of one pool's namespaces. The default is a pool without any.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Quotas {
    /// The pool has had quotas in every epoch from this one on. OSDs count only during that time.
    pub since: Epoch,
    pub limited: NamespaceSet,
    pub full: NamespaceSet,
}

impl Quotas {
    pub fn exist_in(pool: &PgPool) -> bool {
        pool.options.contains_key(&LIMITED_OPTION)
    }

    pub fn of(pool: &PgPool) -> Self {
        let parts = text_of(pool, LIMITED_OPTION).and_then(|text| text.split_once(':'));
        let Some((since, limited)) = parts else { return Self::default() };
        Self {
            since: Epoch(since.parse().unwrap_or_default()),
            limited: NamespaceSet::parse(limited),
            full: NamespaceSet::full_in(pool),
        }
    }

    /// Changes the pool as of `epoch`.
    pub fn set(&self, pool: &mut PgPool, epoch: Epoch) {
        let limited = self.limited.to_text().map(|ids| format!("{}:{ids}", self.since.0));
        for (option, text) in [(LIMITED_OPTION, limited), (FULL_OPTION, self.full.to_text())] {
            match text {
                Some(text) => pool.options.insert(option, PoolOption::Text(text)),
                None => pool.options.remove(&option),
            };
        }
        pool.last_change = epoch;
    }
}

fn text_of(pool: &PgPool, option: i32) -> Option<&str> {
    match pool.options.get(&option)? {
        PoolOption::Text(text) => Some(text),
        _ => None,
    }
}
