//! [`PushQueue`]: how many pushes of a shard run at a time, and which one is next.

use super::pushes_max;
use crate::context::task::{Answer, Token};
use crate::context::{Context, PgSlot, PgTask};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use types::{OsdId, PgId};

/// Where a push goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Route {
    pg: PgId,
    to: OsdId,
}

#[derive(Debug, Default)]
struct State {
    running: BTreeMap<Token, Route>,
    /// In the order of their arrival.
    waiting: BTreeMap<Token, Route>,
}

#[derive(Debug, Clone, Default)]
pub struct PushQueue(Rc<RefCell<State>>);

/// The place of one push, first in the queue and then among those that run.
pub struct Place {
    queue: PushQueue,
    token: Token,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut state = self.queue.0.borrow_mut();
        state.running.remove(&self.token);
        state.waiting.remove(&self.token);
    }
}

impl PushQueue {
    /// Waits until a push to `to` may run. One for which clients wait runs at once.
    pub async fn enter(&self, task: &PgTask, to: OsdId) -> Place {
        let (admitted, route) = (task.io.pending(), Route { pg: task.pg, to });
        let (queue, token) = (self.clone(), admitted.token());
        let place = Place { queue: self.clone(), token };
        let arrive = move |cx: &mut Context<'_>| {
            queue.0.borrow_mut().waiting.insert(token, route);
            queue.try_admit(cx, token, route);
        };
        task.io.with(arrive).await;
        admitted.await;
        place
    }

    /// Starts the pushes that have waited: of forced PGs first, and then of those with the fewest
    /// copies.
    pub fn admit(&self, cx: &mut Context<'_>) {
        let mut waiting = Vec::from_iter(self.0.borrow().waiting.clone());
        let rank = |slot: &PgSlot| (slot.forced() == 0, slot.margin());
        waiting.sort_by_cached_key(|(_, route)| cx.pgs.get(&route.pg).map(rank));
        for (token, route) in waiting {
            if self.is_busy(cx) {
                break;
            }
            self.try_admit(cx, token, route);
            cx.run_tasks_soon();
        }
    }

    fn try_admit(&self, cx: &Context<'_>, token: Token, route: Route) {
        let Some(slot) = cx.pgs.get(&route.pg) else { return };
        let is_held = slot.held_by(route.to).is_some_and(|flags| {
            // One push is enough to find out when an OSD has space again.
            let awaits_space = slot.is_too_full(route.to)
                && self.0.borrow().running.values().any(|other| *other == route);
            cx.view.map.flags & flags != 0 || awaits_space || self.is_busy(cx)
        });
        if !is_held {
            let mut state = self.0.borrow_mut();
            state.waiting.remove(&token);
            state.running.insert(token, route);
            cx.tasks.answer(token, Answer::Done);
        }
    }

    /// Repairs and pushes to an OSD that is too full do not count, or they could stop all other
    /// PGs.
    fn is_busy(&self, cx: &Context<'_>) -> bool {
        let moves = |route: &&Route| {
            let counts = |slot: &PgSlot| !slot.is_repair(route.to) && !slot.is_too_full(route.to);
            cx.pgs.get(&route.pg).is_some_and(counts)
        };
        let state = self.0.borrow();
        state.running.values().filter(moves).nth(pushes_max(cx).saturating_sub(1)).is_some()
    }

    pub fn running(&self) -> usize {
        self.0.borrow().running.len()
    }

    pub fn waiting(&self) -> usize {
        self.0.borrow().waiting.len()
    }

    /// Whether pushes of this PG wait, and none runs.
    pub fn holds_back(&self, pg: PgId) -> bool {
        let state = self.0.borrow();
        let has_one = |routes: &BTreeMap<Token, Route>| routes.values().any(|route| route.pg == pg);
        !has_one(&state.running) && has_one(&state.waiting)
    }
}
