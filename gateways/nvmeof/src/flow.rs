//! The commands of one queue between their arrival and their execution, and the responses to them.
//!
//! A command is admitted when there is memory for its data. Only then is that data fetched from the host, or read from
//! the cluster. A queue may always have one command, so a host that does not read its responses cannot stop another.

use crate::spec::{Command, Completion, Direction, Fuse, Sgl, Status};
use bytes::Bytes;
use std::cell::Cell;
use std::collections::VecDeque;
use std::rc::Rc;
use types::node::ConnId;

pub const QUEUE_ENTRIES_MAX: usize = 256;
/// The most data in a capsule. A write of up to this size takes one round trip.
pub const CAPSULE_DATA_MAX: usize = 16 << 10;
/// The most data of a command.
pub const TRANSFER_BYTES_MAX: usize = 1 << 20;
/// The data of the admitted commands of a queue, and of a core.
const QUEUE_BYTES_MAX: usize = 32 << 20;
const CORE_BYTES_MAX: usize = 256 << 20;

/// What the target asks of a queue's transport.
pub enum Output {
    /// Get the command's data from the host.
    Fetch(Command),
    Respond(Response),
    /// End the connection behind the earlier responses.
    Close,
}

pub(crate) type Outputs = Vec<(ConnId, Output)>;

pub struct Response {
    pub command: Command,
    pub completion: Completion,
    /// All the data that the command has asked for, or none.
    pub data: Bytes,
    /// The transport keeps it until the response is sent.
    pub charge: Option<Charge>,
}

/// The outcome of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reply {
    pub status: Status,
    pub result: u64,
    pub data: Bytes,
}

impl Reply {
    pub const DONE: Self = Self::result(0);

    pub const fn result(result: u64) -> Self {
        Self { status: Status::SUCCESS, result, data: Bytes::new() }
    }

    pub fn data(data: impl Into<Bytes>) -> Self {
        Self { status: Status::SUCCESS, result: 0, data: data.into() }
    }
}

impl From<Status> for Reply {
    fn from(status: Status) -> Self {
        (status, 0).into()
    }
}

impl From<(Status, u64)> for Reply {
    fn from((status, result): (Status, u64)) -> Self {
        Self { status, result, data: Bytes::new() }
    }
}

/// The bytes that the commands of a queue hold, and those of its core.
struct Account {
    queue: Cell<usize>,
    core: Rc<Cell<usize>>,
}

/// Memory that counts against a queue and its core until this is dropped.
pub struct Charge(Rc<Account>, usize);

impl Drop for Charge {
    fn drop(&mut self) {
        self.0.queue.update(|bytes| bytes - self.1);
        self.0.core.update(|bytes| bytes - self.1);
    }
}

pub(crate) struct Request {
    pub command: Command,
    /// The data from the host, or why the command is refused. It is `None` until it has been fetched.
    data: Option<Result<Bytes, Status>>,
}

impl Request {
    fn new(command: Command, capsule: Result<Bytes, Status>, bytes_max: usize) -> Self {
        let len = command.data_len();
        let data = capsule.and_then(|capsule| match (command.direction(), command.sgl()) {
            _ if command.fuse() == Fuse::Reserved => Err(Status::INVALID_FIELD),
            (Direction::None, _) => Ok(Some(Bytes::new())),
            _ if len > bytes_max => Err(Status::INVALID_FIELD),
            (Direction::ToController, Sgl::InCapsule { offset }) => {
                match (capsule.len() as u64).checked_sub(offset) {
                    None => Err(Status::INVALID_SGL_OFFSET),
                    Some(rest) if rest < len as u64 => Err(Status::INVALID_SGL_LENGTH),
                    Some(_) if len == capsule.len() => Ok(Some(capsule)),
                    Some(_) => Ok(Some(capsule.slice(offset as usize..offset as usize + len))),
                }
            }
            (_, Sgl::InCapsule { .. } | Sgl::Unknown) => Err(Status::INVALID_SGL_TYPE),
            (Direction::ToController, _) => Ok(None),
            (Direction::ToHost, _) => Ok(Some(Bytes::new())),
        });
        Self { command, data: data.transpose() }
    }

    fn refused(command: Command, status: Status) -> Self {
        Self { command, data: Some(Err(status)) }
    }

    /// Takes the data of a request that is ready to run.
    pub fn take_data(&mut self) -> Result<Bytes, Status> {
        self.data.take().expect("a job runs once, when its data has arrived")
    }

    fn bytes(&self) -> usize {
        let has_data = self.command.direction() != Direction::None;
        if has_data && !matches!(self.data, Some(Err(_))) { self.command.data_len() } else { 0 }
    }
}

/// A command, or a fused pair of commands.
pub(crate) struct Job {
    pub request: Request,
    /// The first command of a pair.
    pub fused: Option<Box<Request>>,
    charge: Option<Charge>,
}

impl Job {
    fn requests(&mut self) -> impl Iterator<Item = &mut Request> {
        self.fused.as_deref_mut().into_iter().chain([&mut self.request])
    }

    fn is_ready(&mut self) -> bool {
        self.requests().all(|request| request.data.is_some())
    }
}

impl From<Request> for Job {
    fn from(request: Request) -> Self {
        Self { request, fused: None, charge: None }
    }
}

pub(crate) struct Flow {
    conn: ConnId,
    account: Rc<Account>,
    /// The queue's ID and size, and its head unless flow control is off.
    id: u16,
    entries: u16,
    head: Option<u16>,
    /// The commands that have no response yet.
    outstanding: usize,
    /// The first command of a fused pair. ESXi sends other commands before the second, so it waits through those.
    unpaired: Option<Box<Request>>,
    waiting: VecDeque<Job>,
    fetching: VecDeque<Job>,
}

impl Flow {
    /// `core` counts the bytes of all queues of the core.
    pub fn new(conn: ConnId, core: Rc<Cell<usize>>) -> Self {
        Self {
            conn,
            account: Rc::new(Account { queue: Cell::new(0), core }),
            id: 0,
            entries: 1,
            head: Some(0),
            outstanding: 0,
            unpaired: None,
            waiting: VecDeque::new(),
            fetching: VecDeque::new(),
        }
    }

    /// Sets the parameters of a Connect command.
    pub fn connect(&mut self, id: u16, entries: u16, has_flow_control: bool) {
        (self.id, self.entries, self.head) = (id, entries, has_flow_control.then_some(0));
    }

    pub fn outstanding(&self) -> usize {
        self.outstanding
    }

    /// Queues a command, which is refused if it has more than `bytes_max` of data.
    pub fn push(&mut self, command: Command, capsule: Result<Bytes, Status>, bytes_max: usize) {
        self.outstanding += 1;
        let request = Request::new(command, capsule, bytes_max);
        let alone = |command| Job::from(Request::refused(command, Status::MISSING_FUSED));
        let job = match command.fuse() {
            Fuse::First => match self.unpaired.replace(Box::new(request)) {
                Some(earlier) => alone(earlier.command),
                None => return,
            },
            Fuse::Second => match self.unpaired.take() {
                Some(first) => Job { request, fused: Some(first), charge: None },
                None => alone(command),
            },
            Fuse::None | Fuse::Reserved => request.into(),
        };
        self.waiting.push_back(job);
    }

    /// Admits waiting commands until one can run.
    pub fn next_job(&mut self, outputs: &mut Outputs) -> Option<Job> {
        loop {
            let bytes: usize = self.waiting.front_mut()?.requests().map(|r| r.bytes()).sum();
            let Account { queue, core } = &*self.account;
            let fits =
                queue.get() + bytes <= QUEUE_BYTES_MAX && core.get() + bytes <= CORE_BYTES_MAX;
            if !fits && queue.get() > 0 {
                return None;
            }
            queue.update(|held| held + bytes);
            core.update(|held| held + bytes);
            let mut job = self.waiting.pop_front()?;
            job.charge = Some(Charge(self.account.clone(), bytes));
            if job.is_ready() {
                return Some(job);
            }
            let lacking = job.requests().filter(|request| request.data.is_none());
            outputs.extend(lacking.map(|request| (self.conn, Output::Fetch(request.command))));
            self.fetching.push_back(job);
        }
    }

    /// Takes the data that was fetched for `command`. Returns its job if that can run now.
    pub fn supply(&mut self, command: &Command, data: Result<Bytes, Status>) -> Option<Job> {
        let is_it = |request: &Request| request.data.is_none() && request.command == *command;
        let index = self.fetching.iter_mut().position(|job| job.requests().any(|r| is_it(r)))?;
        self.fetching[index].requests().find(|request| is_it(request))?.data = Some(data);
        if self.fetching[index].is_ready() { self.fetching.remove(index) } else { None }
    }

    /// Responds to the commands of a job.
    pub fn finish(&mut self, job: Job, mut reply: Reply, outputs: &mut Outputs) {
        if let Some(first) = job.fused {
            self.respond(first.command, reply.status.into(), None, outputs);
            if reply.status == Status::COMPARE_FAILURE {
                reply.status = Status::FAILED_FUSED;
            }
        }
        self.respond(job.request.command, reply, job.charge, outputs);
    }

    /// Frees the entry of a command that has ended.
    pub fn retire(&mut self) {
        self.outstanding -= 1;
        self.head = self.head.map(|head| (head + 1) % self.entries);
    }

    pub fn respond(
        &mut self,
        command: Command,
        Reply { status, result, mut data }: Reply,
        charge: Option<Charge>,
        outputs: &mut Outputs,
    ) {
        self.retire();
        let head = self.head.unwrap_or(Completion::NO_FLOW_CONTROL);
        let completion = Completion { result, head, queue: self.id, id: command.id(), status };
        // A host expects its whole buffer to be filled.
        let wants_data = status.is_success() && command.direction() == Direction::ToHost;
        let len = if wants_data { command.data_len() } else { 0 };
        if data.len() != len {
            let mut resized = Vec::from(data);
            resized.resize(len, 0);
            resized.shrink_to_fit();
            data = resized.into();
        }
        outputs.push((self.conn, Output::Respond(Response { command, completion, data, charge })));
    }
}
