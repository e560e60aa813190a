//! Which images a pool has: `rbd_directory` leads from names to ids and back, `rbd_id.NAME` holds the
//! id of one image. `rbd_group_directory` is the same for groups.

use crate::call::{DONE, answer, stored};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::{Encode, Reader};

const NAME: &[u8] = b"name_";
const ID: &[u8] = b"id_";
const STATE: &str = "state";

mod state {
    pub const READY: u8 = 0;
    /// No image may be added, because the pool's namespace is about to go.
    pub const CLOSED: u8 = 1;
}

fn name_key(name: &[u8]) -> Vec<u8> {
    [NAME, name].concat()
}
fn id_key(id: &[u8]) -> Vec<u8> {
    [ID, id].concat()
}

/// Ids are parts of objects' names.
pub fn is_id(id: &[u8]) -> bool {
    !id.is_empty() && id.iter().all(u8::is_ascii_alphanumeric)
}

pub fn get_id(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let data = object.read(0, object.size()?)?;
    if data.is_empty() {
        return Err(errno::ENOENT.into());
    }
    answer(&stored::<Bytes>(&data)?)
}

pub fn set_id(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let size = object.size()?;
    let id: Bytes = input.get()?;
    if !is_id(&id) {
        return Err(errno::EINVAL.into());
    }
    if size != 0 {
        return Err(errno::EEXIST.into());
    }
    object.write(0, Encode::to_vec(&id).into())?;
    DONE
}

pub fn id_of_name(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Bytes>(name_key(input.blob()?))?)
}
pub fn name_of_id(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Bytes>(id_key(input.blob()?))?)
}

/// Output: names and ids, in order of name.
pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (name_key(input.blob()?), input.u64()?);
    let named = |(key, id): &(Bytes, Bytes)| Ok((key.slice(NAME.len()..), stored::<Bytes>(id)?));
    let images = object.pairs(&after, NAME, max)?;
    answer(&images.iter().map(named).collect::<Result<Vec<_>, Fail>>()?)
}

fn insert(object: &mut Call<'_>, name: &Bytes, id: &Bytes, is_new: bool) -> Answer {
    if name.is_empty() || !is_id(id) {
        return Err(errno::EINVAL.into());
    }
    if object.has(name_key(name))? {
        return Err(errno::EEXIST.into());
    }
    if is_new && object.has(id_key(id))? {
        return Err(errno::EBADF.into());
    }
    object.set(name_key(name), id)?;
    object.set(id_key(id), name)?;
    DONE
}

/// ESTALE where name and id do not belong together: another client has renamed the image.
fn delete(object: &mut Call<'_>, name: &Bytes, id: &Bytes) -> Answer {
    let stored_id: Bytes = object.get(name_key(name))?;
    let stored_name: Bytes = object.get(id_key(id))?;
    if stored_name != name || stored_id != id {
        return Err(errno::ESTALE.into());
    }
    object.remove_value(name_key(name))?;
    object.remove_value(id_key(id))?;
    DONE
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.create()?;
    let (name, id) = input.get()?;
    insert(object, &name, &id, true)
}
pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (name, id) = input.get()?;
    delete(object, &name, &id)
}
pub fn rename(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (before, (name, id)) = input.get()?;
    delete(object, &before, &id)?;
    insert(object, &name, &id, false)
}

pub fn assert_state(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let state = input.u8()?;
    if state == object.get::<u8>(STATE)? { DONE } else { Err(errno::ENOENT.into()) }
}

pub fn set_state(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let state = input.u8()?;
    match state {
        state::READY => {}
        state::CLOSED => {
            object.size()?;
            if !object.pairs(NAME, NAME, 1)?.is_empty() {
                return Err(errno::EBUSY.into());
            }
        }
        _ => return Err(errno::EINVAL.into()),
    }
    object.set(STATE, &state)?;
    DONE
}
