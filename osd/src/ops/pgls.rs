//! PG listing: pgnls (and the older pgls) answers the objects of one PG in hobject order, a bounded
//! number per request, with a cursor to go on from (docs/ceph-protocol.md 7.6). With a filter, only those that
//! have an xattr with some value.

use super::op::{Op, OpCode};
use super::{Limits, OpOutcome, Piece, errno, info};
use bytes::Bytes;
use messenger::messages::op::PREFIX_FILTER;
use seastore::Miss;
use types::enc::{Decode, Encode, Reader, Result as DecodeResult, versioned};
use types::{HObject, SnapId};

/// Lists the objects of one PG.
pub trait Lister {
    /// Visits the heads of the PG's objects in hobject order, from the first one that is >= `from`,
    /// until `visit` returns false or the PG's range ends. Meta objects of the PG (empty names) and
    /// objects of other PGs are left out. Some may have been visited before a miss.
    fn scan(&self, from: &HObject, visit: &mut dyn FnMut(&HObject) -> bool) -> Result<(), Miss>;
    /// A stored xattr of an object that was visited.
    fn xattr(&self, object: &HObject, stored_name: &[u8]) -> Result<Option<Bytes>, Miss>;
    /// Whether only clones are left of a head that was visited.
    fn is_whiteout(&self, object: &HObject) -> Result<bool, Miss> {
        let _ = object;
        Ok(false)
    }
    /// The first position after the PG's objects: the start of the next PG's range, or
    /// [`HObject::max`].
    fn end(&self) -> HObject;
}

/// A listing starts again after a miss unless it has seen more objects than this.
const OBJECTS_BEFORE_MISS: u64 = 32;

/// Namespace that stands for all of them (`LIBRADOS_ALL_NSPACES`).
pub const ALL_NSPACES: &str = "\u{1}";

/// Which objects a listing includes.
#[derive(Debug, PartialEq, Eq)]
enum Filter {
    /// Ceph's filters `plain` and `hello.hello`: the xattr has this value. Its name is as it is stored, a client's
    /// name behind an underscore. An empty name stands for none, which has no bytes.
    Plain { xattr: Bytes, value: Bytes },
    /// `cephfs.inode_tag`, for `cephfs-data-scan`: the first object of each file, unless a scrub has given it this tag.
    UntaggedInodes { tag: Bytes },
    /// [`PREFIX_FILTER`].
    Prefix { prefix: Bytes, with_data: bool },
}

impl Filter {
    /// `None` for other filters of object classes.
    fn read(r: &mut Reader<'_>) -> DecodeResult<Option<Self>> {
        // The class and method by which the op is called, always the same two.
        r.blob()?;
        r.blob()?;
        Ok(match r.blob()? {
            b"plain" | b"hello.hello" => Some(Self::Plain { xattr: r.get()?, value: r.get()? }),
            b"cephfs.inode_tag" => {
                Some(Self::UntaggedInodes { tag: r.versioned("InodeTagFilterArgs", 1)?.1.get()? })
            }
            name if name == PREFIX_FILTER.as_bytes() => {
                Some(Self::Prefix { prefix: r.get()?, with_data: r.bool()? })
            }
            _ => None,
        })
    }

    fn passes(&self, object: &HObject, lister: &dyn Lister) -> Result<bool, Miss> {
        Ok(match self {
            Self::Prefix { prefix, .. } if !object.name.as_bytes().starts_with(prefix) => false,
            Self::Prefix { with_data: false, .. } => true,
            Self::Prefix { with_data: true, .. } => {
                let stored = lister.xattr(object, info::INFO_XATTR)?;
                let info = stored.and_then(|bytes| info::ObjectInfo::from_slice(&bytes).ok());
                info.is_none_or(|info| !info.is_whiteout && info.size > 0)
            }
            _ if lister.is_whiteout(object)? => false,
            Self::Plain { xattr, value } if xattr.is_empty() => value.is_empty(),
            // Others are not clients'.
            Self::Plain { xattr, .. } if xattr[0] != info::USER_PREFIX => false,
            Self::Plain { xattr, value } => lister.xattr(object, xattr)?.as_ref() == Some(value),
            Self::UntaggedInodes { .. } if !object.name.ends_with(".00000000") => false,
            Self::UntaggedInodes { tag } => {
                let stored = lister.xattr(object, b"_scrub_tag")?;
                tag.is_empty() || stored.is_none_or(|stored| Reader::new(&stored).blob() != Ok(tag))
            }
        })
    }
}

/// Executes one PG op for a client whose locator names `nspace`. Result 1: the PG is exhausted.
///
/// Looks at no more than [`Limits::pgls_entries_max`] objects, and ends at a cache miss after the first few. So an answer
/// may hold few or none of a namespace and yet not be the last.
pub fn execute(
    op: &Op,
    nspace: &str,
    lister: &dyn Lister,
    limits: &Limits,
) -> Result<OpOutcome, Miss> {
    let fail = |rval| Ok(OpOutcome { rval, output: Vec::new() });
    let (with_nspace, filtered) = match op.code {
        OpCode::PGNLS => (true, false),
        OpCode::PGNLS_FILTER => (true, true),
        OpCode::PGLS => (false, false),
        OpCode::PGLS_FILTER => (false, true),
        _ => return fail(errno::EOPNOTSUPP),
    };
    let mut input = Reader::new(&op.input);
    let filter = match filtered.then(|| Filter::read(&mut input)) {
        None => None,
        Some(Ok(Some(filter))) => Some(filter),
        Some(_) => return fail(errno::EINVAL),
    };
    let Ok(from) = HObject::decode(&mut input) else {
        return fail(errno::EINVAL);
    };
    let end = lister.end();
    if !from.max && from >= end {
        // Clients resend a request to its old PG after a split, and choose the PG of the next one by the cursor.
        if with_nspace && from.pool == end.pool {
            return Ok(OpOutcome { rval: 0, output: page(&from, &[], with_nspace) });
        }
        return fail(errno::EINVAL);
    }
    let wanted = u64::from_le_bytes(op.args[..8].try_into().expect("8 bytes of 28"));
    let count_max = wanted.min(limits.pgls_entries_max) as usize;

    let mut entries: Vec<HObject> = Vec::new();
    let (mut seen, mut next, mut missed) = (0, None, None);
    let mut last = HObject::min();
    let mut visit = |object: &HObject| {
        if entries.len() == count_max || seen == limits.pgls_entries_max {
            next = Some(object.clone());
            return false;
        }
        seen += 1;
        last.clone_from(object);
        let ours = object.nspace == nspace || (with_nspace && nspace == ALL_NSPACES);
        if object.snap == SnapId::HEAD && ours {
            let exists = || lister.is_whiteout(object).map(|is_gone| !is_gone);
            match filter.as_ref().map_or_else(exists, |filter| filter.passes(object, lister)) {
                Ok(true) => entries.push(object.clone()),
                Ok(false) => {}
                Err(miss) => missed = Some(miss),
            }
        }
        missed.is_none()
    };
    let scanned = if from.max { Ok(()) } else { lister.scan(&from, &mut visit) };
    if let Some(miss) = scanned.err().or(missed) {
        if seen <= OBJECTS_BEFORE_MISS {
            return Err(miss);
        }
        // The next request begins with the object that the cursor names.
        entries.pop_if(|entry| *entry == last);
        next = Some(last);
    }
    let exhausted = next.is_none();
    let next = next.unwrap_or(if with_nspace { end } else { HObject::max() });
    Ok(OpOutcome { rval: exhausted as i32, output: page(&next, &entries, with_nspace) })
}

/// Encodes a reply whose cursor is `next`.
fn page(next: &HObject, entries: &[HObject], with_nspace: bool) -> Vec<Piece> {
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        next.encode(out);
        (entries.len() as u32).encode(out);
        for entry in entries {
            if with_nspace {
                entry.nspace.encode(out);
            }
            entry.name.encode(out);
            entry.key.encode(out);
        }
    });
    vec![Piece::Bytes(out.into())]
}

#[cfg(test)]
mod tests {
    use super::*;
    use messenger::messages::op::ListReply;
    use std::collections::BTreeSet;
    use types::PoolId;

    struct Objects(BTreeSet<HObject>);
    impl Lister for Objects {
        fn scan(
            &self,
            from: &HObject,
            visit: &mut dyn FnMut(&HObject) -> bool,
        ) -> Result<(), Miss> {
            let _ = self.0.range(from..).all(visit);
            Ok(())
        }
        fn end(&self) -> HObject {
            HObject::lower_bound(PoolId(2), 0)
        }
        /// `last` is the last character of its name; objects whose names end with 0 have none.
        fn xattr(&self, object: &HObject, name: &[u8]) -> Result<Option<Bytes>, Miss> {
            let last = &object.name.as_bytes()[object.name.len() - 1..];
            let has = name == b"_last" && last != b"0";
            Ok(has.then(|| Bytes::copy_from_slice(last)))
        }
    }

    fn reply(outcome: &OpOutcome) -> ListReply {
        let [Piece::Bytes(bytes)] = &outcome.output[..] else { panic!("one piece") };
        ListReply::from_slice(bytes).unwrap()
    }

    /// Walks the PG with `count` per request and returns what it saw, in order.
    fn walk(objects: &Objects, nspace: &str, count: u64, limits: &Limits) -> Vec<String> {
        let (mut cursor, mut names) = (HObject::min(), Vec::new());
        loop {
            let outcome = execute(&Op::pgnls(count, 1, &cursor), nspace, objects, limits).unwrap();
            let page = reply(&outcome);
            assert!(page.entries.len() as u64 <= count);
            names.extend(page.entries.iter().map(|e| format!("{}/{}", e.nspace, e.name)));
            if outcome.rval == 1 {
                assert_eq!(page.next, objects.end());
                return names;
            }
            assert!(page.next > cursor, "every answer moves on");
            cursor = page.next;
        }
    }

    #[test]
    fn every_object_is_listed_once_whatever_the_page_size() {
        let all: BTreeSet<HObject> = (0..50)
            .map(|i| {
                HObject::head(PoolId(1), if i % 3 == 0 { "n" } else { "" }, "", &format!("o{i}"))
            })
            .collect();
        let objects = Objects(all);
        for (nspace, count) in [("", 33), ("n", 17), (ALL_NSPACES, 50), ("none", 0)] {
            let whole = walk(&objects, nspace, 1000, &Limits::default());
            assert_eq!(whole.len(), count);
            for page in [1, 7, 50] {
                assert_eq!(walk(&objects, nspace, page, &Limits::default()), whole);
            }
            let limits = Limits { pgls_entries_max: 4, ..Limits::default() };
            assert_eq!(walk(&objects, nspace, 1000, &limits), whole);
        }
    }

    /// A cache of three pages of 20 objects each, which counts the objects that are visited.
    struct Cached {
        objects: Vec<HObject>,
        pages: std::collections::VecDeque<usize>,
        visits: std::cell::Cell<usize>,
    }
    impl Lister for Cached {
        fn scan(
            &self,
            from: &HObject,
            visit: &mut dyn FnMut(&HObject) -> bool,
        ) -> Result<(), Miss> {
            for index in self.objects.partition_point(|o| o < from)..self.objects.len() {
                if !self.pages.contains(&(index / 20)) {
                    return Err(Miss::for_tests(index as u64 / 20));
                }
                self.visits.set(self.visits.get() + 1);
                if !visit(&self.objects[index]) {
                    break;
                }
            }
            Ok(())
        }
        fn end(&self) -> HObject {
            HObject::max()
        }
        fn xattr(&self, _: &HObject, _: &[u8]) -> Result<Option<Bytes>, Miss> {
            Ok(None)
        }
    }

    #[test]
    fn a_listing_with_a_small_cache_visits_each_object_a_few_times() {
        for count in [300, 3000] {
            let all = (0..count).map(|i| HObject::head(PoolId(1), "", "", &format!("o{i}")));
            let objects = BTreeSet::from_iter(all).into_iter().collect();
            let mut cached = Cached { objects, pages: Default::default(), visits: 0.into() };
            let (mut cursor, mut names) = (HObject::min(), Vec::new());
            while !cursor.max {
                match execute(&Op::pgnls(1024, 1, &cursor), "", &cached, &Limits::default()) {
                    Ok(outcome) => {
                        let page = reply(&outcome);
                        names.extend(page.entries.into_iter().map(|entry| entry.name));
                        cursor = page.next;
                    }
                    Err(miss) => {
                        let page = (0..count).find(|page| miss == Miss::for_tests(*page as u64));
                        cached.pages.push_front(page.unwrap());
                        cached.pages.truncate(3);
                    }
                }
                assert!(cached.visits.get() <= 3 * count);
            }
            assert!(names.iter().eq(cached.objects.iter().map(|object| &object.name)));
        }
    }

    #[test]
    fn a_cursor_that_a_split_has_moved_to_another_pg_is_returned() {
        let objects = Objects(BTreeSet::new());
        let cursor = HObject::lower_bound(objects.end().pool, 5);
        let outcome =
            execute(&Op::pgnls(10, 1, &cursor), "", &objects, &Limits::default()).unwrap();
        assert_eq!(outcome.rval, 0);
        let page = reply(&outcome);
        assert_eq!((page.next, page.entries.len()), (cursor, 0));
    }

    #[test]
    fn cursors_from_elsewhere_are_refused() {
        let objects = Objects(BTreeSet::new());
        let run = |cursor: &HObject| {
            execute(&Op::pgnls(10, 1, cursor), "", &objects, &Limits::default()).unwrap()
        };
        assert_eq!(run(&HObject::lower_bound(PoolId(3), 5)).rval, errno::EINVAL);
        assert_eq!(run(&HObject::max()).rval, 1);
        let mut garbled = Op::pgnls(10, 1, &HObject::min());
        garbled.input = garbled.input.slice(..20);
        let outcome = execute(&garbled, "", &objects, &Limits::default()).unwrap();
        assert_eq!(outcome.rval, errno::EINVAL);
    }

    #[test]
    fn a_filter_lists_what_has_the_xattr_with_that_value() {
        let all = (0..30).map(|i| HObject::head(PoolId(1), "", "", &format!("o{i}")));
        let objects = Objects(all.collect());
        let run = |texts: &[&str]| {
            let mut op = Op::pgnls(100, 1, &HObject::min());
            op.code = OpCode::PGNLS_FILTER;
            let mut input = Vec::new();
            texts.iter().for_each(|text| text.encode(&mut input));
            input.extend_from_slice(&op.input);
            op.input = input.into();
            execute(&op, "", &objects, &Limits::default()).unwrap()
        };
        let names = |texts: &[&str]| {
            let entries = reply(&run(texts)).entries.into_iter();
            entries.map(|entry| entry.name).collect::<BTreeSet<_>>()
        };
        let of = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        assert_eq!(names(&["pg", "filter", "plain", "_last", "7"]), of(&["o7", "o17", "o27"]));
        for none in [["_last", ""], ["_last", "0"], ["last", "7"], ["_first", "7"]] {
            assert!(names(&["pg", "filter", "plain", none[0], none[1]]).is_empty(), "{none:?}");
        }
        assert_eq!(run(&["pg", "filter", "cephfs.inode_tag", "x"]).rval, errno::EINVAL);
        assert_eq!(run(&[]).rval, errno::EINVAL);
    }
}
