//! What OSDs say about slow and stuck hardware: their [`Condition`] to peers, and their [`Findings`] to the monitors.

use super::TypedMessage;
use super::internal::{build, flat, kind};
use crate::message::{Data, Message, priority};
use std::time::Duration;
use types::OsdId;
use types::enc::{Reader, Result};

/// An OSD's account of itself in each reply to a heartbeat. A time is zero where it is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Condition {
    /// The mean time of its recent device requests, which grows with the load.
    pub device: Duration,
    /// The time that its device takes for one block when it has nothing else to do.
    pub probe: Duration,
    /// The CPU use of its busiest core, in thousandths.
    pub cpu_permille: u16,
    /// How long it has lately had to wait for a CPU, which delays its replies and its probes.
    pub cpu_wait: Duration,
    /// It moves so much data that a healthy link may be saturated.
    pub is_link_busy: bool,
}

/// What is wrong with an OSD. The numbers are sent and stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    /// A request to its device does not complete. An OSD says this of itself.
    StuckDevice = 1,
    /// One of its cores does not run. An OSD says this of itself.
    StuckCore = 2,
    /// It does not reply to heartbeats.
    Silent = 3,
    /// It replies late on the cluster network.
    SlowBack = 4,
    /// It replies late on the public network.
    SlowFront = 5,
    SlowDevice = 6,
    /// It replies late, and its own traffic explains that. This clears the link of its whole host.
    BusyLink = 7,
    /// It is full of dead blocks, which it cannot free because reads fail. An OSD says this of itself.
    Uncleanable = 8,
}

impl Symptom {
    pub fn from_number(number: u8) -> Option<Self> {
        use Symptom::*;
        let all = [
            StuckDevice,
            StuckCore,
            Silent,
            SlowBack,
            SlowFront,
            SlowDevice,
            BusyLink,
            Uncleanable,
        ];
        all.into_iter().find(|symptom| *symptom as u8 == number)
    }

    pub fn is_stuck(self) -> bool {
        matches!(self, Self::StuckDevice | Self::StuckCore)
    }

    /// Whether only the OSD itself can tell.
    pub fn is_self_reported(self) -> bool {
        self.is_stuck() || self == Self::Uncleanable
    }

    pub fn is_slow_link(self) -> bool {
        matches!(self, Self::SlowBack | Self::SlowFront)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Finding {
    pub osd: OsdId,
    pub symptom: Symptom,
    /// What a slow part takes, or for how long one has been stuck or silent.
    pub time: Duration,
    /// What a healthy part takes. It is zero unless the part is slow.
    pub usual: Duration,
    /// The sender's writes take at least twice as long because of this OSD.
    pub delays_writes: bool,
}

/// OSD to monitor, each second while it has a finding. It replaces the sender's earlier findings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Findings(pub Vec<Finding>);

pub(super) fn micros(time: Duration) -> u32 {
    u32::try_from(time.as_micros()).unwrap_or(u32::MAX)
}

pub(super) fn from_micros(micros: u32) -> Duration {
    Duration::from_micros(micros.into())
}

impl TypedMessage for Findings {
    const KIND: u16 = kind::FINDINGS;
    const PRIORITY: u16 = priority::HIGH;

    fn encode_front(&self, out: &mut Vec<u8>) {
        let table = |finding: &Finding| schema::Finding {
            osd: finding.osd.0,
            symptom: finding.symptom as u8,
            time_us: micros(finding.time),
            usual_us: micros(finding.usual),
            delays_writes: finding.delays_writes,
        };
        build(&schema::Findings { findings: Some(self.0.iter().map(table).collect()) }, out);
    }

    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        let table: schema::Findings = flat::<schema::FindingsRef<'_>, _>(r.rest(), "findings")?;
        let finding = |table: schema::Finding| {
            Some(Finding {
                osd: OsdId(table.osd),
                symptom: Symptom::from_number(table.symptom)?,
                time: from_micros(table.time_us),
                usual: from_micros(table.usual_us),
                delays_writes: table.delays_writes,
            })
        };
        Ok(Self(table.findings.unwrap_or_default().into_iter().filter_map(finding).collect()))
    }
}
