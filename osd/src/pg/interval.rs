//! An *interval* is a run of epochs in which a PG has the same OSDs, none of which has restarted. Peering has to
//! consider every past interval that may have acknowledged a write (Ceph's doc/dev/peering.rst).

use super::scheme::Replicas;
pub use messenger::messages::peer::PastInterval;
use types::bound::Bound;
use types::enc::{Decode, Encode, Reader, Result};
use types::{Epoch, OsdId};

/// A member of an acting set. A restarted OSD is another incarnation: it may have lost what was not
/// durable, so its return starts a new interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    pub osd: OsdId,
    /// Epoch at which it was last marked up.
    pub up_from: Epoch,
}

impl Encode for Member {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.osd, self.up_from).encode(out);
    }
}
impl Decode for Member {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        Ok(Self { osd: r.get()?, up_from: r.get()? })
    }
}

/// How a PG is mapped at one epoch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Mapping {
    /// The OSDs that keep the PG: its up set, or its held set while it has one ([`maps::PgTemp`]).
    pub up: Vec<Member>,
    pub acting: Vec<Member>,
    /// The OSD that serves clients, or `None` if there is none.
    pub primary: Option<OsdId>,
    /// The pool's number of replicas.
    pub size: u32,
    pub pg_num: u32,
    /// The smallest acting set that may serve: the pool's `min_size`, less the targets that count.
    pub needed: u32,
    /// The PG is about to be merged, so it peers but takes no requests. This is not stored.
    pub sealed: bool,
    /// In an erasure-coded pool, the OSD that is up for each of the k+m positions. All other fields
    /// then describe the log positions alone. Empty in a replicated pool.
    pub positions: Vec<Option<Member>>,
    /// The `min_size` of a replicated pool, towards which targets count; otherwise 0. Not stored.
    pub min_size: u32,
    /// Each replica passes writes on to the next one. This is not stored.
    pub is_chain: bool,
    /// While the PG is held, the up set of the map, with the holes of an erasure-coded pool. This is not stored.
    pub crush_up: Option<Vec<Option<Member>>>,
}

impl Mapping {
    /// Lets recovery targets count towards `min_size`: the acting set may be smaller if the up set has the rest. Every OSD
    /// derives `needed` in this way, so all agree on which intervals may have served.
    pub fn count_targets(&mut self) {
        self.min_size = self.needed;
        let acting: Vec<OsdId> = self.acting.iter().map(|m| m.osd).collect();
        if self.may_serve_with(&acting) {
            self.needed = self.needed.min(acting.len() as u32);
        }
    }
    /// How many OSDs have to store a write before it is acknowledged.
    pub fn copies_min(&self) -> usize {
        self.needed.max(self.min_size) as usize
    }
    /// How many of those have to be recovery targets.
    pub fn shortfall(&self) -> usize {
        (self.min_size as usize).saturating_sub(self.acting.len())
    }
    /// Whether the PG could serve with this acting set.
    pub fn may_serve_with(&self, acting: &[OsdId]) -> bool {
        let targets = self.up.iter().filter(|m| self.min_size > 0 && !acting.contains(&m.osd));
        !acting.is_empty() && acting.len() + targets.count() >= self.copies_min()
    }
    /// The acting set without the primary.
    pub fn replicas(&self) -> Replicas {
        let replicas = self.acting.iter().enumerate().filter(|(_, m)| Some(m.osd) != self.primary);
        replicas.fold(0, |all, (index, _)| all | 1 << index)
    }
    pub fn osds_of(&self, set: Replicas) -> impl Iterator<Item = OsdId> {
        let members = self.acting.iter().enumerate();
        members.filter(move |(index, _)| set & 1 << index != 0).map(|(_, member)| member.osd)
    }
    /// Whether writes travel and are acknowledged in the same way. A change of that starts an interval.
    pub fn writes_like(&self, other: &Self) -> bool {
        (self.is_chain, self.shortfall(), &self.crush_up)
            == (other.is_chain, other.shortfall(), &other.crush_up)
    }
    /// The indices of the positions, or of the acting replicas, whose OSD is there only because the PG is held.
    pub fn held_back(&self) -> Vec<usize> {
        let Some(up) = &self.crush_up else { return Vec::new() };
        if self.is_erasure_coded() {
            let differs = |at: &usize| {
                self.positions[*at].is_some() && up.get(*at) != self.positions.get(*at)
            };
            return (0..self.positions.len()).filter(differs).collect();
        }
        let is_spare = |member: &Member| self.up.contains(member) && !up.contains(&Some(*member));
        (0..self.acting.len()).filter(|at| is_spare(&self.acting[*at])).collect()
    }
    pub fn is_erasure_coded(&self) -> bool {
        !self.positions.is_empty()
    }
    /// The number of positions without an OSD.
    pub fn holes(&self) -> usize {
        self.positions.iter().filter(|member| member.is_none()).count()
    }
    /// Whether writes can have been acknowledged under this mapping.
    pub fn may_serve(&self) -> bool {
        let enough = self.acting.len() >= self.needed as usize;
        self.primary.is_some() && !self.acting.is_empty() && enough
    }
    /// Whether the acting set differs from the up set. This is false for an empty up set, to which the PG could not
    /// return.
    pub fn has_pg_temp(&self) -> bool {
        !self.up.is_empty() && self.up != self.acting
    }
    pub fn contains(&self, osd: OsdId) -> bool {
        self.acting.iter().any(|m| m.osd == osd)
    }
    /// Whether the OSD is in the acting set or the up set, and so keeps its copy.
    pub fn names(&self, osd: OsdId) -> bool {
        self.contains(osd) || self.up.iter().any(|m| m.osd == osd)
    }
}

/// True when `a` and `b` belong to one interval, unless the PG is split or merged between them.
pub fn same_interval(a: &Mapping, b: &Mapping) -> bool {
    // A change of `pg_num` starts an interval only for the PGs that it splits or merges.
    let Mapping {
        up,
        acting,
        primary,
        size,
        pg_num: _,
        needed,
        sealed,
        positions,
        min_size: _,
        is_chain: _,
        crush_up: _,
    } = a;
    let served =
        *up == b.up && *acting == b.acting && *primary == b.primary && *positions == b.positions;
    served && (*size, *needed, *sealed) == (b.size, b.needed, b.sealed)
}

/// The intervals since the PG's last known activation in which it may have served.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PastIntervals {
    pub intervals: Vec<PastInterval>,
    /// Some epochs were never seen (the maps were trimmed): any OSD may have served then.
    pub unknown: bool,
    /// All unknown epochs are this one or later. It is not stored, and 0 is always right.
    pub unknown_from: Epoch,
}

/// More past intervals than this are remembered as unknown.
const INTERVALS_MAX: Bound = Bound { name: "osd.past_intervals", value: 64, least: 3 };

impl PastIntervals {
    /// Remembers that `mapping` held from `first` to `last`.
    pub fn add(&mut self, first: Epoch, last: Epoch, mapping: &Mapping) {
        let Some(primary) = mapping.primary.filter(|_| mapping.may_serve()) else { return };
        if INTERVALS_MAX.is_reached_by(self.intervals.len()) {
            // The first may be the one in which this copy was activated, and the newest explain its last entries.
            self.note_unknown_from(Epoch(0));
            self.intervals.remove(1);
        }
        let acting = mapping.acting.iter().map(|m| m.osd).collect();
        let is_target = |osd: &OsdId| !mapping.contains(*osd) && !mapping.is_erasure_coded();
        let targets = mapping.up.iter().map(|m| m.osd).filter(is_target).collect();
        self.intervals.push(PastInterval { first, last, acting, primary, targets });
    }
    pub fn clear(&mut self) {
        *self = Self::default();
    }
    /// Notes that the intervals from `epoch` on may be incomplete.
    pub fn note_unknown_from(&mut self, epoch: Epoch) {
        self.unknown_from = if self.unknown { self.unknown_from.min(epoch) } else { epoch };
        self.unknown = true;
    }
}

/// This omits the targets, which [`super::info::PgInfo`] appends.
impl Encode for PastIntervals {
    fn encode(&self, out: &mut Vec<u8>) {
        self.unknown.encode(out);
        (self.intervals.len() as u32).encode(out);
        for i in &self.intervals {
            i.first.encode(out);
            i.last.encode(out);
            i.acting.encode(out);
            i.primary.encode(out);
        }
    }
}
impl Decode for PastIntervals {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let unknown = r.bool()?;
        let count = r.count("past intervals", 16)?;
        let intervals = (0..count)
            .map(|_| {
                Ok(PastInterval {
                    first: r.get()?,
                    last: r.get()?,
                    acting: r.get()?,
                    primary: r.get()?,
                    targets: Vec::new(),
                })
            })
            .collect::<Result<_>>()?;
        Ok(Self { intervals, unknown, unknown_from: Epoch(0) })
    }
}

/// This omits `needed`, which [`super::info::PgInfo`] appends. Decoding takes it to be the size.
impl Encode for Mapping {
    fn encode(&self, out: &mut Vec<u8>) {
        for set in [&self.up, &self.acting] {
            (set.len() as u32).encode(out);
            for m in set {
                m.osd.encode(out);
                m.up_from.encode(out);
            }
        }
        self.primary.encode(out);
        self.size.encode(out);
        self.pg_num.encode(out);
    }
}
impl Decode for Mapping {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let mut set = || -> Result<Vec<Member>> {
            let count = r.count("members", 8)?;
            (0..count).map(|_| Ok(Member { osd: r.get()?, up_from: r.get()? })).collect()
        };
        let (up, acting, primary) = (set()?, set()?, r.get()?);
        let (size, pg_num) = (r.get()?, r.get()?);
        Ok(Self {
            up,
            acting,
            primary,
            size,
            pg_num,
            needed: size,
            sealed: false,
            positions: Vec::new(),
            min_size: 0,
            is_chain: false,
            crush_up: None,
        })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    pub(crate) fn mapping(members: &[(u32, u32)], size: u32) -> Mapping {
        let acting: Vec<Member> = members
            .iter()
            .map(|(osd, up_from)| Member { osd: OsdId(*osd), up_from: Epoch(*up_from) })
            .collect();
        Mapping {
            up: acting.clone(),
            primary: acting.first().map(|m| m.osd),
            acting,
            size,
            pg_num: 8,
            needed: size,
            sealed: false,
            positions: Vec::new(),
            min_size: 0,
            is_chain: false,
            crush_up: None,
        }
    }

    #[test]
    fn a_restart_starts_an_interval() {
        let before = mapping(&[(0, 1), (1, 1)], 2);
        assert!(same_interval(&before, &before.clone()));
        assert!(!same_interval(&before, &mapping(&[(0, 1), (1, 5)], 2)));
        assert!(!same_interval(&before, &mapping(&[(1, 1), (0, 1)], 2)));
        assert!(same_interval(&before, &Mapping { pg_num: 16, ..before.clone() }));
    }

    #[test]
    fn a_pool_serves_with_as_many_as_it_needs() {
        let two_of_three = Mapping { needed: 2, ..mapping(&[(0, 1), (1, 1)], 3) };
        assert!(two_of_three.may_serve() && !two_of_three.has_pg_temp());
        assert!(!Mapping { needed: 2, ..mapping(&[(0, 1)], 3) }.may_serve());
        assert!(!Mapping { needed: 0, ..mapping(&[], 3) }.may_serve());
        let up = mapping(&[(2, 1)], 3).up;
        assert!(Mapping { up, ..two_of_three.clone() }.has_pg_temp());
        assert!(!Mapping { up: Vec::new(), ..two_of_three }.has_pg_temp());
    }

    #[test]
    fn only_whole_acting_sets_are_remembered() {
        let mut past = PastIntervals::default();
        past.add(Epoch(1), Epoch(2), &mapping(&[(0, 1)], 2));
        past.add(Epoch(3), Epoch(3), &mapping(&[], 0));
        assert!(past.intervals.is_empty());
        past.add(Epoch(4), Epoch(6), &mapping(&[(0, 1), (1, 4)], 2));
        assert_eq!(past.intervals.len(), 1);
        assert_eq!(PastIntervals::from_slice(&past.to_vec()), Ok(past));
    }

    #[test]
    fn a_long_past_keeps_its_first_interval_and_its_newest() {
        let mut past = PastIntervals::default();
        (1..=100).for_each(|epoch| past.add(Epoch(epoch), Epoch(epoch), &mapping(&[(0, 1)], 1)));
        let kept: Vec<u32> = past.intervals.iter().map(|interval| interval.first.0).collect();
        assert_eq!(kept, [1].into_iter().chain(38..=100).collect::<Vec<_>>());
        assert!(past.unknown);
    }

    #[test]
    fn mappings_round_trip() {
        let m = mapping(&[(0, 1), (7, 9)], 3);
        assert_eq!(Mapping::from_slice(&m.to_vec()), Ok(m));
    }
}
