//! A client's place in the CRUSH hierarchy, from the option `crush_location`, and the OSD that is nearest to it.

use maps::OsdMap;
use types::{Epoch, FixedMap, OsdId};

#[derive(Debug, Default)]
pub(super) struct Location {
    /// The type and the name of each bucket that the client is in. A type may occur several times.
    buckets: Vec<(String, String)>,
    /// The buckets above those in the map of `epoch`. A client that names its host is in its room.
    ancestors: Vec<(String, String)>,
    /// The distances that were needed in the map of `epoch`. Computing one visits all buckets.
    distances: FixedMap<OsdId, u16>,
    epoch: Epoch,
}

impl Location {
    /// Parses pairs of `TYPE=NAME`, with Ceph's separators. Anything else names no bucket, and is skipped.
    pub fn parse(text: &str) -> Self {
        let pairs = text.split([' ', '\t', ',', ';']).filter_map(|pair| pair.split_once('='));
        let buckets = pairs.map(|(kind, name)| (kind.to_owned(), name.to_owned())).collect();
        Self { buckets, ..Self::default() }
    }

    pub fn is_set(&self) -> bool {
        !self.buckets.is_empty()
    }

    /// The OSD that shares the bucket of the lowest type with the client. As in Ceph, the primary wins a tie.
    pub fn nearest(
        &mut self,
        map: &OsdMap,
        primary: OsdId,
        others: impl Iterator<Item = OsdId>,
    ) -> OsdId {
        if std::mem::replace(&mut self.epoch, map.epoch) != map.epoch {
            self.distances.clear();
            self.ancestors = self.ancestors_in(map);
        }
        let all = std::iter::once(primary).chain(others);
        all.min_by_key(|osd| self.distance(map, *osd)).unwrap_or(primary)
    }

    fn ancestors_in(&self, map: &OsdMap) -> Vec<(String, String)> {
        let known = self.buckets.iter().filter_map(|(_, name)| map.crush.item_id(name));
        known.flat_map(|bucket| map.crush.full_location(bucket)).collect()
    }

    fn distance(&mut self, map: &OsdMap, osd: OsdId) -> u16 {
        *self.distances.entry(osd).or_insert_with(|| {
            let above = map.crush.full_location(osd.0 as i32);
            let is_own =
                |bucket: &_| self.buckets.contains(bucket) || self.ancestors.contains(bucket);
            let shared = above.into_iter().filter(is_own);
            shared.filter_map(|(kind, _)| map.crush.type_id(&kind)).min().unwrap_or(u16::MAX)
        })
    }
}
