//! The tenants that a core has seen recently, each with its waiting requests and its statistics.

use super::Request;
use super::buckets::instalment;
use super::demand::SHALLOW;
use super::fair_queue::{Stride, Tag};
use super::ledger::Ledger;
use super::rules::{Rules, Terms};
use messenger::messages::image_counts::Traffic;
use messenger::messages::qos::{self, Limit, NAME_BYTES_MAX, TenantUse, Totals};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use twox_hash::XxHash64;
use types::{FixedMap, Instant, PoolId};

/// With more tenants than this, those without a request are forgotten at once, and their rates are
/// lost. The others are bounded by the budgets of the connections.
pub const TENANTS_MAX: usize = 32_768;
/// A tenant is active for this long after its last request.
const ACTIVE_FOR: Duration = Duration::from_secs(1);
/// Its depth is a moving average over about this many rounds.
const DEPTH_ROUNDS: f64 = 8.0;

/// An index into [`Tenants`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TenantId(pub u32);

/// A [`qos::Tenant`] as it is found in a request.
#[derive(Debug, Clone, Copy)]
pub struct Name<'a> {
    pub pool: PoolId,
    pub namespace: &'a [u8],
    pub is_image: bool,
    pub name: &'a [u8],
}

#[derive(Debug)]
pub struct Waiting<T> {
    pub work: T,
    pub request: Request,
    pub since: Instant,
    /// The tenant's [`Tenant::limited_for`] at that time.
    pub limited_before: Duration,
    /// What it has borrowed of the core's memory for throttled requests, in bytes.
    pub borrowed: u64,
}

/// A limit that a tenant is subject to, and the tenant's tag in its queue.
#[derive(Debug, Clone, Copy)]
pub struct Subject {
    pub limit: Limit,
    pub tag: Tag,
}

#[derive(Debug)]
pub struct Tenant<T> {
    pool: PoolId,
    is_image: bool,
    /// The namespace, and then the name.
    text: Box<[u8]>,
    namespace_len: usize,
    pub weight: u64,
    pub stride: Stride,
    pub target: Option<Duration>,
    /// Whether its target counts. It does not if the tenant's own queue takes the core longer than that.
    pub is_protected: bool,
    /// Whether its requests pass the window, because its target is being enforced.
    pub is_exempt: bool,
    /// Its mean number of requests in the last rounds, without those that wait for a limit.
    pub depth: f64,
    /// The latencies of its requests in this round, without their waits for limits.
    pub busy_ns: u64,
    /// `None` if it is not among the active tenants.
    active_until: Option<Instant>,
    pub tag: Tag,
    /// In the order of arrival. While there is one, the tenant is in exactly one fair queue.
    pub waiting: VecDeque<Waiting<T>>,
    pub waiting_bytes: u64,
    pub borrowed: u64,
    pub running: u32,
    pub limits: Vec<Subject>,
    /// The first waiting request has its tokens from this many of the limits.
    pub paid: usize,
    /// The tokens that it has from the next one.
    pub paid_in_part: u64,
    /// Since when it is in the queue of a limit, and for how long it has been there before.
    limited_since: Option<Instant>,
    limited_before: Duration,
    /// Of its last request; 0 before the first.
    pub latency_us: u64,
    /// The mean size of its recent reads.
    pub read_bytes: u64,
    /// Reads and writes since the last report.
    pub totals: [Totals; 2],
    /// Those of them that have taken longer than its target.
    pub late: u64,
    /// Its requests that are not in the [`Ledger`] yet, if they are counted.
    pub traffic: Option<Box<Traffic>>,
    /// Whether it has a target or is counted. The requests of others pay for one test, not two.
    pub is_observed: bool,
}

impl<T> Tenant<T> {
    fn new(name: Name<'_>, weight: u64) -> Self {
        Self {
            pool: name.pool,
            is_image: name.is_image,
            text: [name.namespace, name.name].concat().into(),
            namespace_len: name.namespace.len(),
            weight,
            stride: Stride::of(weight),
            target: None,
            is_protected: false,
            is_exempt: false,
            depth: 0.0,
            busy_ns: 0,
            active_until: None,
            tag: Tag::MIN,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            borrowed: 0,
            running: 0,
            limits: Vec::new(),
            paid: 0,
            paid_in_part: 0,
            limited_since: None,
            limited_before: Duration::ZERO,
            latency_us: 0,
            read_bytes: 1 << 20,
            totals: Default::default(),
            late: 0,
            traffic: None,
            is_observed: false,
        }
    }

    #[inline]
    fn is_named(&self, name: Name<'_>) -> bool {
        let (namespace, rest) = self.text.split_at(self.namespace_len);
        self.pool == name.pool
            && self.is_image == name.is_image
            && rest == name.name
            && (namespace.is_empty() && name.namespace.is_empty() || namespace == name.namespace)
    }

    /// Whether it may be one of these images. With a separate data pool, the ID follows a dot.
    fn is_among(&self, image_ids: &BTreeSet<Vec<u8>>) -> bool {
        let name = &self.text[self.namespace_len..];
        let after_dot = name.splitn(2, |byte| *byte == b'.').nth(1);
        self.is_image && [name].into_iter().chain(after_dot).any(|id| image_ids.contains(id))
    }

    fn describe(&self) -> qos::Tenant {
        let (namespace, name) = self.text.split_at(self.namespace_len);
        let [namespace, name] = [namespace, name].map(|text| String::from_utf8_lossy(text).into());
        qos::Tenant { pool: self.pool, namespace, is_image: self.is_image, name }
    }

    fn follow(&mut self, rules: &Rules) {
        let Terms { weight, target, limits } = rules.terms(|| self.describe());
        (self.weight, self.stride, self.target) = (weight, Stride::of(weight), target);
        (self.is_protected, self.is_exempt) = (false, false);
        self.limits = limits.into_iter().map(|limit| Subject { limit, tag: 0 }).collect();
        self.forget_payments();
        self.review_observation();
    }

    /// Passes what it has counted to the ledger.
    fn book(&mut self, ledger: &mut Ledger) {
        if let Some(traffic) = self.traffic.as_deref_mut().filter(|it| it.requests() > 0) {
            let traffic = std::mem::take(traffic);
            ledger.add(self.describe(), &traffic);
        }
    }

    fn follow_ledger(&mut self, ledger: &mut Ledger) {
        self.book(ledger);
        self.traffic = ledger.counts(|| self.describe()).then(Box::default);
        self.review_observation();
    }

    fn review_observation(&mut self) {
        self.is_observed = self.target.is_some() || self.traffic.is_some();
    }

    /// Its first waiting request has left, or has other limits.
    pub fn forget_payments(&mut self) {
        (self.paid, self.paid_in_part) = (0, 0);
    }

    /// The tokens of its next limit that its first waiting request is still short of.
    pub fn tokens_due(&self, limit: Limit) -> u64 {
        self.waiting.front().map_or(0, |first| first.request.tokens(limit) - self.paid_in_part)
    }

    /// The part of them that it takes in one turn in the limit's queue.
    pub fn next_instalment(&self, limit: Limit) -> u64 {
        self.tokens_due(limit).min(instalment(limit, self.weight))
    }

    /// The tokens that all its waiting requests are short of.
    pub fn backlog(&self, limit: Limit) -> u64 {
        let all = if limit.counts_bytes { self.waiting_bytes } else { self.waiting.len() as u64 };
        all - self.paid_in_part
    }

    /// The time that it has spent in the queues of limits, in total.
    pub fn limited_for(&self, now: Instant) -> Duration {
        self.limited_before + self.limited_since.map_or(Duration::ZERO, |since| now.since(since))
    }

    pub fn is_limited(&self) -> bool {
        self.limited_since.is_some()
    }

    pub fn set_limited(&mut self, now: Instant, is_limited: bool) {
        self.limited_before = self.limited_for(now);
        self.limited_since = is_limited.then_some(now);
    }

    /// Measures its depth in a round that has lasted for `span`, and returns whether it is still active.
    fn end_round(&mut self, now: Instant, span: Duration) -> bool {
        let waiting = if self.is_limited() { 0 } else { self.waiting.len() };
        let mean = std::mem::take(&mut self.busy_ns) as f64 / span.as_nanos() as f64;
        let present = f64::from(self.running) + waiting as f64;
        // A deep queue that has just begun, or is stuck, is not in the mean yet.
        let depth = if present > SHALLOW { mean.max(present) } else { mean };
        // A client's queue moves to the core with the smallest window, so windows that followed it at once would oscillate.
        let is_burst = depth > 2.0 * self.depth.max(SHALLOW);
        self.depth += (depth - self.depth) / if is_burst { 1.0 } else { DEPTH_ROUNDS };
        let until = if mean + present > 0.0 { Some(now + ACTIVE_FOR) } else { self.active_until };
        self.active_until = until.filter(|until| now < *until);
        self.is_exempt &= self.active_until.is_some();
        self.active_until.is_some()
    }

    fn is_idle(&self) -> bool {
        self.running == 0 && self.waiting.is_empty()
    }

    fn completed(&self) -> u64 {
        self.totals[0].count + self.totals[1].count
    }
}

#[derive(Debug)]
pub struct Tenants<T> {
    /// The first `permanent` have no name. A slot in `free` holds a tenant that has been forgotten.
    slots: Vec<Tenant<T>>,
    permanent: usize,
    free: Vec<TenantId>,
    /// Those with a recent request. A round looks only at these.
    active: Vec<TenantId>,
    /// By a hash with a secret seed, because clients choose the names.
    by_hash: FixedMap<u64, Vec<TenantId>>,
    seed: u64,
    last: Option<TenantId>,
    forget_at: usize,
    pub ledger: Ledger,
}

impl<T> Tenants<T> {
    /// Tenants with these weights get the first IDs, and are never forgotten.
    pub fn new(seed: u64, weights: &[u64]) -> Self {
        let name = Name { pool: PoolId(-1), namespace: &[], is_image: false, name: &[] };
        Self {
            slots: weights.iter().map(|weight| Tenant::new(name, *weight)).collect(),
            permanent: weights.len(),
            free: Vec::new(),
            active: Vec::new(),
            by_hash: FixedMap::default(),
            seed,
            last: None,
            forget_at: TENANTS_MAX,
            ledger: Ledger::new(XxHash64::oneshot(seed, b"the run of a ledger")),
        }
    }

    /// The tenant of this name, which is added if it is new. The ID is valid until the next call, and for as long as the
    /// tenant has a request.
    #[inline]
    pub fn find(&mut self, name: Name<'_>, rules: &Rules) -> TenantId {
        let namespace = &name.namespace[..name.namespace.len().min(NAME_BYTES_MAX)];
        let name = Name { namespace, ..name };
        match self.last {
            Some(id) if self[id].is_named(name) => id,
            _ => self.search(name, rules),
        }
    }

    fn search(&mut self, name: Name<'_>, rules: &Rules) -> TenantId {
        let mut hash = XxHash64::oneshot(self.seed ^ name.pool.0 as u64, name.name);
        if !name.namespace.is_empty() {
            hash = XxHash64::oneshot(hash, name.namespace);
        }
        let known = self.by_hash.get(&hash);
        let known = known.and_then(|ids| ids.iter().copied().find(|id| self[*id].is_named(name)));
        let id = known.unwrap_or_else(|| self.add(hash, name, rules));
        self.last = Some(id);
        id
    }

    fn add(&mut self, hash: u64, name: Name<'_>, rules: &Rules) -> TenantId {
        if self.len() >= self.forget_at {
            self.forget(Tenant::is_idle);
        }
        let mut tenant = Tenant::new(name, qos::WEIGHT_DEFAULT);
        tenant.follow(rules);
        tenant.follow_ledger(&mut self.ledger);
        let id = self.free.pop().unwrap_or(TenantId(self.slots.len() as u32));
        match self.slots.get_mut(id.0 as usize) {
            Some(slot) => *slot = tenant,
            None => self.slots.push(tenant),
        }
        self.by_hash.entry(hash).or_default().push(id);
        id
    }

    fn forget(&mut self, is_gone: impl Fn(&Tenant<T>) -> bool) {
        let Self { slots, free, by_hash, .. } = self;
        by_hash.retain(|_, ids| {
            free.extend(ids.extract_if(.., |id| is_gone(&slots[id.0 as usize])));
            !ids.is_empty()
        });
        for id in &self.free {
            let tenant = &mut self.slots[id.0 as usize];
            tenant.book(&mut self.ledger);
            (tenant.waiting, tenant.totals, tenant.active_until) = Default::default();
        }
        self.active.retain(|id| self.slots[id.0 as usize].active_until.is_some());
        self.last = None;
        self.forget_at = TENANTS_MAX.max(2 * self.len());
    }

    /// A request of this tenant starts or waits.
    #[inline]
    pub fn activate(&mut self, now: Instant, id: TenantId) {
        if self[id].active_until.is_none() {
            self[id].active_until = Some(now + ACTIVE_FOR);
            self.active.push(id);
        }
    }

    /// Measures the depths of the active tenants, in a round that has lasted for `span`.
    pub fn end_round(&mut self, now: Instant, span: Duration) {
        self.active.retain(|id| self.slots[id.0 as usize].end_round(now, span));
    }

    pub fn active(&self) -> impl Iterator<Item = &Tenant<T>> + Clone {
        self.active.iter().map(|id| &self[*id])
    }

    pub fn for_each_active(&mut self, mut change: impl FnMut(&mut Tenant<T>)) {
        self.active.iter().for_each(|id| change(&mut self.slots[id.0 as usize]));
    }

    /// The tenants that have a name.
    pub fn len(&self) -> usize {
        self.slots.len() - self.permanent - self.free.len()
    }

    /// All IDs. Those of forgotten tenants are among them, and have no requests.
    pub fn ids(&self) -> impl Iterator<Item = TenantId> + use<T> {
        (0..self.slots.len() as u32).map(TenantId)
    }

    /// Looks up the rules again for the images with these IDs, or with `None` for all tenants.
    pub fn follow(&mut self, rules: &Rules, image_ids: Option<&BTreeSet<Vec<u8>>>) {
        for tenant in &mut self.slots[self.permanent..] {
            if image_ids.is_none_or(|ids| tenant.is_among(ids)) {
                tenant.follow(rules);
            }
        }
    }

    /// Counts the requests of the images of these pools from now on, and of no others.
    pub fn count_pools(&mut self, pools: BTreeSet<PoolId>) {
        if self.ledger.pools != pools {
            self.ledger.pools = pools;
            self.slots.iter_mut().for_each(|tenant| tenant.follow_ledger(&mut self.ledger));
        }
    }

    /// Returns the statistics of `most` tenants: those with late requests, and then the busiest. Resets all, and forgets the
    /// tenants that have done nothing.
    pub fn take_usage(&mut self, most: usize) -> Vec<TenantUse> {
        self.forget(|tenant| tenant.is_idle() && tenant.completed() == 0);
        let mut busy: Vec<_> = self.slots.iter_mut().filter(|t| t.completed() > 0).collect();
        busy.sort_by_key(|tenant| std::cmp::Reverse((tenant.late > 0, tenant.completed())));
        let mut used = Vec::new();
        for tenant in busy {
            tenant.book(&mut self.ledger);
            let [reads, writes] = std::mem::take(&mut tenant.totals);
            let late = std::mem::take(&mut tenant.late);
            let target_us = tenant.target.map_or(0, |target| target.as_micros() as u64);
            if used.len() < most {
                used.push(TenantUse { tenant: tenant.describe(), reads, writes, target_us, late });
            }
        }
        used
    }
}

impl<T> std::ops::Index<TenantId> for Tenants<T> {
    type Output = Tenant<T>;
    #[inline]
    fn index(&self, id: TenantId) -> &Tenant<T> {
        &self.slots[id.0 as usize]
    }
}

impl<T> std::ops::IndexMut<TenantId> for Tenants<T> {
    #[inline]
    fn index_mut(&mut self, id: TenantId) -> &mut Tenant<T> {
        &mut self.slots[id.0 as usize]
    }
}
