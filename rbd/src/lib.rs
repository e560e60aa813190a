//! Block images striped over objects, as librbd keeps them: both may work on one image, in turn.
//!
//! What is done with an image is an `async fn` over a [`Cluster`]. A program awaits it on its runtime; a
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
//! Reading order: [`Pool`] (where objects are), [`calls`] (what classes are asked), [`image`] (an open image), [`io`]
//! (its bytes), [`mod@create`], [`trash`] (how it goes), [`snapshot`], [`parent`] (clones), [`diff`], [`support`]
//! (which images are refused).

pub mod calls;
pub mod copy;
pub mod create;
pub mod diff;
mod error;
pub mod features;
pub mod guard;
#[path = "header/image.rs"]
pub mod image;
#[path = "disk/mod.rs"]
pub mod io;
#[path = "operations/mod.rs"]
mod maintenance;
pub mod parent;
mod pool;
pub mod pools;
mod procedure;
pub mod resize;
#[path = "header/settings.rs"]
pub mod settings;
pub mod snapshot;
#[path = "header/support.rs"]
pub mod support;
#[cfg(test)]
mod tests;
pub mod trash;
#[path = "operations/trim.rs"]
mod trim;

pub use error::Error;
pub use image::{At, Image, ImageRef, OpenError, open};
pub use objecter::cluster::Cluster;
pub use pool::{Pool, found};
pub use procedure::{Answer, Asked, Procedure, Question};

/// Hears how much of something is done, and how much there is.
pub type Progress<'a> = &'a dyn Fn(u64, u64);
