//! The caller's strings and buffers, behind safe types.
//!
//! Values of these types come only from the arguments of exported functions, so the caller's contract (see the crate's
//! documentation) is what makes their methods safe.

use crate::error::{Errno, Result};
use bytes::{Bytes, BytesMut};
use objecter::cluster::ReadBuffer;
use std::ffi::{CStr, c_char, c_void};
use std::mem::MaybeUninit;
use std::ops::Range;
use tokio::sync::oneshot;

/// A smaller reply usually arrives with one system call, before it is known whose it is.
const TARGET_BYTES_MIN: usize = 256 << 10;

/// Where a function stores a result.
pub type Out<'a, T> = &'a mut MaybeUninit<T>;

/// `const char *`, which may be null.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct Text(*const c_char);

impl Text {
    pub fn optional(self) -> Result<Option<String>> {
        let text = self.to_bytes().map(String::from_utf8).transpose();
        text.map_err(|_| Errno::INVALID.because("names must be UTF-8"))
    }

    pub fn required(self) -> Result<String> {
        self.optional()?.ok_or(Errno::INVALID)
    }

    /// The name of a snapshot, which may be any bytes.
    pub fn snapshot(self) -> Option<String> {
        self.to_bytes().map(|bytes| rbd::name::from_bytes(&bytes))
    }

    fn to_bytes(self) -> Option<Vec<u8>> {
        // SAFETY: the caller has passed null, or a string that ends with a zero.
        (!self.0.is_null()).then(|| unsafe { CStr::from_ptr(self.0) }.to_bytes().to_vec())
    }
}

/// An argument of a callback, which this library only hands back.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct Opaque(*mut c_void);

// SAFETY: it is never dereferenced here, and the interface says that callbacks run on any thread.
unsafe impl Send for Opaque {}
// SAFETY: as for Send.
unsafe impl Sync for Opaque {}

/// `char *`: the start of a buffer, whose length is another argument.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct Address(*mut u8);

impl Address {
    /// `len` must be the length that the caller has passed with this address.
    pub fn with_len(self, len: usize) -> Buffer {
        Buffer { start: self.0, len }
    }

    /// As [`Address::with_len`], but null is an empty buffer.
    pub fn with_len_unless_null(self, len: usize) -> Buffer {
        self.with_len(if self.0.is_null() { 0 } else { len })
    }
}

/// A buffer of the caller, with the layout of `struct iovec`. It is valid until its request is complete.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Buffer {
    start: *mut u8,
    len: usize,
}

// SAFETY: the caller leaves the buffer to this library, whichever thread works on the request.
unsafe impl Send for Buffer {}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        if self.len == 0 {
            return &[];
        }
        // SAFETY: the caller has passed `len` readable bytes, and its request is not complete.
        unsafe { std::slice::from_raw_parts(self.start, self.len) }
    }
}

/// A buffer that a read may be received into.
struct Target(Buffer);

impl AsRef<[u8]> for Target {
    fn as_ref(&self) -> &[u8] {
        self.0.as_ref()
    }
}

impl AsMut<[u8]> for Target {
    fn as_mut(&mut self) -> &mut [u8] {
        // SAFETY: the caller has passed `len` writable bytes, which are not 0, and leaves them alone until its read is
        // complete. The client stops writing before that.
        unsafe { std::slice::from_raw_parts_mut(self.0.start, self.0.len) }
    }
}

impl ReadBuffer for Target {}

impl Buffer {
    /// As much of `range` as lies in the buffer.
    pub fn part(self, range: Range<usize>) -> Self {
        let start = range.start.min(self.len);
        Self {
            start: self.start.wrapping_add(start),
            len: range.end.clamp(start, self.len) - start,
        }
    }

    /// The buffer as the target of a read, if that is large enough to gain from it.
    pub fn target(self) -> Option<Box<dyn ReadBuffer>> {
        (self.len >= TARGET_BYTES_MIN).then(|| Box::new(Target(self)) as _)
    }

    /// Copies as much of `data` as fits, and returns the rest.
    pub fn fill<'a>(&self, data: &'a [u8]) -> &'a [u8] {
        let (fits, rest) = data.split_at(data.len().min(self.len));
        // Data that was received in place is there already.
        if !fits.is_empty() && fits.as_ptr() != self.start {
            // SAFETY: the caller has passed `len` writable bytes, and `data` is other memory.
            unsafe { self.start.copy_from_nonoverlapping(fits.as_ptr(), fits.len()) };
        }
        rest
    }

    /// Stores `text` and a zero, or fails with ERANGE. A null buffer is one that the caller is not interested in.
    pub fn fill_text(&self, text: &(impl AsRef<[u8]> + ?Sized)) -> Result<()> {
        let text = text.as_ref();
        if self.start.is_null() && self.len == 0 {
            return Ok(());
        }
        if text.len() >= self.len {
            return Err(Errno::RANGE);
        }
        self.fill(&[text, &[0]].concat());
        Ok(())
    }

    pub fn to_bytes(self) -> Bytes {
        Bytes::copy_from_slice(self.as_ref())
    }

    /// The buffer without a copy. The request must not complete before the receiver does, which is when the last
    /// reference is gone: a stalled connection may still hold one after another OSD has acknowledged the write.
    pub fn lend(self) -> (Bytes, oneshot::Receiver<()>) {
        struct Loan {
            buffer: Buffer,
            _returned: oneshot::Sender<()>,
        }
        impl AsRef<[u8]> for Loan {
            fn as_ref(&self) -> &[u8] {
                self.buffer.as_ref()
            }
        }
        let (sender, receiver) = oneshot::channel();
        (Bytes::from_owner(Loan { buffer: self, _returned: sender }), receiver)
    }
}

/// `const struct iovec *`.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct Vector(*const Buffer);

impl Vector {
    /// `count` must be the count that the caller has passed with this vector. The list is copied.
    pub fn with_count(self, count: i32) -> Result<Buffers> {
        let count = usize::try_from(count).ok().filter(|count| *count > 0).ok_or(Errno::INVALID)?;
        // SAFETY: the caller has passed `count` entries.
        Ok(match unsafe { std::slice::from_raw_parts(self.0, count) } {
            [one] => Buffers::One(*one),
            many => Buffers::Many(many.to_vec()),
        })
    }
}

/// The buffers of one request.
pub enum Buffers {
    One(Buffer),
    Many(Vec<Buffer>),
}

impl Buffers {
    fn list(&self) -> &[Buffer] {
        match self {
            Self::One(one) => std::slice::from_ref(one),
            Self::Many(many) => many,
        }
    }

    pub fn len(&self) -> usize {
        self.list().iter().fold(0, |len, buffer| len.saturating_add(buffer.len))
    }

    /// Copies `data` to `offset` of all buffers together.
    pub fn fill_at(&self, mut offset: usize, mut data: &[u8]) {
        for buffer in self.list() {
            data = buffer.part(offset..usize::MAX).fill(data);
            offset = offset.saturating_sub(buffer.len);
        }
    }

    pub fn to_bytes(&self) -> Bytes {
        let mut all = BytesMut::with_capacity(self.len());
        self.list().iter().for_each(|buffer| all.extend_from_slice(buffer.as_ref()));
        all.freeze()
    }
}
