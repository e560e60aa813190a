//! Replies to clients that ask how much space the cluster or its pools use.

use crate::services::Services;
use messenger::Message;
use messenger::messages::{self, TypedMessage};
use types::DecodeError;

pub fn statfs(services: &Services, msg: &Message) -> Result<Message, DecodeError> {
    let q = messages::Statfs::from_message(msg)?;
    let space = services.stats.space();
    let sum = services.stats.sum(services.osd.map(), q.pool);
    let mut reply = messages::StatfsReply {
        fsid: services.mon.map.fsid,
        version: services.stats.version,
        kb: space.total >> 10,
        kb_used: space.used >> 10,
        kb_avail: space.available >> 10,
        num_objects: sum.counts.num_objects.max(0) as u64,
    };
    if let Some(pool) = q.pool {
        let rate = services.osd.map().pool(pool).map_or(1.0, |p| p.raw_used_rate());
        reply.kb_used = (sum.raw() as f64 / rate) as u64 >> 10;
        reply.kb_avail = crate::fullness::MaxAvail::new(services).of(pool) >> 10;
        reply.kb = reply.kb_used + reply.kb_avail;
    }
    Ok(reply.into_message(msg.tid))
}

pub fn pool_stats(services: &Services, msg: &Message) -> Result<Message, DecodeError> {
    let query = messages::GetPoolStats::from_message(msg)?;
    let map = services.osd.map();
    let stats = query
        .pools
        .into_iter()
        .filter_map(|name| {
            let pool = map.pool_id(&name)?;
            let sum = services.stats.sum(map, Some(pool));
            let mut stat = messages::PoolStat { sum: sum.counts, ..Default::default() };
            stat.sum.num_object_copies = sum.counts.num_objects * map.pools[&pool].size as i64;
            stat.log_size = sum.log_entries as i64;
            stat.ondisk_log_size = sum.log_entries as i64;
            stat.up = sum.up as i32;
            stat.acting = sum.acting as i32;
            stat.store.allocated = sum.allocated() as i64;
            stat.store.data_compressed = sum.compressed.allocated as i64;
            stat.store.data_compressed_allocated = sum.compressed.allocated as i64;
            stat.store.data_compressed_original = sum.compressed.original as i64;
            stat.store.data_stored = sum.bytes_raw as i64;
            stat.num_store_stats = map.up_osd_count() as i32;
            Some((name, stat))
        })
        .collect();
    let reply = messages::PoolStatsReply { fsid: map.fsid, stats, per_pool: true };
    Ok(reply.into_message(msg.tid))
}
