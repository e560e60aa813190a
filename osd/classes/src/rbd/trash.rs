//! Images that were removed but can be had back: `rbd_trash` has a key for each, by id.

use super::directory::is_id;
use crate::call::{DONE, answer, stored};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::enc::{self, versioned};
use types::{Decode, Encode, Reader, UTime};

const PREFIX: &[u8] = b"id_";

/// `TrashImageSpec`.
struct Removed {
    /// Who removed it: a user, mirroring, a migration ..
    source: u8,
    name: Bytes,
    at: UTime,
    /// Until then it is kept.
    until: UTime,
    /// 0, or what a client is doing with it.
    state: u8,
}

impl Encode for Removed {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 1, |out| {
            self.source.encode(out);
            self.name.encode(out);
            self.at.encode(out);
            self.until.encode(out);
            self.state.encode(out);
        });
    }
}
impl Decode for Removed {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (version, mut r) = r.versioned("TrashImageSpec", 2)?;
        let (source, name, at, until) = (r.u8()?, r.get()?, r.get()?, r.get()?);
        Ok(Self { source, name, at, until, state: if version < 2 { 0 } else { r.u8()? } })
    }
}

fn key(id: &[u8]) -> Vec<u8> {
    [PREFIX, id].concat()
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.create()?;
    let (id, removed): (Bytes, Removed) = input.get()?;
    if !is_id(&id) {
        return Err(errno::EINVAL.into());
    }
    if object.has(key(&id))? {
        return Err(errno::EEXIST.into());
    }
    object.set(key(&id), &removed)?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.take_value(key(input.blob()?))?;
    DONE
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    Ok(object.value(&key(input.blob()?))?.into())
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (key(input.blob()?), input.u64()?);
    let by_id = |(key, value): &(Bytes, Bytes)| Ok((key.slice(PREFIX.len()..), stored(value)?));
    let images = object.pairs(&after, PREFIX, max)?;
    answer(&images.iter().map(by_id).collect::<Result<Vec<(Bytes, Removed)>, Fail>>()?)
}

/// Input: id, the new state, and the one that it must have. ESTALE: another client was faster.
pub fn set_state(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, state, expected): (Bytes, u8, u8) = (input.get()?, input.u8()?, input.u8()?);
    let removed: Removed = object.get(key(&id))?;
    if removed.state == expected {
        object.set(key(&id), &Removed { state, ..removed })?;
    } else if removed.state != state {
        return Err(errno::ESTALE.into());
    }
    DONE
}
