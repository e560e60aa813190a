//! The target's end of a queue pair. It starts no more work than fits its send queue.

use super::{READS_MAX, Remote, WORK_REQUESTS_MAX, Work};
use crate::flow::{Charge, QUEUE_ENTRIES_MAX, Response};
use crate::spec::{Command, Direction, Sgl, Status};
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use types::node::ConnId;

const RESPONSE_REQUESTS_MAX: usize = WORK_REQUESTS_MAX - READS_MAX as usize;

type Works = Vec<(ConnId, Work)>;

/// Why a connection must end.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    #[error("a capsule of {0} bytes is shorter than a command")]
    Short(usize),
    #[error("the host sends commands, but does not receive their responses")]
    Unreceived,
}

pub struct Connection {
    conn: ConnId,
    reads_max: usize,
    /// The commands whose data is needed. The first `reads_max` of them are being read.
    fetches: VecDeque<Command>,
    waiting: VecDeque<Response>,
    /// The responses in flight, each with its number of work requests and its memory.
    sending: VecDeque<(usize, Option<Charge>)>,
    response_requests: usize,
}

impl Connection {
    pub fn new(conn: ConnId, reads_max: u8) -> Self {
        let (fetches, waiting, sending) = Default::default();
        Self { conn, reads_max: reads_max.into(), fetches, waiting, sending, response_requests: 0 }
    }

    /// Returns the command in a capsule, and its data or the status with which it is refused.
    pub fn receive(&self, mut capsule: Bytes) -> Result<(Command, Result<Bytes, Status>), Fault> {
        if self.waiting.len() > QUEUE_ENTRIES_MAX {
            return Err(Fault::Unreceived);
        }
        let command = Command(*capsule.first_chunk().ok_or(Fault::Short(capsule.len()))?);
        capsule.advance(Command::BYTES);
        let is_for_tcp = command.sgl() == Sgl::Transport && command.direction() != Direction::None;
        Ok((command, if is_for_tcp { Err(Status::INVALID_SGL_TYPE) } else { Ok(capsule) }))
    }

    pub fn fetch(&mut self, command: Command, works: &mut Works) {
        self.fetches.push_back(command);
        if self.fetches.len() <= self.reads_max {
            works.push((self.conn, read(&command)));
        }
    }

    /// Returns the command whose data has arrived.
    pub fn on_read(&mut self, works: &mut Works) -> Option<Command> {
        works.extend(self.fetches.get(self.reads_max).map(|next| (self.conn, read(next))));
        self.fetches.pop_front()
    }

    pub fn respond(&mut self, response: Response, works: &mut Works) {
        self.waiting.push_back(response);
        self.send(works);
    }

    /// Frees the memory of the oldest response.
    pub fn on_sent(&mut self, works: &mut Works) {
        self.response_requests -= self.sending.pop_front().map_or(0, |(requests, _)| requests);
        self.send(works);
    }

    fn send(&mut self, works: &mut Works) {
        // A response takes a WRITE and a SEND at most.
        while self.response_requests + 2 <= RESPONSE_REQUESTS_MAX
            && let Some(Response { command, completion, data, charge }) = self.waiting.pop_front()
        {
            let data = (!data.is_empty()).then(|| (remote(&command), data));
            let invalidate = match command.sgl() {
                Sgl::Keyed { key, invalidate: true, .. } if command.data_len() > 0 => Some(key),
                _ => None,
            };
            let requests = 1 + usize::from(data.is_some());
            self.response_requests += requests;
            self.sending.push_back((requests, charge));
            works.push((
                self.conn,
                Work::Respond { data, completion: completion.encode(), invalidate },
            ));
        }
    }
}

fn read(command: &Command) -> Work {
    Work::Read { from: remote(command), len: command.data_len() }
}

fn remote(command: &Command) -> Remote {
    match command.sgl() {
        Sgl::Keyed { address, key, .. } => (address, key),
        other => unreachable!("a command with {other:?} is refused before its data is moved"),
    }
}
