//! The limits on a pool's number of PGs, for operators and for the autoscaler alike.

use crate::failure::Failure;
use crate::osd_service::cores::store_shards_max;
use crate::services::Services;
use maps::pool::PoolOption;
use maps::{PgPool, pool_flags, pool_options};
use types::{PoolId, errno};

/// Says how many PGs the pool is to have; it gets there in steps.
pub fn set_pg_num(
    services: &Services,
    id: PoolId,
    pool: &mut PgPool,
    n: i64,
) -> Result<(), Failure> {
    if pool.has_flag(pool_flags::NOPGCHANGE) {
        return Err(Failure::new(
            errno::EPERM,
            "pool pg_num change is disabled; you must unset nopgchange flag for the pool first",
        ));
    }
    if n == pool.pg_num_target as i64 {
        return Ok(());
    }
    let limit = services.config.number("mon_max_pool_pg_num") as i64;
    if n < 1 || n > limit {
        return Err(Failure::new(
            errno::ERANGE,
            format!(
                "'pg_num' must be greater than 0 and less than or equal to {limit} (you may adjust 'mon max pool pg num' for higher values)"
            ),
        ));
    }
    let n = n as u32;
    let least = pool.pg_num_least(store_shards_max(&services.osd));
    if n < least {
        return Err(Failure::new(
            errno::EOPNOTSUPP,
            format!("pg_num {n} is below {least}: PGs of different store shards are not merged"),
        ));
    }
    if n > pool.pg_num_target {
        check_pg_count(services, Some(id), n as u64, pool.size as u64)?;
    }
    let bound = |name| match pool.options.get(&pool_options::find(name)?.0)? {
        PoolOption::Int(bound) if *bound > 0 => Some(*bound),
        _ => None,
    };
    if let Some(min) = bound("pg_num_min").filter(|min| (n as i64) < *min) {
        return Err(Failure::invalid(format!("specified pg_num {n} < pg_num_min {min}")));
    }
    if let Some(max) = bound("pg_num_max").filter(|max| n as i64 > *max) {
        return Err(Failure::invalid(format!("specified pg_num {n} > pg_num_max {max}")));
    }
    if pool.pg_num_target == pool.pgp_num_target || n < pool.pgp_num_target {
        pool.pgp_num_target = n;
    }
    pool.pg_num_target = n;
    Ok(())
}

/// Refuses PG instances beyond what the OSDs that are in may hold on average. `pool`: the one that is to have `pg_num`
/// PGs, if it is there already.
pub fn check_pg_count(
    s: &Services,
    pool: Option<PoolId>,
    pg_num: u64,
    size: u64,
) -> Result<(), Failure> {
    let map = s.osd.view();
    let osds = map.in_osd_count() as u64;
    if osds == 0 {
        return Ok(());
    }
    let limit = s.config.number("mon_max_pg_per_osd");
    let others = map.pools.iter().filter(|(id, _)| Some(**id) != pool);
    let have: u64 = others.map(|(_, p)| p.pg_num_target as u64 * p.size as u64).sum();
    let all = have + pg_num * size;
    if all / osds > limit {
        let which = pool.map_or(String::new(), |pool| format!("pool id {} ", pool.0));
        let text = format!(
            "{which}pg_num {pg_num} size {size} would mean {all} total pgs, which exceeds max {} (mon_max_pg_per_osd {limit} * num_in_osds {osds})",
            limit * osds
        );
        return Err(Failure::new(errno::ERANGE, text));
    }
    Ok(())
}
