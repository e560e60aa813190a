//! The requests of the workload, and what their answers say.

use super::Habits;
use crate::chance::Chance;
use crate::linear::{Action, Content, State};
use bytes::Bytes;
use messenger::messages::{Op, OpCode};
use objecter::{Completion, OpReply};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, Encode, Reader};
use types::errno::{ECANCELED, EIO, ENODATA, ENOENT, ENOSPC};
use types::{ObjectLocator, PoolId};

const XATTR: &[u8] = b"tag";
/// CMPXATTR: equal, compared as strings.
const EQUAL: u8 = 1;
const STRING: u8 = 1;
const BALLAST: u8 = 0xba;

/// `bytes` (at least 8, rounded down to whole words) of one tag. The tag decides how many quarters
/// of them look random, so that the data has every compressibility.
fn data(tag: u64, bytes: u64) -> Bytes {
    let random_quarters = (tag % 7).saturating_sub(2);
    let mut chance = Chance::new(tag);
    let word = |index: u64| {
        let noise = if index / 16 % 4 < random_quarters { chance.word() >> 32 } else { 0 };
        (noise << 32) | (tag ^ mask(noise))
    };
    (0..bytes / 8).map(word).flat_map(u64::to_le_bytes).collect()
}

/// The high half of a word is noise, and the low half its tag under this mask.
fn mask(noise: u64) -> u64 {
    noise.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
}

fn tag_of(word: u64) -> u64 {
    (word & u64::from(u32::MAX)) ^ mask(word >> 32)
}

/// Names the tag in xattr and omap.
fn mark(tag: u64, ops: &mut Vec<Op>) {
    let key = Bytes::copy_from_slice(&tag.to_be_bytes());
    ops.push(Op::set_xattr(XATTR, &tag.to_le_bytes()));
    ops.push(Op::omap_set_vals(&[(key.clone(), key)]));
}

/// Lengthens the omap value of a write by a sixteenth of its data, so that metadata fill the devices too.
pub(super) fn add_ballast(ops: &mut [Op]) {
    let bytes: usize = ops.iter().map(|op| op.input.len()).sum();
    let Some(mark) = ops.last_mut().filter(|op| op.code == OpCode::OMAP_SET_VALS) else { return };
    let mut pairs = Vec::<(Bytes, Bytes)>::from_slice(&mark.input).expect("it was encoded here");
    for (key, value) in &mut pairs {
        *value = [&key[..], &vec![BALLAST; bytes / 16]].concat().into();
    }
    *mark = Op::omap_set_vals(&pairs);
}

/// Replaces the object; `in_parts` by two writes, the end first.
pub(super) fn write(tag: u64, bytes: u64, in_parts: bool) -> Vec<Op> {
    let data = data(tag, bytes);
    // The others ask for an object that is there.
    // A member that was away gets the whole object after a clear, and only keys after the removal of a range.
    let all = (Bytes::new(), Bytes::from_static(&[0xff]));
    let by_range = Op { input: all.to_vec().into(), ..Op::new(OpCode::OMAP_RM_KEY_RANGE) };
    let mut ops =
        vec![Op::create(false), if tag.is_multiple_of(4) { Op::omap_clear() } else { by_range }];
    if in_parts {
        let cut = data.len() / 3;
        ops.push(Op::truncate(0));
        ops.push(Op::write(cut as u64, data.slice(cut..)));
        ops.push(Op::write(0, data.slice(..cut)));
    } else {
        ops.push(Op::write_full(data));
    }
    mark(tag, &mut ops);
    ops
}

pub(super) fn append(tag: u64, bytes: u64) -> Vec<Op> {
    let mut ops = vec![Op::append(data(tag, bytes))];
    mark(tag, &mut ops);
    ops
}

pub(super) fn swap(expected: u64, tag: u64, bytes: u64) -> Vec<Op> {
    let mut ops = vec![Op::cmp_xattr(XATTR, EQUAL, STRING, &expected.to_le_bytes())];
    ops.extend(write(tag, bytes, false));
    ops
}

pub(super) fn copy(pool: PoolId, source: &str) -> Vec<Op> {
    vec![Op::copy_from(source, &ObjectLocator::new(pool, ""), 0)]
}

pub(super) fn read() -> Vec<Op> {
    vec![Op::read(0, 0), Op::get_xattr(XATTR), Op::omap_get_vals(b"", b"", 1000)]
}

/// For want of space.
pub(super) fn is_refused(completion: &Completion) -> bool {
    matches!(completion, Completion::Op(reply) if reply.result == ENOSPC)
}

/// What `action` was, given its answer; `None` if it was refused.
pub(super) fn understand(
    action: Action,
    completion: &Completion,
    habits: &Habits,
) -> Result<Option<Action>, String> {
    let Completion::Op(reply) = completion else {
        return Err(format!("{action:?} was answered with {completion:?}"));
    };
    match (action, reply.result) {
        (Action::Read(_), ENOENT) => Ok(Some(Action::Read(None))),
        (Action::Read(_), 0..) => Ok(Some(Action::Read(content(reply)?))),
        (_, 0) => Ok(Some(action)),
        (Action::Remove, ENOENT) => Ok(Some(Action::Read(None))),
        (Action::Swap { expected, .. }, ECANCELED | ENOENT | ENODATA) => {
            Ok(Some(Action::Differs(expected)))
        }
        (_, EIO) if habits.forgets && !matches!(action, Action::Read(_)) => Ok(None),
        (Action::Write(_) | Action::Append(_) | Action::Swap { .. }, ENOSPC) if habits.full => {
            Ok(None)
        }
        (Action::Remove, ENOSPC) if habits.refusals => Ok(None),
        (action, result) => Err(format!("{action:?} was answered with {result}")),
    }
}

/// The tags that data, xattr and omap of one read agree on.
fn content(reply: &OpReply) -> Result<Content, String> {
    let data = reply.output(0).to_bytes();
    let xattr = reply.output(1).to_bytes();
    let omap = reply.output(2).to_bytes();
    let omap: BTreeMap<Bytes, Bytes> =
        BTreeMap::decode(&mut Reader::new(&omap)).map_err(|e| format!("omap: {e}"))?;
    let mut tags: Vec<u64> = Vec::new();
    for word in data.chunks(8) {
        let word = word.try_into().map_err(|_| format!("data of {} bytes", data.len()))?;
        let tag = tag_of(u64::from_le_bytes(word));
        if tags.last() != Some(&tag) {
            tags.push(tag);
        }
    }
    let wanted: BTreeSet<Bytes> =
        tags.iter().map(|tag| Bytes::copy_from_slice(&tag.to_be_bytes())).collect();
    let last = tags.last().copied().unwrap_or_default();
    let agree = xattr[..] == last.to_le_bytes()
        && wanted.len() == tags.len()
        && omap.keys().eq(wanted.iter())
        && omap.iter().all(|(k, v)| {
            v.strip_prefix(&k[..]).is_some_and(|rest| rest.iter().all(|b| *b == BALLAST))
        });
    if !agree {
        return Err(format!(
            "a read saw a part of a write: xattr {xattr:?}, omap {:?}, data {tags:?}",
            omap.keys()
        ));
    }
    Ok(tags
        .into_iter()
        .fold(None, |c: Content, tag| Some(c.map_or(State::new(tag), |c| c.and(tag)))))
}
