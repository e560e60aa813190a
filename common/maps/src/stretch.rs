//! Stretch mode: the rooms of a cluster, and whether one of them is lost.
//! docs/design/0024-two-rooms.md
//!
//! A *room* is a CRUSH bucket of the type that divides the cluster, with at least one OSD.

use crate::pool::StretchPool;
use crate::{OSD_NONE, OsdMap, PgPool, StretchMode};
use crush::{Bucket, CrushMap};
use std::collections::{BTreeMap, BTreeSet};
use types::OsdId;

/// The number of rooms for which the mode is made.
pub const ROOMS: u32 = 2;
/// The hosts of another room that exchange heartbeats with an OSD, whatever PGs they share.
const WITNESS_HOSTS: usize = 3;

/// The ID of a room's bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RoomId(pub i32);

#[derive(Debug, Clone)]
pub struct Room {
    pub id: RoomId,
    pub name: String,
    /// Its CRUSH weight.
    pub weight: u32,
    /// Its OSDs, by the bucket that holds them.
    hosts: Vec<Vec<OsdId>>,
}

impl Room {
    fn new(crush: &CrushMap, bucket: &Bucket) -> Self {
        let (mut hosts, mut open, mut seen) = (Vec::new(), vec![bucket], BTreeSet::new());
        while let Some(Bucket { items, .. }) = open.pop() {
            let osds = Vec::from_iter(items.iter().filter_map(|id| u32::try_from(*id).ok()));
            hosts.extend((!osds.is_empty()).then(|| osds.into_iter().map(OsdId).collect()));
            let unseen = items.iter().filter(|id| seen.insert(**id));
            open.extend(unseen.filter_map(|id| crush.bucket(*id)));
        }

        let name = crush.item_name(bucket.id).unwrap_or_default().to_owned();
        Self { id: RoomId(bucket.id), name, weight: bucket.weight, hosts }
    }

    pub fn osds(&self) -> impl Iterator<Item = OsdId> {
        self.hosts.iter().flatten().copied()
    }

    /// The OSDs that are up, by host.
    fn running_hosts(&self, map: &OsdMap) -> Vec<Vec<OsdId>> {
        let running = |host: &Vec<OsdId>| host.iter().copied().filter(|o| map.is_up(*o)).collect();
        self.hosts.iter().map(running).filter(|host: &Vec<OsdId>| !host.is_empty()).collect()
    }
}

/// One OSD from each of some `hosts`. The choice differs between OSDs, to spread the heartbeats.
fn witnesses_among(hosts: &[Vec<OsdId>], of: OsdId) -> impl Iterator<Item = OsdId> {
    let number = of.0 as usize;
    let chosen = hosts.iter().cycle().skip(number % hosts.len().max(1));
    let pick = move |host: &Vec<OsdId>| host[number / hosts.len() % host.len()];
    chosen.take(WITNESS_HOSTS.min(hosts.len())).map(pick)
}

/// The rooms of one CRUSH map.
#[derive(Debug, Clone, Default)]
pub struct Rooms {
    rooms: Vec<Room>,
    by_osd: BTreeMap<OsdId, RoomId>,
}

impl Rooms {
    /// The buckets of the type `kind`.
    pub fn new(crush: &CrushMap, kind: i32) -> Self {
        let is_room = |bucket: &&Bucket| i32::from(bucket.kind) == kind;
        let buckets = crush.all_buckets().filter(is_room).filter(|it| !crush.is_shadow(it.id));
        let mut rooms = Vec::from_iter(buckets.map(|bucket| Room::new(crush, bucket)));
        rooms.retain(|room| !room.hosts.is_empty());

        let by_osd = rooms.iter().flat_map(|room| room.osds().map(|osd| (osd, room.id))).collect();
        Self { rooms, by_osd }
    }

    /// The rooms of a map, which has none outside stretch mode.
    pub fn of(map: &OsdMap) -> Self {
        map.stretch.map(|mode| Self::new(&map.crush, mode.bucket)).unwrap_or_default()
    }

    pub fn all(&self) -> &[Room] {
        &self.rooms
    }

    pub fn get(&self, id: RoomId) -> Option<&Room> {
        self.rooms.iter().find(|room| room.id == id)
    }

    pub fn named(&self, name: &str) -> Option<&Room> {
        self.rooms.iter().find(|room| room.name == name)
    }

    pub fn room_of(&self, osd: OsdId) -> Option<RoomId> {
        self.by_osd.get(&osd).copied()
    }

    /// Whether both OSDs have a room, and not the same.
    pub fn divide(&self, a: OsdId, b: OsdId) -> bool {
        self.room_of(a).zip(self.room_of(b)).is_some_and(|(a, b)| a != b)
    }

    /// Whether these OSDs are in at least `count` rooms.
    pub fn span(&self, count: u32, osds: impl IntoIterator<Item = OsdId>) -> bool {
        let rooms = BTreeSet::from_iter(osds.into_iter().filter_map(|osd| self.room_of(osd)));
        rooms.len() >= count as usize
    }

    /// Whether a PG of `pool` may serve from these OSDs, as far as that depends on their rooms.
    pub fn suffice(&self, pool: &PgPool, osds: impl IntoIterator<Item = OsdId>) -> bool {
        let needed = pool.stretch.map(|stretch| stretch.bucket_count).filter(|count| *count > 1);
        needed.is_none_or(|count| self.span(count, osds))
    }

    /// The running OSDs of other rooms that watch `osd`, or that it watches. So the loss of a room
    /// or of the link is reported for each OSD, even for one without PGs.
    pub fn witnesses(&self, map: &OsdMap, osd: OsdId) -> BTreeSet<OsdId> {
        let Some(own) = self.room_of(osd).and_then(|id| self.get(id)) else {
            return BTreeSet::new();
        };
        let (own_hosts, mut witnesses) = (own.running_hosts(map), BTreeSet::new());
        let is_watched = |other: &OsdId| witnesses_among(&own_hosts, *other).any(|it| it == osd);

        for room in self.rooms.iter().filter(|room| room.id != own.id) {
            let hosts = room.running_hosts(map);
            witnesses.extend(witnesses_among(&hosts, osd));
            witnesses.extend(hosts.iter().flatten().copied().filter(is_watched));
        }
        witnesses
    }
}

/// How far the rooms are complete. The *survivor* is the room that has last served alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// A PG serves only with a complete copy in each room.
    Healthy,
    /// The other room is lost.
    Degraded { survivor: Option<RoomId> },
    /// Both rooms run, and some PG may be complete in only one. There is no survivor if the data
    /// is being spread for the first time.
    Recovering { survivor: Option<RoomId> },
}

impl Phase {
    /// `None` outside stretch mode. Only pools record the survivor.
    pub fn of(map: &OsdMap) -> Option<Self> {
        let mode = map.stretch?;
        let member = map.pools.values().find_map(|pool| Some(pool.stretch?.mandatory_member));
        let survivor = member.filter(|id| *id != OSD_NONE).map(RoomId);
        Some(match (mode.degraded, mode.recovering) {
            (0, _) => Self::Healthy,
            (_, 0) => Self::Degraded { survivor },
            _ => Self::Recovering { survivor },
        })
    }

    pub fn survivor(self) -> Option<RoomId> {
        match self {
            Self::Healthy => None,
            Self::Degraded { survivor } | Self::Recovering { survivor } => survivor,
        }
    }

    /// Ceph's fields of the map, for rooms of the type `kind`.
    pub fn for_map(self, kind: i32) -> StretchMode {
        StretchMode {
            bucket_count: ROOMS,
            degraded: u32::from(self != Self::Healthy),
            recovering: u32::from(matches!(self, Self::Recovering { .. })),
            bucket: kind,
        }
    }

    /// Ceph's fields of each pool.
    pub fn for_pool(self, kind: i32) -> StretchPool {
        StretchPool {
            bucket_count: if self == Self::Healthy { ROOMS } else { 1 },
            bucket_target: ROOMS,
            bucket_barrier: kind as u32,
            mandatory_member: self.survivor().map_or(OSD_NONE, |room| room.0),
        }
    }
}
