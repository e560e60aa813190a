//! The performance counters that metadata servers report to the manager, for `fs status` and the metrics.
//!
//! A daemon declares each counter once in a session. Every report then has the values of all declared counters, in the
//! order of their paths. This is soft state of the leader, to which a daemon reports again after a change of leader.

use messenger::Message;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, Reader, Result};
use types::{DecodeError, Instant};

pub use crate::service_map::messages::{OPEN, REPORT};

const PERIOD_SECONDS: u32 = 5;
/// Ceph's priority `useful`. Counters below it are not reported.
const PRIORITY_MIN: u32 = 5;
const COUNTERS_MAX: usize = 1000;
const PATH_BYTES_MAX: usize = 128;
const REQUESTS: &str = "mds_server.handle_client_request";

/// Bits of a counter's type.
const TIME: u8 = 1;
const AVERAGE: u8 = 4;
const CUMULATIVE: u8 = 8;

/// The reply to [`OPEN`], without which a daemon sends no reports.
pub fn configure() -> Message {
    crate::service_map::messages::configure(PERIOD_SECONDS, PRIORITY_MIN)
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Counter {
    type_bits: u8,
    raw: u64,
    /// For an average, the number of values in the sum.
    pub count: Option<u64>,
}

impl Counter {
    /// The value, or the sum of an average. Times are in seconds.
    pub fn value(&self) -> f64 {
        self.raw as f64 / if self.type_bits & TIME != 0 { 1e9 } else { 1.0 }
    }

    pub fn only_grows(&self) -> bool {
        self.type_bits & (AVERAGE | CUMULATIVE) != 0
    }
}

struct Declaration(String, Counter);

impl Decode for Declaration {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (_, mut r) = r.versioned("PerfCounterType", 3)?;
        let (path, _description, _nick): (String, _, _) = (r.get()?, r.blob()?, r.blob()?);
        if path.len() > PATH_BYTES_MAX {
            return Err(DecodeError::Invalid {
                what: "length of a counter's path",
                value: path.len() as u64,
            });
        }
        Ok(Self(path, Counter { type_bits: r.u8()?, ..Counter::default() }))
    }
}

/// The counters of one daemon.
#[derive(Debug, Default)]
pub struct Counters {
    /// By path, such as `mds_mem.ino`.
    pub by_path: BTreeMap<String, Counter>,
    /// Requests of clients per second, between the last two reports.
    pub request_rate: f64,
    reported_at: Instant,
}

impl Counters {
    pub fn get(&self, path: &str) -> Option<u64> {
        self.by_path.get(path).map(|counter| counter.raw)
    }

    /// Takes the front of a [`REPORT`]. Nothing changes if it is malformed.
    pub fn on_report(&mut self, now: Instant, front: &[u8]) -> Result<()> {
        let mut r = Reader::new(front);
        let (_daemon, declared): (String, Vec<Declaration>) = r.get()?;
        let (mut packed, withdrawn): (_, BTreeSet<String>) = (Reader::new(r.blob()?), r.get()?);
        let mut next = self.by_path.clone();
        next.extend(declared.into_iter().map(|Declaration(path, counter)| (path, counter)));
        next.retain(|path, _| !withdrawn.contains(path));
        if next.len() > COUNTERS_MAX {
            return Err(DecodeError::Invalid {
                what: "number of counters",
                value: next.len() as u64,
            });
        }
        let (_, mut values) = packed.versioned("counter values", 1)?;
        for counter in next.values_mut() {
            counter.raw = values.u64()?;
            if counter.type_bits & AVERAGE != 0 {
                // The count is sent twice.
                counter.count = Some(values.get::<(u64, u64)>()?.0);
            }
        }
        values.finish("counter values")?;
        let before = self.get(REQUESTS);
        self.by_path = next;
        let seconds = now.since(std::mem::replace(&mut self.reported_at, now)).as_secs_f64();
        let requests = before
            .zip(self.get(REQUESTS))
            .map_or(0, |(before, after)| after.saturating_sub(before));
        self.request_rate = requests as f64 / seconds.max(1.0);
        Ok(())
    }
}
