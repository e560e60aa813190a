//! The cores of all OSDs, as reported at boot: which one serves a PG, and how many PGs they need.

use super::OsdService;
use std::ops::Range;
use types::PgId;
use types::shard::{STORE_SHARDS_MAX, core_of, shard_of};

/// With this many primaries on the mean core, one more adds at most a quarter to its load.
const PRIMARIES_PER_CORE: f64 = 4.0;

/// The store shards of an OSD that does not report their number.
const STORE_SHARDS: u32 = 8;

/// The largest number of store shards of any OSD.
pub fn store_shards_max(service: &OsdService) -> u32 {
    let reported =
        |osd| service.latest_metadata(osd)?.get("kermes_store_shards")?.as_str()?.parse().ok();
    let all = service.view().osds().map(|osd| reported(osd).unwrap_or(STORE_SHARDS));
    all.max().unwrap_or(STORE_SHARDS)
}

/// The store shards and the cores of one OSD.
#[derive(Debug, Clone, Copy)]
pub struct Layout {
    pub shards: u16,
    pub cores: u16,
}

impl Layout {
    /// It also stands for an OSD that has reported no valid layout.
    pub const ONE_CORE: Self = Self { shards: 1, cores: 1 };

    fn reported(metadata: &serde_json::Value) -> Option<Self> {
        let shards: u16 = metadata["kermes_store_shards"].as_str()?.parse().ok()?;
        let cores = metadata["kermes_shard_addrs"].as_str()?.split(' ').count();
        let is_valid = shards.is_power_of_two() && shards <= STORE_SHARDS_MAX;
        is_valid.then_some(Self { shards, cores: cores.min(shards.into()) as u16 })
    }
}

/// Numbers the cores of a cluster from 0, in the order of their OSDs.
#[derive(Debug, Clone, Default)]
pub struct Cores {
    /// By OSD ID, the number of the first core and the layout.
    osds: Vec<(usize, Layout)>,
    count: usize,
}

impl Cores {
    /// Takes a layout for each OSD ID.
    pub fn new(layouts: impl IntoIterator<Item = Layout>) -> Self {
        let mut all = Self::default();
        for layout in layouts {
            all.osds.push((all.count, layout));
            all.count += usize::from(layout.cores);
        }
        all
    }

    pub fn reported(service: &OsdService) -> Self {
        let layout = |osd| service.metadata(osd).and_then(Layout::reported);
        Self::new((0..service.map().max_osd()).map(|osd| layout(osd).unwrap_or(Layout::ONE_CORE)))
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns the cores of an OSD. A hole in a set has none.
    pub fn of_osd(&self, osd: i32) -> Range<usize> {
        let Some((first, layout)) = self.osds.get(osd as usize) else { return 0..0 };
        *first..first + usize::from(layout.cores)
    }

    pub fn shard_count(&self, osd: i32) -> usize {
        self.osds[osd as usize].1.shards.into()
    }

    /// Returns the store shard of `osd` that has the PGs with this shard root.
    pub fn shard(&self, osd: i32, root: PgId) -> usize {
        shard_of(root, self.osds[osd as usize].1.shards).into()
    }

    /// Returns the core of `osd` that serves the PGs with this [shard root](maps::OsdMap::shard_root_of).
    pub fn serving(&self, osd: i32, root: PgId) -> Option<usize> {
        let (first, layout) = self.osds.get(osd as usize)?;
        Some(first + usize::from(core_of(shard_of(root, layout.shards), layout.cores)))
    }
}

/// Returns the `pg_num` with which a pool of this size can load `cores` evenly. It is a power of two, and makes at most twice
/// `replicas_target` PG replicas.
pub fn pg_num_for(cores: f64, size: u8, replicas_target: f64) -> u32 {
    let needed = (cores * PRIMARIES_PER_CORE).ceil() as u32;
    let allowed = (2.0 * replicas_target / f64::from(size.max(1))) as u32;
    needed.next_power_of_two().min(1 << allowed.max(1).ilog2())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn cores_need_four_pgs_each_within_the_limit_of_their_osds() {
        let of_24_osds = |cores: f64| pg_num_for(24.0 * cores, 3, 2400.0);
        assert_eq!([0.0, 1.0, 8.0, 32.0].map(of_24_osds), [1, 128, 1024, 1024]);
    }

    #[test]
    fn only_valid_layouts_are_believed() {
        let cores = |shards: &str| {
            let metadata = json!({ "kermes_store_shards": shards, "kermes_shard_addrs": "a b c" });
            Layout::reported(&metadata).map(|layout| layout.cores)
        };
        assert_eq!(["8", "2", "0", "6", "512"].map(cores), [Some(3), Some(2), None, None, None]);
    }
}
