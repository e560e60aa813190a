//! The shape of erasure-coded pools: k data chunks and m parity chunks in each stripe.
//!
//! A profile can be replaced, and the chunks on the OSDs cannot. So a pool records its own k when it is
//! created, and its size is k + m.

use crate::osd_map::OSD_NONE;
use crate::pool::{PgPool, PoolKind};

/// The pool property that holds k. Ceph keeps properties and does not look at them.
const DATA_CHUNKS: &str = "kermes_erasure_k";
/// The same in a pool whose first k positions store the data. A release that assumes the other order finds no k in such a
/// pool, and so does not serve it.
const DATA_CHUNKS_FIRST: &str = "kermes_erasure_k_first";

impl PgPool {
    /// Makes this new pool erasure-coded, with Ceph's default `min_size`: k + 1, or k if m is 1.
    pub fn make_erasure_coded(&mut self, k: u8, m: u8) {
        assert!(k > 0 && m > 0, "k {k}, m {m}");
        self.kind = PoolKind::Erasure;
        self.size = k + m;
        self.min_size = k + (m - 1).min(1);
        self.properties.insert(DATA_CHUNKS.into(), k.to_string());
    }

    /// Makes the first k positions of this new erasure-coded pool store the data chunks.
    pub fn put_data_first(&mut self) {
        let k = self.properties.remove(DATA_CHUNKS);
        self.properties.extend(k.map(|k| (DATA_CHUNKS_FIRST.into(), k)));
    }

    pub fn has_data_first(&self) -> bool {
        !self.is_replicated() && self.properties.contains_key(DATA_CHUNKS_FIRST)
    }

    /// `(k, m)` of an erasure-coded pool that a Kermes monitor created.
    pub fn erasure_shape(&self) -> Option<(usize, usize)> {
        if self.is_replicated() {
            return None;
        }
        let k = self.properties.get(DATA_CHUNKS_FIRST).or_else(|| self.properties.get(DATA_CHUNKS));
        let k: usize = k?.parse().ok()?;
        (1..usize::from(self.size)).contains(&k).then(|| (k, usize::from(self.size) - k))
    }

    /// How many OSDs of a PG it takes to read an object: k, or one replica.
    pub fn data_chunk_count(&self) -> usize {
        self.erasure_shape().map_or(1, |(k, _)| k)
    }

    /// Bytes on devices for each byte that clients store: (k + m) / k, or the number of replicas.
    pub fn raw_used_rate(&self) -> f64 {
        f64::from(self.size.max(1)) / self.data_chunk_count() as f64
    }

    /// The same for planning: an erasure-coded pool also keeps m+1 replicas of up to an eighth of its
    /// data, which have been overwritten and are not worth encoding yet.
    pub fn planned_used_rate(&self) -> f64 {
        self.raw_used_rate() + self.erasure_shape().map_or(0.0, |(_, m)| (m + 1) as f64 / 8.0)
    }

    /// How many OSDs of a PG have its log: all replicas, or the first m + 1 positions.
    pub fn log_size(&self) -> usize {
        self.erasure_shape().map_or(self.size.into(), |(_, m)| m + 1)
    }

    /// The OSDs of `set` that have the log, without holes.
    pub fn log_osds<'a>(&self, set: &'a [i32]) -> impl Iterator<Item = i32> + use<'a> {
        set.iter().take(self.log_size()).copied().filter(|osd| *osd != OSD_NONE)
    }
}
