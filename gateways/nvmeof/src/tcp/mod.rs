//! NVMe/TCP: the PDUs, and the target's end of a connection. One connection carries one queue.

pub(crate) mod connection;
pub mod pdu;
mod reader;
mod writer;

pub use reader::Reader;
pub use writer::Writer;
