//! Several operations on one object, executed together: all or none, with nothing of others in between.
//!
//! [`ReadOps`] change nothing, and [`WriteOps`] answer nothing: which of them a program means is in the type.

use bytes::Bytes;
use messenger::messages::op::cmp_op;
use messenger::messages::{Op, OpCode};
use objecter::{Failure, OpReply};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use types::enc::Result as Decoded;
use types::{Decode, Reader, SnapId, UTime};

/// Keys and values, in the order of the keys.
pub type Pairs = BTreeMap<Bytes, Bytes>;

/// An object's size and modification time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    /// In bytes, including holes.
    pub size: u64,
    /// The time of the last write, by the clock of the client that sent it.
    pub modified: std::time::SystemTime,
}

/// Reads of one object, which all see the same version of it.
///
/// ```no_run
/// # async fn example(object: client::Object) -> Result<(), client::Error> {
/// let mut ops = client::ReadOps::new();
/// let (stat, head) = (ops.stat(), ops.read(0, 16));
/// let answers = object.query(ops).await?;
/// println!("{} bytes that begin with {:?}", answers.get(&stat)?.size, answers.get(&head)?);
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct ReadOps {
    pub(crate) ops: Vec<Op>,
}

/// Changes of one object, which are applied in order and atomically.
///
/// ```no_run
/// # async fn example(object: client::Object) -> Result<(), client::Error> {
/// // Only if it is still what was read.
/// let ops = client::WriteOps::new().if_data(0, "draft").write_full("final").set_xattr("state", "done");
/// match object.apply(ops).await {
///     Err(client::Error::Differs { .. }) => println!("another client was faster"),
///     done => done?,
/// }
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct WriteOps {
    pub(crate) ops: Vec<Op>,
}

/// A handle to the result of one of [`ReadOps`]. [`Answers::get`] decodes that result.
#[derive(Debug, Clone, Copy)]
pub struct Asked<T> {
    index: usize,
    read: fn(Bytes) -> Decoded<T>,
    answer: PhantomData<fn() -> T>,
}

/// The results of [`ReadOps`].
#[derive(Debug, Clone)]
pub struct Answers {
    pub(crate) reply: OpReply,
    pub(crate) during: crate::During,
}

impl Answers {
    /// Decodes the result of one of the operations.
    ///
    /// # Errors
    /// [`crate::Error::BadReply`].
    pub fn get<T>(&self, asked: &Asked<T>) -> Result<T, crate::Error> {
        let answer = (asked.read)(self.reply.output(asked.index).to_bytes());
        answer.map_err(|_| crate::Error::of(Failure::BadReply, self.during.clone()))
    }

    /// The object's version, for [`ReadOps::if_version`] and [`WriteOps::if_version`].
    pub fn version(&self) -> u64 {
        self.reply.user_version
    }
}

macro_rules! conditions {
    ($($ops:ident),*) => {
        $(impl $ops {
            /// An empty list of operations.
            pub fn new() -> Self {
                Self::default()
            }

            fn with(mut self, op: Op) -> Self {
                self.ops.push(op);
                self
            }

            /// Fails with [`Error::NotFound`](crate::Error::NotFound) unless the object exists.
            pub fn if_exists(self) -> Self {
                self.with(Op::stat())
            }

            /// Fails with [`Error::Condition`](crate::Error::Condition) unless the object has this version.
            pub fn if_version(self, version: u64) -> Self {
                self.with(Op::assert_version(version))
            }

            /// Fails with [`Error::Condition`](crate::Error::Condition) unless the attribute has this value.
            pub fn if_xattr(self, name: &str, value: impl AsRef<[u8]>) -> Self {
                let value = value.as_ref();
                self.with(Op::cmp_xattr(name.as_bytes(), cmp_op::EQ, cmp_op::MODE_STRING, value))
            }

            /// Fails with [`Error::Differs`](crate::Error::Differs) unless the object has `data` at
            /// `offset`.
            pub fn if_data(self, offset: u64, data: impl Into<Bytes>) -> Self {
                self.with(Op::cmpext(offset, data.into()))
            }
        })*
    };
}
conditions!(ReadOps, WriteOps);

fn decode<T: Decode>(bytes: Bytes) -> Decoded<T> {
    T::from_slice(&bytes)
}

fn page(bytes: Bytes) -> Decoded<(Vec<(Bytes, Bytes)>, bool)> {
    let mut r = Reader::new(&bytes);
    Ok((r.get()?, r.bool()?))
}

impl ReadOps {
    fn ask<T>(&mut self, op: Op, read: fn(Bytes) -> Decoded<T>) -> Asked<T> {
        self.ops.push(op);
        Asked { index: self.ops.len() - 1, read, answer: PhantomData }
    }

    /// Reads up to `length` bytes, or to the end of the object if that is 0.
    pub fn read(&mut self, offset: u64, length: u64) -> Asked<Bytes> {
        self.ask(Op::read(offset, length), Ok)
    }

    /// Reads the size and the modification time.
    pub fn stat(&mut self) -> Asked<Stat> {
        self.ask(Op::stat(), |bytes| {
            let (size, modified) = <(u64, UTime)>::from_slice(&bytes)?;
            Ok(Stat { size, modified: std::time::UNIX_EPOCH + modified.to_duration() })
        })
    }

    /// Reads an extended attribute. The whole request fails if it is missing.
    pub fn xattr(&mut self, name: &str) -> Asked<Bytes> {
        self.ask(Op::get_xattr(name.as_bytes()), Ok)
    }

    /// All attributes.
    pub fn xattrs(&mut self) -> Asked<Pairs> {
        self.ask(Op::get_xattrs(), decode)
    }

    /// Reads the values of `keys` from the omap. Missing keys are left out.
    pub fn omap_get<K: Into<Bytes>>(&mut self, keys: impl IntoIterator<Item = K>) -> Asked<Pairs> {
        let keys: Vec<Bytes> = keys.into_iter().map(Into::into).collect();
        self.ask(Op::omap_get_vals_by_keys(&keys), decode)
    }

    /// Reads up to `count` entries whose keys follow `after` and begin with `prefix`, and whether
    /// there are more.
    pub fn omap_page(
        &mut self,
        after: &[u8],
        prefix: &[u8],
        count: u64,
    ) -> Asked<(Vec<(Bytes, Bytes)>, bool)> {
        self.ask(Op::omap_get_vals(after, prefix, count), page)
    }

    /// Reads the omap's header, a value without a key. It is empty if none was set.
    pub fn omap_header(&mut self) -> Asked<Bytes> {
        self.ask(Op::omap_get_header(), Ok)
    }

    /// Calls a method of an object class that changes nothing.
    pub fn call(&mut self, class: &str, method: &str, input: &[u8]) -> Asked<Bytes> {
        self.ask(Op::call(class, method, input), Ok)
    }
}

impl WriteOps {
    /// Creates the object. With `exclusive`, it fails with [`Error::Exists`](crate::Error::Exists)
    /// if the object exists.
    pub fn create(self, exclusive: bool) -> Self {
        self.with(Op::create(exclusive))
    }

    /// Writes at an offset. A missing object is created, and a gap reads as zeros.
    pub fn write(self, offset: u64, data: impl Into<Bytes>) -> Self {
        self.with(Op::write(offset, data.into()))
    }
    /// Replaces all bytes.
    pub fn write_full(self, data: impl Into<Bytes>) -> Self {
        self.with(Op::write_full(data.into()))
    }

    /// Writes after the last byte.
    pub fn append(self, data: impl Into<Bytes>) -> Self {
        self.with(Op::append(data.into()))
    }

    /// Shortens the object, or extends it with zeros.
    pub fn truncate(self, size: u64) -> Self {
        self.with(Op::truncate(size))
    }

    /// Zeroes a range, and frees its space.
    pub fn zero(self, offset: u64, length: u64) -> Self {
        self.with(Op::zero(offset, length))
    }

    /// Deletes the object, with its attributes and its omap.
    pub fn remove(self) -> Self {
        self.with(Op::delete())
    }

    /// Sets an extended attribute, or replaces its value.
    pub fn set_xattr(self, name: &str, value: impl AsRef<[u8]>) -> Self {
        self.with(Op::set_xattr(name.as_bytes(), value.as_ref()))
    }

    /// Removes an extended attribute.
    pub fn remove_xattr(self, name: &str) -> Self {
        self.with(Op::rm_xattr(name.as_bytes()))
    }

    /// Inserts or replaces entries of the omap. Of equal keys, the last counts.
    pub fn omap_set<K: Into<Bytes>, V: Into<Bytes>>(
        self,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let pairs: Pairs = pairs.into_iter().map(|(k, v)| (k.into(), v.into())).collect();
        self.with(Op::omap_set_vals(&pairs.into_iter().collect::<Vec<_>>()))
    }

    /// Removes entries of the omap. Missing keys are ignored.
    pub fn omap_remove<K: Into<Bytes>>(self, keys: impl IntoIterator<Item = K>) -> Self {
        let keys: Vec<Bytes> = keys.into_iter().map(Into::into).collect();
        self.with(Op::omap_rm_keys(&keys))
    }

    /// Removes all entries of the omap, and its header.
    pub fn omap_clear(self) -> Self {
        self.with(Op::omap_clear())
    }

    /// Sets the omap's header, a value without a key.
    pub fn omap_set_header(self, header: impl Into<Bytes>) -> Self {
        self.with(Op::omap_set_header(header.into()))
    }
    /// Calls a method of an object class that may change the object.
    pub fn call(self, class: &str, method: &str, input: &[u8]) -> Self {
        self.with(Op::call(class, method, input))
    }

    /// Restores the object from a snapshot.
    pub fn roll_back(self, snap: SnapId) -> Self {
        let mut op = Op::new(OpCode::ROLLBACK);
        op.args[..8].copy_from_slice(&snap.0.to_le_bytes());
        self.with(op)
    }
}
