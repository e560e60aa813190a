//! Drivers: they give a [`types::node::Node`] its inputs and perform its effects. They decide
//! nothing, and the tests in `contract/` hold all of them to the same rules.
//!
//! * [`tokio_driver`] runs monitors, tools and clients;
//! * [`uring`] runs the cores of an OSD, one ring each for disk, network, timers and wake-ups;
//! * `glommio_driver` does the same on a glommio executor (feature `glommio`);
//! * [`outside`] lets a tokio task talk to those cores;
//! * [`network`] and [`sockets`] have the connections of a client that runs on its caller's thread;
//! * [`device`] opens block devices and files for direct I/O; `kv` is the monitors' store (feature `kv`).

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

pub mod allocator;
pub mod clock;
#[cfg(test)]
mod contract;
pub mod cpu_latency;
pub mod device;
pub mod device_class;
pub mod device_traits;
#[cfg(feature = "glommio")]
pub mod glommio_driver;
mod hang_ups;
mod holders;
pub mod hop;
#[cfg(feature = "kv")]
pub mod kv;
mod library;
pub mod limits;
pub mod network;
pub mod outside;
mod pool;
mod prefetch;
pub mod probes;
pub mod process;
pub mod rdma;
pub mod room;
pub mod signatures;
pub mod slabs;
pub mod socket;
pub mod sockets;
pub mod stderr;
pub mod tokio_driver;
mod turns;
pub mod ublk;
pub mod unix;
pub mod uring;
mod zones;

/// Where a node's log lines go; called on the driver's thread, in order.
pub type LogSink = Box<dyn FnMut(types::time::Now, types::node::LogLevel, &str)>;
