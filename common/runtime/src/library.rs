//! Libraries that are looked up at run time, so that one program runs on machines with and without
//! them.

/// Functions of one library, by their names in it.
macro_rules! library {
    ($name:ident, $file:literal, { $($function:ident: fn($($arg:ty),*) -> $result:ty;)* }) => {
        pub struct $name {
            $(pub $function: unsafe extern "C" fn($($arg),*) -> $result,)*
        }
        impl $name {
            /// Looked up once; the library stays loaded. `None` if it, or a part of it, is missing.
            pub fn get() -> Option<&'static Self> {
                static LIBRARY: std::sync::OnceLock<Option<$name>> = std::sync::OnceLock::new();
                LIBRARY.get_or_init(Self::load).as_ref()
            }
            fn load() -> Option<Self> {
                let name = concat!($file, "\0").as_ptr().cast();
                // SAFETY: the name ends with a zero. What the libraries do when they are loaded
                // needs nothing from us.
                let handle = unsafe { libc::dlopen(name, libc::RTLD_NOW | libc::RTLD_LOCAL) };
                if handle.is_null() {
                    return None;
                }
                Some(Self { $($function: {
                    let symbol = concat!(stringify!($function), "\0").as_ptr().cast();
                    // SAFETY: the handle is open and the name ends with a zero.
                    let found = unsafe { libc::dlsym(handle, symbol) };
                    if found.is_null() {
                        return None;
                    }
                    // SAFETY: the library's header declares a function of this name and type.
                    unsafe {
                        std::mem::transmute::<
                            *mut libc::c_void,
                            unsafe extern "C" fn($($arg),*) -> $result,
                        >(found)
                    }
                },)* })
            }
        }
    };
}
pub(crate) use library;
