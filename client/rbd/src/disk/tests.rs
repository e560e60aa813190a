//! Orders of events that a real cluster rarely has: the other end is a small store of objects, which answers when a
//! test lets it.

mod clones;
mod denials;
mod handles;
mod layouts;
mod object_ids;
mod operations;
mod thin;

use super::read::PART_BYTES;
use super::*;
use crate::calls::features;
use crate::io::Disk;
use crate::notify::messages::{self, ClientId, Message};
use crate::procedure::Port;
use crate::{Answer, Asked, Procedure, Question};
use bytes::Bytes;
use futures_util::future::{Either, select};
use messenger::messages::fence::Fence;
use messenger::messages::op::OpRequest;
use messenger::messages::{Op, OpCode, Outcome};
use objecter::{Completion, Request, WatchId};
use objecter::{Heard, Notified, OpReply, OpSpec, WatcherId};
use rbd_format::object_map::{HEADER_BYTES, state};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::pin::pin;
use types::SnapId;
use types::enc::{put_blob, versioned};
use types::{
    AddrKind, EVersion, Encode, EntityAddr, EntityKind, EntityName, Epoch, PoolId, SnapContext,
    UTime,
};

const ME: u64 = 4100;
const OTHER: u64 = 4200;
const ORDER: u8 = 13;
const OBJECT: usize = 1 << ORDER;
const SIZE: u64 = 8 << ORDER;
const HEADER: &str = "rbd_header.id";
const MAP: &str = "rbd_object_map.id";

/// An image of 8 objects without parent.
struct Store {
    /// The global ID of the client.
    client: u64,
    order: u8,
    /// The version that replies report for every object.
    version: u64,
    objects: BTreeMap<String, Vec<u8>>,
    /// The state of each object of the image.
    map: Vec<u8>,
    /// Whether no request may leave an object that the map lacks.
    checks_map: bool,
    /// Holders of locks by object.
    locks: BTreeMap<String, (u64, String)>,
    /// The description with which each global ID has locked.
    descriptions: BTreeMap<u64, String>,
    watchers: Vec<(u64, u64)>,
    /// The ID that watches get.
    watch: WatchId,
    features: u64,
    flags: u64,
    context: SnapContext,
    parent: bool,
    /// The parent's object map, if it has one.
    parent_map: Option<Vec<u8>>,
    /// The objects of all requests, in order.
    requests: Vec<String>,
    metadata: Vec<(String, String)>,
    /// Changes, and what else matters, in order.
    log: Vec<String>,
    /// What methods fail with.
    failing: BTreeMap<&'static str, i32>,
    /// The errors of the next fenced writes.
    refusals: Vec<i32>,
    /// The fences of all writes that had one.
    fences: Vec<Fence>,
}

impl Store {
    fn new() -> Self {
        Self {
            client: ME,
            order: ORDER,
            version: 1,
            objects: BTreeMap::new(),
            map: vec![0; 8],
            checks_map: false,
            locks: BTreeMap::new(),
            descriptions: BTreeMap::new(),
            watchers: Vec::new(),
            watch: WatchId(1),
            features: features::EXCLUSIVE_LOCK | features::OBJECT_MAP,
            flags: 0,
            context: SnapContext::default(),
            parent: false,
            parent_map: None,
            requests: Vec::new(),
            metadata: Vec::new(),
            log: Vec::new(),
            failing: BTreeMap::new(),
            refusals: Vec::new(),
            fences: Vec::new(),
        }
    }

    fn op(&mut self, spec: &OpSpec) -> OpReply {
        // The second would not see what the first has changed.
        let is_update = |op: &&Op| op.input.starts_with(b"rbdobject_map_update");
        assert!(spec.ops.iter().filter(is_update).count() <= 1);
        self.requests.push(spec.name.clone());
        let before = self.objects.clone();
        self.fences.extend(Fence::of(&spec.ops));
        let mut outcomes = Vec::new();
        let mut result = 0;
        for op in &spec.ops {
            let answer = match op.request().unwrap() {
                OpRequest::Call { class, method, input } => {
                    let method = format!("{}.{}", text(&class), text(&method));
                    self.call(&spec.name, &method, &input)
                }
                other => self.data(&spec.name, other),
            };
            result = answer.as_ref().err().copied().unwrap_or(0);
            outcomes
                .push(Outcome { result, output: Bytes::from(answer.unwrap_or_default()).into() });
            if result < 0 {
                self.objects = before;
                break;
            }
        }
        let data = self.objects.keys().filter_map(|name| name.strip_prefix("data."));
        for index in data.take_while(|_| self.checks_map) {
            assert_ne!(self.map[usize::from_str_radix(index, 16).unwrap()], 0, "{index} is hidden");
        }
        OpReply { result, user_version: self.version, version: EVersion::default(), outcomes }
    }

    fn change(&mut self, what: &str, name: &str) -> &mut Vec<u8> {
        self.log.push(format!("{what} {name}"));
        self.objects.entry(name.to_owned()).or_default()
    }

    fn data(&mut self, name: &str, op: OpRequest) -> Result<Vec<u8>, i32> {
        let exists = self.objects.contains_key(name);
        match op {
            OpRequest::ListWatchers => return Ok(watchers(&self.watchers)),
            OpRequest::Other(OpCode::FENCE) => {
                self.log.push("fence".into());
                self.refusals.pop().map_or(Ok(()), Err)?;
            }
            OpRequest::Stat | OpRequest::Read(_) | OpRequest::Delete if !exists => return Err(-2),
            OpRequest::Read(extent) => {
                let object = &self.objects[name];
                let at = (extent.offset as usize).min(object.len());
                return Ok(object[at..(at + extent.length as usize).min(object.len())].to_vec());
            }
            OpRequest::Write { extent, data } if name == MAP => {
                let states = self.map.iter_mut().skip(4 * (extent.offset - HEADER_BYTES) as usize);
                states.zip(0..4 * data.len() as u64).for_each(|(to, at)| *to = state(&data, at));
            }
            OpRequest::Write { extent, data } => {
                let (object, at) = (self.change("write", name), extent.offset as usize);
                object.resize(object.len().max(at + data.len()), 0);
                object[at..at + data.len()].copy_from_slice(&data);
            }
            OpRequest::Zero(extent) if exists => {
                let (object, at) = (self.change("zero", name), extent.offset as usize);
                let end = object.len().min(at + extent.length as usize);
                object[at.min(end)..end].fill(0);
            }
            OpRequest::Truncate(extent) if exists => {
                self.change("truncate", name).resize(extent.offset as usize, 0);
            }
            OpRequest::WriteFull { data, .. } if name == MAP => {
                let map: rbd_format::object_map::ObjectMap =
                    types::Decode::from_slice(&data).unwrap();
                self.map = (0..map.count).filter_map(|object| map.get(object)).collect();
            }
            OpRequest::CopyFrom { source, .. } => {
                self.failing.get("copy-from").copied().map_or(Ok(()), Err)?;
                *self.change("fetch", name) = self.objects.get(&source).ok_or(-2)?.clone();
            }
            OpRequest::Create { exclusive: true } if exists => return Err(-17),
            OpRequest::Create { .. } => drop(self.change("create", name)),
            OpRequest::Delete => {
                self.change("delete", name);
                self.objects.remove(name);
            }
            _ => {}
        }
        Ok(Vec::new())
    }

    fn call_map(&mut self, name: &str, method: &str, input: &[u8]) -> Vec<u8> {
        match method {
            "rbd.object_map_load" => {
                let mut out = Vec::new();
                let mut header = Vec::new();
                versioned(&mut header, 1, 1, |out| (self.map.len() as u64).encode(out));
                put_blob(&mut out, &header);
                let pack = |four: &[u8]| four.iter().fold(0, |byte, state| byte << 2 | state);
                let map = self.parent_map.as_ref().filter(|_| name.contains("parent"));
                out.extend(map.unwrap_or(&self.map).chunks(4).map(pack));
                0u32.encode(&mut out);
                out
            }
            "rbd.object_map_update"
            | "rbd.object_map_update_ranges"
            | "rbd.object_map_mark_ahead" => {
                let only_absent = input.len() == 19 && input[18] == 0;
                for input in input.as_chunks::<17>().0 {
                    let ((first, end), state): ((u64, u64), u8) =
                        types::Decode::from_slice(input).unwrap();
                    self.log.push(format!("map {first}..{end} {state}"));
                    if name == MAP {
                        let states = self.map[first as usize..end as usize].iter_mut();
                        states.filter(|it| !only_absent || **it == 0).for_each(|it| *it = state);
                    }
                }
                Vec::new()
            }
            "rbd.object_map_resize" => {
                self.log.push(format!("create {name} {}", input[8]));
                Vec::new()
            }
            other => panic!("{other} of {name}"),
        }
    }

    fn call_lock(&mut self, name: &str, method: &str, input: &[u8]) -> Result<Vec<u8>, i32> {
        Ok(match method {
            "lock.lock" => {
                let mut request = types::enc::Reader::new(&input[6..]);
                let (_name, _kind): (String, u8) = request.get().unwrap();
                let [cookie, _tag, description] =
                    [(); 3].map(|()| request.get::<String>().unwrap());
                if self.locks.contains_key(name) {
                    return Err(if self.is_holder(name, input) { -17 } else { -16 });
                }
                self.log.push(format!("lock {name}"));
                self.locks.insert(name.to_owned(), (self.client, cookie));
                self.descriptions.insert(self.client, description);
                Vec::new()
            }
            "lock.unlock" if self.locks.get(name).is_some_and(|(by, _)| *by != self.client) => {
                return Err(-2);
            }
            "lock.unlock" | "lock.break_lock" => {
                self.log.push(format!("{} {name}", &method[5..]));
                self.locks.remove(name);
                Vec::new()
            }
            "lock.assert_locked" if self.is_holder(name, input) => Vec::new(),
            "lock.assert_locked" => return Err(-16),
            "lock.get_info" => lock_info(self.locks.get(name), &self.descriptions),
            other => panic!("{other} of {name}"),
        })
    }

    /// Whether the client holds the lock, with the cookie in `input` of `lock` or `assert_locked`.
    fn is_holder(&self, name: &str, input: &[u8]) -> bool {
        let mut request = types::enc::Reader::new(&input[6..]);
        let ((_name, _kind), cookie): ((String, u8), String) = request.get().unwrap();
        self.locks.get(name) == Some(&(self.client, cookie))
    }

    fn call(&mut self, name: &str, method: &str, input: &[u8]) -> Result<Vec<u8>, i32> {
        if let Some((_, errno)) =
            self.failing.iter().find(|(failing, _)| method.starts_with(**failing))
        {
            return Err(*errno);
        }
        let no_parent = (PoolId(-1), String::new(), String::new(), SnapId::HEAD);
        let parent = (PoolId(1), String::new(), "parent".to_owned(), SnapId(3));
        let is_clone = self.parent && name == HEADER;
        Ok(match method {
            "rbd.get_size" => (self.order, (self.map.len() as u64) << self.order).to_vec(),
            "rbd.get_features" if name == HEADER => (self.features, 0u64).to_vec(),
            "rbd.get_features" if self.parent_map.is_some() => {
                (features::OBJECT_MAP, 0u64).to_vec()
            }
            "rbd.get_features" => (0u64, 0u64).to_vec(),
            "rbd.get_stripe_unit_count" => (512u64, 2u64).to_vec(),
            "rbd.get_flags" => self.flags.to_vec(),
            "rbd.op_features_get" => 0u64.to_vec(),
            "rbd.get_object_prefix" if name == HEADER => "data".to_vec(),
            "rbd.get_object_prefix" => "parent".to_vec(),
            "rbd.get_data_pool" => PoolId(-1).to_vec(),
            "rbd.get_snapcontext" if name == HEADER => self.context.to_vec(),
            "rbd.get_snapcontext" => SnapContext { seq: 3, snaps: vec![3] }.to_vec(),
            "rbd.parent_get" => {
                let (pool, nspace, id, snap) = if is_clone { parent } else { no_parent };
                let mut out = Vec::new();
                versioned(&mut out, 1, 1, |out| {
                    ((pool, nspace), (id, snap)).encode(out);
                });
                out
            }
            "rbd.parent_overlap_get" => is_clone.then_some(8u64 << self.order).to_vec(),
            "rbd.metadata_list" => self.metadata.to_vec(),
            "rbd.dir_get_name" => return Err(-2),
            "rbd.snapshot_get" => snapshot(8 << self.order),
            "rbd.get_protection_status" => vec![0],
            "rbd.set_features" => Vec::new(),
            "rbd.set_flags" => {
                self.flags = self.flags & !u64::from(input[8]) | u64::from(input[0]);
                self.log.push("invalid".into());
                Vec::new()
            }
            "rbd.sparse_copyup" if self.objects.contains_key(name) => Vec::new(),
            "rbd.sparse_copyup" => {
                self.log.push(format!("copy up {name}"));
                let (extents, data): (BTreeMap<u64, u64>, Bytes) =
                    types::Decode::from_slice(input).unwrap();
                let object = self.objects.entry(name.to_owned()).or_default();
                let mut data = &data[..];
                for (at, len) in extents {
                    let (at, len) = (at as usize, len as usize);
                    object.resize(object.len().max(at + len), 0);
                    object[at..at + len].copy_from_slice(&data[..len]);
                    data = &data[len..];
                }
                Vec::new()
            }
            "rbd.get_access_timestamp" | "rbd.get_modify_timestamp" => UTime::default().to_vec(),
            _ if method.starts_with("rbd.object_map_") => self.call_map(name, method, input),
            _ if method.starts_with("lock.") => self.call_lock(name, method, input)?,
            other => panic!("{other} of {name}"),
        })
    }
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}
fn addr(client: u64) -> EntityAddr {
    let sock = "10.0.0.1:0".parse().unwrap();
    EntityAddr { kind: AddrKind::Msgr2, nonce: client as u32, sock: Some(sock) }
}
fn entity(client: u64) -> EntityName {
    EntityName::new(EntityKind::Client, client as i64)
}

fn watchers(all: &[(u64, u64)]) -> Vec<u8> {
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        (all.len() as u32).encode(out);
        for (client, cookie) in all {
            versioned(out, 2, 1, |out| {
                entity(*client).encode(out);
                (*cookie, 30u32).encode(out);
                addr(*client).encode(out);
            });
        }
    });
    out
}

fn lock_info(holder: Option<&(u64, String)>, descriptions: &BTreeMap<u64, String>) -> Vec<u8> {
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        (holder.is_some() as u32).encode(out);
        if let Some((client, cookie)) = holder {
            versioned(out, 1, 1, |out| (entity(*client), cookie.clone()).encode(out));
            versioned(out, 1, 1, |out| {
                (UTime::default(), addr(*client)).encode(out);
                descriptions.get(client).cloned().unwrap_or_default().encode(out);
            });
        }
        1u8.encode(out);
        "internal".encode(out);
    });
    out
}

fn snapshot(size: u64) -> Vec<u8> {
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        3u64.encode(out);
        versioned(out, 1, 1, |out| 0u32.encode(out));
        "s".encode(out);
        size.encode(out);
        UTime::default().encode(out);
        0u32.encode(out);
    });
    out
}

/// A procedure and the store that answers it.
struct World<T> {
    procedure: Procedure<T>,
    store: Rc<RefCell<Store>>,
    open: Vec<(Asked, Question)>,
    /// Questions of which this is true wait.
    holds: fn(&Question) -> bool,
    now: UTime,
    result: Option<T>,
}

impl<T: 'static> World<T> {
    /// `work` runs beside [`Disk::attend`].
    fn new<F: Future<Output = T> + 'static>(
        store: Store,
        work: impl FnOnce(Disk<Port>) -> F + 'static,
    ) -> Self {
        let begin = |port: Port| async move {
            let disk =
                Disk::open(&Pool::new(port, PoolId(1), ""), ImageRef::Id("id")).await.unwrap();
            let attended = disk.clone();
            let attend = pin!(async move {
                attended.attend().await;
                std::future::pending::<()>().await
            });
            match select(attend, pin!(work(disk))).await {
                Either::Left(_) => unreachable!("it waits"),
                Either::Right((result, _)) => result,
            }
        };
        Self {
            procedure: Procedure::new(1, begin),
            store: Rc::new(RefCell::new(store)),
            open: Vec::new(),
            holds: |_| false,
            now: UTime::default(),
            result: None,
        }
    }

    fn answer(&self, question: &Question) -> Option<Answer> {
        let mut store = self.store.borrow_mut();
        let request = match question {
            // These sleeps follow each other without end.
            Question::Sleep(super::POLL_EVERY) => return None,
            Question::Sleep(time) => {
                store.log.push(format!("sleep {} ms", time.as_millis()));
                return Some(Answer::Woken);
            }
            Question::Heard(_) => return None,
            Question::Request(request) => request,
        };
        let connected = Completion::Connected { global_id: store.client, epoch: Epoch(1) };
        Some(Answer::Request(Ok(match request {
            Request::Op(spec) => Completion::Op(store.op(spec)),
            Request::Connect => connected,
            Request::NewestMap => {
                store.log.push("newest map".into());
                connected
            }
            Request::Watch { .. } => Completion::Watching(store.watch),
            Request::Unwatch(_) => connected,
            Request::Command { cmd, .. } => {
                store.log.push(cmd.clone());
                Completion::Command { result: 0, status: String::new(), output: Default::default() }
            }
            Request::Notify { payload, .. } => {
                let message = Message::decode(payload).unwrap();
                store.log.push(format!("say {message:?}").split('(').next().unwrap().into());
                let mut notified = Notified::default();
                let is_own = store.locks.get(HEADER).is_some_and(|(by, _)| *by == store.client);
                if matches!(message, Message::Request(_)) && !is_own {
                    // It does as it says at once.
                    store.locks.remove(HEADER);
                    let holder = WatcherId { client: OTHER, cookie: 1 };
                    notified.replies.insert(holder, messages::response(0));
                }
                Completion::Notified(notified)
            }
            Request::NotifyAck { reply, .. } => {
                store.log.push(format!("answer {}", messages::read_response(reply).unwrap_or(1)));
                Completion::Op(store.op(&OpSpec::new(PoolId(1), "", "", Vec::new())))
            }
            other => panic!("{other:?}"),
        })))
    }

    /// Goes on until there is nothing to answer.
    fn run(&mut self) -> &mut Self {
        let mut answers = Vec::new();
        // What wakes a future of the same procedure shows at the next step.
        let mut idle = 0;
        while self.result.is_none() && idle < 3 {
            idle = if answers.is_empty() { idle + 1 } else { 0 };
            self.result =
                self.procedure.step(self.now, std::mem::take(&mut answers), &mut self.open);
            for (asked, question) in std::mem::take(&mut self.open) {
                match self.answer_now(&question) {
                    Some(answer) => answers.push((asked, answer)),
                    None => self.open.push((asked, question)),
                }
            }
        }
        self
    }
    fn answer_now(&self, question: &Question) -> Option<Answer> {
        if (self.holds)(question) { None } else { self.answer(question) }
    }

    fn hear(&mut self, heard: Heard) {
        let listens = |(_, question): &(Asked, Question)| matches!(question, Question::Heard(_));
        let (asked, _) = self.open.remove(self.open.iter().position(listens).unwrap());
        self.result =
            self.procedure.step(self.now, [(asked, Answer::Heard(heard))], &mut self.open);
        self.run();
    }
    fn hear_message(&mut self, message: Message) {
        self.hear(Heard::Notify { id: 5, notifier: OTHER, payload: message.encode() });
    }
    fn log(&self) -> Vec<String> {
        std::mem::take(&mut self.store.borrow_mut().log)
    }
}

fn writes_data(question: &Question) -> bool {
    matches!(question, Question::Request(Request::Op(spec)) if spec.name.starts_with("data."))
}

#[test]
fn bytes_come_back_and_the_map_knows_their_objects() {
    let mut world = World::new(Store::new(), |disk| async move {
        let data = Bytes::from((0..3 * OBJECT).map(|i| i as u8 | 1).collect::<Vec<_>>());
        disk.write(100, data.clone()).await.unwrap();
        assert_eq!(disk.read(100, data.len() as u64).await.unwrap(), data);
        let around = disk.read(0, SIZE).await.unwrap();
        assert!(around[..100].iter().chain(&around[100 + data.len()..]).all(|byte| *byte == 0));
        disk.discard(0, 2 * OBJECT as u64 + 50).await.unwrap();
        assert!(disk.read(0, 2 * OBJECT as u64 + 50).await.unwrap().iter().all(|byte| *byte == 0));
        assert_eq!(
            disk.read(2 * OBJECT as u64 + 50, 9).await.unwrap(),
            data[2 * OBJECT - 50..][..9]
        );
        assert_eq!(disk.write(SIZE - 1, data).await, Err(IoError::OutOfRange));
        disk.close().await;
    });
    // Unwatch needs no answer of the store.
    world.holds = |question| matches!(question, Question::Request(Request::Unwatch(_)));
    world.run();
    let store = world.store.borrow();
    assert_eq!(store.map, [0, 0, 1, 1, 0, 0, 0, 0]);
    assert_eq!(store.objects.len(), 2);
    assert!(store.locks.is_empty());
}

#[test]
fn an_object_is_in_the_map_before_it_is_written() {
    let mut world = World::new(Store::new(), |disk| async move {
        disk.write(0, Bytes::from(vec![1; 2 * OBJECT])).await.unwrap();
        disk.write(9, Bytes::from_static(b"x")).await.unwrap();
    });
    world.run();
    let log = world.log();
    let expected = [
        "lock rbd_header.id",
        "lock rbd_object_map.id",
        "map 0..1 1",
        "say Acquired",
        "map 1..2 1",
        "write data.0000000000000000",
        "write data.0000000000000001",
        "write data.0000000000000000",
    ];
    let mut sorted: Vec<&str> = log.iter().map(String::as_str).collect();
    let place = |what: &str| log.iter().position(|line| line == what).unwrap();
    assert!(place("map 0..1 1") < place("write data.0000000000000000"));
    assert!(place("map 1..2 1") < place("write data.0000000000000001"));
    let mut expected = expected.to_vec();
    sorted.sort();
    expected.sort();
    assert_eq!(sorted, expected);
}

#[test]
fn scattered_updates_that_wait_together_are_one_request_if_the_osd_can() {
    for (is_old_osd, expected) in [(false, 2), (true, 1 + 4)] {
        let mut store = Store::new();
        store.failing.extend(is_old_osd.then_some(("rbd.object_map_update_ranges", -95)));
        let mut world = World::new(store, |disk| async move {
            let write = |object: u64| disk.write(object << ORDER, Bytes::from_static(b"x"));
            futures_util::future::try_join_all([0, 0, 2, 3, 5, 7].map(write)).await.unwrap();
        });
        let store = world.run().store.borrow();
        assert_eq!((&store.map[..], store.flags), (&[1, 0, 1, 1, 0, 1, 0, 1][..], 0));
        // The map is also locked and loaded.
        assert_eq!(store.requests.iter().filter(|name| *name == MAP).count(), 2 + expected);
    }
}

#[test]
fn a_lock_whose_reply_timed_out_is_handed_over() {
    let mut store = Store::new();
    store.locks.insert(HEADER.into(), (ME, "auto 1".into()));
    store.failing.insert("lock.lock", -110);
    let mut world = World::new(store, |disk| async move {
        assert!(disk.write(0, "x".into()).await.is_err());
        std::future::pending::<()>().await;
    });
    world.run().store.borrow_mut().failing.clear();
    for _ in 0..2 {
        world.hear_message(Message::Request(ClientId { client: OTHER, watch: 1 }));
        world.run();
    }
    assert!(world.store.borrow().locks.is_empty());
}

#[test]
fn the_lock_is_given_up_after_writes_under_way() {
    let mut world = World::new(Store::new(), |disk| async move {
        disk.write(0, Bytes::from_static(b"one")).await.unwrap();
    });
    world.holds = writes_data;
    world.run();
    world.log();
    world.hear_message(Message::Request(ClientId { client: OTHER, watch: 1 }));
    assert_eq!(world.log(), ["answer 0"]);
    // The work ends here, and what attends with it: one more write keeps both.
    assert!(world.result.is_none() && !world.store.borrow().locks.is_empty());

    let mut world = World::new(Store::new(), |disk| async move {
        disk.write(0, Bytes::from_static(b"one")).await.unwrap();
        disk.write(0, Bytes::from_static(b"two")).await.unwrap();
    });
    world.holds = writes_data;
    world.run();
    world.hear_message(Message::Request(ClientId { client: OTHER, watch: 1 }));
    world.log();
    world.holds = |_| false;
    world.run();
    let log = world.log();
    let place = |what: &str| log.iter().position(|line| line == what);
    let (one, unlock) = (place("write data.0000000000000000"), place("unlock rbd_header.id"));
    assert!(one.is_some() && one < unlock, "{log:?}");
    // It is locked again for the second write.
    assert!(unlock < place("lock rbd_header.id"), "{log:?}");
    assert!(world.result.is_some());
}

#[test]
fn a_client_with_a_new_global_id_recognizes_its_locks() {
    for loses_watch in [false, true] {
        let mut world = World::new(Store::new(), |disk| async move {
            for object in 0..3 {
                disk.write(object << ORDER, "data".into()).await?;
            }
            disk.close().await;
            Ok::<_, IoError>(())
        });
        world.holds = writes_data;
        world.run();
        for _ in 0..3 {
            world.store.borrow_mut().client += 1;
            if loses_watch {
                world.hear(Heard::Lost { errno: types::errno::ENOTCONN });
            }
            let held = world.open.iter().position(|(_, question)| writes_data(question));
            let (asked, write) = world.open.remove(held.expect("the client still writes"));
            let reply = world.answer(&write).map(|answer| (asked, answer));
            world.result = world.procedure.step(UTime::default(), reply, &mut world.open);
            world.run();
        }
        assert_eq!(world.result, Some(Ok(())));
        assert!(!world.log().iter().any(|line| line.contains("blocklist")));
        assert_eq!(world.store.borrow().locks.get(HEADER), None);
    }
}

#[test]
fn a_blocklisted_client_ends_its_writes_at_once() {
    let mut world = World::new(Store::new(), |disk| async move {
        let first = disk.write(0, Bytes::from_static(b"one")).await;
        (first, disk.write(0, Bytes::from_static(b"two")).await)
    });
    world.holds = writes_data;
    world.run();
    world.hear(Heard::Lost { errno: -108 });
    let lost = Err(IoError::Lost { errno: -108 });
    assert_eq!(world.result, Some((lost.clone(), lost)));
}

#[test]
fn closing_ends_when_the_image_is_lost_during_the_drain() {
    let mut world = World::new(Store::new(), |disk| async move {
        disk.locked(async |_| Ok::<_, IoError>(())).await.unwrap();
        futures_util::future::join(disk.write(0, "one".into()), disk.close()).await.0
    });
    world.holds = writes_data;
    world.run();
    world.hear(Heard::Lost { errno: -108 });
    assert_eq!(world.result, Some(Err(IoError::Lost { errno: -108 })));
}

#[test]
fn a_refused_write_is_submitted_again_only_with_its_permit() {
    use std::task::{Context, Poll};
    use types::errno::{EOPNOTSUPP, ESTALE};
    /// It ends after this many submissions.
    struct Submissions(Rc<RefCell<Store>>, usize);
    impl Permit for Submissions {
        fn poll_permit(&self, _: &mut Context<'_>) -> Poll<bool> {
            Poll::Ready(self.0.borrow().log.iter().filter(|line| *line == "fence").count() < self.1)
        }
    }
    for (refusal, permitted, expected) in [
        (ESTALE, 2, Ok(())),
        (ESTALE, 1, Err(IoError::Abandoned)),
        (EOPNOTSUPP, 2, Err(IoError::NoFence)),
    ] {
        let store = Rc::new(RefCell::new(Store { refusals: vec![refusal], ..Store::new() }));
        let permit = Rc::new(Submissions(store.clone(), permitted));
        let mut world = World::new(Store::new(), |disk| async move {
            disk.fenced(permit).write(0, "one".into()).await
        });
        world.store = store;
        assert_eq!(world.run().result, Some(expected.clone()));
        assert_eq!(world.store.borrow().objects.len(), usize::from(expected.is_ok()));
    }
}

#[test]
fn a_fenced_write_expires_with_the_lease_or_an_earlier_permit() {
    use std::task::{Context, Poll};
    use std::time::Duration;
    use types::Instant;
    struct Until(Instant);
    impl Permit for Until {
        fn poll_permit(&self, _: &mut Context<'_>) -> Poll<bool> {
            Poll::Ready(true)
        }
        fn expires_at(&self) -> Instant {
            self.0
        }
    }
    for (permit_ms, expected_ms) in [(60_000, 4500), (2000, 2000)] {
        let permit = Rc::new(Until(Instant::ZERO + Duration::from_millis(permit_ms)));
        let mut world = World::new(Store::new(), |disk| async move {
            disk.fenced(permit).write(0, "one".into()).await
        });
        assert_eq!(world.run().result, Some(Ok(())));
        let fences = &world.store.borrow().fences;
        assert_eq!(Vec::from_iter(fences.iter().map(|f| f.valid_for.as_millis())), [expected_ms]);
    }
}

#[test]
fn a_living_holder_is_asked_and_a_dead_one_is_shut_out_before_its_lock_is_broken() {
    for lives in [true, false] {
        let mut store = Store::new();
        store.locks.insert(HEADER.into(), (OTHER, "auto 7".into()));
        store.watchers = if lives { vec![(OTHER, 7)] } else { vec![(OTHER, 8)] };
        let mut world = World::new(store, |disk| async move {
            disk.write(0, Bytes::from_static(b"one")).await.unwrap();
        });
        // The store does not say that the lock is free: that is waited for, and then looked at.
        world.run();
        let log = world.log();
        let command = r#"{"prefix":"osd blocklist","blocklistop":"add","addr":"10.0.0.1:0/4200"}"#;
        let expected: &[&str] = match lives {
            true => &["say Request", "sleep 10000 ms", "lock rbd_header.id"],
            false => &[command, "newest map", "break_lock rbd_header.id", "lock rbd_header.id"],
        };
        assert_eq!(log[..expected.len()], *expected);
        assert!(world.result.is_some());
    }
}

#[test]
fn a_setting_turns_blocklisting_off() {
    let mut store = Store::new();
    store.locks.insert(HEADER.into(), (OTHER, "auto 7".into()));
    store.metadata = vec![("conf_rbd_blocklist_on_break_lock".into(), "false".into())];
    let mut world = World::new(store, |disk| async move {
        disk.write(0, Bytes::from_static(b"one")).await.unwrap();
    });
    world.run();
    assert_eq!(world.log()[..2], ["break_lock rbd_header.id", "lock rbd_header.id"]);
}

#[test]
fn a_map_that_cannot_be_written_is_marked_invalid() {
    let mut store = Store::new();
    store.failing.insert("rbd.object_map_update", -5);
    let mut world = World::new(store, |disk| async move {
        disk.write(0, Bytes::from_static(b"one")).await.unwrap();
    });
    world.run();
    let log = world.log();
    let place = |what: &str| log.iter().position(|line| line == what).unwrap();
    assert!(place("invalid") < place("write data.0000000000000000"));

    // Where that fails too, nothing is written.
    let mut store = Store::new();
    store.failing.extend([("rbd.object_map_update", -5), ("rbd.set_flags", -5)]);
    let mut world = World::new(store, |disk| async move {
        disk.write(0, Bytes::from_static(b"one")).await.is_err()
    });
    world.run();
    assert_eq!(world.result, Some(true));
    assert!(world.store.borrow().objects.is_empty());
}

#[test]
fn an_invalid_map_claims_nothing_once_this_client_writes() {
    let context = SnapContext { seq: 3, snaps: vec![3] };
    let store = Store { flags: features::flag::OBJECT_MAP_INVALID, context, ..Store::new() };
    let mut world = World::new(store, |disk| async move { disk.write(0, "one".into()).await });
    assert_eq!(world.run().result, Some(Ok(())));
    assert_eq!(world.store.borrow().map, [2; 8]);
    assert!(world.log().contains(&"map 0..8 2".into()), "the snapshot's map is repaired");
}

#[test]
fn new_maps_claim_nothing_and_are_refused_under_the_kernel() {
    for (cookie, expected) in [(7, Ok(())), (0xffff << 48 | 1, Err(crate::Error::HasWatchers(1)))] {
        let (context, watchers) = (SnapContext { seq: 3, snaps: vec![3] }, vec![(OTHER, cookie)]);
        let store = Store { features: features::EXCLUSIVE_LOCK, context, watchers, ..Store::new() };
        let mut world = World::new(store, |disk| async move {
            crate::operations::features::enable(&*disk.image().await?, features::OBJECT_MAP).await
        });
        assert_eq!(world.run().result, Some(expected.clone()));
        let is_pending_map = |line: &&String| line.starts_with("create") && line.ends_with(" 2");
        assert_eq!(
            world.log().iter().filter(is_pending_map).count(),
            2 * usize::from(expected.is_ok())
        );
    }
}

/// librbd's flatten would skip the object, and lose the parent's data.
#[test]
fn an_interrupted_change_of_a_clone_does_not_claim_that_the_object_exists() {
    use crate::lock::forward::Run;
    use crate::notify::messages::Operation;
    for operation in [None, Some(Operation::Flatten), Some(Operation::RebuildObjectMap)] {
        let mut store = Store { parent: true, ..Store::new() };
        store.objects.insert("parent.0000000000000000".into(), vec![7; OBJECT]);
        let is_flatten = operation == Some(Operation::Flatten);
        let mut world = World::new(store, |disk| async move {
            match operation {
                None => drop(disk.write(0, "one".into()).await),
                Some(Operation::Flatten) => drop(disk.copy_up(0).await),
                Some(other) => drop(disk.open.run(&other, &|_, _| ()).await),
            }
            disk.close().await;
        });
        world.holds = match is_flatten {
            true => |question| {
                writes_data(question)
                    && matches!(question, Question::Request(Request::Op(spec)) if spec.ops[0].code == OpCode::CALL)
            },
            false => writes_data,
        };
        assert_eq!((world.run().result, world.store.borrow().map[0]), (None, 2));
        world.holds = |_| false;
        assert!(world.run().result.is_some());
        let store = world.store.borrow();
        assert_eq!(store.map[0], u8::from(store.objects.contains_key("data.0000000000000000")));
    }
}

#[test]
fn a_clone_shows_its_parent_and_copies_up_what_it_changes() {
    for has_snapshot in [false, true] {
        let mut store = Store::new();
        store.parent = true;
        if has_snapshot {
            store.context = SnapContext { seq: 3, snaps: vec![3] };
        }
        store.objects.insert("parent.0000000000000001".into(), vec![7; OBJECT]);
        let mut world = World::new(store, |disk| async move {
            let (second, object) = (OBJECT as u64, OBJECT as u64);
            assert!(disk.read(second, object).await.unwrap().iter().all(|byte| *byte == 7));
            disk.write(second + 5000, Bytes::from_static(b"new")).await.unwrap();
            let data = disk.read(second, object).await.unwrap();
            assert_eq!((&data[4999..5004], data[0], data[OBJECT - 1]), (&b"\x07new\x07"[..], 7, 7));
            disk.discard(second, object).await.unwrap();
            assert!(disk.read(second, object).await.unwrap().iter().all(|byte| *byte == 0));
        });
        world.run();
        assert!(world.result.is_some());
        let log = world.log();
        let in_snapshot = log.iter().filter(|line| *line == "map 1..2 1").count();
        assert_eq!(in_snapshot, usize::from(has_snapshot));
        assert!(log.contains(&"copy up data.0000000000000001".into()));
        assert_eq!(world.store.borrow().objects["parent.0000000000000001"], vec![7; OBJECT]);
    }
}

#[test]
fn a_read_in_parts_returns_one_version_of_an_object() {
    const NAME: &str = "data.0000000000000000";
    const LEN: usize = 2 * PART_BYTES as usize;
    let mut store = Store { order: LEN.ilog2() as u8, ..Store::new() };
    store.objects.insert(NAME.into(), vec![1; LEN]);
    let mut world = World::new(store, |disk| async move {
        let all = RefCell::new(vec![0; LEN]);
        let take = |at: u64, part: Bytes| {
            all.borrow_mut()[at as usize..][..part.len()].copy_from_slice(&part);
        };
        disk.read_in_parts((0, LEN as u64), |_| None, take).await.unwrap();
        all.into_inner()
    });
    world.holds = |question| {
        matches!(question, Question::Request(Request::Op(spec))
            if spec.name == NAME && spec.ops[0].extent().offset == PART_BYTES)
    };
    world.run();
    // Another client overwrites the object between the parts.
    world.store.borrow_mut().objects.insert(NAME.into(), vec![2; LEN]);
    world.store.borrow_mut().version += 1;
    world.holds = |_| false;
    assert!(world.run().result == Some(vec![2; LEN]));
}

/// A server has a task, and so a waker, for each request.
#[test]
fn a_completed_write_leaves_no_waker_behind() {
    #![expect(clippy::disallowed_types, reason = "the count of an Arc shows who has the waker")]
    use std::sync::Arc;
    use std::task::{Context, Wake, Waker};
    struct Task(Waker);
    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.wake_by_ref();
        }
    }
    let mut world = World::new(Store::new(), |disk| async move {
        let (mut write, mut task) = (pin!(disk.write(0, Bytes::from_static(b"x"))), None);
        let run = std::future::poll_fn(|context| {
            let task = task.get_or_insert_with(|| Arc::new(Task(context.waker().clone())));
            write.as_mut().poll(&mut Context::from_waker(&task.clone().into()))
        });
        run.await.unwrap();
        Arc::strong_count(&task.unwrap())
    });
    assert_eq!(world.run().result, Some(1));
}

#[test]
fn writes_wait_for_their_limit() {
    let mut store = Store::new();
    store.metadata = vec![("conf_rbd_qos_write_iops_limit".into(), "1".into())];
    let mut world = World::new(store, |disk| async move {
        for _ in 0..3 {
            disk.write(0, Bytes::from_static(b"x")).await.unwrap();
        }
    });
    world.run();
    let log = world.log();
    let slept = log.iter().filter(|line| line.starts_with("sleep")).collect::<Vec<_>>();
    assert_eq!(slept, ["sleep 1000 ms", "sleep 2000 ms"]);
}
