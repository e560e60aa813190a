//! What tells an OSDMap from another one with the same epoch.

use types::enc::{Decode, Encode, Reader, Result};
use types::{Epoch, Fsid, UTime};

/// The identity of an OSDMap. Monitors that were restored from a backup make an epoch a second time, but not in the same
/// nanosecond.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct MapStamp {
    pub fsid: Fsid,
    pub epoch: Epoch,
    pub modified: UTime,
}

impl MapStamp {
    /// Reads the stamp of an encoded full map, and nothing else of it.
    pub fn of_full(bytes: &[u8]) -> Result<Self> {
        let mut r = client_section(bytes)?;
        let (fsid, epoch, _created) = (r.get()?, r.get()?, r.get::<UTime>()?);
        Ok(Self { fsid, epoch, modified: r.get()? })
    }

    /// Reads the stamp of the map that an encoded incremental makes.
    pub fn of_incremental(bytes: &[u8]) -> Result<Self> {
        client_section(bytes)?.get()
    }
}

fn client_section(bytes: &[u8]) -> Result<Reader<'_>> {
    let (_, mut wrapped) = Reader::new(bytes).versioned("OSDMap", 8)?;
    Ok(wrapped.versioned("client section", 9)?.1)
}
