//! The persistent state of a PG apart from its log and objects. It is stored in the PG's meta object.

use super::doubt::Doubt;
use super::interval::{Mapping, PastIntervals};
use messenger::messages::peer;
pub use messenger::messages::peer::CopyState;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
use types::{EVersion, Epoch};

/// What an OSD reports about its copy of a PG during peering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyInfo {
    pub state: CopyState,
    pub last_started: Epoch,
    pub head: EVersion,
    pub tail: EVersion,
    pub past: PastIntervals,
    pub doubt: Option<Doubt>,
}

impl From<peer::CopyInfo> for CopyInfo {
    fn from(info: peer::CopyInfo) -> Self {
        let peer::CopyInfo {
            state,
            last_started,
            head,
            tail,
            past,
            past_unknown,
            past_unknown_from,
            doubt,
        } = info;
        let past = PastIntervals {
            intervals: past,
            unknown: past_unknown,
            unknown_from: past_unknown_from,
        };
        Self { state, last_started, head, tail, past, doubt }
    }
}
impl From<CopyInfo> for peer::CopyInfo {
    fn from(info: CopyInfo) -> Self {
        let CopyInfo { state, last_started, head, tail, past, doubt } = info;
        let PastIntervals {
            intervals: past,
            unknown: past_unknown,
            unknown_from: past_unknown_from,
        } = past;
        Self { state, last_started, head, tail, past, past_unknown, past_unknown_from, doubt }
    }
}

/// The value of [`super::INFO_KEY`] in the meta object's omap. docs/formats.md#pg
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PgInfo {
    pub state: CopyState,
    /// The first epoch of the last interval in which this copy was activated, or 0 if it never was.
    pub last_started: Epoch,
    pub log_tail: EVersion,
    /// The highest version that was assigned or received. It matters only while the log is empty.
    pub log_head: EVersion,
    /// The highest user version that any object was given.
    pub last_user_version: u64,
    /// The first epoch of the current interval.
    pub since: Epoch,
    pub mapping: Mapping,
    pub past: PastIntervals,
}

const FORMAT: u8 = 2;
/// As version 2, followed by the positions of an erasure-coded PG.
const FORMAT_POSITIONS: u8 = 3;
/// As version 2, followed by the recovery targets of each past interval.
const FORMAT_TARGETS: u8 = 4;
/// As version 2, without the fields after the past intervals.
const FORMAT_ALL_NEEDED: u8 = 1;

fn copy_state(r: &mut Reader<'_>) -> Result<CopyState> {
    match r.u8()? {
        1 => Ok(CopyState::Complete),
        2 => Ok(CopyState::Recovering),
        3 => Ok(CopyState::Incomplete),
        v => Err(DecodeError::Invalid { what: "copy state", value: v as u64 }),
    }
}

impl Encode for PgInfo {
    fn encode(&self, out: &mut Vec<u8>) {
        let format = if self.mapping.is_erasure_coded() {
            FORMAT_POSITIONS
        } else if self.past.intervals.iter().any(|interval| !interval.targets.is_empty()) {
            FORMAT_TARGETS
        } else {
            FORMAT
        };
        out.push(format);
        (self.state as u8).encode(out);
        self.last_started.encode(out);
        self.log_tail.encode(out);
        self.log_head.encode(out);
        self.last_user_version.encode(out);
        self.since.encode(out);
        self.mapping.encode(out);
        self.past.encode(out);
        self.mapping.needed.encode(out);
        // Its primary has raised `up_thru` if it has served.
        true.encode(out);
        match format {
            FORMAT_POSITIONS => self.mapping.positions.encode(out),
            FORMAT_TARGETS => self.past.intervals.iter().for_each(|i| i.targets.encode(out)),
            _ => {}
        }
    }
}
impl Decode for PgInfo {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let format = match r.u8()? {
            format @ (FORMAT | FORMAT_ALL_NEEDED | FORMAT_POSITIONS | FORMAT_TARGETS) => format,
            v => return Err(DecodeError::Invalid { what: "pg info format", value: v as u64 }),
        };
        let mut info = Self {
            state: copy_state(r)?,
            last_started: r.get()?,
            log_tail: r.get()?,
            log_head: r.get()?,
            last_user_version: r.u64()?,
            since: r.get()?,
            mapping: r.get()?,
            past: r.get()?,
        };
        let mut has_up_thru = false;
        if format != FORMAT_ALL_NEEDED {
            info.mapping.needed = r.get()?;
            has_up_thru = r.bool()?;
        }
        // Early releases served without `up_thru`, so their maps do not tell which intervals count.
        if !has_up_thru {
            info.past.note_unknown_from(Epoch(0));
        }
        if format == FORMAT_POSITIONS {
            info.mapping.positions = r.get()?;
        }
        if format == FORMAT_TARGETS {
            for interval in &mut info.past.intervals {
                interval.targets = r.get()?;
            }
        }
        Ok(info)
    }
}

#[cfg(test)]
mod tests {
    use super::super::interval::tests::mapping;
    use super::*;

    #[test]
    fn what_is_sent_and_what_is_stored_come_back_whole() {
        let mut past = PastIntervals { unknown: true, ..PastIntervals::default() };
        past.add(Epoch(4), Epoch(6), &mapping(&[(0, 1), (1, 4)], 2));
        for state in [CopyState::Complete, CopyState::Recovering, CopyState::Incomplete] {
            let copy = CopyInfo {
                state,
                last_started: Epoch(3),
                head: EVersion { epoch: 3, version: 9 },
                tail: EVersion { epoch: 2, version: 4 },
                past: past.clone(),
                doubt: Doubt::from_numbers(1, 8),
            };
            assert_eq!(CopyInfo::from(peer::CopyInfo::from(copy.clone())), copy);
            let info = PgInfo {
                state,
                last_started: copy.last_started,
                log_tail: copy.tail,
                log_head: copy.head,
                last_user_version: 7,
                since: Epoch(8),
                mapping: mapping(&[(0, 1)], 1),
                past: past.clone(),
            };
            let mut stored = info.to_vec();
            assert_eq!(PgInfo::from_slice(&stored), Ok(info.clone()));
            stored.truncate(stored.len() - 5);
            stored[0] = FORMAT_ALL_NEEDED;
            assert_eq!(PgInfo::from_slice(&stored), Ok(info.clone()), "each member was needed");
            let mut info = info;
            info.past.intervals[0].targets = vec![types::OsdId(7)];
            assert_eq!(PgInfo::from_slice(&info.to_vec()), Ok(info));
        }
        assert!(copy_state(&mut Reader::new(&[0])).is_err());
        assert!(copy_state(&mut Reader::new(&[4])).is_err());
    }

    #[test]
    fn any_osd_may_have_served_after_an_info_that_was_stored_without_up_thru() {
        let info = PgInfo {
            state: CopyState::Complete,
            last_started: Epoch(3),
            log_tail: EVersion::default(),
            log_head: EVersion::default(),
            last_user_version: 0,
            since: Epoch(3),
            mapping: mapping(&[(0, 1)], 1),
            past: PastIntervals::default(),
        };
        let mut stored = info.to_vec();
        assert!(!PgInfo::from_slice(&stored).unwrap().past.unknown);

        *stored.last_mut().unwrap() = 0;
        assert!(PgInfo::from_slice(&stored).unwrap().past.unknown);
    }
}
