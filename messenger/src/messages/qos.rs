//! Weights and limits of tenants, and what OSDs and monitors exchange about them. docs/formats.md#weights-and-limits
//!
//! A [`Rule`] is an option of the central configuration. The leading monitor has one token bucket for each limit, from
//! which the cores of all OSDs draw with a [`TokenRequest`]. [`TenantStats`] is what `ceph osd top` shows.

use super::internal::kind;
use super::{TypedMessage, plain_message};
use crate::message::{Data, Message, priority};
use serde_json::{Map, Value};
use std::ops::RangeInclusive;
use std::time::Duration;
use types::PoolId;
use types::enc::{Decode, DecodeError, Encode, Reader, Result, versioned};

/// The options of rules have this name, followed by a number.
pub const RULE_PREFIX: &str = "kermes_qos_";
/// Clients choose the names of tenants, so longer ones are cut. A rule names only shorter ones.
pub const NAME_BYTES_MAX: usize = 128;
pub const WEIGHT_DEFAULT: u64 = 100;
pub const BURST_SECONDS_DEFAULT: u64 = 1;

/// A value that a rule can set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setting {
    Weight,
    Iops,
    /// Bytes per second.
    Bps,
    /// The seconds of its limits that a tenant can save up.
    Burst,
    /// The latency at the OSDs that nine requests of ten should stay within, in microseconds.
    Latency,
}

impl Setting {
    pub const ALL: [Self; 5] = [Self::Weight, Self::Iops, Self::Bps, Self::Burst, Self::Latency];

    /// Its name in a stored rule, and in JSON.
    pub fn name(self) -> &'static str {
        ["weight", "iops", "bps", "burst", "latency_us"][self as usize]
    }

    pub fn range(self) -> RangeInclusive<u64> {
        match self {
            Self::Weight => 1..=10_000,
            Self::Iops => 1..=1_000_000_000,
            Self::Bps => 4096..=1 << 40,
            Self::Burst => 1..=3600,
            Self::Latency => 10..=10_000_000,
        }
    }
}

/// Whether a latency target is missed if `late` of `count` requests have taken longer.
pub fn is_missed(late: u64, count: u64) -> bool {
    late > count / 10
}

/// The weight, the limits and the latency target of a pool, of a namespace, or of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    pub pool: PoolId,
    /// `None` for the whole pool.
    pub namespace: Option<String>,
    /// The image's name, which only the monitors use.
    pub image: Option<String>,
    /// `None` while no OSD has reported an image of that name. Such a rule matches nothing.
    pub image_id: Option<String>,
    values: [Option<u64>; Setting::ALL.len()],
}

impl Rule {
    pub fn new(pool: PoolId, namespace: Option<String>, image: Option<String>) -> Self {
        Self { pool, namespace, image, image_id: None, values: Default::default() }
    }

    /// A value within [`Setting::range`].
    pub fn get(&self, setting: Setting) -> Option<u64> {
        self.values[setting as usize]
    }

    /// A value outside [`Setting::range`] counts as none.
    pub fn set(&mut self, setting: Setting, value: Option<u64>) {
        self.values[setting as usize] = value.filter(|value| setting.range().contains(value));
    }

    pub fn is_empty(&self) -> bool {
        self.values.iter().all(Option::is_none)
    }

    /// The value of the rule's option.
    pub fn to_text(&self) -> String {
        let mut fields = Map::from_iter([("pool".to_owned(), self.pool.0.into())]);
        let texts =
            [("namespace", &self.namespace), ("image", &self.image), ("image_id", &self.image_id)];
        for (name, text) in texts {
            fields.extend(text.as_deref().map(|text| (name.to_owned(), text.into())));
        }
        for setting in Setting::ALL {
            fields.extend(self.get(setting).map(|value| (setting.name().to_owned(), value.into())));
        }
        Value::Object(fields).to_string()
    }

    /// Reads an option, and returns its number too. `None` if it is not a rule.
    pub fn of_option(name: &str, text: &str) -> Option<(u64, Self)> {
        let number = name.strip_prefix(RULE_PREFIX)?.parse().ok()?;
        let fields: Map<String, Value> = serde_json::from_str(text).ok()?;
        let text = |name: &str| Some(fields.get(name)?.as_str()?.to_owned());
        let pool = PoolId(fields.get("pool")?.as_i64()?);
        let mut rule = Self::new(pool, text("namespace"), text("image"));
        rule.image_id = text("image_id");
        for setting in Setting::ALL {
            rule.set(setting, fields.get(setting.name()).and_then(Value::as_u64));
        }
        Some((number, rule))
    }
}

/// One limit of a rule. A limit whose values change is a new one, with a bucket of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Limit {
    /// The number of the rule's option.
    pub rule: u64,
    /// A token is a byte, and not a request.
    pub counts_bytes: bool,
    /// Tokens per second.
    pub rate: u64,
    pub burst_seconds: u64,
}

/// What a core asks of one bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Demand {
    pub limit: Limit,
    /// The tokens that its next instalment is short of. It gets them in any case, perhaps with a delay.
    pub needed: u64,
    /// The tokens that it takes if the bucket has them.
    pub wanted: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grant {
    pub limit: Limit,
    pub tokens: u64,
    /// The core may use them after this time.
    pub delay: Duration,
}

/// From a core of an OSD to the leading monitor.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TokenRequest {
    pub core: u16,
    pub demands: Vec<Demand>,
}

/// The reply to a [`TokenRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TokenGrants {
    pub core: u16,
    pub grants: Vec<Grant>,
}

/// What an OSD shares its capacity among: an image, or the other requests of one key in one namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Tenant {
    /// The pool of its objects.
    pub pool: PoolId,
    pub namespace: String,
    pub is_image: bool,
    /// The key's name, or what the names of the image's objects have between `rbd_data.` and their number.
    pub name: String,
}

impl Tenant {
    /// The pool of an image's header, and its ID. An image with a separate data pool has both in its name.
    pub fn image(&self) -> Option<(PoolId, &str)> {
        let elsewhere = || {
            let (pool, id) = self.name.split_once('.')?;
            Some((PoolId(pool.parse().ok()?), id))
        };
        self.is_image.then(|| elsewhere().unwrap_or((self.pool, &self.name)))
    }
}

/// Sums over the completed reads or writes of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Totals {
    pub count: u64,
    pub bytes: u64,
    /// From arrival to reply, with the waits below.
    pub latency_ns: u64,
    pub share_wait_ns: u64,
    pub limit_wait_ns: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantUse {
    pub tenant: Tenant,
    pub reads: Totals,
    pub writes: Totals,
    /// Its latency target, or 0.
    pub target_us: u64,
    /// The requests that have taken longer than that, without their waits for limits.
    pub late: u64,
}

/// The busiest tenants of one core since its last report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TenantStats {
    pub core: u16,
    pub span: Duration,
    pub used: Vec<TenantUse>,
}

impl Encode for Limit {
    fn encode(&self, out: &mut Vec<u8>) {
        ((self.rule, self.counts_bytes), (self.rate, self.burst_seconds)).encode(out);
    }
}

impl Decode for Limit {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let ((rule, counts_bytes), (rate, burst_seconds)) = r.get()?;
        match rate {
            0 => Err(DecodeError::Invalid { what: "the rate of a limit", value: rate }),
            _ => Ok(Self { rule, counts_bytes, rate, burst_seconds }),
        }
    }
}

impl Encode for Grant {
    fn encode(&self, out: &mut Vec<u8>) {
        let delay_us = u32::try_from(self.delay.as_micros()).unwrap_or(u32::MAX);
        (self.limit, (self.tokens, delay_us)).encode(out);
    }
}

impl Decode for Grant {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        Ok(Self {
            limit: r.get()?,
            tokens: r.u64()?,
            delay: Duration::from_micros(r.u32()?.into()),
        })
    }
}

impl Encode for TenantUse {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 1, |out| {
            self.tenant.encode(out);
            for t in [self.reads, self.writes] {
                for number in [t.count, t.bytes, t.latency_ns, t.share_wait_ns, t.limit_wait_ns] {
                    number.encode(out);
                }
            }
            (self.target_us, self.late).encode(out);
        });
    }
}

impl Decode for TenantUse {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (version, mut r) = r.versioned("a tenant's statistics", 2)?;
        let tenant = r.get()?;
        let mut totals = || -> Result<Totals> {
            Ok(Totals {
                count: r.u64()?,
                bytes: r.u64()?,
                latency_ns: r.u64()?,
                share_wait_ns: r.u64()?,
                limit_wait_ns: r.u64()?,
            })
        };
        let (reads, writes) = (totals()?, totals()?);
        let (target_us, late) = if version >= 2 { r.get()? } else { (0, 0) };
        Ok(Self { tenant, reads, writes, target_us, late })
    }
}

plain_message!(TokenRequest, kind::TOKEN_REQUEST, priority::HIGH);

plain_message!(TokenGrants, kind::TOKEN_GRANTS, priority::HIGH);

impl TypedMessage for TenantStats {
    const KIND: u16 = kind::TENANT_STATS;
    fn encode_front(&self, out: &mut Vec<u8>) {
        (self.core, u32::try_from(self.span.as_millis()).unwrap_or(u32::MAX)).encode(out);
        self.used.encode(out);
    }
    fn decode_front(r: &mut Reader<'_>, _: &Message, _: Data) -> Result<Self> {
        Ok(Self { core: r.u16()?, span: Duration::from_millis(r.u32()?.into()), used: r.get()? })
    }
}
