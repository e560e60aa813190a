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
fn a_client_that_gives_up_fails_the_operations_of_tasks_and_later_ones() {
    let mut node = client();
    let start = |node: &mut ClientNode| {
        let spec = OpSpec::new(PoolId(1), "", "object", vec![Op::stat()]);
        node.start_op(Now::default(), spec.into(), &mut Fx::<()>::new())
    };
    let context = Context::from_waker(Waker::noop());
    let before = start(&mut node);
    assert!(node.poll_op(before, &context).is_pending());

    node.fail_all(Failure::NoMonitor);
    for id in [before, start(&mut node)] {
        assert_eq!(node.poll_op(id, &context), Poll::Ready(Err(Failure::NoMonitor)));
    }
    assert_eq!((node.take_completions().count(), node.pending_ops()), (0, 0));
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
