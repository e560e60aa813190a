//! The consistency check: verifies the trees, the reference counts and the space accounts against each other.
//!
//! [`Check`] walks the trees page by page. It examines blocks and omaps in windows: it collects a window of the LBA tree
//! and one of the omap tree, and then walks all objects, each of which takes its references away. Whatever is left over,
//! or is taken too often, is a finding.
//!
//! Its memory, in addition to the page cache, is 1 bit per page ID and per block of the region, 4 bytes per segment, and
//! a window of a quarter of the cache's size (at least 64 KiB). Half of the window takes 24 bytes per 64 data blocks and
//! 16 more per shared block or version, and the other half 32 bytes per omap. All objects are read once per window. With a cache of
//! 256 MiB a window holds 89 million blocks.

pub(crate) mod walk;

use crate::compression::Accounts;
use crate::core::{Core, no_object};
use crate::event::ReadError;
use crate::format::BLOCK;
use crate::meta::address::{base_of, version_of};
use crate::meta::group::homes::Places;
use crate::meta::group::{BlockRef, GroupRef};
use crate::meta::key;
use crate::meta::onode::OnodeRef;
use crate::meta::{GROUP, Holding, group_of};
use crate::miss::{Miss, MissKind};
use crate::root::Garbage;
use crate::segments::Use;
use crate::tree::page::PageKind;
use crate::tree::pages::PageId;
use crate::txn::ObjectName;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use walk::{Visit, Walk, Why};

/// The most pages that are fetched together.
const AHEAD: usize = 128;
/// The pages that one step examines.
const STEP_PAGES: usize = 256;
/// The most objects that are named for one lost page.
const NAMED_MAX: usize = 100;

/// An inconsistency, or damage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// A sentence without its object and address.
    pub what: String,
    /// The affected object, if it is known.
    pub object: Option<ObjectName>,
    /// The device offset of the affected block, if there is one.
    pub device_offset: Option<u64>,
}
impl Finding {
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), object: None, device_offset: None }
    }
    pub fn of(mut self, object: ObjectName) -> Self {
        self.object = Some(object);
        self
    }
    pub fn at(mut self, device_offset: u64) -> Self {
        self.device_offset = Some(device_offset);
        self
    }
}
/// One line.
impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(object) = &self.object {
            write!(f, "object {object}: ")?;
        }
        write!(f, "{}", self.what)?;
        match self.device_offset {
            Some(offset) => write!(f, ", at {offset:#x}"),
            None => Ok(()),
        }
    }
}

/// A set of small numbers.
#[derive(Default)]
pub(crate) struct Bits(Vec<u64>);
impl Bits {
    fn new(end: u64) -> Self {
        Self(vec![0; end.div_ceil(64) as usize])
    }
    /// Inserts `n`, and returns whether it is new.
    fn set(&mut self, n: u64) -> bool {
        let (word, bit) = ((n / 64) as usize, 1 << (n % 64));
        if word >= self.0.len() {
            self.0.resize(word + 1, 0);
        }
        let new = self.0[word] & bit == 0;
        self.0[word] |= bit;
        new
    }
    fn has(&self, n: u64) -> bool {
        self.0.get((n / 64) as usize).is_some_and(|word| word & (1 << (n % 64)) != 0)
    }
}

/// The 64 blocks of one group in the window, as bitmaps.
struct Shares {
    group: u64,
    present: u64,
    /// The blocks whose first reference has not been found yet.
    left: u64,
}

/// A block with more than one reference, or whose version is not 0.
struct SharedBlock {
    laddr: u64,
    /// The references that have not been found yet, without the one that [`Shares`] counts.
    left: u16,
    /// Its count reached the limit and is not known any more.
    stuck: bool,
}

struct OmapKeys {
    id: u64,
    keys: u64,
    header: bool,
    owned: bool,
}

enum Stage {
    Begin,
    Lba,
    Omap,
    Objects(Walk),
    Done,
}

/// What [`crate::Store::check_step`] asks for.
#[derive(Debug)]
pub enum CheckStep {
    /// Take the next step.
    Again,
    /// Fetch all of these, pass those that fail to [`Check::failed`], and take the next step.
    Fetch(Vec<Miss>),
    /// There is no more to check.
    Done,
}

/// A check in progress. See [`crate::Store::check_step`].
pub struct Check {
    stage: Stage,
    lba: Walk,
    omap: Walk,
    findings: Vec<Finding>,
    bad: BTreeMap<PageId, ReadError>,
    ahead: usize,
    window_bytes: usize,
    visited: u64,
    pass: u32,
    /// Whether the onode tree, the LBA tree and the omap tree have a page that cannot be examined.
    lost: [bool; 3],
    pages: Bits,
    places: Bits,
    live: Vec<u32>,
    blocks: u64,
    compressed: Accounts,
    objects: u64,
    shares: Vec<Shares>,
    more: Vec<SharedBlock>,
    omaps: Vec<OmapKeys>,
    /// The bounds of the current window, in groups and in omap IDs.
    lba_from: u64,
    lba_to: u64,
    omap_from: u64,
    omap_to: u64,
    lost_laddrs: Vec<LostLaddrs>,
    lost_omaps: Vec<(u64, u64)>,
    garbage_omaps: BTreeSet<u64>,
    /// The last object that was examined, and the lost pages of the onode tree that have followed it.
    last_object: Option<ObjectName>,
    lost_onodes: Vec<Finding>,
}

struct LostLaddrs {
    first: u64,
    /// The last one.
    last: u64,
    named: usize,
}

impl Check {
    pub(crate) fn of(core: &Core) -> Self {
        let meta = &core.meta;
        let budget = core.config.cache_budget();
        let garbage = meta.garbage.iter().filter_map(|g| match g {
            Garbage::Omap { id } => Some(*id),
            Garbage::Laddrs { .. } => None,
        });
        Self {
            stage: Stage::Begin,
            lba: Walk::new(meta.lba),
            omap: Walk::new(meta.omap),
            findings: Vec::new(),
            bad: BTreeMap::new(),
            ahead: (budget / 8 / BLOCK as usize).clamp(1, AHEAD),
            window_bytes: (budget / 4).max(64 << 10),
            visited: 0,
            pass: 0,
            lost: [false; 3],
            pages: Bits::new(meta.pager.id_end() as u64),
            places: Bits::new(core.segments.end() as u64),
            live: vec![0; core.segments.count()],
            blocks: 0,
            compressed: Accounts::default(),
            objects: 0,
            shares: Vec::new(),
            more: Vec::new(),
            omaps: Vec::new(),
            lba_from: 0,
            lba_to: 0,
            omap_from: 0,
            omap_to: 0,
            lost_laddrs: Vec::new(),
            lost_omaps: Vec::new(),
            garbage_omaps: garbage.collect(),
            last_object: None,
            lost_onodes: Vec::new(),
        }
    }

    /// What was found since the last call.
    pub fn take_findings(&mut self) -> Vec<Finding> {
        std::mem::take(&mut self.findings)
    }
    /// The objects and the pages that have been examined. Each page is examined once if one window suffices.
    pub fn progress(&self) -> (u64, u64) {
        (self.objects, self.visited)
    }
    /// Records that a fetch for [`CheckStep::Fetch`] has failed.
    pub fn failed(&mut self, miss: &Miss, error: ReadError) {
        if let Some(id) = miss.page() {
            self.bad.insert(id, error);
        }
    }

    fn report(&mut self, finding: Finding) {
        self.findings.push(finding);
    }
    fn has_full_lba_window(&self) -> bool {
        self.shares.len() * 24 + self.more.len() * 16 > self.window_bytes / 2
    }
    fn has_full_omap_window(&self) -> bool {
        self.omaps.len() * 32 > self.window_bytes / 2
    }
}

impl Check {
    /// Examines the next pages.
    pub(crate) fn step(&mut self, core: &Core) -> CheckStep {
        if !core.is_ready() {
            self.stage = Stage::Done;
        }
        for _ in 0..STEP_PAGES {
            let stage = std::mem::replace(&mut self.stage, Stage::Done);
            let stepped = match stage {
                Stage::Begin => Ok(self.check_begin(core)),
                Stage::Lba => self.check_lba(core),
                Stage::Omap => self.check_omap(core),
                Stage::Objects(walk) => self.check_objects(core, walk),
                Stage::Done => return CheckStep::Done,
            };
            match stepped {
                Ok(stage) => self.stage = stage,
                Err((stage, pages)) => {
                    self.stage = stage;
                    let misses = pages.into_iter().map(|id| Miss(MissKind::Page(id)));
                    return CheckStep::Fetch(misses.collect());
                }
            }
        }
        CheckStep::Again
    }

    fn check_begin(&mut self, core: &Core) -> Stage {
        for offset in &core.checkpoint.bad_anchors {
            self.report(Finding::new("a copy of a checkpoint anchor is damaged").at(*offset));
        }
        if let Err(wrong) = core.meta.pager.check() {
            self.report(Finding::new(wrong));
        }
        Stage::Lba
    }

    fn page_problems(&mut self, core: &Core, id: PageId, problems: Vec<String>) {
        for problem in problems {
            let finding = Finding::new(format!("page {} {problem}", id.0));
            self.report(match page_offset(core, id) {
                Some(offset) => finding.at(offset),
                None => finding,
            });
        }
    }

    // -- blocks ---------------------------------------------------------------------------------

    fn check_lba(&mut self, core: &Core) -> Result<Stage, (Stage, Vec<PageId>)> {
        let Check { lba, bad, pages, ahead, .. } = self;
        let visit = lba.next(&core.meta.pager, bad, Some(pages), *ahead);
        match visit.map_err(|pages| (Stage::Lba, pages))? {
            None => {
                self.lba_to = u64::MAX;
                return Ok(Stage::Omap);
            }
            Some(Visit::Lost { id, why, low, high }) => {
                self.lost[1] = true;
                self.report(lost_page_finding(core, PageKind::Lba, id, &why));
                let laddr = |key: &[u8]| padded(key).saturating_mul(GROUP);
                let (first, last) =
                    (laddr(&low), high.map_or(u64::MAX, |high| laddr(&high).max(1) - 1));
                self.lost_laddrs.push(LostLaddrs { first, last, named: 0 });
            }
            Some(Visit::Page { id, page, problems }) => {
                self.visited += 1;
                self.page_problems(core, id, problems);
                if page.level() == 0 {
                    for i in 0..page.len() {
                        match key::lba_group(page.key(i)) {
                            Ok(group) => self.check_group(core, group, page.value(i)),
                            Err(e) => {
                                self.report(Finding::new(format!("a key of the LBA tree: {e}")))
                            }
                        }
                    }
                }
                if self.has_full_lba_window() && !self.lba.is_done() {
                    self.lba_to = self.shares.last().map_or(0, |s| s.group + 1);
                    return Ok(Stage::Omap);
                }
            }
        }
        Ok(Stage::Lba)
    }

    fn check_group(&mut self, core: &Core, group: u64, value: &[u8]) {
        let stored = match GroupRef::new(value) {
            Ok(stored) => stored,
            Err(e) => {
                let what = format!("the group of the blocks from {:#x} on: {e}", group * GROUP);
                return self.report(Finding::new(what));
            }
        };
        let (mut present, first) = (0u64, self.more.len());
        for (slot, BlockRef { refs, .. }) in stored.iter() {
            let laddr = slot.laddr_in(group);
            present |= u64::from(slot.version == 0) << slot.index;
            let left = refs - u16::from(slot.version == 0);
            if left > 0 {
                self.more.push(SharedBlock { laddr, left, stuck: refs == u16::MAX });
            }
        }
        Holding::of(&stored).iter().for_each(|it| self.compressed.add(it.pool, it.blocks));
        for (index, place) in stored.places() {
            let laddr = group * GROUP + u64::from(index);
            if core.segments.holes.contains(place) {
                let finding = Finding::new(format!("block {laddr:#x} is in a hole"));
                self.report(finding.at(core.device_offset(place)));
            }
            self.blocks += 1;
            let Some(count) = self.live.get_mut(core.segments.of(place) as usize) else {
                self.report(Finding::new(format!("block {laddr:#x} lies outside the segments")));
                continue;
            };
            *count += 1;
            if !self.places.set(place as u64) {
                let finding =
                    Finding::new(format!("block {laddr:#x} lies where another block lies too"));
                self.report(finding.at(core.device_offset(place)));
            }
        }
        self.more[first..].sort_unstable_by_key(|block| order_of(block.laddr));
        self.shares.push(Shares { group, present, left: present });
        self.check_homes(core, group, value);
    }

    /// The sweep overwrites a vacant home, and a large write a hole, so neither may belong to anything else.
    fn check_homes(&mut self, core: &Core, number: u64, value: &[u8]) {
        let (group, first) = (group_of(value), number * GROUP);
        let homes = group.homes();
        if !homes.is_sound(&group, |place| core.segments.of(place)) {
            return self.report(Finding::new(format!(
                "the homes of the blocks from {first:#x} on are invalid"
            )));
        }
        for index in 0..GROUP as u8 {
            let home = homes.home(index).filter(|home| !group.is_at(index, *home));
            if let Some(home) = home.filter(|home| core.segments.holes.contains(*home)) {
                let text =
                    format!("the home of block {:#x} is in a hole", first + u64::from(index));
                self.report(Finding::new(text).at(core.device_offset(home)));
            }
            if let Some(home) = home
                && home < core.segments.end()
                && !self.places.set(home.into())
            {
                let text = format!(
                    "the home of block {:#x} is where another block lies",
                    first + u64::from(index)
                );
                self.report(Finding::new(text).at(core.device_offset(home)));
            }
        }
    }

    // -- omaps ----------------------------------------------------------------------------------

    fn check_omap(&mut self, core: &Core) -> Result<Stage, (Stage, Vec<PageId>)> {
        let Check { omap, bad, pages, ahead, .. } = self;
        let visit = omap.next(&core.meta.pager, bad, Some(pages), *ahead);
        match visit.map_err(|pages| (Stage::Omap, pages))? {
            None => {
                self.omap_to = u64::MAX;
                return Ok(self.begin_objects(core));
            }
            Some(Visit::Lost { id, why, low, high }) => {
                self.lost[2] = true;
                self.report(lost_page_finding(core, PageKind::Omap, id, &why));
                let last = high.map_or(u64::MAX, |high| padded(&high));
                self.lost_omaps.push((padded(&low), last));
            }
            Some(Visit::Page { id, page, problems }) => {
                self.visited += 1;
                self.page_problems(core, id, problems);
                if page.level() == 0 {
                    for i in 0..page.len() {
                        self.omap_key(page.key(i));
                    }
                }
                if self.has_full_omap_window() && !self.omap.is_done() {
                    // The last omap may continue on the next page, so it belongs to the next window.
                    self.omap_to = self.omaps.last().map_or(0, |o| o.id);
                    return Ok(self.begin_objects(core));
                }
            }
        }
        Ok(Stage::Omap)
    }

    // -- objects --------------------------------------------------------------------------------

    fn begin_objects(&mut self, core: &Core) -> Stage {
        self.pass += 1;
        self.last_object = None;
        for garbage in &core.meta.garbage {
            if let Garbage::Laddrs { first, blocks } = garbage {
                self.take_shares(*first, *blocks, None);
            }
        }
        Stage::Objects(Walk::new(core.meta.onodes))
    }

    fn check_objects(
        &mut self,
        core: &Core,
        mut walk: Walk,
    ) -> Result<Stage, (Stage, Vec<PageId>)> {
        let first = self.pass == 1;
        let seen = first.then_some(&mut self.pages);
        match walk.next(&core.meta.pager, &self.bad, seen, self.ahead) {
            Err(pages) => return Err((Stage::Objects(walk), pages)),
            Ok(None) => return Ok(self.end_objects(core)),
            Ok(Some(Visit::Lost { id, why, .. })) => {
                self.lost[0] = true;
                if first {
                    self.lost_onodes.push(lost_page_finding(core, PageKind::Onode, id, &why));
                }
            }
            Ok(Some(Visit::Page { id, page, problems })) => {
                self.visited += 1;
                if first {
                    self.page_problems(core, id, problems);
                }
                for i in 0..page.len() {
                    if page.level() == 0 {
                        self.check_object(core, id, page.key(i), page.value(i), first);
                    }
                }
            }
        }
        Ok(Stage::Objects(walk))
    }

    fn check_object(&mut self, core: &Core, page: PageId, name: &[u8], value: &[u8], first: bool) {
        self.objects += first as u64;
        let object: ObjectName = match key::decode_name(name) {
            Ok(o) => o.into(),
            Err(e) => {
                if first {
                    let finding = Finding::new(format!("an object's name: {e}"));
                    self.report(
                        page_offset(core, page).map_or(finding.clone(), |at| finding.at(at)),
                    );
                }
                no_object()
            }
        };
        if first {
            self.end_of_loss(Some(&object));
        }
        let onode = OnodeRef::stored(value);
        let (mut lost, mut lost_page) = (0u64, None);
        for run in onode.runs() {
            let (laddr, end) = (base_of(run.laddr), base_of(run.laddr) + run.blocks as u64);
            self.take_shares(run.laddr, run.blocks as u64, Some(&object));
            if first && end > core.meta.next_laddr {
                let what = format!("block {laddr:#x} was never given out");
                self.report(Finding::new(what).of(object.clone()));
            }
            for (i, gap) in self.lost_laddrs.iter().enumerate() {
                let both = laddr.max(gap.first)..end.min(gap.last.saturating_add(1));
                let new = gap.first >= self.lba_from.saturating_mul(GROUP);
                if !both.is_empty() && new {
                    lost += both.end - both.start;
                    lost_page = Some(i);
                }
            }
        }
        if let Some(i) = lost_page {
            self.lost_laddrs[i].named += 1;
            if self.lost_laddrs[i].named <= NAMED_MAX {
                let what = format!("the places of up to {lost} blocks are lost with that page");
                self.report(Finding::new(what).of(object.clone()));
            }
        }
        if onode.omap_id() != 0 {
            self.take_omap(&onode, &object);
        }
        if first {
            self.last_object = Some(object);
        }
    }

    fn end_objects(&mut self, core: &Core) -> Stage {
        if self.pass == 1 {
            self.end_of_loss(None);
        }
        self.end_window();
        let done = self.lba_to == u64::MAX && self.omap_to == u64::MAX;
        (self.lba_from, self.omap_from) = (self.lba_to, self.omap_to);
        if !done {
            return if self.lba_to == u64::MAX { Stage::Omap } else { Stage::Lba };
        }
        self.check_copies(core);
        self.check_accounts(core);
        self.check_segments(core);
        Stage::Done
    }

    // -- accounts -------------------------------------------------------------------------------

    /// The bad copies that the mount and the reads of pages have met.
    fn check_copies(&mut self, core: &Core) {
        for bad in &core.checkpoint.bad_copies {
            let why = match bad.error {
                Some(error) => format!("cannot be read ({error})"),
                None => "is damaged".to_owned(),
            };
            let what = format!("a copy of the checkpoint's {} {why}", bad.part);
            self.report(Finding::new(what).at(bad.device_offset));
        }
    }

    fn check_accounts(&mut self, core: &Core) {
        let [onodes, lba, omap] = self.lost;
        if !(onodes || lba || omap) {
            let stray: Vec<u32> = core
                .meta
                .pager
                .places()
                .filter(|(_, place)| place.kind != PageKind::Log)
                .filter(|(id, _)| !self.pages.has(id.0 as u64) && !core.meta.pager.is_unused(*id))
                .map(|(id, _)| id.0)
                .collect();
            for id in stray {
                self.report(Finding::new(format!("page {id} is in no tree")));
            }
        }
        if !onodes && self.objects != core.meta.objects {
            let what = format!("{} objects, not {}", self.objects, core.meta.objects);
            self.report(Finding::new(what));
        }
        if lba {
            self.report(Finding::new(
                "accounts of blocks and segments are not checked, because pages of the LBA tree \
                 are lost",
            ));
            return;
        }
        if self.blocks != core.meta.data_blocks {
            let what = format!("{} blocks of data, not {}", self.blocks, core.meta.data_blocks);
            self.report(Finding::new(what));
        }
        let [found, counted] = [&self.compressed, &core.meta.compressed].map(Accounts::blocks);
        if found != counted {
            let what = format!("the compressed blocks of the pools are {found:?}, not {counted:?}");
            self.report(Finding::new(what));
        }
        for (i, s) in core.segments.iter().enumerate() {
            let counted = self.live[i];
            let at = core.device_offset(core.segments.start(i as u32));
            let meta = matches!(s.usage(), Use::Meta | Use::MetaClosed);
            if !meta && s.live() != counted {
                let what = format!("segment {i}: {counted} blocks live, not {}", s.live());
                self.report(Finding::new(what).at(at));
            }
            let holds_data = matches!(s.usage(), Use::Journal | Use::Cold | Use::Closed);
            if counted > 0 && !holds_data {
                let what = format!("segment {i}: live data in a {:?} segment", s.usage());
                self.report(Finding::new(what).at(at));
            }
        }
    }

    fn check_segments(&mut self, core: &Core) {
        let mut findings = Vec::new();
        let mut meta = vec![0u32; core.segments.count()];
        let mut add = |addr: u32, blocks: u32| {
            if let Some(count) = meta.get_mut(core.segments.of(addr) as usize) {
                *count += blocks;
            }
        };
        if !core.meta.pager.is_frozen() {
            let pages = core.meta.pager.places().flat_map(|(_, place)| place.extents());
            let extents = |page| core.checkpoint.chains.extents(page, core.segments.blocks());
            pages.flat_map(extents).for_each(|(addr, blocks)| add(addr, blocks));
            core.checkpoint.extents().for_each(|(addr, blocks)| add(addr, blocks));
            for (i, s) in core.segments.iter().enumerate() {
                let holds = matches!(s.usage(), Use::Meta | Use::MetaClosed);
                if holds && s.live() != meta[i] {
                    findings.push(format!(
                        "segment {i}: {} blocks of pages, not {}",
                        meta[i],
                        s.live()
                    ));
                }
                if !holds && meta[i] > 0 {
                    findings.push(format!("segment {i}: pages in a {:?} segment", s.usage()));
                }
            }
        }
        let count = |usage| core.segments.iter().filter(|s| s.usage() == usage).count();
        for (usage, wanted) in
            [(Use::Journal, 1), (Use::Next, 1), (Use::Free, core.segments.free_count() as usize)]
        {
            let found = count(usage);
            if found != wanted {
                findings.push(format!("{found} segments are {usage:?}, not {wanted}"));
            }
        }
        for (i, _) in core.segments.usable().filter(|(_, s)| !s.is_owned()) {
            findings.push(format!("segment {i} is in use although the shard has released it"));
        }
        if core.journal.durable + core.journal.in_flight.len() as u64 + 1
            != core.journal.head.sequence
        {
            findings.push("sequences of records in flight have a gap".into());
        }
        let held: u32 = core.segments.iter().map(|s| s.held()).sum();
        if core.is_idle() && held > 0 && core.segments.no_kills() {
            findings.push(format!("{held} blocks are held though all is durable"));
        }
        self.findings.extend(findings.into_iter().map(Finding::new));
    }
}

/// Sorts logical addresses as the LBA tree does.
fn order_of(laddr: u64) -> (u64, u8) {
    (base_of(laddr), version_of(laddr))
}

/// The device offset of a page.
fn page_offset(core: &Core, id: PageId) -> Option<u64> {
    core.meta.pager.place_of(id).map(|p| core.device_offset(p.addr[0]))
}

/// The finding about a page that cannot be examined.
pub(crate) fn lost_page_finding(core: &Core, kind: PageKind, id: PageId, why: &Why) -> Finding {
    let tree = match kind {
        PageKind::Onode => "onode",
        PageKind::Lba => "LBA",
        PageKind::Omap => "omap",
        PageKind::Log => unreachable!("no tree has pages of the table log"),
    };
    let what = match why {
        Why::Unreadable(ReadError::Metadata { error: None, .. }) => {
            "does not match its checksum".to_owned()
        }
        Why::Unreadable(ReadError::Metadata { error: Some(error), .. }) => {
            format!("cannot be read ({error})")
        }
        Why::Unreadable(error) => format!("cannot be read ({error})"),
        Why::Misfit(misfit) => misfit.to_string(),
        Why::Unknown => "does not exist, though another names it".to_owned(),
    };
    let finding = Finding::new(format!("page {} of the {tree} tree {what}", id.0));
    match page_offset(core, id) {
        Some(offset) => finding.at(offset),
        None => finding,
    }
}
impl Check {
    /// Takes one reference from each of these blocks that exists in the window.
    fn take_shares(&mut self, laddr: u64, blocks: u64, object: Option<&ObjectName>) {
        let end = laddr + blocks;
        if version_of(laddr) != 0 {
            // Unlike version 0, these are never holes.
            for laddr in laddr..end {
                if self.is_in_window(base_of(laddr)) {
                    self.take_shared(laddr, object);
                }
            }
            return;
        }
        let first = self.shares.partition_point(|s| s.group < laddr / GROUP);
        for i in first..self.shares.len() {
            let shares = &mut self.shares[i];
            let start = shares.group * GROUP;
            if start >= end {
                return;
            }
            let from = laddr.max(start) - start;
            let mask = mask(from, end.min(start + GROUP) - start) & shares.present;
            let mut again = mask & !shares.left;
            shares.left &= !mask;
            while again != 0 {
                let laddr = start + again.trailing_zeros() as u64;
                again &= again - 1;
                self.take_shared(laddr, object);
            }
        }
    }

    /// Whether the window has all that is stored about an address.
    fn is_in_window(&self, base: u64) -> bool {
        (self.lba_from..self.lba_to).contains(&(base / GROUP))
            && !self.lost_laddrs.iter().any(|lost| (lost.first..=lost.last).contains(&base))
    }

    fn take_shared(&mut self, laddr: u64, object: Option<&ObjectName>) {
        let at = self.more.binary_search_by_key(&order_of(laddr), |m| order_of(m.laddr));
        if let Ok(i) = at
            && (self.more[i].left > 0 || self.more[i].stuck)
        {
            self.more[i].left = self.more[i].left.saturating_sub(1);
            return;
        }
        let what = format!("block {laddr:#x} has more shares than its reference count says");
        let finding = Finding::new(what);
        self.report(match object {
            Some(object) => finding.of(object.clone()),
            None => finding,
        });
    }

    fn omap_key(&mut self, stored: &[u8]) {
        match key::split_omap_key(stored) {
            Err(e) => self.report(Finding::new(format!("a key of the omap tree: {e}"))),
            Ok((id, _)) if self.garbage_omaps.contains(&id) => {}
            Ok((id, key)) => {
                if self.omaps.last().is_none_or(|last| last.id != id) {
                    self.omaps.push(OmapKeys { id, keys: 0, header: false, owned: false });
                }
                let last = self.omaps.last_mut().expect("pushed");
                last.keys += key.is_some() as u64;
                last.header |= key.is_none();
            }
        }
    }

    fn take_omap(&mut self, onode: &OnodeRef<'_>, object: &ObjectName) {
        let id = onode.omap_id();
        if id < self.omap_from || id >= self.omap_to {
            return;
        }
        let (mut keys, mut header) = (0, false);
        if let Ok(i) = self.omaps.binary_search_by_key(&id, |o| o.id) {
            let found = &mut self.omaps[i];
            (keys, header) = (found.keys, found.header);
            if std::mem::replace(&mut found.owned, true) {
                self.report(Finding::new(format!("omap {id} has two objects")).of(object.clone()));
            }
        }
        let (counted, has_header) = (onode.omap_count(), onode.omap_header_bytes() > 0);
        if keys == counted && header == has_header {
            return;
        }
        let mut lost = self.lost_omaps.iter();
        let what = match lost.any(|(first, last)| (*first..=*last).contains(&id)) {
            true => format!(
                "{} of {counted} omap keys are lost with a page{}",
                counted.saturating_sub(keys),
                if has_header && !header { ", and the header" } else { "" }
            ),
            false => format!(
                "the omap has {keys} keys, its object counts {counted}; header: {header}, not \
                 {has_header}"
            ),
        };
        self.report(Finding::new(what).of(object.clone()));
    }

    /// Reports the lost pages of the onode tree that lie between the last object and `next`.
    fn end_of_loss(&mut self, next: Option<&ObjectName>) {
        for mut finding in std::mem::take(&mut self.lost_onodes) {
            let after = self.last_object.as_ref().map(|o| format!(" after {o}"));
            let before = next.map(|o| format!(" before {o}"));
            finding.what += &format!(
                "; the objects{}{} are lost with it",
                after.unwrap_or_default(),
                before.unwrap_or_default()
            );
            self.findings.push(finding);
        }
    }

    /// Reports the references and omaps that no object has taken, and empties the window.
    fn end_window(&mut self) {
        let more: BTreeMap<u64, u16> = self
            .more
            .iter()
            .filter(|m| !m.stuck && m.left > 0)
            .map(|m| (m.laddr, m.left))
            .collect();
        let unshared: Vec<u64> = self
            .shares
            .iter()
            .flat_map(|s| {
                let start = s.group * GROUP;
                (0..GROUP).filter(|i| s.left & (1 << i) != 0).map(move |i| start + i)
            })
            .collect();
        let carried = self.omaps.pop_if(|o| o.id >= self.omap_to);
        if !self.lost[0] {
            for laddr in unshared {
                self.report(Finding::new(format!("block {laddr:#x} belongs to no object")));
            }
            for (laddr, left) in more {
                let what = format!("block {laddr:#x} has {left} shares fewer than are counted");
                self.report(Finding::new(what));
            }
            let strays: Vec<u64> = self.omaps.iter().filter(|o| !o.owned).map(|o| o.id).collect();
            for id in strays {
                self.report(Finding::new(format!("omap {id} has no object")));
            }
        } else if !unshared.is_empty() || !more.is_empty() {
            let blocks = unshared.len() + more.len();
            let what = format!("{blocks} blocks have shares that no object has which can be read");
            self.report(Finding::new(what));
        }
        self.shares.clear();
        self.more.clear();
        self.omaps.clear();
        self.omaps.extend(carried);
    }
}

/// Bits `first..end` of 64.
fn mask(first: u64, end: u64) -> u64 {
    let below = |n: u64| if n >= 64 { u64::MAX } else { (1 << n) - 1 };
    below(end) & !below(first)
}

/// The number at the front of a key, which may be a shortened separator of an inner page.
fn padded(key: &[u8]) -> u64 {
    let mut bytes = [0; 8];
    let len = key.len().min(8);
    bytes[..len].copy_from_slice(&key[..len]);
    u64::from_be_bytes(bytes)
}

#[cfg(test)]
mod tests;
