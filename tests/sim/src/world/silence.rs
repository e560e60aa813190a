//! Paths on which the network drops every packet, while TCP retransmits for as long as that lasts.
//!
//! Unlike at a [cut](World::cut), no end of a connection gets an error. Its bytes and its close
//! arrive with the first retransmission after the path has returned, and an attempt to connect
//! waits for that too.

use super::{Happening, ProcessId, Scheduled, World};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::time::Instant;

/// The time between two SYNs.
pub(super) const SYN_TIMEOUT: Duration = Duration::from_secs(1);
/// Linux's first timeout in a LAN. It doubles with each retransmission.
const RETRANSMISSION_MIN: Duration = Duration::from_millis(204);
const RETRANSMISSION_MAX: Duration = Duration::from_secs(120);

/// The way from one process to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path {
    pub from: ProcessId,
    pub to: ProcessId,
}

#[derive(Default)]
pub(super) struct Silence {
    paths: BTreeSet<Path>,
    /// By the link and its receiving side.
    backlogs: BTreeMap<(u64, usize), Backlog>,
    /// The directions whose last bytes have arrived while their acknowledgement could not.
    unacknowledged: BTreeSet<(u64, usize)>,
}

/// What has not arrived in one direction of a connection, in order.
struct Backlog {
    path: Path,
    events: Vec<Scheduled>,
    /// The time of the retransmission that will pass, unless the path is silent.
    due: Option<Instant>,
}

impl Backlog {
    fn retransmission_after(&self, now: Instant) -> Instant {
        let (mut at, mut timeout) = (self.events[0].at, RETRANSMISSION_MIN);
        while at <= now {
            (at, timeout) = (at + timeout, RETRANSMISSION_MAX.min(2 * timeout));
        }
        at
    }
}

impl Silence {
    pub fn separates(&self, one: ProcessId, other: ProcessId) -> bool {
        self.paths.contains(&Path { from: one, to: other })
            || self.paths.contains(&Path { from: other, to: one })
    }
}

impl World {
    /// From now on, these paths are silent and no others.
    pub fn silence(&mut self, paths: BTreeSet<Path>) {
        let mut due = Vec::new();
        for (&(link, side), backlog) in &mut self.silence.backlogs {
            if paths.contains(&backlog.path) {
                backlog.due = None;
            } else if backlog.due.is_none() {
                let at = *backlog.due.insert(backlog.retransmission_after(self.now));
                due.push((backlog.path.to, at, Happening::Retransmit { link, side }));
            }
        }
        self.silence.paths = paths;
        self.silence.unacknowledged.clear();
        due.into_iter().for_each(|(to, at, what)| self.schedule_at(to, at, what));
    }

    /// Returns `event`, unless it has to wait for its path or behind bytes that do.
    pub(super) fn pass_silence(&mut self, event: Scheduled) -> Option<Scheduled> {
        let Silence { paths, backlogs, unacknowledged } = &mut self.silence;
        let (link, side) = match &event.what {
            _ if paths.is_empty() && backlogs.is_empty() => return Some(event),
            Happening::Arrive { link, side, bytes } if !bytes.is_empty() => (*link, *side),
            Happening::Fin { link, side, .. } => (*link, *side),
            _ => return Some(event),
        };
        let Some(ends) = self.links.get(&link).map(|link| link.ends) else { return Some(event) };

        let path = Path { from: ends[1 - side].process, to: event.process };
        let back = Path { from: path.to, to: path.from };
        // A sender without acknowledgements only retransmits, and sends nothing new.
        let is_stalled = paths.contains(&back) && !unacknowledged.insert((link, side));
        if !paths.contains(&path) && !is_stalled && !backlogs.contains_key(&(link, side)) {
            return Some(event);
        }
        let path = if paths.contains(&path) { path } else { back };
        let empty = || Backlog { path, events: Vec::new(), due: None };
        backlogs.entry((link, side)).or_insert_with(empty).events.push(event);
        None
    }

    /// Delivers a backlog. Its events keep their numbers, and so precede those of later sends.
    pub(super) fn retransmit(&mut self, link: u64, side: usize) {
        let (now, backlogs) = (self.now, &mut self.silence.backlogs);
        let is_due = |backlog: &Backlog| backlog.due.is_some_and(|due| due <= now);
        if backlogs.get(&(link, side)).is_some_and(is_due)
            && let Some(Backlog { events, .. }) = backlogs.remove(&(link, side))
        {
            self.queue.extend(events.into_iter().map(|event| Scheduled { at: now, ..event }));
        }
    }
}
