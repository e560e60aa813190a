//! `cargo fuzz run text seeds/text`; CONTRIBUTING.md says how with a stable toolchain.
#![no_main]
#[path = "../harness.rs"]
mod harness;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    harness::text(bytes);

    // The messenger's tests cannot depend on these crates.
    let text = types::text::decode(bytes);
    _ = objecter::conf::Conf::parse(&text);
    _ = text.parse::<nvmeof_config::Secret>();
    _ = mon::commands::limits::parse(std::slice::from_ref(&text));
    _ = mon::config_service::Target::parse(&text);
    _ = mon::crashes::Crash::parse(bytes);
    _ = mon::text::read_stamp(&text);
});
