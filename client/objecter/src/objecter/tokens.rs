//! The tokens of fenced writes. docs/design/0019-nvmeof.md
//!
//! A write gets the newest token of its PG when it is submitted, and keeps it through all resends. A newer one would hide
//! the writes that have overtaken it.

use messenger::messages::fence::{Fence, Token};
use messenger::messages::{Op, OpCode, OsdOpReplyRef};
use std::time::Duration;
use types::{FixedMap, Instant, PgId};

/// An older token is not used, because the OSD's clock may have drifted from ours since: up to 0.3 s at 1,000 ppm.
const AGE_MAX: Duration = Duration::from_secs(300);

/// The newest token of each PG, and when it arrived.
#[derive(Debug, Default)]
pub(super) struct Tokens(FixedMap<PgId, (Token, Instant)>);

impl Tokens {
    #[inline]
    pub fn learn(&mut self, now: Instant, reply: &OsdOpReplyRef<'_>) {
        let Some(Fence { token, .. }) = Fence::of(reply.ops().next().as_slice()) else { return };
        let known = self.0.entry(reply.pg).or_default();
        if token > known.0 {
            *known = (token, now);
        }
    }

    /// Completes the fence of `ops`, if they have one. `pg` is their PG, if that is known.
    #[inline]
    pub fn attach(&self, now: Instant, pg: Option<PgId>, ops: &mut [Op]) {
        let Some(Fence { valid_for, .. }) = Fence::of(ops) else { return };
        let known = pg.and_then(|pg| self.0.get(&pg));
        match known.map(|(token, arrived)| (*token, now.since(*arrived))) {
            // The token was issued before it arrived, so the write expires no later than its caller has asked.
            Some((token, age)) if age < AGE_MAX => {
                ops[0] = Fence { token, valid_for: valid_for.saturating_add(age) }.to_op();
            }
            // The write will be refused, and only fetches a token. Its data need not travel.
            _ => {
                ops[0] = Fence::default().to_op();
                let writes = ops.iter_mut().filter(|op| op.code == OpCode::WRITE);
                writes.for_each(|op| op.input.clear());
            }
        }
    }
}
