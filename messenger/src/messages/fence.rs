//! The operation `fence`, which keeps a delayed write from overwriting newer data. It is not Ceph's.
//! docs/design/0019-nvmeof.md, docs/formats.md#fenced-writes

use super::op::{Op, OpCode};
use std::time::Duration;
use types::enc::fixed;
use types::{Epoch, Instant};

/// The result of a write that its fence has refused. It has changed nothing.
pub const REFUSED: i32 = types::errno::ESTALE;

/// A moment in the history of a PG, issued by its primary. Later tokens of a PG compare greater, and no primary accepts
/// the default one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Token {
    /// The epoch in which the primary began to record the PG's writes.
    pub epoch: Epoch,
    /// The PG.
    pub seed: u32,
    /// The primary's monotonic clock.
    pub time: Instant,
}

/// The arguments of the operation. In a reply, `token` is the current one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Fence {
    /// The write is refused if it overlaps one that followed this moment.
    pub token: Token,
    /// The write is refused this long after the token's time.
    pub valid_for: Duration,
}

impl Fence {
    /// The fence of a request or a reply, which is its first operation.
    #[inline]
    pub fn of(ops: &[Op]) -> Option<Self> {
        let args = &ops.first().filter(|op| op.code == OpCode::FENCE)?.args;
        let u32_at = |at: usize| u32::from_le_bytes(args[at..at + 4].try_into().expect("4 bytes"));
        let u64_at = |at: usize| u64::from_le_bytes(args[at..at + 8].try_into().expect("8 bytes"));
        let token = Token { epoch: Epoch(u32_at(0)), seed: u32_at(4), time: Instant(u64_at(8)) };
        Some(Self { token, valid_for: Duration::from_nanos(u64_at(16)) })
    }

    #[inline]
    pub fn to_op(self) -> Op {
        let nanos = u64::try_from(self.valid_for.as_nanos()).unwrap_or(u64::MAX);
        let args = fixed::<28>(|f| {
            f.put(self.token.epoch.0.to_le_bytes());
            f.put(self.token.seed.to_le_bytes());
            f.put(self.token.time.0.to_le_bytes());
            f.put(nanos.to_le_bytes());
            f.put([0; 4]);
        });
        Op { args, ..Op::new(OpCode::FENCE) }
    }
}

impl Op {
    /// The first operation of a fenced write, which may run for `valid_for` from its submission. The objecter adds the token.
    pub fn fence(valid_for: Duration) -> Self {
        Fence { token: Token::default(), valid_for }.to_op()
    }
}
