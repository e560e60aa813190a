//! What only reads the formats of earlier releases.
//!
//! The rest of that code cannot leave the live path, because a full store may never be converted:
//!
//! | format | where |
//! | --- | --- |
//! | the superblock's versions 7 to 16 | `format/features.rs` |
//! | groups of the LBA tree in their old encoding | `meta/group/old.rs` |
//! | pages with one copy | `tree/table.rs`; `page_sweep.rs` converts them |
//! | blocks with a CRC32C | `checksum.rs`, `quarantine.rs` |

pub(crate) mod listed;
