//! The maps of CephFS against those of a real cluster with two ranks and one standby.

use crate::common::testdata;
use maps::fs::{FsMap, MdsMap};
use types::enc::{Decode, Encode};

/// A peer that gets the maps exactly as Ceph 16 encodes them.
const OCTOPUS: u64 = types::features::PACIFIC & !(1 << 20);
/// The fields that Ceph 20 prints and Ceph 16 does not.
const NEWER_FIELDS: [&str; 5] =
    ["flags_state", "max_xattr_size", "bal_rank_mask", "qdb_leader", "qdb_cluster"];

fn golden() -> FsMap {
    FsMap::from_slice(&testdata("fsmap.bin")).unwrap()
}

#[test]
fn file_system_maps_are_encoded_as_ceph_does() {
    let map = golden();
    assert_eq!(map.encode_for(OCTOPUS), testdata("fsmap.bin"));
    assert_eq!(map.file_systems[&1].encode_for(OCTOPUS), testdata("mdsmap.bin"));
    assert_eq!(map.standby_map(Some(4161)).encode_for(OCTOPUS), testdata("mdsmap-standby.bin"));
    assert_eq!(FsMap { epoch: types::Epoch(17), ..map }.encode_names(), testdata("fsmap-user.bin"));
}

#[test]
fn file_system_maps_are_printed_as_ceph_does() {
    let text = |name| String::from_utf8(testdata(name)).unwrap();
    let (printed, mut dump) = (golden().print(), golden().dump());
    let is_older = |line: &&str| !NEWER_FIELDS.iter().any(|field| line.starts_with(field));
    assert_eq!(
        printed.split_inclusive('\n').filter(is_older).collect::<String>(),
        text("fsmap.txt")
    );
    let fields = dump["filesystems"][0]["mdsmap"].as_object_mut().unwrap();
    fields.retain(|name, _| !NEWER_FIELDS.contains(&name.as_str()));
    assert_eq!(maps::json::pretty(&dump), text("fsmap.json").trim());
}

#[test]
fn the_settings_of_newer_releases_are_stored() {
    let mut map = golden();
    let fs = map.file_systems.get_mut(&1).unwrap();
    (fs.max_xattr_size, fs.bal_rank_mask) = (1 << 20, "0x3".to_owned());
    assert_eq!(FsMap::from_slice(&map.to_vec()).unwrap(), map);
}

#[test]
fn a_kernel_without_msgr2_gets_the_legacy_address_of_each_daemon() {
    let fs = &golden().file_systems[&1];
    let old = MdsMap::from_slice(&fs.encode_for(types::features::REQUIRED_OF_CLIENTS)).unwrap();
    assert_eq!(old.holders()[&0].addrs.to_string(), "v1:127.0.0.1:28811/428316370");
}

#[test]
fn a_damaged_file_system_map_causes_no_panic() {
    let bytes = testdata("fsmap.bin");
    for at in 0..bytes.len() {
        assert!(FsMap::from_slice(&bytes[..at]).is_err());
        let mut damaged = bytes.clone();
        damaged[at] ^= 0xff;
        if let Ok(map) = FsMap::from_slice(&damaged) {
            map.to_vec();
        }
    }
}
