//! A budget that tenants share, of which none can take the others' room.
//!
//! A tenant is a namespace of a pool. What it holds counts three times: for itself, for its pool
//! and for all. So one namespace can fill a third of the budget, all namespaces of one pool less
//! than half.

use crate::PoolId;
use std::collections::BTreeMap;

/// The amounts that tenants hold.
#[derive(Debug, Clone)]
pub struct SharedBudget {
    /// What a namespace may hold while no other holds anything.
    tenant_max: usize,
    used: usize,
    pools: BTreeMap<PoolId, Pool>,
}

#[derive(Debug, Clone, Default)]
struct Pool {
    used: usize,
    namespaces: BTreeMap<String, usize>,
}

impl SharedBudget {
    /// All tenants together hold at most three times `tenant_max`.
    pub fn new(tenant_max: usize) -> Self {
        Self { tenant_max, used: 0, pools: BTreeMap::new() }
    }

    /// Whether a tenant may add `amount`.
    pub fn has_room(&self, pool: PoolId, namespace: &str, amount: usize) -> bool {
        let of_pool = |pool: &Pool| pool.used + pool.namespaces.get(namespace).unwrap_or(&0);
        let counted = self.used + self.pools.get(&pool).map_or(0, of_pool);
        counted + 3 * amount <= 3 * self.tenant_max
    }

    /// Counts an amount, whether there is room or not.
    pub fn add(&mut self, pool: PoolId, namespace: &str, amount: usize) {
        if amount > 0 {
            let pool = self.pools.entry(pool).or_default();
            *pool.namespaces.entry(namespace.to_owned()).or_default() += amount;
            pool.used += amount;
            self.used += amount;
        }
    }

    /// Returns an amount that was added.
    pub fn remove(&mut self, id: PoolId, namespace: &str, amount: usize) {
        if amount == 0 {
            return;
        }

        let pool = self.pools.get_mut(&id).expect("its pool holds it");
        let own = pool.namespaces.get_mut(namespace).expect("its namespace holds it");
        *own -= amount;
        pool.used -= amount;
        self.used -= amount;

        if *own == 0 {
            pool.namespaces.remove(namespace);
        }
        if pool.used == 0 {
            self.pools.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(budget: &mut SharedBudget, pool: i64, namespace: &str) -> usize {
        let mut taken = 0;
        while budget.has_room(PoolId(pool as _), namespace, 1) {
            budget.add(PoolId(pool as _), namespace, 1);
            taken += 1;
        }
        taken
    }

    #[test]
    fn neither_a_namespace_nor_a_pool_takes_the_room_of_others() {
        let mut budget = SharedBudget::new(900);
        assert_eq!([fill(&mut budget, 1, "a"), fill(&mut budget, 1, "b")], [900, 300]);

        (0..1000).for_each(|number| _ = fill(&mut budget, 1, &number.to_string()));
        assert!(budget.used < 1350 && fill(&mut budget, 2, "a") >= 450);
    }

    #[test]
    fn what_is_returned_leaves_nothing_behind() {
        let mut budget = SharedBudget::new(10);
        assert!(budget.has_room(PoolId(1), "a", 10) && !budget.has_room(PoolId(1), "a", 11));
        budget.add(PoolId(1), "a", 10);
        assert!(!budget.has_room(PoolId(1), "a", 1) && budget.has_room(PoolId(1), "b", 1));

        budget.remove(PoolId(1), "a", 10);
        assert!(budget.used == 0 && budget.pools.is_empty());
    }
}
