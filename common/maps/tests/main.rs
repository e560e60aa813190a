//! The integration tests of the maps. They are one program, because each program is compiled and linked separately.

mod common;
mod dump;
mod fs;
mod golden;
mod mutation;
mod placement;
