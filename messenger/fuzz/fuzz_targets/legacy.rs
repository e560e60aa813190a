//! `cargo fuzz run legacy seeds/legacy`; CONTRIBUTING.md says how with a stable toolchain.
#![no_main]
#[path = "../harness.rs"]
mod harness;
#[path = "../legacy_server.rs"]
mod legacy_server;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    legacy_server::run(bytes);
});
