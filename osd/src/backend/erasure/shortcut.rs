//! Reads that one chunk serves alone, which is almost every small read of encoded data.
//!
//! Such a read needs no task: it is one read of the local store, or one request and its reply. If
//! that brings anything but the data, the read continues as an ordinary [`Read`].

use super::holder::object_of;
use super::primary::Primary;
use super::read::Read;
use super::stripe::bit;
use crate::context::task::{READ_TIMEOUT, Token};
use crate::context::{Action, Context, PgContext, Progress, ReadId, ReadResult, ReadTarget};
use messenger::messages::peer::chunks::{ChunkMessage, Reply, Request, RequestId};
use seastore::{Piece, ReadData};
use std::rc::Rc;
use types::{Epoch, FixedMap, Instant, OsdId, PgId};

#[derive(Default)]
pub struct Shortcuts(FixedMap<Token, InFlight>);

struct InFlight {
    read: ClientRead,
    position: u8,
    len: u32,
    osd: OsdId,
    epoch: Epoch,
    deadline: Instant,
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

impl Shortcuts {
    /// Returns the data if they are in memory. Otherwise `Progress::Read` follows.
    pub fn start(&mut self, cx: &mut PgContext<'_>, read: ClientRead) -> Option<ReadData> {
        let only = read.read.only_chunk();
        let osd = only.as_ref().and_then(|(chunk, _)| read.primary.osd_at(chunk.position));
        let (Some((chunk, range)), Some(osd)) = (only, osd) else {
            read.continue_in_task();
            return None;
        };
        let (pg, token, epoch) =
            (read.primary.pg, read.primary.io.next_number(), cx.view.map.epoch);
        let (offset, len, position) = (range.start, range.end - range.start, chunk.position);
        if osd == cx.me {
            let (object, target) = (object_of(pg.pool, chunk), ReadTarget::Call(token));
            match cx.store.read(&object, offset.into(), len.into(), target, cx.out) {
                Some(Ok(data)) if data.len() == u64::from(len) => return Some(data),
                Some(_) => {
                    read.continue_in_task();
                    return None;
                }
                None => {}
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
        let deadline = cx.now.mono + READ_TIMEOUT;
        self.0.insert(token, InFlight { read, position, len, osd, epoch, deadline });
        None
    }

    /// Takes what the local store has read. Returns it if it is not for a shortcut.
    pub fn on_read(
        &mut self,
        cx: &mut Context<'_>,
        token: Token,
        result: ReadResult,
    ) -> Option<ReadResult> {
        let Some(InFlight { read, len, .. }) = self.0.remove(&token) else { return Some(result) };
        match result {
            Ok(data) if data.len() == u64::from(len) => read.complete(cx, data),
            _ => read.continue_in_task(),
        }
        None
    }

    /// Takes the reply of another OSD. Returns it if it is not for a shortcut.
    pub fn on_reply(
        &mut self,
        cx: &mut Context<'_>,
        (from, id): (OsdId, RequestId),
        reply: Reply,
    ) -> Option<Reply> {
        if self.0.get(&id.number).is_none_or(|sent| (sent.osd, sent.epoch) != (from, id.epoch)) {
            return Some(reply);
        }
        let InFlight { read, position, len, .. } = self.0.remove(&id.number)?;
        let found = if let Reply::Data { mut chunks, .. } = reply { chunks.pop() } else { None };
        match found.filter(|(at, data)| *at == position && data.len() == len as usize) {
            Some((_, data)) => {
                read.complete(cx, ReadData { pieces: vec![Piece::Data(data)], crc: None })
            }
            None => read.continue_in_task(),
        }
        None
    }

    /// Continues without their OSD the reads whose time is up, and those from `lost`, whose session
    /// has ended.
    pub fn fail_requests(&mut self, now: Instant, lost: Option<OsdId>) {
        let has_failed = |sent: &InFlight| sent.deadline <= now || Some(sent.osd) == lost;
        let failed = self.0.iter().filter(|(_, sent)| has_failed(sent));
        let mut tokens: Vec<Token> = failed.map(|(token, _)| *token).collect();
        tokens.sort_unstable();
        for InFlight { mut read, osd, .. } in tokens.iter().filter_map(|token| self.0.remove(token))
        {
            read.read.silent = Some(osd);
            read.continue_in_task();
        }
    }

    pub fn end_interval(&mut self, pg: PgId) {
        self.0.retain(|_, sent| sent.read.primary.pg != pg);
    }
}
