//! `rbd perf image stats`: what `rbd perf image iostat` and `iotop` ask the manager for.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply};
use crate::pg_stats::images::Image;
use serde_json::{Map, json};

pub const COMMANDS: &[Spec] = &[cmd(
    "rbd perf image stats",
    "pool_spec:String,req=false \
     sort_by:Choices,req=false,strings=write_ops|write_bytes|write_latency|read_ops|read_bytes|read_latency",
    "mgr",
    "r",
    "I/O statistics of each image",
    stats,
)];

const COLUMNS: [&str; 6] =
    ["write_ops", "read_ops", "write_bytes", "read_bytes", "write_latency", "read_latency"];
/// Images in one answer, at most.
const IMAGES_MAX: usize = 256;

fn columns(Image { reads, writes, .. }: &Image<'_>) -> [f64; 6] {
    [
        writes.operations,
        reads.operations,
        writes.bytes,
        reads.bytes,
        writes.latency_ns(),
        reads.latency_ns(),
    ]
}

fn stats(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let mut images = cx.services.stats.images.all();
    images.retain(|image| image.operations() > 0.0);
    images.retain(|image| cx.viewer.sees(map, image.namespace.0, &image.namespace.1));
    if let Some(spec) = args.text("pool_spec").filter(|spec| !spec.is_empty()) {
        let (name, nspace) = spec.split_once('/').unwrap_or((&spec, ""));
        let pool = map
            .pool_id(name)
            .ok_or_else(|| Failure::not_found(format!("Pool '{name}' not found")))?;
        images.retain(|image| image.namespace.0 == pool && image.namespace.1 == nspace);
    }
    let name = args.text("sort_by").unwrap_or(COLUMNS[0].into());
    let by = COLUMNS.iter().position(|column| *column == name);
    let by = by.ok_or_else(|| Failure::invalid(format!("images cannot be sorted by '{name}'")))?;
    images.sort_by(|a, b| columns(b)[by].total_cmp(&columns(a)[by]));
    // Each row names its pool and namespace by a key of a table beside them.
    let (mut pools, mut rows) = (Map::new(), Vec::new());
    for image in images.iter().take(IMAGES_MAX) {
        let (pool, nspace) = image.namespace;
        let Some(pool) = map.pool_name(*pool) else { continue };
        let spec = if nspace.is_empty() { pool.to_owned() } else { format!("{pool}/{nspace}") };
        let known = pools.iter().find(|(_, known)| **known == spec);
        let key = known.map_or(pools.len().to_string(), |(key, _): (&String, _)| key.clone());
        rows.push(json!({ format!("{key}/{}", image.name): columns(image) }));
        pools.insert(key, spec.into());
    }
    Ok(Reply::data(
        json!({"stat_descriptors": COLUMNS, "pool_descriptors": pools, "stats": rows}).to_string(),
    ))
}
