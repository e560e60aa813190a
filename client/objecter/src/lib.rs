//! A RADOS client as a state machine, without I/O.
//!
//! [`ClientNode`] is the whole client: [`ClientNode::submit`] starts a request,
//! [`ClientNode::take_completions`] returns the results, and [`ClientNode::take_notices`] the
//! events of watches. It consists of a [`messenger::mon_client::MonClient`] and an [`Objecter`].
//!
//! [`conf`] parses ceph.conf, [`class`] calls object classes, and [`cluster`] has the trait through
//! which asynchronous code uses a client.

#![deny(missing_docs)]

pub mod class;
pub mod cluster;
pub mod conf;
pub mod embedded;
mod failure;
pub mod node;
mod notice;
pub mod objecter;
pub mod op;
mod sockets;
pub mod waits;

pub use failure::Failure;
pub use node::{ClientConfig, ClientNode, Completion, Page, Request, RequestId, SharedAddress};
pub use notice::{Heard, Notified, WatchId, Watcher, WatcherId, Watchers};
pub use objecter::{Objecter, ObjecterEvent, Tid};
pub use op::{ObjectId, ObjectOp, OpFailure, OpReply, OpSpec, Wanted};
pub use sockets::SocketBudget;
