//! `kermes store`: makes, checks and looks into the object store on a device that no OSD is using,
//! and carries objects and placement groups from one device to another.
//!
//! But for `mkfs`, `import`, `accept-blocks`, `grow` and `reshard` nothing is written: what a mount would append to the journal stays in
//! memory.

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

mod accept;
mod chunks;
mod device;
pub mod disk_keys;
mod erase;
mod export;
mod extent;
mod file;
mod found;
mod fsck;
mod grow;
mod host;
mod import;
mod label;
pub mod luks;
mod mkfs;
mod reshard;
mod scan;
mod shard;
mod show;
mod upgrade;
mod writer;

pub use device::{check_not_reused, open_store, repair_superblock};
pub use erase::{erase, has_old_data, overwrite};
pub use found::found;
pub use grow::unused_space;
pub use host::{Host, parse_cpu_list};
pub use label::Label;
pub use mkfs::{Blank, MkfsArgs, check_unused, mkfs};
pub use reshard::{Moved, move_misplaced, reshard};
pub use scan::{device_of, disks_of, labelled_disks, must_not_be_read};
pub use upgrade::{prepare_for_writing, upgrade_store};

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use cli::connect::Format;
use serde_json::Value;
use std::path::PathBuf;
use types::{HObject, PgId, PoolId};

/// What is said of a setting that does not fit the device.
pub const PROTECTED_FILE: &str = "power-loss protection is a setting for block devices and is \
     ignored: what the file system under a file keeps in memory does not survive a power cut";

/// From the first object on, before the second.
type Range = (HObject, HObject);

/// Create, check and inspect the object store on a device
///
/// The device must not be in use: stop its OSD first. Only `mkfs`, `import`, `accept-blocks`, `grow` and `reshard` write to it.
///
/// Exit codes: 0 success; 1 the command ran and reported damage in the store; 2 the command could
/// not run.
#[derive(Debug, Args)]
pub struct StoreArgs {
    #[command(subcommand)]
    command: StoreCommand,
}

#[derive(Debug, Subcommand)]
enum StoreCommand {
    /// Create an empty store on a block device or file
    ///
    /// As `kermes osd mkfs`. Refuses to overwrite anything without --force.
    Mkfs(Box<MkfsArgs>),
    /// Check every tree, reference count, checksum of metadata and free-space figure
    ///
    /// Prints one line for each fault, with the affected object and its address on the device, and
    /// continues past damage. With --deep, all data is read too.
    ///
    /// Exit codes: 0 clean; 1 faults were found; 2 the device cannot be opened or holds no store.
    Fsck {
        #[command(flatten)]
        device: DeviceArgs,
        /// Read and verify all data too
        #[arg(long)]
        deep: bool,
    },
    /// Show the store's cluster, OSD, format, shards and usage
    Info {
        #[command(flatten)]
        device: DeviceArgs,
    },
    /// Placement groups and objects, by shard and in order
    List {
        #[command(flatten)]
        device: DeviceArgs,
        /// Only this placement group, with its own metadata: 3.1f
        #[arg(long, value_name = "PG", value_parser = parse_pg)]
        pg: Option<PgId>,
    },
    /// Show the metadata of one object
    ///
    /// Only the first 64 bytes of each value are shown; --format json has them in full.
    Dump {
        #[command(flatten)]
        device: DeviceArgs,
        /// The object's name as `list` prints it
        #[arg(allow_hyphen_values = true)]
        object: String,
    },
    /// Write one object or placement group to a file
    ///
    /// Data (holes stay holes), xattrs, omap, and of a placement group its log and state: all that an
    /// OSD needs to use it after an import. Of an erasure-coded placement group, also the chunks that
    /// this OSD has. Damage ends the export. With --skip-damaged, it is reported, left out and recorded
    /// in the file.
    ///
    /// Exit codes: 0 exported completely; 1 exported without the damaged parts; 2 failed, and no file is left.
    Export {
        #[command(flatten)]
        device: DeviceArgs,
        #[command(flatten)]
        what: What,
        /// The store shard to take the placement group from, if several have it
        #[arg(long, value_name = "N", requires = "pg")]
        shard: Option<u16>,
        /// File to create; it must not exist
        #[arg(long, value_name = "FILE")]
        file: PathBuf,
        /// Leave out damaged parts and continue
        #[arg(long)]
        skip_damaged: bool,
    },
    /// Import a file of `export` into a store
    ///
    /// The whole file is verified first, so a damaged or truncated one changes nothing. A placement
    /// group becomes visible with the last transaction, so an OSD sees nothing of an interrupted
    /// import; repeat it with --force.
    ///
    /// Exit codes: 0 imported; 1 imported, but the file records damage that the export skipped; 2 not
    /// imported.
    Import {
        #[command(flatten)]
        device: DeviceArgs,
        /// File that `export` wrote
        #[arg(long, value_name = "FILE")]
        file: PathBuf,
        /// Replace an existing object or placement group, and accept a file from another cluster
        #[arg(long)]
        force: bool,
        /// Compress the data, even if the store does not know that its pool is compressed
        #[arg(long, value_name = "ALGORITHM", value_parser = ["lz4", "zstd"])]
        compress: Option<String>,
    },
    /// Make an object's quarantined blocks readable
    ///
    /// A quarantined block is from an older version of the object, and has the CRC32C of a lost block
    /// that release 0.5.0 or an earlier one wrote. It is almost certainly right, unless the data contain
    /// their own CRC32C: then it may lack later writes. `fsck --deep` lists such blocks. Accept them on
    /// one OSD only. Then start it, and repair the PG.
    ///
    /// Exit codes: 0 all data of the object are readable; 1 other bad blocks remain; 2 failed.
    AcceptBlocks {
        #[command(flatten)]
        device: DeviceArgs,
        /// The object's name as `list` prints it
        #[arg(allow_hyphen_values = true)]
        object: String,
    },
    /// Extend the store to the end of a device or file that has been enlarged
    ///
    /// Only the superblock is written, so this takes a moment and works on a full store. After an
    /// interruption, run it again. The OSD's CRUSH weight does not change.
    ///
    /// This cannot be undone: a store never shrinks.
    Grow {
        #[command(flatten)]
        device: DeviceArgs,
    },
    /// Change the number of store shards, keeping all data
    ///
    /// An OSD runs fastest with one shard per core. `kermes osd --cores N` adds shards by itself; this
    /// command also removes them. PGs are copied within the device, one at a time, so there must be free
    /// space for the largest. After an interruption, run it again with the new or the old number.
    ///
    /// Older releases cannot open a store that has been resharded.
    Reshard {
        #[command(flatten)]
        device: DeviceArgs,
        /// The new number of shards: a power of two up to 128
        #[arg(long, value_name = "N")]
        shards: u16,
    },
}

#[derive(Debug, Args)]
struct DeviceArgs {
    /// Block device or file that `kermes osd mkfs` has prepared
    #[arg(long, value_name = "PATH")]
    device: PathBuf,
    /// For an encrypted disk: a file of `kermes osd export-keys`. Without it, the monitors are asked for the key
    #[arg(long, value_name = "FILE")]
    disk_keys: Option<PathBuf>,
    #[arg(long, value_enum, default_value_t = Format::Plain)]
    format: Format,
}

impl DeviceArgs {
    fn open(&self) -> Result<(runtime::device::Device, seastore::Superblock)> {
        let file = self.disk_keys.as_deref().map(disk_keys::Source::File);
        let source = file.unwrap_or_else(|| disk_keys::Source::admin(None));
        open_store(&disk_keys::unlock(&self.device, &source)?, None)
    }
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct What {
    /// A placement group: 3.1f
    #[arg(long, value_name = "PG", value_parser = parse_pg)]
    pg: Option<PgId>,
    /// An object, by its name as `list` prints it
    #[arg(long, value_name = "OBJECT", allow_hyphen_values = true)]
    object: Option<String>,
}

fn parse_pg(text: &str) -> Result<PgId, String> {
    let wrong = || format!("{text} is not a placement group, for example 3.1f");
    let (pool, seed) = text.split_once('.').ok_or_else(wrong)?;
    let pool = pool.parse().map_err(|_| wrong())?;
    let seed = u32::from_str_radix(seed, 16).map_err(|_| wrong())?;
    Ok(PgId { pool: PoolId(pool), seed })
}

pub fn run(args: &StoreArgs) -> Result<i32> {
    let result = match &args.command {
        StoreCommand::Mkfs(args) => mkfs(args).map(|()| 0),
        StoreCommand::Fsck { device, deep } => fsck::fsck(device, *deep),
        StoreCommand::Info { device } => show::info(device),
        StoreCommand::List { device, pg } => show::list(device, *pg),
        StoreCommand::Dump { device, object } => show::dump(device, object),
        StoreCommand::Export { device, what, shard, file, skip_damaged } => {
            export::export(device, what, *shard, file, *skip_damaged)
        }
        StoreCommand::Import { device, file, force, compress } => {
            let algorithm = compress.as_deref().and_then(osd::compression::algorithm_named);
            import::import(device, file, *force, algorithm)
        }
        StoreCommand::AcceptBlocks { device, object } => accept::command(device, object),
        StoreCommand::Grow { device } => grow::command(device),
        StoreCommand::Reshard { device, shards } => reshard::command(device, *shards),
    };
    result.or_else(|e| {
        runtime::reportln!("kermes: {e:#}");
        Ok(2)
    })
}

fn print_json(json: &Value) {
    println!("{json}");
}

/// All objects of a PG that fixes `bits` bits of the hash, its meta object first, and where the
/// next PG begins.
fn range_of(pg: PgId, bits: u8) -> Range {
    let first = pg.seed.reverse_bits();
    let span = u32::MAX.checked_shr(bits as u32).unwrap_or(0);
    let end = match (first | span).checked_add(1) {
        Some(next) => HObject::lower_bound(pg.pool, next.reverse_bits()),
        None => HObject::lower_bound(PoolId(pg.pool.0 + 1), 0),
    };
    (HObject::lower_bound(pg.pool, pg.seed), end)
}

/// Name of an object on one line.
fn shown(o: &HObject) -> String {
    let name = o.to_string();
    types::text::escape(&name).into_owned()
}

/// Where to look for the object with this name.
fn range_of_name(name: &str) -> Result<Range> {
    let mut parts = name.splitn(3, ':');
    let pool = parts.next().and_then(|p| p.parse::<i64>().ok());
    let hash = parts.next().and_then(|h| u32::from_str_radix(h, 16).ok());
    let (Some(pool), Some(reversed)) = (pool, hash) else {
        bail!("{name} is not an object's name: `kermes store list` prints them");
    };
    let bound = |reversed: u32| HObject::lower_bound(PoolId(pool), reversed.reverse_bits());
    let end = match reversed.checked_add(1) {
        Some(next) => bound(next),
        None => HObject::lower_bound(PoolId(pool + 1), 0),
    };
    Ok((bound(reversed), end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_holds_the_objects_of_its_pg() {
        for bits in [0u8, 1, 3, 8, 32] {
            let mask = ((1u64 << bits) - 1) as u32;
            for n in 0..500u32 {
                let o = HObject::head(PoolId(3), "", "", &format!("o{n}"));
                let pg = PgId { pool: PoolId(3), seed: 5 & mask };
                let (start, end) = range_of(pg, bits);
                let inside = start <= o && o < end;
                assert_eq!(inside, o.hash & mask == pg.seed, "{bits} {o}");
            }
        }
    }

    #[test]
    fn an_object_is_found_by_its_name() {
        let o = HObject::head(PoolId(-1000), "n", "", "a:b\n");
        let (start, end) = range_of_name(&shown(&o)).unwrap();
        assert!(start <= o && o < end);
        assert!(range_of_name("nonsense").is_err());
    }
}
