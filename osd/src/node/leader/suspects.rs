//! Finds the peers that are slow, by comparing them with each other. docs/design/0023-sick-parts.md
//!
//! A peer whose heartbeats or device requests take much longer than those of others is a *suspect*. It gets more heartbeats,
//! or probes its device. If the difference is confirmed and no load explains it, it is a finding for the monitors.

use crate::ack_times::{AckTimes, AckTimesByOsd};
use maps::OsdMap;
use messenger::messages::sickness::{Condition, Finding, Symptom};
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use types::{Instant, OsdId};

/// A part is a suspect if it takes this many times as long as others.
const SUSPECT_FACTOR: u32 = 4;
/// It is slow from this factor on. Healthy drives of one class differ by up to three, and sick ones by twenty or more.
const SLOW_FACTOR: u32 = 8;
/// Waking a CPU can take this long, so a smaller difference says nothing about a part.
const NOISE: Duration = Duration::from_micros(500);
/// A symptom has to last this long before it is reported. A slow device has to be fast for as long
/// before that ends, because it is fast in some probes.
const LASTING: Duration = Duration::from_secs(2);
/// The round trip is the median of this many heartbeats.
const ROUND_TRIPS: usize = 5;
/// Timed writes count for this long.
const WRITES_COUNT_FOR: Duration = Duration::from_secs(3);
/// A core that is used this much, in thousandths, has long turns, and everything waits for those.
const CPU_SATURATED: u16 = 500;
/// Differences in CPU use below this, in thousandths, are no sign of load.
const CPU_NOISE: u16 = 20;
/// A few time slices of Linux's scheduler. Any host that shares its CPUs makes an OSD wait this long.
const CPU_WAIT_NORMAL: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Network {
    Back,
    Front,
}

const NETWORKS: [(Network, Symptom); 2] =
    [(Network::Back, Symptom::SlowBack), (Network::Front, Symptom::SlowFront)];

fn exceeds(time: Duration, usual: Duration, factor: u32) -> bool {
    !usual.is_zero() && time >= (usual * factor).max(usual + NOISE)
}

/// The part of a peer's times that waiting for CPUs excuses. A peer that waits far longer than is normal, and than this OSD, is
/// starved, and clients gain if it stops serving.
fn excused_wait(own: Condition, theirs: Condition) -> Duration {
    let is_starved = theirs.cpu_wait > CPU_WAIT_NORMAL.max(own.cpu_wait * SUSPECT_FACTOR);
    own.cpu_wait + if is_starved { CPU_WAIT_NORMAL } else { theirs.cpu_wait }
}

/// The time that `parts` of 4 others do not exceed, or zero if there is none.
fn quartile(times: impl Iterator<Item = Duration>, parts: usize) -> Duration {
    let mut times: Vec<Duration> = times.filter(|time| !time.is_zero()).collect();
    match times.len() {
        0 => Duration::ZERO,
        len => *times.select_nth_unstable(len * parts / 4).1,
    }
}

/// The heartbeats of one peer in one network.
#[derive(Debug, Default)]
struct RoundTrips {
    /// The newest first.
    recent: VecDeque<Duration>,
    median: Duration,
}

/// A probe in which a peer's device was slow.
#[derive(Debug, Clone, Copy)]
struct SlowProbe {
    seen_at: Instant,
    time: Duration,
    usual: Duration,
}

#[derive(Debug, Default)]
struct Peer {
    round_trips: [RoundTrips; 2],
    condition: Condition,
    /// Older writes count less.
    writes: AckTimes,
    written_at: Instant,
    /// What it shows, and since when it has shown anything.
    symptom: Option<(Symptom, Instant)>,
    is_link_suspect: bool,
    is_device_suspect: bool,
    slow_probe: Option<SlowProbe>,
}

impl Peer {
    /// The last slow probe, if it is the newest or its device is still reported.
    fn counted_probe(&self, now: Instant) -> Option<SlowProbe> {
        let probe = self.slow_probe?;
        let was_reported = self.symptom.is_some_and(|(symptom, since)| {
            symptom == Symptom::SlowDevice && probe.seen_at >= since + LASTING
        });
        (probe.seen_at == now || was_reported && now < probe.seen_at + LASTING).then_some(probe)
    }
}

#[derive(Debug, Default)]
pub struct Suspects {
    peers: BTreeMap<OsdId, Peer>,
    /// The shortest round trip that each address has ever had. A site that has always been far away is not sick.
    shortest: BTreeMap<(Option<IpAddr>, Network), Duration>,
}

fn host_of(map: &OsdMap, osd: OsdId) -> Option<IpAddr> {
    Some(map.addrs_of(osd)?.cluster.msgr2()?.sock?.ip())
}

impl Suspects {
    pub fn on_reply(
        &mut self,
        map: &OsdMap,
        (osd, network): (OsdId, Network),
        round_trip: Duration,
        condition: Condition,
    ) {
        let peer = self.peers.entry(osd).or_default();
        peer.condition = condition;
        let RoundTrips { recent, median } = &mut peer.round_trips[network as usize];
        recent.truncate(ROUND_TRIPS - 1);
        recent.push_front(round_trip);
        *median = quartile(recent.iter().copied(), 2);
        let shortest = self.shortest.entry((host_of(map, osd), network)).or_insert(round_trip);
        *shortest = round_trip.min(*shortest);
    }

    pub fn on_ack_times(&mut self, now: Instant, times: &AckTimesByOsd) {
        for (osd, times) in times {
            let Some(peer) = self.peers.get_mut(osd) else { continue };
            peer.writes = AckTimes { own: peer.writes.own / 2, others: peer.writes.others / 2 };
            peer.writes.add(*times);
            peer.written_at = now;
        }
    }

    /// Whether the peer is to get heartbeats more often.
    pub fn is_link_suspect(&self, osd: OsdId) -> bool {
        self.peers.get(&osd).is_some_and(|peer| peer.is_link_suspect)
    }

    /// Whether the peer is to probe its device.
    pub fn is_device_suspect(&self, osd: OsdId) -> bool {
        self.peers.get(&osd).is_some_and(|peer| peer.is_device_suspect)
    }

    /// Compares the peers of `me`, which are given with the silence of those that have failed. Returns the findings.
    pub fn review(
        &mut self,
        now: Instant,
        map: &OsdMap,
        (me, own): (OsdId, Condition),
        silences: &BTreeMap<OsdId, Option<Duration>>,
    ) -> Vec<Finding> {
        self.peers.retain(|osd, _| silences.contains_key(osd));
        // A sick host may have half of the peers, so links are compared with the fastest quarter.
        let usual_round_trips = NETWORKS.map(|(network, _)| {
            quartile(self.peers.values().map(|peer| peer.round_trips[network as usize].median), 1)
        });
        let class_of = |osd: OsdId| map.crush.class_map.get(&(osd.0 as i32));
        let is_alike = |osd: OsdId| class_of(osd) == class_of(me);
        let alike = self.peers.iter().filter(|(osd, _)| is_alike(**osd));
        let usual_device = quartile(alike.map(|(_, p)| p.condition.device).chain([own.device]), 2);

        let mut findings = Vec::new();
        for (osd, silence) in silences {
            let peer = self.peers.entry(*osd).or_default();
            let theirs = peer.condition;
            let is_busy = theirs.cpu_permille >= CPU_SATURATED
                || theirs.cpu_permille
                    > own.cpu_permille.saturating_add(own.cpu_permille / 2 + CPU_NOISE);
            let is_compared = silence.is_none() && !is_busy;
            let net = |time: Duration| time.saturating_sub(excused_wait(own, theirs));
            let mut found = silence.map(|time| (Symptom::Silent, time, Duration::ZERO));

            peer.is_link_suspect = false;
            for (network, symptom) in NETWORKS.into_iter().filter(|_| is_compared) {
                let RoundTrips { recent, median } = &peer.round_trips[network as usize];
                let Some(newest) = recent.front() else { continue };
                let shortest = self.shortest.get(&(host_of(map, *osd), network)).copied();
                let usual = usual_round_trips[network as usize].max(shortest.unwrap_or(*median));
                peer.is_link_suspect |= exceeds(net(*median.max(newest)), usual, SUSPECT_FACTOR);
                if exceeds(net(*median), usual, SLOW_FACTOR) {
                    let symptom = if theirs.is_link_busy { Symptom::BusyLink } else { symptom };
                    found.get_or_insert((symptom, *median, usual));
                }
            }

            // A slow device that has no load shows only in probes.
            let was_slow =
                map.is_aside(*osd) || matches!(peer.symptom, Some((Symptom::SlowDevice, _)));
            peer.is_device_suspect = is_compared
                && is_alike(*osd)
                && (was_slow || exceeds(net(theirs.device), usual_device, SUSPECT_FACTOR));
            if peer.is_device_suspect && exceeds(net(theirs.probe), own.probe, SLOW_FACTOR) {
                let probe = SlowProbe { seen_at: now, time: theirs.probe, usual: own.probe };
                peer.slow_probe = Some(probe);
            }
            if let Some(probe) = peer.counted_probe(now) {
                found.get_or_insert((Symptom::SlowDevice, probe.time, probe.usual));
            }

            let since = peer.symptom.map_or(now, |(_, since)| since);
            peer.symptom = found.map(|(symptom, ..)| (symptom, since));
            let delays_writes = now < peer.written_at + WRITES_COUNT_FOR
                && peer.writes.own >= 2 * peer.writes.others;
            let lasting = found.filter(|_| now >= since + LASTING);
            findings.extend(lasting.map(|(symptom, time, usual)| Finding {
                osd: *osd,
                symptom,
                time,
                usual,
                delays_writes,
            }));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{EntityAddr, EntityAddrVec, Fsid, UTime};

    const US: Duration = Duration::from_micros(1);

    /// A round trip, a mean device time and a probe's result in microseconds, and the CPU use.
    type Figures = (u32, u32, u32, u16);
    const HEALTHY: Figures = (100, 100, 100, 100);

    /// The findings of osd.0 after some seconds in which osd.1 and osd.2 have shown `before`, and some more with `after`.
    fn findings(before: [Figures; 2], after: [Figures; 2]) -> Vec<(u32, Symptom)> {
        findings_with_waits([0; 3], before, after)
    }

    /// The same if each OSD waits for a CPU for these microseconds.
    fn findings_with_waits(
        waits: [u32; 3],
        before: [Figures; 2],
        after: [Figures; 2],
    ) -> Vec<(u32, Symptom)> {
        findings_after(waits, &[[before; 6], [after; 6]].concat())
    }

    /// The findings of osd.0 after osd.1 and osd.2 have shown these figures, each for a second.
    fn findings_after(waits: [u32; 3], seconds: &[[Figures; 2]]) -> Vec<(u32, Symptom)> {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.set_max_osd(3);
        for osd in 0..3 {
            map.state[osd] = maps::osd_state::EXISTS;
            let addr = EntityAddr::msgr2(([10, 0, 0, osd as u8], 6800).into(), 1);
            map.addrs[osd].cluster = EntityAddrVec::one(addr);
        }
        let condition = |osd: u32, (_, device, probe, cpu_permille): Figures| Condition {
            device: device * US,
            probe: probe * US,
            cpu_permille,
            cpu_wait: waits[osd as usize] * US,
            is_link_busy: false,
        };
        let peers = BTreeMap::from([(OsdId(1), None), (OsdId(2), None)]);
        let (mut suspects, mut found) = (Suspects::default(), Vec::new());
        for (second, shown) in (0..).zip(seconds) {
            for (osd, figures) in peers.keys().zip(*shown) {
                suspects.on_reply(
                    &map,
                    (*osd, Network::Back),
                    figures.0 * US,
                    condition(osd.0, figures),
                );
            }
            let now = Instant::ZERO + Duration::from_secs(second);
            found = suspects.review(now, &map, (OsdId(0), condition(0, HEALTHY)), &peers);
        }
        found.iter().map(|finding| (finding.osd.0, finding.symptom)).collect()
    }

    #[test]
    fn a_part_is_slow_beside_its_peers_and_only_if_no_load_explains_it() {
        let turning = |figures| findings([HEALTHY; 2], [HEALTHY, figures]);
        let far = (2000, 100, 100, 100);
        assert_eq!(turning(far), [(2, Symptom::SlowBack)]);
        assert_eq!(turning((100, 2000, 2000, 100)), [(2, Symptom::SlowDevice)]);
        assert_eq!(turning((100, 9000, 300, 100)), [], "a slower drive with a long queue");
        assert_eq!(turning((2000, 2000, 2000, 300)), [], "a busier core");
        assert_eq!(findings([HEALTHY; 2], [far; 2]), [], "a slow observer");
        assert_eq!(findings([HEALTHY, far], [HEALTHY, far]), [], "a distant site");
    }

    #[test]
    fn a_slow_device_is_reported_until_it_has_been_fast_for_as_long() {
        let is_reported = |slow_seconds, fast_seconds| {
            let mut seconds = vec![[HEALTHY, (100, 2000, 2000, 100)]; slow_seconds];
            seconds.extend(vec![[HEALTHY; 2]; fast_seconds]);
            !findings_after([0; 3], &seconds).is_empty()
        };
        assert!(is_reported(3, 0) && is_reported(3, 1));
        assert!(!is_reported(3, 2));
        assert!(!is_reported(2, 0) && !is_reported(2, 1), "it has never been reported");
    }

    #[test]
    fn waiting_for_a_cpu_is_excused_unless_one_osd_is_starved() {
        let is_slow = |waits, time| {
            !findings_with_waits(waits, [HEALTHY; 2], [HEALTHY, (time, time, time, 100)]).is_empty()
        };
        assert!(!is_slow([0, 0, 4000], 4000), "a busy host");
        assert!(!is_slow([4000, 0, 0], 4000), "a busy observer");
        assert!(!is_slow([20_000, 20_000, 60_000], 60_000), "an overloaded cluster");
        assert!(is_slow([100, 100, 60_000], 60_000), "a starved OSD");
        assert!(is_slow([12_000, 12_000, 95_000], 50_000), "a starved OSD among busy ones");
        assert!(is_slow([4000; 3], 20_000), "a sick part of a busy host");
    }
}
