//! What a machine's monitor is told of the disk, and what the client's thread is told of the machine.

use super::inflight::Record;
use super::request::{DISCARD_MAX, SECTOR, SEGMENT_BYTES_MAX, SEGMENTS_MAX};
use std::fs::File;
use std::os::unix::net::UnixStream;
use std::sync::mpsc as replies;
use types::node::BLOCK_SIZE;
use vhost::vhost_user::message::VhostUserVirtioFeatures;
use vhost_user_backend::VringMutex;
use virtio_bindings::{virtio_blk as blk, virtio_config, virtio_ring};
use vm_memory::{GuestMemoryAtomic, GuestMemoryMmap};

pub type Memory = GuestMemoryAtomic<GuestMemoryMmap>;
pub type Ring = VringMutex<Memory>;

/// The longest ring that a monitor may set up: QEMU's limit.
pub const RING_MAX: usize = 1024;
/// Discards that are smaller, or do not begin at a multiple of it, free little: what the kernel's rbd driver says.
const DISCARD_UNIT: u32 = 64 << 10;

/// What the client's thread is told and asked. A question is answered by a value, or by dropping the sender.
pub enum Event {
    /// There may be requests in this ring.
    Kick { queue: usize, ring: Ring },
    /// The guest kicks this ring by this eventfd from now on, or not at all.
    Kicker { queue: usize, ring: Ring, eventfd: Option<File> },
    /// The ring is taken away from the guest: to be answered when none of its requests is under way.
    Stop { queue: usize, done: replies::Sender<()> },
    /// Bytes of the image.
    Size(replies::Sender<u64>),
    /// Where each queue records its requests in flight. A thread gets `None` for the queues of other threads.
    Records(Vec<Option<Record>>),
    /// The socket for requests to the monitor.
    Channel(UnixStream),
}

pub fn features(is_read_only: bool) -> u64 {
    let changes = [blk::VIRTIO_BLK_F_DISCARD, blk::VIRTIO_BLK_F_WRITE_ZEROES];
    let all = [
        virtio_config::VIRTIO_F_VERSION_1,
        virtio_ring::VIRTIO_RING_F_INDIRECT_DESC,
        virtio_ring::VIRTIO_RING_F_EVENT_IDX,
        blk::VIRTIO_BLK_F_SIZE_MAX,
        blk::VIRTIO_BLK_F_SEG_MAX,
        blk::VIRTIO_BLK_F_BLK_SIZE,
        blk::VIRTIO_BLK_F_TOPOLOGY,
        blk::VIRTIO_BLK_F_FLUSH,
        blk::VIRTIO_BLK_F_MQ,
    ];
    let more = if is_read_only { &[blk::VIRTIO_BLK_F_RO][..] } else { &changes };
    let bits = all.iter().chain(more).fold(0, |bits, feature| bits | 1 << feature);
    bits | (VhostUserVirtioFeatures::PROTOCOL_FEATURES | VhostUserVirtioFeatures::LOG_ALL).bits()
}

/// `struct virtio_blk_config` up to the fields of discards and zeros (Virtio 1.2, 5.2.4), little endian.
pub fn configuration(size: u64, queues: u16) -> Vec<u8> {
    let sectors_max = (DISCARD_MAX / SECTOR) as u32;
    let mut config = (size / SECTOR).to_le_bytes().to_vec();
    config.extend(SEGMENT_BYTES_MAX.to_le_bytes());
    config.extend(SEGMENTS_MAX.to_le_bytes());
    // There is no geometry.
    config.extend([0; 4]);
    config.extend((SECTOR as u32).to_le_bytes());
    // Topology: the physical block, its offset, and the least efficient request. A smaller write makes an OSD read first.
    let physical_sectors = BLOCK_SIZE as u16 / SECTOR as u16;
    config.extend([physical_sectors.ilog2() as u8, 0]);
    config.extend(physical_sectors.to_le_bytes());
    // There is no optimal request size, and no switch of a cache.
    config.extend([0; 6]);
    config.extend(queues.to_le_bytes());
    // Discards: the longest, segments, alignment.
    [sectors_max, 1, DISCARD_UNIT / SECTOR as u32]
        .iter()
        .for_each(|field| config.extend(field.to_le_bytes()));
    // Zeros: the longest, segments, and that they may take no space.
    [sectors_max, 1, 1].iter().for_each(|field: &u32| config.extend(field.to_le_bytes()));
    config
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::mem::offset_of;

    #[test]
    fn the_configuration_has_its_fields_where_guests_look() {
        let config = configuration(1 << 30, 4);
        let field = |at: usize| u32::from_le_bytes(config[at..at + 4].try_into().unwrap());
        assert_eq!(field(offset_of!(blk::virtio_blk_config, capacity)), 1 << 21);
        assert_eq!(field(offset_of!(blk::virtio_blk_config, seg_max)), SEGMENTS_MAX);
        assert_eq!(field(offset_of!(blk::virtio_blk_config, blk_size)), 512);
        assert_eq!(512 << config[offset_of!(blk::virtio_blk_config, physical_block_exp)], 4096);
        assert_eq!(config[offset_of!(blk::virtio_blk_config, min_io_size)], 8);
        assert_eq!(config[offset_of!(blk::virtio_blk_config, num_queues)], 4);
        assert_eq!(field(offset_of!(blk::virtio_blk_config, discard_sector_alignment)), 128);
        assert_eq!(config[offset_of!(blk::virtio_blk_config, write_zeroes_may_unmap)], 1);
    }

    #[test]
    fn an_image_for_reading_offers_no_changes() {
        let has = |features: u64, bit: u32| features & 1 << bit != 0;
        assert!(has(features(true), blk::VIRTIO_BLK_F_RO));
        assert!(!has(features(true), blk::VIRTIO_BLK_F_DISCARD));
        assert!(!has(features(false), blk::VIRTIO_BLK_F_RO));
        assert!(has(features(false), blk::VIRTIO_BLK_F_WRITE_ZEROES));
    }
}
