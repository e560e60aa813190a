//! [`Miss`]: the answer to an access that needs something which is not in memory.

use crate::core::StoredBlock;
use crate::event::Undecodable;
use crate::tree::TreeError;
use crate::tree::pages::{MissingPage, PageId, PageSet};
use types::HObject;

/// Metadata that is not in memory. Pass it to [`crate::Store::fetch`], and repeat the access after
/// [`crate::StoreEvent::Fetched`].
///
/// A caller that makes several accesses repeats all of them. That ends, because what was fetched stays in memory at
/// least until its event has been handled, and longer if the cache has space. If the accesses together may need more
/// than the cache holds, use [`crate::Store::begin_retry`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Miss(pub(crate) MissKind);

impl Miss {
    /// A miss that belongs to no store, for tests of code that passes one on.
    pub fn for_tests(n: u64) -> Self {
        Self(MissKind::Page(PageId(n as u32)))
    }

    /// What this miss was made from, if no fetch can help it for that reason.
    pub fn undecodable(&self) -> Option<&Undecodable> {
        match &self.0 {
            MissKind::Undecodable(what) => Some(what),
            _ => None,
        }
    }

    pub(crate) fn of_set(missed: PageId, pages: Vec<PageId>) -> Self {
        Self(MissKind::Pages(Box::new(PageSet { missed, pages })))
    }

    /// The page that is missing or does not fit, if the miss is about one.
    pub(crate) fn page(&self) -> Option<PageId> {
        match self.0 {
            MissKind::Page(id) | MissKind::Corrupt(id) => Some(id),
            MissKind::Pages(ref set) => Some(set.missed),
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MissKind {
    Page(PageId),
    Pages(Box<PageSet>),
    /// Both copies of a page, which may be in memory.
    Copies(PageId),
    Value(Box<MissingValue>),
    /// An edge block of a write.
    Edge(Box<StoredBlock>),
    /// A transaction on the object is in the write queue.
    Queue,
    /// The page does not fit into its tree.
    Corrupt(PageId),
    Undecodable(Box<Undecodable>),
    /// See [`crate::StoreConfig::miss_one_in`].
    Injected(u64),
}

/// The logical address of a large value's first block. It is never reused, and clones have it in common.
pub(crate) type ValueId = u64;

/// A large value that is not in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MissingValue {
    pub object: HObject,
    pub id: ValueId,
    pub len: usize,
}

/// Its fetch fails, so a caller handles metadata that cannot be decoded where it handles those that cannot be read.
impl From<Undecodable> for Miss {
    fn from(what: Undecodable) -> Self {
        Self(MissKind::Undecodable(Box::new(what)))
    }
}

impl From<TreeError> for Miss {
    fn from(error: TreeError) -> Self {
        Self(match error {
            TreeError::Missing(MissingPage(id)) => MissKind::Page(id),
            TreeError::Corrupt { page, .. } => MissKind::Corrupt(page),
        })
    }
}
