//! Chains of work requests, which take one doorbell and make one completion, and the memory windows that they bind.

use super::{Context, QueuePair, Queues, Registered, posted, receive, request, sys};
use std::io;
use std::rc::Rc;

/// A memory window of type 2B. While it is bound, the peer of one queue pair can read one range of a region.
///
/// Dropping it ends that access at once. It must be dropped before that region and that queue pair.
pub struct Window {
    context: Rc<Context>,
    raw: *mut sys::ibv_mw,
    /// The key of its latest binding.
    pub key: u32,
}

impl Window {
    pub fn new(context: &Rc<Context>) -> Option<Self> {
        // SAFETY: `context` keeps the device and its protection domain open. The result is null or a new window.
        unsafe {
            let raw = ((*context.raw).ops.alloc_mw?)(context.pd, sys::MW_TYPE_2);
            let key = raw.as_ref()?.rkey;
            Some(Self { context: context.clone(), raw, key })
        }
    }

    /// Returns the request that opens this unbound window on a range of `region`, under a new key.
    pub fn bind(&mut self, region: &Registered, addr: u64, length: usize) -> Request {
        // SAFETY: `self` keeps the window alive. Verbs leaves it to the caller to record the current key there.
        unsafe { (*self.raw).rkey = self.key };
        // Only the lowest byte of a key is ours to choose.
        self.key = self.key & !0xff | self.key.wrapping_add(1) & 0xff;
        let mut bind = Request::local(sys::WR_BIND_MW);
        bind.raw.bind_mw = sys::ibv_bind_mw {
            mw: self.raw,
            rkey: self.key,
            mr: region.raw,
            addr,
            length: length as u64,
            access: sys::ACCESS_REMOTE_READ,
        };
        bind
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        // SAFETY: the window is freed only here, and `context` keeps its device open.
        unsafe {
            if let Some(free) = (*self.context.raw).ops.dealloc_mw {
                free(self.raw);
            }
        }
    }
}

/// A work request of a send queue that has not been posted.
pub struct Request {
    raw: sys::ibv_send_wr,
    span: sys::ibv_sge,
}

impl Request {
    pub fn send(mut span: sys::ibv_sge) -> Self {
        Self { raw: request(0, sys::WR_SEND, 0, &mut span, (0, 0)), span }
    }

    /// An RDMA READ from the peer's `address` into `span`.
    pub fn read(mut span: sys::ibv_sge, address: u64, key: u32) -> Self {
        Self { raw: request(0, sys::WR_READ, 0, &mut span, (address, key)), span }
    }

    /// Closes the window that is bound under `key`.
    pub fn revoke(key: u32) -> Self {
        let mut revoke = Self::local(sys::WR_LOCAL_INV);
        revoke.raw.invalidate_rkey = key;
        revoke
    }

    fn local(opcode: i32) -> Self {
        let mut span = sys::ibv_sge { addr: 0, length: 0, lkey: 0 };
        let raw = request(0, opcode, 0, &mut span, (0, 0));
        Self { raw: sys::ibv_send_wr { num_sge: 0, ..raw }, span }
    }
}

impl QueuePair {
    /// Posts requests, each with its ID. Only the last has a completion, unless one fails.
    ///
    /// # Safety
    /// Each span is registered with its key, and the target of a read for local writes. Nothing changes or frees that
    /// memory, or reads a target, until that completion or the end of the queue pair. That also holds after an error,
    /// because a part may have been posted. The window and the region of a bind exist.
    pub unsafe fn post_chain<'a>(
        &self,
        requests: impl DoubleEndedIterator<Item = (u64, &'a mut Request)>,
    ) -> io::Result<()> {
        let mut next: *mut sys::ibv_send_wr = std::ptr::null_mut();
        for (id, Request { raw, span }) in requests.rev() {
            if next.is_null() {
                raw.send_flags |= sys::SEND_SIGNALED;
            }
            if raw.opcode == sys::WR_SEND && self.is_inline(span.length) {
                raw.send_flags |= sys::SEND_INLINE;
            }
            raw.wr_id = id;
            raw.sg_list = span;
            raw.next = next;
            next = raw;
        }
        // SAFETY: the requests and their spans are borrowed for the whole call, and the caller guarantees the memory.
        unsafe { next.as_mut().map_or(Ok(()), |first| self.post(first)) }
    }
}

impl Queues {
    /// Adds buffers, each with its ID, to the shared receive queue.
    ///
    /// # Safety
    /// As for [`Queues::post_receive`], also after an error.
    pub unsafe fn post_receives(&self, buffers: &mut [(u64, sys::ibv_sge)]) -> io::Result<()> {
        const CHAIN: usize = 16;
        for chunk in buffers.chunks_mut(CHAIN) {
            assert!(self.shares_receives(), "the device has no shared receive queue");
            let mut chain = [const { std::mem::MaybeUninit::uninit() }; CHAIN];
            let (mut next, mut bad) = (std::ptr::null_mut(), std::ptr::null_mut());
            for (slot, (id, span)) in chain.iter_mut().zip(chunk) {
                next =
                    std::ptr::from_mut(slot.write(sys::ibv_recv_wr { next, ..receive(*id, span) }));
            }
            // SAFETY: `self` keeps the context and the queue alive, and the provider copies the chain before it
            // returns. The caller guarantees the buffers.
            posted(unsafe { ((*self.context.raw).ops.post_srq_recv)(self.srq, next, &mut bad) })?;
        }
        Ok(())
    }
}
