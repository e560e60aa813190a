//! What a service daemon and the manager say to each other. Only the monitor speaks these messages.

use bytes::Bytes;
use messenger::Message;
use std::collections::BTreeMap;
use types::enc::Result;
use types::{DecodeError, Encode, Reader};

pub const OPEN: u16 = 0x700;
const CONFIGURE: u16 = 0x701;
pub const REPORT: u16 = 0x702;

/// The most that is kept of one daemon's metadata, status or tasks. rbd-mirror's status grows with its pools.
const PROPERTIES_BYTES_MAX: usize = 1 << 20;
const NAME_BYTES_MAX: usize = 1024;
/// No performance counter has this priority, so none is reported.
pub const NO_COUNTERS: u32 = 100;

pub type Properties = BTreeMap<String, String>;

/// MGR_OPEN of a service daemon.
#[derive(Debug, PartialEq, Eq)]
pub struct Open {
    pub name: String,
    pub service: String,
    pub metadata: Properties,
    pub status: Properties,
}

/// MGR_REPORT. Status and tasks come only when they have changed.
#[derive(Debug, PartialEq, Eq, Default)]
pub struct Report {
    pub status: Option<Properties>,
    pub tasks: Option<Properties>,
}

/// Any bytes are accepted, because they come from host names and configuration files.
fn text(r: &mut Reader<'_>, bytes_max: usize) -> Result<String> {
    match r.blob()? {
        bytes if bytes.len() <= bytes_max => Ok(String::from_utf8_lossy(bytes).into_owned()),
        bytes => Err(DecodeError::Invalid { what: "length of a text", value: bytes.len() as u64 }),
    }
}

fn properties(r: &mut Reader<'_>) -> Result<Properties> {
    let (mut properties, end) = (Properties::new(), r.pos() + PROPERTIES_BYTES_MAX);
    for _ in 0..r.u32()? {
        let (key, value) = (text(r, NAME_BYTES_MAX)?, text(r, PROPERTIES_BYTES_MAX)?);
        if r.pos() <= end {
            properties.insert(key, value);
        }
    }
    Ok(properties)
}

fn optional_properties(r: &mut Reader<'_>) -> Result<Option<Properties>> {
    r.bool()?.then(|| properties(r)).transpose()
}

fn skip_structs(r: &mut Reader<'_>, what: &'static str) -> Result<()> {
    (0..r.u32()?).try_for_each(|_| r.versioned(what, u8::MAX).map(drop))
}

impl Open {
    /// `None` if the sender does not register as a service, as a metadata server does not.
    pub fn decode(msg: &Message) -> Result<Option<Self>> {
        let r = &mut Reader::new(&msg.front);
        let name = text(r, NAME_BYTES_MAX)?;
        if msg.version < 2 {
            return Ok(None);
        }
        let service = text(r, NAME_BYTES_MAX)?;
        if !r.bool()? || service.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self { name, service, metadata: properties(r)?, status: properties(r)? }))
    }
}

impl Report {
    pub fn decode(msg: &Message) -> Result<Self> {
        let (r, mut report) = (&mut Reader::new(&msg.front), Self::default());
        if msg.version < 3 {
            return Ok(report);
        }
        let _name = r.blob()?;
        skip_structs(r, "declared counter")?;
        let _counter_values = r.blob()?;
        let _withdrawn_counters: Vec<Bytes> = r.get()?;
        let _service = r.blob()?;
        report.status = optional_properties(r)?;
        if msg.version >= 8 {
            skip_structs(r, "health metric")?;
            let _configuration = r.blob()?;
            // Only OSDs answer performance queries, and the tasks come after those answers.
            if r.u32()? == 0 {
                report.tasks = optional_properties(r)?;
            }
        }
        Ok(report)
    }
}

/// MGR_CONFIGURE, without which a daemon does not report. It will send the counters of at least this priority.
pub fn configure(period_sec: u32, priority_min: u32) -> Message {
    let (no_queries, no_metric_configuration) = (0u32, false);
    let front = ((period_sec, priority_min), (no_queries, no_metric_configuration)).to_vec();
    Message {
        kind: CONFIGURE,
        priority: messenger::message::priority::DEFAULT,
        version: 4,
        compat: 1,
        front: front.into(),
        ..Message::default()
    }
}
