//! Lends large data to a peer, which fetches it by RDMA READ.
//!
//! No region allows remote access. Each offer gets a memory window, which covers exactly its bytes and works only on its
//! connection's queue pair. A [`Loan`] keeps those bytes until the window is closed, so a peer can never read what the
//! memory holds later.

use super::counters::{self, Share};
use super::memory::Pool;
use super::stream::{Lent, Refusal};
use super::verbs::{Context, Registered, Request, Window};
use super::{Slabs, sys};
use bytes::Bytes;
use std::ops::Range;
use std::rc::Rc;

/// The most loans of a core.
pub const LOANS_MAX: u32 = 1024;
/// The most pieces for copies of data that is in no slab. Beyond `COPIES_SHARED` a connection gets only one.
const COPIES_MAX: usize = 128;
const COPIES_SHARED: usize = 32;

/// Returns the registration of the slab that contains `range`, if there is one.
pub fn slab_region(
    slabs: &Slabs,
    context: &Rc<Context>,
    range: Range<usize>,
) -> Option<Rc<Registered>> {
    let bind = if context.limits.has_windows { sys::ACCESS_MW_BIND } else { 0 };
    slabs.registered(range, |start, len| {
        // SAFETY: the slab stays allocated while any part of it is held. Everything that keeps the registration also
        // holds a part, and drops the registration first: `Slabs`, `Room`, `InBuffer` and `Source`.
        unsafe { context.register(start, len, sys::ACCESS_LOCAL_WRITE | bind) }.ok()
    })
}

/// The fields are dropped in this order, so that the peer's access ends before the memory can be freed.
pub struct Loan {
    window: Window,
    /// A region of exactly the lent bytes, for soft RoCE, which ignores the bounds of windows.
    exact: Option<Registered>,
    source: Source,
}

enum Source {
    InPlace { region: Rc<Registered>, bytes: Bytes },
    Copy { piece: u32 },
}

/// The windows and the memory for the loans of one core.
pub struct Lender {
    /// The unbound windows. They are kept because allocating one is a command to the card's firmware.
    windows: Vec<Window>,
    loans: u32,
    copies: Pool,
    slabs: Rc<Slabs>,
    context: Rc<Context>,
    /// The device has refused a window or memory. Asking is slow, so it is not repeated for each message.
    is_refused: bool,
    direct_bytes: Share,
    copied_bytes: Share,
}

impl Lender {
    pub fn new(context: &Rc<Context>, slabs: &Rc<Slabs>, piece_bytes: usize) -> Self {
        Self {
            windows: Vec::new(),
            loans: 0,
            copies: Pool::new(context, sys::ACCESS_MW_BIND, piece_bytes, COPIES_MAX),
            slabs: slabs.clone(),
            context: context.clone(),
            is_refused: false,
            direct_bytes: counters::OFFERED_DIRECT_BYTES.share(),
            copied_bytes: counters::OFFERED_COPIED_BYTES.share(),
        }
    }

    /// Lends at most a piece of bytes, and returns the request that opens their window. A connection that `has_loans`
    /// waits for those when resources are short. Another sends the bytes instead, so that it depends on no other peer.
    pub fn lend(
        &mut self,
        bytes: &Bytes,
        has_loans: bool,
    ) -> Result<(Loan, Lent, Request), Refusal> {
        let refusal = if has_loans { Refusal::Wait } else { Refusal::Send };
        let mut window = self.window().ok_or(refusal)?;
        let Some(source) = self.source(bytes, has_loans) else {
            self.recycle(window);
            return Err(refusal);
        };
        let (region, address) = match &source {
            Source::InPlace { region, bytes } => (&**region, bytes.as_ptr() as u64),
            Source::Copy { piece } => (self.copies.region(*piece), self.copies.address(*piece)),
        };
        // SAFETY: `source` keeps the bytes allocated, and a loan drops this registration first.
        let register = || unsafe {
            self.context.register(address as *mut u8, bytes.len(), sys::ACCESS_MW_BIND)
        };
        let Ok(exact) = self.context.limits.is_soft_roce.then(register).transpose() else {
            self.recycle(window);
            self.free(source);
            return Err(refusal);
        };
        let bind = window.bind(exact.as_ref().unwrap_or(region), address, bytes.len());
        let lent = Lent { address, key: window.key };
        self.loans += 1;
        Ok((Loan { window, exact, source }, lent, bind))
    }

    fn window(&mut self) -> Option<Window> {
        if self.windows.is_empty() && self.loans < LOANS_MAX && !self.is_refused {
            self.windows.extend(Window::new(&self.context));
            self.is_refused = self.windows.is_empty();
        }
        self.windows.pop()
    }

    fn recycle(&mut self, window: Window) {
        // The kernel frees a killed process's newest objects first, and soft RoCE must free a window before its queue pair.
        if !self.context.limits.is_soft_roce {
            self.windows.push(window);
        }
    }

    fn source(&mut self, bytes: &Bytes, has_loans: bool) -> Option<Source> {
        let start = bytes.as_ptr() as usize;
        if let Some(region) = slab_region(&self.slabs, &self.context, start..start + bytes.len()) {
            self.direct_bytes.add(bytes.len());
            return Some(Source::InPlace { region, bytes: bytes.clone() });
        }
        let limit = if has_loans { COPIES_SHARED } else { COPIES_MAX };
        if self.copies.in_use >= limit || (self.is_refused && !self.copies.has_free()) {
            return None;
        }
        let piece = self.copies.take();
        self.is_refused |= piece.is_none();
        let piece = piece?;
        // SAFETY: the piece has just been taken from the pool, so no window is open on it.
        let target = unsafe { self.copies.bytes_mut(piece) };
        target[..bytes.len()].copy_from_slice(bytes);
        self.copied_bytes.add(bytes.len());
        Some(Source::Copy { piece })
    }

    /// Ends a loan whose window the device has closed.
    pub fn revoked(&mut self, loan: Loan) {
        self.recycle(loan.window);
        drop(loan.exact);
        self.loans -= 1;
        self.free(loan.source);
    }

    /// Ends the loans of a connection that has ended. Their windows may be open, so they are destroyed.
    pub fn cancel(&mut self, loans: impl IntoIterator<Item = Loan>) {
        for Loan { window, exact, source } in loans {
            drop(window);
            drop(exact);
            self.loans -= 1;
            self.free(source);
        }
        self.is_refused = false;
    }

    fn free(&mut self, source: Source) {
        if let Source::Copy { piece } = source {
            self.copies.give(piece);
        }
    }
}
