//! `kermes osd mkfs`: an empty store on a device.

use super::device::{open_device, read_superblock};
use anyhow::{Context, bail, ensure};
use clap::Args;
use cli::daemon;
use runtime::device::Device;
use runtime::signatures::{self, Signature};
use seastore::{MkfsParams, ProbeError};
use std::path::{Path, PathBuf};
use types::node::BLOCK_SIZE;
use types::node::aligned_buf;
use types::zone::ZoneOp;
use types::{Fsid, OsdId};

#[derive(Debug, Args)]
pub struct MkfsArgs {
    /// Block device or existing file.
    #[arg(long, value_name = "PATH")]
    pub device: PathBuf,
    /// Number of the OSD: N of osd.N.
    #[arg(long, value_name = "N")]
    pub id: u32,
    /// The cluster's id, as `ceph fsid` prints it.
    #[arg(long, value_name = "UUID", value_parser = cli::parse_fsid)]
    pub fsid: Fsid,
    /// The OSD's own id; a new one by default.
    #[arg(long, value_name = "UUID", value_parser = cli::parse_fsid)]
    pub osd_uuid: Option<Fsid>,
    /// Store shards, each with its own journal: a power of two up to 256. The default is one for each core
    /// that an OSD on this device would use. `kermes osd --cores` and `kermes store reshard` can change
    /// the number later, except on a zoned device, where the default is as many as fit, up to 8.
    #[arg(long, value_name = "N")]
    pub shards: Option<u16>,
    /// Overwrite existing contents. Without this, a device with any signature that `blkid` knows is refused,
    /// such as a partition table, a file system, swap, RAID or LVM.
    #[arg(long)]
    pub force: bool,
}

/// This much is zeroed at either end of a device.
const EDGE_BYTES: usize = 1 << 20;

/// Prints nothing on success. Refuses to overwrite anything without `force`.
pub fn mkfs(args: &MkfsArgs) -> anyhow::Result<()> {
    let path = args.device.display();
    let device = open_device(&args.device)?;
    if !args.force {
        refuse_if_used(&device, &args.device)?;
    }
    let params = MkfsParams {
        cluster: args.fsid,
        osd: OsdId(args.id),
        osd_uuid: match args.osd_uuid {
            Some(uuid) => uuid,
            None => daemon::new_uuid()?,
        },
        store_uuid: daemon::new_uuid()?,
        device_bytes: device.size(),
        shards: args.shards.unwrap_or_else(|| default_shards(&args.device, &device)),
        zones: device.zones(),
    };
    let plan = seastore::mkfs_plan(&params).with_context(|| format!("{path}"))?;
    // What a device held before would stay as good as used. One that refuses loses nothing by it,
    // and a file keeps the blocks that were allocated for it.
    if device.is_block() && device.can_discard() {
        let _ = device.discard(0, device.size());
    }
    let failed = || format!("cannot write to {path}");
    if let Some(zones) = device.zones() {
        let whole = device.size() / zones.bytes * zones.bytes;
        device.zone_op(0, whole, ZoneOp::Reset).with_context(failed)?;
    } else {
        // The store never writes the blocks around its regions, where RAID and LUKS have signatures.
        let mut zeros = aligned_buf(EDGE_BYTES);
        zeros.resize(EDGE_BYTES, 0);
        let [first, last] = seastore::superblock_offsets(device.size());
        for offset in [first, last - EDGE_BYTES as u64] {
            device.write(offset, &zeros, false).with_context(failed)?;
        }
    }
    for (offset, block) in plan {
        device.write(offset, &block, false).with_context(failed)?;
    }
    if let Some(zones) = device.zones() {
        // So they are not among those that may be active at once.
        for offset in seastore::zoned_superblock_offsets(zones.bytes) {
            device.zone_op(offset, zones.bytes, ZoneOp::Finish).with_context(failed)?;
        }
    }
    device.flush().with_context(failed)
}

fn default_shards(path: &Path, device: &Device) -> u16 {
    let device_bytes = device.size();
    if let Some(zones) = device.zones() {
        return MkfsParams::shards_for(&zones, device_bytes);
    }
    // A shard of a small device would spend most of its space on reserves.
    let fitting = 1 << (device_bytes >> 28).clamp(1, 256).ilog2();
    let cores = crate::Host::current().default_cores(path);
    cores.min(fitting).max(MkfsParams::shards_min(device_bytes))
}

/// Whether `mkfs` would overwrite the device without being forced: an error if not.
pub fn check_unused(path: &Path) -> anyhow::Result<()> {
    refuse_if_used(&open_device(path)?, path)
}

fn refuse_if_used(device: &Device, path: &Path) -> anyhow::Result<()> {
    contents(device, path)?.map_or(Ok(()), |found| bail!("{found}; --force overwrites it"))
}

pub(crate) fn check_blank(device: &Device, path: &Path) -> anyhow::Result<()> {
    contents(device, path)?.map_or(Ok(()), |found| Err(anyhow::Error::msg(found)))
}

/// Names what is on the device, or says why that cannot be told. `None` if it is blank.
fn contents(device: &Device, path: &Path) -> anyhow::Result<Option<String>> {
    let path = path.display();
    let own: ProbeError = match read_superblock(device) {
        Ok(sb) => {
            let (osd, cluster) = (sb.osd, sb.cluster);
            return Ok(Some(format!("{path} holds the store of osd.{osd} of cluster {cluster}")));
        }
        Err(why) => why.downcast()?,
    };
    match own {
        // Nothing fits there, and nothing is written: the plan says what would do.
        ProbeError::TooSmall { .. } if device.size() < 2 * BLOCK_SIZE as u64 => return Ok(None),
        ProbeError::Blank | ProbeError::Foreign => {}
        _ => return Ok(Some(format!("{path}: {own}"))),
    }
    Ok(match signatures::find(device) {
        Err(why) => Some(format!("cannot tell what {path} holds: {why}")),
        Ok(found) if found.is_empty() => {
            (own != ProbeError::Blank).then(|| format!("{path}: {own}"))
        }
        Ok(found) => {
            let found: Vec<_> = found.iter().map(Signature::to_string).collect();
            Some(format!("{path} holds {}", found.join(" and ")))
        }
    })
}

/// A blank disk on which a store fits.
#[derive(Debug, Clone, Copy)]
pub struct Blank {
    pub bytes: u64,
    /// The number of cores that its OSD would run on.
    pub cores: u16,
}

impl Blank {
    /// Writes nothing.
    ///
    /// # Errors
    /// A sentence that names the disk, and what is on it or why it does not fit.
    pub fn examine(path: &Path, is_to_be_encrypted: bool) -> anyhow::Result<Self> {
        let device = open_device(path)?;
        check_blank(&device, path)?;
        ensure!(
            !is_to_be_encrypted || device.zones().is_none(),
            "{} is a zoned device, which cannot hold a LUKS header",
            path.display()
        );
        let header = if is_to_be_encrypted { crate::label::HEADER_BYTES } else { 0 };
        let (none, device_bytes) = (Fsid::default(), device.size().saturating_sub(header));
        let params = MkfsParams {
            cluster: none,
            osd: OsdId(0),
            osd_uuid: none,
            store_uuid: none,
            device_bytes,
            shards: default_shards(path, &device),
            zones: device.zones(),
        };
        seastore::format::superblock_for(&params).with_context(|| path.display().to_string())?;
        let cores = crate::Host::current().default_cores(path).min(params.shards);
        Ok(Self { bytes: device.size(), cores })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_old_signature_stays_beside_the_regions() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), vec![1; 32 << 20]).unwrap();
        let (device, fsid) = (file.path().to_owned(), types::Fsid([1; 16]));
        mkfs(&MkfsArgs { device, id: 1, fsid, osd_uuid: None, shards: Some(1), force: true })
            .unwrap();
        let bytes = std::fs::read(file.path()).unwrap();
        assert_eq!([4 << 10, 16 << 10, 32 << 10, bytes.len() - 8192].map(|at| bytes[at]), [0; 4]);
    }
}
