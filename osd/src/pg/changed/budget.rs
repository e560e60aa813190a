//! The bound on the memory that the records of all PGs take together.

use crate::pg::Pg;
use types::bound::Bound;

/// The memory for the records of one OSD, which its store shards divide equally.
pub const OSD_BYTES_MAX: Bound =
    Bound { name: "osd.changed_records_bytes", value: 128 << 20, least: 2 << 10 };

/// What can be given up of a PG's record, from the smallest loss to the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    /// The record of a PG that has all its replicas.
    Unneeded,
    /// Its names. A returning replica then costs a listing of the PG.
    Names,
    /// The record of a replica, which is used only if that becomes the primary.
    OfReplica,
    OfPrimary,
}

/// The smallest loss that frees memory in this PG, and how much.
fn smallest_loss(pg: &Pg) -> (Loss, usize) {
    let changed = &pg.local.changed;
    match changed.names.bytes() {
        _ if pg.is_whole() => (Loss::Unneeded, changed.bytes()),
        0 if pg.is_primary() => (Loss::OfPrimary, changed.bytes()),
        0 => (Loss::OfReplica, changed.bytes()),
        names => (Loss::Names, names),
    }
}

/// Gives up records, or their names, until those of `pgs` take at most `bytes_max`. Among equal losses the largest goes
/// first, so that the fewest PGs are affected.
pub fn limit<'a>(pgs: impl Iterator<Item = &'a mut Pg>, bytes_max: usize) {
    let mut pgs: Vec<&mut Pg> = pgs.collect();
    while pgs.iter().map(|pg| pg.local.changed.bytes()).sum::<usize>() > bytes_max {
        OSD_BYTES_MAX.note_reached();
        let losses = pgs.iter_mut().map(|pg| (smallest_loss(pg), pg));
        let useful = losses.filter(|((_, bytes), _)| *bytes > 0);
        match useful.min_by_key(|((loss, bytes), _)| (*loss, std::cmp::Reverse(*bytes))) {
            Some(((Loss::Names, _), pg)) => pg.local.changed.give_up_names(),
            Some((_, pg)) => pg.local.changed.give_up(),
            None => return,
        }
    }
}
