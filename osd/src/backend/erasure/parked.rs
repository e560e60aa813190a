//! Writes that wait until their PG's back end takes them: for folds, or for the PG's first survey.
//!
//! Each has its object's lock, so that later requests keep their order. It is executed again when
//! it is resumed, so a fold may change the object meanwhile.

use super::policy;
use super::primary::Primary;
use crate::client_op::{ClientOp, Locked, Origin};
use crate::context::{Context, Next, PgContext};
use std::collections::BTreeMap;
use std::rc::Rc;
use types::PgId;

#[derive(Default)]
pub struct Parked(BTreeMap<PgId, Queue>);

struct Queue {
    primary: Rc<Primary>,
    ops: Vec<Locked>,
}

impl Parked {
    pub fn add(&mut self, cx: &mut PgContext<'_>, primary: &Rc<Primary>, op: Box<ClientOp>) {
        let lock = cx.lock(op.hash);
        primary.parked.borrow_mut().insert(op.hash);
        let new = || Queue { primary: primary.clone(), ops: Vec::new() };
        self.0.entry(op.pg).or_insert_with(new).ops.push(Locked { op, lock });
    }

    /// Runs the writes that need not wait any longer, in the order of their arrival.
    pub fn resume(&mut self, cx: &mut Context<'_>) {
        let is_ready = |_: &PgId, Queue { primary, .. }: &mut Queue| {
            primary.is_writable() && !policy::is_behind(primary)
        };
        for (_, Queue { primary, ops }) in self.0.extract_if(.., is_ready) {
            primary.parked.borrow_mut().clear();
            ops.into_iter().for_each(|Locked { op, lock }| cx.pass_on(op, Next::Run(lock)));
        }
    }

    pub fn end_interval(&mut self, pg: PgId, origins: &mut Vec<Origin>) {
        origins.extend(
            self.0.remove(&pg).into_iter().flat_map(|queue| queue.ops).map(|write| write.op.origin),
        );
    }

    pub fn ops(&self) -> impl Iterator<Item = &Box<ClientOp>> {
        self.0.values().flat_map(|queue| &queue.ops).map(|write| &write.op)
    }
}
