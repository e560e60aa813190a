//! Which data objects have changes in flight.
//!
//! Writes may share an object. A removal, a copy-up of a flatten and a check of a rebuild need it exclusively, or the
//! object map could record an object as absent while it is written.

use crate::shared::{OnDrop, Shared, Waiters};
use types::FixedMap;

pub struct Claims(Shared<State>);

#[derive(Default)]
struct State {
    objects: FixedMap<u64, Claim>,
    /// Other threads may write to any object that exists (`delegation.rs`).
    is_lent: bool,
    /// The number of exclusive claims that are waiting. They recall a loan.
    recalls: usize,
}

enum Claim {
    Shared(usize),
    Exclusive,
}

impl Claims {
    pub fn new(waiters: &Waiters) -> Self {
        Self(Shared::new(State::default(), waiters))
    }

    pub fn share(&self, object: u64) -> impl Future<Output = ()> {
        self.0.until(move |state| match state.objects.entry(object).or_insert(Claim::Shared(0)) {
            Claim::Shared(count) => {
                *count += 1;
                Some(())
            }
            Claim::Exclusive => None,
        })
    }

    pub async fn take_exclusive(&self, object: u64) {
        self.0.change(|state| state.recalls += 1);
        let _end = OnDrop(|| self.0.change(|state| state.recalls -= 1));
        let take = self.0.until(|state| {
            let is_free = !state.is_lent && !state.objects.contains_key(&object);
            is_free.then(|| state.objects.insert(object, Claim::Exclusive))
        });
        take.await;
    }

    pub fn release(&self, object: u64) {
        self.0.change(|state| match state.objects.get_mut(&object) {
            Some(Claim::Shared(count)) if *count > 1 => *count -= 1,
            _ => drop(state.objects.remove(&object)),
        });
    }

    /// Waits until `begin` returns a value while there is neither a loan nor a recall, and records the loan.
    pub async fn lend<T>(&self, begin: impl Fn() -> Option<T>) -> T {
        let lent = self.0.until(|state| {
            let may_lend = !state.is_lent && state.recalls == 0;
            may_lend.then(&begin).flatten().inspect(|_| state.is_lent = true)
        });
        lent.await
    }

    /// Waits for a recall, or until `may_last` returns false.
    pub async fn recalled(&self, may_last: impl Fn() -> bool) {
        self.0.until(|state| (state.recalls > 0 || !may_last()).then_some(())).await;
    }

    pub fn end_loan(&self) {
        self.0.change(|state| state.is_lent = false);
    }
}
