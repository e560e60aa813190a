//! Which build of `kermes` this process tests or measures.

use anyhow::ensure;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

static CHOSEN: OnceLock<PathBuf> = OnceLock::new();

/// Returns the directory where Cargo puts what it builds.
pub fn target() -> PathBuf {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from);
    std::path::absolute(target).expect("the current directory exists")
}

/// Returns the program: that of the test profile, unless another was chosen.
pub fn kermes() -> PathBuf {
    CHOSEN.get().cloned().unwrap_or_else(|| target().join("debug/kermes"))
}

/// Chooses a program that has been built already. The first choice of a process holds.
pub fn choose(program: &Path) -> anyhow::Result<()> {
    ensure!(program.is_file(), "{} is not a file", program.display());
    let program = std::path::absolute(program)?;
    CHOSEN.get_or_init(|| program);
    Ok(())
}

/// Chooses the program of the profile `dist`, as it was last built.
pub fn choose_dist() {
    CHOSEN.get_or_init(|| target().join("dist/kermes"));
}

/// Builds the profile `dist`, which packages and published figures use, and chooses its program.
pub fn build_dist() -> anyhow::Result<()> {
    let args = ["build", "--profile", "dist", "--locked", "-p", "kermes"];
    let status = Command::new("cargo").args(args).status()?;
    ensure!(status.success(), "cargo {}: {status}", args.join(" "));
    choose_dist();
    Ok(())
}
