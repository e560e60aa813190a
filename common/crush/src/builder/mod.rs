//! Building and editing the map: what the monitor's `osd crush ...` commands do
//! (Ceph doc/rados/operations/crush-map.rst).
//!
//! [`bucket`] changes one bucket, [`edit`] the hierarchy and its weights, and [`class`] device classes and rules.

pub mod bucket;
pub mod class;
pub mod edit;

pub use edit::{Location, is_valid_name, weight_from_f64};

/// Why an edit was refused. The map is as it was before.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EditError {
    /// Names are letters, digits, `-`, `_` and `.`.
    #[error("'{name}' is not a name: use letters, digits, '-', '_', '.'")]
    InvalidName { name: String },
    #[error("'{name}' already exists")]
    NameInUse { name: String },
    #[error("'{name}' does not exist")]
    NoSuchName { name: String },
    #[error("item {id} is not in the map")]
    NoSuchItem { id: i32 },
    #[error("type '{name}' does not exist")]
    NoSuchType { name: String },
    #[error("device class '{name}' does not exist")]
    NoSuchClass { name: String },
    #[error("rule '{name}' does not exist")]
    NoSuchRule { name: String },
    /// A device where a bucket is wanted.
    #[error("item {id} is not a bucket")]
    NotABucket { id: i32 },
    /// The bucket has items.
    #[error("bucket {id} is not empty")]
    NotEmpty { id: i32 },
    /// A rule takes the bucket, or a device has the class.
    #[error("{id} is in use")]
    InUse { id: i32 },
    #[error("id {id} is taken")]
    IdInUse { id: i32 },
    /// A device id below 0 or out of range.
    #[error("{id} is not a device id")]
    InvalidDevice { id: i32 },
    /// The item would contain itself.
    #[error("item {id} would contain itself")]
    Loop { id: i32 },
    /// The item is below that bucket already.
    #[error("item {id} is below that bucket already")]
    AlreadyThere { id: i32 },
    /// Buckets nest deeper than [`crate::map::DEPTH_MAX`].
    #[error("buckets nest too deep")]
    TooDeep,
    /// A bucket id out of range.
    #[error("{id} is not a bucket id")]
    InvalidBucketId { id: i32 },
    /// The bucket of that name is of another type.
    #[error("bucket {id} is of another type")]
    WrongLevel { id: i32 },
    /// The location names no bucket to put the item under.
    #[error("the location names no bucket above the item")]
    NoLocation,
    /// Shadow buckets follow their originals and are not edited.
    #[error("bucket {id} is the shadow of another")]
    Shadow { id: i32 },
    #[error("the weights in bucket {id} exceed 65535")]
    WeightOverflow { id: i32 },
    /// A uniform bucket holds items of one weight.
    #[error("items of uniform bucket {id} all weigh {:.5}", f64::from(*.common) / 65536.0)]
    UniformWeight { id: i32, common: u32 },
    /// A tree bucket has room for [`bucket::TREE_ITEMS_MAX`] items.
    #[error("tree bucket {id} is full")]
    BucketFull { id: i32 },
    /// All 256 rule ids are taken.
    #[error("all rule ids are taken")]
    TooManyRules,
    #[error("weight set {id} does not exist")]
    NoSuchWeightSet { id: i64 },
    /// Not one weight per position of the weight set.
    #[error("the weight set does not fit bucket {id}")]
    WeightSetMismatch { id: i32 },
}
