//! The CRUSH weight and bucket of an OSD that is removed or replaced. Weights are in units of 1/65536.

use crate::monitors::Monitors;
use cli::connect::human_bytes;
use maps::OsdMap;
use serde_json::json;

const UNIT: f64 = 65536.0;
/// The capacity for which an OSD gets one unit by default, so that 1 TiB has the weight 1.
const BYTES_PER_UNIT: u64 = 1 << 24;

pub fn of(map: &OsdMap, id: u32) -> u32 {
    map.crush.item_weight(id as i32).unwrap_or(0)
}

pub async fn saved(monitors: &Monitors, id: u32) -> anyhow::Result<Option<u32>> {
    let text = monitors.config_key(&mon::saved_weight_key(id)).await?;
    Ok(text.and_then(|text| str::from_utf8(&text).ok()?.parse().ok()))
}

/// Saves the weight, and sets it to 0.
pub async fn take(monitors: &Monitors, id: u32, weight: u32) -> anyhow::Result<()> {
    monitors.set_config_key(&mon::saved_weight_key(id), weight.to_string()).await?;
    set(monitors, id, 0).await
}

/// Undoes [`take`]. A weight that an operator has set since is left alone.
pub async fn restore(monitors: &Monitors, id: u32) -> anyhow::Result<()> {
    let is_zero = monitors.map().await?.crush.item_weight(id as i32) == Some(0);
    if let Some(weight) = saved(monitors, id).await?.filter(|_| is_zero) {
        set(monitors, id, weight).await?;
    }
    monitors.remove_config_key(&mon::saved_weight_key(id)).await
}

async fn set(monitors: &Monitors, id: u32, weight: u32) -> anyhow::Result<()> {
    let (name, weight) = (format!("osd.{id}"), f64::from(weight) / UNIT);
    monitors
        .run(json!({"prefix": "osd crush reweight", "name": name, "weight": weight}))
        .await
        .map(drop)
}

/// Refuses a replacement that is more than a tenth smaller than both the old store and its weight, because it would fill up first.
pub async fn check_fits(monitors: &Monitors, id: u32, bytes: u64) -> anyhow::Result<()> {
    let weight = match of(&monitors.map().await?, id) {
        0 => saved(monitors, id).await?.unwrap_or(0),
        weight => weight,
    };
    let old_bytes = monitors.metadata(id, "bluestore_bdev_size").await?;
    let old_bytes = old_bytes.and_then(|text| text.parse().ok()).unwrap_or(0);
    anyhow::ensure!(
        bytes >= (u64::from(weight) * BYTES_PER_UNIT).min(old_bytes) / 10 * 9,
        "the new disk has {}, and osd.{id} has the CRUSH weight of {}; first run `ceph osd crush reweight osd.{id} {:.5}`",
        human_bytes(bytes),
        human_bytes(old_bytes),
        (bytes / BYTES_PER_UNIT) as f64 / UNIT
    );
    Ok(())
}

pub fn bucket_of(map: &OsdMap, id: u32) -> Option<String> {
    map.crush
        .full_location(id as i32)
        .into_iter()
        .find(|(kind, _)| kind == "host")
        .map(|(_, name)| name)
}

/// Removes a host's empty bucket if its next OSD would create it again as it is. One in a rack, for example, stays.
pub async fn remove_if_empty(monitors: &Monitors, name: &str) -> anyhow::Result<()> {
    let map = monitors.map().await?;
    let Some(bucket) = map.crush.item_id(name).and_then(|id| map.crush.bucket(id)) else {
        return Ok(());
    };
    let is_default = map
        .crush
        .parents(bucket.id)
        .map(|parent| map.crush.item_name(parent.id))
        .eq([Some("default")]);
    let is_named = map.crush.is_in_use(bucket.id) || map.crush_node_flags.contains_key(&bucket.id);
    if bucket.items.is_empty() && is_default && !is_named {
        // The monitors refuse if an OSD has arrived meanwhile.
        if let Err(why) = monitors.run(json!({"prefix": "osd crush rm", "name": name})).await {
            runtime::reportln!("the CRUSH bucket {name} stays: {why:#}");
        }
    }
    Ok(())
}
