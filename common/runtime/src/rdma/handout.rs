//! The distribution of rdma_cm's connection requests over the cores.
//!
//! An address can have only one rdma_cm listener, so one thread gets every request, and passes them on round robin. The
//! cores share a [`Handout`]. Each has a [`Seat`] there, with a queue of requests and an eventfd that its ring polls.
//! TCP connections are distributed by `hop.rs` instead.

use super::STEPS_PER_TURN;
use super::cm::CmId;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::sync::{Arc, Mutex, MutexGuard};

/// The most requests that wait for one core.
const WAITING_MAX: usize = 1024;

/// A peer's connection request. Dropping it rejects the peer.
pub struct Request {
    pub id: CmId,
    pub private_data: Vec<u8>,
    /// The RDMA READs that the peer serves at a time.
    pub reads: u8,
}

/// The seats of all cores. Clones refer to the same seats.
#[derive(Clone, Default)]
pub struct Handout(Arc<Mutex<Seats>>);

#[derive(Default)]
struct Seats {
    taken: Vec<Place>,
    /// The number of the next seat.
    made: u64,
    /// The index of the seat that got the latest request.
    turn: usize,
}

struct Place {
    number: u64,
    wake: Arc<File>,
    waiting: VecDeque<Request>,
}

/// One core's part in a [`Handout`]. Dropping it rejects the requests that wait there.
pub struct Seat {
    handout: Handout,
    number: u64,
    wake: Arc<File>,
}

impl std::fmt::Debug for Handout {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Handout of {} cores", self.seats().taken.len())
    }
}

impl Handout {
    fn seats(&self) -> MutexGuard<'_, Seats> {
        // No panic under the lock can leave the seats inconsistent.
        self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Hands a request to the core whose turn it is. It is rejected if there is none.
    pub(super) fn give(&self, request: Request) {
        drop(self.pass(request, None));
    }

    /// Queues a request at the next seat. Returns it instead if that seat is `own` or is full.
    fn pass(&self, request: Request, own: Option<u64>) -> Option<Request> {
        let mut seats = self.seats();
        let turn = (seats.turn + 1) % seats.taken.len().max(1);
        seats.turn = turn;
        let is_free =
            |place: &&mut Place| Some(place.number) != own && place.waiting.len() < WAITING_MAX;
        let Some(place) = seats.taken.get_mut(turn).filter(is_free) else { return Some(request) };
        place.waiting.push_back(request);
        // The write fails only if the eventfd's counter is full, and then it is readable already.
        let _ = (&*place.wake).write(&1_u64.to_ne_bytes());
        None
    }

    /// Adds a seat for the calling core.
    pub fn join(&self) -> io::Result<Seat> {
        // SAFETY: eventfd takes only integers, and returns a new descriptor or -1.
        let fd = unsafe { libc::eventfd(0, libc::EFD_NONBLOCK | libc::EFD_CLOEXEC) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the kernel has just given this process a new descriptor, which has no other owner.
        let wake = Arc::new(unsafe { File::from_raw_fd(fd) });
        let mut seats = self.seats();
        let number = seats.made;
        seats.made += 1;
        seats.taken.push(Place { number, wake: wake.clone(), waiting: VecDeque::new() });
        drop(seats);
        Ok(Seat { handout: self.clone(), number, wake })
    }
}

impl Seat {
    /// Returns a descriptor that is readable while requests wait for [`Seat::take`].
    pub fn fd(&self) -> RawFd {
        self.wake.as_raw_fd()
    }

    /// Passes a request to the core whose turn it is. Returns it if this core has to serve it.
    pub fn hand_out(&self, request: Request) -> Option<Request> {
        self.handout.pass(request, Some(self.number))
    }

    /// Returns as many of the requests that wait for this core as a turn may serve.
    pub fn take(&self) -> Vec<Request> {
        let mut seats = self.handout.seats();
        let own = seats.taken.iter_mut().find(|place| place.number == self.number);
        let Some(Place { waiting, .. }) = own else { return Vec::new() };
        if waiting.len() <= STEPS_PER_TURN {
            let _ = (&*self.wake).read(&mut [0; 8]);
        }
        waiting.drain(..waiting.len().min(STEPS_PER_TURN)).collect()
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let mut seats = self.handout.seats();
        let own = seats.taken.iter().position(|place| place.number == self.number);
        let place = own.map(|at| seats.taken.remove(at));
        drop(seats);
        // Dropping the requests rejects their peers, which must not happen under the lock.
        drop(place);
    }
}
