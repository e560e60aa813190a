//! The object store of one shard: transactions on a raw device. docs/design/0003-seastore.md
//!
//! [`Store::submit`] takes a [`Transaction`]. [`Store::end_of_turn`] writes everything that was submitted since the last
//! call as one journal record, and [`StoreEvent::Durable`] follows once that is on stable media. Data stays where the
//! journal wrote it. Metadata is in pages, of which a bounded part is in memory; an access to any other returns a
//! [`Miss`], and the caller has it fetched and tries again. The store performs no I/O: it appends [`StoreEffect`]s and
//! takes [`IoCompletion`]s.
//!
//! [`mkfs_plan`] says what to write to a new device, [`probe`] says what a device holds, and [`Store::open`] and
//! [`Store::mount`] rebuild a shard from its checkpoint and journal.
//!
//! Invariants: an acknowledged transaction survives any crash, and none survives in part; every block is verified when
//! it is read; a transaction that has been admitted can be written without waiting for the cleaner.
//!
//! The modules form four layers, and none imports from a later one:
//!
//! 1. Data structures: `format`, `tree`, `meta`, `journal`, `segments`, `table_log`, `device`,
//!    `codec`, `migrate`.
//! 2. `core`, which holds one of each for a shard, with the space accounting and the fetching of pages.
//! 3. The parts, each with state of its own and a step that takes the core: `mount`, `write_queue`, `reads`,
//!    `checkpointer`, `page_sweep`, `empty_leaves`, `relocator` (over `cleaner`, `sweep` and
//!    `compressor`), [`sharing`], `garbage`, `discard` and `check`.
//! 4. `store`, which owns the core and the parts, and calls them in order.

mod backoff;
mod blob;
mod check;
mod checkpointer;
pub mod checksum;
mod cleaner;
mod codec;
mod cold_stream;
pub mod compression;
mod compressor;
mod config;
mod core;
mod data_cache;
mod device;
mod discard;
mod driver;
mod edge_reads;
mod empty_leaves;
pub mod event;
pub mod format;
mod garbage;

mod holes;
mod injected_misses;
mod joined_crc;
mod journal;
mod lost_page;
mod meta;
mod migrate;
mod miss;
mod mount;
mod onode_limits;
mod page_chains;
mod page_sweep;
pub mod quarantine;
mod reads;
mod relocator;
mod report;
mod root;
mod scan;
mod segments;
pub mod sharing;
mod store;
mod sweep;
mod table_log;
#[cfg(test)]
mod testing;
mod tree;
pub mod txn;
mod write_queue;

pub use backoff::Backoff;
pub use check::{Check, CheckStep, Finding};
pub use config::{StoreConfig, StoreCounters};
pub use edge_reads::EdgeMiss;
pub use event::{
    BadCopy, CheckpointPart, Corrupt, IoCompletion, MountReport, ObjectInfo, Piece, ReadData,
    ReadError, ReadStart, StatFs, StoreEffect, StoreError, StoreEvent, SubmitError, Undecodable,
};
pub use format::{
    MkfsError, MkfsParams, ProbeError, SIGNATURE, Superblock, mkfs_plan, probe, superblock_offsets,
    zoned_superblock_offsets,
};
pub use lost_page::{HashPosition, LostPage};
pub use miss::Miss;
pub use onode_limits::{ATTRIBUTE_COST_MAX, attribute_cost};
pub use report::{SingleCopies, SpaceReport, UTILISATION_STEPS, Usage};
pub use scan::{ObjectScan, Scanned};
pub use store::{Apart, Contents, LargeValue, OmapPart, Store, StoredPage};
pub use sweep::{REST_DELAY_MAX, RewriteInPlace};
pub use txn::{
    LARGE_VALUE_BYTES_MAX, NAME_BYTES_MAX, OBJECT_SIZE_MAX, OMAP_KEY_BYTES_MAX, ObjectName,
    Transaction, TxnOp, VALUE_BYTES_MAX, ValueKey, ValueKind,
};
