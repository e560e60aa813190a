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
//! Start with [`Cluster`]; then [`Pool`] has listings and snapshots, [`Object`] bytes, attributes, omaps and locks,
//! [`ReadOps`] and [`WriteOps`] several operations at once, and [`Watch`] what other clients say. [`Error`] has a name
//! for each thing that may go wrong.
//!
//! * **Threads.** The client has a thread of its own. Futures may be awaited on every thread and tokio runtime.
//! * **Connections** cost a thread and some 40 KiB that are not given back: connect once and clone the [`Cluster`].
//! * **Dropping a future** does no harm. What was not sent is not sent any more; a write that was sent happens whole or
//!   not at all.
//! * **Waiting.** An operation waits until the cluster can do it, also while OSDs are down or pools are full:
//!   [`Builder::timeout`], [`Pool::with_timeout`] and [`Pool::failing_when_full`] bound that.
//! * **Memory.** At most 64 MiB and 1024 operations are under way; others wait.
//!
//! Below all this lies `kermes-objecter`, the client as a state machine without I/O, whose names are here too: a
//! program may say with [`Cluster::request`] what the rest of this crate has no words for.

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
