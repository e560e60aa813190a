//! The NBD protocol, "fixed newstyle" with structured replies and block status (doc/proto.md of the NBD project).

mod context;
mod order;
mod reply;

pub use order::Order;

use crate::command::Command;
use crate::export::Export;
use anyhow::{Result, bail, ensure};
use bytes::{Bytes, BytesMut};
use context::{ALLOCATION, ALLOCATION_ID, Query, take_string};
use order::{Connection, Doubt, Link, Place};
use rbd::io::IoError;
use reply::Reply;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader, BufWriter};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use types::node::BLOCK_SIZE;

/// The most that one request may read or write.
const PAYLOAD_MAX: u32 = 32 << 20;
/// Payloads of one client that are under way, in pages, and room for a request without one.
const PAGE: u32 = 4096;
const PAGES_MAX: u32 = (64 << 20) / PAGE;
/// What a block status counts as, for the object maps and the extents that it holds.
const BLOCK_STATUS_BYTES: u32 = 4 << 20;

/// One system call moves the requests or the replies of a queue of 32 blocks of 4 KiB.
const BUFFER_BYTES: usize = 160 << 10;

/// How long a change that is in doubt waits for the end of its connection, which follows its data.
const SETTLING: Duration = Duration::from_millis(200);

const MAGIC: u64 = u64::from_be_bytes(*b"NBDMAGIC");
const OPTION_MAGIC: u64 = u64::from_be_bytes(*b"IHAVEOPT");
const OPTION_REPLY_MAGIC: u64 = 0x0003_e889_0455_65a9;
const REQUEST_MAGIC: u32 = 0x2560_9513;

mod handshake {
    pub const FIXED_NEWSTYLE: u16 = 1;
    pub const NO_ZEROES: u16 = 2;
}
mod option {
    pub const EXPORT_NAME: u32 = 1;
    pub const ABORT: u32 = 2;
    pub const LIST: u32 = 3;
    pub const INFO: u32 = 6;
    pub const GO: u32 = 7;
    pub const STRUCTURED_REPLY: u32 = 8;
    pub const LIST_META_CONTEXT: u32 = 9;
    pub const SET_META_CONTEXT: u32 = 10;
}
mod answer {
    pub const ACK: u32 = 1;
    pub const SERVER: u32 = 2;
    pub const INFO: u32 = 3;
    pub const META_CONTEXT: u32 = 4;
    pub const UNSUPPORTED: u32 = 1 << 31 | 1;
    pub const INVALID: u32 = 1 << 31 | 3;
    pub const UNKNOWN: u32 = 1 << 31 | 6;
}
mod info {
    pub const EXPORT: u16 = 0;
    pub const BLOCK_SIZE: u16 = 3;
}
mod flag {
    pub const HAS_FLAGS: u16 = 1;
    pub const READ_ONLY: u16 = 1 << 1;
    pub const FLUSH: u16 = 1 << 2;
    pub const FUA: u16 = 1 << 3;
    pub const TRIM: u16 = 1 << 5;
    pub const WRITE_ZEROES: u16 = 1 << 6;
    pub const MULTI_CONN: u16 = 1 << 8;
}
mod command {
    pub const READ: u16 = 0;
    pub const WRITE: u16 = 1;
    pub const DISCONNECT: u16 = 2;
    pub const FLUSH: u16 = 3;
    pub const TRIM: u16 = 4;
    pub const WRITE_ZEROES: u16 = 6;
    pub const BLOCK_STATUS: u16 = 7;
    /// A flag of `WRITE_ZEROES`: the zeros take space.
    pub const NO_HOLE: u16 = 1 << 1;
    /// A flag of `BLOCK_STATUS`: the reply has only the first extent.
    pub const REQ_ONE: u16 = 1 << 3;
}

/// What a client has negotiated.
#[derive(Clone, Copy, Default)]
struct Extensions {
    has_structured_replies: bool,
    has_block_status: bool,
}

impl Export {
    fn flags(&self) -> u16 {
        // Every write is on stable media when it is answered, whichever connection it came by.
        let all = flag::HAS_FLAGS | flag::FLUSH | flag::FUA | flag::MULTI_CONN;
        let writes = flag::TRIM | flag::WRITE_ZEROES;
        all | if self.description.is_read_only { flag::READ_ONLY } else { writes }
    }
}

/// The half of a socket from which requests are read.
pub trait Incoming: AsyncRead + Unpin {
    const LINK: Link;

    fn socket(&self) -> BorrowedFd<'_>;
}

impl Incoming for tokio::net::tcp::OwnedReadHalf {
    const LINK: Link = Link::Remote;

    fn socket(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

impl Incoming for tokio::net::unix::OwnedReadHalf {
    const LINK: Link = Link::Local;

    fn socket(&self) -> BorrowedFd<'_> {
        self.as_ref().as_fd()
    }
}

/// Serves one client until it leaves.
pub async fn serve<R: Incoming>(
    read: R,
    mut write: impl AsyncWrite + Unpin + 'static,
    export: Export,
    order: &Order,
) -> Result<()> {
    let connection = order.connect(R::LINK, Instant::now());
    let mut read = BufReader::with_capacity(BUFFER_BYTES, read);
    let Some(extensions) = negotiate(&mut read, &mut write, &export).await? else { return Ok(()) };
    let (replies, mut to_write) = mpsc::unbounded_channel::<Queued>();
    let writer = tokio::task::spawn_local(async move {
        let mut write = BufWriter::with_capacity(BUFFER_BYTES, write);
        while let Some(mut queued) = to_write.recv().await {
            loop {
                write.write_all(&queued.reply.head).await?;
                write.write_all(&queued.reply.data).await?;
                drop(queued);
                // Replies that are there together leave together.
                let Ok(next) = to_write.try_recv() else { break };
                queued = next;
            }
            write.flush().await?;
        }
        write.shutdown().await
    });
    let room = Arc::new(Semaphore::new(PAGES_MAX as usize));
    let requests = Arc::downgrade(&room);
    let result = transmit(&mut read, &export, extensions, connection, room, &replies).await;
    tokio::task::spawn_local(hasten(export, requests));
    // What is under way has a sender of its own, so that all is answered first.
    drop(replies);
    let written = writer.await?;
    result?;
    // Clients that have what they want do not wait for the rest.
    let _ = written;
    Ok(())
}

/// Agrees on the export. `None`: the client wants to do nothing with it.
async fn negotiate(
    read: &mut (impl AsyncRead + Unpin),
    write: &mut (impl AsyncWrite + Unpin),
    export: &Export,
) -> Result<Option<Extensions>> {
    write.write_u64(MAGIC).await?;
    write.write_u64(OPTION_MAGIC).await?;
    write.write_u16(handshake::FIXED_NEWSTYLE | handshake::NO_ZEROES).await?;
    let client = read.read_u32().await?;
    let mut extensions = Extensions::default();
    loop {
        ensure!(read.read_u64().await? == OPTION_MAGIC, "it does not speak NBD");
        let (option, len) = (read.read_u32().await?, read.read_u32().await?);
        ensure!(len <= 1 << 16, "an option of {len} bytes exceeds the limit of 64 KiB");
        let mut data = vec![0; len as usize];
        read.read_exact(&mut data).await?;
        match option {
            option::EXPORT_NAME => {
                ensure!(is_export(&data, export), "there is no such export");
                write.write_u64(export.size().await?).await?;
                write.write_u16(export.flags()).await?;
                if client & handshake::NO_ZEROES as u32 == 0 {
                    write.write_all(&[0; 124]).await?;
                }
                return Ok(Some(extensions));
            }
            option::ABORT => {
                reply(write, option, answer::ACK, &[]).await?;
                return Ok(None);
            }
            option::LIST => {
                let name = export.description.name.as_bytes();
                let entry = [&(name.len() as u32).to_be_bytes()[..], name].concat();
                reply(write, option, answer::SERVER, &entry).await?;
                reply(write, option, answer::ACK, &[]).await?;
            }
            option::INFO | option::GO => match take_string(&mut &data[..]) {
                None => reply(write, option, answer::INVALID, &[]).await?,
                Some(name) if !is_export(name, export) => {
                    reply(write, option, answer::UNKNOWN, &[]).await?;
                }
                Some(_) => {
                    describe(write, option, export).await?;
                    if option == option::GO {
                        return Ok(Some(extensions));
                    }
                }
            },
            option::STRUCTURED_REPLY if data.is_empty() => {
                extensions.has_structured_replies = true;
                reply(write, option, answer::ACK, &[]).await?;
            }
            option::LIST_META_CONTEXT => _ = offer_context(write, option, &data, export).await?,
            option::SET_META_CONTEXT if extensions.has_structured_replies => {
                extensions.has_block_status = offer_context(write, option, &data, export).await?;
            }
            option::STRUCTURED_REPLY | option::SET_META_CONTEXT => {
                reply(write, option, answer::INVALID, &[]).await?;
            }
            _ => reply(write, option, answer::UNSUPPORTED, &[]).await?,
        }
    }
}

/// Replies to an option that lists or selects metadata contexts. Returns whether the allocation is among them.
async fn offer_context(
    write: &mut (impl AsyncWrite + Unpin),
    option: u32,
    data: &[u8],
    export: &Export,
) -> Result<bool> {
    let (is_wanted, end) = match Query::parse(data) {
        None => (false, answer::INVALID),
        Some(query) if !is_export(query.export, export) => (false, answer::UNKNOWN),
        Some(query) if option == option::LIST_META_CONTEXT => {
            (query.lists_allocation(), answer::ACK)
        }
        Some(query) => (query.selects_allocation(), answer::ACK),
    };
    if is_wanted {
        reply(write, option, answer::META_CONTEXT, &[&ALLOCATION_ID, ALLOCATION].concat()).await?;
    }
    reply(write, option, end, &[]).await?;
    Ok(is_wanted)
}

/// There is one export; it is also that of clients that name none.
fn is_export(name: &[u8], export: &Export) -> bool {
    name.is_empty() || name == export.description.name.as_bytes()
}

async fn describe(
    write: &mut (impl AsyncWrite + Unpin),
    option: u32,
    export: &Export,
) -> Result<()> {
    let mut data = info::EXPORT.to_be_bytes().to_vec();
    data.extend(export.size().await?.to_be_bytes());
    data.extend(export.flags().to_be_bytes());
    reply(write, option, answer::INFO, &data).await?;
    // The preferred size is the least that needs no read-modify-write.
    let preferred = BLOCK_SIZE as u32;
    let mut data = info::BLOCK_SIZE.to_be_bytes().to_vec();
    [1, preferred, PAYLOAD_MAX].iter().for_each(|size: &u32| data.extend(size.to_be_bytes()));
    reply(write, option, answer::INFO, &data).await?;
    reply(write, option, answer::ACK, &[]).await
}

async fn reply(
    write: &mut (impl AsyncWrite + Unpin),
    option: u32,
    kind: u32,
    data: &[u8],
) -> Result<()> {
    write.write_u64(OPTION_REPLY_MAGIC).await?;
    write.write_u32(option).await?;
    write.write_u32(kind).await?;
    write.write_u32(data.len() as u32).await?;
    write.write_all(data).await?;
    Ok(write.flush().await?)
}

struct Request {
    flags: u16,
    command: u16,
    handle: u64,
    offset: u64,
    len: u32,
}

impl Request {
    fn is_change(&self) -> bool {
        matches!(self.command, command::WRITE | command::TRIM | command::WRITE_ZEROES)
    }

    fn bytes(&self) -> std::ops::Range<u64> {
        self.offset..self.offset.saturating_add(self.len.into())
    }
}

/// A reply that waits to be written.
struct Queued {
    reply: Reply,
    /// The request's share of [`PAGES_MAX`]. It is held until the reply is written, so that a client that reads slowly
    /// cannot make replies pile up.
    _pages: OwnedSemaphorePermit,
}

/// Gives the `requests` that outlast their connection another way to the OSDs. Their repeats wait
/// for them, and Linux fails the disk if those time out too.
async fn hasten(export: Export, requests: Weak<Semaphore>) {
    tokio::time::sleep(2 * SETTLING).await;
    if requests.strong_count() > 0 {
        _ = export.run(Command::Reconnect).await;
    }
}

/// Takes requests, and runs them side by side. Each has a part of `room` until its reply is sent.
async fn transmit(
    read: &mut BufReader<impl Incoming>,
    export: &Export,
    extensions: Extensions,
    mut connection: Connection,
    room: Arc<Semaphore>,
    replies: &mpsc::UnboundedSender<Queued>,
) -> Result<()> {
    let has_disconnected = watch::Sender::new(false);
    loop {
        match read.read_u32().await {
            Ok(REQUEST_MAGIC) => {}
            Ok(other) => bail!("a request begins with {other:#x}"),
            Err(e) if e.kind() == std::io::ErrorKind::UnexpectedEof => return Ok(()),
            Err(e) => return Err(e.into()),
        }
        let request = Request {
            flags: read.read_u16().await?,
            command: read.read_u16().await?,
            handle: read.read_u64().await?,
            offset: read.read_u64().await?,
            len: read.read_u32().await?,
        };
        let payload = match request.command {
            command::READ | command::WRITE => request.len,
            command::BLOCK_STATUS => BLOCK_STATUS_BYTES,
            _ => 0,
        };
        ensure!(
            payload <= PAYLOAD_MAX,
            "a request of {payload} bytes exceeds the limit of {PAYLOAD_MAX}"
        );
        let taken = room.clone().acquire_many_owned(payload.div_ceil(PAGE) + 1);
        let taken = taken.await.expect("it is never closed");
        let data = match request.command {
            command::DISCONNECT => {
                has_disconnected.send_replace(true);
                return Ok(());
            }
            command::WRITE => {
                let mut data = BytesMut::zeroed(request.len as usize);
                read.read_exact(&mut data).await?;
                data.freeze()
            }
            _ => Bytes::new(),
        };
        let has_hung_up = || runtime::unix::has_hung_up(read.get_ref().socket());
        let change = request.is_change().then(|| {
            let place = connection.begin(request.bytes(), Instant::now(), has_hung_up);
            let end = (place.doubt != Doubt::None).then(|| has_disconnected.subscribe());
            (place, end)
        });

        let (export, replies) = (export.clone(), replies.clone());
        // A task of its own ends also when the client has left, as a write must.
        tokio::task::spawn_local(async move {
            let reply = match (request.command, change) {
                (_, Some((place, end))) => {
                    Reply::simple(&request, run_change(&export, &request, data, place, end).await)
                }
                (command::BLOCK_STATUS, _) if extensions.has_block_status => {
                    Box::pin(block_status(&export, &request)).await
                }
                (command::READ, _) if extensions.has_structured_replies => {
                    Reply::structured_read(&request, run(&export, &request, data).await)
                }
                _ => Reply::simple(&request, run(&export, &request, data).await),
            };
            let _ = replies.send(Queued { reply, _pages: taken });
        });
    }
}

/// Runs a change in its place, unless its client has given it up. One that is in doubt has
/// `has_disconnected`, which ends with its connection, and is true if the client has said goodbye.
async fn run_change(
    export: &Export,
    request: &Request,
    data: Bytes,
    mut place: Place,
    has_disconnected: Option<watch::Receiver<bool>>,
) -> Result<Bytes, IoError> {
    if let Some(mut has_disconnected) = has_disconnected {
        let end = tokio::time::timeout(SETTLING, has_disconnected.wait_for(|has| *has)).await;
        if !end.map_or(place.doubt == Doubt::Late, |end| end.is_ok()) {
            return Err(IoError::Abandoned);
        }
    }

    place.reached().await;
    run(export, request, data).await
}

async fn block_status(export: &Export, request: &Request) -> Reply {
    match export.extents(request.bytes()).await {
        Ok(extents) if request.flags & command::REQ_ONE != 0 => {
            Reply::block_status(request, &extents[..1])
        }
        Ok(extents) => Reply::block_status(request, &extents),
        Err(error) => Reply::error(request, &error),
    }
}

async fn run(export: &Export, request: &Request, data: Bytes) -> Result<Bytes, IoError> {
    let (offset, len) = (request.offset, request.len.into());
    let command = match request.command {
        command::READ => Command::Read { offset, len },
        command::WRITE => Command::Write { offset, data },
        command::FLUSH => Command::Flush,
        command::WRITE_ZEROES if request.flags & command::NO_HOLE != 0 => {
            Command::WriteZeros { offset, len }
        }
        command::TRIM => Command::Trim { offset, len },
        command::WRITE_ZEROES => Command::Discard { offset, len },
        _ => return Err(IoError::Features(0)),
    };
    export.run(command).await
}
