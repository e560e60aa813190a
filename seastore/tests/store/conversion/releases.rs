//! The stores in `seastore/testdata/`, which the code of earlier releases has written. Their README has the layout.

use crate::common::{BLOCK, Disk, Model, ZONES};
use crate::world::World;
use seastore::*;
use types::enc::Reader;
use types::hash::crc32c;
use types::zone::ZoneTraits;

/// The other files repeat parts of this one.
const BASE: &str = "0.4.0-mixed";

/// A store of an earlier release, whose superblock has been upgraded as the OSD does before it mounts.
pub struct OldStore {
    pub name: &'static str,
    pub disk: Disk,
    pub superblock: Superblock,
    /// All that the release has stored.
    pub model: Model,
}

impl OldStore {
    /// # Panics
    /// If a read-only mount does not find what the release has stored.
    pub fn load(name: &'static str) -> Self {
        let image = image_of(name);
        let mut r = Reader::new(&image);
        let (device_bytes, digest) = (r.u64().unwrap(), r.u32().unwrap());
        let mut disk = read_disk(&mut r, device_bytes);

        let first = disk.read(0, BLOCK);
        let old = probe(device_bytes, &first, &first).unwrap();
        assert!(!old.has_hashes, "{name} is not old");
        let config = StoreConfig { salvage: true, ..StoreConfig::new(old, 0, 1000) };
        let model = World::formatted(disk.clone(), config).contents();
        assert_eq!(digest_of(&model), digest, "{name}");

        let superblock = old.upgraded();
        if superblock.zones.is_none() {
            superblock.offsets().into_iter().for_each(|at| disk.write(at, &superblock.encode()));
        }
        Self { name, disk, superblock, model }
    }

    /// Not mounted.
    pub fn open(&self, cache_bytes: usize) -> World {
        let config = StoreConfig { cache_bytes, ..StoreConfig::new(self.superblock, 0, 1001) };
        World::opened(self.disk.clone(), config)
    }
}

fn read_disk(r: &mut Reader<'_>, device_bytes: u64) -> Disk {
    let written: Vec<u32> = (0..r.u32().unwrap()).map(|_| r.u32().unwrap()).collect();
    let (mut disk, mut block) = (Disk::default(), 0);
    while !r.is_empty() {
        block += u64::from(r.u32().unwrap());
        disk.write(block * BLOCK as u64, r.take("block", BLOCK).unwrap());
    }
    if written.is_empty() {
        return disk;
    }

    let mut zoned = Disk::zoned(ZoneTraits { active_max: 6, ..ZONES }, device_bytes);
    for (offset, bytes) in (0..).step_by(ZONES.bytes as usize).zip(written) {
        zoned.write(offset, &disk.read(offset, bytes as usize));
    }
    zoned
}

fn digest_of(model: &Model) -> u32 {
    let mut crc = !0;
    let mut add = |b: &[u8]| crc = crc32c(crc32c(crc, &(b.len() as u64).to_le_bytes()), b);
    for (o, object) in model {
        [o.name.as_bytes(), &object.data, &object.header].into_iter().for_each(&mut add);
        for (key, value) in object.xattrs.iter().chain(&object.omap) {
            add(key);
            add(value);
        }
    }
    crc
}

fn image_of(name: &str) -> Vec<u8> {
    let packed = std::fs::read(format!("{}/testdata/{name}.lz", env!("CARGO_MANIFEST_DIR")));
    let mut image = if name == BASE { Vec::new() } else { image_of(BASE) };
    let base_len = image.len();
    unpack(&packed.unwrap(), &mut image);
    image.split_off(base_len)
}

fn unpack(mut packed: &[u8], image: &mut Vec<u8>) {
    fn number(bytes: &mut &[u8]) -> usize {
        let low = usize::from(*bytes.split_off_first().unwrap());
        if low < 128 { low } else { low & 127 | number(bytes) << 7 }
    }

    let mut distance = 1;
    while !packed.is_empty() {
        let literals = number(&mut packed);
        image.extend_from_slice(packed.split_off(..literals).unwrap());
        let end = image.len() + number(&mut packed);
        distance = Some(number(&mut packed)).filter(|new| *new > 0).unwrap_or(distance);
        let start = image.len() - distance;
        while image.len() < end {
            image.extend_from_within(start..image.len().min(start + end - image.len()));
        }
    }
}
