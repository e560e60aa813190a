//! `kermes store grow`: a store takes the space that was added to its device. docs/operating.md#enlarge-a-disk
//!
//! Growth cannot be undone, so an OSD never does it by itself. It only reports the unused space.

use crate::shard::write;
use crate::{DeviceArgs, check_not_reused, print_json, upgrade_store};
use anyhow::{Context, Result};
use cli::connect::{Format, human_bytes};
use runtime::device::Device;
use seastore::Superblock;
use seastore::format::{Growth, GrowthLimit};
use serde_json::json;

pub(crate) fn command(args: &DeviceArgs) -> Result<i32> {
    let (device, old) = args.open()?;
    let mut log: runtime::LogSink = Box::new(|_, _, text| runtime::reportln!("kermes: {text}"));
    let growth = grow(&device, old, &mut log).with_context(|| args.device.display().to_string())?;
    let [before, after] = [old, growth.superblock()].map(|sb| sb.segments_bytes());
    match args.format {
        Format::Plain if after == before => {
            println!("the store of osd.{} stays at {}", old.osd, human_bytes(after));
        }
        Format::Plain => println!(
            "the store of osd.{0} has grown from {1} to {2}\nits CRUSH weight is unchanged; to give it \
             more data, start it and multiply that by {3:.2} with `ceph osd crush reweight osd.{0} WEIGHT`",
            old.osd,
            human_bytes(before),
            human_bytes(after),
            after as f64 / before as f64
        ),
        Format::Json => print_json(&json!({
            "osd": old.osd.0, "old_bytes": before, "new_bytes": after,
            "unused_bytes": growth.unused().map_or(0, |(bytes, _)| bytes),
        })),
    }
    let Some((bytes, limit)) = growth.unused() else { return Ok(0) };
    runtime::reportln!("kermes: {}", unusable(bytes, limit));
    Ok(0)
}

/// Grows the store as far as it can. After an error or a crash it has either its old or its new size.
pub(crate) fn grow(device: &Device, sb: Superblock, log: &mut runtime::LogSink) -> Result<Growth> {
    let growth = Growth::new(sb, device.size())?;
    let writes = growth.writes();
    if !writes.is_empty() {
        check_not_reused(device, &sb)?;
        upgrade_store(device, sb, log)?;
    }
    for (offset, block) in writes {
        write(device, offset, &block, true)
            .with_context(|| format!("cannot write the superblock at {offset}"))?;
    }
    Ok(growth)
}

/// Describes the part of a device that its store does not use and what to do about it, if there is such a part.
pub fn unused_space(sb: &Superblock, device_bytes: u64) -> Option<String> {
    let growth = match Growth::new(*sb, device_bytes) {
        Ok(growth) => growth,
        Err(limit) => {
            let bytes = device_bytes.saturating_sub(sb.device_bytes);
            return (bytes > 0).then(|| unusable(bytes, limit));
        }
    };
    if growth.added_bytes() == 0 {
        return growth.unused().map(|(bytes, limit)| unusable(bytes, limit));
    }
    Some(format!(
        "the device is larger than its store; `kermes store grow` adds {} while the OSD is stopped",
        human_bytes(growth.added_bytes())
    ))
}

fn unusable(bytes: u64, limit: GrowthLimit) -> String {
    format!(
        "{} of the device stay unused: {limit}; to use them, drain the OSD and create it again, with \
         a store shard for every 16 TiB",
        human_bytes(bytes)
    )
}
