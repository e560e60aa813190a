//! Which of several copies of an object are wrong.

use crate::findings::{Finding, Shown, object_error, shard_error};
use messenger::messages::peer::{Seen, SeenObject};
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;
use types::{Encode, HObject, OsdId};

/// How two copies differ: bits of [`object_error`] and of [`shard_error`].
fn difference(right: &SeenObject, other: &SeenObject) -> (u64, u64) {
    let parts = [
        (right.info != other.info, object_error::INFO, shard_error::INFO),
        (right.size != other.size, object_error::SIZE, shard_error::SIZE),
        (right.xattrs != other.xattrs, object_error::XATTRS, shard_error::INFO),
        (right.omap != other.omap, object_error::OMAP, shard_error::OMAP),
        (right.data != other.data, object_error::DATA, shard_error::DATA),
    ];
    let differ = parts.iter().filter(|(differs, _, _)| *differs);
    differ.fold((0, 0), |(object, shard), (_, o, s)| (object | o, shard | s))
}

/// The result of comparing the replies to one request.
#[derive(Default)]
pub struct Comparison {
    pub findings: Vec<(HObject, Finding)>,
    /// The fingerprints of the other objects.
    pub agreed: Vec<u64>,
}

/// Identifies an object together with all that a scan has hashed of it.
pub fn fingerprint(seen: &SeenObject) -> Option<u64> {
    let mut bytes = seen.object.to_vec();
    (seen.xattrs.hash?, (seen.omap.hash?, seen.data.hash?)).encode(&mut bytes);
    bytes.extend(&seen.info);
    (!seen.unreadable).then(|| XxHash3_64::oneshot(&bytes))
}

pub fn compare_replies(replies: BTreeMap<OsdId, Seen>) -> Comparison {
    let osds: Vec<OsdId> = replies.keys().copied().collect();
    let mut objects: BTreeMap<HObject, BTreeMap<OsdId, Option<SeenObject>>> = BTreeMap::new();
    for (osd, seen) in replies {
        for object in seen.objects {
            let none = || osds.iter().map(|osd| (*osd, None)).collect();
            let copies = objects.entry(object.object.clone()).or_insert_with(none);
            copies.insert(osd, Some(object));
        }
    }

    let mut comparison = Comparison::default();
    for (object, mut copies) in objects {
        // Beside a replica of 0.6.0 only the CRCs can be compared.
        if copies.values().flatten().any(|copy| copy.data.hash.is_none()) {
            let digests = copies.values_mut().flatten().flat_map(SeenObject::digests_mut);
            digests.for_each(|digest| digest.hash = None);
        }
        match compare(&copies) {
            Some(finding) => comparison.findings.push((object, finding)),
            None => {
                comparison.agreed.extend(copies.values().flatten().next().and_then(fingerprint))
            }
        }
    }
    comparison
}

/// Compares what each member has of one object, all of the same version of the PG. `None` if that is the same
/// everywhere. Copies that more members have than any other are right; of those that cannot be read, nothing is
/// known. That an object is absent is never right: a repair removes no last copy.
fn compare(copies: &BTreeMap<OsdId, Option<SeenObject>>) -> Option<Finding> {
    let is_readable = |copy: &Option<SeenObject>| copy.as_ref().is_none_or(|c| !c.unreadable);
    let mut all = copies.values();
    let first = all.next()?;
    if is_readable(first) && all.all(|copy| copy == first) {
        return None;
    }
    let readable = || copies.iter().filter(|(_, copy)| is_readable(copy));
    let same = |copy: &Option<SeenObject>| -> Vec<OsdId> {
        let same = readable().filter(|(_, other)| *other == copy);
        same.map(|(osd, _)| *osd).collect()
    };
    let mut right = Vec::new();
    let mut is_clear = false;
    for group in readable().map(|(_, copy)| same(copy)) {
        if group.len() > right.len() {
            (right, is_clear) = (group, true);
        } else if group.len() == right.len() && group != right {
            is_clear = false;
        }
    }
    let is_there = |osd: &OsdId| copies.get(osd).is_some_and(Option::is_some);
    if !is_clear || !right.iter().all(is_there) {
        right.clear();
    }
    let of = |osd: &OsdId| copies.get(osd).and_then(Option::as_ref);
    let reference = right.first().map_or_else(|| copies.values().flatten().next(), of);
    let mut errors = 0;
    let shown = copies.iter().map(|(osd, copy)| {
        let mut wrong = match (copy, reference) {
            (None, None) => 0,
            (None, Some(_)) => shard_error::MISSING,
            (Some(copy), _) if copy.unreadable => shard_error::READ,
            // There should be none.
            (Some(_), None) => shard_error::INFO,
            (Some(copy), Some(reference)) => {
                let (object, shard) = difference(reference, copy);
                errors |= object;
                shard
            }
        };
        if right.is_empty() {
            wrong &= shard_error::MISSING | shard_error::READ;
        }
        (*osd, Shown { errors: wrong, seen: copy.clone() })
    });
    let shown = shown.collect();
    Some(Finding { errors, shown, right })
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use messenger::messages::peer::Digest;
    use types::PoolId;

    fn seen(data: u64) -> Option<SeenObject> {
        let digest = |hash| Digest { crc: 0, hash: Some(hash) };
        Some(SeenObject {
            object: HObject::head(PoolId(1), "", "", "o"),
            info: Bytes::from_static(b"info"),
            size: 5,
            xattrs: digest(1),
            omap: digest(2),
            data: digest(data),
            unreadable: false,
        })
    }
    fn rotten() -> Option<SeenObject> {
        seen(0).map(|seen| SeenObject { unreadable: true, ..seen })
    }
    fn of(copies: &[Option<SeenObject>]) -> Option<Finding> {
        compare(&(0..).map(OsdId).zip(copies.iter().cloned()).collect())
    }
    fn errors(finding: &Finding) -> Vec<u64> {
        finding.shown.values().map(|shown| shown.errors).collect()
    }

    #[test]
    fn equal_copies_are_no_finding() {
        assert_eq!(of(&[seen(1), seen(1), seen(1)]), None);
        assert_eq!(of(&[None, None]), None);
        assert_eq!(of(&[seen(1)]), None);
    }

    #[test]
    fn the_majority_is_right() {
        let finding = of(&[seen(1), seen(2), seen(1)]).unwrap();
        assert_eq!(finding.right, [OsdId(0), OsdId(2)]);
        assert_eq!(errors(&finding), [0, shard_error::DATA, 0]);
        assert_eq!((finding.errors, finding.errors()), (object_error::DATA, (1, 1)));
        assert_eq!(finding.to_string(), "osd.1 has other data");
        let finding = of(&[None, seen(1), seen(1)]).unwrap();
        assert_eq!(errors(&finding), [shard_error::MISSING, 0, 0]);
        assert_eq!(finding.errors(), (1, 0));
    }

    #[test]
    fn without_a_majority_nothing_is_right() {
        for copies in [vec![seen(1), seen(2)], vec![seen(1), seen(2), seen(3)], vec![None, seen(1)]]
        {
            let finding = of(&copies).unwrap();
            assert!(finding.right.is_empty() && finding.errors().0 > 0, "{finding:?}");
        }
        for copies in
            [vec![None, None, seen(1)], vec![None, rotten()], vec![None, rotten(), rotten()]]
        {
            let finding = of(&copies).unwrap();
            assert!(finding.right.is_empty(), "the last copies stay: {finding:?}");
        }
        let finding = of(&[seen(1), seen(2), rotten()]).unwrap();
        assert!(finding.right.is_empty());
        assert_eq!(errors(&finding), [0, 0, shard_error::READ]);
    }

    #[test]
    fn a_copy_that_cannot_be_read_says_nothing_of_the_others() {
        let finding = of(&[rotten(), seen(1)]).unwrap();
        assert_eq!(
            (&finding.right[..], errors(&finding)),
            (&[OsdId(1)][..], vec![shard_error::READ, 0])
        );
        let finding = of(&[rotten(), rotten()]).unwrap();
        assert!(finding.right.is_empty() && finding.errors() == (2, 2));
        let finding = of(&[rotten()]).unwrap();
        assert_eq!(finding.errors(), (1, 1));
    }

    #[test]
    fn a_copy_is_right_if_all_parts_are() {
        let mut first = of(&[seen(1), seen(2), seen(1)]).unwrap();
        first.merge(of(&[seen(2), seen(1), seen(1)]).unwrap());
        assert_eq!(first.right, [OsdId(2)]);
        assert_eq!(errors(&first), [shard_error::DATA, shard_error::DATA, 0]);
    }
}
