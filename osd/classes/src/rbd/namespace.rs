//! Namespaces of a pool that have images: `rbd_namespace` has an empty key for each.

use crate::call::{DONE, answer};
use crate::{Answer, Call, errno};
use types::Reader;

const PREFIX: &[u8] = b"name_";

fn key(name: &[u8]) -> Vec<u8> {
    [PREFIX, name].concat()
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let key = key(input.blob()?);
    if object.has(&key)? {
        return Err(errno::EEXIST.into());
    }
    object.set_value(&key, Vec::new())?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.take_value(key(input.blob()?))?;
    DONE
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (key(input.blob()?), input.u64()?);
    let names = object.pairs(&after, PREFIX, max)?.into_iter();
    answer(&names.map(|(key, _)| key.slice(PREFIX.len()..)).collect::<Vec<_>>())
}
