//! Chooses the *provider* of a process: the one library, ours or Ceph's, that executes all of its calls.
//!
//! The libraries cannot share a process. Neither understands the other's handles, and two clients behind one handle
//! would have two addresses, so blocklisting one would not fence the other's writes. The choice is therefore made once,
//! before the first handle exists, from the functions that the program imports. An import that we do not serve selects
//! Ceph's library even if we have never heard of it, which covers the C++ interfaces and future releases.

use super::{imports, served};
use crate::error::report;
use crate::linker::{Library, has_global_symbol};
use std::ffi::{CStr, CString, c_void};
use std::sync::atomic::{AtomicU8, Ordering};

/// `kermes run --no-fallback` sets this variable.
const NO_FALLBACK: &str = "KERMES_RBD_NO_FALLBACK";
/// `kermes run` sets this variable to the process's ID if the user has named the Python interpreter as the program. Python's
/// bindings import every function, which says nothing about a script, so the user's choice decides for that process.
const PYTHON_PID: &str = "KERMES_RBD_PYTHON_PID";
const PYTHON_FILES: [&str; 2] = ["rados.cpython", "rbd.cpython"];
/// QEMU imports these, but calls them only for an encrypted image, which then fails to open.
const OPTIONAL: [&str; 3] =
    ["rbd_encryption_format", "rbd_encryption_load", "rbd_encryption_load2"];
/// Ceph's libraries import functions from themselves and from each other, whatever the program needs.
const CEPH_FILES: [&str; 3] = ["librados.so", "librbd.so", "libceph-common.so"];
const LIBRADOS: &CStr = c"librados.so.2";
const LIBRBD: &CStr = c"librbd.so.1";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    Kermes = 1,
    Ceph = 2,
}

/// It is among the program's global symbols if this library is preloaded or linked, and not if it was opened by hand.
#[unsafe(no_mangle)]
static KERMES_RBD_IS_LOADED: u8 = 1;

/// Returns the provider, which the first call chooses. It takes no lock, because it calls the dynamic linker, whose own
/// lock another caller may hold.
pub fn get() -> Provider {
    static CHOSEN: AtomicU8 = AtomicU8::new(0);
    if CHOSEN.load(Ordering::Relaxed) == 0 {
        let reason = reason_for_ceph();
        let choice = if reason.is_some() { Provider::Ceph } else { Provider::Kermes };
        if CHOSEN.compare_exchange(0, choice as u8, Ordering::Relaxed, Ordering::Relaxed).is_ok()
            && let Some(reason) = reason
        {
            report(format_args!("this program runs on Ceph's library, because {reason}"));
        }
    }
    if CHOSEN.load(Ordering::Relaxed) == Provider::Ceph as u8 {
        Provider::Ceph
    } else {
        Provider::Kermes
    }
}

fn reason_for_ceph() -> Option<String> {
    if std::env::var_os(NO_FALLBACK).is_some_and(|value| !value.is_empty())
        || !has_global_symbol(c"KERMES_RBD_IS_LOADED")
        || !Library::is_loaded(LIBRADOS)
    {
        return None;
    }
    let is_chosen_python = std::env::var(PYTHON_PID) == Ok(std::process::id().to_string());
    let (mut has_imports, mut missing) = (false, None);
    imports::for_each(&mut |path, symbol| {
        let is_in = |files: &[&str]| {
            let file = path.rsplit('/').next().unwrap_or(path);
            files.iter().any(|start| file.starts_with(start))
        };
        if !is_of_ceph(symbol) || is_in(&CEPH_FILES) {
            return;
        }
        has_imports = true;
        let is_optional = OPTIONAL.contains(&symbol) || is_chosen_python && is_in(&PYTHON_FILES);
        let is_served = || served::NAMES.split_ascii_whitespace().any(|name| name == symbol);
        if missing.is_none() && !is_optional && !is_served() {
            let what = if symbol.starts_with("_Z") { "the C++ interface" } else { symbol };
            missing = Some(format!("it imports {what}"));
        }
    });
    // Such a program calls Ceph's functions directly, and only the calls among those functions arrive here.
    missing.or_else(|| (!has_imports).then(|| "it has opened that library itself".into()))
}

fn is_of_ceph(symbol: &str) -> bool {
    let has_namespace = || ["8librados", "6librbd"].iter().any(|name| symbol.contains(name));
    symbol.starts_with("rados_")
        || symbol.starts_with("rbd_")
        || symbol.starts_with("_Z") && has_namespace()
}

/// Looks a function up in Ceph's libraries. `RTLD_NEXT` would miss those that a module has loaded, as Python's do.
pub fn ceph_function(symbol: &str) -> Option<*const c_void> {
    let library = if symbol.starts_with("rbd_") { LIBRBD } else { LIBRADOS };
    Library::load(library)?.find(&CString::new(symbol).ok()?)
}
