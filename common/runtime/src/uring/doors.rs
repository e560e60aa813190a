//! The listening sockets of one core.
//!
//! Each has a multishot accept in the ring. When file descriptors run short, the accepts are cancelled, so that new
//! connections wait in the kernel's backlog and the process can still open its own.

use super::ops::Op;
use super::{Core, net};
use crate::limits::{self, Descriptors, PAUSE};
use io_uring::{cqueue, opcode, types as ring};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use types::node::LogLevel;
use types::time::Instant;

#[derive(Default)]
pub struct Doors {
    pub listeners: Vec<TcpListener>,
    descriptors: Descriptors,
    /// When to check for free descriptors again. It is `None` while connections are accepted.
    look_at: Option<Instant>,
    /// The indices of the listeners that have no accept in flight.
    shut: Vec<usize>,
}

impl Doors {
    pub fn deadline(&self) -> Instant {
        self.look_at.unwrap_or(Instant::NEVER)
    }
}

impl<H> Core<H> {
    pub fn accept(&mut self, listener: usize) {
        let fd = ring::Fd(self.doors.listeners[listener].as_raw_fd());
        let entry = opcode::AcceptMulti::new(fd).flags(libc::SOCK_CLOEXEC).build();
        self.submit(Op::Accept { listener }, entry);
    }

    /// Handles a completion of an accept, and returns the new connection. An accept that has ended is submitted again
    /// unless descriptors are short.
    pub fn accepted(&mut self, listener: usize, result: i32, flags: u32) -> Option<TcpStream> {
        let stream = net::accepted(result);
        let is_short = match &stream {
            Some(stream) => self.doors.descriptors.is_last(stream),
            None => limits::is_shortage(-result),
        };
        if is_short && self.doors.look_at.is_none() {
            self.shut_doors();
        }
        if !cqueue::more(flags) {
            match self.doors.look_at {
                Some(_) => self.doors.shut.push(listener),
                None => self.accept(listener),
            }
        }
        stream
    }

    /// Cancels the accepts of all listeners.
    fn shut_doors(&mut self) {
        let now = self.clock.now();
        self.doors.look_at = Some(now.mono + PAUSE);
        self.say_shortage();
        for listener in 0..self.doors.listeners.len() {
            let fd = ring::Fd(self.doors.listeners[listener].as_raw_fd());
            let accepts = ring::CancelBuilder::fd(fd).all();
            self.submit(Op::Cancel, opcode::AsyncCancel2::new(accepts).build());
        }
    }

    pub fn say_shortage(&mut self) {
        let now = self.clock.now();
        if let Some(text) = limits::shortage(now.mono) {
            (self.log)(now, LogLevel::Warn, &text);
        }
    }

    /// Resumes accepting if descriptors are free, or sets the time of the next check.
    pub fn open_doors(&mut self, now: Instant) {
        if !self.doors.listeners.first().is_some_and(|any| self.doors.descriptors.has_room(any)) {
            self.doors.look_at = Some(now + PAUSE);
            return;
        }
        self.doors.look_at = None;
        for listener in std::mem::take(&mut self.doors.shut) {
            self.accept(listener);
        }
    }
}
