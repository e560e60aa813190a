//! Block images striped over objects, in librbd's format. This crate and librbd may share an image.
//!
//! Each operation on an image is an `async fn` over a [`Cluster`]. A program awaits it on its runtime; a
//! [`Procedure`] runs it step by step with answers as inputs and requests as effects
//! (docs/design/0010-images.md).
//!
//! With `kermes-client`, on a runtime of one thread, or in a `tokio::task::LocalSet`, as an open image belongs to one thread:
//!
//! ```no_run
//! use rbd::{ImageRef, Pool, create, io};
//!
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let cluster = client::Cluster::connect("ceph.conf").await?;
//!     let pool = Pool::new(cluster.clone(), cluster.pool("p").await?.id(), "");
//!     create::create(&pool, "disk", &create::Options::new(1 << 30)).await?;
//!     let read: Result<_, io::IoError> = io::with_disk(&pool, ImageRef::Name("disk"), async |disk| {
//!         disk.write(4096, "hello".into()).await?;
//!         disk.read(4096, 5).await
//!     })
//!     .await;
//!     println!("{:?}", read?);
//!     Ok(())
//! }
//! ```
//!
//! The crate has layers, and each uses only those before it: [`calls`] and [`Pool`] (requests to objects), `header`,
//! `notify`, `object_map`, `lock`, `disk` (I/O), `operations`, `compiled`, and the public modules,
//! which have the commands.

#![deny(missing_docs)]

pub mod calls;
mod census;
mod compiled;
pub mod copy;
pub mod create;
pub mod diff;
mod disk;
mod erased;
mod error;
pub mod features;
pub mod group;
pub mod guard;
mod header;
pub mod io;
mod lock;
pub mod migration;
pub mod name;
mod notify;
mod object_map;
mod operations;
pub mod parent;
mod pool;
pub mod pools;
mod procedure;
pub mod resize;
pub mod schedule;
pub mod served;
mod shared;
mod signature;
pub mod snapshot;
#[cfg(test)]
mod tests;
pub mod trash;
pub mod usage;

use error::IoError;
pub use error::{Error, OpenError};
pub use header::image::{self, At, Image, ImageRef, open};
pub use header::{settings, support};
pub use objecter::cluster::Cluster;
pub use pool::{Pool, found};
pub use procedure::{Answer, Asked, Procedure, Question};

/// Receives the amount of work that is done, and the total.
pub type Progress<'a> = &'a dyn Fn(u64, u64);
