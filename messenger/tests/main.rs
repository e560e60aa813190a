//! The integration tests of the messenger. They are one program, because each program is compiled and linked separately.

#[path = "../fuzz/bodies.rs"]
mod bodies;
#[path = "../fuzz/harness.rs"]
mod harness;
#[path = "../fuzz/legacy_server.rs"]
mod legacy_server;

mod legacy;
mod lossless;
mod peer;
mod seeds;
