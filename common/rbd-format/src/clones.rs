//! How a clone and its parent name each other.

use crate::Text;
use types::enc::{self, versioned};
use types::{Decode, Encode, PoolId, Reader, SnapId};

/// A snapshot of an image, anywhere in the cluster (`ParentImageSpec`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ParentImage<T> {
    pub pool: PoolId,
    pub namespace: T,
    pub id: T,
    pub snapshot: SnapId,
}

impl<T: Text> ParentImage<T> {
    /// An image without a parent has one of no pool.
    pub fn exists(&self) -> bool {
        self.pool.0 >= 0 && self.id != T::default() && self.snapshot != SnapId::HEAD
    }

    /// Appends the fields without a version, as an image's header embeds them.
    pub fn encode_fields(&self, out: &mut Vec<u8>) {
        self.pool.encode(out);
        self.namespace.encode(out);
        self.id.encode(out);
        self.snapshot.encode(out);
    }

    pub fn decode_fields(r: &mut Reader<'_>) -> enc::Result<Self> {
        Ok(Self { pool: r.get()?, namespace: r.get()?, id: r.get()?, snapshot: r.get()? })
    }
}

impl<T: Text> Default for ParentImage<T> {
    fn default() -> Self {
        Self { pool: PoolId(-1), namespace: T::default(), id: T::default(), snapshot: SnapId::HEAD }
    }
}

impl<T: Text> Encode for ParentImage<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| self.encode_fields(out));
    }
}
impl<T: Text> Decode for ParentImage<T> {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        Self::decode_fields(&mut r.versioned("ParentImageSpec", 1)?.1)
    }
}

/// A clone (`ChildImageSpec`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Child<T> {
    pub pool: PoolId,
    pub namespace: T,
    pub id: T,
}

impl<T: Text> Encode for Child<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 1, |out| {
            self.pool.encode(out);
            self.id.encode(out);
            self.namespace.encode(out);
        });
    }
}
impl<T: Text> Decode for Child<T> {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (version, mut r) = r.versioned("ChildImageSpec", 2)?;
        let (pool, id) = (r.get()?, r.get()?);
        let namespace = if version < 2 { T::default() } else { r.get()? };
        Ok(Self { pool, namespace, id })
    }
}
