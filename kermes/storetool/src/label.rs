//! A disk's label: the OSD that it belongs to, from the store's superblock or from the LUKS2 header in front of it.

use anyhow::Context;
use seastore::Superblock;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::Path;
use types::node::BLOCK_SIZE;
use types::{Fsid, OsdId};

/// The size of a LUKS2 header with its key slots.
pub const HEADER_BYTES: u64 = 16 << 20;
/// The magic and the version of a LUKS2 header.
const LUKS2: &[u8] = b"LUKS\xba\xbe\x00\x02";
/// The same of the second header, and where `luks::format` puts that.
const LUKS2_SECOND: &[u8] = b"SKUL\xba\xbe\x00\x02";
const SECOND_OFFSET: u64 = 16 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Label {
    pub cluster: Fsid,
    pub osd: OsdId,
    pub uuid: Fsid,
    /// Whether the store is behind a LUKS2 header.
    pub is_encrypted: bool,
}

impl Label {
    /// Reads the first block of a disk. A LUKS2 header counts only if it names a cluster (docs/formats.md).
    pub(crate) fn decode(first: &[u8]) -> Option<Self> {
        if !first.starts_with(LUKS2) {
            return Superblock::decode(first).ok().as_ref().map(Self::of_store);
        }
        Self::of_header(first)
    }

    /// Reads the second LUKS2 header, from which cryptsetup repairs the first.
    pub(crate) fn of_second_header(disk: &File) -> Option<Self> {
        let mut header = [0; BLOCK_SIZE];
        disk.read_exact_at(&mut header, SECOND_OFFSET).ok()?;
        Self::of_header(&header).filter(|_| header.starts_with(LUKS2_SECOND))
    }

    fn of_header(header: &[u8]) -> Option<Self> {
        let text = |offset: usize, size: usize| {
            let field = header.get(offset..offset + size)?;
            std::str::from_utf8(field.split(|byte| *byte == 0).next()?).ok()
        };
        Some(Self {
            cluster: Fsid::parse(text(208, 48)?.strip_prefix("kermes:")?)?,
            osd: OsdId(text(24, 48)?.strip_prefix("osd.")?.parse().ok()?),
            uuid: Fsid::parse(text(168, 40)?)?,
            is_encrypted: true,
        })
    }

    pub(crate) fn of_store(sb: &Superblock) -> Self {
        Self { cluster: sb.cluster, osd: sb.osd, uuid: sb.osd_uuid, is_encrypted: false }
    }

    /// Reads the label without claiming the disk, so its OSD may be running.
    pub fn read(path: &Path) -> anyhow::Result<Option<Self>> {
        let mut first = Vec::new();
        let failed = || format!("cannot read {}", path.display());
        let file = File::open(path).with_context(failed)?;
        let read = (&file).take(BLOCK_SIZE as u64).read_to_end(&mut first);
        first.resize(BLOCK_SIZE, 0);
        match Self::decode(&first).or_else(|| Self::of_second_header(&file)) {
            None => read.map(|_| None).with_context(failed),
            label => Ok(label),
        }
    }
}
