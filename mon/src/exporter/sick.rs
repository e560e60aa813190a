//! Metrics of sick OSDs. A healthy cluster has none.

use crate::sick::health::{Patient, patients};
use crate::sick::{SickOsds, Stage};
use types::prometheus::Exposition;

pub(super) fn metrics(sick: &SickOsds, out: &mut Exposition) {
    let mut gauge = |name, help, value: fn(&Patient<'_>) -> Option<f64>| {
        let mut metric = out.metric(name, "gauge", help);
        for patient in patients(sick) {
            let (daemon, (code, _)) = (format!("osd.{}", patient.osd), patient.check());
            if let Some(value) = value(&patient) {
                metric.add(&[("ceph_daemon", &daemon), ("check", code)], value);
            }
        }
    };
    let help = "What was done with a sick OSD: 0 nothing, 1 it is no primary, 2 it is set aside.";
    gauge("kermes_osd_sick", help, |patient| match patient.stage {
        Stage::Well => Some(0.0),
        Stage::Demoted => Some(1.0),
        Stage::Aside => Some(2.0),
    });
    let help = "When the fault began, in seconds since 1970.";
    gauge("kermes_osd_sick_since_seconds", help, |patient| Some(patient.since.sec.into()));
    let help = "How many times as long as others a slow part takes.";
    gauge("kermes_osd_sick_slowdown", help, |patient| patient.slowdown());
}
