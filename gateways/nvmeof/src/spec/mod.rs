//! The layouts and codes of the NVMe specifications that targets and hosts share. All numbers are little endian.

mod command;
mod connect;
mod status;

pub use command::{Command, Completion, Direction, Fuse, Sgl, admin, fabrics, nvm, property};
pub use connect::{Connect, Identity};
pub use status::Status;

/// The namespace ID that means all namespaces.
pub const ALL_NAMESPACES: u32 = u32::MAX;

/// Reads and writes the fields of a structure by their offsets, which the caller has checked against its length.
pub trait Fields {
    fn u16_at(&self, at: usize) -> u16;
    fn u32_at(&self, at: usize) -> u32;
    fn u64_at(&self, at: usize) -> u64;
    fn set(&mut self, at: usize, bytes: impl AsRef<[u8]>);
    /// Writes ASCII text, which is cut or padded with spaces to `len` bytes.
    fn set_text(&mut self, at: usize, len: usize, text: &str);
}

fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    *bytes[at..].first_chunk().expect("the field lies within its structure")
}

impl Fields for [u8] {
    fn u16_at(&self, at: usize) -> u16 {
        u16::from_le_bytes(array(self, at))
    }

    fn u32_at(&self, at: usize) -> u32 {
        u32::from_le_bytes(array(self, at))
    }

    fn u64_at(&self, at: usize) -> u64 {
        u64::from_le_bytes(array(self, at))
    }

    fn set(&mut self, at: usize, bytes: impl AsRef<[u8]>) {
        self[at..at + bytes.as_ref().len()].copy_from_slice(bytes.as_ref());
    }

    fn set_text(&mut self, at: usize, len: usize, text: &str) {
        self[at..at + len].fill(b' ');
        self.set(at, &text.as_bytes()[..text.len().min(len)]);
    }
}
