//! Notes of users and settings of an image: keys and values that mean nothing to the cluster.

use crate::call::{DONE, answer};
use crate::{Answer, Call};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::Reader;

const PREFIX: &[u8] = b"metadata_";
/// Where the client names no limit.
const LISTED: u64 = 64;

fn key(name: &[u8]) -> Vec<u8> {
    [PREFIX, name].concat()
}

pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (key(input.blob()?), input.u64()?);
    let pairs = object.pairs(&after, PREFIX, if max == 0 { LISTED } else { max })?;
    let named = |(key, value): (Bytes, Bytes)| (key.slice(PREFIX.len()..), value);
    answer(&pairs.into_iter().map(named).collect::<Vec<_>>())
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&object.value(&key(input.blob()?))?)
}

pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let data: BTreeMap<Bytes, Bytes> = input.get()?;
    object
        .set_values(data.into_iter().map(|(name, value)| (key(&name).into(), value)).collect())?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    object.remove_value(key(input.blob()?))?;
    DONE
}
