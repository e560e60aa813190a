//! The symbols that this library exports: every C function of librbd and librados up to Ceph 20.
//!
//! Each is a [`trampoline`] to the function of the process's [`provider`], which is this library or Ceph's. [`served`]
//! lists the functions that we serve, and [`unsupported`] the others.

mod imports;
mod provider;
mod served;
mod trampoline;
mod unsupported;

use crate::completion::*;
use crate::image::{info::*, io::*, manage::*, options::*, *};
use crate::rados::{object::*, pool::*, usage::*, *};
use trampoline::export;

macro_rules! serve {
    ($($name:ident)*) => {$(export!(stringify!($name), Serves($name));)*};
}

served::with_names!(serve);
