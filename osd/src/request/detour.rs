//! [`Detour`]: the rare conditions that keep a request from being executed now.
//!
//! Each function here only looks, and names the first condition that holds. An ordinary request
//! meets none. `Requests::take_detour` acts on the answer.

use super::{has_lease, is_readable_beside_unfound};
use crate::client_op::ClientOp;
use crate::context::PgContext;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detour {
    /// This OSD is not the primary.
    Replica,
    /// The PG is not active.
    AwaitPg,
    /// A repair has left this copy of the object torn.
    Pull,
    AwaitLease,
    AwaitStore,
    /// The write has been refused with this result, and only has that logged.
    LogFailure(i32),
    Trim,
}

impl Detour {
    /// What this OSD's copy of the PG and of the object requires of any request.
    #[inline]
    pub fn of_copy(cx: &PgContext<'_>, op: &ClientOp) -> Option<Self> {
        if !cx.pg.is_primary() {
            Some(Self::Replica)
        } else if !cx.pg.is_active() && !is_readable_beside_unfound(cx, op) {
            Some(Self::AwaitPg)
        } else if is_replaced(cx, op) {
            Some(Self::Pull)
        } else if !op.is_write() && !has_lease(cx) {
            Some(Self::AwaitLease)
        } else {
            None
        }
    }

    /// The same for a write that has not been executed before.
    #[inline]
    pub fn of_write(cx: &PgContext<'_>, op: &ClientOp) -> Option<Self> {
        let needs_space = op.failure.is_none() && !op.only_frees();
        // Delayed transactions are not in the store yet, so an operation would not see them.
        if (needs_space && !cx.store.accepting()) || !cx.store.is_current() {
            Some(Self::AwaitStore)
        } else if let Some(result) = op.failure {
            Some(Self::LogFailure(result))
        } else {
            op.trims.is_some().then_some(Self::Trim)
        }
    }

    /// The same once the request's snapshot is resolved, because it may name a clone now.
    #[inline]
    pub fn of_clone(cx: &PgContext<'_>, op: &ClientOp) -> Option<Self> {
        is_replaced(cx, op).then_some(Self::Pull)
    }
}

fn is_replaced(cx: &PgContext<'_>, op: &ClientOp) -> bool {
    cx.pg.replaced().contains(&op.request.object) && op.failure.is_none()
}
