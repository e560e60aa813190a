//! `version`: a number and a tag by which clients see whether an object is the one that they know.

use crate::call::{found, stored};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use types::enc::{Newer, versioned};
use types::{Decode, Encode, Reader};

pub const CLASS: Class = Class {
    name: "version",
    methods: &[
        changes("set", set),
        changes("inc", increment),
        changes("inc_conds", increment),
        reads("read", read),
        reads("check_conds", check),
    ],
};

const ATTRIBUTE: &str = "ceph.objclass.version";

/// `obj_version`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Version {
    number: u64,
    tag: String,
    newer: Newer,
}

/// `obj_version_cond`: what the version is to be, and by which comparison.
#[derive(Debug, Decode)]
#[versioned(1, 1, "obj_version_cond")]
struct Condition(Version, u32);

impl Condition {
    fn holds(&self, version: &Version) -> bool {
        let Self(wanted, comparison) = self;
        match comparison {
            1 => version == wanted,
            2 => version.number > wanted.number,
            3 => version.number >= wanted.number,
            4 => version.number < wanted.number,
            5 => version.number <= wanted.number,
            6 => version.tag == wanted.tag,
            7 => version.tag != wanted.tag,
            _ => true,
        }
    }
}

fn current(object: &Call<'_>) -> Result<Option<Version>, Fail> {
    found(object.xattr(ATTRIBUTE))?.map(|bytes| stored(&bytes)).transpose()
}

/// Arguments of `inc_conds` and `check_conds`; ECANCELED unless all conditions hold.
fn check_conditions(input: &mut Reader<'_>, version: &Version) -> Result<(), Fail> {
    let (_, mut r) = input.versioned("cls_version_inc_op", 1)?;
    let (_, conditions): (Version, Vec<Condition>) = (r.get()?, r.get()?);
    let hold = conditions.iter().all(|condition| condition.holds(version));
    if hold { Ok(()) } else { Err(errno::ECANCELED.into()) }
}

fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_version_set_op", 1)?;
    let version: Version = r.get()?;
    object.set_xattr(ATTRIBUTE, version.to_vec())?;
    Ok(Vec::new())
}

/// An object without a version gets one first, with a tag that no other has.
fn increment(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let known = current(object)?;
    let mut version = known.unwrap_or_else(|| Version {
        number: 1,
        tag: object.unique_tag(),
        ..Version::default()
    });
    check_conditions(input, &version)?;
    version.number += 1;
    object.set_xattr(ATTRIBUTE, version.to_vec())?;
    Ok(Vec::new())
}

fn read(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let version = current(object)?.unwrap_or_default();
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| version.encode(out));
    Ok(out)
}

fn check(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    check_conditions(input, &current(object)?.unwrap_or_default())?;
    Ok(Vec::new())
}
