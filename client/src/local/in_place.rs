//! Receives the data of large reads straight into their callers' buffers.
//!
//! When the head of such a reply has arrived, the buffer that the node lends for the rest is held back, and the
//! connection is read into the caller's buffer instead. The node then gets that as the frame's data, and verifies it like
//! any other. If the request ends first, because another OSD has replied or it has timed out, the caller gets its buffer
//! back and the frame goes on in an ordinary one.

use bytes::{Bytes, BytesMut};
use messenger::Data;
use objecter::cluster::ReadBuffer;
use objecter::{ClientNode, RequestId};
use runtime::sockets::Sockets;
use types::FixedMap;
use types::hash::crc32c;
use types::node::{ConnId, Effect, Input};

/// One system call receives at most this much, so that it is still in the cache for its checksum.
const PIECE_BYTES: usize = 512 << 10;

#[derive(Default)]
pub struct InPlace {
    /// Of requests whose replies have not begun.
    offered: FixedMap<RequestId, Box<dyn ReadBuffer>>,
    /// At most one for each connection.
    transfers: Vec<Transfer>,
}

struct Transfer {
    request: RequestId,
    conn: ConnId,
    /// The frame before its data, its data, and the rest. The node gets all at once, so it never keeps the target.
    head: BytesMut,
    target: Box<dyn ReadBuffer>,
    epilogue: Vec<u8>,
    /// How much of `target` and `epilogue` together has arrived.
    filled: usize,
    /// Of the data that has arrived.
    crc: u32,
}

struct Owner(Box<dyn ReadBuffer>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        (*self.0).as_ref()
    }
}

impl InPlace {
    pub fn offer(&mut self, request: RequestId, buffer: Box<dyn ReadBuffer>) {
        self.offered.insert(request, buffer);
    }

    /// The number of requests that have a buffer, and whose replies have not begun.
    pub fn offers(&self) -> usize {
        self.offered.len()
    }

    /// Takes over `conn` if `buf`, which the node lends for it, holds the start of a reply that has a buffer.
    pub fn begin(
        &mut self,
        node: &ClientNode,
        sockets: &mut Sockets,
        conn: ConnId,
        buf: &[u8],
    ) -> bool {
        if self.offered.is_empty() || !sockets.has(conn) {
            return false;
        }
        let Some((request, frame)) = node.partial_reply(conn, buf) else { return false };
        let Some(mut target) = self.offered.remove(&request) else { return false };
        let (before, arrived) = buf.split_at(frame.data.start);
        if (*target).as_ref().len() != frame.data.len() || arrived.len() >= frame.data.len() {
            return false;
        }
        (*target).as_mut()[..arrived.len()].copy_from_slice(arrived);
        let mut head = BytesMut::with_capacity(frame.frame_len - frame.data.len());
        head.extend_from_slice(before);
        let epilogue = vec![0; frame.frame_len - frame.data.end];
        let (filled, crc) = (arrived.len(), crc32c(!0, arrived));
        sockets.wake_after(conn, frame.frame_len - buf.len());
        self.transfers.push(Transfer { request, conn, head, target, epilogue, filled, crc });
        true
    }

    pub fn has_transfers(&self) -> bool {
        !self.transfers.is_empty()
    }

    /// Whether [`InPlace::receive`] would get bytes.
    pub fn is_ready(&self, sockets: &Sockets) -> bool {
        self.transfers.iter().any(|transfer| sockets.is_readable(transfer.conn))
    }

    /// Receives one piece of each transfer. Those that are complete become inputs, which the node must get at once.
    pub fn receive<H>(&mut self, node: &mut ClientNode, sockets: &mut Sockets) -> Vec<Input<H>> {
        let complete = self.transfers.extract_if(.., |transfer| transfer.receive(sockets));
        let hand_over = |Transfer { conn, mut head, target, epilogue, crc, .. }| {
            let mut data = Data::from(Bytes::from_owner(Owner(target)));
            data.set_crc(crc);
            node.supply(conn, data);
            head.extend_from_slice(&epilogue);
            Input::Received { conn, buf: head }
        };
        complete.map(hand_over).collect()
    }

    /// Stops using the buffer of a request that has ended.
    pub fn withdraw(&mut self, request: RequestId, sockets: &mut Sockets) {
        self.offered.remove(&request);
        for transfer in self.transfers.extract_if(.., |transfer| transfer.request == request) {
            let Transfer { conn, mut head, target, epilogue, filled, .. } = transfer;
            let (data, end) = ((*target).as_ref(), head.len() + filled);
            head.reserve(data.len() + epilogue.len());
            head.extend_from_slice(data);
            head.extend_from_slice(&epilogue);
            head.truncate(end);
            sockets.perform(Effect::<()>::Recv { conn, buf: head });
        }
    }
}

impl Transfer {
    /// Returns whether the frame is complete.
    fn receive(&mut self, sockets: &mut Sockets) -> bool {
        let data = (*self.target).as_mut();
        if self.filled < data.len() {
            let end = data.len().min(self.filled + PIECE_BYTES);
            let got = sockets.receive_into(self.conn, &mut data[self.filled..end]);
            self.crc = crc32c(self.crc, &data[self.filled..][..got]);
            self.filled += got;
        }
        if let Some(at) = self.filled.checked_sub(data.len()) {
            self.filled += sockets.receive_into(self.conn, &mut self.epilogue[at..]);
        }
        let missing = data.len() + self.epilogue.len() - self.filled;
        sockets.wake_after(self.conn, missing);
        missing == 0
    }
}
