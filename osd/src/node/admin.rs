//! What this core tells of itself, and commands that clients send straight to this OSD (`ceph tell`):
//! the core of the connection asks the others and answers.

use super::transports;
use super::{Fx, OsdHop, OsdNode};
use crate::config;
use crate::core_stats::CoreStats;
use crate::node::hop::ToLeader;
use crate::observe::{BenchReport, Load};
use crate::observe::{Change, Gather, Level, Part, Question, Reply, Request};
use messenger::message::{Data, Message};
use messenger::messages::image_counts::{self, BatchId};
use messenger::messages::image_stats::{ImageStats, ImageUse};
use messenger::messages::internal::{PgStat, SlowOps};
use messenger::messages::op_totals::OpTotals;
use messenger::messages::qos::{TenantStats, TenantUse, Totals};
use messenger::messages::{Command, CommandReply, TypedMessage};
use std::collections::BTreeMap;
use std::time::Duration;
use types::errno::{EBUSY, EINVAL, EPERM};
use types::node::{ConnId, CoreId, Effect};
use types::options::Override;
use types::time::Now;

/// Commands of clients that wait for other cores.
const COMMANDS_MAX: usize = 64;
/// Requests that wait for a limit may take `osd_memory_target` divided by this, beside their connections' budgets.
const THROTTLED_MEMORY_PART: u64 = 8;
/// The tenants in one report.
const TENANTS_REPORTED_MAX: usize = 1024;

/// Commands of clients that wait for other cores, by number.
#[derive(Debug, Default)]
pub(super) struct Commands {
    next: u64,
    waiting: BTreeMap<u64, (ConnId, u64, Gather)>,
}

/// A benchmark of the store that runs on all shards of this core.
#[derive(Debug)]
pub(super) struct Benching {
    /// Who asked, and under which number.
    from: CoreId,
    id: u64,
    shards_left: usize,
    took: Duration,
}

impl OsdNode {
    /// Replaces the defaults of some options with those that suit the host and the device.
    pub fn use_defaults(&mut self, defaults: &BTreeMap<String, String>) {
        self.core.settings.use_defaults(defaults);
        self.follow_settings();
    }

    /// Parts follow the settings as they are now.
    pub(super) fn follow_settings(&mut self) {
        let (limits, tracking) =
            (config::limits(&self.core.settings), config::tracking(&self.core.settings));
        let (target, superblock) =
            (self.core.settings.number("osd_memory_target"), &self.core.config.superblock);
        let cache_bytes =
            crate::memory::shard_cache_bytes(target, superblock, self.core.config.cores)
                .min(config::cache_bytes_max(&self.core.settings));
        for shard in &mut self.shards {
            shard.store_mut().set_cache_bytes(cache_bytes.min(self.core.config.store_cache_bytes));
            shard.store_mut().set_rewrite_in_place(config::rewrite_in_place(&self.core.settings));
            shard.shared.settings.limits = limits;
            shard.shared.settings.backfills =
                self.core.settings.number("osd_max_backfills").clamp(1, 64) as usize;
            shard.shared.settings.trusts_checksums =
                self.core.settings.flag("osd_recovery_trust_checksums");
            shard.shared.recorder.follow(tracking.clone());
            shard.shared.settings.scrub = config::scrubs(&self.core.settings);
        }
        let throttled_bytes = target / THROTTLED_MEMORY_PART / u64::from(self.core.config.cores);
        self.scheduler.configure(config::pace(&self.core.settings), throttled_bytes);
        self.scheduler.set_fair_shares(self.core.settings.flag("osd_fair_shares"));
        let counted = self.core.settings.get(image_counts::POOLS_OPTION).unwrap_or_default();
        self.scheduler.count_pools(image_counts::pools_of_text(counted));
        self.follow_compression();
    }

    /// The stores compress what the settings and the map say.
    pub(super) fn follow_compression(&mut self) {
        let Some(view) = &self.core.view else { return };
        let policy = crate::compression::policy(&view.map, &self.core.settings);
        self.shards.iter_mut().for_each(|shard| shard.store_mut().set_compression(policy.clone()));
    }

    pub(super) fn on_ask(&mut self, now: Now, from: CoreId, id: u64, ask: Question, fx: &mut Fx) {
        if let Level::Bench(load) = ask.level {
            return self.start_bench(now, from, id, load, fx);
        }
        let change = ask.change.clone();
        let part = self.tell(now, ask);
        if let Some(Change::Verdict(pg, verdict)) = change {
            self.each_shard(now, fx, |shard, now, view, out| {
                shard.on_verdict(now, view, pg, verdict, out)
            });
        }
        self.tell_to(now, from, id, part, fx);
    }

    pub(super) fn tell_to(&mut self, now: Now, to: CoreId, id: u64, part: Part, fx: &mut Fx) {
        if self.core.is_core(to) {
            self.on_observed(now, id, part, fx);
        } else {
            fx.push(Effect::Hop { to, msg: OsdHop::Observed { id, part: Box::new(part) } });
        }
    }

    pub(super) fn on_observed(&mut self, now: Now, id: u64, part: Part, fx: &mut Fx) {
        // The connection that asked may be gone.
        let Some((conn, tid, gather)) = self.commands.waiting.get_mut(&id) else { return };
        let (conn, tid) = (*conn, *tid);
        if let Some(reply) = gather.add(part) {
            self.commands.waiting.remove(&id);
            self.answer_command(now, conn, tid, reply, fx);
        }
    }

    /// COMMAND of a client; only who may do everything may command.
    pub(super) fn on_command(&mut self, now: Now, conn: ConnId, message: &Message, fx: &mut Fx) {
        let Some(session) = self.clients.session(conn) else { return };
        let allowed = session.allow_all;
        let refused = |result, text: &str| Err(Reply::refused(result, text));
        let request = match Command::from_message(message) {
            _ if !allowed => refused(EPERM, "the capabilities for this OSD must be allow *"),
            Err(_) => refused(EINVAL, "the command cannot be read"),
            _ if self.commands.waiting.len() >= COMMANDS_MAX => refused(EBUSY, "too many commands"),
            // Only the admin socket takes bare words.
            Ok(command) if !command.cmd.concat().trim_start().starts_with('{') => {
                refused(EINVAL, "the command is not a JSON object")
            }
            Ok(command) => Request::parse(&command.cmd.concat()),
        };
        let request = match request {
            Ok(request) => request,
            Err(reply) => return self.answer_command(now, conn, message.tid, reply, fx),
        };
        let question = request.question();
        let gather = Gather::new(request, self.core.config.cores);
        let id = self.commands.next;
        self.commands.next += 1;
        self.commands.waiting.insert(id, (conn, message.tid, gather));
        self.core.to_others(fx, || OsdHop::Ask { id, question: question.clone() });
        self.on_ask(now, self.core.config.core, id, question, fx);
    }

    fn answer_command(&mut self, now: Now, conn: ConnId, tid: u64, reply: Reply, fx: &mut Fx) {
        let Reply { result, status, output } = reply;
        let output = Data::from(bytes::Bytes::from(output));
        let message = CommandReply { result, status, output }.into_message(tid);
        self.core.messenger.send(now, conn, message, fx);
    }

    /// Makes the change that `question` asks for and says how things are.
    pub(super) fn tell(&mut self, now: Now, question: Question) -> Part {
        if let Some(change) = &question.change {
            self.change(change);
        }
        let pg = match (question.level, &self.core.view) {
            (Level::Pg(pg), Some(view)) => {
                self.shards.iter().find_map(|shard| shard.query(now, view, pg)).map(Box::new)
            }
            _ => None,
        };
        let mut parked = self.clients.parked_ops(&self.core);
        if question.level == Level::Operations {
            parked.extend(self.scheduled_ops());
        }
        let shards = self.shards.iter_mut().enumerate();
        let shards = shards.map(|(slot, shard)| {
            let mut part = shard.observe(now, question.level);
            if question.level == Level::Operations && slot == 0 {
                part.in_flight += parked.len() as u64;
                part.ops.extend(parked.iter().cloned());
            }
            part
        });
        let shards = shards.collect();
        Part {
            osd: self.core.me,
            cluster: self.core.config.superblock.cluster,
            osd_uuid: self.core.config.superblock.osd_uuid,
            version: self.core.config.version.clone(),
            core: self.core.config.core.0,
            now,
            booted: self.core.booted(),
            epoch: self.core.history.epoch(),
            sessions: self.clients.counts().0 as u64,
            transports: self
                .transports
                .as_ref()
                .map(|all| transports::sessions_by_transport(&**all, &self.peers))
                .unwrap_or_default(),
            heartbeat_peers: self.leader.as_ref().map_or(0, |l| l.heartbeats.count()) as u64,
            stats_sequence: self.leader.as_ref().map_or(0, |l| l.stats_sequence),
            parked: self.clients.counts().1 as u64,
            messenger: *self.core.messenger.counters(),
            hops: self.hops,
            turns: self.turns,
            settings: self.core.settings.clone(),
            tracking: config::tracking(&self.core.settings),
            shards,
            pg,
            bench: None,
        }
    }

    fn change(&mut self, change: &Change) {
        match change {
            Change::Reset => {
                self.hops = Default::default();
                self.turns = Default::default();
                self.shards.iter_mut().for_each(|shard| shard.shared.recorder.reset());
            }
            Change::Set(pairs) => {
                for Override { name, value, .. } in pairs {
                    // It was checked when the command was read.
                    let _ = self.core.settings.set(name, value);
                }
                self.follow_settings();
            }
            Change::FlushStats => {
                self.stats.request_soon();
                self.stats.request_all();
            }
            // It has effects, and follows the answer.
            Change::Verdict(..) => {}
            Change::Unset(name) => {
                self.core.settings.unset(name);
                self.follow_settings();
            }
        }
    }

    /// One at a time; another is answered without a report.
    pub(super) fn start_bench(&mut self, now: Now, from: CoreId, id: u64, load: Load, fx: &mut Fx) {
        let all = self.core.config.superblock.shards;
        let (block_bytes, span_bytes) = (load.block_bytes as usize, load.span_bytes(all));
        let room = self.shards.iter().all(|shard| shard.has_space_for_bench(span_bytes));
        let is_allowed = load.check(&self.core.settings).is_ok();
        if !is_allowed
            || self.bench.is_some()
            || self.core.device_failed
            || !self.core.booted()
            || !room
        {
            return self.tell_state(now, from, id, None, fx);
        }
        let mut shards_left = 0;
        for shard in &mut self.shards {
            let blocks = load.blocks_of(shard.index(), all);
            if blocks > 0 {
                shard.start_bench(now.mono, blocks, block_bytes, span_bytes);
                shards_left += 1;
            }
        }
        self.bench = Some(Benching { from, id, shards_left, took: Duration::ZERO });
    }

    /// At the end of each turn.
    pub(super) fn check_bench(&mut self, now: Now, fx: &mut Fx) {
        let Some(bench) = &mut self.bench else { return };
        for took in self.shards.iter_mut().filter_map(|shard| shard.take_benched(now.mono)) {
            bench.shards_left = bench.shards_left.saturating_sub(1);
            bench.took = bench.took.max(took);
        }
        if bench.shards_left == 0
            && let Some(Benching { from, id, took, .. }) = self.bench.take()
        {
            self.tell_state(now, from, id, Some(BenchReport { took }), fx);
        }
    }

    fn tell_state(
        &mut self,
        now: Now,
        from: CoreId,
        id: u64,
        bench: Option<BenchReport>,
        fx: &mut Fx,
    ) {
        let mut part = self.tell(now, Question { level: Level::State, change: None });
        part.bench = bench;
        self.tell_to(now, from, id, part, fx);
    }

    /// Reports this core's statistics, if that is due.
    pub(super) fn report_stats(&mut self, now: Now, fx: &mut Fx) {
        let Some(all) = self.stats.take_due(now.mono, &self.core) else { return };
        let mut pgs = Vec::new();
        self.each_shard(now, fx, |shard, _, view, _| shard.pg_stats(now, view, all, &mut pgs));
        let mut slow = self.clients.slow_parked(&self.core, now.mono);
        let complaint = config::tracking(&self.core.settings).complaint;
        slow.merge(SlowOps::among(self.scheduler.share_waits(now.mono), complaint));
        let mut core = self.stats.collect(now.mono, &mut self.shards, slow);
        if let Some(all) = &self.transports {
            core.fallbacks = transports::fallbacks(&**all, &self.peers, now.mono);
        }
        let images = self.image_stats(now, all, fx).map(Box::new);
        match self.core.is_leader() {
            true => self.on_core_stats(now, CoreId(0), pgs, core, images, fx),
            false => fx.push(ToLeader::Stats { pgs, core, images }.hop()),
        }
    }

    pub(super) fn on_core_stats(
        &mut self,
        now: Now,
        from: CoreId,
        pgs: Vec<PgStat>,
        stats: CoreStats,
        images: Option<Box<ImageStats>>,
        fx: &mut Fx,
    ) {
        let Some(leader) = &mut self.leader else { return };
        if !leader.on_core_stats(
            &mut self.core,
            now,
            from,
            (pgs, stats, images.map(|images| *images)),
            fx,
        ) {
            self.stats.request_all();
        }
    }

    /// The monitor has added a batch of this core's counts of images, so the next may follow.
    pub(super) fn on_counts_ack(&mut self, now: Now, id: BatchId, fx: &mut Fx) {
        if let Some(counts) = self.scheduler.on_counts_ack(id) {
            self.send_to_monitor(now, counts.into_message(0), fx);
        }
    }

    /// Sends this core's last counts of images, ahead of the request to be marked down.
    pub(super) fn send_last_counts(&mut self, now: Now, fx: &mut Fx) {
        for counts in self.scheduler.last_counts(self.core.config.core.0) {
            self.send_to_monitor(now, counts.into_message(0), fx);
        }
    }

    /// Reports the tenants, and returns the images among them. `None` if there is nothing to say,
    /// or if too little time has passed for rates.
    fn image_stats(&mut self, now: Now, all: bool, fx: &mut Fx) -> Option<ImageStats> {
        if all {
            self.each_shard(now, fx, |shard, _, view, _| {
                shard.shared.images.report_all_directories(view)
            });
        }
        let span = self.stats.take_image_span(now.mono)?;
        let (core, tenants) =
            (self.core.config.core.0, self.scheduler.take_usage(TENANTS_REPORTED_MAX));
        let used = tenants.iter().filter_map(image_use).collect();
        let mut stats = ImageStats { core, span, used, ..ImageStats::default() };
        if !tenants.is_empty() {
            self.send_to_monitor(
                now,
                TenantStats { core, span, used: tenants }.into_message(0),
                fx,
            );
        }
        if let Some(counts) = self.scheduler.counts(core) {
            self.send_to_monitor(now, counts.into_message(0), fx);
        }
        self.each_shard(now, fx, |shard, _, view, out| shard.image_stats(view, &mut stats, out));
        (!stats.used.is_empty() || !stats.directories.is_empty()).then_some(stats)
    }
}

fn image_use(used: &TenantUse) -> Option<ImageUse> {
    let (pool, id) = used.tenant.image()?;
    let of = |Totals { count, latency_ns, .. }| OpTotals {
        count,
        timed: count,
        latency_ns,
        ..OpTotals::default()
    };
    Some(ImageUse {
        namespace: (pool, used.tenant.namespace.clone()),
        id: id.into(),
        reads: OpTotals { out_bytes: used.reads.bytes, ..of(used.reads) },
        writes: OpTotals { in_bytes: used.writes.bytes, ..of(used.writes) },
    })
}
