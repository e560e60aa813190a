//! How OSDs come and go: boots, failure reports, missed beacons, automatic out, expiring blocklist
//! entries. Times of beacons and reports are soft state: a monitor that starts gives every OSD a
//! full grace period.

use super::failure_reports::FailureReports;
use super::group_flags::{Transition, is_forbidden};
use super::placements::Placer;
use super::{OsdService, subtree};
use maps::stretch::Phase;
use maps::{OsdAddrs, OsdInfo, WEIGHT_IN, osd_state};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::time::Now;
use types::timeouts::{BEACON_PATIENCE, GRACE, GRACES_MAX};
use types::{EntityAddrVec, Epoch, Fsid, Instant, OsdId, UTime};

/// How patient the monitor is. Ceph's option names are given in `config_service`.
#[derive(Debug, Clone, PartialEq)]
pub struct LivenessConfig {
    /// Silence after which an OSD is down.
    pub grace: Duration,
    /// Time down after which an OSD is out. Zero: never.
    pub out_after: Duration,
    /// OSDs that must report a failure before it is believed.
    pub reporters_min: usize,
    /// They must be in as many parts of this level of the hierarchy: one host with a bad cable does not take down the
    /// others.
    pub reporters_level: String,
    /// OSDs stay in if with one less there were fewer than this part of them. What is left might not hold all data.
    pub in_ratio_min: f64,
    /// They also do while everything is down in their part of this level: that has lost power, not its disks.
    pub out_level: String,
    /// An OSD that was marked down so often within the time, and was not dead, stays down for a while.
    pub markdowns_max: usize,
    pub markdowns_within: Duration,
}

impl Default for LivenessConfig {
    fn default() -> Self {
        Self {
            grace: GRACE,
            out_after: Duration::from_secs(600),
            reporters_min: 2,
            reporters_level: "host".into(),
            in_ratio_min: 0.75,
            out_level: "rack".into(),
            markdowns_max: 5,
            markdowns_within: Duration::from_secs(600),
        }
    }
}

/// What an OSD says when it starts.
#[derive(Debug, Clone, PartialEq)]
pub struct Boot {
    pub osd: OsdId,
    pub uuid: Fsid,
    pub addrs: OsdAddrs,
    /// The newest map that the OSD has.
    pub epoch: Epoch,
    pub metadata: Value,
    /// Kept in the map for clients of that OSD.
    pub features: u64,
    /// Where it is in the CRUSH map: type name -> bucket name. Empty: leave it where it is.
    pub location: BTreeMap<String, String>,
    /// CRUSH weight if it has none yet, 1.0 = 1 TiB.
    pub weight: f64,
    /// Device class if it has none yet. Empty: leave it as it is.
    pub device_class: String,
}

/// Why a boot is refused. The OSD must not serve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BootRefused {
    /// No OSD with this id was created.
    NotCreated,
    /// Its keys are gone, and peering would not wait for the writes that it took.
    Destroyed,
    /// The id belongs to an OSD with another uuid.
    OtherUuid { expected: Fsid },
    /// The flag `noup` is set, for all or this one.
    NoUp,
    /// It needs an address.
    NoAddress,
    /// It was marked down again and again, and is kept down for a while.
    Flaps,
    /// This process is set aside.
    Aside,
    /// A room is lost, and the OSD has not seen that yet. It may have to wait for the link.
    Behind,
}

/// Times of what was last heard.
#[derive(Debug, Default)]
pub struct Liveness {
    pub config: LivenessConfig,
    beacons: BTreeMap<u32, Instant>,
    /// The last tick that this monitor had as the leader.
    ticked_at: Instant,
    down_since: BTreeMap<u32, Instant>,
    /// Boots of OSDs whose former incarnation goes down first.
    boots: BTreeMap<u32, Boot>,
    /// Lines for the cluster log: OSDs that could not be put where they asked to be, or are kept down.
    pub remarks: Vec<String>,
    reports: FailureReports,
    /// OSDs whose addresses refuse connections, by when that was heard last.
    refused: BTreeMap<u32, Instant>,
    /// OSDs whose exit a peer has seen, by when that was heard last.
    exited: BTreeMap<u32, Instant>,
    /// When an OSD was marked down because others did not hear it, oldest first.
    markdowns: BTreeMap<u32, Vec<Instant>>,
}

/// An OSD that flaps is kept down for so long, doubled with each time more, up to the time for which it is remembered.
const KEPT_DOWN: Duration = Duration::from_secs(10);

impl Liveness {
    /// Until when an OSD is kept down.
    fn kept_down_until(&self, now: Now, osd: u32) -> Instant {
        let (max, within) = (self.config.markdowns_max, self.config.markdowns_within);
        let Some(times) = self.markdowns.get(&osd) else { return Instant::ZERO };
        let recent = times.iter().filter(|at| now.mono.since(**at) < within).count();
        match (times.last(), recent.checked_sub(max)) {
            (Some(last), Some(more)) if max > 0 => {
                *last + (KEPT_DOWN * (1 << more.min(16))).min(within)
            }
            _ => Instant::ZERO,
        }
    }
}

/// A refusal or an exit counts for so long. A refusal is reported again while it lasts.
const REFUSED_FOR: Duration = Duration::from_secs(5);

impl OsdService {
    /// Takes a boot. The OSD is up in the next epoch; if it is up already at other addresses it goes
    /// down first, so that all see an interval end ([`OsdService::finish_boots`]).
    pub fn boot(&mut self, now: Now, boot: &Boot) -> Result<(), BootRefused> {
        let id = boot.osd;
        let i = id.0 as usize;
        let map = self.view();
        if !map.exists(id) {
            return Err(BootRefused::NotCreated);
        }
        if map.is_destroyed(id) {
            return Err(BootRefused::Destroyed);
        }
        let expected = map.uuid[i];
        if expected != Fsid::default() && expected != boot.uuid {
            return Err(BootRefused::OtherUuid { expected });
        }
        // One that has seen itself up and boots all the same has skipped epochs or reloaded its PGs, and serves nothing.
        let is_again = self.map.is_up(id) && boot.epoch >= map.info[i].up_from;
        if is_forbidden(self, id, Transition::Up) {
            if is_again {
                self.mark_down(now, id);
            }
            return Err(BootRefused::NoUp);
        }
        self.check_may_come_up(now, boot)?;
        if map.is_up(id) {
            if map.addrs[i] != boot.addrs || is_again {
                self.mark_down(now, id);
                self.liveness.boots.insert(id.0, boot.clone());
            } else {
                self.liveness.beacons.insert(id.0, now.mono);
            }
            return Ok(());
        }
        // A process that was only marked down asks for no place. It got its class when it started,
        // and an operator may have removed that since.
        let is_same_process = map.addrs[i] == boot.addrs && boot.location.is_empty();
        let bring_in = !is_forbidden(self, id, Transition::In)
            && map.weight[i] == 0
            && map.state[i] & (osd_state::AUTOOUT | osd_state::NEW) != 0;
        self.liveness.beacons.insert(id.0, now.mono);
        self.liveness.reports.forget(id);
        self.liveness.refused.remove(&id.0);
        self.liveness.exited.remove(&id.0);
        self.liveness.down_since.remove(&id.0);
        self.note_store(boot);
        self.set_metadata(id.0, Some(boot.metadata.clone()));
        // A death in the epoch of this boot would count for the new process.
        let dead_epoch = self.map.xinfo.get(i).map_or(Epoch(0), |extra| extra.dead_epoch);
        let map = self.edit();
        map.xinfo[i].dead_epoch = dead_epoch;
        map.state[i] = map.state[i] & !osd_state::ASIDE | osd_state::UP;
        map.addrs[i] = boot.addrs.clone();
        map.uuid[i] = boot.uuid;
        map.xinfo[i].features = boot.features;
        map.last_up_change = now.wall;
        if bring_in {
            let old = map.xinfo[i].old_weight;
            map.weight[i] = if old != 0 { old } else { WEIGHT_IN };
            map.last_in_change = now.wall;
        }
        if map.weight[i] != 0 {
            map.state[i] &= !(osd_state::AUTOOUT | osd_state::NEW);
            map.xinfo[i].old_weight = 0;
        }
        if !boot.location.is_empty() {
            self.create_or_move(id, boot.weight, &boot.location);
        }
        if !is_same_process && !boot.device_class.is_empty() {
            self.set_first_class(id, &boot.device_class);
        }
        Ok(())
    }

    /// Refuses an OSD that cannot be reached, or that a rule keeps down.
    fn check_may_come_up(&self, now: Now, boot: &Boot) -> Result<(), BootRefused> {
        let (map, id) = (self.view(), boot.osd);
        if boot.addrs.client.is_empty() || boot.addrs.cluster.is_empty() {
            return Err(BootRefused::NoAddress);
        }
        if map.is_aside(id) && map.addrs[id.0 as usize] == boot.addrs {
            return Err(BootRefused::Aside);
        }
        if !map.is_up(id) && now.mono < self.liveness.kept_down_until(now, id.0) {
            return Err(BootRefused::Flaps);
        }
        if matches!(Phase::of(map), Some(Phase::Degraded { .. }))
            && map.info.iter().any(|info| info.down_at > boot.epoch)
        {
            return Err(BootRefused::Behind);
        }
        Ok(())
    }

    /// Records that an OSD has another store than at its last boot, and so may lack PGs that it has
    /// served. Another UUID needs an order that gives those up.
    fn note_store(&mut self, boot: &Boot) {
        fn uuids(metadata: &Value) -> Option<(&str, &str)> {
            metadata[OsdInfo::STORE_KEY].as_str()?.split_once('/')
        }

        let before = self.latest_metadata(boot.osd).and_then(uuids);
        let epoch = match before.zip(uuids(&boot.metadata)) {
            Some(((old_osd, _), (osd, _))) if old_osd != osd => Epoch(0),
            Some(((_, old_store), (_, store))) if old_store != store => self.next_epoch(),
            _ => return,
        };
        self.edit().info[boot.osd.0 as usize].set_store_replaced_at(epoch);
    }

    /// Takes the boots that waited for an epoch in which their OSD is down.
    pub fn finish_boots(&mut self, now: Now) {
        let ready: Vec<u32> =
            self.liveness.boots.keys().copied().filter(|o| !self.map.is_up(OsdId(*o))).collect();
        for osd in ready {
            if let Some(boot) = self.liveness.boots.remove(&osd) {
                // Refused only if the operator changed something in between; the OSD asks again.
                let _ = self.boot(now, &boot);
            }
        }
    }

    /// Puts an OSD where it says it is, unless it is there already; keeps its weight if it has one.
    fn create_or_move(&mut self, id: OsdId, weight: f64, location: &BTreeMap<String, String>) {
        // Nearly always: a map is not copied for that.
        if self.crush_view().item_weight_in(id.0 as i32, location).is_some() {
            return;
        }
        let name = format!("osd.{}", id.0);
        let crush = self.edit_crush();
        match crate::placement::create_or_move(crush, id.0 as i32, weight, &name, location) {
            Ok(_) => {}
            Err(e) => {
                let place: Vec<_> = location.iter().map(|(t, n)| format!("{t}={n}")).collect();
                let text = format!("{name} cannot be put at {}: {e}", place.join(" "));
                self.liveness.remarks.push(text);
            }
        }
    }

    /// Gives an OSD its device class unless it has one: what an operator has set stays.
    fn set_first_class(&mut self, id: OsdId, class: &str) {
        let id = id.0 as i32;
        if self.crush_view().device_class(id).is_some() {
            return;
        }
        // Fails, and changes nothing, for names that no class may have, and for an OSD that is nowhere in the
        // hierarchy.
        let _ = self.edit_crush().set_device_class(id, class);
    }

    /// Marks one OSD down in the next epoch.
    pub fn mark_down(&mut self, now: Now, id: OsdId) {
        if !self.view().is_up(id) {
            return;
        }
        let map = self.edit();
        map.state[id.0 as usize] &= !osd_state::UP;
        map.last_up_change = now.wall;
        self.liveness.reports.forget(id);
        self.liveness.down_since.insert(id.0, now.mono);
        self.forget_joins();
    }

    /// Marks an OSD down that is not heard, and may be alive.
    fn mark_silent(&mut self, now: Now, id: OsdId) {
        let within = self.liveness.config.markdowns_within;
        let times = self.liveness.markdowns.entry(id.0).or_default();
        times.retain(|at| now.mono.since(*at) < within);
        times.push(now.mono);
        let times = times.len();
        let until = self.liveness.kept_down_until(now, id.0);
        if now.mono < until {
            let seconds = until.since(now.mono).as_secs();
            self.liveness.remarks.push(format!(
                "osd.{id} was marked down {times} times in {} s and came back: it stays down for {seconds} s",
                within.as_secs()
            ));
        }
        self.mark_down(now, id);
    }

    /// Marks an OSD down whose process has ended, and its read leases with it.
    pub fn mark_dead(&mut self, now: Now, id: OsdId) {
        self.mark_down(now, id);
        let epoch = self.next_epoch();
        let extra = &mut self.edit().xinfo[id.0 as usize];
        // What is said of an OSD is said as a whole: PGs go by this time too.
        (extra.dead_epoch, extra.down_stamp) = (epoch, now.wall);
    }

    /// Keeps the times at which OSDs go down and pools are created in their true order, whatever the clock reads `now`.
    ///
    /// Peering does not wait for an OSD that went down before its pool was created, and compares these times to find out.
    pub fn order_stamps(&mut self, now: UTime) {
        let (old, Some(edited)) = (&self.map, &mut self.edited) else { return };
        let new = &mut edited.map;
        for (_, pool) in new.pools.iter_mut().filter(|(id, _)| !old.pools.contains_key(id)) {
            let down = old.osds().filter(|osd| old.is_down(*osd));
            let last = down.map(|osd| old.xinfo[osd.0 as usize].down_stamp).max();
            pool.create_time =
                pool.create_time.max(last.unwrap_or_default() + Duration::from_micros(1));
        }
        let newest_pool = new.pools.values().map(|pool| pool.create_time).max().unwrap_or_default();
        for osd in old.osds().filter(|osd| old.is_up(*osd)) {
            let i = osd.0 as usize;
            // Unless the incremental has the OSD's extended information, its own time becomes the stamp.
            let goes_down = new.exists(osd) && new.is_down(osd);
            if goes_down && (now < newest_pool || new.xinfo[i] != old.xinfo[i]) {
                new.xinfo[i].down_stamp = now.max(newest_pool);
                // An unchanged stamp would not be in the incremental.
                if new.xinfo[i] == old.xinfo[i] {
                    new.xinfo[i].down_stamp = newest_pool + Duration::from_micros(1);
                }
            }
        }
    }

    fn may_go_down(&self, id: OsdId) -> bool {
        self.view().is_up(id) && !is_forbidden(self, id, Transition::Down)
    }

    /// The OSD itself says that it stops; `dead`: it answers no reads already. True: it will be down.
    pub fn on_mark_me_down(&mut self, now: Now, id: OsdId, dead: bool) -> bool {
        let goes = self.may_go_down(id);
        match dead {
            true if goes => self.mark_dead(now, id),
            false if goes => self.mark_down(now, id),
            _ => {}
        }
        goes
    }

    /// This monitor leads now. If it has taken no beacons for a while, every OSD has its full time again.
    ///
    /// Each trim of the log has a brief election, and those must not keep a dead OSD up.
    pub fn on_elected(&mut self, now: Instant) {
        const BRIEF: Duration = Duration::from_secs(2);
        if now.since(self.liveness.ticked_at) > BRIEF {
            self.liveness.beacons.clear();
        }
    }

    pub fn on_beacon(&mut self, now: Now, id: OsdId) {
        self.liveness.beacons.insert(id.0, now.mono);
        self.link.on_beacon(now.mono, id);
    }

    /// `reporter` has not heard `failed` for `silent`. Returns true if `failed` is marked down for it.
    pub fn on_failure_report(
        &mut self,
        now: Now,
        reporter: OsdId,
        failed: OsdId,
        silent: Duration,
    ) -> bool {
        if !self.view().is_up(reporter) || !self.may_go_down(failed) || reporter == failed {
            return false;
        }
        self.liveness.reports.add(now.mono, reporter, failed, silent);
        let fails = self.is_failed(now, failed);
        if fails {
            self.mark_silent(now, failed);
        }
        fails
    }

    /// `reporter` was refused a connection at the address of `gone`.
    pub fn on_refused(&mut self, now: Now, reporter: OsdId, gone: OsdId) {
        if self.view().is_up(reporter) && self.view().is_up(gone) && reporter != gone {
            self.liveness.refused.insert(gone.0, now.mono);
        }
    }

    /// A peer has seen the kernel close the lifeline of `osd`.
    pub fn on_exited(&mut self, now: Now, osd: OsdId) {
        self.liveness.exited.insert(osd.0, now.mono);
    }

    /// Marks down the OSDs that refuse connections and have no session with us either. `is_here`: whether there is a session.
    /// Returns lines for the cluster log.
    ///
    /// Such an OSD may still serve reads behind a firewall. So it is dead only once a peer has also seen its exit.
    pub fn bury(&mut self, now: Now, is_here: impl Fn(OsdId) -> bool) -> Vec<String> {
        self.liveness.refused.retain(|_, at| now.mono < *at + REFUSED_FOR);
        self.liveness.exited.retain(|_, at| now.mono < *at + REFUSED_FOR);
        let refused = self.liveness.refused.keys().map(|id| OsdId(*id));
        let gone = Vec::from_iter(refused.filter(|id| self.view().exists(*id) && !is_here(*id)));
        let mut lines = Vec::new();
        for id in gone {
            let goes_down = self.may_go_down(id);
            if self.liveness.exited.contains_key(&id.0) && (goes_down || !self.view().is_up(id)) {
                self.liveness.refused.remove(&id.0);
                self.mark_dead(now, id);
                lines.push(format!("osd.{id} failed (its process has ended)"));
            } else if goes_down {
                self.mark_down(now, id);
                lines.push(format!("osd.{id} failed (its address refuses connections)"));
            }
        }
        lines
    }

    /// `reporter` hears `osd` again.
    pub fn on_failure_withdrawn(&mut self, reporter: OsdId, osd: OsdId) {
        self.liveness.reports.withdraw(reporter, osd);
        self.liveness.refused.remove(&osd.0);
    }

    /// The OSDs whose reports about `failed` count.
    fn reporters(&self, now: Now, failed: OsdId) -> Vec<OsdId> {
        let silent_for = |time| {
            let reporters = self.liveness.reports.reporters(now.mono, failed, time);
            Vec::from_iter(reporters.filter(|osd| self.view().is_up(*osd)))
        };
        let grace = self.liveness.config.grace;
        let all = silent_for(grace);

        // The winner's own reports come within the longest grace, and take these reporters down.
        match !all.is_empty() && self.may_win_link(now.mono, failed, all.iter().copied()) {
            true => silent_for(grace * GRACES_MAX),
            false => all,
        }
    }

    /// Whether the silence of `osd` towards these observers may be that of the link between the
    /// rooms, and its room would win.
    pub fn may_win_link(
        &self,
        now: Instant,
        osd: OsdId,
        mut observers: impl Iterator<Item = OsdId>,
    ) -> bool {
        let placer = || Placer::new(&self.map, &self.placements);
        observers.all(|observer| self.rooms().divide(observer, osd))
            && self.link.protects(now, &placer(), self.rooms(), osd)
    }

    fn is_failed(&self, now: Now, failed: OsdId) -> bool {
        let reporters = self.reporters(now, failed);
        // If a room or the link is lost, only the other room can report.
        let is_beyond_link = |osd| self.rooms().divide(osd, failed);
        self.are_enough(failed, &reporters, |osd| osd != failed)
            || self.map.stretch.is_some() && self.are_enough(failed, &reporters, is_beyond_link)
    }

    /// Whether enough of the running OSDs that `may_report` are among the `reporters`.
    fn are_enough(
        &self,
        failed: OsdId,
        reporters: &[OsdId],
        may_report: impl Fn(OsdId) -> bool,
    ) -> bool {
        let map = self.view();
        let LivenessConfig { reporters_min, reporters_level, .. } = &self.liveness.config;
        let patient = Vec::from_iter(reporters.iter().filter(|o| may_report(**o)).map(|o| o.0));
        if patient.is_empty() {
            return false;
        }
        // Thousands of OSDs may be reported at once, so that the others are looked at only as far as it matters.
        let others = || map.osds().filter(|o| map.is_up(*o) && may_report(*o)).map(|osd| osd.0);
        let needed = others().take(*reporters_min).count();
        if patient.len() < needed {
            return false;
        }
        let part_of = |osd: u32| subtree::part_of(self.crush_view(), osd, reporters_level);
        // In how many parts they are, up to the number that is needed.
        let parts = |osds: &mut dyn Iterator<Item = u32>, without: i32| -> usize {
            let mut found = BTreeSet::new();
            while found.len() < needed
                && let Some(osd) = osds.next()
            {
                found.extend(Some(part_of(osd)).filter(|part| *part != without));
            }
            found.len()
        };
        // Where the failed one is, all may have failed.
        let reporting = parts(&mut patient.into_iter(), i32::MAX);
        reporting >= needed || reporting >= parts(&mut others(), part_of(failed.0))
    }

    /// An OSD wants to be known alive in `epoch` (it starts to serve PGs of that interval).
    pub fn on_alive(&mut self, id: OsdId, epoch: Epoch) {
        let map = self.view();
        if map.is_up(id) && map.info[id.0 as usize].up_thru < epoch {
            // The promise is for the epoch that the OSD asked from, not for what comes later.
            let epoch = epoch.min(self.epoch());
            self.edit().info[id.0 as usize].up_thru = epoch;
        }
    }

    /// What time brings: silent OSDs go down, those long down go out, entries of the blocklist end.
    /// Returns lines for the cluster log.
    pub fn on_tick(&mut self, now: Now) -> Vec<String> {
        let mut lines = Vec::new();
        let map = self.map.clone();
        self.liveness.ticked_at = now.mono;
        self.liveness.reports.expire(now.mono);
        for id in map.osds() {
            if map.is_up(id) {
                let heard = *self.liveness.beacons.entry(id.0).or_insert(now.mono);
                let silent =
                    now.mono.since(heard) >= self.liveness.config.grace.max(BEACON_PATIENCE);
                if (silent || self.is_failed(now, id)) && self.may_go_down(id) {
                    let why = if silent { "no beacon" } else { "failure reports of its peers" };
                    lines.push(format!("osd.{id} marked down after {why}"));
                    self.mark_silent(now, id);
                }
            } else {
                self.consider_out(now, id, &mut lines);
            }
        }
        if map.blocklist.values().chain(map.range_blocklist.values()).any(|end| *end <= now.wall) {
            let map = self.edit();
            map.blocklist.retain(|_, end| *end > now.wall);
            map.range_blocklist.retain(|_, end| *end > now.wall);
        }
        self.forget_useless_temps();
        self.let_join(now);
        lines
    }

    fn consider_out(&mut self, now: Now, id: OsdId, lines: &mut Vec<String>) {
        let since = *self.liveness.down_since.entry(id.0).or_insert(now.mono);
        let i = id.0 as usize;
        let map = self.view();
        let out_after = self.liveness.config.out_after;
        if map.is_out(id)
            || out_after.is_zero()
            || now.mono.since(since) < out_after
            || map.state[i] & osd_state::NEW != 0
            || is_forbidden(self, id, Transition::Out)
        {
            return;
        }
        let (there, inside) = (map.osds().count(), map.in_osd_count());
        if (inside as f64) < self.liveness.config.in_ratio_min * there as f64 {
            return;
        }
        let is_down = |osd: i32| u32::try_from(osd).is_ok_and(|osd| !map.is_up(OsdId(osd)));
        let level = &self.liveness.config.out_level;
        if subtree::is_part_down(self.crush_view(), id.0, level, is_down) {
            // When the first of them is back, the others have all their time.
            self.liveness.down_since.insert(id.0, now.mono);
            return;
        }
        lines.push(format!(
            "Marking osd.{id} out (has been down for {} seconds)",
            out_after.as_secs()
        ));
        let map = self.edit();
        map.xinfo[i].old_weight = map.weight[i];
        map.weight[i] = 0;
        map.state[i] |= osd_state::AUTOOUT;
        map.last_in_change = now.wall;
    }

    /// The addresses at which a session's OSD must be known, to tell an old incarnation's messages.
    pub fn is_current(&self, id: OsdId, addrs: &EntityAddrVec) -> bool {
        self.map.client_addrs(id).is_some_and(|known| known == addrs)
    }
}
