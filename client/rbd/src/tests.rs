//! Refusals and ways back: a small store of names answers, and fails where a test says.

use crate::create::{Options, create};
use crate::procedure::Port;
use crate::{Answer, At, Error, ImageRef, Pool, Procedure, Question, features, open};
use crate::{resize, snapshot, trash};
use messenger::messages::Outcome;
use messenger::messages::op::OpRequest;
use objecter::{Completion, Failure, Notified, OpReply, OpSpec, Request, WatchId};
use std::collections::{BTreeMap, BTreeSet};
use types::enc::versioned;
use types::{EVersion, Encode, EntityAddr, EntityName, Epoch, PoolId, SnapContext, SnapId, UTime};

const SIZE: u64 = 10 << 20;

/// One image that there is, and what a test adds.
#[derive(Default)]
struct Store {
    /// Objects, and entries of directories as `object/entry`.
    there: BTreeSet<String>,
    /// What methods fail with, and how many times before they succeed.
    failing: BTreeMap<&'static str, (i32, u32)>,
    snapshots: Vec<u64>,
    watchers: u32,
    /// Changes, by method, and requests to monitors.
    log: Vec<String>,
    next_snap: u64,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The first text of an encoded input.
fn first(input: &[u8]) -> String {
    text(types::Reader::new(input).blob().unwrap_or_default())
}

impl Store {
    fn new() -> Self {
        let there = ["rbd_info", "rbd_id.there", "rbd_header.id", "rbd_directory/there"];
        Self { there: there.map(String::from).into(), next_snap: 7, ..Self::default() }
    }

    fn fails(&mut self, method: &str) -> Result<(), i32> {
        match self.failing.get_mut(method) {
            Some((errno, times)) if *times > 0 => {
                *times -= 1;
                Err(*errno)
            }
            _ => Ok(()),
        }
    }

    fn op(&mut self, spec: &OpSpec) -> OpReply {
        let (mut outcomes, before) = (Vec::new(), self.there.clone());
        let mut result = 0;
        for op in &spec.ops {
            let answer = self.one(&spec.name, op.request().unwrap());
            result = answer.as_ref().err().copied().unwrap_or(0);
            let output = bytes::Bytes::from(answer.unwrap_or_default()).into();
            outcomes.push(Outcome { result, output });
            if result < 0 {
                self.there = before;
                break;
            }
        }
        OpReply { result, user_version: 1, version: EVersion::default(), outcomes }
    }

    fn one(&mut self, name: &str, op: OpRequest) -> Result<Vec<u8>, i32> {
        let exists = self.there.contains(name);
        match op {
            OpRequest::Call { method, input, .. } => {
                return self.call(name, &text(&method), &input);
            }
            OpRequest::Read(_) if name == "rbd_info" => return Ok(b"overwrite validated".into()),
            OpRequest::Stat | OpRequest::Read(_) | OpRequest::Delete if !exists => return Err(-2),
            OpRequest::Create { .. } => {
                self.fails("create an object")?;
                if !self.there.insert(name.to_owned()) {
                    return Err(-17);
                }
            }
            OpRequest::Delete => {
                self.log.push(format!("delete {name}"));
                self.there.remove(name);
            }
            OpRequest::ListWatchers => {
                let mut out = Vec::new();
                versioned(&mut out, 1, 1, |out| {
                    self.watchers.encode(out);
                    for _ in 0..self.watchers {
                        versioned(out, 2, 1, |out| {
                            out.extend([8; 9 + 8 + 4]);
                            EntityAddr::default().encode(out);
                        });
                    }
                });
                return Ok(out);
            }
            _ => {}
        }
        Ok(Vec::new())
    }

    fn call(&mut self, name: &str, method: &str, input: &[u8]) -> Result<Vec<u8>, i32> {
        self.fails(method)?;
        if !["get", "list", "load", "lock"].iter().any(|read| method.contains(read)) {
            self.log.push(method.to_owned());
        }
        Ok(match method {
            "get_id" | "get_size" if !self.there.contains(name) => return Err(-2),
            "get_id" => "id".to_vec(),
            "get_size" => (22u8, SIZE).to_vec(),
            "get_features" => (features::DEFAULT, 0u64).to_vec(),
            "get_flags" | "op_features_get" => 0u64.to_vec(),
            "get_object_prefix" => "rbd_data.id".to_vec(),
            "get_data_pool" => PoolId(-1).to_vec(),
            "get_snapcontext" => SnapContext { seq: 5, snaps: self.snapshots.clone() }.to_vec(),
            "parent_get" => {
                let mut out = Vec::new();
                let none = ((PoolId(-1), String::new()), (String::new(), SnapId::HEAD));
                versioned(&mut out, 1, 1, |out| none.encode(out));
                out
            }
            "parent_overlap_get" => vec![0],
            "get_protection_status" => vec![0],
            "snapshot_get" => {
                let mut out = Vec::new();
                versioned(&mut out, 1, 1, |out| {
                    out.extend_from_slice(&input[..8]);
                    versioned(out, 1, 1, |out| 0u32.encode(out));
                    (format!("s{}", input[0]), (SIZE, (UTime::default(), 0u32))).encode(out);
                });
                out
            }
            "dir_add_image" => {
                self.there.insert(format!("{name}/{}", first(input)));
                Vec::new()
            }
            "dir_remove_image" => {
                self.there.remove(&format!("{name}/{}", first(input)));
                Vec::new()
            }
            "object_map_resize" => {
                self.there.insert(name.to_owned());
                Vec::new()
            }
            "object_map_load" => {
                let mut header = Vec::new();
                versioned(&mut header, 1, 1, |out| 3u64.encode(out));
                // Three objects that exist, and no checksums.
                [Encode::to_vec(&header), vec![0b0101_0100], 0u32.to_vec()].concat()
            }
            "get_info" => {
                let mut out = Vec::new();
                versioned(&mut out, 1, 1, |out| {
                    1u32.encode(out);
                    let user = (EntityName::client(9), "mine".to_owned());
                    versioned(out, 1, 1, |out| user.encode(out));
                    let since = (UTime::default(), (EntityAddr::default(), String::new()));
                    versioned(out, 1, 1, |out| since.encode(out));
                    (1u8, String::new()).encode(out);
                });
                out
            }
            "metadata_list" => 0u32.to_vec(),
            "dir_get_name" | "mirror_image_get" | "children_list" | "get_children" => {
                return Err(-2);
            }
            _ => Vec::new(),
        })
    }

    fn request(&mut self, request: &Request) -> Result<Completion, Failure> {
        Ok(match request {
            Request::Op(spec) => Completion::Op(self.op(spec)),
            Request::CreateSnapId { .. } => {
                self.next_snap += 1;
                self.log.push(format!("make id {}", self.next_snap));
                Completion::SnapId(SnapId(self.next_snap))
            }
            Request::RemoveSnapId { snap, .. } => {
                self.log.push(format!("remove id {}", snap.0));
                Completion::SnapId(*snap)
            }
            Request::Notify { .. } => Completion::Notified(Notified::default()),
            Request::Connect => Completion::Connected { global_id: 1, epoch: Epoch(1) },
            Request::Watch { .. } => Completion::Watching(WatchId(1)),
            Request::Unwatch(_) => Completion::Op(self.op(&OpSpec::new(PoolId(1), "", "", vec![]))),
            Request::Pools => Completion::Pools([(PoolId(1), "rbd".into())].into()),
            other => panic!("{other:?}"),
        })
    }

    fn run<T, F: Future<Output = T> + 'static>(
        &mut self,
        work: impl FnOnce(Pool<Port>) -> F + 'static,
    ) -> T {
        let mut procedure = Procedure::new(1, |port| work(Pool::new(port, PoolId(1), "")));
        let mut answers = Vec::new();
        loop {
            let mut questions = Vec::new();
            if let Some(result) = procedure.step(UTime::default(), answers, &mut questions) {
                return result;
            }
            // Nothing is heard, and what would take time ends at once.
            let answer = |(asked, question)| match question {
                Question::Request(request) => {
                    Some((asked, Answer::Request(self.request(&request))))
                }
                Question::Sleep(_) => Some((asked, Answer::Woken)),
                Question::Heard(_) => None,
            };
            answers = questions.into_iter().filter_map(answer).collect();
        }
    }
}

#[test]
fn what_was_made_before_a_failure_is_removed() {
    let make = |pool: Pool<Port>| async move { create(&pool, "new", &Options::new(SIZE)).await };
    let mut store = Store::new();
    store.run(make).unwrap();
    let made = store.there.len() - Store::new().there.len();
    assert_eq!(made, 4, "{:?}", store.there);
    for method in ["dir_add_image", "create an object", "set_id", "create", "object_map_resize"] {
        let mut store = Store::new();
        store.failing.insert(method, (-5, 1));
        assert_eq!(store.run(make), Err(Error::Cluster(Failure::Errno(-5))), "{method}");
        assert_eq!(store.there, Store::new().there, "{method}");
    }
}

#[test]
fn options_that_do_not_fit_are_refused() {
    let checked = |change: fn(&mut Options)| {
        let mut options = Options::new(1 << 30);
        change(&mut options);
        options.checked().map(|options| options.features)
    };
    assert_eq!(checked(|_| ()), Ok(features::DEFAULT));
    assert_eq!(checked(|o| o.order = 26), Err(Error::BadOrder(26)));
    assert_eq!(checked(|o| o.size = 1 << 60), Err(Error::TooManyObjects));
    let stripe = |unit, count| Some(crate::image::Stripe { unit, count });
    let striped = features::DEFAULT | features::STRIPING;
    assert_eq!(
        checked(|o| o.stripe = Some(crate::image::Stripe { unit: 4096, count: 2 })),
        Ok(striped)
    );
    for wrong in [stripe(3000, 2), stripe(0, 1), stripe(8 << 20, 1), stripe(4096, 0)] {
        let options = Options { stripe: wrong, ..Options::new(0) };
        assert_eq!(options.checked(), Err(Error::BadStripe));
    }
    let needs = Error::FeatureNeeds { feature: features::FAST_DIFF, needs: features::OBJECT_MAP };
    assert_eq!(checked(|o| o.features = features::FAST_DIFF), Err(needs));
    let journal = features::JOURNALING | features::EXCLUSIVE_LOCK;
    assert_eq!(
        Options { features: journal, ..Options::new(0) }.checked(),
        Err(Error::Features(features::JOURNALING))
    );
    assert!(Error::Features(features::JOURNALING).to_string().contains("rbd_default_features"));
}

#[test]
fn images_in_use_are_not_removed() {
    let remove =
        |pool: Pool<Port>| async move { trash::remove_image(&pool, "there", &|_, _| ()).await };
    let mut store = Store { watchers: 2, ..Store::new() };
    assert_eq!(store.run(remove), Err(Error::HasWatchers(2)));
    let mut other = Store { snapshots: vec![5, 4], ..Store::new() };
    assert_eq!(other.run(remove), Err(Error::HasSnapshots(2)));
    assert_eq!((store.log, other.log), (vec![], vec![]));
}

#[test]
fn a_shrink_has_to_be_wanted() {
    let shrink = |may| {
        move |pool: Pool<Port>| async move {
            let image = open(&pool, ImageRef::Name("there"), At::Head).await.unwrap();
            resize::resize(&image, 1 << 20, may, &|_, _| ()).await
        }
    };
    let mut store = Store::new();
    assert_eq!(store.run(shrink(false)), Err(Error::Shrinks { from: SIZE, to: 1 << 20 }));
    assert_eq!(store.log, Vec::<String>::new());
    assert_eq!(store.run(shrink(true)), Ok(()));
    // Data go before the size does, so that none is left behind when this ends halfway.
    let steps = ["object_map_update", "set_size", "object_map_update", "object_map_resize"];
    assert_eq!(store.log, steps);
}

#[test]
fn an_id_that_is_not_used_is_given_back() {
    let take = |pool: Pool<Port>| async move {
        let image = open(&pool, ImageRef::Name("there"), At::Head).await.unwrap();
        snapshot::create(&image, "new").await
    };
    // Another client has made a newer snapshot.
    let mut store = Store::new();
    store.failing.insert("snapshot_add", (-116, 1));
    assert_eq!(store.run(take), Ok(SnapId(9)));
    // The store has no object map to copy, so the snapshot's is flagged as invalid.
    let steps = ["make id 8", "remove id 8", "make id 9", "snapshot_add", "set_flags"];
    assert_eq!(store.log, steps);

    let mut store = Store::new();
    store.failing.insert("snapshot_add", (-122, 1));
    assert_eq!(store.run(take), Err(Error::SnapshotLimit));
    assert_eq!(store.log, ["make id 8", "remove id 8"]);

    // After a timeout the snapshot may exist.
    let mut store = Store::new();
    store.failing.insert("snapshot_add", (-110, 1));
    assert!(store.run(take).is_err());
    assert_eq!(store.log, ["make id 8"]);

    let mut store = Store::new();
    store.failing.insert("lock", (-16, 9));
    assert_eq!(store.run(take), Err(Error::Locked));
    assert_eq!(store.log, Vec::<String>::new());
}
