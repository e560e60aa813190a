//! The interface between the classes and the OSD that runs them.

use bytes::Bytes;
use types::{EntityAddr, EntityName, ReqId, UTime, errno};

/// Keys and values in order of key.
pub type Pairs = Vec<(Bytes, Bytes)>;

/// The client whose session a message came by, for classes that keep who did what.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Caller {
    pub name: EntityName,
    pub addr: EntityAddr,
}

/// Why a method did not succeed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fail {
    /// The result of the operation.
    Errno(i32),
    /// Something must be read from the device first. The [`Object`] remembers what, and the message runs again.
    Suspended,
    /// The whole message is refused, even if the operation is allowed to fail.
    Refuse(i32),
}
impl From<i32> for Fail {
    fn from(errno: i32) -> Self {
        Self::Errno(errno)
    }
}
impl From<types::DecodeError> for Fail {
    fn from(_: types::DecodeError) -> Self {
        Self::Errno(errno::EINVAL)
    }
}

/// The request of which a call is a part.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    pub caller: Caller,
    pub id: ReqId,
    /// The OSD's clock when it began with the message.
    pub now: UTime,
    /// The highest user version that the PG has assigned so far.
    pub pg_version: u64,
    /// The most that a method may read at once, in bytes.
    pub read_bytes_max: u64,
}

/// The attributes of an object that exists.
#[derive(Debug, Clone, Copy)]
pub struct Stat {
    pub size: u64,
    pub mtime: UTime,
}

/// One change to the object. Each behaves as the client operation of the same name.
#[derive(Debug)]
pub enum Edit<'a> {
    Create { exclusive: bool },
    Remove,
    Write { offset: u64, data: Bytes },
    WriteFull { data: Bytes },
    Zero { offset: u64, len: u64 },
    Truncate { size: u64 },
    SetXattr { name: &'a [u8], value: Bytes },
    OmapSet { pairs: Pairs },
    OmapSetHeader { header: Bytes },
    OmapRemove { keys: Vec<Bytes> },
    OmapRemoveRange { first: Bytes, end: Bytes },
    OmapClear,
}

/// The object on which a method runs.
///
/// As in Ceph, [`Object::stat`] shows the edits of the message so far, whereas data, attributes and omap are read as
/// they were before the message.
pub trait Object {
    fn request(&self) -> Request;
    /// Counts the unique names that the methods of this message have made, starting at 0.
    fn next_name(&mut self) -> u32;

    /// `None` if the object does not exist.
    fn stat(&self) -> Option<Stat>;
    /// The newest snapshot that the object was written with.
    fn snapshot_seq(&self) -> Result<u64, Fail>;
    fn watchers(&mut self) -> Result<Vec<Caller>, Fail>;
    /// Whether one of them is Kermes's client.
    fn has_own_watcher(&mut self) -> Result<bool, Fail>;
    /// As much of the range as the object holds. ENOENT if the message itself has created the object and its data.
    fn read(&self, offset: u64, len: u64) -> Result<Bytes, Fail>;
    /// ENOENT without an object, ENODATA without the attribute.
    fn xattr(&self, name: &[u8]) -> Result<Bytes, Fail>;
    /// All attributes that clients and classes have set. ENOENT without an object.
    fn xattrs(&self) -> Result<Pairs, Fail>;
    /// Empty if there is none.
    fn omap_header(&self) -> Result<Bytes, Fail>;
    fn omap_get(&self, key: &[u8]) -> Result<Option<Bytes>, Fail>;
    /// Visits in order the pairs after the key `after` whose keys begin with `prefix`, until `visit` returns false.
    fn omap_scan(
        &self,
        after: &[u8],
        prefix: &[u8],
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Fail>;

    fn edit(&mut self, edit: Edit<'_>) -> Result<(), Fail>;
}
