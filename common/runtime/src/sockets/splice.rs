//! Sends large buffers by reference to their pages, with `vmsplice` and `splice`.
//!
//! `sendmsg` allocates, clears and fills a page for each one that it sends, which is half of a client's CPU time in large
//! writes. `MSG_ZEROCOPY` makes that copy too if the peer is on the same host. Splicing never does, but nothing reports
//! when the kernel has last read a page. So it is used only for *stable* buffers, which keep their contents until the
//! peer has replied.

use std::io::{self, PipeReader, PipeWriter};
use std::net::TcpStream;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::ptr;

/// A smaller buffer is as cheap to copy.
pub const SPLICE_BYTES_MIN: usize = 128 << 10;
/// The bytes that move in one pair of system calls. A larger pipe gains nothing.
const PIPE_BYTES: libc::c_int = 256 << 10;

/// The stable buffers, and one pipe for all connections. The pipe is empty between calls.
#[derive(Default)]
pub(super) struct Splicer {
    /// Addresses. Requests may share a buffer, so a range may be listed several times.
    stable: Vec<Range<usize>>,
    pipe: Option<Pipe>,
}

/// How far a call of [`Splicer::send`] came.
pub(super) struct Spliced {
    pub bytes: usize,
    pub is_socket_full: bool,
}

struct Pipe {
    reader: PipeReader,
    writer: PipeWriter,
}

/// Blocks SIGPIPE in this thread while it lives, because `splice` has no flag like `MSG_NOSIGNAL`.
pub(super) struct BlockedSigpipe {
    sigpipe: libc::sigset_t,
    before: libc::sigset_t,
}

pub(super) fn addresses_of(buf: &[u8]) -> Range<usize> {
    buf.as_ptr().addr()..buf.as_ptr().addr() + buf.len()
}

impl Splicer {
    pub fn add_stable(&mut self, addresses: Range<usize>) {
        self.stable.push(addresses);
    }

    pub fn remove_stable(&mut self, addresses: &Range<usize>) {
        if let Some(at) = self.stable.iter().position(|range| range == addresses) {
            self.stable.swap_remove(at);
        }
    }

    /// Whether `buf` is large, and part of a stable buffer.
    pub fn takes(&self, buf: &[u8]) -> bool {
        let Range { start, end } = addresses_of(buf);
        buf.len() >= SPLICE_BYTES_MIN
            && self.stable.iter().any(|range| range.start <= start && end <= range.end)
    }

    /// Sends the start of `buf`. `has_more` says that other bytes follow it at once.
    ///
    /// If the system has no pipe to spare or refuses the call or the memory, nothing is sent, and the buffer stops being
    /// stable. The caller then copies it.
    pub fn send(&mut self, stream: &TcpStream, buf: &[u8], has_more: bool) -> io::Result<Spliced> {
        let pipe = self.pipe.take().map_or_else(Pipe::open, Ok);
        let Ok((filled, pipe)) = pipe.and_then(|pipe| Ok((pipe.fill(buf)?, pipe))) else {
            return Ok(self.give_up(buf, 0));
        };
        let (signal, mut bytes) = (BlockedSigpipe::new(), 0);
        // Every early return drops the pipe, with the pages that the socket has not taken.
        while bytes < filled {
            match pipe.drain(stream, filled - bytes, has_more || filled < buf.len()) {
                Ok(moved) => bytes += moved,
                Err(error) => match error.raw_os_error() {
                    Some(libc::EINTR) => {}
                    Some(libc::EAGAIN) => return Ok(Spliced { bytes, is_socket_full: true }),
                    Some(libc::ENOSYS | libc::EPERM | libc::EINVAL) | None => {
                        return Ok(self.give_up(buf, bytes));
                    }
                    Some(libc::EPIPE) => {
                        signal.discard();
                        return Err(error);
                    }
                    Some(_) => return Err(error),
                },
            }
        }
        self.pipe = Some(pipe);
        Ok(Spliced { bytes, is_socket_full: false })
    }

    fn give_up(&mut self, buf: &[u8], bytes: usize) -> Spliced {
        self.stable.retain(|range| !range.contains(&buf.as_ptr().addr()));
        Spliced { bytes, is_socket_full: false }
    }
}

impl Pipe {
    fn open() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        // SAFETY: the call takes integers. If it fails, the pipe works with its default size.
        unsafe { libc::fcntl(writer.as_raw_fd(), libc::F_SETPIPE_SZ, PIPE_BYTES) };
        Ok(Self { reader, writer })
    }

    /// Puts references to the first pages of `buf` into the pipe. Returns their bytes.
    fn fill(&self, buf: &[u8]) -> io::Result<usize> {
        let vector = libc::iovec { iov_base: buf.as_ptr().cast_mut().cast(), iov_len: buf.len() };
        let (fd, flags) = (self.writer.as_raw_fd(), libc::SPLICE_F_NONBLOCK);
        // SAFETY: the vector describes `buf`, which the kernel only reads. It holds its own references to the pages, so
        // a buffer that is freed too early can spoil the bytes that are sent, but no memory of this process.
        moved(unsafe { libc::vmsplice(fd, &raw const vector, 1, flags) })
    }

    fn drain(&self, stream: &TcpStream, bytes: usize, has_more: bool) -> io::Result<usize> {
        let flags = libc::SPLICE_F_NONBLOCK | if has_more { libc::SPLICE_F_MORE } else { 0 };
        let (from, to) = (self.reader.as_raw_fd(), stream.as_raw_fd());
        // SAFETY: the call takes integers, and null for the offsets.
        moved(unsafe { libc::splice(from, ptr::null_mut(), to, ptr::null_mut(), bytes, flags) })
    }
}

fn moved(result: isize) -> io::Result<usize> {
    match result {
        ..0 => Err(io::Error::last_os_error()),
        0 => Err(io::ErrorKind::WriteZero.into()),
        bytes => Ok(bytes as usize),
    }
}

impl BlockedSigpipe {
    pub fn new() -> Self {
        // SAFETY: zero is valid for a signal set, and the pointers are to sets on this stack.
        unsafe {
            let (mut sigpipe, mut before) = (std::mem::zeroed(), std::mem::zeroed());
            libc::sigemptyset(&raw mut sigpipe);
            libc::sigaddset(&raw mut sigpipe, libc::SIGPIPE);
            libc::pthread_sigmask(libc::SIG_BLOCK, &raw const sigpipe, &raw mut before);
            Self { sigpipe, before }
        }
    }

    /// Takes the signal that a failed call has raised, so that the program never gets it.
    fn discard(&self) {
        let no_wait = libc::timespec { tv_sec: 0, tv_nsec: 0 };
        // SAFETY: the call reads the set and the time, and null is allowed for the result.
        unsafe { libc::sigtimedwait(&raw const self.sigpipe, ptr::null_mut(), &raw const no_wait) };
    }
}

impl Drop for BlockedSigpipe {
    fn drop(&mut self) {
        // SAFETY: the call reads the set, and null is allowed for the result.
        unsafe {
            libc::pthread_sigmask(libc::SIG_SETMASK, &raw const self.before, ptr::null_mut())
        };
    }
}
