//! The maps of CephFS against those of a real cluster with two ranks and one standby.

use crate::common::testdata;
use maps::fs::{FsMap, MdsMap};
use types::enc::{Decode, Encode};

fn golden() -> FsMap {
    FsMap::from_slice(&testdata("fsmap.bin")).unwrap()
}

#[test]
fn file_system_maps_are_encoded_as_ceph_does() {
    let map = golden();
    assert_eq!(map.to_vec(), testdata("fsmap.bin"));
    assert_eq!(map.file_systems[&1].to_vec(), testdata("mdsmap.bin"));
    assert_eq!(map.standby_map(Some(4161)).to_vec(), testdata("mdsmap-standby.bin"));
    assert_eq!(FsMap { epoch: types::Epoch(17), ..map }.encode_names(), testdata("fsmap-user.bin"));
}

#[test]
fn file_system_maps_are_printed_as_ceph_does() {
    let text = |name| String::from_utf8(testdata(name)).unwrap();
    assert_eq!(golden().print(), text("fsmap.txt"));
    assert_eq!(maps::json::pretty(&golden().dump()), text("fsmap.json").trim());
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
