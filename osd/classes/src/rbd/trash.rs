//! Images that were removed but can be had back: `rbd_trash` has a key for each, by id.

use super::directory::is_id;
use crate::call::{DONE, answer, stored};
use crate::record::Extended;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::Reader;

const PREFIX: &[u8] = b"id_";
/// The state that a client sets before it removes the data.
const REMOVING: u8 = 2;

type Removed = Extended<rbd_format::trash::Removed<Bytes>>;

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
    check_not_served(object, &id)?;
    object.set(key(&id), &removed)?;
    DONE
}

fn check_not_served(object: &Call<'_>, id: &[u8]) -> Result<(), Fail> {
    if object.has(rbd_format::trash::served_key(id))? { Err(errno::EBUSY.into()) } else { Ok(()) }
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
    // librbd calls this also when `add` has failed, and reports only this error.
    if state == REMOVING || !object.has(key(&id))? {
        check_not_served(object, &id)?;
    }

    let mut removed: Removed = object.get(key(&id))?;
    if removed.known.state == expected {
        removed.known.state = state;
        object.set(key(&id), &removed)?;
    } else if removed.known.state != state {
        return Err(errno::ESTALE.into());
    }
    DONE
}
