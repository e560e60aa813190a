//! The positions of a PG that are moving to other OSDs. docs/design/0015-erasure-coding.md#moving-a-position
//!
//! When the map places a PG elsewhere, the monitor holds it on its earlier OSDs. The OSD of the up set for which a
//! position is meant is its *destination*. It gets each new chunk, and the survey copies the others to it. Then the
//! primary asks the monitor to hand the positions over, which ends the interval.

use super::primary::Primary;
use super::stripe::{Positions, bit};
use crate::context::Out;
use crate::pg::interval::{Mapping, Member};
use maps::{OSD_NONE, OsdMap};
use messenger::messages::peer::chunks::Reply;
use std::cell::{Cell, LazyCell};
use std::time::Duration;
use types::{OsdId, PoolId};

/// Between two requests to the monitor, which may lose one.
const REPEAT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct Moves {
    destinations: Vec<(u8, OsdId)>,
    has_gap: Cell<bool>,
}

impl Moves {
    pub fn new(mapping: &Mapping, map: &OsdMap, pool: PoolId) -> Self {
        let (Some(up), Some(pool)) = (&mapping.crush_up, map.pool(pool)) else {
            return Self::default();
        };
        let osds = |set: &[Option<Member>]| Vec::from_iter(set.iter().map(|m| m.map(|m| m.osd)));
        let domains = LazyCell::new(|| map.failure_domains(pool));
        let domain = |osd: OsdId| domains(osd.0 as i32);
        Self { destinations: plan(&osds(&mapping.positions), &osds(up), domain), ..Self::default() }
    }

    pub fn destinations(&self) -> impl Iterator<Item = (u8, OsdId)> + '_ {
        self.destinations.iter().copied()
    }

    /// Takes the destinations' replies for the chunks of a new stripe.
    pub fn on_stored(&self, replies: &[Reply]) {
        if replies.iter().filter(|reply| **reply == Reply::Done).count() < self.destinations.len() {
            self.has_gap.set(true);
        }
    }

    /// Whether a destination has missed a new chunk since the last call.
    pub fn take_gap(&self) -> bool {
        self.has_gap.take()
    }

    pub fn positions(&self) -> Positions {
        self.destinations().map(|(position, _)| bit(position)).sum()
    }
}

/// The destination of each position that can move. Where the up set has a hole the OSD stays, and then no other position
/// may move into its failure domain.
fn plan(
    held: &[Option<OsdId>],
    up: &[Option<OsdId>],
    domain: impl Fn(OsdId) -> i32,
) -> Vec<(u8, OsdId)> {
    let (mut moves, mut staying) = (Vec::new(), Vec::new());
    for (position, (held, up)) in (0..).zip(held.iter().zip(up)).filter(|(_, (a, b))| a != b) {
        match up {
            Some(destination) => moves.push((position, *destination)),
            None => staying.extend(*held),
        }
    }
    while let Some(osd) = staying.pop() {
        let blocked = moves.extract_if(.., |(_, destination)| domain(*destination) == domain(osd));
        staying.extend(blocked.filter_map(|(position, _)| held[usize::from(position)]));
    }
    moves
}

/// Asks the monitor to give the positions to their destinations, until the interval ends or a survey is needed.
pub async fn hand_over(primary: &Primary, needs_survey: impl Fn() -> bool) {
    let mut acting = vec![OsdId(OSD_NONE as u32); primary.code.chunk_count()];
    for (position, osd) in primary.moves.destinations() {
        acting[usize::from(position)] = osd;
    }
    while !primary.moves.has_gap.get() {
        let request = Out::PgTemp { pg: primary.pg, acting: acting.clone() };
        primary.io.with(move |cx| cx.out.push(request)).await;
        primary.io.sleep(REPEAT).await;
        if needs_survey() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A negative number is a hole, and the tens of an OSD are its host.
    fn moves(held: [i32; 3], up: [i32; 3]) -> Vec<(u8, u32)> {
        let [held, up] = [held, up].map(|set| set.map(|osd| u32::try_from(osd).ok().map(OsdId)));
        let moves = plan(&held, &up, |osd| osd.0 as i32 / 10);
        moves.into_iter().map(|(position, osd)| (position, osd.0)).collect()
    }

    #[test]
    fn no_position_moves_to_the_host_of_one_that_stays() {
        assert_eq!(moves([10, 20, 30], [20, 10, 30]), [(0, 20), (1, 10)]);
        assert_eq!(moves([10, 20, 30], [-1, 21, 30]), [(1, 21)]);
        assert_eq!(moves([10, 20, 30], [-1, 11, 31]), [(2, 31)]);
        assert_eq!(moves([10, 20, 30], [-1, 10, 20]), []);
        assert_eq!(moves([10, -1, 30], [40, 10, -1]), [(0, 40), (1, 10)]);
    }
}
