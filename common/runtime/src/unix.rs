//! System calls that a vhost-user back end needs, and that the standard library has no stable interface for.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::net::UnixStream;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// An eventfd that another process signals. Every signal is an edge for epoll, so its counter is never read.
pub struct Doorbell(AsyncFd<File>);

impl Doorbell {
    /// Registers it with the current tokio runtime.
    pub fn new(eventfd: File) -> io::Result<Self> {
        // SAFETY: the result owns the file, whose descriptor stays open and the same while it lives.
        Ok(Self(unsafe { AsyncFd::register_with_interest(eventfd, Interest::READABLE) }?))
    }

    /// Waits for a signal since the last call. Returns false if there will be none.
    pub async fn rung(&self) -> bool {
        let Ok(mut guard) = self.0.readable().await else { return false };
        guard.clear_ready();
        !guard.ready().is_read_closed()
    }
}

/// Copies the next bytes of `socket` to `buf` and leaves them, with any file descriptors, to be received.
pub fn peek(socket: &UnixStream, buf: &mut [u8]) -> io::Result<usize> {
    // SAFETY: the kernel writes at most `buf.len()` bytes to `buf`, which is borrowed for the call.
    let len = unsafe {
        libc::recv(socket.as_raw_fd(), buf.as_mut_ptr().cast(), buf.len(), libc::MSG_PEEK)
    };
    usize::try_from(len).map_err(|_| io::Error::last_os_error())
}

/// Creates an anonymous file of zeros in memory, which another process can map.
pub fn memory_file(size_bytes: u64) -> io::Result<File> {
    // SAFETY: the name is a C string that outlives the call.
    let fd = unsafe { libc::memfd_create(c"kermes".as_ptr(), libc::MFD_CLOEXEC) };
    if fd < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the descriptor was just created, and has no other owner.
    let file = unsafe { File::from_raw_fd(fd) };
    file.set_len(size_bytes)?;
    Ok(file)
}

/// Whether the peer of a socket has closed it or will send no more, even if bytes are still unread.
pub fn has_hung_up(socket: std::os::fd::BorrowedFd<'_>) -> bool {
    let mut entry = libc::pollfd { fd: socket.as_raw_fd(), events: libc::POLLRDHUP, revents: 0 };
    // SAFETY: the call gets one entry, which it only uses until it returns.
    unsafe { libc::poll(&raw mut entry, 1, 0) > 0 }
}
