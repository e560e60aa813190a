//! The broker decides which shard gets the free space of a device.
//!
//! The cleaner's cost depends on how full a shard is, so the broker aims at a share of the free space
//! that is mostly proportional to what each shard stores. It acts when a shard has fallen a quarter
//! below that share, which is long before a write has to wait. An evenly used device moves nothing.

use super::{BATCH_MAX, Balance, Owners, ToBroker, ToShard, TwoOwners, differs, usage_differs};
use crate::format::{BLOCK, Superblock};
use crate::report::Usage;
use crate::segments::segment_gain;

/// One for each device. It keeps nothing across a restart.
pub struct Broker {
    /// The claims of the shards at their mounts.
    owners: Owners,
    superblock: Superblock,
    groups: Vec<Group>,
}

struct Group {
    /// The shard of each member, in ascending order.
    shards: Vec<u16>,
    members: Vec<Member>,
    /// Shards that have not joined.
    absent: usize,
    /// Segments without an owner.
    pool: Vec<u32>,
    /// Blocks of headroom that one segment gives.
    gain: i64,
}

#[derive(Clone, Default)]
struct Member {
    balance: Balance,
    /// Segments granted since the start; the balance may not include the last ones yet.
    granted: u64,
    /// Segments requested and not answered for.
    asked: u32,
    /// The last [`ToShard::Others`].
    told: Option<(Usage, u32)>,
}

impl Broker {
    pub fn new(superblock: Superblock) -> Self {
        let group = |group| {
            let shards: Vec<u16> = superblock.shards_of_group(group).collect();
            Group {
                members: vec![Member::default(); shards.len()],
                absent: shards.len(),
                shards,
                pool: Vec::new(),
                gain: segment_gain((superblock.segment_bytes as u64 / BLOCK) as u32),
            }
        };
        let groups = (0..superblock.groups()).map(group).collect();
        Self { owners: Owners::new(superblock), superblock, groups }
    }

    /// Takes a message of `shard`, and appends messages for shards to `out`.
    ///
    /// # Errors
    /// If two shards own one segment. Nothing more may be written to the device then.
    pub fn on_message(
        &mut self,
        shard: u16,
        message: ToBroker,
        out: &mut Vec<(u16, ToShard)>,
    ) -> Result<(), TwoOwners> {
        let group = &mut self.groups[self.superblock.group_of(shard) as usize];
        let member = &mut group.members[group.shards.partition_point(|other| *other < shard)];
        match message {
            ToBroker::Joined { owned, balance } => {
                if let Some(conflict) = self.owners.claim(shard, &owned).first() {
                    return Err(*conflict);
                }
                member.balance = balance;
                group.absent -= 1;
                if group.absent == 0 {
                    group.pool = self.owners.unowned(shard);
                }
            }
            ToBroker::Balance(balance) => member.balance = balance,
            ToBroker::Released { segments, balance } => {
                (member.balance, member.asked) = (balance, 0);
                group.pool.extend(segments);
            }
        }
        if group.absent == 0 {
            let targets = group.targets();
            group.grant(&targets, out);
            group.request(&targets, out);
            group.inform(out);
        }
        Ok(())
    }
}

impl Group {
    fn shard(&self, member: usize) -> u16 {
        self.shards[member]
    }

    /// A member's headroom once it has what was granted.
    fn headroom(&self, member: usize) -> i64 {
        let m = &self.members[member];
        m.balance.headroom + (m.granted - m.balance.received) as i64 * self.gain
    }

    /// Segments that the others could provide, some of them only after their own grants have arrived.
    fn obtainable(&self, member: usize) -> u32 {
        let others = self.members.iter().enumerate().filter(|(i, _)| *i != member);
        let spare = others.map(|(_, m)| m.balance.spare + (m.granted - m.balance.received) as u32);
        self.pool.len() as u32 + spare.sum::<u32>()
    }

    /// The headroom that each member should have: a quarter of all free space in equal parts, and the
    /// rest in proportion to its use, so that a shard with little data can still take a burst.
    fn targets(&self) -> Vec<i64> {
        let count = self.members.len();
        let held: i64 = (0..count).map(|i| self.headroom(i)).sum();
        let free = (held + self.pool.len() as i64 * self.gain).max(0) as i128;
        let even = free / count as i128;
        // With the even share added, the targets of an empty device are equal.
        let weight = |m: &Member| (m.balance.usage.used / BLOCK) as i128 + even;
        let total = self.members.iter().map(weight).sum::<i128>().max(1);
        self.members.iter().map(|m| (even / 4 + free * 3 / 4 * weight(m) / total) as i64).collect()
    }

    /// The first member with a transaction that waits and can be helped, and the segments that it needs.
    /// They are served one at a time, so that two large transactions cannot each hold half of the space.
    fn urgent(&self) -> Option<(usize, u32)> {
        (0..self.members.len()).find_map(|i| {
            let missing = self.members[i].balance.wanted? - self.headroom(i);
            let count = (missing.max(0) as u64).div_ceil(self.gain as u64);
            (1..=self.obtainable(i) as u64).contains(&count).then_some((i, count as u32))
        })
    }

    /// Empties the pool.
    fn grant(&mut self, targets: &[i64], out: &mut Vec<(u16, ToShard)>) {
        if self.pool.is_empty() {
            return;
        }
        let mut grants = vec![Vec::new(); self.members.len()];
        while !self.pool.is_empty() {
            let neediest = || (0..targets.len()).max_by_key(|i| targets[*i] - self.headroom(*i));
            let to = self.urgent().map(|(i, _)| i).or_else(neediest).expect("a group has members");
            self.members[to].granted += 1;
            grants[to].extend(self.pool.pop());
        }
        for (i, segments) in grants.iter().enumerate() {
            let batches = segments.chunks(BATCH_MAX as usize).map(<[u32]>::to_vec);
            out.extend(batches.map(|segments| (self.shard(i), ToShard::Grant { segments })));
        }
    }

    /// Asks members with a surplus for what the others need.
    fn request(&mut self, targets: &[i64], out: &mut Vec<(u16, ToShard)>) {
        let members = 0..self.members.len();
        let urgent = self.urgent();
        let shortfall = |i: usize| match (self.headroom(i), targets[i]) {
            (headroom, target) if headroom < target / 4 * 3 => (target - headroom) / self.gain,
            _ => 0,
        };
        let needed = urgent.map_or_else(|| members.clone().map(shortfall).sum(), |(_, n)| n as i64);
        let mut needed = needed - self.members.iter().map(|m| m.asked as i64).sum::<i64>();
        if needed <= 0 {
            return;
        }
        let mut donors: Vec<usize> = members.filter(|i| self.members[*i].asked == 0).collect();
        donors.retain(|i| urgent.is_none_or(|(to, _)| to != *i));
        donors.sort_by_key(|i| targets[*i] - self.headroom(*i));
        for i in donors {
            let Balance { wanted, spare, .. } = self.members[i].balance;
            let kept = match (urgent, wanted) {
                // Its transaction fits now and is about to be admitted.
                (Some(_), Some(level)) if level <= self.headroom(i) => level,
                (Some(_), _) => 0,
                (None, _) => targets[i].max(wanted.unwrap_or(0)),
            };
            let count = ((self.headroom(i) - kept) / self.gain).min(spare as i64).min(needed);
            if count > 0 {
                needed -= count;
                self.members[i].asked = count as u32;
                out.push((self.shard(i), ToShard::Release { count: count as u32 }));
            }
        }
    }

    /// Tells each member about the others, if that has changed noticeably.
    fn inform(&mut self, out: &mut Vec<(u16, ToShard)>) {
        let gain_bytes = self.gain as u64 * BLOCK;
        let usage_of = |m: &Member| {
            let in_flight = (m.granted - m.balance.received) * gain_bytes;
            Usage { available: m.balance.usage.available + in_flight, ..m.balance.usage }
        };
        let all = self.members.iter().map(usage_of).fold(Usage::default(), Usage::plus);
        let spare = self.obtainable(usize::MAX);
        for i in 0..self.members.len() {
            let member = &self.members[i];
            let own = usage_of(member);
            let usage = Usage {
                capacity: all.capacity - own.capacity,
                used: all.used - own.used,
                available: all.available - own.available,
            };
            let granted = (member.granted - member.balance.received) as u32;
            let obtainable = spare - member.balance.spare - granted;
            // A member with a waiting transaction decides by the exact number whether to go on waiting.
            let is_due = member.told.is_none_or(|(told, told_obtainable)| {
                usage_differs(told, usage)
                    || differs(told_obtainable as u64, obtainable as u64, 0)
                    || told_obtainable != obtainable && member.balance.wanted.is_some()
            });
            if is_due {
                self.members[i].told = Some((usage, obtainable));
                out.push((self.shard(i), ToShard::Others { usage, obtainable }));
            }
        }
    }
}
