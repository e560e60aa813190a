//! Reads that one chunk serves alone, which is almost every small read of encoded data.
//!
//! Such a read needs no task: it is one read of the local store, or one request and its reply. If
//! that is late or brings anything but the data, the read continues as an ordinary [`Read`].

use super::hedge::PATIENCE_MIN;
use super::holder::{data_reply, object_of};
use super::manifest::{BLOCK_BYTES, Check, Checked, is_zeros};
use super::primary::Primary;
use super::read::{Read, Sent};
use super::stripe::bit;
use crate::context::task::{Answer, Io, Loss, READ_TIMEOUT, Token};
use crate::context::{Action, Context, PgContext, Progress, ReadId, ReadResult, ReadTarget};
use messenger::messages::peer::chunks::{
    ChunkData, ChunkId, ChunkMessage, Reply, Request, RequestId, Zeros,
};
use seastore::{Piece, ReadData};
use std::rc::Rc;
use types::{Epoch, FixedMap, Instant, OsdId, PgId};

#[derive(Default)]
pub struct Shortcuts {
    in_flight: FixedMap<Token, InFlight>,
    /// No read is late before this time. It is not moved when a read ends, so that most reads set no timer.
    check_at: Option<Instant>,
}

struct InFlight {
    waiter: Waiter,
    chunk: ChunkId,
    offset: u32,
    len: u32,
    /// What the local store must return. Any other OSD verifies its own chunk.
    check: Option<Check>,
    pg: PgId,
    osd: OsdId,
    epoch: Epoch,
    since: Instant,
}

/// What gets the reply.
#[expect(clippy::large_enum_variant, reason = "a box would cost every small read an allocation")]
enum Waiter {
    Read(ClientRead),
    /// The task in which a late read has continued, under the token of its call.
    Task(Token),
}

/// A read, and the part of the request that gets its result.
pub struct ClientRead {
    pub primary: Rc<Primary>,
    pub read: Read,
    pub id: ReadId,
}

impl ClientRead {
    fn complete(&self, cx: &mut Context<'_>, data: ReadData) {
        cx.defer(Action::Progress(self.primary.pg, Progress::Read(self.id, Box::new(Ok(data)))));
    }

    fn continue_in_task(self) {
        let Self { primary, read, id } = self;
        primary.clone().spawn(async move {
            let result = Box::new(read.finish_for_client(&primary).await);
            let done = Action::Progress(primary.pg, Progress::Read(id, result));
            primary.io.with(move |cx| cx.defer(done)).await;
        });
    }
}

impl InFlight {
    /// Takes the data that the request was for.
    fn succeed(self, cx: &mut Context<'_>, data: ReadData) {
        match self.waiter {
            Waiter::Read(read) => {
                read.primary.hedges.on_reply(self.len, cx.now.mono.since(self.since));
                read.complete(cx, data);
            }
            Waiter::Task(_) => {
                let chunks = vec![ChunkData::sound(self.chunk.position, data.into_bytes())];
                let reply = Reply::Data { chunks, unreadable: 0 };
                self.pass_to_task(cx.tasks, reply);
            }
        }
    }

    /// Whether another OSD has sent the whole range, and nothing in it is in doubt.
    fn is_served_by(&self, found: &ChunkData) -> bool {
        let has_zeros = || {
            let first = self.len.min(BLOCK_BYTES - self.offset % BLOCK_BYTES);
            let (first, rest) = found.data.split_at(first as usize);
            is_zeros(first) || rest.chunks(BLOCK_BYTES as usize).any(is_zeros)
        };
        found.position == self.chunk.position
            && found.data.len() == self.len as usize
            && found.bad.is_empty()
            && (found.zeros == Zeros::Verified || !has_zeros())
    }

    fn pass_to_task(mut self, io: &Io, reply: Reply) {
        io.answer(self.hand_over(io), Answer::Reply(reply));
    }

    /// Continues the read in a task, unless it is in one. Returns the call by which that waits for the reply.
    fn hand_over(&mut self, io: &Io) -> Token {
        if let Waiter::Task(token) = self.waiter {
            return token;
        }
        let pending = io.pending();
        let token = pending.token();
        if let Waiter::Read(mut read) = std::mem::replace(&mut self.waiter, Waiter::Task(token)) {
            let reply = Box::pin(async move {
                match pending.await {
                    Answer::Reply(reply) => reply,
                    other => unreachable!("a request is answered with {other:?}"),
                }
            });
            read.read.sent = Some(Sent { osd: self.osd, since: self.since, reply });
            read.continue_in_task();
        }
        token
    }

    /// When the read is late, unless it has continued in a task.
    fn late_at(&self) -> Option<Instant> {
        let Waiter::Read(read) = &self.waiter else { return None };
        Some(self.since + read.primary.hedges.patience(self.len))
    }
}

impl Shortcuts {
    /// Returns the data if they are in memory. Otherwise `Progress::Read` follows.
    pub fn start(&mut self, cx: &mut PgContext<'_>, read: ClientRead) -> Option<ReadData> {
        let only = read.read.only_chunk();
        let osd = only.as_ref().and_then(|(chunk, _)| read.primary.osd_at(chunk.position));
        let osd = osd.filter(|osd| !read.primary.hedges.is_behind(*osd));
        let (Some((chunk, range)), Some(osd)) = (only, osd) else {
            read.continue_in_task();
            return None;
        };
        let (pg, token, epoch) =
            (read.primary.pg, read.primary.io.next_number(), cx.view.map.epoch);
        let (offset, len, position) = (range.start, range.end - range.start, chunk.position);
        let mut local_check = None;
        if osd == cx.me {
            let object = object_of(pg.pool, chunk);
            let check = Check::load(cx.store, &object, chunk, range).ok().flatten();
            let Some(check) = check.filter(|check| check.wanted_bytes() == len) else {
                read.continue_in_task();
                return None;
            };
            let (start, bytes) = check.extent();
            let result = cx.store.read(&object, start, bytes, ReadTarget::Call(token), cx.out);
            match result.map(|result| result.map(|data| check.apply(data, Vec::new()))) {
                Some(Ok(Checked::Sound(data))) => return Some(data),
                Some(_) => {
                    read.continue_in_task();
                    return None;
                }
                None => local_check = Some(check),
            }
        } else {
            let get = Request::Get { stripe: chunk.stripe, positions: bit(position), offset, len };
            super::send(
                cx,
                pg,
                osd,
                ChunkMessage::Request(RequestId { epoch, number: token }, get),
            );
        }
        let (waiter, since) = (Waiter::Read(read), cx.now.mono);
        let sent =
            InFlight { waiter, chunk, offset, len, check: local_check, pg, osd, epoch, since };
        self.check_at = self.check_at.into_iter().chain(sent.late_at()).min();
        self.in_flight.insert(token, sent);
        None
    }

    /// Takes what the local store has read. Returns it if it is not for a shortcut.
    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        token: Token,
        result: ReadResult,
    ) -> Option<ReadResult> {
        let Some(sent) = self.in_flight.remove(&token) else { return Some(result) };
        let check = sent.check.as_ref().expect("only a local read ends in the store");
        let found = match result.map(|data| check.apply(data, Vec::new())) {
            Ok(Checked::Sound(data)) => {
                sent.succeed(cx, data);
                return None;
            }
            Ok(Checked::Flawed(flawed)) => Ok(flawed),
            Err(error) => Err(error),
        };
        let reply = data_reply([(sent.chunk.position, found)]);
        sent.pass_to_task(cx.tasks, reply);
        None
    }

    /// Takes the reply of another OSD. Returns it if it is not for a shortcut.
    pub fn on_reply(
        &mut self,
        cx: &mut Context<'_>,
        (from, id): (OsdId, RequestId),
        reply: Reply,
    ) -> Option<Reply> {
        if self
            .in_flight
            .get(&id.number)
            .is_none_or(|sent| (sent.osd, sent.epoch) != (from, id.epoch))
        {
            return Some(reply);
        }
        let sent = self.in_flight.remove(&id.number)?;
        match reply {
            Reply::Data { mut chunks, .. } if matches!(&chunks[..], [found] if sent.is_served_by(found)) =>
            {
                let data = chunks.pop()?.data;
                sent.succeed(cx, ReadData { pieces: vec![Piece::Data(data)], crc: None });
            }
            other => sent.pass_to_task(cx.tasks, other),
        }
        None
    }

    /// When [`Shortcuts::hand_over_late_reads`] is due.
    pub fn wake_at(&self) -> Instant {
        self.check_at.unwrap_or(Instant::NEVER)
    }

    /// Continues the late reads in tasks, which may hedge. Their requests stay in flight.
    pub fn hand_over_late_reads(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.mono;
        for token in self.tokens(|_, sent| sent.late_at().is_some_and(|at| at <= now)) {
            if let Some(sent) = self.in_flight.get_mut(&token) {
                sent.hand_over(cx.tasks);
            }
        }
        let next = self.in_flight.values().filter_map(InFlight::late_at).min();
        self.check_at = next.map(|at| at.max(now + PATIENCE_MIN / 2));
        super::run_if_ready(cx);
    }

    /// Fails the requests whose time is up, and those that `loss` hits.
    pub fn fail_requests(&mut self, cx: &Context<'_>, loss: Loss) {
        let has_failed = |number, sent: &InFlight| {
            let id = RequestId { epoch: sent.epoch, number };
            sent.since + READ_TIMEOUT <= cx.now.mono || loss.hits(sent.osd, sent.pg, id)
        };
        for token in self.tokens(has_failed) {
            if let Some(sent) = self.in_flight.remove(&token) {
                sent.pass_to_task(cx.tasks, Reply::Failed);
            }
        }
    }

    pub fn end_interval(&mut self, pg: PgId) {
        self.in_flight.retain(|_, sent| sent.pg != pg);
    }

    /// The selected requests, in the order in which they were made.
    fn tokens(&self, is_selected: impl Fn(Token, &InFlight) -> bool) -> Vec<Token> {
        let selected = self.in_flight.iter().filter(|(token, sent)| is_selected(**token, sent));
        let mut tokens: Vec<Token> = selected.map(|(token, _)| *token).collect();
        tokens.sort_unstable();
        tokens
    }
}
