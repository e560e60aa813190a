//! Watches the drives, the OSDs and the client, keeps the [`Ledger`], and judges each error by it.

use super::client::Client;
use super::ledger::{Ledger, Redundancy, Stripes};
use super::model::{Event, Loss, Object, SharedModel, name};
use super::{PATIENCE, REPORT_DELAY, status};
use crate::cluster::{Cluster, POOL};
use crate::plan::{Drives, Plan, Step};
use crate::rare::Rare;
use maps::OsdMap;
use mon::pg_stats::pg_state;
use std::time::Duration;
use types::node::{BLOCK_SIZE, LogLevel};
use types::{Epoch, Instant, OsdId};

/// An OSD that has exited this often "keeps exiting", as the manual puts it.
const EXITS_MAX: u32 = 4;

/// How long the PGs have to be reported as clean before that is believed. A report takes some time.
const CLEAN_FOR: Duration = Duration::from_millis(100);
/// How long the connections that a partition has hit may stay silent after its end.
const AFTERMATH: Duration = Duration::from_secs(5);

/// What the oracle last saw of one OSD.
#[derive(Debug, Default, Clone)]
struct Seen {
    life: u64,
    up_from: Epoch,
    /// It has been started, and the map still shows its earlier process.
    is_booting: bool,
    /// When a partition last separated it from anybody.
    cut_at: Option<Instant>,
    exits: u32,
    /// When it last was up, started, or had an excuse.
    fine_at: Instant,
    /// It is not started again until its drive is replaced.
    is_dead: bool,
}

pub struct Oracle {
    pub model: SharedModel,
    pub ledger: Ledger,
    pub failures: Vec<String>,
    /// The requests that have failed.
    pub errors: u64,
    /// The objects that the operator has restored.
    pub lost: u64,
    osds: Vec<Seen>,
    /// When it last looked at them.
    watched_at: Instant,
    /// When an OSD was last absent, or a PG neither clean nor only inconsistent.
    unsettled_at: Instant,
    /// When a PG was last in any state but clean.
    unclean_at: Instant,
    /// The newest map that was seen, and the OSDs that it leaves out of acting sets.
    epoch: Epoch,
    outside: Vec<u32>,
}

impl Oracle {
    /// Starts the client too.
    pub fn start(cluster: &mut Cluster, plan: &Plan, drives: &Drives) -> Self {
        let mut steps = drives.walk.iter().flat_map(|walk| &walk.steps);
        let may_fill = plan.habits.full || steps.any(|step| matches!(step, Step::TooFull));
        let redundancy = Redundancy {
            tolerance: plan.size - 1,
            stripes: plan.erasure.map(|coding| Stripes {
                blocks: coding.tuning.stripe_bytes as usize / BLOCK_SIZE,
                data_chunks: coding.k as usize,
            }),
            // With more parity or little space, a stripe is encoded again while an OSD is away.
            uses_outdated_copies: plan.erasure.is_none_or(|coding| coding.m == 1 && !may_fill),
        };
        let model = Client::start(cluster, plan, drives);
        let ledger = Ledger::new(redundancy, model.borrow().objects.len());
        let mut oracle = Self {
            model,
            ledger,
            failures: Vec::new(),
            errors: 0,
            lost: 0,
            osds: vec![Seen::default(); cluster.osds.len()],
            watched_at: Instant::ZERO,
            unsettled_at: Instant::ZERO,
            unclean_at: Instant::ZERO,
            epoch: Epoch::default(),
            outside: Vec::new(),
        };
        oracle.absent_osds(cluster);
        oracle.osds.iter_mut().for_each(|seen| seen.is_booting = false);
        oracle
    }

    /// Takes in all that has happened since the last call. Faults are counted before the errors of that time are judged.
    pub fn observe(&mut self, cluster: &mut Cluster, pg_num: u32) {
        let now = cluster.world.now();
        for osd in &cluster.osds {
            for description in cluster.world.host(osd.host).disk.take_harmless() {
                cluster.world.note(osd.host, LogLevel::Info, &description);
            }
            let harms = cluster.world.host(osd.host).disk.take_harms();
            for harm in &harms {
                cluster.world.note(osd.host, LogLevel::Info, &harm.description);
                self.ledger.on_harm(now, osd.id, harm);
            }
            if !harms.is_empty() && cluster.world.host(osd.host).disk.hides_destroyed_record(now) {
                self.on_writes_given_up(now, osd.id);
            }
        }
        self.watch_starts(cluster);
        for osd in self.absent_osds(cluster) {
            self.ledger.on_absence(osd);
            self.unsettled_at = now;
        }

        self.judge_replies(cluster);

        if !status::is_clean(cluster, pg_num, pg_state::INCONSISTENT) {
            self.unsettled_at = now;
        }
        if self.unsettled_at == now || !status::is_clean(cluster, pg_num, 0) {
            self.unclean_at = now;
        }
        if self.is_clean(now) && now > self.ledger.passing_until() {
            self.ledger.on_clean();
            self.model.borrow_mut().objects.iter_mut().for_each(Object::on_clean);
        }
    }

    /// Whether all OSDs are up and all PGs recovered. A scrub may have found errors.
    pub fn is_settled(&self, now: Instant) -> bool {
        now >= self.unsettled_at + CLEAN_FOR
    }

    pub fn is_clean(&self, now: Instant) -> bool {
        now >= self.unclean_at + CLEAN_FOR
    }

    /// Something has been ordered that the reports do not show yet.
    pub fn unsettle(&mut self, now: Instant) {
        self.unsettled_at = now;
        self.unclean_at = now;
    }

    fn judge_replies(&mut self, cluster: &mut Cluster) {
        let mut model = self.model.borrow_mut();
        let mut failures = std::mem::take(&mut model.anomalies);
        for event in model.events.drain(..) {
            let (request, object, bytes) = match event {
                Event::Written(write) => {
                    if cluster.world.log == LogLevel::Debug {
                        let text = format!("{write:?} has its reply");
                        cluster.world.note(cluster.clients[0], LogLevel::Debug, &text);
                    }
                    self.ledger.on_write(cluster.world.now(), &write);
                    continue;
                }
                Event::ReadFailed { object, bytes } => ("read", object, bytes),
                Event::WriteFailed { object, bytes } => ("write", object, bytes),
            };
            self.errors += 1;
            if self.ledger.allows_error(object, &bytes) {
                cluster.world.coverage.note(Rare::ToleranceExceeded);
            } else {
                let seconds = cluster.world.now().0 as f64 / 1e9;
                let object = name(object);
                failures.push(format!(
                    "at {seconds:.3} s: {object}: a {request} of {bytes:?} gets EIO within the tolerance"
                ));
            }
        }

        for failure in failures {
            cluster.world.note(cluster.clients[0], LogLevel::Info, &failure);
            self.failures.push(failure);
        }
    }

    /// Finds the OSDs that keep exiting, and those whose mount does not end.
    fn watch_starts(&mut self, cluster: &mut Cluster) {
        let now = cluster.world.now();
        // No OSD comes up before the monitors have stored the map that says so.
        let monitors = cluster.mons.iter().map(|mon| &cluster.world.hosts[mon.host.0 as usize]);
        let hangs = monitors.map(|host| host.disk_hung_until);
        let excused_until = hangs.fold(self.ledger.passing_until(), Ord::max);
        // Some faults run the world themselves, and an OSD may have been up all that time.
        let was_unwatched = now > std::mem::replace(&mut self.watched_at, now) + AFTERMATH;
        let is_delayed =
            was_unwatched || !cluster.world.cut.is_empty() || now < cluster.world.stalled_until;
        for (osd, seen) in cluster.osds.iter().zip(&mut self.osds) {
            let id = OsdId(osd.id);
            let is_up = status::map(cluster).is_none_or(|map| map.is_up(id) || map.is_aside(id));
            let is_running = cluster.world.is_running(osd.host);
            let host = cluster.world.host(osd.host);
            seen.exits += u32::from(host.exit.take().is_some_and(|code| code != 0));

            let is_excused = is_delayed || now < host.disk_hung_until.max(excused_until);
            if is_up || !is_running || is_excused || seen.life != host.life {
                seen.fine_at = now;
            }
            let is_stuck = now > seen.fine_at + PATIENCE / 2;
            if is_stuck && !host.has_logged_error && !seen.is_dead {
                self.failures.push(format!("osd.{} neither starts nor says why", osd.id));
            }

            seen.is_dead |= is_stuck;
            if seen.is_dead {
                cluster.away.insert(osd.host, Instant::NEVER);
            }
        }
    }

    /// The OSDs that may have missed a write, or failed to reply, since the last call.
    fn absent_osds(&mut self, cluster: &Cluster) -> Vec<u32> {
        let now = cluster.world.now();
        let map = status::map(cluster);
        if let Some(map) = map.filter(|map| map.epoch != self.epoch) {
            self.epoch = map.epoch;
            self.outside = outside_acting_sets(map);
        }

        let mut absent = self.outside.clone();
        for (osd, seen) in cluster.osds.iter().zip(&mut self.osds) {
            let host = &cluster.world.hosts[osd.host.0 as usize];
            let info = map.and_then(|map| map.info_of(OsdId(osd.id)));
            let up_from = info.map_or(seen.up_from, |info| info.up_from);
            let has_restarted = seen.life != host.life || seen.up_from != up_from;
            seen.is_booting =
                (seen.is_booting || seen.life != host.life) && seen.up_from == up_from;
            seen.life = host.life;
            seen.up_from = up_from;

            if cluster.world.cut.iter().any(|(from, to)| [*from, *to].contains(&osd.host)) {
                seen.cut_at = Some(now);
            }

            if has_restarted
                || seen.is_booting
                || seen.cut_at.is_some_and(|at| now < at + AFTERMATH)
                || !cluster.world.is_running(osd.host)
                || map.is_some_and(|map| map.is_down(OsdId(osd.id)))
                || host.disk_hung_until > Instant::ZERO && now < host.disk_hung_until + REPORT_DELAY
            {
                absent.push(osd.id);
            }
        }
        absent
    }

    /// The writes that only this OSD has had may be gone.
    pub fn on_writes_given_up(&mut self, now: Instant, osd: u32) {
        self.ledger.on_destroyed(now, osd);
        for (index, object) in self.model.borrow_mut().objects.iter_mut().enumerate() {
            if self.ledger.allows_silent_loss(index) {
                object.give_up(Loss::Writes);
            }
        }
    }

    pub fn on_death(&mut self, osd: u32) {
        self.osds[osd as usize].is_dead = true;
    }

    pub fn on_new_drive(&mut self, osd: u32) {
        self.osds[osd as usize].is_dead = false;
        self.osds[osd as usize].exits = 0;
    }

    pub fn forget_exits(&mut self) {
        self.osds.iter_mut().for_each(|seen| seen.exits = 0);
    }

    /// The OSDs that do not start, or keep exiting.
    pub fn not_starting(&self) -> Vec<u32> {
        let osds = (0..).zip(&self.osds);
        osds.filter(|(_, seen)| seen.is_dead || seen.exits >= EXITS_MAX).map(|(id, _)| id).collect()
    }
}

/// The OSDs that should serve a PG, and do not.
fn outside_acting_sets(map: &OsdMap) -> Vec<u32> {
    let mut outside = Vec::new();
    for pg in map.pool_id(POOL).into_iter().flat_map(|pool| map.pgs_of_pool(pool)) {
        let mapping = map.pg_to_up_acting(pg);
        let is_acting = |osd: &OsdId| mapping.acting_osds().any(|acting| acting == *osd);
        outside.extend(mapping.named_osds().filter(|osd| !is_acting(osd)).map(|osd| osd.0));
    }
    outside
}
