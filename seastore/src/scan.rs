//! Lists all objects in order, a page at a time, and continues past damaged pages. It is for the offline tools, on a
//! store that takes no transactions.

use crate::check::walk::{Visit, Walk};
use crate::check::{Finding, lost_page_finding};
use crate::core::Core;
use crate::event::{ObjectInfo, ReadError};
use crate::meta::key;
use crate::meta::onode::OnodeRef;
use crate::miss::{Miss, MissKind};
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use crate::txn::ObjectName;
use std::collections::BTreeMap;
use types::HObject;

/// The most pages that are fetched together.
const AHEAD: usize = 32;

/// The result of [`crate::Store::scan_step`].
#[derive(Debug)]
pub enum Scanned {
    /// The next objects, in order.
    Objects(Vec<(ObjectName, ObjectInfo)>),
    /// Fetch all of these, pass those that fail to [`ObjectScan::failed`], and take the next step.
    Fetch(Vec<Miss>),
    /// The objects that would come here cannot be read.
    Lost(Finding),
    Done,
}

/// A scan in progress.
pub struct ObjectScan {
    walk: Walk,
    bad: BTreeMap<PageId, ReadError>,
    start: Vec<u8>,
    end: Vec<u8>,
}

impl ObjectScan {
    pub(crate) fn of(core: &Core, start: &HObject, end: &HObject) -> Self {
        let (start, end) = (key::encode_name(start), key::encode_name(end));
        let walk = Walk::within(core.meta.onodes, start.clone(), end.clone());
        Self { walk, bad: BTreeMap::new(), start, end }
    }
    /// Records that a fetch for [`Scanned::Fetch`] has failed.
    pub fn failed(&mut self, miss: &Miss, error: ReadError) {
        if let Some(id) = miss.page() {
            self.bad.insert(id, error);
        }
    }

    pub(crate) fn step(&mut self, core: &Core) -> Scanned {
        loop {
            let visit = match self.walk.next(&core.meta.pager, &self.bad, None, AHEAD) {
                Ok(visit) => visit,
                Err(pages) => {
                    let misses = pages.into_iter().map(|id| Miss(MissKind::Page(id)));
                    return Scanned::Fetch(misses.collect());
                }
            };
            match visit {
                None => return Scanned::Done,
                Some(Visit::Lost { id, why, .. }) => {
                    return Scanned::Lost(lost_page_finding(core, PageKind::Onode, id, &why));
                }
                Some(Visit::Page { page, .. }) if page.level() == 0 => {
                    let mut found = Vec::new();
                    for i in 0..page.len() {
                        let name = page.key(i);
                        if name < &self.start[..] || name >= &self.end[..] {
                            continue;
                        }
                        let Ok(o) = key::decode_name(name) else { continue };
                        found.push((o.into(), OnodeRef::stored(page.value(i)).info()));
                    }
                    if !found.is_empty() {
                        return Scanned::Objects(found);
                    }
                }
                Some(Visit::Page { .. }) => {}
            }
        }
    }
}
