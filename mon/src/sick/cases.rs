//! From the findings of many OSDs to the *cases* on which several of them agree.

use crush::CrushMap;
use maps::OsdMap;
use messenger::messages::sickness::{Finding, Symptom};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::{Instant, OsdId};

/// OSDs repeat their findings each second, and say nothing when they have none.
const FINDINGS_COUNT_FOR: Duration = Duration::from_millis(2500);
/// The OSDs, and the other hosts as far as there are any, that have to agree.
const OBSERVERS_MIN: usize = 2;

/// The failure domain of each OSD, which is usually its host.
#[derive(Debug, Default)]
pub struct Domains(BTreeMap<OsdId, String>);

impl Domains {
    pub fn new(map: &OsdMap, crush: &CrushMap, level: &str) -> Self {
        let mut domains: BTreeMap<_, _> =
            map.osds().map(|osd| (osd, format!("osd.{osd}"))).collect();
        for (name, osds) in crate::placement::subtrees(crush, level) {
            domains.extend(osds.into_iter().map(|osd| (osd, name.clone())));
        }
        Self(domains)
    }

    pub fn of(&self, osd: OsdId) -> &str {
        self.0.get(&osd).map_or("", String::as_str)
    }
}

/// A sick OSD, as its observers describe it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Case {
    /// The finding of the median observer, with the writes of all.
    pub finding: Finding,
    /// The failure domain of each observer.
    pub observers: BTreeMap<OsdId, String>,
    pub domain: String,
    /// The fault is in the link to an observer, which says the same of this OSD. Either end may give way.
    pub is_mutual: bool,
    /// Enough observers agree. Otherwise the case only keeps the OSD at its stage.
    pub is_confirmed: bool,
}

/// The latest findings of each OSD.
#[derive(Debug, Default)]
pub struct Evidence(BTreeMap<OsdId, (Instant, Vec<Finding>)>);

/// Whether two symptoms point to the same part.
fn are_alike(a: Symptom, b: Symptom) -> bool {
    a == b || a.is_slow_link() && b.is_slow_link()
}

impl Evidence {
    pub fn add(&mut self, now: Instant, observer: OsdId, mut findings: Vec<Finding>) {
        // Only an OSD itself can tell that it is stuck, and only others that it is slow.
        findings.retain(|finding| finding.symptom.is_self_reported() == (finding.osd == observer));
        self.0.insert(observer, (now, findings));
    }

    /// Forgets old findings, and those about peers whose observer is down.
    pub fn expire(&mut self, now: Instant, map: &OsdMap) {
        self.0.retain(|observer, (at, findings)| {
            findings.retain(|f| map.exists(f.osd) && (f.osd == *observer || map.is_up(*observer)));
            now.since(*at) < FINDINGS_COUNT_FOR && !findings.is_empty()
        });
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the cases. An OSD that `is_known` to be sick needs only one observer to remain so.
    pub fn cases(
        &self,
        map: &OsdMap,
        domains: &Domains,
        is_known: impl Fn(OsdId) -> bool,
    ) -> BTreeMap<OsdId, Case> {
        let mut by_osd: BTreeMap<OsdId, BTreeMap<OsdId, Finding>> = BTreeMap::new();
        let mut busy_domains = BTreeSet::new();
        for (observer, (_, findings)) in &self.0 {
            for finding in findings {
                if finding.symptom == Symptom::BusyLink {
                    busy_domains.insert(domains.of(finding.osd));
                } else {
                    by_osd.entry(finding.osd).or_default().insert(*observer, *finding);
                }
            }
        }
        let up_domains: BTreeSet<&str> =
            map.osds().filter(|osd| map.is_up(*osd)).map(|osd| domains.of(osd)).collect();

        let case_of = |osd: OsdId, symptom: Symptom| {
            let domain = domains.of(osd);
            let mut findings: Vec<(OsdId, Finding)> =
                by_osd[&osd].iter().map(|(observer, finding)| (*observer, *finding)).collect();
            findings.retain(|(_, finding)| are_alike(finding.symptom, symptom));
            let others = findings.iter().map(|(observer, _)| domains.of(*observer));
            let others: BTreeSet<&str> = others.filter(|other| *other != domain).collect();
            let others_up = up_domains.len() - usize::from(up_domains.contains(domain));
            // An OSD that this many peers cannot reach is left to the failure reports, which mark it down.
            let is_agreed = findings.len() >= OBSERVERS_MIN
                && others.len() >= OBSERVERS_MIN.min(others_up)
                && symptom != Symptom::Silent;
            let says_the_same = |(observer, _): &(OsdId, Finding)| {
                let back = by_osd.get(observer).and_then(|findings| findings.get(&osd));
                back.is_some_and(|back| are_alike(back.symptom, symptom))
            };
            let is_link = symptom.is_slow_link() || symptom == Symptom::Silent;
            let is_mutual = is_link && !is_agreed && findings.iter().any(says_the_same);
            let is_loaded = symptom.is_slow_link() && busy_domains.contains(domain);
            let is_confirmed = symptom.is_self_reported() || (is_agreed || is_mutual) && !is_loaded;
            if !is_confirmed && !is_known(osd) {
                return None;
            }
            findings.sort_by_key(|(_, finding)| finding.time);
            let delays_writes = findings.iter().any(|(_, finding)| finding.delays_writes);
            Some(Case {
                finding: Finding { delays_writes, ..findings[findings.len() / 2].1 },
                observers: findings
                    .iter()
                    .map(|(osd, _)| (*osd, domains.of(*osd).into()))
                    .collect(),
                domain: domain.into(),
                is_mutual,
                is_confirmed,
            })
        };
        let first_case = |(osd, findings): (&OsdId, &BTreeMap<OsdId, Finding>)| {
            let symptoms: BTreeSet<Symptom> = findings.values().map(|f| f.symptom).collect();
            let cases = symptoms.into_iter().filter_map(|symptom| case_of(*osd, symptom));
            Some((*osd, cases.min_by_key(|case| !case.is_confirmed)?))
        };
        by_osd.iter().filter_map(first_case).collect()
    }
}
