//! Free space of the devices that hold a PG, and which writes it allows. docs/full.md
//!
//! A write that the primary has logged must be stored by every replica, or it blocks that replica's shard. So the
//! primary decides for all of them, from the [`SpaceReport`] that each sends with its acknowledgements. The last part
//! of a device is the *reserve*: it is kept for deletes, for peering and for writes that are in flight.

use maps::fullness::{FullRatios, free_at};
use maps::{OsdMap, osd_state};
use messenger::messages::peer::SpaceReport;
use seastore::{Store, Transaction, TxnOp};
use types::OsdId;

/// Replicas report no more free space than this, in bytes, because larger differences change no decision.
pub const ROOM_CAP: u64 = 256 << 20;

/// What a primary assumes of a replica that has not reported.
pub const AMPLE: SpaceReport = SpaceReport::with_room(ROOM_CAP);

/// The reserve of a very small device is this many bytes, or a twentieth of the device if that is less.
const RESERVE_BYTES_MIN: u64 = 2 << 20;

/// This OSD's device at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Space {
    capacity: u64,
    available: u64,
    ratios: FullRatios,
}

/// How far a write may fill a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Claim {
    /// It frees space or takes none, and always runs.
    Nothing,
    /// It is a small step towards freeing space, and may use most of the reserve.
    Reserve,
    /// It may pass the full ratio, but not the failsafe ratio.
    Failsafe,
    /// It runs only below the full ratio.
    Ordinary,
}

/// Why a client's write is held back, in ascending order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shortage {
    /// It fits, but perhaps not together with the writes in flight.
    InFlight,
    NoSpace,
}

/// The highest ratio that some devices have reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    #[default]
    None,
    NearFull,
    /// Trims of snapshots do not wait for the scheduler.
    BackfillFull,
    /// Writes have stopped, so neither do folds.
    Full,
}

impl Pressure {
    /// That of the fullest of `osds`, by the flags of the map.
    pub fn of(map: &OsdMap, osds: impl IntoIterator<Item = OsdId>) -> Self {
        let state = |osd: OsdId| map.state.get(osd.0 as usize).copied().unwrap_or(0);
        osds.into_iter().map(state).map(Self::of_state).max().unwrap_or_default()
    }

    /// `state` has bits of [`osd_state`].
    pub fn of_state(state: u32) -> Self {
        match state {
            _ if state & osd_state::FULL != 0 => Self::Full,
            _ if state & osd_state::BACKFILLFULL != 0 => Self::BackfillFull,
            _ if state & osd_state::NEARFULL != 0 => Self::NearFull,
            _ => Self::None,
        }
    }
}

/// Why an object is copied to this OSD.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transfer {
    Backfill,
    Recovery,
    /// Clients wait for it: the PG is peering, or the object is being repaired.
    Urgent,
}

impl Space {
    pub fn of(store: &Store, ratios: FullRatios) -> Self {
        let usage = store.rough_device_usage();
        Self { capacity: usage.capacity, available: usage.available, ratios }
    }

    fn reserve(&self) -> u64 {
        let least = RESERVE_BYTES_MIN.min(self.capacity / 20);
        free_at(self.ratios.failsafe(), self.capacity).max(least)
    }

    /// Bytes that are free above the reserve.
    pub fn room(&self) -> u64 {
        self.available.saturating_sub(self.reserve())
    }

    /// Whether a write of `bytes` leaves the reserve alone.
    pub fn fits(&self, bytes: u64) -> bool {
        self.room() > cost(bytes)
    }

    /// The fullness bit of [`osd_state`] that the monitor gives to this device.
    pub fn state(&self) -> u32 {
        self.ratios.state(self.capacity, self.available)
    }

    pub fn report(&self) -> SpaceReport {
        SpaceReport {
            room: self.room().min(ROOM_CAP),
            is_full: self.state() == osd_state::FULL,
            is_exhausted: self.available <= self.reserve() / 4,
            refuses_transfers: false,
        }
    }

    /// Returns what holds a write of `bytes` back on this device, whose room is known beyond [`ROOM_CAP`].
    pub fn shortage(&self, claim: Claim, bytes: u64) -> Option<Shortage> {
        let is_too_large = matches!(claim, Claim::Ordinary | Claim::Failsafe) && !self.fits(bytes);
        claim.shortage(&self.report(), bytes, || 0).or(is_too_large.then_some(Shortage::NoSpace))
    }

    /// Whether a chunk that adds `bytes` may be stored. Neither backfill nor recovery makes an OSD full, because that
    /// would stop the clients of all its pools.
    pub fn takes(&self, transfer: Transfer, bytes: u64) -> bool {
        let floor = match transfer {
            Transfer::Backfill => self.ratios.backfillfull.min(self.ratios.full),
            Transfer::Recovery => self.ratios.full,
            Transfer::Urgent => return self.available > bytes.saturating_add(self.reserve() / 2),
        };
        self.available > bytes.saturating_add(free_at(floor, self.capacity).max(self.reserve()))
    }

    /// Whether a fold may store a chunk of `bytes`. Folds free space, so they may use the reserve, and more of it on a
    /// device whose own overlay they free.
    pub fn takes_fold(&self, bytes: u64, frees_here: bool) -> bool {
        self.available > bytes.saturating_add(self.reserve() / 4 * if frees_here { 2 } else { 3 })
    }
}

/// Bytes that a chunk adds, metadata twice: a checkpoint needs room for them too.
pub fn added_bytes(txn: &Transaction) -> u64 {
    let of = |op: &TxnOp| match op {
        TxnOp::Write { data, .. } => data.len(),
        // Smaller ones, such as the object's info, are part of every write.
        TxnOp::SetXattr { value, .. } | TxnOp::OmapSetHeader { header: value, .. }
            if value.len() > types::node::BLOCK_SIZE =>
        {
            value.len()
        }
        TxnOp::OmapSet { pairs, .. } => {
            pairs.iter().map(|(k, v)| k.len() + v.len()).sum::<usize>() * 2
        }
        _ => 0,
    };
    txn.ops.iter().map(|op| of(op) as u64).sum()
}

/// A write is counted twice, because its metadata are written to the journal and again by a checkpoint.
fn cost(bytes: u64) -> u64 {
    bytes.saturating_mul(2)
}

impl Claim {
    /// Returns what holds a write of `bytes` back on one device. `in_flight` returns the bytes that may be on their
    /// way to that device and are not in its report.
    pub fn shortage(
        self,
        report: &SpaceReport,
        bytes: u64,
        in_flight: impl FnOnce() -> u64,
    ) -> Option<Shortage> {
        match self {
            Self::Nothing => None,
            Self::Reserve => report.is_exhausted.then_some(Shortage::NoSpace),
            Self::Ordinary if report.is_full => Some(Shortage::NoSpace),
            _ if report.room >= ROOM_CAP => None,
            _ if report.room <= cost(bytes) => Some(Shortage::NoSpace),
            _ => (report.room <= cost(bytes.saturating_add(in_flight())))
                .then_some(Shortage::InFlight),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// A device of 1000 MiB that is filled to `per_mille`.
    fn filled(per_mille: u64) -> Space {
        let (capacity, available) = (1000 * MIB, (1000 - per_mille) * MIB);
        Space { capacity, available, ratios: FullRatios::default() }
    }

    /// The lowest fullness at which `runs` is false.
    fn limit(runs: impl Fn(Space) -> bool) -> Option<u64> {
        (0..=1000).find(|per_mille| !runs(filled(*per_mille)))
    }

    #[test]
    fn each_kind_of_write_stops_at_its_own_ratio() {
        let of =
            |claim: Claim| limit(|space| claim.shortage(&space.report(), 4096, || 0).is_none());
        let claims = [Claim::Ordinary, Claim::Failsafe, Claim::Reserve, Claim::Nothing];
        assert_eq!(claims.map(of), [Some(950), Some(970), Some(993), None]);
    }

    #[test]
    fn only_a_transfer_that_clients_wait_for_may_fill_a_device() {
        let of = |transfer| limit(|space| space.takes(transfer, MIB + 1));
        let transfers = [Transfer::Backfill, Transfer::Recovery, Transfer::Urgent];
        assert_eq!(transfers.map(of), [Some(899), Some(949), Some(984)]);
    }

    #[test]
    fn writes_in_flight_delay_a_write_that_would_fit_alone() {
        let report = filled(940).report();
        let shortage = |bytes, in_flight| Claim::Ordinary.shortage(&report, bytes, || in_flight);
        assert_eq!(shortage(MIB, 10 * MIB), None);
        assert_eq!(shortage(MIB, 20 * MIB), Some(Shortage::InFlight));
        assert_eq!(shortage(20 * MIB, 0), Some(Shortage::NoSpace));
    }
}
