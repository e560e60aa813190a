//! This core's part of the limits that hold for the whole cluster.
//!
//! The leading monitor has the token bucket of each limit. A core keeps a small stock of tokens, so that a tenant below
//! its limit does not wait, and asks for more when the stock is half used. While no monitor replies, it gives itself
//! tokens at the rate at which it has last used them.

use super::fair_queue::FairQueue;
use super::tenants::TenantId;
use messenger::messages::qos::{Demand, Grant, Limit, WEIGHT_DEFAULT};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::Instant;

/// The time between two requests of one core. It grows with the cluster, to bound the messages at the monitor.
const ASK_EVERY_MIN: Duration = Duration::from_millis(5);
const ASK_EVERY_MAX: Duration = Duration::from_millis(500);
const ASK_EVERY_PER_CORE: Duration = Duration::from_micros(500);
/// A stock lasts for this long, or for four times the interval above.
const STOCK: Duration = Duration::from_millis(200);
/// After this long without a reply, the core serves itself and repeats its request at the second interval.
const PATIENCE: Duration = Duration::from_millis(250);
const RETRY: Duration = Duration::from_secs(1);
/// The seconds over which the rate of use is averaged.
const RATE_SECONDS: f64 = 2.0;

/// The bytes of an instalment are at least this, and grow with a weight up to the second.
const INSTALMENT_MIN: u64 = 4096;
const INSTALMENT_WEIGHT_MAX: u64 = 8 * WEIGHT_DEFAULT;

/// The most tokens that a tenant takes from a limit in one turn. A large request pays in instalments, because small ones
/// would otherwise wait for all of it. The monitor serves cores in turn, so a higher weight has larger instalments.
pub fn instalment(limit: Limit, weight: u64) -> u64 {
    let usual = limit.rate * ASK_EVERY_MIN.as_millis() as u64 / 1000;
    let bytes = usual * weight.min(INSTALMENT_WEIGHT_MAX) / WEIGHT_DEFAULT;
    if limit.counts_bytes { bytes.max(INSTALMENT_MIN) } else { 1 }
}

#[derive(Debug)]
enum State {
    Stocked,
    /// The next request will have a demand.
    Low,
    Asked {
        at: Instant,
    },
    Granted {
        at: Instant,
        tokens: f64,
    },
    /// No monitor replies. The core has given itself the tokens up to `filled_at`.
    Alone {
        filled_at: Instant,
        retry_at: Instant,
    },
}

#[derive(Debug)]
pub struct Bucket {
    /// The tenants whose first request waits for tokens.
    pub queue: FairQueue,
    /// Negative after requests that could not wait, or that were larger than expected.
    balance: f64,
    stock: f64,
    state: State,
    /// Tokens since the last demand, and tokens per second before that.
    used: f64,
    used_since: Instant,
    rate: f64,
    /// Its entry in [`Buckets::timers`].
    timer: Instant,
}

impl Bucket {
    fn new(now: Instant) -> Self {
        Self {
            queue: FairQueue::default(),
            balance: 0.0,
            stock: 0.0,
            state: State::Stocked,
            used: 0.0,
            used_since: now,
            rate: 0.0,
            timer: Instant::NEVER,
        }
    }

    pub fn covers(&self, tokens: u64) -> bool {
        self.balance >= tokens as f64
    }

    /// Starts a new measurement of the rate, and sizes the stock for `lasts` at that rate.
    fn measure(&mut self, now: Instant, limit: Limit, even_rate: f64, lasts: Duration) {
        let (elapsed, lasts) = (now.since(self.used_since).as_secs_f64(), lasts.as_secs_f64());
        let used = std::mem::take(&mut self.used).max(0.0);
        self.used_since = now;
        self.rate = (self.rate * RATE_SECONDS + used) / (RATE_SECONDS + elapsed);
        let stock = used * lasts / elapsed.max(lasts / 8.0);
        self.stock = stock.clamp(even_rate * lasts, limit.rate as f64 * lasts).max(1.0);
    }
}

/// What the waiting requests of a bucket come to, in tokens.
#[derive(Debug, Clone, Copy, Default)]
pub struct Backlog {
    /// The largest instalment of a waiting tenant.
    pub instalment: u64,
    pub all: u64,
}

#[derive(Debug, Default)]
pub struct Buckets {
    buckets: BTreeMap<Limit, Bucket>,
    /// Those whose balance or queue has changed since [`Buckets::review`].
    changed: BTreeSet<Limit>,
    timers: BTreeSet<(Instant, Limit)>,
    /// Those for the next request.
    low: BTreeSet<Limit>,
    ask_at: Instant,
    /// The cores of all OSDs, approximately.
    pub cores: u32,
}

impl Buckets {
    pub fn get(&mut self, now: Instant, limit: Limit) -> &mut Bucket {
        self.buckets.entry(limit).or_insert_with(|| Bucket::new(now))
    }

    /// Takes tokens, whether they are there or not. A negative number gives some back.
    pub fn take(&mut self, now: Instant, limit: Limit, tokens: i64) {
        let bucket = self.get(now, limit);
        bucket.balance -= tokens as f64;
        bucket.used += tokens as f64;
        if bucket.balance < bucket.stock / 2.0 || !bucket.queue.is_empty() {
            self.changed.insert(limit);
        }
    }

    /// A tenant has joined the queue.
    pub fn note_change(&mut self, limit: Limit) {
        self.changed.insert(limit);
    }

    pub fn clear_queues(&mut self) {
        self.buckets.values_mut().for_each(|bucket| bucket.queue.clear());
    }

    pub fn forget(&mut self, limits: &BTreeSet<Limit>) {
        for limit in limits {
            if let Some(bucket) = self.buckets.remove(limit) {
                self.timers.remove(&(bucket.timer, *limit));
            }
            self.changed.remove(limit);
            self.low.remove(limit);
        }
    }

    #[inline]
    pub fn is_unused(&self) -> bool {
        self.buckets.is_empty()
    }

    pub fn next_deadline(&self) -> Instant {
        let ask_at = if self.low.is_empty() { Instant::NEVER } else { self.ask_at };
        match self.changed.is_empty() {
            true => self.timers.first().map_or(ask_at, |(at, _)| ask_at.min(*at)),
            false => Instant::ZERO,
        }
    }

    pub fn on_grant(&mut self, now: Instant, grant: Grant) {
        let Some(bucket) = self.buckets.get_mut(&grant.limit) else { return };
        let earlier = if let State::Granted { tokens, .. } = bucket.state { tokens } else { 0.0 };
        bucket.state =
            State::Granted { at: now + grant.delay, tokens: earlier + grant.tokens as f64 };
        self.low.remove(&grant.limit);
        self.changed.insert(grant.limit);
    }

    /// Removes a tenant from a queue whose next instalment is covered now, and returns it. The caller takes them.
    pub fn next_covered(
        &mut self,
        now: Instant,
        tokens_of: impl Fn(TenantId, Limit) -> u64,
    ) -> Option<TenantId> {
        while let Some((_, limit)) = self.timers.first().filter(|(at, _)| *at <= now).copied() {
            self.timers.pop_first();
            self.get(now, limit).timer = Instant::NEVER;
            self.changed.insert(limit);
        }
        while let Some(limit) = self.changed.first().copied() {
            let first = self.get(now, limit).queue.first().map(|tenant| tokens_of(tenant, limit));
            self.fill(now, limit, first.unwrap_or(0) as f64);
            let bucket = self.get(now, limit);
            if first.is_some_and(|tokens| bucket.covers(tokens)) {
                return bucket.queue.pop();
            }
            self.changed.pop_first();
            self.review(now, limit, first);
        }
        None
    }

    fn even_rate(&self, limit: Limit) -> f64 {
        limit.rate as f64 / f64::from(self.cores.max(1))
    }

    /// The rate without a monitor. It is at least an even part of the limit, because the slowest core holds up all of a tenant's queue.
    fn rate_alone(&self, limit: Limit) -> f64 {
        let (rate, even) = (self.buckets[&limit].rate, self.even_rate(limit));
        rate.min(limit.rate as f64).max(even)
    }

    /// Adds the tokens that are due. `needed` is the next instalment.
    fn fill(&mut self, now: Instant, limit: Limit, needed: f64) {
        let rate = self.rate_alone(limit);
        let bucket = self.get(now, limit);
        match bucket.state {
            State::Granted { at, tokens } if at <= now => {
                bucket.balance += tokens;
                bucket.state = State::Stocked;
            }
            State::Asked { at } if at + PATIENCE <= now => {
                bucket.state = State::Alone { filled_at: at, retry_at: now };
            }
            _ => {}
        }
        if let State::Alone { filled_at, .. } = &mut bucket.state {
            let elapsed = now.since(std::mem::replace(filled_at, now)).as_secs_f64();
            // A sequential stream visits one core at a time, and uses what that core has saved since its last visit.
            let most = (limit.rate as f64).max(needed).max(bucket.balance);
            bucket.balance = (bucket.balance + rate * elapsed).min(most);
            // Use before the monitors return says nothing new about the rate.
            (bucket.used, bucket.used_since) = (0.0, now);
        }
    }

    /// Decides what a bucket waits for. `needed` is the next instalment, which it does not have.
    fn review(&mut self, now: Instant, limit: Limit, needed: Option<u64>) {
        let rate = self.rate_alone(limit);
        let Self { buckets, low, timers, .. } = self;
        let bucket = buckets.get_mut(&limit).expect("a changed bucket exists");
        let timer = match &mut bucket.state {
            State::Stocked if needed.is_some() || bucket.balance < bucket.stock / 2.0 => {
                bucket.state = State::Low;
                low.insert(limit);
                Instant::NEVER
            }
            State::Stocked | State::Low => Instant::NEVER,
            State::Asked { at } => *at + PATIENCE,
            State::Granted { at, .. } => *at,
            State::Alone { retry_at, .. } => {
                if *retry_at <= now {
                    *retry_at = now + RETRY;
                    low.insert(limit);
                }
                needed.map_or(Instant::NEVER, |needed| {
                    let seconds = ((needed as f64 - bucket.balance) / rate).clamp(1e-3, 1e3);
                    (now + Duration::from_secs_f64(seconds)).min(*retry_at)
                })
            }
        };
        timers.remove(&(std::mem::replace(&mut bucket.timer, timer), limit));
        if timer != Instant::NEVER {
            timers.insert((timer, limit));
        }
    }

    /// The demands for the monitor, if a request is due.
    pub fn take_demands(
        &mut self,
        now: Instant,
        backlog_of: impl Fn(&FairQueue, Limit) -> Backlog,
    ) -> Vec<Demand> {
        if self.low.is_empty() || now < self.ask_at {
            return Vec::new();
        }
        let every = (ASK_EVERY_PER_CORE * self.cores).clamp(ASK_EVERY_MIN, ASK_EVERY_MAX);
        self.ask_at = now + every;
        let low = std::mem::take(&mut self.low);
        let demand = |limit: Limit| {
            let even_rate = self.even_rate(limit);
            self.changed.insert(limit);
            let bucket = self.get(now, limit);
            // This one only finds out whether a monitor is back.
            if matches!(bucket.state, State::Alone { .. }) {
                return Demand { limit, needed: 0, wanted: 0 };
            }
            bucket.measure(now, limit, even_rate, STOCK.max(every * 4));
            bucket.state = State::Asked { at: now };
            let Backlog { instalment, all } = backlog_of(&bucket.queue, limit);
            let short_of = |tokens: f64| (tokens - bucket.balance).ceil() as u64;
            // An empty bucket would be asked again at once if it could give nothing.
            let needed = short_of(instalment as f64).max((bucket.stock / 16.0).ceil() as u64);
            Demand { limit, needed, wanted: short_of(all as f64 + bucket.stock) }
        };
        low.into_iter().map(demand).collect()
    }
}
