//! How much a cluster and its pools hold.

use super::Rados;
use super::pool::{IoCtx, pool_name};
use crate::error::{Errno, status};
use crate::ffi::Out;
use client::{Completion, Request};
use messenger::messages::PoolStat;
use rbd::Cluster;
use std::ffi::c_int;

/// `struct rados_cluster_stat_t`.
#[repr(C)]
pub struct ClusterUsage {
    kb: u64,
    kb_used: u64,
    kb_avail: u64,
    objects: u64,
}

/// `struct rados_pool_stat_t`.
#[repr(C)]
pub struct PoolUsage([u64; 16]);

impl PoolUsage {
    /// `per_pool` is whether the OSDs' stores count space by pool. Otherwise only the sizes of objects are known.
    fn new(PoolStat { sum, store, .. }: &PoolStat, per_pool: bool) -> Self {
        let bytes = |data: i64| match per_pool {
            true => data.saturating_add(store.omap_allocated),
            false => sum.num_bytes.saturating_add(sum.num_omap_bytes),
        };
        let fields = [
            bytes(store.allocated),
            bytes(store.allocated).saturating_add(1023) / 1024,
            sum.num_objects,
            sum.num_object_clones,
            sum.num_object_copies,
            sum.num_objects_missing_on_primary,
            sum.num_objects_unfound,
            sum.num_objects_degraded,
            sum.num_rd,
            sum.num_rd_kb,
            sum.num_wr,
            sum.num_wr_kb,
            bytes(store.data_stored),
            store.data_compressed_original,
            store.data_compressed,
            store.data_compressed_allocated,
        ];
        Self(fields.map(|count| count.max(0) as u64))
    }
}

pub extern "C" fn rados_cluster_stat(rados: &Rados, out: Out<ClusterUsage>) -> c_int {
    status(|| {
        out.write(rados.connection()?.engine.call(async |local| {
            match local.cluster.request(Request::Statfs { pool: None }).await? {
                Completion::Statfs(reply) => Ok(ClusterUsage {
                    kb: reply.kb,
                    kb_used: reply.kb_used,
                    kb_avail: reply.kb_avail,
                    objects: reply.num_objects,
                }),
                _ => Err(Errno(libc::EIO)),
            }
        })?);
        Ok(())
    })
}

pub extern "C" fn rados_ioctx_pool_stat(io: &IoCtx, out: Out<PoolUsage>) -> c_int {
    status(|| {
        out.write(io.call(async |_, pool| {
            let name = pool_name(&pool.cluster, pool.id)?;
            match pool.cluster.request(Request::PoolStats { pools: vec![name.clone()] }).await? {
                Completion::PoolStats(reply) => {
                    let stat = reply.stats.get(&name).ok_or(Errno::NOT_FOUND)?;
                    Ok(PoolUsage::new(stat, reply.per_pool))
                }
                _ => Err(Errno(libc::EIO)),
            }
        })?);
        Ok(())
    })
}
