//! Snapshots of one object. A write that comes with a newer snapshot first makes a clone: an object of
//! the same name whose `snap` is that snapshot, and which shares its blocks with the head. The head keeps
//! which clones there are ([`Clones`]); one that is deleted while it has clones stays as a *whiteout*,
//! which no client sees.

use super::clones::{At, CLONES_XATTR, Clone, Clones, OVERLAP_XATTR, Overlap, Ranges};
use super::engine::{Context, DONE, Fail, OpResult};
use super::usage::{self, Usage, UsageChange};
use super::*;
use crate::pg::log::EntryKind;
use maps::snaps::SnapSet;
use types::bound::Bound;
use types::enc::versioned;

fn whole(size: u64) -> Ranges {
    Ranges::from_iter([(0, size)])
}

/// A change of one of the object's clones, with a log entry of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloneChange {
    pub snap: SnapId,
    pub kind: EntryKind,
    pub prior: EVersion,
    /// The clone's, without its version.
    info: Option<ObjectInfo>,
    /// The new value of its [`OVERLAP_XATTR`].
    overlap: Option<Bytes>,
    pub usage: UsageChange,
}

impl CloneChange {
    /// The object as it is becomes a clone.
    fn made(id: u64, head: &ObjectInfo, overlap: Option<Vec<u8>>, usage: UsageChange) -> Self {
        Self {
            snap: SnapId(id),
            kind: EntryKind::Modify,
            prior: EVersion::default(),
            info: Some(ObjectInfo { has_clones: false, ..head.clone() }),
            overlap: overlap.map(Bytes::from),
            usage,
        }
    }
    /// A clone that has `info` follows another older clone than before, and has `overlap` in common with that.
    fn relinked(id: u64, info: ObjectInfo, overlap: Vec<u8>) -> Self {
        Self {
            snap: SnapId(id),
            kind: EntryKind::Modify,
            prior: info.version,
            info: Some(info),
            overlap: Some(overlap.into()),
            usage: UsageChange::default(),
        }
    }
    fn removed(object: &dyn ObjectReader, id: u64) -> Result<Self, Miss> {
        let (snap, kind, prior) = (SnapId(id), EntryKind::Delete, EVersion::default());
        let before = usage_of_clone(object, snap)?;
        Ok(Self {
            snap,
            kind,
            prior,
            info: None,
            overlap: None,
            usage: UsageChange { before, ..UsageChange::default() },
        })
    }
    /// Whether the clone is created, and not changed or removed.
    pub fn is_new(&self) -> bool {
        self.kind == EntryKind::Modify && self.prior == EVersion::default()
    }
    /// What the store is to do with the clone.
    pub fn changes(&self, version: EVersion) -> Vec<Change> {
        let Some(info) = &self.info else { return vec![Change::Remove] };
        let info = ObjectInfo { version, prior_version: info.version, ..info.clone() };
        let name = |name| Bytes::from_static(name);
        let info = Change::SetXattr { name: name(info::INFO_XATTR), value: info.to_xattr() };
        let mut changes = match self.is_new() {
            true => vec![
                Change::CopyOf { snap: SnapId::HEAD },
                info,
                Change::RemoveXattr { name: name(CLONES_XATTR) },
                Change::RemoveXattr { name: name(watch::WATCHERS_XATTR) },
            ],
            false => vec![info],
        };
        let set_overlap = |value| Change::SetXattr { name: name(OVERLAP_XATTR), value };
        changes.extend(self.overlap.clone().map(set_overlap));
        changes
    }
}

/// The usage of the stored clone `snap`, which is zero if there is none.
fn usage_of_clone(object: &dyn ObjectReader, snap: SnapId) -> Result<Usage, Miss> {
    match object.clone_info(snap)? {
        Some(info) => Ok(object.usage(snap, &info)?.of_clone()),
        None => Ok(Usage::default()),
    }
}

/// What `clone` has in common with `newer`, which follows it, or with the head.
fn overlap_of(
    object: &dyn ObjectReader,
    clone: &Clone,
    newer: Option<&Clone>,
) -> Result<Ranges, Miss> {
    clone.overlap(|| newer.map_or(Ok(None), |newer| object.clone_overlap(SnapId(newer.id))))
}

/// What `object` keeps of its snapshots.
pub fn clones_of(object: &dyn ObjectReader, info: &ObjectInfo) -> Result<Clones, Miss> {
    if !info.has_clones {
        return Ok(Clones::default());
    }
    let stored = object.xattr(CLONES_XATTR)?;
    let clones = stored.map(|value| own_xattrs::decode(object.name(), &value)).transpose()?;
    Ok(clones.unwrap_or_default())
}

/// Which object shows `object`, a head, at `snap`.
pub fn find(object: &dyn ObjectReader, snap: SnapId) -> Result<At, Miss> {
    let Some(ObjectState { info }) = object.state()? else { return Ok(At::Nothing) };
    let at = clones_of(object, &info)?.at(snap.0);
    Ok(if at == At::Head && info.is_whiteout { At::Nothing } else { at })
}

/// As [`find`], for a removed snapshot. Returns `None` if its data is not known any more.
///
/// Nothing is preserved for such a snapshot, so the head shows it only if it is older, and a clone
/// only if it stays for one that `is_kept`. An object that has been deleted has left no trace, and
/// cannot be told from a hole.
pub fn find_removed(
    object: &dyn ObjectReader,
    snap: SnapId,
    is_kept: impl Fn(u64) -> bool,
) -> Result<Option<At>, Miss> {
    let Some(ObjectState { info }) = object.state()? else { return Ok(Some(At::Nothing)) };
    let clones = clones_of(object, &info)?;
    let stays =
        |id| clones.iter().any(|it| it.id == id && it.snaps.iter().any(|snap| is_kept(*snap)));

    Ok(match clones.at(snap.0) {
        At::Clone(id) if stays(id) => Some(At::Clone(id)),
        At::Head if !info.is_whiteout && info.written.is_before(snap) => Some(At::Head),
        At::Head | At::Nothing if info.created.is_after(snap) => Some(At::Nothing),
        _ => None,
    })
}

/// Bytes that the message's changes touch, of an object that had `size`.
fn changed_ranges(cx: &Context<'_>, size: u64) -> Ranges {
    let mut ranges = cx.rolled_back.clone();
    for change in &cx.changes {
        match change {
            Change::Write { offset, data } => ranges.insert(*offset, data.len() as u64),
            Change::Zero { offset, len } => ranges.insert(*offset, *len),
            Change::Truncate { size: to } => ranges.insert(*to, size.saturating_sub(*to)),
            Change::Remove => ranges.insert(0, size),
            _ => {}
        }
    }
    ranges
}

/// The last step of a write: keeps what snapshots have of the object, and returns the clone that is
/// made of it before the write. An object that is deleted stays as a whiteout if it has clones.
pub(super) fn keep_snapshots(
    cx: &mut Context<'_>,
    stored: Option<&ObjectInfo>,
) -> Result<Option<CloneChange>, Fail> {
    let context = &cx.request.snap_context;
    let has_clones = stored.is_some_and(|info| info.has_clones);
    if context.seq == 0 && !has_clones {
        return Ok(None);
    }
    let mut clones = match stored {
        Some(info) => clones_of(cx.object, info)?,
        None => Clones::default(),
    };
    let newer = context.snaps.iter().copied().take_while(|snap| *snap > clones.seq);
    let newer: Vec<u64> = newer.filter(|snap| !cx.object.is_removed(*snap)).collect();
    let mut made = None;
    if let Some(before) = cx.before.as_ref().filter(|_| !newer.is_empty()) {
        let (id, size) = (context.seq, before.size);
        let overlap = Overlap::here(&whole(size));
        let older_overlap = clones.add(Clone { id, size, snaps: newer, overlap });
        // The clone exists already if an interval ended between its log entry and that of the head.
        let usage = UsageChange {
            before: usage_of_clone(cx.object, SnapId(id))?,
            after: cx.object.usage(SnapId::HEAD, before)?.of_clone(),
        };
        made = Some(CloneChange::made(id, before, older_overlap, usage));
    }
    let mut is_changed = made.is_some() || context.seq > clones.seq;
    clones.seq = clones.seq.max(context.seq);
    let size = cx.before.as_ref().map_or(0, |info| info.size);
    is_changed |= clones.note_changed(&changed_ranges(cx, size));
    cx.unshared_bytes = clones.unshared_bytes();
    let is_new = |change: &Change| matches!(change, Change::Remove | Change::CopyOf { .. });
    let lost = !cx.exists || cx.changes.iter().any(is_new);
    cx.info.has_clones = cx.exists || !clones.is_empty();
    if !cx.info.has_clones {
        return Ok(made);
    }
    if !cx.exists {
        cx.changes.push(Change::Touch);
        cx.info = ObjectInfo { is_whiteout: true, has_clones: true, ..ObjectInfo::default() };
    }
    if cx.exists && lost {
        // A rollback has copied the xattrs of a clone.
        cx.changes.push(Change::RemoveXattr { name: Bytes::from_static(OVERLAP_XATTR) });
    }
    if lost || is_changed {
        let name = Bytes::from_static(CLONES_XATTR);
        cx.changes.push(Change::SetXattr { name, value: clones.to_vec().into() });
    }
    Ok(made)
}

/// Makes the object what it was at `snap`.
pub(super) fn rollback(cx: &mut Context<'_>, snap: SnapId) -> OpResult {
    let stored = cx.object.state()?.map(|state| state.info);
    let clones = match &stored {
        Some(info) => clones_of(cx.object, info)?,
        None => Clones::default(),
    };
    match clones.at(snap.0) {
        At::Head => cx.touched |= cx.exists,
        At::Nothing if cx.exists => {
            // As in Ceph, a rollback does not delete an object that is watched.
            if !super::watch::watchers(cx)?.is_empty() {
                return Err(errno::EBUSY.into());
            }
            super::data::delete(cx)?;
        }
        At::Nothing => {}
        At::Clone(id) => {
            let info = cx.object.clone_info(SnapId(id))?.ok_or(errno::EIO)?;
            let later = Vec::from_iter(clones.iter().filter(|clone| clone.id >= id));
            let mut same = whole(cx.info.size);
            for (at, clone) in later.iter().enumerate() {
                same.intersect(&overlap_of(cx.object, clone, later.get(at + 1))?);
            }
            let mut changed = whole(cx.info.size);
            changed.subtract(&same);
            cx.rolled_back.union(&changed);
            let watchers = super::watch::watchers(cx)?;
            cx.change(Change::CopyOf { snap: SnapId(id) });
            super::watch::set_watchers(cx, watchers)?;
            cx.exists = true;
            cx.info.size = info.size;
            cx.info.has_omap = info.has_omap;
        }
    }
    DONE
}

/// `obj_list_snap_response_t`: clones in order, then the head.
pub(super) fn list_snaps(cx: &Context<'_>, out: &mut Vec<Piece>) -> OpResult {
    let stored = cx.object.state()?.map(|state| state.info);
    let clones = match &stored {
        Some(info) => clones_of(cx.object, info)?,
        None => Clones::default(),
    };
    let list = Vec::from_iter(clones.iter());
    let overlap = |(at, clone)| overlap_of(cx.object, clone, list.get(at + 1));
    let overlaps = list.iter().enumerate().map(overlap).collect::<Result<Vec<_>, _>>()?;
    let mut reply = Vec::new();
    let put = |out: &mut Vec<u8>, id: SnapId, snaps: &[u64], overlap: &Ranges, size: u64| {
        versioned(out, 1, 1, |out| {
            id.encode(out);
            snaps.encode(out);
            overlap.encode(out);
            size.encode(out);
        });
    };
    versioned(&mut reply, 2, 1, |reply| {
        (list.len() as u32 + u32::from(cx.exists)).encode(reply);
        for (clone, overlap) in list.iter().zip(&overlaps) {
            let snaps: Vec<u64> = clone.snaps.iter().rev().copied().collect();
            put(reply, SnapId(clone.id), &snaps, overlap, clone.size);
        }
        if cx.exists {
            put(reply, SnapId::HEAD, &[], &Ranges::default(), cx.info.size);
        }
        clones.seq.encode(reply);
    });
    out.push(Piece::Bytes(reply.into()));
    DONE
}

/// The most clones that one trim takes off an object's list. Each is a log entry, and all are written in one turn.
pub const TRIM_CLONES_MAX: Bound = Bound { name: "osd.clones_per_trim", value: 16, least: 1 };

/// The result of [`trim`].
pub struct Trimmed {
    pub execution: Execution,
    /// Newer clones still show removed snapshots, so the object needs another trim.
    pub is_partial: bool,
}

/// Forgets removed snapshots of an object, oldest first; `seen` are its clones that were found. Clones that show no
/// other snapshot are removed, and a whiteout with its last clone.
pub fn trim(object: &dyn ObjectReader, removed: &SnapSet, seen: &[u64]) -> Result<Trimmed, Miss> {
    let stored = object.state()?.map(|state| state.info);
    let before = match &stored {
        Some(info) => clones_of(object, info)?,
        None => Clones::default(),
    };
    let mut list = Vec::from_iter(before.iter());
    let is_partial = forget_snapshots(&mut list, removed);
    let (kept, mut gone) = join_survivors(object, &list)?;
    let clones = before.with(kept);
    // A clone that its head does not know was made for a write that did not come.
    let unknown = |id: &&u64| list.iter().all(|clone| clone.id != **id);
    let lost = seen.iter().filter(unknown).filter(|id| removed.contains(**id)).copied();
    let unused = list.iter().filter(|clone| clone.snaps.is_empty()).map(|clone| clone.id);
    for id in lost.chain(unused) {
        gone.push(CloneChange::removed(object, id)?);
    }
    let user_version = stored.as_ref().map_or(0, |info| info.user_version);
    let mut usage = UsageChange::default();
    let disposition = match stored {
        Some(info) if clones != before => {
            let mut mutation = trimmed(info.clone(), &clones);
            usage = usage::after_trim(object, &info, clones.unshared_bytes(), &mut mutation)?;
            Disposition::Write(mutation)
        }
        _ if gone.is_empty() => Disposition::Read,
        _ => Disposition::LogOnly,
    };
    let execution = Execution {
        result: 0,
        ops: Vec::new(),
        disposition,
        user_version,
        usage,
        events: Vec::new(),
        clones: gone,
    };
    Ok(Trimmed { execution, is_partial })
}

/// Takes the removed snapshots out of `list`, until [`TRIM_CLONES_MAX`] clones have none left. Returns whether any remain.
fn forget_snapshots(list: &mut [Clone], removed: &SnapSet) -> bool {
    let mut emptied = 0;
    for clone in list.iter_mut().filter(|c| c.snaps.iter().any(|snap| removed.contains(*snap))) {
        if TRIM_CLONES_MAX.is_reached_by(emptied) {
            return true;
        }
        clone.snaps.retain(|snap| !removed.contains(*snap));
        emptied += usize::from(clone.snaps.is_empty());
    }
    false
}

/// Returns the clones of `list` that still show a snapshot, with the overlaps that hold once the others are gone, and
/// the changes that store those overlaps. These come before the removals: an overlap only shrinks, so it is never too
/// large if the interval ends between the log entries.
fn join_survivors(
    object: &dyn ObjectReader,
    list: &[Clone],
) -> Result<(Vec<Clone>, Vec<CloneChange>), Miss> {
    let (mut kept, mut changes, mut is_joined) = (Vec::<Clone>::new(), Vec::new(), false);
    for (at, clone) in list.iter().enumerate() {
        match kept.last_mut() {
            Some(older) if clone.snaps.is_empty() => {
                let mut common = overlap_of(object, older, Some(clone))?;
                common.intersect(&overlap_of(object, clone, list.get(at + 1))?);
                (older.overlap, is_joined) = (Overlap::here(&common), true);
            }
            Some(older) if std::mem::take(&mut is_joined) => {
                if let Some(info) = object.clone_info(SnapId(clone.id))?
                    && info.version != EVersion::default()
                    && let Some(overlap) = older.hand_over_overlap()
                {
                    changes.push(CloneChange::relinked(clone.id, info, overlap));
                }
            }
            _ => {}
        }
        kept.extend((!clone.snaps.is_empty()).then(|| clone.clone()));
    }
    Ok((kept, changes))
}

/// The change of a head that has these clones left.
fn trimmed(info: ObjectInfo, clones: &Clones) -> Mutation {
    let (prior_version, user_version) = (info.version, UserVersion::Keep(info.user_version));
    let is_over = clones.is_empty() && info.is_whiteout;
    let change = match is_over {
        true => Change::Remove,
        false => {
            let name = Bytes::from_static(CLONES_XATTR);
            Change::SetXattr { name, value: clones.to_vec().into() }
        }
    };
    let info = (!is_over).then_some(info);
    Mutation { changes: vec![change], info, prior_version, new_mtime: false, user_version }
}
