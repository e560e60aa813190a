//! What a monitor's store is made from when no monitor is left.

use super::shard::{Mode, Readers, Shard};
use anyhow::Context;
use mon::rebuild::Found;
use osd::pg::info::PgInfo;
use osd::pg::{INFO_KEY, meta_object};
use std::collections::BTreeSet;
use std::path::Path;
use types::enc::Decode;
use types::{Epoch, PgId};

/// Looks into the store of a stopped OSD: the map that it has, its PGs, and the newest epoch that they know of.
pub fn found(path: &Path) -> anyhow::Result<Found> {
    let device = path.display().to_string();
    let (opened, sb) = crate::open_store(path, None)?;
    let readers = Readers::new(opened);
    let mut found = Found {
        device: device.clone(),
        cluster: sb.cluster,
        osd: sb.osd,
        uuid: sb.osd_uuid,
        map: None,
        newest: Epoch(0),
        pgs: BTreeSet::new(),
    };
    for index in 0..sb.shards {
        let mut shard = Shard::mount(&readers, sb, index, Mode::Look).context(device.clone())?;
        if let Some(finding) = shard.damaged_journal() {
            runtime::reportln!("kermes: {device}: shard {index}: {finding}");
        }
        if index == 0 {
            found.map = shard.look(osd::boot::stored_map).context(device.clone())?;
        }
        let pgs: Vec<PgId> = shard.store.collections().map(|(pg, _)| pg).collect();
        for pg in pgs {
            let info = shard.look(|store| {
                let info = store.omap_get(&meta_object(pg), INFO_KEY)?;
                Ok(info.map(PgInfo::from_slice))
            });
            let info = info.and_then(|info| Ok(info.transpose()?));
            let info = info.with_context(|| format!("{device}: PG {pg}"))?;
            let epochs =
                |i: PgInfo| [i.since, i.last_started, Epoch(i.log_head.epoch), found.newest];
            found.newest =
                info.map_or(found.newest, |i| epochs(i).into_iter().max().unwrap_or_default());
            found.pgs.insert(pg);
        }
    }
    Ok(found)
}
