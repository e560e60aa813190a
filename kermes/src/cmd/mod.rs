//! One module for each command.

pub mod cluster;
pub mod daemon;
pub mod demo;
pub mod dev;
pub mod help_files;
pub mod mon;
pub mod nvmeof;
pub mod osd;
pub mod rados;
pub mod rbd;
pub mod run;
pub mod status;

pub use cli::{connect, parse_fsid, rdma};
