//! The program behind `cargo xtask package`.

use clap::Parser;
use std::process::ExitCode;

fn main() -> ExitCode {
    let built = packaging::package(&packaging::PackageArgs::parse());
    harness::exit_code(built.map(|()| ExitCode::SUCCESS))
}
