//! The state machine on a thread of its own, and the line by which every other thread reaches it.
//!
//! Asks that come while the thread works wait together and are taken at once: it is woken once for all of them.

use crate::notices::Notices;
use crate::post::{self, Post};
use crate::transport::SOCKET_BUDGET;
use objecter::{ClientConfig, ClientNode, Completion, Request, RequestId};
use runtime::hop::{self, Port};
use runtime::tokio_driver;
use runtime::uring::{Resources, Ring};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;
use types::Epoch;
use types::node::{CoreId, Effect, Input, LogLevel, Node, ReceiveMemory};
use types::time::{Instant, Now};

/// A callback that receives each line of the client's log.
pub type Log = Arc<dyn Fn(LogLevel, &str) + Send + Sync>;

/// A look at the client's state.
type Look = Box<dyn FnOnce(&ClientNode) + Send>;

pub(crate) enum Ask {
    /// Without `reply` it does not matter how it ends.
    Request {
        request: Request,
        reply: Option<oneshot::Sender<Completion>>,
    },
    /// Some future was dropped: requests whose answers have no receiver are given up.
    GiveUp,
    Look(Look),
    SetLocalOptions(BTreeMap<String, String>),
    Stop,
}

/// Where asks wait for the client's thread.
pub(crate) struct Line {
    asks: Mutex<Asks>,
    /// [`ClientNode::reply_epoch`]. It is stored before the replies are delivered.
    reply_epoch: AtomicU32,
}

struct Asks {
    waiting: Vec<Ask>,
    /// Wakes the thread where it sleeps.
    port: Port<()>,
    has_ended: bool,
}

/// The client's end of the line.
const CLIENT: CoreId = CoreId(0);

impl Line {
    fn asks(&self) -> MutexGuard<'_, Asks> {
        // Nothing that is done under it leaves it half done.
        self.asks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn reply_epoch(&self) -> Epoch {
        Epoch(self.reply_epoch.load(Ordering::Acquire))
    }

    /// After the client's end this drops `ask`, and with it the sender of an answer.
    pub(crate) fn ask(&self, ask: Ask) {
        let mut asks = self.asks();
        if asks.has_ended {
            return;
        }
        let is_first = asks.waiting.is_empty();
        asks.waiting.push(ask);
        if is_first {
            asks.port.push(CLIENT, ());
            asks.port.flush();
        }
    }
}

/// Ends the line with the thread, in whatever way that ends.
struct End(Arc<Line>, Arc<Post>);
impl Drop for End {
    fn drop(&mut self) {
        let mut asks = self.0.asks();
        asks.has_ended = true;
        let left = std::mem::take(&mut asks.waiting);
        drop(asks);
        // Wakes those who wait for answers.
        drop(left);
        self.1.deliver();
    }
}

/// A client as a node that others ask.
struct Engine {
    client: ClientNode,
    line: Arc<Line>,
    replies: BTreeMap<RequestId, oneshot::Sender<Completion>>,
    notices: Arc<Notices>,
    post: Arc<Post>,
    /// Keeps its memory from one turn to the next.
    taken: Vec<Ask>,
}

type Fx = Vec<Effect<()>>;

impl Engine {
    fn take_asks(&mut self, now: Now, fx: &mut Fx) {
        let mut taken = std::mem::take(&mut self.taken);
        std::mem::swap(&mut taken, &mut self.line.asks().waiting);
        for ask in taken.drain(..) {
            match ask {
                Ask::Request { request, reply } => {
                    let id = self.client.submit(now, request, fx);
                    if let Some(reply) = reply {
                        self.replies.insert(id, reply);
                    }
                }
                Ask::GiveUp => self.give_up(),
                Ask::Look(look) => look(&self.client),
                Ask::SetLocalOptions(options) => self.client.set_local_options(options),
                Ask::Stop => self.client.on_input(now, Input::Stop, fx),
            }
        }
        self.taken = taken;
    }

    fn give_up(&mut self) {
        let client = &mut self.client;
        self.replies.retain(|id, reply| !(reply.is_closed() && client.cancel(*id)));
    }

    fn deliver(&mut self, now: Now, fx: &mut Fx) {
        self.line.reply_epoch.store(self.client.reply_epoch().0, Ordering::Release);
        let mut unwanted = Vec::new();
        for (id, completion) in self.client.take_completions() {
            if let Completion::Watching(watch) = completion {
                self.notices.open(watch);
            }
            // A request may have been given up in the turn in which it was answered.
            let left = match self.replies.remove(&id) {
                Some(reply) => reply.send(completion).err(),
                None => Some(completion),
            };
            if let Some(Completion::Watching(watch)) = left {
                unwanted.push(watch);
            }
        }
        self.post.deliver();
        for (watch, heard) in self.client.take_notices() {
            self.notices.push(watch, heard);
        }
        for watch in unwanted {
            self.notices.close(watch);
            self.client.submit(now, Request::Unwatch(watch), fx);
        }
    }
}

impl Node for Engine {
    type Hop = ();

    fn use_receive_memory(&mut self, memory: Rc<dyn ReceiveMemory>) {
        self.client.use_receive_memory(memory);
    }

    fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Fx) {
        match input {
            Input::Hop { .. } => self.take_asks(now, fx),
            input => self.client.on_input(now, input, fx),
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.deliver(now, fx);
    }

    fn next_deadline(&self) -> Instant {
        self.client.next_deadline()
    }
}

/// Starts the client's thread, which ends after [`Ask::Stop`].
pub(crate) fn start(
    config: ClientConfig,
    post: Arc<Post>,
    log: Log,
) -> io::Result<(Arc<Line>, Arc<Notices>)> {
    let seed = runtime::clock::seed()?;
    let (mut ports, _) = hop::mesh(2)?;
    let callers = ports.pop().expect("two ports were asked for");
    let port = ports.pop().expect("two ports were asked for");
    let asks = Asks { waiting: Vec::new(), port: callers, has_ended: false };
    let line = Line { asks: Mutex::new(asks), reply_epoch: AtomicU32::new(0) };
    let (line, notices) = (Arc::new(line), Arc::new(Notices::default()));
    let (own_line, own_notices) = (line.clone(), notices.clone());
    let body = move || {
        post::collect();
        let _end = End(own_line.clone(), post.clone());
        let mut client = ClientNode::new(config, seed);
        client.use_socket_budget(&SOCKET_BUDGET);
        let engine = Engine {
            client,
            line: own_line,
            replies: BTreeMap::new(),
            notices: own_notices,
            post,
            taken: Vec::new(),
        };
        let say = log.clone();
        let resources = Resources {
            listeners: Vec::new(),
            device: None,
            port,
            cpu: None,
            rdma: None,
            cpu_latency: None,
            log: Box::new(move |_, level, text| say(level, text)),
        };
        let ended = match Ring::open() {
            Ok(ring) => ring.run(engine, resources),
            // Containers often refuse io_uring.
            Err(_) => tokio_driver::run_core(engine, resources),
        };
        if let Err(e) = ended {
            log(LogLevel::Error, &format!("the client has stopped: {e}"));
        }
    };
    std::thread::Builder::new().name("kermes-client".into()).spawn(body)?;
    Ok((line, notices))
}
