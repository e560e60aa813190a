//! Which build of `kermes` this process tests or measures.

use anyhow::ensure;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

/// The arguments of `cargo build` that select what a package holds: the program and the library beside it.
pub const PRODUCTS: &[&str] = &["--locked", "-p", "kermes", "-p", "kermes-librbd"];

static CHOSEN: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Returns the directory where Cargo puts what it builds.
pub fn target() -> PathBuf {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from);
    std::path::absolute(target).expect("the current directory exists")
}

/// Returns the program: that of the test profile, unless another was chosen.
pub fn kermes() -> PathBuf {
    let chosen = CHOSEN.lock().unwrap_or_else(PoisonError::into_inner).clone();
    chosen.unwrap_or_else(|| target().join("debug/kermes"))
}

/// Chooses a program that has been built already.
pub fn choose(program: &Path) -> anyhow::Result<()> {
    ensure!(program.is_file(), "{} is not a file", program.display());
    *CHOSEN.lock().unwrap_or_else(PoisonError::into_inner) = Some(std::path::absolute(program)?);
    Ok(())
}

/// Chooses the program of the profile `dist`, as it was last built.
pub fn choose_dist() -> anyhow::Result<()> {
    choose(&target().join("dist/kermes"))
}

/// Builds the profile `dist`, which packages and published figures use, and chooses its program.
pub fn build_dist() -> anyhow::Result<()> {
    let args = [&["build", "--profile", "dist"], PRODUCTS].concat();
    let status = Command::new("cargo").args(&args).status()?;
    ensure!(status.success(), "cargo {}: {status}", args.join(" "));
    choose_dist()
}
