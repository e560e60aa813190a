//! Group commit for object maps: one update is in flight, and all changes that arrive meanwhile share the next.

use crate::IoError;
use crate::calls::object_map::State;
use crate::shared::{OnDrop, Outcome, Shared, Waiters};
use std::collections::BTreeMap;
use std::rc::Rc;

/// New states by object.
pub type Changes = BTreeMap<u64, State>;

pub struct Batches(Shared<Queue>);

#[derive(Default)]
struct Queue {
    in_flight: Option<Rc<Batch>>,
    next: Batch,
}

#[derive(Default)]
struct Batch {
    changes: Changes,
    outcome: Outcome,
}

impl Batches {
    pub fn new() -> Self {
        Self(Shared::new(Queue::default(), &Waiters::default()))
    }

    /// Returns the result of the batch that has this change. One of the batch's callers runs its `store` for all.
    pub async fn submit(
        &self,
        object: u64,
        state: State,
        store: impl AsyncFnOnce(&Changes) -> Result<(), IoError>,
    ) -> Result<(), IoError> {
        let outcome = self.0.change_quietly(|queue| queue.add(object, state));
        let turn = self.0.until(|queue| match outcome.is_known() {
            true => Some(None),
            false => queue.start().map(Some),
        });
        if let Some(batch) = turn.await {
            let _end = OnDrop(|| {
                outcome.abandon();
                self.0.change(|queue| queue.in_flight = None);
            });
            outcome.set(store(&batch.changes).await);
        }
        outcome.wait().await
    }

    /// Waits until no batch is in flight, and starts none until the result is dropped.
    pub async fn exclude(&self) -> impl Sized {
        self.0
            .until(|queue| queue.in_flight.is_none().then(|| queue.in_flight = Some(Rc::default())))
            .await;
        OnDrop(|| self.0.change(|queue| queue.in_flight = None))
    }
}

impl Queue {
    fn add(&mut self, object: u64, state: State) -> Outcome {
        if let Some(batch) = &self.in_flight
            && batch.changes.get(&object) == Some(&state)
            && !self.next.changes.contains_key(&object)
        {
            return batch.outcome.clone();
        }
        self.next.changes.insert(object, state);
        self.next.outcome.clone()
    }

    /// Starts the next batch, unless one is in flight.
    fn start(&mut self) -> Option<Rc<Batch>> {
        let is_idle = self.in_flight.is_none();
        is_idle.then(|| self.in_flight.insert(Rc::new(std::mem::take(&mut self.next))).clone())
    }
}
