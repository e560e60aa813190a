//! The data that a request's operations will examine. It is read together, because the request
//! runs again after each read.

use super::op::OpCode;
use super::{DataRange, Limits, NeedData, ObjectReader, OpRequest};

/// Adds to `need` what other operations lack of an object of `size` bytes, up to the size of the
/// largest reply. Ranges that overlap or touch become one.
pub(super) fn widen(
    need: NeedData,
    request: &OpRequest,
    (object, size): (&dyn ObjectReader, u64),
    limits: &Limits,
) -> NeedData {
    let examined = request.ops.iter().filter_map(|op| {
        let (offset, length) = (op.extent().offset, op.extent().length);
        let len = match op.code {
            OpCode::CMPEXT => length.min(op.input.len() as u64),
            OpCode::CHECKSUM => length,
            // A write returns such data from before its changes.
            OpCode::READ | OpCode::SYNC_READ
                if request.is_write() && length <= limits.returned_bytes_max =>
            {
                length
            }
            _ => return None,
        };
        Some(DataRange { offset, len: len.min(size.saturating_sub(offset)) })
    });

    let mut room = limits.read_bytes_max;
    let fits = |range: &DataRange| room.checked_sub(range.len).map(|left| room = left).is_some();
    let lacking =
        merged(examined.collect()).into_iter().filter(|range| object.data(*range).is_err());
    NeedData { ranges: merged(lacking.filter(fits).chain(need.ranges).collect()) }
}

fn merged(mut ranges: Vec<DataRange>) -> Vec<DataRange> {
    ranges.retain(|range| range.len > 0);
    ranges.sort_unstable();
    ranges.dedup_by(|next, last| {
        let touches = next.offset <= last.offset + last.len;
        if touches {
            last.len = last.len.max(next.offset + next.len - last.offset);
        }
        touches
    });
    ranges
}
