//! The cluster log: lines from daemons, from commands and from the monitor itself. The last lines are
//! kept in the store.

use crate::kv::{self, KvMap};
use crate::text;
use messenger::messages::LogEntry;
use std::collections::BTreeMap;
use types::bound::Bound;
use types::enc::{Decode, Encode};
use types::node::KvChange;
use types::text::{escape, shorten};
use types::{EntityAddrVec, EntityKind, EntityName, UTime};

/// Lines that are kept of the audit channel, and of all others together: a script that runs many
/// commands must not push the cluster's events out.
const LINES_KEPT: Bound = Bound { name: "mon.cluster_log_lines", value: 1000, least: 50 };
pub const AUDIT: &str = "audit";
/// Lines that may wait for one log entry; more are dropped.
const STAGED_MAX: usize = 1000;
/// What is kept of a line's text, and of its author's addresses.
const TEXT_BYTES_MAX: usize = 4096;
const ADDRESSES_MAX: usize = 4;

/// Importance of a line.
pub mod priority {
    pub const DEBUG: u16 = 0;
    pub const INFO: u16 = 1;
    pub const SECURITY: u16 = 2;
    pub const WARN: u16 = 3;
    pub const ERROR: u16 = 4;
}

#[derive(Debug, Default)]
pub struct LogService {
    lines: BTreeMap<u64, LogEntry>,
    next: u64,
    staged: Vec<LogEntry>,
}

impl LogService {
    pub fn load(store: &KvMap) -> Self {
        let mut service = Self::default();
        for (key, value) in store {
            service.apply(key, Some(value));
        }
        service
    }

    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(index) = kv::name_in(key, "clog").and_then(|n| n.parse().ok()) else { return };
        match value.and_then(|v| LogEntry::from_slice(v).ok()) {
            Some(entry) => drop(self.lines.insert(index, escaped(entry))),
            None => drop(self.lines.remove(&index)),
        }
        self.next = self.next.max(index + 1);
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        let staged = std::mem::take(&mut self.staged);
        for is_audit in [false, true] {
            let belongs = |entry: &LogEntry| (entry.channel == AUDIT) == is_audit;
            let new = staged.iter().filter(|entry| belongs(entry)).count();
            if new > 0 {
                let newest_first = self.lines.iter().rev().filter(|(_, entry)| belongs(entry));
                let surplus = newest_first.skip(LINES_KEPT.get().saturating_sub(new));
                let surplus = surplus.inspect(|_| LINES_KEPT.note_reached());
                out.extend(surplus.map(|(number, _)| kv::delete_number("clog", *number)));
            }
        }
        // `next` advances when the lines are committed, so that no subscriber moves past them before.
        for (number, entry) in (self.next..).zip(staged) {
            out.push(kv::put_number("clog", number, entry.to_vec()));
        }
    }
    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Whether further requests should wait for the next log entry, so that their lines are not dropped.
    pub fn is_crowded(&self) -> bool {
        self.staged.len() >= STAGED_MAX / 2
    }

    pub fn add(&mut self, mut entry: LogEntry) {
        if self.staged.len() < STAGED_MAX {
            texts_of(&mut entry).into_iter().for_each(|text| shorten(text, TEXT_BYTES_MAX));
            entry.addrs.0.truncate(ADDRESSES_MAX);
            self.staged.push(entry);
        }
    }

    /// A line of the monitor's own, or of a client's `ceph log`.
    pub fn note(
        &mut self,
        now: UTime,
        who: (u32, &str),
        rank: EntityName,
        level: u16,
        text: String,
    ) {
        self.add(new_entry(now, who, rank, level, text));
    }

    /// A line of the audit channel, written by the monitor of this name and rank.
    pub fn audit(&mut self, now: UTime, (name, rank): (&str, usize), text: String) {
        let rank = EntityName::new(EntityKind::Mon, rank as i64);
        let entry = new_entry(now, (EntityKind::Mon as u32, name), rank, priority::INFO, text);
        self.add(LogEntry { channel: AUDIT.into(), ..entry });
    }

    /// Number of the newest committed line, from 1; 0 if there is none.
    pub fn newest(&self) -> u64 {
        self.next
    }
    /// Committed lines from number `first` on, of at least this importance.
    pub fn since(&self, first: u64, level: u16) -> Vec<LogEntry> {
        let lines = self.lines.range(first.saturating_sub(1)..).map(|(_, entry)| entry);
        lines.filter(|entry| entry.priority >= level).cloned().collect()
    }

    /// The last `count` lines of at least this importance; channel `*` is all.
    pub fn last(&self, count: usize, level: u16, channel: &str) -> Vec<&LogEntry> {
        let wanted =
            |e: &&LogEntry| e.priority >= level && (channel == "*" || e.channel == channel);
        let mut lines: Vec<_> = self.lines.values().rev().filter(wanted).take(count).collect();
        lines.reverse();
        lines
    }
}

/// The fields that the author of a line chooses.
fn texts_of(entry: &mut LogEntry) -> [&mut String; 3] {
    [&mut entry.name_id, &mut entry.channel, &mut entry.text]
}

/// Subscribers print an entry as it is, so it has to be one line.
fn escaped(mut entry: LogEntry) -> LogEntry {
    texts_of(&mut entry).into_iter().for_each(|text| *text = escape(text).into_owned());
    entry
}

fn new_entry(now: UTime, who: (u32, &str), rank: EntityName, level: u16, text: String) -> LogEntry {
    LogEntry {
        name_kind: who.0,
        name_id: who.1.to_owned(),
        rank,
        addrs: EntityAddrVec::default(),
        stamp: now,
        seq: 0,
        priority: level,
        text,
        channel: "cluster".into(),
    }
}

/// Least importance of the lines that a subscription brings, `log-info` for example. `None`: it is to
/// something else.
pub fn followed(what: &str) -> Option<u16> {
    Some(match what.strip_prefix("log-")? {
        "debug" => priority::DEBUG,
        "info" => priority::INFO,
        "sec" => priority::SECURITY,
        "warn" => priority::WARN,
        "error" => priority::ERROR,
        _ => return None,
    })
}

pub fn level_name(priority: u16) -> &'static str {
    match priority {
        priority::DEBUG => "DBG",
        priority::INFO => "INF",
        priority::SECURITY => "SEC",
        priority::WARN => "WRN",
        _ => "ERR",
    }
}

/// `client.admin`.
pub fn who(entry: &LogEntry) -> String {
    let kind = EntityKind::from_u32(entry.name_kind).map_or("unknown", |k| k.name());
    format!("{kind}.{}", entry.name_id)
}

/// One line as `ceph log last` prints it.
pub fn line(entry: &LogEntry) -> String {
    format!(
        "{} {} ({}) {} : {} [{}] {}",
        text::stamp(entry.stamp),
        who(entry),
        entry.rank,
        entry.seq,
        entry.channel,
        level_name(entry.priority),
        entry.text
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_lines_do_not_push_out_the_clusters_events() {
        let (mut log, now) = (LogService::default(), UTime::default());
        log.note(
            now,
            (1, "a"),
            EntityName::new(EntityKind::Mon, 0),
            priority::INFO,
            "event".into(),
        );
        for round in 0..3 {
            (0..600).for_each(|n| log.audit(now, ("a", 0), format!("{round} {n}")));
            let mut changes = Vec::new();
            log.stage(&mut changes);
            for change in changes {
                match change {
                    KvChange::Put { key, value } => log.apply(&key, Some(&value)),
                    KvChange::Delete { key } => log.apply(&key, None),
                }
            }
        }
        let audit = log.last(usize::MAX, priority::DEBUG, AUDIT);
        assert_eq!((audit.len(), &*audit[0].text), (LINES_KEPT.value, "1 200"));
        assert_eq!(log.last(9, priority::DEBUG, "cluster").len(), 1);
    }

    #[test]
    fn who_follows_the_log_gets_each_line_of_its_level_once() {
        let mut log = LogService::default();
        let commit = |log: &mut LogService, levels: &[u16]| {
            for level in levels {
                let rank = EntityName::new(EntityKind::Mon, 0);
                log.note(UTime::default(), (1, "a"), rank, *level, level.to_string());
            }
            let mut changes = Vec::new();
            log.stage(&mut changes);
            for change in changes {
                if let KvChange::Put { key, value } = change {
                    log.apply(&key, Some(&value));
                }
            }
        };
        let texts = |log: &LogService, first, what| -> Vec<String> {
            let lines = log.since(first, followed(what).unwrap());
            lines.into_iter().map(|line| line.text).collect()
        };
        assert_eq!(log.newest(), 0);
        commit(&mut log, &[priority::INFO, priority::WARN]);
        assert_eq!(log.newest(), 2);
        assert_eq!(texts(&log, 1, "log-info"), ["1", "3"]);
        commit(&mut log, &[priority::DEBUG, priority::ERROR]);
        assert_eq!(texts(&log, 3, "log-warn"), ["4"]);
        assert_eq!(texts(&log, 3, "log-debug"), ["0", "4"]);
        assert!(texts(&log, 5, "log-debug").is_empty());
        assert_eq!((followed("log-loud"), followed("osdmap")), (None, None));
    }
}
