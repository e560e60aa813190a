//! The scheduler decides when each request and each step of background work starts on a core. Start with
//! [`Scheduler::try_start`]. docs/design/0020-fair-shares.md
//!
//! All work belongs to a *tenant*, whose requests start in the order of their arrival. A tenant's first request takes
//! its tokens from each of its limits (`buckets`), and then needs room in the `window`. A class of `background` work has a
//! measured limit instead. Wherever tenants wait, a `fair_queue` orders them by their weights.
//!
//! The window is open unless a tenant needs protection. `sizing` decides that after each round.
//!
//! The window's queue charges a request its cost multiplied by the time for which it was in flight. So a tenant whose
//! requests wait for something of its own, such as one hot object, does not hold the others down to its rate.

mod background;
mod buckets;
mod demand;
mod fair_queue;
mod ladder;
mod ledger;
mod pace;
mod rules;
mod sizing;
mod targets;
mod tenants;
#[cfg(test)]
mod tests;
mod window;

use background::Background;
pub use background::{Class, Profile};
use buckets::{Backlog, Buckets, instalment};
use fair_queue::FairQueue;
use messenger::messages::image_counts::{BatchId, ImageCounts};
use messenger::messages::qos::{Demand, Grant, Limit, TenantUse};
pub use rules::RuleChanges;
use rules::Rules;
use sizing::Sizing;
use std::collections::BTreeSet;
use std::time::Duration;
pub use tenants::{Name, TenantId};
use tenants::{Tenant, Tenants, Waiting};
use types::time::Now;
use types::{Instant, PoolId};
use window::{Slot, Window};

/// What a request or a step costs beside its data, in bytes: messages and a transaction.
const BASE_COST: u64 = 16 << 10;
/// A tenant that has had less than its share can save up this many windows, divided among the tenants that wait.
/// Its requests start without waiting for room.
const CREDIT_WINDOWS: i64 = 2;
/// Requests that took longer than expected put a tenant at most this many windows behind.
const DEBT_WINDOWS: i64 = 16;
/// A read counts with its full length up to this, and otherwise with twice what the tenant's reads have returned.
const READ_BYTES_TRUSTED: u64 = 64 << 10;

/// What the scheduler knows of a request.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    /// The data that it writes, and the most that it reads.
    pub in_bytes: u64,
    pub out_bytes: u64,
    pub is_write: bool,
    pub received: Instant,
    /// The same for all attempts of a request.
    pub id: (i64, u64),
}

impl Request {
    fn bytes(&self) -> u64 {
        self.in_bytes + self.out_bytes
    }

    fn cost(&self) -> u64 {
        BASE_COST + self.bytes()
    }

    fn tokens(&self, limit: Limit) -> u64 {
        if limit.counts_bytes { self.bytes() } else { 1 }
    }
}

/// Identifies a request from its start to [`Scheduler::finish`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ticket(u32);

#[derive(Debug)]
pub struct Started<T> {
    pub work: T,
    /// `None` for a step of background work.
    pub ticket: Option<Ticket>,
    pub limit_wait: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Running {
    tenant: TenantId,
    request: Request,
    /// `None` if its tenant was exempt from the window.
    slot: Option<Slot>,
    started: Instant,
    /// What its tenant has been charged in advance.
    charged: i64,
    share_wait_ns: u64,
    limit_wait_ns: u64,
}

#[derive(Debug)]
pub struct Scheduler<T> {
    tenants: Tenants<T>,
    rules: Rules,
    buckets: Buckets,
    background: Background,
    window: Window,
    /// The tenants whose first request waits only for the window.
    queue: FairQueue,
    sizing: Sizing,
    /// The number of clients' requests that wait.
    waiting: usize,
    /// By ticket.
    running: Vec<Option<Running>>,
    free_tickets: Vec<Ticket>,
    /// Requests stay in the window until their replies leave, so the window also bounds the length of a turn.
    finished: Vec<(Ticket, Option<u64>)>,
    /// The memory for throttled requests, and what is used of it, in bytes.
    memory: u64,
    borrowed: u64,
}

impl<T> Scheduler<T> {
    /// `seed` is a secret.
    pub fn new(seed: u64) -> Self {
        Self {
            tenants: Tenants::new(seed, &Class::WEIGHTS),
            rules: Rules::default(),
            buckets: Buckets::default(),
            background: Background::default(),
            window: Window::default(),
            queue: FairQueue::default(),
            sizing: Sizing::default(),
            waiting: 0,
            running: Vec::new(),
            free_tickets: Vec::new(),
            finished: Vec::new(),
            memory: 0,
            borrowed: 0,
        }
    }

    /// `memory` is for the requests that wait for a limit, in bytes.
    pub fn configure(&mut self, profile: Profile, memory: u64) {
        (self.background.profile, self.memory) = (profile, memory);
    }

    /// Without fair shares the window stays open, so requests start in the order of their arrival unless a limit holds them.
    pub fn set_fair_shares(&mut self, is_on: bool) {
        self.sizing.is_off = !is_on;
    }

    /// The number of cores in the cluster, which share the limits and the monitor.
    pub fn set_cluster_cores(&mut self, cores: u32) {
        self.buckets.cores = cores;
    }

    /// The tenants that the changes do not concern keep their state.
    pub fn change_rules(&mut self, now: Instant, changes: RuleChanges) {
        let (image_ids, ended) = (changes.image_ids(), changes.ended_limits());
        self.rules.apply(changes);
        if image_ids.as_ref().is_none_or(|ids| !ids.is_empty()) {
            self.tenants.follow(&self.rules, image_ids.as_ref());
            self.buckets.forget(&ended);
            self.requeue(now);
        }
    }

    /// A request has arrived, whether it is scheduled or not.
    #[inline]
    pub fn on_client(&mut self, now: Instant) {
        self.background.on_client(now);
    }

    /// Until then background work has to come here.
    pub fn clients_until(&self) -> Instant {
        self.background.clients_until()
    }

    /// Finds the tenant of a request, and lowers the request's size to what is expected. Clients read more than their
    /// objects have.
    #[inline]
    pub fn identify(&mut self, name: Name<'_>, request: &mut Request) -> TenantId {
        let id = self.tenants.find(name, &self.rules);
        if request.out_bytes > READ_BYTES_TRUSTED {
            let expected = READ_BYTES_TRUSTED.max(2 * self.tenants[id].read_bytes);
            request.out_bytes = request.out_bytes.min(expected);
        }
        id
    }

    /// Starts a request unless it has to wait. In that case the caller continues with [`Self::push`] or [`Self::force`].
    #[inline]
    pub fn try_start(&mut self, now: Instant, id: TenantId, request: Request) -> Option<Ticket> {
        self.tenants.activate(now, id);
        let tenant = &self.tenants[id];
        let is_covered = |subject: &tenants::Subject| {
            let bucket = self.buckets.get(now, subject.limit);
            bucket.queue.is_empty() && bucket.covers(request.tokens(subject.limit))
        };
        if !tenant.waiting.is_empty() || !tenant.limits.iter().all(is_covered) {
            return None;
        }
        let tag = self.catch_up(id);
        if self.queue.is_empty() && self.window.has_room() {
            self.queue.advance(tag);
        } else if tag >= self.queue.time() && !self.tenants[id].is_exempt {
            return None;
        }
        Some(self.take_and_start(now, id, request))
    }

    /// Starts a request ahead of those that wait. It still counts against its tenant's share and limits.
    pub fn force(&mut self, now: Instant, id: TenantId, request: Request) -> Ticket {
        self.catch_up(id);
        self.take_and_start(now, id, request)
    }

    #[inline]
    fn take_and_start(&mut self, now: Instant, id: TenantId, request: Request) -> Ticket {
        for subject in &self.tenants[id].limits {
            self.buckets.take(now, subject.limit, request.tokens(subject.limit) as i64);
        }
        self.start(now, id, request, (0, 0))
    }

    /// Bounds the credit of a tenant that has been away, and returns its tag. One that stays in the queue keeps what it was
    /// charged in excess, or weights would not hold where latencies vary.
    #[inline]
    fn catch_up(&mut self, id: TenantId) -> fair_queue::Tag {
        let credit = CREDIT_WINDOWS * self.window.charge() / (1 + self.queue.len() as i64);
        let tenant = &mut self.tenants[id];
        tenant.tag = tenant.tag.max(self.queue.time() - tenant.stride.times(credit));
        tenant.tag
    }

    /// Whether the first tenant in the window's queue may start a request.
    #[inline]
    fn is_first_due(&self) -> bool {
        self.queue.first().is_some_and(|id| self.window.has_room() || self.tenants[id].is_exempt)
    }

    #[inline]
    fn start(&mut self, now: Instant, id: TenantId, request: Request, waits: (u64, u64)) -> Ticket {
        let tenant = &mut self.tenants[id];
        let slot = (!tenant.is_exempt).then(|| self.window.enter());
        let latency_us =
            if tenant.latency_us == 0 { self.window.latency_us() } else { tenant.latency_us };
        // What a tenant uses while the window is open is taken from no other, and must not become a debt.
        let is_free = slot.is_none() || self.window.size == window::OPEN;
        let charged = if is_free { 0 } else { (request.cost() * latency_us) as i64 };
        let (share_wait_ns, limit_wait_ns) = waits;
        tenant.tag += tenant.stride.times(charged);
        tenant.running += 1;
        let ticket = self.free_tickets.pop().unwrap_or_else(|| {
            self.running.push(None);
            Ticket(self.running.len() as u32 - 1)
        });
        let started = now;
        self.running[ticket.0 as usize] = Some(Running {
            tenant: id,
            request,
            slot,
            started,
            charged,
            share_wait_ns,
            limit_wait_ns,
        });
        ticket
    }

    pub fn has_limits(&self, id: TenantId) -> bool {
        !self.tenants[id].limits.is_empty()
    }

    /// Whether a request may wait in the memory for throttled requests. A tenant gets at most half of what the others have
    /// left. The caller passes the bytes on to [`Self::push`].
    pub fn may_borrow(&self, id: TenantId, bytes: u64) -> bool {
        let (tenant, free) = (&self.tenants[id], self.memory.saturating_sub(self.borrowed));
        self.has_limits(id) && tenant.borrowed + 2 * bytes <= free
    }

    /// Queues a request, which [`Self::next`] returns later.
    pub fn push(&mut self, now: Instant, id: TenantId, request: Request, borrowed: u64, work: T) {
        let tenant = &mut self.tenants[id];
        let limited_before = tenant.limited_for(now);
        tenant.waiting.push_back(Waiting { work, request, since: now, limited_before, borrowed });
        tenant.waiting_bytes += request.bytes();
        tenant.borrowed += borrowed;
        self.borrowed += borrowed;
        self.waiting += usize::from(Class::of(id).is_none());
        if tenant.waiting.len() == 1 {
            self.rejoin(now, id);
        }
    }

    /// Queues a step of background work that reads or writes about `bytes`.
    pub fn push_step(&mut self, now: Instant, class: Class, bytes: u64, work: T) {
        let request =
            Request { in_bytes: bytes, out_bytes: 0, is_write: true, received: now, id: (0, 0) };
        self.background.on_step(now);
        self.push(now, class.tenant(), request, 0, work);
    }

    /// Queues a tenant that has been idle, or has waited for a limit.
    fn rejoin(&mut self, now: Instant, id: TenantId) {
        if Class::of(id).is_none() {
            self.catch_up(id);
        }
        self.enqueue(now, id);
    }

    /// Puts a tenant into the queue that its first request has to pass next.
    fn enqueue(&mut self, now: Instant, id: TenantId) {
        let tenant = &mut self.tenants[id];
        let Some(request) = tenant.waiting.front().map(|first| first.request) else { return };
        if Class::of(id).is_some() {
            tenant.tag = tenant.tag.max(self.background.queue.time());
            return self.background.queue.push(tenant.tag, id);
        }
        while let Some(subject) = tenant.limits.get_mut(tenant.paid) {
            let (limit, tokens) =
                (subject.limit, request.tokens(subject.limit) - tenant.paid_in_part);
            let bucket = self.buckets.get(now, limit);
            if !bucket.queue.is_empty() || !bucket.covers(tokens) {
                subject.tag = subject.tag.max(bucket.queue.time());
                bucket.queue.push(subject.tag, id);
                self.buckets.note_change(limit);
                return tenant.set_limited(now, true);
            }
            self.buckets.take(now, limit, tokens as i64);
            (tenant.paid, tenant.paid_in_part) = (tenant.paid + 1, 0);
        }
        self.queue.push(if tenant.is_exempt { fair_queue::Tag::MIN } else { tenant.tag }, id);
    }

    /// Builds all queues again, after waiting requests were removed or the rules have changed.
    fn requeue(&mut self, now: Instant) {
        self.queue.clear();
        self.background.queue.clear();
        self.buckets.clear_queues();
        for id in self.tenants.ids() {
            self.tenants[id].set_limited(now, false);
            self.rejoin(now, id);
        }
    }

    fn pop_first(&mut self, id: TenantId) -> Waiting<T> {
        let first = self.tenants[id].waiting.pop_front().expect("a queued tenant has a request");
        self.tenants[id].forget_payments();
        self.note_left(id, &first);
        first
    }

    fn note_left(&mut self, id: TenantId, left: &Waiting<T>) {
        let tenant = &mut self.tenants[id];
        tenant.waiting_bytes -= left.request.bytes();
        tenant.borrowed -= left.borrowed;
        self.borrowed -= left.borrowed;
        self.waiting -= usize::from(Class::of(id).is_none());
    }

    /// Returns the work that starts now. The caller repeats this at the end of each turn, after [`Self::settle`].
    #[inline]
    pub fn next(&mut self, now: Now) -> Option<Started<T>> {
        if self.queue.is_empty() && self.buckets.is_unused() && self.background.queue.is_empty() {
            return None;
        }
        self.next_request(now.mono).or_else(|| self.next_step(now))
    }

    fn next_request(&mut self, now: Instant) -> Option<Started<T>> {
        // One tenant at a time gets its tokens, so that its next request is in the limit's queue before the next choice.
        while !self.is_first_due() {
            let tenants = &self.tenants;
            let id =
                self.buckets.next_covered(now, |id, limit| tenants[id].next_instalment(limit))?;
            let tenant = &mut self.tenants[id];
            let limit = tenant.limits[tenant.paid].limit;
            let tokens = tenant.next_instalment(limit);
            tenant.limits[tenant.paid].tag += tenant.stride.times(tokens as i64);
            self.buckets.take(now, limit, tokens as i64);
            tenant.paid_in_part += tokens;
            if tenant.tokens_due(limit) == 0 {
                (tenant.paid, tenant.paid_in_part) = (tenant.paid + 1, 0);
            }
            tenant.set_limited(now, false);
            self.rejoin(now, id);
        }
        let id = self.queue.pop()?;
        let Waiting { work, request, since, limited_before, .. } = self.pop_first(id);
        let limit_wait = self.tenants[id].limited_for(now).saturating_sub(limited_before);
        let share_wait = now.since(since).saturating_sub(limit_wait);
        let waits = (share_wait.as_nanos() as u64, limit_wait.as_nanos() as u64);
        let ticket = self.start(now, id, request, waits);
        self.on_client(now);
        self.tenants.activate(now, id);
        self.enqueue(now, id);
        Some(Started { work, ticket: Some(ticket), limit_wait })
    }

    fn next_step(&mut self, now: Now) -> Option<Started<T>> {
        let tenants = &self.tenants;
        let id = self.background.next(now, |id| first_of(&tenants[id]).cost())?;
        let Waiting { work, request, .. } = self.pop_first(id);
        let tenant = &mut self.tenants[id];
        tenant.tag += tenant.stride.times(request.cost() as i64);
        self.enqueue(now.mono, id);
        Some(Started { work, ticket: None, limit_wait: Duration::ZERO })
    }

    /// A request has got a reply with `out_bytes` of data, or with `None` has been dropped.
    #[inline]
    pub fn finish(&mut self, ticket: Ticket, out_bytes: Option<u64>) {
        self.finished.push((ticket, out_bytes));
    }

    /// Takes the requests that have finished out of the window, and accounts for them.
    pub fn settle(&mut self, now: Now) {
        while let Some((ticket, out_bytes)) = self.finished.pop() {
            let Some(running) = self.running[ticket.0 as usize].take() else { continue };
            self.free_tickets.push(ticket);
            self.account(now, running, out_bytes);
        }
        if now.mono >= self.window.round_ends() {
            self.next_round(now);
        }
    }

    #[cold]
    fn next_round(&mut self, now: Now) {
        let round = self.window.next_round(now.mono);
        self.window.size = self.sizing.on_round(now, &round, &mut self.tenants);
        if self.queue.tenants().any(|id| self.tenants[id].is_exempt) {
            let queued: Vec<_> = self.queue.tenants().collect();
            self.queue.clear();
            queued.into_iter().for_each(|id| self.enqueue(now.mono, id));
        }
    }

    /// Requests that have started and finished within this turn stay in the window until the next one, if others wait.
    #[inline]
    pub fn end_of_turn(&mut self, now: Now) {
        if !self.finished.is_empty() && self.queue.is_empty() {
            self.settle(now);
        }
    }

    #[inline]
    fn account(&mut self, now: Now, running: Running, out_bytes: Option<u64>) {
        let Running { request, slot, share_wait_ns, limit_wait_ns, .. } = running;
        let tenant = &mut self.tenants[running.tenant];
        tenant.running -= 1;
        let actual = out_bytes.map(|out_bytes| Request { out_bytes, ..request });
        let latency_us = self.window.counted_us(running.started, now.mono);
        if let Some(slot) = slot {
            self.window.leave(slot, actual.map(|actual| (actual.cost(), latency_us)));
        }
        for subject in &tenant.limits {
            let used = actual.map_or(0, |actual| actual.tokens(subject.limit));
            let more = used as i64 - request.tokens(subject.limit) as i64;
            if more != 0 {
                self.buckets.take(now.mono, subject.limit, more);
            }
        }
        let Some(actual) = actual else { return };
        tenant.latency_us = latency_us;
        if running.charged > 0 {
            let more = (actual.cost() * latency_us) as i64 - running.charged;
            let most = self.queue.time() + tenant.stride.times(DEBT_WINDOWS * self.window.charge());
            tenant.tag = (tenant.tag + tenant.stride.times(more)).min(most.max(tenant.tag));
        }
        let latency_ns = now.mono.0.saturating_sub(request.received.0);
        let unlimited_ns = latency_ns.saturating_sub(limit_wait_ns);
        self.sizing.on_reply(tenant, unlimited_ns);
        if tenant.is_observed {
            std::hint::cold_path();
            self.sizing.judge(tenant, unlimited_ns);
            // Queries about objects are not billed, because the monitor's own surveys send them.
            let is_io = request.is_write || request.out_bytes > 0;
            if let Some(traffic) = tenant.traffic.as_mut().filter(|_| is_io) {
                traffic.0[usize::from(request.is_write)].note(actual.bytes(), latency_ns);
            }
        }
        if request.out_bytes > 0 {
            tenant.read_bytes = (3 * tenant.read_bytes + actual.out_bytes) / 4;
        }
        let totals = &mut tenant.totals[usize::from(request.is_write)];
        totals.count += 1;
        totals.bytes += actual.bytes();
        totals.latency_ns += latency_ns;
        totals.share_wait_ns += share_wait_ns;
        totals.limit_wait_ns += limit_wait_ns;
        self.background.on_replied(now, Instant(request.received.0 + limit_wait_ns));
    }

    #[inline]
    pub fn next_deadline(&self) -> Instant {
        let window = match (self.queue.is_empty(), self.finished.is_empty()) {
            (true, _) => Instant::NEVER,
            (false, true) => self.window.round_ends(),
            (false, false) => Instant::ZERO,
        };
        let buckets =
            if self.buckets.is_unused() { Instant::NEVER } else { self.buckets.next_deadline() };
        window.min(buckets).min(self.background.next_deadline())
    }

    /// What to ask of the monitor's buckets now.
    #[inline]
    pub fn take_demands(&mut self, now: Instant) -> Vec<Demand> {
        let tenants = &self.tenants;
        self.buckets.take_demands(now, |queue, limit| {
            let waiting = || queue.tenants().map(|id| &tenants[id]);
            let instalments = waiting().map(|t| t.backlog(limit).min(instalment(limit, t.weight)));
            let all = waiting().map(|tenant| tenant.backlog(limit)).sum();
            Backlog { instalment: instalments.max().unwrap_or(0), all }
        })
    }

    pub fn on_grants(&mut self, now: Instant, grants: Vec<Grant>) {
        grants.into_iter().for_each(|grant| self.buckets.on_grant(now, grant));
    }

    /// The data that a running request writes.
    pub fn in_bytes_of(&self, ticket: Ticket) -> u64 {
        self.running[ticket.0 as usize].as_ref().map_or(0, |running| running.request.in_bytes)
    }

    /// Whether another attempt of a request has started and not finished.
    pub fn is_running(&self, request: &Request) -> bool {
        self.running.iter().flatten().any(|running| running.request.id == request.id)
    }

    /// The waiting work of one tenant, in order.
    pub fn waiting_of(&mut self, id: TenantId) -> impl Iterator<Item = &mut T> {
        self.tenants[id].waiting.iter_mut().map(|waiting| &mut waiting.work)
    }

    /// All waiting work, each with whether its tenant waits for a limit.
    pub fn waiting(&self) -> impl Iterator<Item = (&T, bool)> {
        self.tenants.ids().map(|id| &self.tenants[id]).flat_map(|tenant| {
            tenant.waiting.iter().map(|waiting| (&waiting.work, tenant.is_limited()))
        })
    }

    /// For how long each waiting request has waited for its share.
    pub fn share_waits(&self, now: Instant) -> impl Iterator<Item = Duration> {
        let clients = self.tenants.ids().filter(|id| Class::of(*id).is_none());
        clients.map(|id| &self.tenants[id]).flat_map(move |tenant| {
            tenant.waiting.iter().map(move |waiting| {
                let limit_wait = tenant.limited_for(now).saturating_sub(waiting.limited_before);
                now.since(waiting.since).saturating_sub(limit_wait)
            })
        })
    }

    /// Removes and returns the waiting requests that pass `test`.
    pub fn extract(&mut self, now: Instant, test: impl Fn(&T) -> bool) -> Vec<T> {
        let mut taken = Vec::new();
        if self.waiting == 0 {
            return taken;
        }
        for id in self.tenants.ids() {
            if !self.tenants[id].waiting.iter().any(|waiting| test(&waiting.work)) {
                continue;
            }
            for (index, waiting) in
                std::mem::take(&mut self.tenants[id].waiting).into_iter().enumerate()
            {
                if !test(&waiting.work) {
                    self.tenants[id].waiting.push_back(waiting);
                    continue;
                }
                if index == 0 {
                    self.tenants[id].forget_payments();
                }
                self.note_left(id, &waiting);
                taken.push(waiting.work);
            }
        }
        if !taken.is_empty() {
            self.requeue(now);
        }
        taken
    }

    /// The statistics of the `most` busiest tenants since the last call.
    pub fn take_usage(&mut self, most: usize) -> Vec<TenantUse> {
        self.tenants.take_usage(most)
    }

    /// Counts the requests of the images of these pools from now on, and of no others.
    pub fn count_pools(&mut self, pools: BTreeSet<PoolId>) {
        self.tenants.count_pools(pools);
    }

    /// The counts to send to the monitor, after [`Self::take_usage`].
    pub fn counts(&mut self, core: u16) -> Option<ImageCounts> {
        self.tenants.ledger.batch(core)
    }

    /// All counts that the monitor lacks, for an OSD that stops and cannot wait for each reply.
    pub fn last_counts(&mut self, core: u16) -> Vec<ImageCounts> {
        self.take_usage(0);
        std::iter::successors(self.counts(core), |sent| self.on_counts_ack(sent.id)).collect()
    }

    /// Takes the monitor's acknowledgement of counts, and returns those to send next.
    pub fn on_counts_ack(&mut self, id: BatchId) -> Option<ImageCounts> {
        self.tenants.ledger.on_ack(id)
    }
}

fn first_of<T>(tenant: &Tenant<T>) -> &Request {
    &tenant.waiting.front().expect("a queued tenant has a request").request
}
