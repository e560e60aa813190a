//! Object store of one shard: transactions on a raw device.
//!
//! A [`Store`] is one shard of a device. [`Store::submit`] takes a [`Transaction`];
//! [`Store::end_of_turn`] writes everything submitted since as one journal record, and
//! [`StoreEvent::Durable`] follows once it is on stable media. Data stays where the journal wrote
//! it; metadata is in pages, of which a bounded part is in memory. docs/design/0003-seastore.md
//! The store performs no I/O: it appends [`StoreEffect`]s and takes [`IoCompletion`]s.
//! An access to metadata that is not in memory answers [`Miss`]: the caller has it fetched and tries
//! again.
//!
//! Life of a device: [`mkfs_plan`] says what to write, [`probe`] says what is there,
//! [`Store::open`] and [`Store::mount`] rebuild a shard from its checkpoint and journal.
//!
//! Invariants: what is acknowledged survives any crash whole, nothing else survives in part; every
//! block is checked when it is read; a write that the space accounting let in can be written
//! without waiting for the cleaner.
//!
//! `tree` has B+trees of byte strings over pages that may be absent, and keeps pages in memory within a
//! budget; `meta` is what the trees hold; `journal` what is appended, `checkpointer` what replaces it,
//! `mount` the way back from both; `store` takes transactions and answers; `cleaner` makes room. `zones`
//! keeps the order that a device with zones asks for; [`sharing`] moves free segments between shards.

mod blob;
mod check;
mod checkpointer;
mod cleaner;
mod data_cache;
mod discard;
mod driver;
pub mod event;
mod fetch;
pub mod format;
mod in_place;
mod joined_crc;
mod journal;
mod lost_page;
mod meta;
mod misses;
mod mount;
mod reader;
mod report;
mod resolve;
mod root;
mod scan;
mod segments;
mod shared;
pub mod sharing;
mod slots;
mod space;
mod spill;
mod store;
mod tree;
pub mod txn;
mod value_cache;
mod zones;

pub use check::{Check, CheckStep, Finding};
pub use event::{
    BadCopy, CheckpointPart, Corrupt, IoCompletion, MountReport, ObjectInfo, Piece, ReadData,
    ReadError, ReadStart, StatFs, StoreEffect, StoreError, StoreEvent, SubmitError,
};
pub use format::{
    MkfsError, MkfsParams, ProbeError, Superblock, mkfs_plan, probe, superblock_offsets,
    zoned_superblock_offsets,
};
pub use in_place::RewriteInPlace;
pub use lost_page::{DependentSearch, HashPosition, LostPage};
pub use report::{SpaceReport, UTILISATION_STEPS, Usage};
pub use scan::{ObjectScan, Scanned};
pub use shared::Apart;
pub use spill::{ATTRIBUTE_COST_MAX, attribute_cost};
pub use store::{LargeValue, Miss, Store, StoreConfig, StoreCounters};
pub use txn::{
    LARGE_VALUE_BYTES_MAX, NAME_BYTES_MAX, OBJECT_SIZE_MAX, OMAP_KEY_BYTES_MAX, ObjectName,
    Transaction, TxnOp, VALUE_BYTES_MAX,
};
