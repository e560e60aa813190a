//! The notifications of watches, queued between the client's thread and the tasks that receive them.

use objecter::{Heard, WatchId};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use types::errno::ENOTCONN;

#[derive(Default)]
pub(crate) struct Notices(Mutex<BTreeMap<WatchId, Queue>>);

#[derive(Default)]
struct Queue {
    heard: VecDeque<Heard>,
    arrival: Arc<Notify>,
}

impl Notices {
    fn all(&self) -> MutexGuard<'_, BTreeMap<WatchId, Queue>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn open(&self, watch: WatchId) {
        self.all().insert(watch, Queue::default());
    }

    /// A task that waits for the watch gets [`Heard::Lost`].
    pub(crate) fn close(&self, watch: WatchId) {
        if let Some(queue) = self.all().remove(&watch) {
            queue.arrival.notify_one();
        }
    }

    pub(crate) fn push(&self, watch: WatchId, heard: Heard) {
        if let Some(queue) = self.all().get_mut(&watch) {
            queue.heard.push_back(heard);
            queue.arrival.notify_one();
        }
    }

    pub(crate) async fn next(&self, watch: WatchId) -> Heard {
        loop {
            let arrival = {
                let mut notices = self.all();
                let Some(queue) = notices.get_mut(&watch) else {
                    return Heard::Lost { errno: ENOTCONN };
                };
                match queue.heard.pop_front() {
                    Some(lost @ Heard::Lost { .. }) => {
                        notices.remove(&watch);
                        return lost;
                    }
                    Some(heard) => return heard,
                    None => queue.arrival.clone(),
                }
            };
            arrival.notified().await;
        }
    }
}
