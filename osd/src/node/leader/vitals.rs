//! The condition of the whole OSD, from the [pulses](Pulse) of its cores.

use crate::node::pulse::Pulse;
use crate::observe::Average;
use maps::fullness::FullRatios;
use maps::osd_state::{BACKFILLFULL, FULL};
use messenger::messages::sickness::{Condition, Symptom};
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::CoreId;

/// Less traffic than this saturates no link: it is a tenth of what 1 Gb/s carries, and a host has several OSDs.
const BUSY_BYTES_PER_SECOND_MIN: u64 = 10 << 20;
/// A saturated link carries at least this part of the most that the OSD has ever moved. A sick one carries less.
const BUSY_PART_OF_PEAK: u64 = 4;

#[derive(Debug, Default)]
pub struct Vitals {
    /// The last pulse of each core, and for how long core 0 has run since.
    cores: BTreeMap<CoreId, (Pulse, Duration)>,
    peak_bytes_per_second: u64,
    condition: Condition,
}

impl Vitals {
    pub fn on_pulse(&mut self, core: CoreId, pulse: Pulse) {
        if core == CoreId(0) {
            let elapsed = Pulse::running_time(pulse.span);
            self.cores.values_mut().for_each(|(_, silent)| *silent += elapsed);
        }
        self.cores.insert(core, (pulse, Duration::ZERO));
        let (mut requests, mut cpu, mut bytes_per_second) = (Average::default(), 0f64, 0);
        for (pulse, _) in self.cores.values() {
            requests.merge(&pulse.device_requests);
            cpu = cpu.max(pulse.cpu.div_duration_f64(pulse.span));
            bytes_per_second += (pulse.network_bytes as f64 / pulse.span.as_secs_f64()) as u64;
        }
        self.peak_bytes_per_second = self.peak_bytes_per_second.max(bytes_per_second);
        let busy_from = self.peak_bytes_per_second / BUSY_PART_OF_PEAK;
        self.condition = Condition {
            device: Duration::from_nanos(requests.sum_ns.checked_div(requests.count).unwrap_or(0)),
            cpu_permille: (cpu * 1000.0) as u16,
            is_link_busy: bytes_per_second >= busy_from.max(BUSY_BYTES_PER_SECOND_MIN),
            ..Condition::default()
        };
    }

    /// The condition without the result of a probe and the wait for a CPU.
    pub fn condition(&self) -> Condition {
        self.condition
    }

    pub fn device_stuck_for(&self) -> Duration {
        self.cores.values().map(|(pulse, _)| pulse.device_stuck_for).max().unwrap_or_default()
    }

    /// Whether the OSD is full, and would not even be backfillfull if it could clean all its segments. A smaller loss makes an
    /// ordinary full OSD, whose data would only fill the others.
    pub fn is_uncleanable(&self, ratios: FullRatios) -> bool {
        let pulses = || self.cores.values().map(|(pulse, _)| pulse);
        let written_off: u64 = pulses().map(|pulse| pulse.written_off).sum();
        pulses().filter_map(|pulse| pulse.usage).any(|usage| {
            let state = |available| ratios.state(usage.capacity, available);
            state(usage.available) == FULL
                && !matches!(state(usage.available + written_off), FULL | BACKFILLFULL)
        })
    }

    /// The part that has been stuck for at least `limit`, and for how long.
    pub fn stuck(&self, limit: Duration) -> Option<(Symptom, Duration)> {
        let core = self.cores.values().map(|(_, silent)| *silent).max().unwrap_or_default();
        let parts = [(Symptom::StuckDevice, self.device_stuck_for()), (Symptom::StuckCore, core)];
        parts.into_iter().find(|(_, time)| *time >= limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn pulse(span: Duration, mebibytes: u64) -> Pulse {
        Pulse { span, network_bytes: mebibytes << 20, ..Pulse::default() }
    }

    #[test]
    fn a_core_is_stuck_only_if_core_0_has_run_meanwhile() {
        let (mut vitals, limit) = (Vitals::default(), 6 * SECOND);
        vitals.on_pulse(CoreId(1), pulse(SECOND, 0));
        vitals.on_pulse(CoreId(0), pulse(60 * SECOND, 0));
        assert_eq!(vitals.stuck(limit), None);
        (0..4).for_each(|_| vitals.on_pulse(CoreId(0), pulse(SECOND, 0)));
        assert_eq!(vitals.stuck(limit), Some((Symptom::StuckCore, limit)));
        vitals.on_pulse(CoreId(1), pulse(64 * SECOND, 0));
        assert_eq!(vitals.stuck(limit), None);
    }

    #[test]
    fn an_osd_is_uncleanable_if_only_the_dead_blocks_of_all_its_cores_make_it_full() {
        let is_uncleanable = |available, written_off: [u64; 2]| {
            let mut vitals = Vitals::default();
            let usage = Some(seastore::Usage { capacity: 1000, used: 0, available });
            for (core, written_off) in (0..).zip(written_off) {
                vitals.on_pulse(CoreId(core), Pulse { usage, written_off, ..pulse(SECOND, 0) });
            }
            vitals.is_uncleanable(FullRatios::default())
        };
        assert!(is_uncleanable(40, [35, 35]));
        assert!(!is_uncleanable(40, [35, 20]));
        assert!(!is_uncleanable(60, [300, 300]));
    }

    #[test]
    fn a_link_is_busy_near_the_most_that_it_has_carried() {
        let mut vitals = Vitals::default();
        let is_busy = |mebibytes| {
            vitals.on_pulse(CoreId(0), pulse(SECOND, mebibytes));
            vitals.condition().is_link_busy
        };
        assert_eq!([5, 100, 2000, 600, 100].map(is_busy), [false, true, true, true, false]);
    }
}
