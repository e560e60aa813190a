//! What the decisions need to know of a PG.

use serde::Deserialize;

/// An entry of `ceph pg dump pgs_brief`.
#[derive(Debug, Clone, Deserialize)]
pub struct Pg {
    pub pgid: String,
    pub state: String,
    pub acting: Vec<i64>,
    pub acting_primary: i64,
    #[serde(skip)]
    pub is_erasure_coded: bool,
}

impl Pg {
    pub fn is(&self, state: &str) -> bool {
        self.state.split('+').any(|own| own == state)
    }

    pub fn has(&self, osd: u32) -> bool {
        self.acting.contains(&osd.into())
    }
}

/// Names the first PG for which `is_fine` does not hold, and counts the others.
pub fn check_all(pgs: &[Pg], is_fine: impl Fn(&Pg) -> bool) -> Result<(), String> {
    let mut others = pgs.iter().filter(|pg| !is_fine(pg));
    let Some(Pg { pgid, state, .. }) = others.next() else { return Ok(()) };
    Err(match others.count() {
        0 => format!("PG {pgid} is {state}"),
        count => format!("PG {pgid} is {state}, and {count} more are not ready"),
    })
}
