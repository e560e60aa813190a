//! Asynchronous object operations on a cluster.
//!
//! [`ClientNode`] is a whole client as a state machine: requests go in with
//! [`ClientNode::submit`], completions come out of [`ClientNode::take_completions`], what watches hear of
//! [`ClientNode::take_notices`]. It is made of a
//! [`messenger::mon_client::MonClient`] and an [`Objecter`]. [`conf`] reads ceph.conf, [`class`] calls object classes,
//! and [`cluster`] is what asynchronous code is written over.

pub mod class;
pub mod cluster;
pub mod conf;
pub mod embedded;
pub mod node;
mod notice;
pub mod objecter;
pub mod op;
mod sockets;
pub mod waits;

pub use node::{
    ClientConfig, ClientNode, Completion, Failure, Page, Request, RequestId, SharedAddress,
};
pub use notice::{Heard, Notified, WatchId, Watcher, WatcherId, Watchers};
pub use objecter::{Objecter, ObjecterEvent, Tid};
pub use op::{ObjectId, ObjectOp, OpFailure, OpReply, OpSpec, Wanted};
pub use sockets::SocketBudget;
