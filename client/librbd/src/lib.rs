//! `libkermes_rbd.so`: the crates `rbd` and `client` behind the C interfaces of librbd and librados (docs/librbd.md).
//!
//! Loaded with `LD_PRELOAD`, it defines every C function of both libraries. [`exports`] leaves a program that needs more
//! than we serve to Ceph's library altogether, so none of Ceph's code ever sees one of our handles. [`rados`] and [`image`]
//! have the functions that we serve. Read [`engine`] first: it decides which thread does the work.
//!
//! # Safety
//! Every exported function has the contract of its declaration in `librbd.h` or `librados.h`: handles are alive, strings
//! end with a zero, and buffers are valid for their lengths until the call, or its completion, has ended. The types of
//! [`ffi`] and references in the signatures stand for these promises.
//!
//! # Panics
//! Wrong arguments and all failures of the cluster are negative errno values. A panic is a broken invariant of ours, after
//! which no acknowledgement can be trusted: it aborts the process with its message, as an assertion of librbd does. It
//! never unwinds into C.

mod completion;
mod engine;
mod error;
mod exports;
mod ffi;
mod fork;
mod image;
mod linker;
mod notification;
mod open_image;
mod rados;

/// For this library's own memory; the program keeps its `malloc`.
#[global_allocator]
static ALLOCATOR: runtime::allocator::Allocator = runtime::allocator::Allocator;

extern "C" fn on_load() {
    runtime::allocator::use_small_arenas();
}

// SAFETY: the loader calls each entry of this section once, and the function only sets an option.
#[unsafe(link_section = ".init_array")]
#[used]
static ON_LOAD: extern "C" fn() = on_load;
