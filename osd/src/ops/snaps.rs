//! Snapshots of one object. A write that comes with a newer snapshot first makes a clone: an object of
//! the same name whose `snap` is that snapshot, and which shares its blocks with the head. The head keeps
//! which clones there are ([`Clones`]); one that is deleted while it has clones stays as a *whiteout*,
//! which no client sees.

use super::engine::{Context, DONE, Fail, OpResult};
use super::usage::{self, Usage, UsageChange};
use super::*;
use crate::pg::log::EntryKind;
use maps::snaps::SnapSet;
/// Ranges of bytes.
use maps::snaps::SnapSet as Ranges;
use types::enc::{self, versioned};
use types::{Decode, Reader};

/// Name of the head's xattr that holds its [`Clones`]. Clients' names begin with another letter.
pub const CLONES_XATTR: &[u8] = b"clones";

/// A clone, which shows the object at the snapshots `snaps`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Clone {
    /// The newest snapshot when it was made.
    pub id: u64,
    pub size: u64,
    /// Descending. Empty: all of them are removed, and so is the clone.
    pub snaps: Vec<u64>,
    /// What it has in common with the next newer clone, or the head.
    pub overlap: Ranges,
}

/// What an object keeps of its snapshots (Ceph's SnapSet).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Clones {
    /// The newest snapshot that a write came with.
    pub seq: u64,
    /// Ascending.
    pub clones: Vec<Clone>,
}

/// The object at some snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum At {
    /// Unchanged since.
    Head,
    Clone(u64),
    /// There was no object.
    Nothing,
}

impl Encode for Clones {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            self.seq.encode(out);
            (self.clones.len() as u32).encode(out);
            for clone in &self.clones {
                clone.id.encode(out);
                clone.size.encode(out);
                clone.snaps.encode(out);
                clone.overlap.encode(out);
            }
        });
    }
}
impl Decode for Clones {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("clones of an object", 1)?;
        let seq = r.u64()?;
        let count = r.count("clones", 24)?;
        let mut one =
            || Ok(Clone { id: r.u64()?, size: r.u64()?, snaps: r.get()?, overlap: r.get()? });
        Ok(Self { seq, clones: (0..count).map(|_| one()).collect::<enc::Result<_>>()? })
    }
}

impl Clones {
    pub fn at(&self, snap: u64) -> At {
        if snap > self.seq {
            return At::Head;
        }
        match self.clones.iter().find(|clone| clone.id >= snap) {
            Some(clone) if clone.snaps.last().is_some_and(|first| *first <= snap) => {
                At::Clone(clone.id)
            }
            _ => At::Nothing,
        }
    }

    /// Bytes of the clones that the next newer clone, or the head, does not have too. Holes are included.
    pub fn unshared_bytes(&self) -> u64 {
        let shared = |clone: &Clone| clone.overlap.ranges().map(|(_, len)| len).sum();
        self.clones.iter().map(|clone| clone.size.saturating_sub(shared(clone))).sum()
    }

    /// These bytes of the head are not what the newest clone has.
    fn changed(&mut self, ranges: &Ranges) {
        if let Some(newest) = self.clones.last_mut() {
            newest.overlap.subtract(ranges);
        }
    }
}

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
    pub usage: UsageChange,
}

impl CloneChange {
    /// The object as it is becomes a clone.
    fn made(id: u64, head: &ObjectInfo, after: Usage) -> Self {
        let info = Some(ObjectInfo { has_clones: false, ..head.clone() });
        let (kind, prior) = (EntryKind::Modify, EVersion::default());
        Self {
            snap: SnapId(id),
            kind,
            prior,
            info,
            usage: UsageChange { after, ..UsageChange::default() },
        }
    }
    fn removed(object: &dyn ObjectReader, id: u64) -> Result<Self, Miss> {
        let (snap, kind, prior) = (SnapId(id), EntryKind::Delete, EVersion::default());
        let before = match object.clone_info(snap)? {
            Some(info) => object.usage(snap, &info)?.of_clone(),
            None => Usage::default(),
        };
        Ok(Self {
            snap,
            kind,
            prior,
            info: None,
            usage: UsageChange { before, ..UsageChange::default() },
        })
    }
    pub fn size(&self) -> Option<u64> {
        self.info.as_ref().map(|info| info.size)
    }
    /// What the store is to do with the clone.
    pub fn changes(&self, version: EVersion) -> Vec<Change> {
        let Some(info) = &self.info else { return vec![Change::Remove] };
        let info = ObjectInfo { version, prior_version: info.version, ..info.clone() };
        let name = |name| Bytes::from_static(name);
        vec![
            Change::CopyOf { snap: SnapId::HEAD },
            Change::SetXattr { name: name(info::INFO_XATTR), value: info.to_xattr() },
            Change::RemoveXattr { name: name(CLONES_XATTR) },
            Change::RemoveXattr { name: name(watch::WATCHERS_XATTR) },
        ]
    }
}

/// What `object` keeps of its snapshots.
pub fn clones_of(object: &dyn ObjectReader, info: &ObjectInfo) -> Result<Clones, Miss> {
    if !info.has_clones {
        return Ok(Clones::default());
    }
    let stored = object.xattr(CLONES_XATTR)?;
    Ok(stored.and_then(|bytes| Clones::from_slice(&bytes).ok()).unwrap_or_default())
}

/// Which object shows `object`, a head, at `snap`.
pub fn find(object: &dyn ObjectReader, snap: SnapId) -> Result<At, Miss> {
    let Some(ObjectState { info }) = object.state()? else { return Ok(At::Nothing) };
    let at = clones_of(object, &info)?.at(snap.0);
    Ok(if at == At::Head && info.is_whiteout { At::Nothing } else { at })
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
    let before = match stored {
        Some(info) => clones_of(cx.object, info)?,
        None => Clones::default(),
    };
    let mut clones = before.clone();
    let newer: Vec<u64> =
        context.snaps.iter().copied().take_while(|snap| *snap > clones.seq).collect();
    let mut made = None;
    if let Some(before) = cx.before.as_ref().filter(|_| !newer.is_empty()) {
        let (id, size) = (context.seq, before.size);
        clones.clones.push(Clone { id, size, snaps: newer, overlap: whole(size) });
        let usage = cx.object.usage(SnapId::HEAD, before)?.of_clone();
        made = Some(CloneChange::made(id, before, usage));
    }
    clones.seq = clones.seq.max(context.seq);
    let size = cx.before.as_ref().map_or(0, |info| info.size);
    clones.changed(&changed_ranges(cx, size));
    cx.unshared_bytes = clones.unshared_bytes();
    let is_new = |change: &Change| matches!(change, Change::Remove | Change::CopyOf { .. });
    let lost = !cx.exists || cx.changes.iter().any(is_new);
    cx.info.has_clones = cx.exists || !clones.clones.is_empty();
    if !cx.info.has_clones {
        return Ok(made);
    }
    if !cx.exists {
        cx.changes.push(Change::Touch);
        cx.info = ObjectInfo { is_whiteout: true, has_clones: true, ..ObjectInfo::default() };
    }
    if lost || clones != before {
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
            let later = clones.clones.iter().filter(|clone| clone.id >= id);
            let mut same = whole(cx.info.size);
            later.for_each(|clone| same.intersect(&clone.overlap));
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
        (clones.clones.len() as u32 + u32::from(cx.exists)).encode(reply);
        for clone in &clones.clones {
            let snaps: Vec<u64> = clone.snaps.iter().rev().copied().collect();
            put(reply, SnapId(clone.id), &snaps, &clone.overlap, clone.size);
        }
        if cx.exists {
            put(reply, SnapId::HEAD, &[], &Ranges::default(), cx.info.size);
        }
        clones.seq.encode(reply);
    });
    out.push(Piece::Bytes(reply.into()));
    DONE
}

/// Forgets removed snapshots of an object; `seen` are its clones that were found. Clones that show no
/// other snapshot are removed, and a whiteout with its last clone.
pub fn trim(object: &dyn ObjectReader, removed: &SnapSet, seen: &[u64]) -> Result<Execution, Miss> {
    let stored = object.state()?.map(|state| state.info);
    let before = match &stored {
        Some(info) => clones_of(object, info)?,
        None => Clones::default(),
    };
    let mut clones = before.clone();
    for clone in &mut clones.clones {
        clone.snaps.retain(|snap| !removed.contains(*snap));
    }
    // A clone that its head does not know was made for a write that did not come.
    let unknown = |id: &u64| before.clones.iter().all(|clone| clone.id != *id);
    let lost = seen.iter().filter(|id| unknown(id) && removed.contains(**id));
    let mut gone =
        lost.map(|id| CloneChange::removed(object, *id)).collect::<Result<Vec<_>, _>>()?;
    while let Some(at) = clones.clones.iter().position(|clone| clone.snaps.is_empty()) {
        let clone = clones.clones.remove(at);
        // The one before it is next to the one behind it now.
        if let Some(older) = at.checked_sub(1).and_then(|older| clones.clones.get_mut(older)) {
            older.overlap.intersect(&clone.overlap);
        }
        gone.push(CloneChange::removed(object, clone.id)?);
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
    Ok(Execution {
        result: 0,
        ops: Vec::new(),
        disposition,
        user_version,
        usage,
        events: Vec::new(),
        clones: gone,
    })
}

/// The change of a head that has these clones left.
fn trimmed(info: ObjectInfo, clones: &Clones) -> Mutation {
    let (prior_version, user_version) = (info.version, UserVersion::Keep(info.user_version));
    let is_over = clones.clones.is_empty() && info.is_whiteout;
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
