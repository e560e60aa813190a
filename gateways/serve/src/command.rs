//! A request to the image, whichever protocol has brought it.

use bytes::Bytes;
use client::LocalCluster;
use rbd::io::{Disk, IoError};

#[derive(Debug, Clone)]
pub enum Command {
    Read {
        offset: u64,
        len: u64,
    },
    Write {
        offset: u64,
        data: Bytes,
    },
    Flush,
    /// Zeros that need take no space.
    Discard {
        offset: u64,
        len: u64,
    },
    /// The bytes are no longer needed, and may keep their data.
    Trim {
        offset: u64,
        len: u64,
    },
    /// Zeros that take space.
    WriteZeros {
        offset: u64,
        len: u64,
    },
    /// Sends the requests in flight again, on new connections. Each still runs only once.
    Reconnect,
}

impl Command {
    /// Returns the data of a read, and otherwise nothing.
    pub async fn run_on(self, disk: &Disk<LocalCluster>) -> Result<Bytes, IoError> {
        match self {
            Self::Read { offset, len } => return disk.read(offset, len).await,
            Self::Write { offset, data } => disk.write(offset, data).await?,
            Self::Flush => disk.flush().await?,
            Self::Discard { offset, len } => disk.discard(offset, len).await?,
            Self::Trim { offset, len } => disk.trim(offset, len).await?,
            Self::WriteZeros { offset, len } => disk.write_zeros(offset, len).await?,
            Self::Reconnect => disk.cluster().reconnect(),
        }
        Ok(Bytes::new())
    }
}
