//! A copy with objects that its primary does not list.

use super::*;
use crate::context::Page;
use crate::ops::info::{INFO_XATTR, ObjectInfo};
use types::{EVersion, HObject};

fn named(name: &str) -> HObject {
    HObject::head(PG.pool, "", "", name)
}

#[test]
fn only_what_is_newer_than_the_list_stays_beside_it() {
    let mut w = World::with_acting(&[1, 0]);
    let since = w.shard.shared.pgs[&PG].since().0;
    for (name, epoch, version) in [
        ("listed", since - 1, 3),
        ("removed", since - 1, 4),
        // Of a write that was never acknowledged: a greater number, and an earlier interval.
        ("diverged", since - 1, 9),
        ("later", since, 9),
    ] {
        let version = EVersion { epoch, version };
        let info = ObjectInfo { version, ..ObjectInfo::default() };
        let (o, name, value) = (named(name).into(), INFO_XATTR.into(), info.to_xattr());
        w.shard.submit_raw(vec![TxnOp::SetXattr { o, name, value }].into());
    }
    w.settle();
    let (mut out, view) = (Vec::new(), w.view.clone());
    let after = HObject::lower_bound(PG.pool, PG.seed);
    let page = Page { after, objects: vec![named("listed")], done: true, as_of: 5 };
    w.shard.with(NOW, &view, &mut out, |_, cx| {
        cx.with_pg(PG, |cx| crate::recovery::scan::remove_surplus(cx, page))
    });
    w.take(out);
    w.settle();
    let left = ["listed", "removed", "diverged", "later"];
    let left = left.map(|name| w.shard.store().exists(&named(name)).unwrap());
    assert_eq!(left, [true, false, false, true]);
}

#[test]
fn the_log_decides_about_an_object_whose_info_cannot_be_decoded() {
    let mut w = World::with_acting(&[1, 0]);
    w.told(activate(&[entry(3, 1)]));
    ["x", "removed"]
        .into_iter()
        .for_each(|name| w.set_stored(&named(name), INFO_XATTR, "?".into()));
    let page = Page {
        after: HObject::lower_bound(PG.pool, PG.seed),
        objects: Vec::new(),
        done: true,
        as_of: 0,
    };
    w.with(NOW, |_, cx| cx.with_pg(PG, |cx| crate::recovery::scan::remove_surplus(cx, page)));
    w.settle();
    assert_eq!(
        ["x", "removed"].map(|name| w.shard.store().exists(&named(name))),
        [Ok(true), Ok(false)]
    );
}

/// The primary's own listing has passed the name, so it sends the whole write and will not push the object.
#[test]
fn an_object_that_is_created_again_does_not_build_on_its_surplus_copy() {
    for is_overtaken in [false, true] {
        let mut w = World::with_acting(&[1, 0]);
        w.told(activate(&[entry(3, 1)]));
        w.set_stored(&named("x"), b"old", "?".into());
        let map = Rc::make_mut(&mut w.view.map);
        (map.epoch, map.info[0].up_from) = (Epoch(4), Epoch(4));
        w.map();
        w.hears(Body::Prepare { wipe: true, objects: Vec::new(), keep: true });
        let (keep, executed) = (EVersion::default(), Default::default());
        w.hears(Body::Follow { keep, reset: true, entries: Vec::new(), executed });
        let has_old = |w: &World| w.shard.store().xattr(&named("x"), b"old").unwrap().is_some();
        assert!(w.shard.shared.pgs[&PG].is_removing_surplus() && has_old(&w));
        if is_overtaken {
            let after = crate::pg::meta_object(PG);
            w.hears(Body::Listed { after, objects: vec![named("x")], done: true });
            w.hears(Body::Whole { complete: 0 });
        }
        w.hears(rep_op(&entry(4, 1)));
        assert!(w.shard.store().exists(&named("x")).unwrap() && !has_old(&w));
    }
}
