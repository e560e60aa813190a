//! Finds libraries and their symbols through the dynamic linker.

use std::ffi::{CStr, c_int, c_void};

/// A library that stays loaded until the process ends.
pub struct Library(*mut c_void);

impl Library {
    /// Loads the library if necessary.
    pub fn load(name: &CStr) -> Option<Self> {
        Self::open(Some(name), 0)
    }

    pub fn is_loaded(name: &CStr) -> bool {
        Self::open(Some(name), libc::RTLD_NOLOAD).is_some()
    }

    /// Opens a library, or without a name the program.
    fn open(name: Option<&CStr>, flags: c_int) -> Option<Self> {
        let name = name.map_or(std::ptr::null(), CStr::as_ptr);
        // SAFETY: the name is null or ends with a zero.
        let handle = unsafe { libc::dlopen(name, libc::RTLD_LAZY | flags) };
        (!handle.is_null()).then_some(Self(handle))
    }

    pub fn find(&self, symbol: &CStr) -> Option<*const c_void> {
        // SAFETY: the handle comes from `dlopen` and is never closed, and the name ends with a zero.
        let address = unsafe { libc::dlsym(self.0, symbol.as_ptr()) };
        (!address.is_null()).then_some(address.cast_const())
    }
}

/// Whether the program, or a library that it was started with, defines `symbol`.
pub fn has_global_symbol(symbol: &CStr) -> bool {
    Library::open(None, 0).and_then(|program| program.find(symbol)).is_some()
}
