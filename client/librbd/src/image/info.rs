//! What the header of an image says, and which of its bytes are allocated.

use super::{Header, Image};
use crate::error::{Errno, count, status};
use crate::ffi::{Address, Opaque, Out, Text};
use crate::rados::pool::pool_name;
use rbd::calls::snapshots;
use rbd::diff::{Change, Kind, Status};
use rbd::{At, ImageRef, Pool};
use std::ffi::{CString, c_char, c_int};

/// `rbd_image_info_t`.
#[repr(C)]
pub struct ImageInfo {
    size: u64,
    object_size: u64,
    object_count: u64,
    order: c_int,
    object_prefix: [u8; 24],
    parent_pool: i64,
    parent_name: [u8; 96],
}

/// `rbd_snap_info_t`. A null name ends a list.
#[repr(C)]
pub struct SnapshotInfo {
    id: u64,
    size: u64,
    name: *mut c_char,
}

fn get<T: Send + 'static>(image: &Image, out: Out<T>, read: fn(&Header) -> T) -> c_int {
    status(|| {
        out.write(image.with_header(async move |header| Ok(read(header)))?);
        Ok(())
    })
}

pub extern "C" fn rbd_stat(image: &Image, out: Out<ImageInfo>, _size: usize) -> c_int {
    get(image, out, |header| {
        let mut object_prefix = [0; 24];
        object_prefix[..23]
            .iter_mut()
            .zip(header.object_prefix.bytes())
            .for_each(|(to, b)| *to = b);
        ImageInfo {
            size: header.size,
            object_size: header.object_bytes(),
            object_count: header.object_count(header.size),
            order: header.order.into(),
            object_prefix,
            parent_pool: -1,
            parent_name: [0; 96],
        }
    })
}

pub extern "C" fn rbd_get_size(image: &Image, out: Out<u64>) -> c_int {
    get(image, out, |header| header.size)
}

pub extern "C" fn rbd_get_features(image: &Image, out: Out<u64>) -> c_int {
    get(image, out, |header| header.features)
}

pub extern "C" fn rbd_get_flags(image: &Image, out: Out<u64>) -> c_int {
    get(image, out, |header| header.flags)
}

pub extern "C" fn rbd_get_stripe_unit(image: &Image, out: Out<u64>) -> c_int {
    get(image, out, |header| header.stripe.unit)
}

pub extern "C" fn rbd_get_stripe_count(image: &Image, out: Out<u64>) -> c_int {
    get(image, out, |header| header.stripe.count)
}

pub extern "C" fn rbd_is_exclusive_lock_owner(image: &Image, out: Out<c_int>) -> c_int {
    status(|| {
        out.write(image.call(async |image| Ok(image.disk.has_lock()))?.into());
        Ok(())
    })
}

pub extern "C" fn rbd_get_parent_info(
    image: &Image,
    pool: Address,
    pool_len: usize,
    name: Address,
    name_len: usize,
    snapshot: Address,
    snapshot_len: usize,
) -> c_int {
    status(|| {
        let names = image.with_header(async |header| {
            let parent = &header.parent.as_ref().ok_or(Errno::NOT_FOUND)?.image;
            let pool = Pool::new(header.pool.cluster.clone(), parent.pool, &parent.namespace);
            let (name, _) = rbd::parent::name_of(&pool, &parent.id).await?;
            let opened = rbd::open(&pool, ImageRef::Id(&parent.id), At::Head).await?;
            let snapshot = opened.snapshot(parent.snapshot).ok_or(Errno::NOT_FOUND)?;
            let snapshot = rbd::name::to_bytes(&snapshot.info.name);
            Ok([pool_name(&pool.cluster, pool.id)?.into_bytes(), name.into_bytes(), snapshot])
        })?;
        let buffers =
            [pool.with_len(pool_len), name.with_len(name_len), snapshot.with_len(snapshot_len)];
        buffers.iter().zip(&names).try_for_each(|(buffer, name)| buffer.fill_text(name))
    })
}

/// Lists all snapshots, the oldest first. As in librbd, that includes those of groups and those in the trash.
pub extern "C" fn rbd_snap_list(
    image: &Image,
    out: *mut SnapshotInfo,
    capacity: &mut c_int,
) -> c_int {
    count(|| {
        let infos: Vec<snapshots::Info> = image.with_header(async |header| {
            Ok(header.snapshots.iter().rev().map(|snapshot| snapshot.info.clone()).collect())
        })?;
        let count = infos.len();
        if usize::try_from(*capacity).unwrap_or(0) <= count {
            *capacity = count as c_int + 1;
            return Err(Errno::RANGE);
        }
        let entries = infos.into_iter().map(|info| SnapshotInfo {
            id: info.id.0,
            size: info.size,
            name: CString::new(rbd::name::to_bytes(&info.name)).unwrap_or_default().into_raw(),
        });
        let end = SnapshotInfo { id: 0, size: 0, name: std::ptr::null_mut() };
        for (index, entry) in entries.chain([end]).enumerate() {
            // SAFETY: the caller has passed room for `capacity` entries, which is more than `count`.
            unsafe { out.add(index).write(entry) };
        }
        Ok(count)
    }) as c_int
}

fn kind_of_snapshot(image: &Image, id: u64) -> Result<snapshots::Kind, Errno> {
    image.with_header(async move |header| {
        Ok(header.snapshot(types::SnapId(id)).ok_or(Errno::NOT_FOUND)?.info.kind.clone())
    })
}

pub extern "C" fn rbd_snap_get_namespace_type(image: &Image, id: u64, out: &mut u32) -> c_int {
    status(|| {
        *out = match kind_of_snapshot(image, id)? {
            snapshots::Kind::User => 0,
            snapshots::Kind::Group { .. } => 1,
            snapshots::Kind::Trash { .. } => 2,
            snapshots::Kind::Other(number) => number,
        };
        Ok(())
    })
}

/// Returns the name that a snapshot had before it was removed.
pub extern "C" fn rbd_snap_get_trash_namespace(
    image: &Image,
    id: u64,
    out: Address,
    len: usize,
) -> c_int {
    status(|| match kind_of_snapshot(image, id)? {
        snapshots::Kind::Trash { name, .. } => {
            out.with_len(len).fill_text(&rbd::name::to_bytes(&name))
        }
        _ => Err(Errno(libc::EINVAL)),
    })
}

pub extern "C" fn rbd_snap_list_end(mut entry: *mut SnapshotInfo) {
    // SAFETY: `rbd_snap_list` has filled the list: its names come from `CString::into_raw`, up to a null one.
    unsafe {
        while !(*entry).name.is_null() {
            drop(CString::from_raw(std::mem::take(&mut (*entry).name)));
            entry = entry.add(1);
        }
    }
}

pub extern "C" fn rbd_diff_iterate2(
    image: &Image,
    from: Text,
    offset: u64,
    len: u64,
    include_parent: u8,
    whole_objects: u8,
    callback: extern "C" fn(u64, usize, c_int, Opaque) -> c_int,
    argument: Opaque,
) -> c_int {
    status(|| {
        let from = from.snapshot();
        let changes = image.call(async move |image| {
            image.barrier.wait().await;
            let disk = &image.disk;
            let image = disk.image().await?;
            let id = |name: String| Some(image.snapshot_named(&name)?.info.id);
            let from = from.map(|name| id(name).ok_or(Errno::NOT_FOUND)).transpose()?;
            if from.is_some_and(|from| from > image.at) || offset > image.size {
                return Err(Errno::INVALID);
            }
            let status = Status {
                from,
                whole_objects: whole_objects != 0,
                includes_parent: include_parent != 0,
            };
            Ok(status.of(disk, offset..offset.saturating_add(len).min(image.size)).await?)
        })?;
        for Change { offset, len, kind } in changes {
            let exists = kind != Kind::Discarded;
            if let stop @ ..0 = callback(offset, len as usize, exists.into(), argument) {
                return Err(Errno(stop.saturating_neg()));
            }
        }
        Ok(())
    })
}
