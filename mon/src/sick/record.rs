//! What the monitors store about an OSD that is sick or has been. docs/formats.md#sick-osds

use messenger::messages::sickness::Symptom;
use serde_json::{Value, json};
use std::time::Duration;
use types::UTime;

/// The first wait. It doubles with each return, up to about a day.
const WAIT_MIN: Duration = Duration::from_secs(10);
const DOUBLINGS_MAX: u32 = 13;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// Its primary affinity is 0.
    Demoted,
    /// It is also down.
    Aside,
    /// It has recovered. The record remains for a while, so that a relapse waits longer.
    Well,
}

const STAGES: [(Stage, &str); 3] =
    [(Stage::Demoted, "demoted"), (Stage::Aside, "aside"), (Stage::Well, "well")];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Record {
    pub stage: Stage,
    pub symptom: Symptom,
    pub since: UTime,
    /// How often it has got a stage back.
    pub returns: u32,
    /// The primary affinity that it had before.
    pub affinity: u32,
}

impl Record {
    /// For how long no OSD may find anything before it gets a stage back.
    pub fn wait(&self) -> Duration {
        WAIT_MIN * (1 << self.returns.min(DOUBLINGS_MAX))
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let value: Value = serde_json::from_slice(bytes).ok()?;
        let number = |name: &str| u32::try_from(value[name].as_u64()?).ok();
        Some(Self {
            stage: STAGES.iter().find(|(_, name)| value["stage"] == *name)?.0,
            symptom: Symptom::from_number(number("symptom")?.try_into().ok()?)?,
            since: UTime { sec: number("since")?, nsec: 0 },
            returns: number("returns")?,
            affinity: number("affinity")?,
        })
    }

    pub fn encode(&self) -> Vec<u8> {
        let stage = STAGES.iter().find(|(stage, _)| *stage == self.stage).map(|(_, name)| *name);
        let value = json!({
            "stage": stage, "symptom": self.symptom as u8, "since": self.since.sec,
            "returns": self.returns, "affinity": self.affinity,
        });
        value.to_string().into_bytes()
    }
}
