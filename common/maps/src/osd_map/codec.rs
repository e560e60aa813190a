//! How a full OSDMap is encoded (docs/ceph-protocol.md section 5).
//!
//! ```text
//! wrapper version 8 {
//!   client section, version 9: what clients need
//!   osd section, version 9: the rest (10 with stretch mode, 11 with blocklisted networks)
//!   u32 crc32c of all other bytes of the wrapper, its 6-byte header included, seed !0
//! }
//! ```

use crate::osd_map::wire::{get_wrapped, put_addr_map, put_wrapped};
use crate::osd_map::{OsdAddrs, OsdMap, StretchMode};
use crate::release::Release;
use bytes::Bytes;
use types::enc::{DecodeError, Encode, Reader, Result, versioned};
use types::{EntityAddrVec, Fsid};

pub fn encode_with_crc(map: &OsdMap) -> (Vec<u8>, u32) {
    let mut out = Vec::with_capacity(1024 + map.crush_raw.len() + 400 * map.state.len());
    let sections = |out: &mut Vec<u8>| {
        versioned(out, 9, 1, |out| put_client_section(map, out));
        let version = match (map.range_blocklist.is_empty(), map.stretch) {
            (false, _) => 11,
            (true, Some(_)) => 10,
            (true, None) => 9,
        };
        versioned(out, version, 1, |out| put_osd_section(map, out, version));
    };
    let crc = put_wrapped(&mut out, sections, |_| {});
    (out, crc)
}

fn put_addrs(map: &OsdMap, out: &mut Vec<u8>, pick: impl Fn(&OsdAddrs) -> &EntityAddrVec) {
    (map.addrs.len() as u32).encode(out);
    for addrs in &map.addrs {
        pick(addrs).encode(out);
    }
}

fn put_client_section(map: &OsdMap, out: &mut Vec<u8>) {
    map.fsid.encode(out);
    map.epoch.encode(out);
    map.created.encode(out);
    map.modified.encode(out);
    map.pools.encode(out);
    map.pool_names.encode(out);
    map.pool_max.encode(out);
    map.flags.encode(out);
    map.max_osd().encode(out);
    map.state.encode(out);
    map.weight.encode(out);
    put_addrs(map, out, |a| &a.client);
    map.pg_temp.encode(out);
    map.primary_temp.encode(out);
    map.primary_affinity.encode(out);
    map.crush_raw.encode(out);
    map.erasure_code_profiles.encode(out);
    map.pg_upmap.encode(out);
    map.pg_upmap_items.encode(out);
    map.crush_version.encode(out);
    map.new_removed_snaps.encode(out);
    map.new_purged_snaps.encode(out);
    map.last_up_change.encode(out);
    map.last_in_change.encode(out);
}

fn put_osd_section(map: &OsdMap, out: &mut Vec<u8>, version: u8) {
    put_addrs(map, out, |a| &a.heartbeat_back);
    map.info.encode(out);
    put_addr_map(out, &map.blocklist);
    put_addrs(map, out, |a| &a.cluster);
    map.cluster_snapshot_epoch.encode(out);
    map.cluster_snapshot.encode(out);
    map.uuid.encode(out);
    map.xinfo.encode(out);
    put_addrs(map, out, |a| &a.heartbeat_front);
    map.nearfull_ratio.encode(out);
    map.full_ratio.encode(out);
    map.backfillfull_ratio.encode(out);
    map.require_min_compat_client.0.encode(out);
    map.require_osd_release.0.encode(out);
    map.removed_snaps_queue.encode(out);
    map.crush_node_flags.encode(out);
    map.device_class_flags.encode(out);
    if version >= 10 {
        map.stretch.is_some().encode(out);
        map.stretch.unwrap_or_default().put_fields(out);
    }
    if version >= 11 {
        put_addr_map(out, &map.range_blocklist);
    }
}

pub fn decode(bytes: &[u8]) -> Result<OsdMap> {
    let mut r = Reader::new(bytes);
    let wrapped = get_wrapped(&mut r, "OSDMap", (9, 9), (11, 9))?;
    r.finish("OSDMap")?;
    let mut map = OsdMap::new(Fsid::default(), Default::default());
    get_client_section(&mut map, wrapped.client.1)?;
    get_osd_section(&mut map, wrapped.osd.1, wrapped.osd.0)?;
    map.imply_release_flags();
    Ok(map)
}

fn get_client_section(map: &mut OsdMap, mut r: Reader<'_>) -> Result<()> {
    let r = &mut r;
    map.fsid = r.get()?;
    map.epoch = r.get()?;
    map.created = r.get()?;
    map.modified = r.get()?;
    map.pools = r.get()?;
    map.pool_names = r.get()?;
    map.pool_max = r.get()?;
    map.flags = r.get()?;
    let max_osd = r.u32()?;
    map.state = r.get()?;
    // The bytes of `state` have arrived, so they bound what the other vectors take.
    if map.state.len() != max_osd as usize || max_osd > crate::OSD_COUNT_MAX {
        return Err(DecodeError::Invalid { what: "max_osd", value: max_osd as u64 });
    }
    map.set_max_osd(max_osd);
    map.weight = r.get()?;
    get_addrs(map, r, |a| &mut a.client)?;
    map.pg_temp = r.get()?;
    map.primary_temp = r.get()?;
    map.primary_affinity = r.get()?;
    if !map.primary_affinity.is_empty() {
        check_len(map, "primary affinities", map.primary_affinity.len())?;
    }
    map.set_crush_raw(Bytes::copy_from_slice(r.blob()?))?;
    map.erasure_code_profiles = r.get()?;
    map.pg_upmap = r.get()?;
    map.pg_upmap_items = r.get()?;
    map.crush_version = r.get()?;
    map.new_removed_snaps = r.get()?;
    map.new_purged_snaps = r.get()?;
    map.last_up_change = r.get()?;
    map.last_in_change = r.get()?;
    check_len(map, "weights", map.weight.len())
}

fn get_osd_section(map: &mut OsdMap, mut r: Reader<'_>, version: u8) -> Result<()> {
    let r = &mut r;
    get_addrs(map, r, |a| &mut a.heartbeat_back)?;
    map.info = r.get()?;
    map.blocklist = r.get()?;
    get_addrs(map, r, |a| &mut a.cluster)?;
    map.cluster_snapshot_epoch = r.get()?;
    map.cluster_snapshot = r.get()?;
    map.uuid = r.get()?;
    map.xinfo = r.get()?;
    get_addrs(map, r, |a| &mut a.heartbeat_front)?;
    map.nearfull_ratio = r.get()?;
    map.full_ratio = r.get()?;
    map.backfillfull_ratio = r.get()?;
    map.require_min_compat_client = Release(r.u8()?);
    map.require_osd_release = Release(r.u8()?);
    map.removed_snaps_queue = r.get()?;
    map.crush_node_flags = r.get()?;
    map.device_class_flags = r.get()?;
    if version >= 10 {
        let on = r.bool()?;
        let fields = StretchMode::get_fields(r)?;
        map.stretch = on.then_some(fields);
    }
    if version >= 11 {
        map.range_blocklist = r.get()?;
    }
    check_len(map, "osd infos", map.info.len())?;
    check_len(map, "uuids", map.uuid.len())?;
    check_len(map, "osd extra infos", map.xinfo.len())
}

fn check_len(map: &OsdMap, what: &'static str, len: usize) -> Result<()> {
    if len == map.state.len() {
        return Ok(());
    }
    Err(DecodeError::Invalid { what, value: len as u64 })
}

fn get_addrs(
    map: &mut OsdMap,
    r: &mut Reader<'_>,
    pick: impl Fn(&mut OsdAddrs) -> &mut EntityAddrVec,
) -> Result<()> {
    let count = r.count("addresses", 1)?;
    check_len(map, "addresses", count)?;
    for addrs in &mut map.addrs {
        *pick(addrs) = r.get()?;
    }
    Ok(())
}
