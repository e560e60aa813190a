//! Finds watchers and notifications by their deadline and by their connection, without a search through all objects.

use super::{Link, Listener, ObjectId};
use crate::ops::watch::WatcherId;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use types::Instant;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Watcher(WatcherId),
    Notification(u64),
}

#[derive(Debug, Default)]
pub struct Index {
    timers: BTreeSet<(Instant, Timer, Rc<ObjectId>)>,
    links: BTreeMap<Link, BTreeSet<(WatcherId, Rc<ObjectId>)>>,
}

impl Index {
    pub fn add_listener(&mut self, object: &Rc<ObjectId>, listener: &Listener) {
        let id = listener.watcher.id();
        self.timers.insert((listener.gone_at, Timer::Watcher(id), object.clone()));
        if let Some(link) = listener.link {
            self.links.entry(link).or_default().insert((id, object.clone()));
        }
    }

    pub fn remove_listener(&mut self, object: &Rc<ObjectId>, listener: &Listener) {
        let id = listener.watcher.id();
        self.timers.remove(&(listener.gone_at, Timer::Watcher(id), object.clone()));
        if let Some(link) = listener.link
            && let Some(watchers) = self.links.get_mut(&link)
        {
            watchers.remove(&(id, object.clone()));
            if watchers.is_empty() {
                self.links.remove(&link);
            }
        }
    }

    pub fn add_notification(&mut self, object: &Rc<ObjectId>, id: u64, ends_at: Instant) {
        self.timers.insert((ends_at, Timer::Notification(id), object.clone()));
    }

    pub fn remove_notification(&mut self, object: &Rc<ObjectId>, id: u64, ends_at: Instant) {
        self.timers.remove(&(ends_at, Timer::Notification(id), object.clone()));
    }

    pub fn next_deadline(&self) -> Instant {
        self.timers.first().map_or(Instant::NEVER, |(at, ..)| *at)
    }

    pub fn take_due(&mut self, now: Instant) -> Option<(Timer, Rc<ObjectId>)> {
        self.timers.first().filter(|(at, ..)| *at <= now)?;
        self.timers.pop_first().map(|(_, timer, object)| (timer, object))
    }

    pub fn watchers_of(&self, link: Link) -> Vec<(WatcherId, Rc<ObjectId>)> {
        self.links.get(&link).into_iter().flatten().cloned().collect()
    }

    #[cfg(test)]
    pub fn is_empty(&self) -> bool {
        self.timers.is_empty() && self.links.is_empty()
    }
}
