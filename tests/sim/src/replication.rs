//! The replication scheme of a world's pool. A third of the seeds begin with each one, and some change it under load.

use crate::chance::Chance;
use crate::cluster::POOL;
use crate::operator::SharedReport;
use maps::replication::Scheme;
use serde_json::json;

/// The scheme with which the world of a seed begins.
pub fn scheme_of(seed: u64) -> Scheme {
    Scheme::ALL[(seed % 3) as usize]
}

/// Has its own random numbers, so that the faults of a seed do not depend on it.
pub(crate) struct Schemes {
    chance: Chance,
}

impl Schemes {
    pub fn start(seed: u64, report: &SharedReport) -> Self {
        if scheme_of(seed) != Scheme::PrimaryCopy {
            order(scheme_of(seed), report);
        }
        Self { chance: Chance::new(seed ^ 0x0063_6861_696e) }
    }

    /// Sometimes has the operator choose another scheme.
    pub fn step(&mut self, report: &SharedReport) {
        if self.chance.once_in(50) {
            order(*self.chance.pick(&Scheme::ALL), report);
        }
    }
}

fn order(scheme: Scheme, report: &SharedReport) {
    let order = json!({ "prefix": "osd pool set", "pool": POOL, "var": "replication", "val": scheme.name() });
    report.borrow_mut().orders.push_back(order);
}
