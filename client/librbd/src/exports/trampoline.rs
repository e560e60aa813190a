//! A *trampoline* is an exported function that only jumps to another one, with the caller's registers and stack intact.
//!
//! It needs no signature, so it can pass any function to Ceph's library, and a C++ exception of that library meets no
//! frame of ours. As in the dynamic linker's lazy binding, the first call finds the target, and later calls cost one
//! indirect jump.

use super::provider::{self, Provider};
use crate::error::report;
use std::arch::naked_asm;
use std::ffi::c_void;
use std::sync::atomic::{AtomicPtr, Ordering};

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
compile_error!("libkermes_rbd.so has trampolines only for x86-64 and AArch64");

/// What this library does for a function if it is the [`Provider`].
#[derive(Clone, Copy)]
pub enum Own {
    Serves(*const c_void),
    Refuses(*const c_void),
}

/// The state of one trampoline.
#[repr(C)]
pub struct Entry {
    /// Where the trampoline jumps. It must be the first field.
    target: AtomicPtr<c_void>,
    symbol: &'static str,
    own: Own,
}

// SAFETY: the pointers in `own` are addresses of functions.
unsafe impl Sync for Entry {}

impl Entry {
    pub const fn new(symbol: &'static str, own: Own) -> Self {
        Self { target: AtomicPtr::new(first_call as *mut c_void), symbol, own }
    }

    /// Finds the target and stores it. Threads that race here find the same one.
    extern "C" fn bind(&self) -> *const c_void {
        let target = match (provider::get(), self.own) {
            (Provider::Kermes, Own::Serves(function)) => function,
            (Provider::Kermes, Own::Refuses(function)) => {
                let advice = "run this program without the library";
                report(format_args!("{} is not supported; {advice}", self.symbol));
                function
            }
            // Our own refusal is no substitute, because it may use Ceph's handles as ours.
            (Provider::Ceph, _) => provider::ceph_function(self.symbol).unwrap_or_else(|| {
                report(format_args!("Ceph's library does not have {}", self.symbol));
                fail as *const c_void
            }),
        };
        self.target.store(target.cast_mut(), Ordering::Release);
        target
    }
}

/// Refuses a call. The result fills the register, so it is right for `int` and for `ssize_t`.
pub extern "C" fn fail() -> isize {
    -libc::EOPNOTSUPP as isize
}

/// Exports a trampoline under the name `$symbol`. It passes its entry in a register that no argument uses.
macro_rules! export {
    ($symbol:expr, $own:ident($function:path)) => {
        const _: () = {
            use $crate::exports::trampoline::{Entry, Own};
            static ENTRY: Entry = Entry::new($symbol, Own::$own($function as *const _));

            // SAFETY: it changes only registers that the calling convention leaves to the linker's own trampolines.
            #[unsafe(naked)]
            #[unsafe(export_name = $symbol)]
            extern "C" fn trampoline() {
                #[cfg(target_arch = "x86_64")]
        std::arch::naked_asm!("mov r11, [rip + {0}@GOTPCREL]", "jmp [r11]", sym ENTRY);
                #[cfg(target_arch = "aarch64")]
                std::arch::naked_asm!(
                    "adrp x16, :got:{0}",
                    "ldr x16, [x16, :got_lo12:{0}]",
                    "ldr x17, [x16]",
                    "br x17",
                    sym ENTRY,
                );
            }
        };
    };
}
pub(super) use export;

/// Calls [`Entry::bind`] and jumps to its result. It saves the registers of integer arguments, and the first one of
/// floating-point arguments, which `rbd_trash_purge` uses.
// SAFETY: it restores those registers and the stack, which it keeps aligned to 16 bytes for the call.
#[unsafe(naked)]
extern "C" fn first_call() {
    #[cfg(target_arch = "x86_64")]
    naked_asm!(
        "push rdi; push rsi; push rdx; push rcx; push r8; push r9",
        "movq rax, xmm0; push rax",
        "mov rdi, r11; call {bind}; mov r11, rax",
        "pop rax; movq xmm0, rax",
        "pop r9; pop r8; pop rcx; pop rdx; pop rsi; pop rdi",
        "jmp r11",
        bind = sym Entry::bind,
    );
    #[cfg(target_arch = "aarch64")]
    naked_asm!(
        "stp x29, x30, [sp, #-96]!",
        "stp x0, x1, [sp, #16]; stp x2, x3, [sp, #32]; stp x4, x5, [sp, #48]; stp x6, x7, [sp, #64]",
        "str x8, [sp, #80]; str d0, [sp, #88]",
        "mov x0, x16; bl {bind}; mov x17, x0",
        "ldr x8, [sp, #80]; ldr d0, [sp, #88]",
        "ldp x0, x1, [sp, #16]; ldp x2, x3, [sp, #32]; ldp x4, x5, [sp, #48]; ldp x6, x7, [sp, #64]",
        "ldp x29, x30, [sp], #96",
        "br x17",
        bind = sym Entry::bind,
    );
}
