//! Lists the *imports* of a process: the symbols that its program and libraries refer to and do not define.
//!
//! It reads the ELF relocation tables in memory, because the files may have been replaced or become unreadable since
//! they were loaded.

use libc::{Elf64_Rela, Elf64_Sym, dl_phdr_info};
use std::ffi::{CStr, c_char, c_int, c_void};

const DT_PLTRELSZ: usize = 2;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
const DT_RELA: usize = 7;
const DT_RELASZ: usize = 8;
const DT_JMPREL: usize = 23;
const SHN_UNDEF: u16 = 0;

/// Gets the path of a loaded file, which is empty for the program, and one of its imports.
type Visitor<'a> = &'a mut dyn FnMut(&str, &str);

/// Calls `visit` at least once for each import of each loaded file.
pub fn for_each(mut visit: Visitor<'_>) {
    extern "C" fn on_file(file: *mut dl_phdr_info, _: usize, visit: *mut c_void) -> c_int {
        // SAFETY: the dynamic linker keeps the file loaded during this call, and `visit` is the argument below.
        unsafe { visit_file(&*file, *visit.cast::<Visitor<'_>>()) };
        0
    }
    // SAFETY: the callback uses its argument only during this call.
    unsafe { libc::dl_iterate_phdr(Some(on_file), (&raw mut visit).cast()) };
}

/// # Safety
/// `file` must describe a loaded file. The dynamic linker has then followed the same pointers to relocate it.
unsafe fn visit_file(file: &dl_phdr_info, visit: Visitor<'_>) {
    // SAFETY: a loaded file has this many program headers.
    let headers = unsafe { std::slice::from_raw_parts(file.dlpi_phdr, file.dlpi_phnum.into()) };
    let Some(dynamic) = headers.iter().find(|header| header.p_type == libc::PT_DYNAMIC) else {
        return;
    };
    let base = file.dlpi_addr as usize;
    let start = base.wrapping_add(dynamic.p_vaddr as usize) as *const [usize; 2];
    let capacity = dynamic.p_memsz as usize / size_of::<[usize; 2]>();
    // SAFETY: the dynamic segment is an array of tags with their values.
    let entries = unsafe { std::slice::from_raw_parts(start, capacity) };
    let value = |tag| Some(entries.iter().take_while(|e| e[0] != 0).find(|e| e[0] == tag)?[1]);
    // glibc has added the base to these addresses, unless the segment is read-only.
    let address = |tag| value(tag).map(|at| if at < base { base + at } else { at });
    let (Some(symbols), Some(names)) = (address(DT_SYMTAB), address(DT_STRTAB)) else { return };
    // SAFETY: the file's name ends with a zero.
    let path = unsafe { CStr::from_ptr(file.dlpi_name) }.to_string_lossy();
    for (table, bytes) in [(DT_JMPREL, DT_PLTRELSZ), (DT_RELA, DT_RELASZ)] {
        let (Some(table), Some(bytes @ 1..)) = (address(table), value(bytes)) else { continue };
        let count = bytes / size_of::<Elf64_Rela>();
        // SAFETY: the table has this size, and both architectures use entries with addends.
        let relocations = unsafe { std::slice::from_raw_parts(table as *const Elf64_Rela, count) };
        for index in relocations.iter().map(|r| (r.r_info >> 32) as usize).filter(|i| *i != 0) {
            // SAFETY: a relocation holds an index into the symbol table.
            let symbol = unsafe { &*(symbols as *const Elf64_Sym).add(index) };
            if symbol.st_shndx == SHN_UNDEF {
                let name = (names + symbol.st_name as usize) as *const c_char;
                // SAFETY: a symbol holds the offset of its name, which ends with a zero.
                visit(&path, &unsafe { CStr::from_ptr(name) }.to_string_lossy());
            }
        }
    }
}
