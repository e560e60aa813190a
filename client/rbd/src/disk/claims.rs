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
    /// The number of exclusive claims that wait for each object. They recall a loan, and hold new
    /// shares back, because a busy object may never be without a write in flight.
    wanted: FixedMap<u64, usize>,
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
        self.0.until(move |state| {
            if state.wanted.contains_key(&object) {
                return None;
            }
            match state.objects.entry(object).or_insert(Claim::Shared(0)) {
                Claim::Shared(count) => {
                    *count += 1;
                    Some(())
                }
                Claim::Exclusive => None,
            }
        })
    }

    pub async fn take_exclusive(&self, object: u64) {
        self.0.change(|state| *state.wanted.entry(object).or_default() += 1);
        let _end = OnDrop(|| {
            self.0.change(|state| match state.wanted.get_mut(&object) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(state.wanted.remove(&object)),
            });
        });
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
            let may_lend = !state.is_lent && state.wanted.is_empty();
            may_lend.then(&begin).flatten().inspect(|_| state.is_lent = true)
        });
        lent.await
    }

    /// Waits for a recall, or until `may_last` returns false.
    pub async fn recalled(&self, may_last: impl Fn() -> bool) {
        self.0.until(|state| (!state.wanted.is_empty() || !may_last()).then_some(())).await;
    }

    pub fn end_loan(&self) {
        self.0.change(|state| state.is_lent = false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[test]
    fn later_writes_do_not_overtake_an_exclusive_claim() {
        let claims = Claims::new(&Waiters::default());
        claims.share(1).now_or_never().expect("the object is free");
        let mut exclusive = Box::pin(claims.take_exclusive(1));
        assert_eq!(exclusive.as_mut().now_or_never(), None);
        assert_eq!([1, 2].map(|object| claims.share(object).now_or_never()), [None, Some(())]);

        claims.release(1);
        assert_eq!(exclusive.now_or_never(), Some(()));
        claims.release(1);
        assert_eq!(claims.share(1).now_or_never(), Some(()));
    }
}
