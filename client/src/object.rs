//! [`Object`], the handle of one object: its data, attributes, omap and advisory locks.

use crate::listing::Listing;
use crate::ops::{Answers, Pairs, Stat};
use crate::{During, Error, Pool, ReadOps, WriteOps};
use bytes::Bytes;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::class::lock::{self, HolderId, Kind, Lock};
use objecter::{Failure, OpReply};
use std::fmt;
use types::SnapId;

/// The number of omap entries in one request of a listing.
const PAGE: u64 = 1000;

/// An object of a pool, whether it exists or not: bytes, attributes, and an omap, a sorted map of keys and values.
///
/// A write is complete when every OSD that has the object has it on stable media. When the future of a write is
/// dropped, the write happens entirely or not at all.
#[derive(Debug, Clone)]
pub struct Object {
    pool: Pool,
    name: String,
}

/// As errors name it: `pool/object`, `pool/namespace/object`.
impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.pool.name())?;
        if !self.pool.namespace_name().is_empty() {
            write!(f, "{}/", self.pool.namespace_name())?;
        }
        f.write_str(&self.name)
    }
}

impl Pool {
    /// An object, whether it exists or not.
    pub fn object(&self, name: impl Into<String>) -> Object {
        Object { pool: self.clone(), name: name.into() }
    }
}

impl Object {
    /// The pool handle whose namespace, snapshot and time limit apply to this object.
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    /// The name within its namespace.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn during(&self, operation: &'static str) -> During {
        During { operation, subject: self.to_string() }
    }

    async fn run(
        &self,
        operation: &'static str,
        flags: u32,
        ops: Vec<Op>,
    ) -> Result<OpReply, Error> {
        let mut spec = self.pool.spec(&self.name, ops);
        spec.flags |= flags;
        let reply = self.pool.cluster().op(spec).await;
        reply.map_err(|failure| Error::of(failure, self.during(operation)))
    }

    async fn change(&self, operation: &'static str, ops: WriteOps) -> Result<(), Error> {
        // The codes of class calls do not tell that they write.
        self.run(operation, flag::WRITE, ops.ops).await.map(drop)
    }

    async fn ask(&self, operation: &'static str, ops: ReadOps) -> Result<Answers, Error> {
        let reply = self.run(operation, flag::READ, ops.ops).await?;
        Ok(Answers { reply, during: self.during(operation) })
    }

    /// Applies several changes atomically.
    ///
    /// # Errors
    /// Of the first operation or condition that fails; nothing was changed then.
    pub async fn apply(&self, ops: WriteOps) -> Result<(), Error> {
        self.change("change", ops).await
    }

    /// Runs several reads on the same version of the object.
    ///
    /// # Errors
    /// Of the first operation or condition that fails.
    pub async fn query(&self, ops: ReadOps) -> Result<Answers, Error> {
        self.ask("query", ops).await
    }

    /// Up to `length` bytes from `offset` on; less where the object ends.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn read(&self, offset: u64, length: u64) -> Result<Bytes, Error> {
        if length == 0 {
            return Ok(Bytes::new());
        }
        let reply = self.run("read", flag::READ, vec![Op::read(offset, length)]).await?;
        Ok(reply.output(0).to_bytes())
    }

    /// Reads the whole object in one request.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn read_full(&self) -> Result<Bytes, Error> {
        let reply = self.run("read", flag::READ, vec![Op::read(0, 0)]).await?;
        Ok(reply.output(0).to_bytes())
    }

    /// Writes at an offset. A missing object is created, and a gap reads as zeros.
    ///
    /// # Errors
    /// [`Error::Full`], if the pool is one that does not wait for free space.
    pub async fn write(&self, offset: u64, data: impl Into<Bytes>) -> Result<(), Error> {
        self.change("write", WriteOps::new().write(offset, data)).await
    }

    /// Replaces all bytes.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn write_full(&self, data: impl Into<Bytes>) -> Result<(), Error> {
        self.change("write", WriteOps::new().write_full(data)).await
    }

    /// Writes after the last byte.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn append(&self, data: impl Into<Bytes>) -> Result<(), Error> {
        self.change("append to", WriteOps::new().append(data)).await
    }

    /// Creates an empty object.
    ///
    /// # Errors
    /// [`Error::Exists`].
    pub async fn create(&self) -> Result<(), Error> {
        self.change("create", WriteOps::new().create(true)).await
    }

    /// Size and time of the last change.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn stat(&self) -> Result<Stat, Error> {
        let mut ops = ReadOps::new();
        let stat = ops.stat();
        self.ask("stat", ops).await?.get(&stat)
    }

    /// Deletes the object, with its attributes and its omap.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn remove(&self) -> Result<(), Error> {
        self.change("remove", WriteOps::new().remove()).await
    }

    /// Shortens the object, or extends it with zeros.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn truncate(&self, size: u64) -> Result<(), Error> {
        self.change("truncate", WriteOps::new().truncate(size)).await
    }

    /// Zeroes a range, and frees its space.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn zero(&self, offset: u64, length: u64) -> Result<(), Error> {
        self.change("zero", WriteOps::new().zero(offset, length)).await
    }

    /// The value of an attribute.
    ///
    /// # Errors
    /// [`Error::NotFound`] without the object or the attribute.
    pub async fn xattr(&self, name: &str) -> Result<Bytes, Error> {
        let mut ops = ReadOps::new();
        let value = ops.xattr(name);
        self.ask("read an attribute of", ops).await?.get(&value)
    }

    /// All attributes.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn xattrs(&self) -> Result<Pairs, Error> {
        let mut ops = ReadOps::new();
        let all = ops.xattrs();
        self.ask("read attributes of", ops).await?.get(&all)
    }

    /// Sets an extended attribute. A missing object is created.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn set_xattr(&self, name: &str, value: impl AsRef<[u8]>) -> Result<(), Error> {
        self.change("set an attribute of", WriteOps::new().set_xattr(name, value)).await
    }

    /// Removes an extended attribute.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn remove_xattr(&self, name: &str) -> Result<(), Error> {
        self.change("remove an attribute of", WriteOps::new().remove_xattr(name)).await
    }

    /// Reads the values of `keys` from the omap. Missing keys are left out.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn omap_get<K: Into<Bytes>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Pairs, Error> {
        let mut ops = ReadOps::new();
        let pairs = ops.omap_get(keys);
        self.ask("read the omap of", ops).await?.get(&pairs)
    }

    /// Inserts or replaces entries of the omap. A missing object is created.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn omap_set<K: Into<Bytes>, V: Into<Bytes>>(
        &self,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(), Error> {
        self.change("write the omap of", WriteOps::new().omap_set(pairs)).await
    }

    /// Removes entries of the omap. Missing keys are ignored.
    ///
    /// # Errors
    /// As [`Object::write`].
    pub async fn omap_remove<K: Into<Bytes>>(
        &self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<(), Error> {
        self.change("write the omap of", WriteOps::new().omap_remove(keys)).await
    }

    /// Lists the omap's entries whose keys follow `after` and begin with `prefix`. Either may be
    /// empty.
    pub fn omap(
        &self,
        after: impl Into<Bytes>,
        prefix: impl Into<Bytes>,
    ) -> Listing<(Bytes, Bytes)> {
        let (object, prefix) = (self.clone(), prefix.into());
        Listing::new(after.into(), move |after: Bytes| {
            let (object, prefix) = (object.clone(), prefix.clone());
            async move {
                let mut ops = ReadOps::new();
                let page = ops.omap_page(&after, &prefix, PAGE);
                let (pairs, more) = object.ask("read the omap of", ops).await?.get(&page)?;
                let last = pairs.last().map(|(key, _)| key.clone());
                Ok((pairs, last.filter(|_| more)))
            }
        })
    }

    /// Calls a method of an object class; it may change the object.
    ///
    /// # Errors
    /// The method's own.
    pub async fn call(&self, class: &str, method: &str, input: &[u8]) -> Result<Bytes, Error> {
        let ops = vec![Op::call(class, method, input)];
        let reply = self.run("call a class of", flag::READ | flag::WRITE, ops).await?;
        Ok(reply.output(0).to_bytes())
    }

    /// Restores the object from a snapshot.
    ///
    /// # Errors
    /// [`Error::NotFound`].
    pub async fn roll_back(&self, snap: SnapId) -> Result<(), Error> {
        self.change("roll back", WriteOps::new().roll_back(snap)).await
    }

    // Advisory locks, which bind only the clients that use them.

    /// Acquires an exclusive advisory lock, and creates the object if it is missing. `cookie` tells
    /// several holders in one client apart. A client that dies keeps its lock until another breaks
    /// it.
    ///
    /// # Errors
    /// [`Error::Busy`] while another has it, [`Error::Exists`] if it is this client's already.
    pub async fn lock(&self, name: &str, cookie: &str) -> Result<(), Error> {
        self.lock_op("lock", lock::lock(name, Kind::Exclusive, cookie, "", "")).await
    }

    /// As [`Object::lock`], for a lock that several clients may hold together.
    ///
    /// # Errors
    /// As [`Object::lock`].
    pub async fn lock_shared(&self, name: &str, cookie: &str) -> Result<(), Error> {
        self.lock_op("lock", lock::lock(name, Kind::Shared, cookie, "", "")).await
    }

    /// Releases a lock that this client has acquired with `cookie`.
    ///
    /// # Errors
    /// [`Error::NotFound`] if this client does not have it.
    pub async fn unlock(&self, name: &str, cookie: &str) -> Result<(), Error> {
        self.lock_op("unlock", lock::unlock(name, cookie)).await
    }

    /// Takes another client's lock away. That client's requests may still be executed, so blocklist it
    /// first (`ceph osd blocklist add`).
    ///
    /// # Errors
    /// [`Error::NotFound`] if that one does not have it.
    pub async fn break_lock(&self, name: &str, holder: &HolderId) -> Result<(), Error> {
        self.lock_op("break a lock of", lock::break_lock(name, holder)).await
    }

    /// The holders of a lock.
    ///
    /// # Errors
    /// [`Error::NotFound`] without the object.
    pub async fn lock_holders(&self, name: &str) -> Result<Lock, Error> {
        let call = lock::get_info(name);
        let reply = self.run("list the locks of", flag::READ, vec![call.op.clone()]).await?;
        let answer: Result<Lock, Failure> = call.answer(&reply, 0);
        answer.map_err(|failure| Error::of(failure, self.during("list the locks of")))
    }

    async fn lock_op(&self, operation: &'static str, op: Op) -> Result<(), Error> {
        self.run(operation, flag::WRITE, vec![op]).await.map(drop)
    }
}
