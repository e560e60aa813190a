//! The integration tests of the `kermes` program. They are one program, because each program is compiled and linked separately.

mod library;
mod probes;
mod store;
