//! A disk's label: the OSD that it belongs to, from the store's superblock or from the LUKS2 header in front of it.

use anyhow::Context;
use seastore::Superblock;
use std::io::Read;
use std::path::Path;
use types::node::BLOCK_SIZE;
use types::{Fsid, OsdId};

/// The size of a LUKS2 header with its key slots.
pub const HEADER_BYTES: u64 = 16 << 20;
/// The magic and the version of a LUKS2 header.
const LUKS2: &[u8] = b"LUKS\xba\xbe\x00\x02";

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
        let text = |offset: usize, size: usize| {
            let field = first.get(offset..offset + size)?;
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
        let file = std::fs::File::open(path);
        file.and_then(|file| file.take(BLOCK_SIZE as u64).read_to_end(&mut first))
            .with_context(|| format!("cannot read {}", path.display()))?;
        first.resize(BLOCK_SIZE, 0);
        Ok(Self::decode(&first))
    }
}
