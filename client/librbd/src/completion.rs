//! `rbd_completion_t` and `rados_completion_t`: the result of an asynchronous request, and its callback.

use crate::error::{self, Errno, Result};
use crate::ffi::{Opaque, Out};
use std::ffi::c_int;
use std::sync::atomic::{AtomicIsize, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

pub type Callback = Option<extern "C" fn(Handle, Opaque)>;

/// The caller's reference to a completion.
#[repr(transparent)]
#[derive(Clone, Copy)]
pub struct Handle(*const Completion);

impl Handle {
    pub fn of(completion: &Arc<Completion>) -> Self {
        Self(Arc::as_ptr(completion))
    }

    /// A reference of this library's own, as the caller may release its reference at any time after a submission.
    pub fn share(self) -> Arc<Completion> {
        // SAFETY: the pointer comes from `Arc::into_raw`, and the caller has not released it.
        unsafe {
            Arc::increment_strong_count(self.0);
            Arc::from_raw(self.0)
        }
    }
}

/// The stages of a completion, in order.
#[derive(Clone, Copy)]
pub enum Stage {
    Pending,
    /// It has its result.
    Finished,
    InCallback,
    Delivered,
}

pub struct Completion {
    callbacks: [Callback; 2],
    argument: Opaque,
    stage: AtomicU8,
    result: AtomicIsize,
    /// The version of the object, for librados.
    version: AtomicU64,
    submission: OnceLock<Submission>,
}

/// The engine, as a thread that waits for a completion uses it.
pub trait Driver: Send + Sync {
    /// Sends and receives what is ready, without waiting.
    fn poll(&self);

    /// Works or waits until `is_done`.
    fn wait_until(&self, is_done: &dyn Fn() -> bool) -> Result<()>;
}

struct Submission {
    engine: Arc<dyn Driver>,
    /// The thread that reaps the completion runs its callback.
    is_reaped: bool,
}

impl Completion {
    fn create(argument: Opaque, callbacks: [Callback; 2], out: Out<Handle>) -> c_int {
        let completion = Self {
            callbacks,
            argument,
            stage: AtomicU8::new(Stage::Pending as u8),
            result: AtomicIsize::new(0),
            version: AtomicU64::new(0),
            submission: OnceLock::new(),
        };
        out.write(Handle(Arc::into_raw(Arc::new(completion))));
        0
    }

    /// A completion serves one request.
    pub fn bind(&self, engine: Arc<dyn Driver>, is_reaped: bool) -> Result<()> {
        let submission = Submission { engine, is_reaped };
        self.submission.set(submission).map_err(|_| Errno::INVALID)
    }

    pub fn has_callback(&self) -> bool {
        self.callbacks.iter().any(Option::is_some)
    }

    pub fn set_version(&self, version: u64) {
        self.version.store(version, Ordering::Relaxed);
    }

    pub fn finish(&self, result: Result<usize>) {
        self.result.store(error::count(|| result), Ordering::Relaxed);
        self.stage.store(Stage::Finished as u8, Ordering::Release);
    }

    /// Runs the callbacks of a finished completion, unless another thread does. The engine's lock must not be held if
    /// there are any.
    pub fn deliver(self: &Arc<Self>) {
        let (from, to) = (Stage::Finished as u8, Stage::InCallback as u8);
        if self.stage.compare_exchange(from, to, Ordering::AcqRel, Ordering::Acquire).is_ok() {
            for callback in self.callbacks.iter().flatten() {
                callback(Handle::of(self), self.argument);
            }
            self.stage.store(Stage::Delivered as u8, Ordering::Release);
        }
    }

    fn has_reached(&self, stage: Stage) -> bool {
        self.stage.load(Ordering::Acquire) >= stage as u8
    }

    /// A program that polls must make progress by doing so.
    fn poll(&self, stage: Stage) -> c_int {
        if let Some(submission) = self.submission.get().filter(|_| !self.has_reached(stage)) {
            submission.engine.poll();
        }
        self.has_reached(stage).into()
    }

    fn wait(self: &Arc<Self>, stage: Stage) -> Result<()> {
        let Submission { engine, is_reaped } = self.submission.wait();
        if !is_reaped {
            return engine.wait_until(&|| self.has_reached(stage));
        }
        engine.wait_until(&|| self.has_reached(Stage::Finished))?;
        self.deliver();
        while !self.has_reached(stage) {
            // Another thread has reaped it, and is in its callback.
            std::thread::yield_now();
        }
        Ok(())
    }
}

pub use rbd_aio_create_completion as rados_aio_create_completion2;
pub use rbd_aio_release as rados_aio_release;

pub extern "C" fn rbd_aio_create_completion(
    arg: Opaque,
    done: Callback,
    out: Out<Handle>,
) -> c_int {
    Completion::create(arg, [done, None], out)
}

pub extern "C" fn rados_aio_create_completion(
    arg: Opaque,
    done: Callback,
    safe: Callback,
    out: Out<Handle>,
) -> c_int {
    Completion::create(arg, [done, safe], out)
}

pub extern "C" fn rbd_aio_release(handle: Handle) {
    // SAFETY: the pointer comes from `Arc::into_raw`, and the caller releases its reference once.
    drop(unsafe { Arc::from_raw(handle.0) });
}

pub extern "C" fn rbd_aio_get_arg(completion: &Completion) -> Opaque {
    completion.argument
}

pub extern "C" fn rbd_aio_get_return_value(completion: &Completion) -> isize {
    completion.result.load(Ordering::Relaxed)
}

pub extern "C" fn rados_aio_get_return_value(completion: &Completion) -> c_int {
    completion.result.load(Ordering::Relaxed) as c_int
}

pub extern "C" fn rados_aio_get_version(completion: &Completion) -> u64 {
    completion.version.load(Ordering::Relaxed)
}

/// Defines the functions that poll and wait for a stage. A write is safe as soon as it is complete.
macro_rules! stages {
    ($($poll:ident: $polled:ident, $wait:ident: $awaited:ident;)*) => {$(
        pub extern "C" fn $poll(completion: &Completion) -> c_int {
            completion.poll(Stage::$polled)
        }

        pub extern "C" fn $wait(handle: Handle) -> c_int {
            error::status(|| handle.share().wait(Stage::$awaited))
        }
    )*};
}

stages! {
    rbd_aio_is_complete: Finished, rbd_aio_wait_for_complete: Delivered;
    rados_aio_is_complete: Finished, rados_aio_wait_for_complete: Finished;
    rados_aio_is_safe: Finished, rados_aio_wait_for_safe: Finished;
    rados_aio_is_complete_and_cb: Delivered, rados_aio_wait_for_complete_and_cb: Delivered;
    rados_aio_is_safe_and_cb: Delivered, rados_aio_wait_for_safe_and_cb: Delivered;
}
