//! The object as a method of a class sees it: as it was before the message (existence and size as the
//! ops so far leave them), and ways to change it.

use super::Method;
use crate::ops::op::Extent;
use crate::ops::snaps::clones_of;
use crate::ops::{Caller, Context, Fail, Piece, errno};
use bytes::Bytes;
use types::enc::versioned;
use types::{Decode, Encode, Reader, UTime};

/// What a method says: its output, or why it did nothing.
pub(crate) type Answer = Result<Vec<u8>, Fail>;

/// There is nothing to say.
pub(crate) const DONE: Answer = Ok(Vec::new());

pub(crate) fn answer(value: &(impl Encode + ?Sized)) -> Answer {
    Ok(value.to_vec())
}

/// A page of a listing: its entries, the key of the last one, and whether there are others.
pub(crate) fn page<T: Encode>(entries: Vec<T>, last: Bytes, more: bool) -> Answer {
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| {
        entries.encode(out);
        last.encode(out);
        more.encode(out);
    });
    Ok(out)
}

pub(crate) struct Call<'c, 'a> {
    context: &'c mut Context<'a>,
    method: &'static Method,
    /// The op's result beside its output. Clients see it of methods that change nothing.
    pub result: i32,
    /// Output of a method that fails.
    pub complaint: &'static str,
}

/// `None` in place of "there is no such object" and "it has no such thing".
pub(crate) fn found<T>(result: Result<T, Fail>) -> Result<Option<T>, Fail> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Fail::Errno(errno::ENOENT | errno::ENODATA)) => Ok(None),
        Err(other) => Err(other),
    }
}

/// What was stored, as a `T`. EIO where it is none.
pub(crate) fn stored<T: Decode>(bytes: &[u8]) -> Result<T, Fail> {
    T::decode(&mut Reader::new(bytes)).map_err(|_| Fail::Errno(errno::EIO))
}

/// Keys and values in order of key.
pub(crate) type Pairs = Vec<(Bytes, Bytes)>;

impl<'c, 'a> Call<'c, 'a> {
    /// Runs `method`; its output goes to `out`.
    pub fn run(
        context: &'c mut Context<'a>,
        method: &'static Method,
        input: &[u8],
        out: &mut Vec<Piece>,
    ) -> Result<Option<i32>, Fail> {
        let mut call = Self { context, method, result: 0, complaint: "" };
        match (method.run)(&mut call, &mut Reader::new(input)) {
            Ok(output) => {
                out.push(Piece::Bytes(output.into()));
                Ok(Some(call.result))
            }
            Err(fail) => {
                out.push(Piece::Bytes(Bytes::from_static(call.complaint.as_bytes())));
                Err(fail)
            }
        }
    }

    /// A method that reads or writes has to say so: clients' capabilities and the order of messages
    /// depend on it.
    fn may_read(&self) -> Result<(), Fail> {
        if self.method.reads { Ok(()) } else { Err(errno::EIO.into()) }
    }
    fn may_write(&mut self) -> Result<(), Fail> {
        if !self.method.writes {
            return Err(errno::EIO.into());
        }
        self.context.user_modify = true;
        Ok(())
    }

    pub fn caller(&self) -> Caller {
        self.context.request.caller
    }
    /// This OSD's clock when it began with the message.
    pub fn now(&self) -> UTime {
        self.context.request.now
    }

    /// Letters and digits that no other call returns, in this message or in any other. The tags of one message sort
    /// in the order in which they were made.
    pub fn unique_tag(&mut self) -> String {
        let number = self.next_name();
        let (id, UTime { sec, nsec }) = (&self.context.request.reqid, self.now());
        format!("{:x}-{:x}-{:x}-{sec:x}{nsec:08x}.{number:08x}", id.name.num, id.inc, id.tid)
    }

    /// The same in the form of a UUID.
    pub fn unique_uuid(&mut self) -> String {
        let number = self.next_name();
        let (id, UTime { sec, nsec }) = (&self.context.request.reqid, self.now());
        let (client, tid, nsec) = (id.name.num as u32, id.tid as u32, nsec.wrapping_add(number));
        let digits = format!("{sec:08x}{nsec:08x}{client:08x}{tid:08x}");
        [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]).join("-")
    }

    fn next_name(&mut self) -> u32 {
        self.context.names_made += 1;
        self.context.names_made - 1
    }

    pub fn exists(&self) -> bool {
        self.context.exists
    }
    /// Bytes of data. ENOENT without an object.
    pub fn size(&self) -> Result<u64, Fail> {
        if self.exists() { Ok(self.context.info.size) } else { Err(errno::ENOENT.into()) }
    }
    /// The newest snapshot that the object was written with.
    pub fn snapshot_seq(&self) -> Result<u64, Fail> {
        let info = self.context.before.as_ref();
        let clones = info.map(|info| clones_of(self.context.object, info)).transpose()?;
        Ok(clones.map_or(0, |clones| clones.seq))
    }
    /// Clients that watch the object.
    pub fn watchers(&mut self) -> Result<Vec<Caller>, Fail> {
        Ok(self.context.watchers()?.into_iter().map(|watcher| watcher.client).collect())
    }
    /// As much of the data as there is; of an object that is not there yet, nothing. ENOENT where the
    /// message itself has made the object and its data.
    pub fn read(&self, offset: u64, len: u64) -> Result<Bytes, Fail> {
        self.may_read()?;
        match len.min(self.context.info.size.saturating_sub(offset)) {
            0 => Ok(Bytes::new()),
            len => self.context.bytes(self.context.stored(offset, len)?),
        }
    }
    /// ENOENT without an object, ENODATA without the attribute.
    pub fn xattr(&self, name: &str) -> Result<Bytes, Fail> {
        self.may_read()?;
        self.context.xattr_before(name.as_bytes())
    }
    /// All attributes that clients and classes have set.
    pub fn xattrs(&self) -> Result<Pairs, Fail> {
        self.may_read()?;
        if self.context.before.is_none() {
            return Err(errno::ENOENT.into());
        }
        self.context.client_xattrs()
    }
    /// The value of a key of the object's omap; ENOENT without it.
    pub fn value(&self, key: &[u8]) -> Result<Bytes, Fail> {
        self.may_read()?;
        Ok(self.context.omap_value(key)?.ok_or(errno::ENOENT)?)
    }
    /// What a key holds, as a `T`: ENOENT without it, EIO where it is none.
    pub fn get<T: Decode>(&self, key: impl AsRef<[u8]>) -> Result<T, Fail> {
        stored(&self.value(key.as_ref())?)
    }
    pub fn has(&self, key: impl AsRef<[u8]>) -> Result<bool, Fail> {
        Ok(found(self.value(key.as_ref()))?.is_some())
    }
    /// Up to `max` pairs after the key `after`, of those whose keys begin with `prefix`.
    pub fn pairs(&self, after: &[u8], prefix: &[u8], max: u64) -> Result<Pairs, Fail> {
        self.may_read()?;
        let (mut pairs, mut bytes) = (Pairs::new(), 0);
        if !self.context.info.has_omap {
            return Ok(pairs);
        }
        if self.context.before.is_none() {
            return Err(errno::ENOENT.into());
        }
        let bytes_max = self.context.limits.read_bytes_max;
        self.context.object.omap_scan(Some(after), prefix, &mut |key, value| {
            if pairs.len() as u64 >= max || bytes > bytes_max {
                return false;
            }
            bytes += (key.len() + value.len()) as u64;
            pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            true
        })?;
        if bytes > bytes_max { Err(Fail::Refuse(errno::EMSGSIZE)) } else { Ok(pairs) }
    }
    /// All pairs whose keys begin with `prefix`, but for one that is the prefix alone.
    pub fn pairs_with(&self, prefix: &str) -> Result<Pairs, Fail> {
        self.pairs(prefix.as_bytes(), prefix.as_bytes(), u64::MAX)
    }

    /// The omap's header, empty where there is none.
    pub fn header(&self) -> Result<Bytes, Fail> {
        self.may_read()?;
        self.context.header()
    }

    /// Makes the object, if there is none yet.
    pub fn create(&mut self) -> Result<(), Fail> {
        self.may_write()?;
        self.context.create(false).map(drop)
    }
    pub fn remove(&mut self) -> Result<(), Fail> {
        self.may_write()?;
        self.context.delete().map(drop)
    }
    /// `data` in place of all that the object has.
    pub fn write_full(&mut self, data: Bytes) -> Result<(), Fail> {
        self.may_write()?;
        self.context.write_full(data.len() as u64, data).map(drop)
    }
    pub fn write(&mut self, offset: u64, data: Bytes) -> Result<(), Fail> {
        self.may_write()?;
        let length = data.len() as u64;
        self.context.write(Extent { offset, length, ..Extent::default() }, data).map(drop)
    }
    pub fn truncate(&mut self, size: u64) -> Result<(), Fail> {
        self.may_write()?;
        self.context.truncate(Extent { offset: size, ..Extent::default() }).map(drop)
    }
    pub fn set_xattr(&mut self, name: &str, value: Vec<u8>) -> Result<(), Fail> {
        self.may_write()?;
        self.context.set_xattr(name.as_bytes(), value.into()).map(drop)
    }
    pub fn set_value(&mut self, key: &[u8], value: Vec<u8>) -> Result<(), Fail> {
        self.may_write()?;
        self.context.omap_set(vec![(Bytes::copy_from_slice(key), value.into())]).map(drop)
    }
    pub fn set_header(&mut self, header: Vec<u8>) -> Result<(), Fail> {
        self.may_write()?;
        self.context.omap_set_header(header.into()).map(drop)
    }
    pub fn set_values(&mut self, pairs: Pairs) -> Result<(), Fail> {
        self.may_write()?;
        self.context.omap_set(pairs).map(drop)
    }
    /// Stores `value` as [`Call::get`] reads it.
    pub fn set(
        &mut self,
        key: impl AsRef<[u8]>,
        value: &(impl Encode + ?Sized),
    ) -> Result<(), Fail> {
        self.set_value(key.as_ref(), value.to_vec())
    }
    /// ENOENT without the key.
    pub fn take_value(&mut self, key: impl AsRef<[u8]>) -> Result<(), Fail> {
        self.value(key.as_ref())?;
        self.remove_value(key)
    }
    /// ENOENT without an object; a key that is not there is no error.
    pub fn remove_value(&mut self, key: impl AsRef<[u8]>) -> Result<(), Fail> {
        self.remove_values(vec![Bytes::copy_from_slice(key.as_ref())])
    }
    pub fn remove_values(&mut self, keys: Vec<Bytes>) -> Result<(), Fail> {
        self.may_write()?;
        self.context.omap_remove(keys).map(drop)
    }
}
