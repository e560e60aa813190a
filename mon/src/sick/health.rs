//! Describes sick OSDs for health checks and metrics: which part, since when, how slow, and what was done.

use super::cases::Case;
use super::{Obstacle, SickOsds, Stage};
use crate::health_check::{Check, Severity};
use maps::OsdMap;
use messenger::messages::sickness::Symptom;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{OsdId, UTime};

/// The most failure domains of observers that one line names.
const DOMAINS_NAMED: usize = 5;

/// An OSD that is sick, or is held back because it was.
#[derive(Debug, Clone)]
pub struct Patient<'a> {
    pub osd: OsdId,
    pub symptom: Symptom,
    pub since: UTime,
    pub stage: Stage,
    /// What its observers say, if any still finds something.
    pub case: Option<&'a Case>,
    obstacle: Option<Obstacle>,
    wait: Duration,
}

pub fn patients(sick: &SickOsds) -> impl Iterator<Item = Patient<'_>> {
    let osds: BTreeSet<OsdId> = sick.records.keys().chain(sick.cases.keys()).copied().collect();
    osds.into_iter().filter_map(|osd| {
        let record = sick.records.get(&osd).filter(|record| record.stage != Stage::Well);
        let found = sick.cases.get(&osd);
        let symptom = found.map(|(case, _)| case.finding.symptom);
        Some(Patient {
            osd,
            symptom: symptom.or(record.map(|record| record.symptom))?,
            since: record.map(|record| record.since).or(found.map(|(_, since)| *since))?,
            stage: record.map_or(Stage::Well, |record| record.stage),
            case: found.map(|(case, _)| case),
            obstacle: sick.obstacles.get(&osd).copied(),
            wait: record.map_or(Duration::ZERO, |record| record.wait()),
        })
    })
}

/// What the observers of an OSD find now.
pub(super) fn fault_of(sick: &SickOsds, osd: OsdId) -> Option<String> {
    let patient = patients(sick).find(|patient| patient.osd == osd)?;
    Some(patient.fault(patient.case?))
}

impl Patient<'_> {
    /// How many times as long as usual the part takes, if it is slow now.
    pub fn slowdown(&self) -> Option<f64> {
        let finding =
            self.case.map(|case| case.finding).filter(|finding| !finding.usual.is_zero())?;
        Some(finding.time.div_duration_f64(finding.usual))
    }

    /// The code of its health check, and what its summary says of the OSDs.
    pub fn check(&self) -> (&'static str, &'static str) {
        match self.symptom {
            Symptom::StuckDevice | Symptom::StuckCore => ("OSD_STUCK", "stuck"),
            Symptom::Silent => ("OSD_LINK_DOWN", "cut off from a peer"),
            Symptom::SlowBack | Symptom::BusyLink => {
                ("OSD_SLOW_PING_TIME_BACK", "with slow heartbeats on back")
            }
            Symptom::SlowFront => ("OSD_SLOW_PING_TIME_FRONT", "with slow heartbeats on front"),
            Symptom::SlowDevice => ("OSD_SLOW_DEVICE", "with a slow device"),
            Symptom::Uncleanable => ("OSD_UNCLEANABLE", "full of dead data that cannot be freed"),
        }
    }

    fn fault(&self, case: &Case) -> String {
        let (seconds, ms) = (case.finding.time.as_secs(), case.finding.time.as_secs_f64() * 1e3);
        let slowdown = self.slowdown().unwrap_or(1.0);
        let domains: BTreeSet<&str> = case.observers.values().map(String::as_str).collect();
        let mut from = Vec::from_iter(domains.iter().copied().take(DOMAINS_NAMED)).join(", ");
        from += if domains.len() > DOMAINS_NAMED { " and others" } else { "" };
        let observers = match Vec::from_iter(case.observers.keys())[..] {
            [one] => format!("osd.{one} on {from}"),
            ref many => format!("{} OSDs on {from}", many.len()),
        };
        match self.symptom {
            Symptom::StuckDevice => {
                format!("a request to its device has not completed for {seconds} s")
            }
            Symptom::StuckCore => format!("one of its cores has not run for {seconds} s"),
            Symptom::Uncleanable => {
                "it is full because failing reads keep it from freeing overwritten data".into()
            }
            Symptom::Silent => {
                format!("heartbeats from {observers} have had no reply for {seconds} s")
            }
            Symptom::SlowDevice => {
                format!(
                    "its device takes {ms:.1} ms for a block, {slowdown:.0} times as long as at {observers}"
                )
            }
            Symptom::SlowBack | Symptom::SlowFront | Symptom::BusyLink => format!(
                "heartbeats from {observers} take {ms:.1} ms, {slowdown:.0} times as long as to other OSDs, so its link or its host is slow"
            ),
        }
    }

    fn remedy(&self, map: &OsdMap) -> String {
        let done = match self.stage {
            Stage::Aside if map.is_out(self.osd) => "it is set aside and out",
            Stage::Aside => "it is set aside",
            Stage::Demoted => "it is no primary",
            Stage::Well if map.is_up(self.osd) => "it still serves",
            Stage::Well => "it is down",
        };
        let why = match self.obstacle.filter(|_| self.case.is_some()) {
            Some(Obstacle::Option) => "kermes_set_aside is false",
            Some(Obstacle::Flag) => "the flag noaside or nodown is set",
            Some(Obstacle::OtherDomain) => "only one failure domain is set aside at a time",
            Some(Obstacle::Majority) => "half of the OSDs seem slow",
            Some(Obstacle::Needed) => "its PGs cannot do without it",
            None if self.stage == Stage::Well => return done.into(),
            None => return format!("{done} until it has been well for {} s", self.wait.as_secs()),
        };
        format!("{done}, and no more is done because {why}")
    }

    fn line(&self, map: &OsdMap) -> String {
        let (osd, since, remedy) = (self.osd, maps::text::stamp(self.since), self.remedy(map));
        match self.case {
            Some(case) => format!(
                "osd.{osd} on {}, since {since}: {}; {remedy}",
                case.domain,
                self.fault(case)
            ),
            None => format!("osd.{osd}, since {since}: it seems well again; {remedy}"),
        }
    }
}

pub fn checks(sick: &SickOsds, map: &OsdMap, out: &mut Vec<Check>) {
    let mut lines: BTreeMap<_, Vec<String>> = BTreeMap::new();
    patients(sick)
        .for_each(|patient| lines.entry(patient.check()).or_default().push(patient.line(map)));
    out.extend(lines.into_iter().map(|((code, what), detail)| {
        let count = detail.len() as u64;
        Check {
            code,
            severity: Severity::Warn,
            summary: format!("{count} osd(s) {what}"),
            count,
            detail,
        }
    }));
}
