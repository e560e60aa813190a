//! Objects of a cluster, of Kermes or of Ceph, for asynchronous programs.
//!
//! ```no_run
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), client::Error> {
//!     let cluster = client::Cluster::connect("ceph.conf").await?;
//!     let greeting = cluster.pool("p").await?.object("greeting");
//!     greeting.write_full("hello").await?;
//!     println!("{:?}", greeting.read_full().await?);
//!     Ok(())
//! }
//! ```
//!
//! Start with [`Cluster`]. A [`Pool`] has listings and snapshots, and an [`Object`] has data,
//! attributes, an omap and locks. [`ReadOps`] and [`WriteOps`] combine operations atomically, and a
//! [`Watch`] receives other clients' notifications. [`Error`] has a variant for each failure.
//!
//! * **Threads.** The client has a thread of its own. Futures may be awaited on any thread and any
//!   tokio runtime.
//! * **Connections** cost a thread, and about 40 KiB that are never freed. Connect once, and clone
//!   the [`Cluster`].
//! * **Dropping a future** is safe. An unsent request is cancelled, and a write that was sent is
//!   executed entirely or not at all.
//! * **Waiting.** An operation waits until the cluster can execute it, also while OSDs are down or
//!   pools are full. [`Builder::timeout`], [`Pool::with_timeout`] and [`Pool::failing_when_full`]
//!   bound that.
//! * **Memory.** A client has at most 1,024 operations and 100 MiB of written data in flight, or
//!   what `objecter_inflight_ops` and `objecter_inflight_op_bytes` set. A [`Cluster`] also admits
//!   only 64 MiB of reads and writes together, in units of 64 KiB. Further operations wait.
//!
//! This crate is built on `kermes-objecter`, the client as a state machine without I/O, and
//! re-exports its types. [`Cluster::request`] sends a raw request.

#![deny(missing_docs)]

mod builder;
mod cluster;
mod engine;
mod error;
pub mod files;
mod listing;
mod local;
mod notices;
mod object;
mod ops;
mod pool;
mod post;
mod transport;
mod watch;

pub use ::objecter::{
    ClientConfig, ClientNode, Completion, Failure, Heard, Notified, Objecter, ObjecterEvent,
    OpFailure, OpReply, OpSpec, Page, Request, RequestId, SharedAddress, Tid, WatchId, Watcher,
    WatcherId, Watchers, class, conf, node, objecter, op,
};
pub use builder::{Builder, Settled};
pub use cluster::{Cluster, Usage};
pub use engine::Log;
pub use error::{During, Error, SetupError};
pub use listing::Listing;
pub use local::LocalCluster;
pub use object::Object;
pub use ops::{Answers, Asked, Pairs, ReadOps, Stat, WriteOps};
pub use pool::{ObjectName, Pool, Snapshot};
pub use transport::{TRANSPORT, rdma_config};
pub use types::SnapId;
pub use watch::{Notification, Watch};
