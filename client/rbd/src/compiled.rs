//! The entry points of open images and their operations, which are compiled once, in this crate.
//!
//! Rust compiles a generic function or an `async fn` again in each crate that awaits it. So the
//! public functions erase the client's type, and call these, which are neither.

use crate::calls::clones::ParentImage;
use crate::calls::groups::GroupSnapshot;
use crate::calls::snapshots::Info;
use crate::disk::read::Buffer;
use crate::disk::{self, delegation};
use crate::erased::AnyCluster;
use crate::error::CompareError;
use crate::lock::forward::Outcome;
use crate::notify::messages::Operation;
use crate::{At, Error, ImageRef, IoError, Progress, header, operations};
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;
use types::SnapId;

pub type OpenDisk = disk::OpenDisk<AnyCluster>;
pub type Image = crate::Image<AnyCluster>;
pub type Loan = delegation::Loan<AnyCluster>;
pub type Borrowed = delegation::Borrowed<AnyCluster>;
pub type Pool = crate::Pool<AnyCluster>;
type Layers = Rc<header::Layers<AnyCluster>>;
type Io<T> = Result<T, IoError>;

/// Defines functions that return the given futures in boxes. `'a` is the lifetime of the box.
macro_rules! boxed {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $output:ty = $future:expr;)*) => {$(
        pub(crate) fn $name<'a>($($argument: $type),*) -> LocalBoxFuture<'a, $output> {
            Box::pin($future)
        }
    )*};
}
pub(crate) use boxed;

boxed! {
    fn open(pool: &'a Pool, image: ImageRef<'a>) -> Io<OpenDisk> = OpenDisk::open(pool, image);
    fn open_watched(pool: &'a Pool, image: ImageRef<'a>, at: At<'a>) -> Io<OpenDisk>
        = OpenDisk::open_watched(pool, image, at);
    fn open_read_only(pool: &'a Pool, image: ImageRef<'a>, at: At<'a>) -> Io<OpenDisk>
        = OpenDisk::open_read_only(pool, image, at);
    fn attend(disk: &'a OpenDisk) -> () = disk.attend();
    fn close(disk: &'a OpenDisk) -> () = disk.close();

    fn layers(disk: &'a OpenDisk) -> Io<Layers> = disk.0.header.layers();
    fn resized(disk: &'a OpenDisk, known: u64) -> Io<u64> = disk.resized(known);
    fn follow_header(disk: &'a OpenDisk, on_change: &'a dyn Fn()) -> Infallible
        = disk.follow_header(on_change);
    fn begin_change(disk: &'a OpenDisk) -> Io<Layers> = disk.0.lock.begin();

    fn read_into(disk: &'a OpenDisk, offset: u64, len: u64, buffer: Buffer) -> Io<Bytes>
        = disk.read_into(offset, len, buffer);
    fn read_in_parts(
        disk: &'a OpenDisk,
        extent: (u64, u64),
        buffer_for: &'a dyn Fn(Range<u64>) -> Buffer,
        take: &'a dyn Fn(u64, Bytes)
    ) -> Io<()> = disk.read_in_parts(extent, buffer_for, take);

    fn write(disk: &'a OpenDisk, offset: u64, data: Bytes) -> Io<()> = disk.write(offset, data);
    fn compare_and_write(disk: &'a OpenDisk, offset: u64, expected: Bytes, data: Bytes)
        -> Result<(), CompareError> = disk.compare_and_write(offset, expected, data);
    fn discard(disk: &'a OpenDisk, offset: u64, len: u64) -> Io<()> = disk.discard(offset, len);
    fn trim(disk: &'a OpenDisk, offset: u64, len: u64) -> Io<()> = disk.trim(offset, len);
    fn write_zeros(disk: &'a OpenDisk, offset: u64, len: u64) -> Io<()>
        = disk.write_zeros(offset, len);
    fn copy_up(disk: &'a OpenDisk, object: u64) -> Io<()> = disk.copy_up(object);

    fn begin_loan(owner: &'a OpenDisk) -> Loan = Loan::begin(owner);
    fn recalled(loan: &'a Loan) -> () = loan.recalled();
    fn write_borrowed(borrowed: &'a Borrowed, offset: u64, data: &'a Bytes) -> Io<bool>
        = borrowed.write(offset, data);

    fn perform(image: &'a Image, operation: Operation, progress: Progress<'a>) -> Outcome
        = operations::perform(image, operation, progress);
    fn perform_on(disk: &'a OpenDisk, operation: &'a Operation) -> Outcome
        = disk.perform(operation, &|_, _| ());
    fn purge(image: &'a Image, snapshots: &'a [Info], progress: Progress<'a>) -> Result<(), Error>
        = operations::purge(image, snapshots, progress);
    fn roll_back(image: &'a Image, id: SnapId, progress: Progress<'a>) -> Result<(), Error>
        = operations::roll_back(image, id, progress);
    fn roll_back_on(disk: &'a OpenDisk, id: SnapId) -> Result<(), Error>
        = disk.roll_back(id, &|_, _| ());
    fn snapshot_group(
        pool: &'a Pool,
        group: &'a str,
        record: &'a GroupSnapshot,
        images: &'a [Image]
    ) -> Result<(), Error> = operations::groups::snapshot(pool, group, record, images);
    fn roll_back_group(states: &'a [Image], progress: Progress<'a>) -> Result<(), Error>
        = operations::groups::roll_back(states, progress);
    fn detach_child(image: &'a Image, parent: &'a ParentImage) -> Result<(), Error>
        = operations::detach_child(image, parent);
    fn remove_from_trash(pool: &'a Pool, id: &'a str, force: bool, progress: Progress<'a>)
        -> Result<(), Error> = operations::remove_from_trash(pool, id, force, progress);
}
