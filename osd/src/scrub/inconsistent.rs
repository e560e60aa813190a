//! The list of inconsistent objects that a scrub has found, as `rados list-inconsistent-obj` requests it with the
//! operation scrubls. The encodings are those of librados.

use super::{Finding, Findings, Shown};
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use crate::ops::{Op, OpOutcome, Piece, errno};
use bytes::Bytes;
use messenger::messages::peer::SeenObject;
use std::collections::BTreeMap;
use types::enc::{Decode, Encode, Reader, Result, versioned};
use types::{Epoch, HObject, ObjectLocator, OsdId, ReqId, SnapId};

/// The most objects in one reply.
const OBJECTS_MAX: u64 = 1024;

/// librados' bit for a copy without its object's info.
const INFO_MISSING: u64 = 1 << 14;

/// The arguments of the request (`scrub_ls_arg_t`).
struct Arguments {
    /// The interval of the first reply, or 0 in the first request.
    interval: u32,
    snapshots: bool,
    /// Name, namespace and snapshot of the last object in the previous reply.
    after: (String, String, SnapId),
    most: u64,
}

impl Decode for Arguments {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (_, mut r) = r.versioned("scrub_ls_arg_t", 1)?;
        Ok(Self {
            interval: r.u32()?,
            snapshots: r.u32()? != 0,
            after: (r.get()?, r.get()?, r.get()?),
            most: r.u64()?,
        })
    }
}

/// Executes scrubls. `findings` is `None` if this PG has not been scrubbed since the interval began.
pub fn execute(op: &Op, findings: Option<&Findings>, since: Epoch, primary: OsdId) -> OpOutcome {
    let Ok(arguments) = Arguments::from_slice(&op.input) else {
        return OpOutcome { rval: errno::EINVAL, output: Vec::new() };
    };
    let is_other = arguments.interval != 0 && arguments.interval != since.0;
    let rval = match findings {
        _ if is_other => errno::EAGAIN,
        None => errno::ENOENT,
        Some(_) => 0,
    };
    let mut found = Vec::new();
    if let Some(findings) = findings.filter(|_| rval == 0 && !arguments.snapshots) {
        let (name, nspace, snap) = &arguments.after;
        let mut behind = name.is_empty();
        for (object, finding) in findings.iter() {
            if found.len() as u64 == arguments.most.min(OBJECTS_MAX) {
                break;
            }
            if behind {
                found.push(Bytes::from(inconsistent(object, finding, primary)));
            }
            behind |= (&object.name, &object.nspace, &object.snap) == (name, nspace, snap);
        }
    }
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        since.0.encode(out);
        found.encode(out);
    });
    OpOutcome { rval, output: vec![Piece::Bytes(out.into())] }
}

/// `inconsistent_obj_t`.
fn inconsistent(object: &HObject, finding: &Finding, primary: OsdId) -> Vec<u8> {
    let info = |seen: &SeenObject| ObjectInfo::from_slice(&seen.info).ok();
    let right = finding.right.first().and_then(|osd| finding.shown.get(osd)?.seen.as_ref());
    let version = right.and_then(info).map_or(0, |info| info.user_version);
    let mut union = 0;
    let mut out = Vec::new();
    versioned(&mut out, 2, 2, |out| {
        finding.errors.encode(out);
        versioned(out, 1, 1, |out| {
            object.name.encode(out);
            object.nspace.encode(out);
            object.key.encode(out);
            object.snap.encode(out);
        });
        version.encode(out);
        (finding.shown.len() as u32).encode(out);
        for (osd, shown) in &finding.shown {
            versioned(out, 1, 1, |out| {
                (osd.0 as i32).encode(out);
                (-1_i8).encode(out);
            });
            let selected = finding.right.first() == Some(osd);
            union |= copy(object, shown, selected, *osd == primary, out);
        }
        union.encode(out);
    });
    out
}

/// `shard_info_t`. Returns its errors.
fn copy(object: &HObject, shown: &Shown, selected: bool, primary: bool, out: &mut Vec<u8>) -> u64 {
    let info = shown.seen.as_ref().and_then(|seen| ObjectInfo::from_slice(&seen.info).ok());
    let lost = shown.seen.is_some() && info.is_none();
    let errors = shown.errors | if lost { INFO_MISSING } else { 0 };
    versioned(out, 3, 3, |out| {
        errors.encode(out);
        primary.encode(out);
        let Some(seen) = &shown.seen else { return };
        let mut xattrs: BTreeMap<String, Bytes> = BTreeMap::new();
        if let Some(info) = &info {
            let name = String::from_utf8_lossy(INFO_XATTR).into_owned();
            xattrs.insert(name, object_info(object, info).into());
        }
        xattrs.encode(out);
        seen.size.encode(out);
        // These are of the first part in which replicas differ, because an object has no overall checksum.
        for sum in [seen.omap.crc, seen.data.crc] {
            (!seen.unreadable).encode(out);
            sum.encode(out);
        }
        (selected && info.is_some()).encode(out);
    });
    errors
}

/// Ceph's `object_info_t`.
fn object_info(object: &HObject, info: &ObjectInfo) -> Vec<u8> {
    const DIRTY: u32 = 1 << 2;
    const OMAP: u32 = 1 << 3;
    let flags = if info.dirty { DIRTY } else { 0 } | if info.has_omap { OMAP } else { 0 };
    let mut out = Vec::new();
    versioned(&mut out, 17, 8, |out| {
        object.encode(out);
        let locator = ObjectLocator::new(object.pool, &object.nspace);
        let locator = ObjectLocator { key: object.key.clone(), ..locator };
        locator.encode(out);
        0_u32.encode(out);
        info.version.encode(out);
        info.prior_version.encode(out);
        info.last_reqid.encode(out);
        info.size.encode(out);
        info.mtime.encode(out);
        ReqId::default().encode(out);
        (info.truncate_seq as u64).encode(out);
        info.truncate_size.encode(out);
        // Not lost; no watchers in the old form.
        false.encode(out);
        0_u32.encode(out);
        types::EVersion { epoch: 0, version: info.user_version }.encode(out);
        // Neither a tmap nor watchers.
        false.encode(out);
        0_u32.encode(out);
        flags.encode(out);
        info.local_mtime.encode(out);
        // No checksums of data and omap.
        [!0_u32; 2].iter().for_each(|sum| sum.encode(out));
        info.expected_object_size.encode(out);
        info.expected_write_size.encode(out);
        info.alloc_hint_flags.encode(out);
    });
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::op::OpCode;

    #[test]
    fn a_listing_ends_after_a_head_whose_clone_is_inconsistent_too() {
        let mut findings = Findings::default();
        for snap in [SnapId(4), SnapId::HEAD] {
            let object = HObject { snap, ..HObject::head(types::PoolId(1), "", "", "x") };
            findings.add(object, Finding { errors: 0, shown: BTreeMap::new(), right: Vec::new() });
        }
        let mut input = Vec::new();
        let after = ((String::from("x"), String::new()), SnapId::HEAD);
        versioned(&mut input, 1, 1, |out| ((0u32, 0u32), (after, 1u64)).encode(out));
        let op = Op { input: input.into(), ..Op::new(OpCode::SCRUBLS) };
        let list = |findings: &Findings| execute(&op, Some(findings), Epoch(1), OsdId(0));
        assert_eq!(list(&findings).rval, 0);
        assert_eq!(list(&findings), list(&Findings::default()));
    }
}
