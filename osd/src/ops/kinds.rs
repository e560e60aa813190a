//! What an operation does to its object, as far as that is known before it runs.

use super::find_method;
use super::op::{Op, OpCode, watch_op};

/// Whether `op` removes something or changes nothing.
pub fn op_frees(op: &Op) -> bool {
    match op.code {
        OpCode::DELETE
        | OpCode::TRUNCATE
        | OpCode::ZERO
        | OpCode::OMAP_CLEAR
        | OpCode::OMAP_RM_KEYS
        | OpCode::OMAP_RM_KEY_RANGE => true,
        _ => op_is_unwatch(op) || !op_writes(op),
    }
}

pub fn op_is_unwatch(op: &Op) -> bool {
    op.code == OpCode::WATCH && op.args[16] == watch_op::UNWATCH
}

/// The longest input of a call that counts as small, in bytes.
const SMALL_INPUT: usize = 4 << 10;

/// Whether `op` takes next to no space. Removing an image needs more than operations that free space: its
/// header is watched, and records of it change.
pub fn op_is_small(op: &Op) -> bool {
    match op.code {
        OpCode::WATCH => true,
        OpCode::CALL => op.input.len() <= SMALL_INPUT,
        _ => op_frees(op),
    }
}

/// Whether `op` may change its object: for a call its method says so. That a watcher is still there
/// changes nothing.
pub fn op_writes(op: &Op) -> bool {
    match op.code {
        OpCode::CALL => find_method(op).is_ok_and(|(_, method)| method.writes),
        OpCode::WATCH => op.args[16] != watch_op::PING,
        code => code.is_write(),
    }
}
