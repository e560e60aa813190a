//! Each request has one completion, which names it.

use super::*;

fn client() -> ClientNode {
    let config = ClientConfig {
        name: AuthName::new(EntityKind::Client, "a"),
        key: None,
        required: Required::default(),
        monitors: Vec::new(),
        hostname: String::new(),
        connect_timeout: Duration::from_secs(1),
        to_cores: false,
    };
    ClientNode::new(config, [1; 32])
}

fn submit(node: &mut ClientNode, request: Request) -> RequestId {
    node.submit(Now::default(), request, &mut Fx::<()>::new())
}

fn stat() -> Request {
    Request::Op(OpSpec::new(PoolId(1), "", "object", vec![Op::stat()]))
}

#[test]
fn a_client_that_gives_up_fails_each_open_request_once() {
    let mut node = client();
    let object = "object".into();
    let watch = Request::Watch { pool: PoolId(1), nspace: String::new(), object, timeout: None };
    let watch = submit(&mut node, watch);
    let mut ops: Vec<RequestId> = (0..20).map(|_| submit(&mut node, stat())).collect();
    assert!(node.cancel(ops.remove(7)));

    node.fail_all(Failure::NoMonitor);
    let failed: Vec<RequestId> = node.take_completions().map(|(id, _)| id).collect();
    assert_eq!(failed, [ops, vec![watch]].concat());
    assert_eq!(node.objecter.pending(), 0);
}

#[test]
fn only_the_reply_of_a_listing_is_read_as_a_page() {
    let mut node = client();
    let cursor = HObject::min();
    let list = Request::List { pool: PoolId(1), nspace: String::new(), cursor, count: 1 };
    let [list, op] = [list, stat()].map(|request| submit(&mut node, request));
    let (now, fx) = (Now::default(), &mut Fx::<()>::new());
    node.serve_list(now, list, fx);
    assert!(node.objecter.has(list.tid()) && node.objecter.has(op.tid()));

    let empty =
        OpReply { result: 0, user_version: 0, version: Default::default(), outcomes: Vec::new() };
    for id in [list, op] {
        let done = ObjecterEvent::Done { tid: id.tid(), result: Ok(empty.clone()) };
        node.on_objecter_event(now, done, fx);
    }
    let completions: Vec<Completion> = node.take_completions().map(|(_, it)| it).collect();
    assert!(matches!(completions[..], [Completion::Failed(Failure::BadReply), Completion::Op(_)]));
    assert!(node.listings.is_empty());
}
