//! Where a chunk that has arrived belongs among those of its object. Sessions may repeat, delay or lose chunks.

use crate::context::transfers::transfer_of;

/// Release 0.6.0 sends and repeats only the low half of a number, in which transfers wrap around.
const LOW_HALF: u64 = u32::MAX as u64;

/// Whether an acknowledgement with the number `acked` is that of the chunk `sent`.
pub fn acknowledges(acked: u64, sent: u64) -> bool {
    acked == sent || acked == sent & LOW_HALF
}

fn is_of_later_transfer(seq: u64, than: u64) -> bool {
    let ahead = transfer_of(seq).wrapping_sub(transfer_of(than));
    if seq <= LOW_HALF { ahead as i16 > 0 } else { ahead as i64 > 0 }
}

/// How far the receiver has come with an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// No transfer of it is remembered.
    Unknown,
    /// The same, and it may be here in full, because a backfill target forgets complete objects.
    MaybeComplete,
    /// The chunks before `next` are submitted, and those before `durable` are durable.
    Receiving { next: u64, durable: u64 },
}

/// Which chunk of its object a chunk says that it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
    /// It may be the last too.
    First,
    Middle,
    Last,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    /// It begins a transfer or continues the current one.
    Store,
    /// It is durable here, and the acknowledgement was lost.
    Acknowledge,
    /// It is out of order, of an earlier transfer, or about to become durable.
    Ignore,
}

pub fn classify(position: Position, seq: u64, place: Place) -> Arrival {
    let (next, durable) = match (position, place) {
        (Position::Receiving { next, durable }, _) => (next, durable),
        (_, Place::First) => return Arrival::Store,
        (Position::MaybeComplete, Place::Last) => return Arrival::Acknowledge,
        _ => return Arrival::Ignore,
    };

    let is_durable = (transfer_of(seq) == transfer_of(next) && seq < durable)
        || (seq.wrapping_add(1) == next && durable == next);
    if seq == next || (place == Place::First && is_of_later_transfer(seq, next)) {
        Arrival::Store
    } else if is_durable {
        Arrival::Acknowledge
    } else {
        Arrival::Ignore
    }
}

#[cfg(test)]
mod tests {
    use super::Arrival::{Acknowledge, Ignore, Store};
    use super::Place::{First, Last, Middle};
    use super::Position::{MaybeComplete, Receiving, Unknown};
    use super::*;

    #[test]
    fn only_the_next_chunk_or_a_later_transfer_is_stored() {
        let seq = |transfer: u64, index: u64| transfer << 16 | index;
        let third = |transfer| Receiving { next: seq(transfer, 2), durable: seq(transfer, 1) };
        let table = [
            (Unknown, seq(5, 0), First, Store),
            (Unknown, seq(5, 1), Middle, Ignore),
            (Unknown, seq(5, 1), Last, Ignore),
            (MaybeComplete, seq(5, 0), First, Store),
            (MaybeComplete, seq(5, 1), Middle, Ignore),
            (MaybeComplete, seq(5, 1), Last, Acknowledge),
            (third(5), seq(5, 0), First, Acknowledge),
            (third(5), seq(5, 1), Middle, Ignore),
            (third(5), seq(5, 2), Middle, Store),
            (third(5), seq(5, 3), Last, Ignore),
            (third(5), seq(4, 0), First, Ignore),
            (third(5), seq(4, 2), Middle, Ignore),
            (third(5), seq(6, 0), First, Store),
            (third(5), seq(6, 1), Middle, Ignore),
            (third(0xffff), seq(1, 0), First, Store),
            (third(1), seq(0xffff, 0), First, Ignore),
            (Receiving { next: seq(6, 0), durable: seq(6, 0) }, seq(5, 0xffff), Last, Acknowledge),
            (Receiving { next: seq(6, 0), durable: seq(5, 0xffff) }, seq(5, 0xffff), Last, Ignore),
            (third(0x1_0005), seq(0x1_8006, 0), First, Store),
            (third(0x1_0005), seq(0x2_0005, 0), First, Store),
            (third(0x2_0005), seq(0x1_0005, 0), First, Ignore),
        ];
        for (position, seq, place, arrival) in table {
            assert_eq!(classify(position, seq, place), arrival, "{position:?} {seq:#x} {place:?}");
        }
    }
}
