//! Moves bytes off the fullest OSD, which decides the usable space.
//!
//! It gives a PG to an OSD that has room for it. If none has, the target makes room by passing one of its own PGs on, or by
//! returning a smaller one. All OSDs involved end up less full than the fullest was.

use super::fills::{Fills, Group};
use super::headroom::Headroom;
use super::pool::{Move, PGS_MIN, Pool};
use super::{Allowance, Step};

/// The share by which one move has to lower the fill.
const GAIN_MIN: f64 = 0.002;
/// The same for two moves. Such a pair exists for almost any difference, so this keeps PGs from following every write.
const PAIR_GAIN_MIN: f64 = 0.005;
/// With less than this on the mean OSD, and with few PGs, single objects decide which OSD is the fullest.
const BYTES_MIN: f64 = (1 << 30) as f64;
/// The OSDs that are asked to make room, in one search.
const RELAYS_MAX: usize = 32;

pub async fn relieve(step: &Step, pools: &mut [Pool], fills: &mut Fills, left: &mut Allowance) {
    let mut groups = Vec::<(Group, Vec<usize>)>::new();
    for (index, pool) in pools.iter().enumerate() {
        for group in fills.groups(step, pool).await {
            match groups.iter_mut().find(|(known, _)| *known == group) {
                Some((_, members)) => members.push(index),
                None => groups.push((group, vec![index])),
            }
        }
    }
    groups.retain(|(group, members)| {
        let pgs: usize = members.iter().map(|index| pools[*index].pgs.len()).sum();
        pgs >= PGS_MIN as usize || fills.sum(group) >= BYTES_MIN * group.len() as f64
    });
    if groups.is_empty() {
        return;
    }
    let mut headroom = Headroom::survey(step, pools).await;
    for (group, members) in &groups {
        while left.moves > 0 {
            let search = Search { step, pools, members, group, fills, headroom: &headroom };
            let Some(found) = search.find(left.moves).await else { break };
            for Transfer { pool, moved } in found {
                fills.shift(&pools[pool], moved);
                headroom.reserve(&pools[pool], moved);
                pools[pool].apply(&step.cores, moved);
                left.moves -= 1;
            }
        }
    }
}

struct Search<'a> {
    step: &'a Step,
    pools: &'a [Pool],
    /// The indices of the pools that have this group.
    members: &'a [usize],
    group: &'a Group,
    fills: &'a Fills,
    headroom: &'a Headroom<'a>,
}

#[derive(Clone, Copy)]
struct Replica {
    pool: usize,
    seed: usize,
    osd: i32,
    bytes: f64,
}

#[derive(Clone, Copy)]
struct Transfer {
    pool: usize,
    moved: Move,
}

/// The bytes that an OSD can take before it has the fill that a search aims at. They are negative if it is fuller.
#[derive(Clone, Copy)]
struct Room {
    osd: i32,
    bytes: f64,
}

impl Search<'_> {
    async fn find(&self, moves_max: usize) -> Option<Vec<Transfer>> {
        self.step.examine(8 * self.group.len()).await;
        let (fullest, fill) = self.fills.fullest(self.group);
        let replicas = self.replicas(fullest).await;
        let largest = replicas.iter().map(|replica| replica.bytes).fold(0.0, f64::max);
        let mean = self.fills.sum(self.group) / self.group.values().sum::<f64>();
        if -self.room(fullest, mean).bytes <= (self.step.limits.deviation - 1.0) * largest {
            return None;
        }
        let goal = fill * (1.0 - GAIN_MIN);
        let (rooms, excess) = (self.rooms(goal), -self.room(fullest, goal).bytes);
        for replica in replicas.iter().filter(|replica| replica.bytes >= excess) {
            if let Some(transfer) = self.place(*replica, &rooms).await {
                return Some(vec![transfer]);
            }
        }
        if moves_max < 2 {
            return None;
        }
        self.find_pair(fullest, &replicas, fill * (1.0 - PAIR_GAIN_MIN)).await
    }

    async fn find_pair(
        &self,
        fullest: i32,
        replicas: &[Replica],
        goal: f64,
    ) -> Option<Vec<Transfer>> {
        let (rooms, excess) = (self.rooms(goal), -self.room(fullest, goal).bytes);
        let mut relays = 0;
        for relay in &rooms {
            self.step.examine(4 * replicas.len()).await;
            // The relay may get the first PG before it has lost the second.
            let firsts = replicas.iter().filter(|replica| replica.bytes >= excess);
            let firsts = firsts.filter_map(|replica| self.transfer(*replica, relay.osd));
            let firsts = Vec::from_iter(firsts.filter(|first| self.has_headroom(first)));
            if firsts.is_empty() {
                continue;
            }
            for second in self.replicas(relay.osd).await {
                self.step.examine(firsts.len()).await;
                let bytes = |first: &Transfer| self.pools[first.pool].bytes(first.moved.seed);
                let fitting =
                    firsts.iter().filter(|first| bytes(first) - second.bytes <= relay.bytes);
                let Some(first) = fitting.max_by(|a, b| bytes(a).total_cmp(&bytes(b))) else {
                    continue;
                };
                let back = Room { osd: fullest, bytes: bytes(first) - excess };
                let second = match self.place(second, &rooms).await {
                    None => {
                        self.place(second, &[back]).await.filter(|back| self.has_headroom(back))
                    }
                    onward => onward,
                };
                if let Some(second) = second {
                    return Some(vec![*first, second]);
                }
            }
            relays += 1;
            if relays == RELAYS_MAX {
                break;
            }
        }
        None
    }

    /// Returns the replicas that may leave an OSD. Those of the pool that is furthest above its share there come first, so
    /// that each pool stays even too.
    async fn replicas(&self, osd: i32) -> Vec<Replica> {
        let share = self.group[&osd] / self.group.values().sum::<f64>();
        let mut all = Vec::new();
        for index in self.members.iter().copied() {
            let pool = &self.pools[index];
            let seeds = pool.seeds_on(osd);
            self.step.examine(self.group.len() + 2 * seeds.len()).await;
            let count: usize = self.group.keys().map(|osd| pool.seeds_on(*osd).len()).sum();
            let surplus = seeds.len() as f64 - share * count as f64;
            let replica = |seed| Replica { pool: index, seed, osd, bytes: pool.bytes(seed) };
            all.extend(seeds.iter().map(|seed| (surplus, replica(*seed))));
        }
        all.sort_by(|a, b| b.0.total_cmp(&a.0).then(b.1.bytes.total_cmp(&a.1.bytes)));
        all.into_iter().map(|(_, replica)| replica).filter(|replica| replica.bytes > 0.0).collect()
    }

    fn room(&self, osd: i32, goal: f64) -> Room {
        Room { osd, bytes: goal * self.group[&osd] - self.fills.bytes(osd) }
    }

    /// Returns the room of all OSDs, the largest first.
    fn rooms(&self, goal: f64) -> Vec<Room> {
        let mut rooms = Vec::from_iter(self.group.keys().map(|osd| self.room(*osd, goal)));
        rooms.sort_by(|a, b| b.bytes.total_cmp(&a.bytes));
        rooms
    }

    /// Returns the move of a replica to the first of `rooms` that can take it.
    async fn place(&self, replica: Replica, rooms: &[Room]) -> Option<Transfer> {
        for room in rooms.iter().take_while(|room| room.bytes >= replica.bytes) {
            self.step.examine(4).await;
            if let Some(transfer) = self.transfer(replica, room.osd) {
                return Some(transfer);
            }
        }
        None
    }

    fn transfer(
        &self,
        Replica { pool, seed, osd: from, .. }: Replica,
        to: i32,
    ) -> Option<Transfer> {
        let moved = Move { seed, from, to };
        let is_valid = from != to
            && self.pools[pool].items_after(moved).is_some()
            && self.pools[pool].may_replace(&self.step.map, from, to);
        is_valid.then_some(Transfer { pool, moved })
    }

    fn has_headroom(&self, transfer: &Transfer) -> bool {
        self.headroom.allows(&self.pools[transfer.pool], transfer.moved)
    }
}
