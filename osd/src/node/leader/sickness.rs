//! What core 0 does about sick parts: it reports findings, and withdraws this OSD while it is stuck or set aside.

use super::heartbeat::Heartbeats;
use super::probe::Probe;
use super::vitals::Vitals;
use super::withdrawal::Withdrawal;
use crate::node::{Core, Fx, log};
use maps::fullness::FullRatios;
use maps::{OsdMap, map_flags, osd_state};
use messenger::messages::TypedMessage;
use messenger::messages::sickness::{Condition, Finding, Findings, Symptom};
use messenger::mon_client::MonClient;
use std::time::Duration;
use types::node::LogLevel;
use types::time::Now;
use types::{Epoch, Instant};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// However short the grace period is, a part is not stuck before this, because an idle core has a pulse only every two seconds.
const STUCK_MIN: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Sickness {
    pub vitals: Vitals,
    pub probe: Probe,
    /// The part of this OSD that is stuck, and for how long.
    stuck: Option<(Symptom, Duration)>,
    /// See [`Vitals::is_uncleanable`]. The OSD still serves reads, so only the monitors may set it aside.
    is_uncleanable: bool,
    of_peers: Vec<Finding>,
    report_at: Instant,
    withdrawal: Option<Withdrawal>,
}

impl Sickness {
    pub fn condition(&self, now: Instant, cpu_wait: Duration) -> Condition {
        Condition { probe: self.probe.result(now), cpu_wait, ..self.vitals.condition() }
    }

    pub fn next_deadline(&self) -> Instant {
        let withdrawal = self.withdrawal.as_ref().map_or(Instant::NEVER, Withdrawal::next_deadline);
        withdrawal.min(self.probe.next_deadline())
    }

    /// Whether the OSD must not serve.
    pub(crate) fn is_unfit(&self, core: &Core) -> bool {
        let Some(map) = core.history.map() else { return false };
        // A restart ends the state, so it holds only for the process that the map names.
        let is_named =
            || map.addrs_of(core.me).is_some_and(|addrs| addrs.client == core.config.addrs);
        map.is_aside(core.me) && is_named() || self.stuck.is_some() && may_withdraw(core, map)
    }

    /// Looks at this OSD's own parts after a pulse.
    pub(crate) fn check_vitals(&mut self, core: &Core, fx: &mut Fx) {
        let grace = Duration::from_secs(core.settings.number("osd_heartbeat_grace"));
        let stuck = self.vitals.stuck(grace.max(STUCK_MIN));
        let me = core.me;
        match (std::mem::replace(&mut self.stuck, stuck), stuck) {
            (None, Some(stuck)) => {
                log(fx, LogLevel::Error, format!("osd.{me} is stuck: {}", describe(stuck)))
            }
            (Some(_), None) => log(fx, LogLevel::Info, format!("osd.{me} works again")),
            _ => {}
        }

        let ratios = core.history.map().map(|map| FullRatios::of(map));
        self.is_uncleanable = ratios.is_some_and(|ratios| self.vitals.is_uncleanable(ratios));
    }

    /// Sends the monitor the findings and the request to be marked down, as far as each is due.
    pub(crate) fn report(
        &mut self,
        core: &mut Core,
        now: Now,
        (heartbeats, mon): (&mut Heartbeats, &mut MonClient),
        fx: &mut Fx,
    ) {
        let cpu_wait = heartbeats.cpu_wait();
        let own = || self.condition(now.mono, cpu_wait);
        if let Some((findings, needs_probe)) = heartbeats.take_findings(core, now.mono, own) {
            self.of_peers = findings;
            // The peer's probe is compared with one of this OSD.
            if needs_probe {
                self.probe.want(now.mono);
            }
        }
        let uncleanable = self.is_uncleanable.then_some((Symptom::Uncleanable, Duration::ZERO));
        let fault = self.stuck.or(uncleanable);
        let has_findings = fault.is_some() || !self.of_peers.is_empty();
        if has_findings && now.mono >= self.report_at {
            self.report_at = now.mono + REPORT_INTERVAL;
            let (osd, usual) = (core.me, Duration::ZERO);
            let own = |(symptom, time)| Finding { osd, symptom, time, usual, delays_writes: true };
            let all = fault.map(own).into_iter().chain(self.of_peers.iter().copied());
            mon.send(now, &mut core.messenger, Findings(all.collect()).into_message(0), fx);
        }
        let Some(withdrawal) = &mut self.withdrawal else { return };
        let is_up = core.history.map().is_some_and(|map| map.is_up(core.me));
        if !is_up || core.up_from() != withdrawal.up_from {
            self.withdrawal = None;
        } else if let Some(request) =
            withdrawal.take_request(now.mono, core.me, core.history.epoch())
        {
            mon.send(now, &mut core.messenger, request.into_message(0), fx);
        }
    }

    /// If the OSD serves and must not, begins its withdrawal, and returns the boot that all cores have to end.
    pub(crate) fn withdraw_if_unfit(&mut self, core: &Core, now: Instant) -> Option<Epoch> {
        let up_from = (core.booted() && self.is_unfit(core)).then(|| core.up_from())?;
        self.withdrawal = Some(Withdrawal::begin(now, up_from, core.config.cores));
        Some(up_from)
    }

    /// Why an unfit OSD withdraws. The map does not name the symptom of one that is set aside, so it adds its own figures.
    pub fn reason(&self, cpu_wait: Duration) -> String {
        let device = self.vitals.condition().device;
        match self.stuck {
            Some(stuck) => describe(stuck),
            None if self.is_uncleanable => {
                "the monitors have set it aside, because it is full of segments that cannot be cleaned".into()
            }
            None => format!(
                "the monitors have set it aside as slow or cut off (see their log); its device requests take {device:.1?}, and it waits up to {cpu_wait:.1?} for a CPU"
            ),
        }
    }

    pub fn on_withdrawn(&mut self, now: Instant, up_from: Epoch) {
        self.withdrawal.iter_mut().for_each(|withdrawal| withdrawal.on_withdrawn(now, up_from));
    }
}

fn describe((symptom, time): (Symptom, Duration)) -> String {
    let part = match symptom {
        Symptom::StuckDevice => "a request to its device has not completed",
        _ => "one of its cores has not run",
    };
    format!("{part} for {} s", time.as_secs())
}

/// Whether the operator allows a stuck OSD to have itself marked down.
fn may_withdraw(core: &Core, map: &OsdMap) -> bool {
    let state = map.state.get(core.me.0 as usize).copied().unwrap_or(0);
    core.settings.flag("kermes_set_aside")
        && map.flags & (map_flags::NOASIDE | map_flags::NODOWN) == 0
        && state & osd_state::NODOWN == 0
}
