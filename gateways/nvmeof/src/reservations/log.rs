//! The reservation notices that a controller holds for its host, and the feature that masks them.

use super::Notice;
use crate::spec::Fields;
use std::collections::{BTreeMap, VecDeque};

/// A notice that does not fit only raises the count of the last one, which shows the host that it has missed some.
const PAGES_MAX: usize = 256;
const PAGE_BYTES: usize = 64;

#[derive(Default)]
pub struct NoticeLog {
    /// By namespace, the bits of the kinds that are not logged.
    masks: BTreeMap<u32, u32>,
    /// By namespace, the version of the last notice. Each core that has the namespace open reports every notice.
    versions: BTreeMap<u32, u64>,
    count: u64,
    /// The count, the namespace and the notice of each unread page.
    pages: VecDeque<(u64, u32, Notice)>,
}

impl NoticeLog {
    pub fn mask(&self, namespace: u32) -> u32 {
        self.masks.get(&namespace).copied().unwrap_or(0)
    }

    pub fn set_mask(&mut self, namespace: u32, mask: u32) {
        self.masks.insert(namespace, mask & 0b1110);
    }

    /// Forgets a namespace that was removed, because its ID may be given to another image.
    pub fn forget(&mut self, namespace: u32) {
        self.masks.remove(&namespace);
        self.versions.remove(&namespace);
    }

    pub fn add(&mut self, namespace: u32, notice: Notice) {
        let last = self.versions.entry(namespace).or_default();
        let is_new = notice.version > *last;
        *last = notice.version.max(*last);
        if !is_new || self.mask(namespace) & 1 << notice.kind as u8 != 0 {
            return;
        }
        self.count += 1;
        if self.pages.len() < PAGES_MAX {
            self.pages.push_back((self.count, namespace, notice));
        } else {
            self.pages[PAGES_MAX - 1].0 = self.count;
        }
    }

    pub fn has_pages(&self) -> bool {
        !self.pages.is_empty()
    }

    /// Removes the oldest page. It is all zeros if there is none.
    pub fn take_page(&mut self) -> Vec<u8> {
        let mut page = vec![0; PAGE_BYTES];
        if let Some((count, namespace, notice)) = self.pages.pop_front() {
            page.set(0, count.to_le_bytes());
            page.set(8, [notice.kind as u8, self.pages.len() as u8]);
            page.set(12, namespace.to_le_bytes());
        }
        page
    }
}
