//! The maps of CephFS. The [`FsMap`] lists all file systems and the standby metadata servers (MDS daemons). Each file
//! system has an [`MdsMap`], which is what its daemons and clients follow.
//!
//! A file system's metadata are divided among *ranks*, and each rank is held by at most one daemon. The encodings
//! are Ceph's, byte for byte: the MDSMap is that of 20.2, and of 16.2 for older peers. The rules for changing these maps belong to the monitor.

mod compat;
mod daemon;
mod dump;
mod fs_map;
mod mds_map;

pub use compat::CompatSet;
pub use daemon::{Daemon, Gid, MdsState, Rank};
pub use dump::CLIENT_FEATURES;
pub use fs_map::{FsId, FsMap};
pub use mds_map::{MdsMap, fs_flags};
