//! `cmpomap`: compares omap values, and sets or removes the keys whose comparison holds.
//!
//! A gateway that replicates another zone records each bucket shard that has failed to sync, with a time that may only
//! grow. It removes the record after a retry, unless a later failure has replaced it.

use crate::call::{DONE, found};
use crate::{Answer, Call, Class, Fail, Pairs, changes, errno, reads};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::Reader;

pub const CLASS: Class = Class {
    name: "cmpomap",
    methods: &[
        reads("cmp_vals", compare_values),
        changes("cmp_set_vals", compare_and_set),
        changes("cmp_rm_keys", compare_and_remove),
    ],
};

const MODE_STRING: u8 = 1;
const MODE_U64: u8 = 2;

/// How a given value, on the left, is compared with a stored one.
struct Comparison {
    mode: u8,
    operator: u8,
}

impl Comparison {
    /// Returns `None` if the stored value is not a number although the mode needs one. An empty value counts as 0.
    fn holds(&self, given: &[u8], stored: &[u8]) -> Result<Option<bool>, Fail> {
        let order = match self.mode {
            MODE_STRING => given.cmp(stored),
            MODE_U64 => {
                let given = Reader::new(given).u64()?;
                match Reader::new(stored).u64() {
                    Ok(stored) => given.cmp(&stored),
                    Err(_) if stored.is_empty() => given.cmp(&0),
                    Err(_) => return Ok(None),
                }
            }
            _ => return Err(errno::EINVAL.into()),
        };
        Ok(Some(match self.operator {
            1 => order.is_eq(),
            2 => order.is_ne(),
            3 => order.is_gt(),
            4 => order.is_ge(),
            5 => order.is_lt(),
            6 => order.is_le(),
            _ => return Err(errno::EINVAL.into()),
        }))
    }
}

/// The fields that all three requests begin with, and a reader of the rest.
fn request<'a>(
    input: &mut Reader<'a>,
) -> Result<(Comparison, BTreeMap<Bytes, Bytes>, Reader<'a>), Fail> {
    let (_, mut r) = input.versioned("cmpomap request", 1)?;
    Ok((Comparison { mode: r.u8()?, operator: r.u8()? }, r.get()?, r))
}

/// Fails with ECANCELED unless every comparison holds. A missing key has the default value, or fails without one.
fn compare_values(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (comparison, values, mut rest) = request(input)?;
    let default: Option<Bytes> = rest.get()?;
    for (key, given) in values {
        let stored = found(object.value(&key))?.or(default.clone()).ok_or(errno::ECANCELED)?;
        if !comparison.holds(&given, &stored)?.ok_or(errno::EIO)? {
            return Err(errno::ECANCELED.into());
        }
    }
    DONE
}

/// The given pairs whose comparison holds. A missing key has the `default` value, or is skipped without one.
fn matching(
    object: &Call<'_>,
    comparison: &Comparison,
    values: BTreeMap<Bytes, Bytes>,
    default: Option<Bytes>,
) -> Result<Pairs, Fail> {
    let mut pairs = Pairs::new();
    for (key, given) in values {
        if let Some(stored) = found(object.value(&key))?.or(default.clone())
            && comparison.holds(&given, &stored)? == Some(true)
        {
            pairs.push((key, given));
        }
    }
    Ok(pairs)
}

fn compare_and_set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (comparison, values, mut rest) = request(input)?;
    let pairs = matching(object, &comparison, values, rest.get()?)?;
    if !pairs.is_empty() {
        object.set_values(pairs)?;
    }
    DONE
}

fn compare_and_remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (comparison, values, _) = request(input)?;
    let pairs = matching(object, &comparison, values, None)?;
    if !pairs.is_empty() {
        object.remove_values(pairs.into_iter().map(|(key, _)| key).collect())?;
    }
    DONE
}
