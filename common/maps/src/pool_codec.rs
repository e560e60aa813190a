//! How a pool is encoded (`pg_pool_t` version 29, 30 in stretched clusters; docs/ceph-protocol.md section 5).

use crate::osd_map::wire::versioned_since;
use crate::pool::{HitSetParams, PgPool, PoolKind, PoolOption, StretchPool};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::{Decode, DecodeError, Encode, Reader, Result, versioned};

impl Encode for HitSetParams {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.kind.encode(out);
            out.extend_from_slice(&self.body);
        })
    }
}
impl Decode for HitSetParams {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (_, mut r) = r.versioned("HitSet::Params", 1)?;
        Ok(Self { kind: r.u8()?, body: Bytes::copy_from_slice(r.rest()) })
    }
}

fn put_options(out: &mut Vec<u8>, options: &BTreeMap<i32, PoolOption>) {
    versioned(out, 2, 1, |out| {
        (options.len() as u32).encode(out);
        for (key, value) in options {
            key.encode(out);
            match value {
                PoolOption::Text(text) => {
                    0i32.encode(out);
                    text.encode(out);
                }
                PoolOption::Int(int) => {
                    1i32.encode(out);
                    int.encode(out);
                }
                PoolOption::Float(float) => {
                    2i32.encode(out);
                    float.encode(out);
                }
            }
        }
    })
}

fn get_options(r: &mut Reader<'_>) -> Result<BTreeMap<i32, PoolOption>> {
    let (_, mut r) = versioned_since(r, "pool_opts_t", 2, 2)?;
    let count = r.count("pool options", 12)?;
    let mut options = BTreeMap::new();
    for _ in 0..count {
        let key = r.i32()?;
        let value = match r.i32()? {
            0 => PoolOption::Text(r.get()?),
            1 => PoolOption::Int(r.i64()?),
            2 => PoolOption::Float(r.f64()?),
            kind => {
                let value = kind as u32 as u64;
                return Err(DecodeError::Invalid { what: "kind of pool option", value });
            }
        };
        options.insert(key, value);
    }
    Ok(options)
}

impl Encode for PgPool {
    fn encode(&self, out: &mut Vec<u8>) {
        let version = if self.stretch.is_some() { 30 } else { 29 };
        versioned(out, version, 5, |out| put_body(self, out))
    }
}

fn put_body(pool: &PgPool, out: &mut Vec<u8>) {
    (pool.kind as u8).encode(out);
    pool.size.encode(out);
    pool.crush_rule.encode(out);
    pool.object_hash.encode(out);
    pool.pg_num.encode(out);
    pool.pgp_num.encode(out);
    // "Localized" PGs, gone since 2011.
    0u64.encode(out);
    pool.last_change.encode(out);
    pool.snap_seq.encode(out);
    pool.snap_epoch.encode(out);
    pool.snaps.encode(out);
    pool.removed_snaps.encode(out);
    pool.auid.encode(out);
    pool.flags.encode(out);
    // Crash replay interval, gone.
    0u32.encode(out);
    pool.min_size.encode(out);
    pool.quota_max_bytes.encode(out);
    pool.quota_max_objects.encode(out);
    pool.tiers.encode(out);
    pool.tier_of.encode(out);
    pool.cache_mode.encode(out);
    pool.read_tier.encode(out);
    pool.write_tier.encode(out);
    pool.properties.encode(out);
    pool.hit_set_params.encode(out);
    pool.hit_set_period.encode(out);
    pool.hit_set_count.encode(out);
    pool.stripe_width.encode(out);
    pool.target_max_bytes.encode(out);
    pool.target_max_objects.encode(out);
    pool.cache_target_dirty_ratio_micro.encode(out);
    pool.cache_target_full_ratio_micro.encode(out);
    pool.cache_min_flush_age.encode(out);
    pool.cache_min_evict_age.encode(out);
    pool.erasure_code_profile.encode(out);
    pool.last_force_op_resend_preluminous.encode(out);
    pool.min_read_recency_for_promote.encode(out);
    pool.expected_num_objects.encode(out);
    pool.cache_target_dirty_high_ratio_micro.encode(out);
    pool.min_write_recency_for_promote.encode(out);
    pool.use_gmt_hitset.encode(out);
    pool.fast_read.encode(out);
    pool.hit_set_grade_decay_rate.encode(out);
    pool.hit_set_search_last_n.encode(out);
    put_options(out, &pool.options);
    pool.last_force_op_resend_prenautilus.encode(out);
    pool.applications.encode(out);
    pool.create_time.encode(out);
    pool.pg_num_target.encode(out);
    pool.pgp_num_target.encode(out);
    pool.pg_num_pending.encode(out);
    // Two epochs of a merge that only 14.1 had here.
    0u64.encode(out);
    pool.last_force_op_resend.encode(out);
    pool.pg_autoscale_mode.encode(out);
    pool.last_pg_merge.encode(out);
    if let Some(stretch) = &pool.stretch {
        stretch.bucket_count.encode(out);
        stretch.bucket_target.encode(out);
        stretch.bucket_barrier.encode(out);
        stretch.mandatory_member.encode(out);
    }
}

impl Decode for PgPool {
    /// Reads versions 29 and 30 and the known part of later ones.
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (version, mut r) = versioned_since(r, "pg_pool_t", 30, 29)?;
        let r = &mut r;
        let kind = match r.u8()? {
            1 => PoolKind::Replicated,
            3 => PoolKind::Erasure,
            kind => return Err(DecodeError::Invalid { what: "pool type", value: kind as u64 }),
        };
        let size = r.u8()?;
        let crush_rule = r.u8()?;
        let object_hash = r.u8()?;
        let pg_num = r.u32()?;
        let pgp_num = r.u32()?;
        for count in [pg_num, pgp_num] {
            // More would overflow the mask; Ceph's own limit (65536 per pool by default) is lower.
            if count == 0 || count > 1 << 31 {
                return Err(DecodeError::Invalid { what: "pg_num", value: count as u64 });
            }
        }
        r.skip("localized PGs", 8)?;
        // Field order is the wire order, so each line reads the next field.
        let mut pool = Self {
            kind,
            size,
            crush_rule,
            object_hash,
            pg_num,
            pgp_num,
            last_change: r.get()?,
            snap_seq: r.get()?,
            snap_epoch: r.get()?,
            snaps: r.get()?,
            removed_snaps: r.get()?,
            auid: r.get()?,
            flags: r.get()?,
            min_size: {
                r.skip("crash replay interval", 4)?;
                r.get()?
            },
            quota_max_bytes: r.get()?,
            quota_max_objects: r.get()?,
            tiers: r.get()?,
            tier_of: r.get()?,
            cache_mode: r.get()?,
            read_tier: r.get()?,
            write_tier: r.get()?,
            properties: r.get()?,
            hit_set_params: r.get()?,
            hit_set_period: r.get()?,
            hit_set_count: r.get()?,
            stripe_width: r.get()?,
            target_max_bytes: r.get()?,
            target_max_objects: r.get()?,
            cache_target_dirty_ratio_micro: r.get()?,
            cache_target_full_ratio_micro: r.get()?,
            cache_min_flush_age: r.get()?,
            cache_min_evict_age: r.get()?,
            erasure_code_profile: r.get()?,
            last_force_op_resend_preluminous: r.get()?,
            min_read_recency_for_promote: r.get()?,
            expected_num_objects: r.get()?,
            cache_target_dirty_high_ratio_micro: r.get()?,
            min_write_recency_for_promote: r.get()?,
            use_gmt_hitset: r.get()?,
            fast_read: r.get()?,
            hit_set_grade_decay_rate: r.get()?,
            hit_set_search_last_n: r.get()?,
            options: get_options(r)?,
            last_force_op_resend_prenautilus: r.get()?,
            applications: r.get()?,
            create_time: r.get()?,
            pg_num_target: r.get()?,
            pgp_num_target: r.get()?,
            pg_num_pending: r.get()?,
            last_force_op_resend: {
                r.skip("merge epochs", 8)?;
                r.get()?
            },
            pg_autoscale_mode: r.get()?,
            last_pg_merge: r.get()?,
            stretch: None,
        };
        if version >= 30 {
            let stretch = StretchPool {
                bucket_count: r.u32()?,
                bucket_target: r.u32()?,
                bucket_barrier: r.u32()?,
                mandatory_member: r.i32()?,
            };
            pool.stretch = (stretch.bucket_count != 0).then_some(stretch);
        }
        Ok(pool)
    }
}
