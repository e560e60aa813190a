//! The object as a method of a class sees it: as it was before the message (existence and size as the
//! ops so far leave them), and ways to change it.

pub(crate) use crate::Pairs;
use crate::{Caller, Edit, Fail, Method, Object, Request, errno};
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

pub(crate) struct Call<'a> {
    object: &'a mut dyn Object,
    method: &'static Method,
    /// The op's result beside its output. Clients see it of methods that change nothing.
    pub result: i32,
    /// Output of a method that fails.
    pub failure_output: Vec<u8>,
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

impl<'a> Call<'a> {
    pub fn new(object: &'a mut dyn Object, method: &'static Method) -> Self {
        Self { object, method, result: 0, failure_output: Vec::new() }
    }

    /// A method that reads or writes has to say so: clients' capabilities and the order of messages
    /// depend on it.
    fn may_read(&self) -> Result<(), Fail> {
        if self.method.reads { Ok(()) } else { Err(errno::EIO.into()) }
    }
    pub fn edit(&mut self, edit: Edit<'_>) -> Result<(), Fail> {
        if self.method.writes { self.object.edit(edit) } else { Err(errno::EIO.into()) }
    }

    pub fn request(&self) -> Request {
        self.object.request()
    }
    pub fn caller(&self) -> Caller {
        self.request().caller
    }
    /// This OSD's clock when it began with the message.
    pub fn now(&self) -> UTime {
        self.request().now
    }

    /// A number that no other call of this message gets.
    pub fn next_number(&mut self) -> u32 {
        self.object.next_name()
    }

    /// Letters and digits that no other call returns, in this message or in any other. The tags of one message sort
    /// in the order in which they were made.
    pub fn unique_tag(&mut self) -> String {
        let number = self.object.next_name();
        let (id, UTime { sec, nsec }) = (self.request().id, self.now());
        format!("{:x}-{:x}-{:x}-{sec:x}{nsec:08x}.{number:08x}", id.name.num, id.inc, id.tid)
    }

    /// The same in the form of a UUID.
    pub fn unique_uuid(&mut self) -> String {
        let number = self.object.next_name();
        let (id, UTime { sec, nsec }) = (self.request().id, self.now());
        let (client, tid, nsec) = (id.name.num as u32, id.tid as u32, nsec.wrapping_add(number));
        let digits = format!("{sec:08x}{nsec:08x}{client:08x}{tid:08x}");
        [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]).join("-")
    }

    pub fn exists(&self) -> bool {
        self.object.stat().is_some()
    }
    /// Bytes of data. ENOENT without an object.
    pub fn size(&self) -> Result<u64, Fail> {
        Ok(self.object.stat().ok_or(errno::ENOENT)?.size)
    }
    /// `None` without an object.
    pub fn mtime(&self) -> Option<UTime> {
        self.object.stat().map(|stat| stat.mtime)
    }
    /// The newest snapshot that the object was written with.
    pub fn snapshot_seq(&self) -> Result<u64, Fail> {
        self.object.snapshot_seq()
    }
    /// Clients that watch the object.
    pub fn watchers(&mut self) -> Result<Vec<Caller>, Fail> {
        self.object.watchers()
    }
    /// Whether Kermes's client watches the object.
    pub fn has_own_watcher(&mut self) -> Result<bool, Fail> {
        self.object.has_own_watcher()
    }
    /// As much of the data as there is; of an object that is not there yet, nothing. ENOENT where the
    /// message itself has made the object and its data.
    pub fn read(&self, offset: u64, len: u64) -> Result<Bytes, Fail> {
        self.may_read()?;
        self.object.read(offset, len)
    }
    /// ENOENT without an object, ENODATA without the attribute.
    pub fn xattr(&self, name: &str) -> Result<Bytes, Fail> {
        self.may_read()?;
        self.object.xattr(name.as_bytes())
    }
    /// All attributes that clients and classes have set.
    pub fn xattrs(&self) -> Result<Pairs, Fail> {
        self.may_read()?;
        self.object.xattrs()
    }
    /// The value of a key of the object's omap; ENOENT without it.
    pub fn value(&self, key: &[u8]) -> Result<Bytes, Fail> {
        self.may_read()?;
        Ok(self.object.omap_get(key)?.ok_or(errno::ENOENT)?)
    }
    /// What a key holds, as a `T`: ENOENT without it, EIO where it is none.
    pub fn get<T: Decode>(&self, key: impl AsRef<[u8]>) -> Result<T, Fail> {
        stored(&self.value(key.as_ref())?)
    }
    pub fn has(&self, key: impl AsRef<[u8]>) -> Result<bool, Fail> {
        Ok(found(self.value(key.as_ref()))?.is_some())
    }
    /// Visits the pairs after the key `after` whose keys begin with `prefix`, without copying them, until `visit`
    /// returns false or fails.
    pub fn scan(
        &self,
        after: &[u8],
        prefix: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, Fail>,
    ) -> Result<(), Fail> {
        self.may_read()?;
        let mut last = Ok(true);
        self.object.omap_scan(after, prefix, &mut |key, value| {
            last = visit(key, value);
            last == Ok(true)
        })?;
        last.map(drop)
    }
    /// Up to `max` pairs after the key `after`, of those whose keys begin with `prefix`.
    pub fn pairs(&self, after: &[u8], prefix: &[u8], max: u64) -> Result<Pairs, Fail> {
        let (mut pairs, mut bytes) = (Pairs::new(), 0);
        let bytes_max = self.request().read_bytes_max;
        self.scan(after, prefix, |key, value| {
            if pairs.len() as u64 >= max || bytes > bytes_max {
                return Ok(false);
            }
            bytes += (key.len() + value.len()) as u64;
            pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            Ok(true)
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
        self.object.omap_header()
    }
    /// The omap's header as a `T`, or the default if there is none.
    pub fn header_or_default<T: Decode + Default>(&self) -> Result<T, Fail> {
        let bytes = self.header()?;
        if bytes.is_empty() { Ok(T::default()) } else { stored(&bytes) }
    }

    /// Makes the object, if there is none yet.
    pub fn create(&mut self) -> Result<(), Fail> {
        self.edit(Edit::Create { exclusive: false })
    }
    pub fn remove(&mut self) -> Result<(), Fail> {
        self.edit(Edit::Remove)
    }
    /// `data` in place of all that the object has.
    pub fn write_full(&mut self, data: Bytes) -> Result<(), Fail> {
        self.edit(Edit::WriteFull { data })
    }
    pub fn write(&mut self, offset: u64, data: Bytes) -> Result<(), Fail> {
        self.edit(Edit::Write { offset, data })
    }
    pub fn truncate(&mut self, size: u64) -> Result<(), Fail> {
        self.edit(Edit::Truncate { size })
    }
    pub fn set_xattr(&mut self, name: &str, value: Vec<u8>) -> Result<(), Fail> {
        self.edit(Edit::SetXattr { name: name.as_bytes(), value: value.into() })
    }
    pub fn set_value(&mut self, key: &[u8], value: Vec<u8>) -> Result<(), Fail> {
        self.set_values(vec![(Bytes::copy_from_slice(key), value.into())])
    }
    pub fn set_header(&mut self, header: Vec<u8>) -> Result<(), Fail> {
        self.edit(Edit::OmapSetHeader { header: header.into() })
    }
    pub fn set_values(&mut self, pairs: Pairs) -> Result<(), Fail> {
        self.edit(Edit::OmapSet { pairs })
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
        self.edit(Edit::OmapRemove { keys })
    }
}
