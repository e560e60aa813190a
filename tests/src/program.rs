//! Which build of `kermes` this process tests or measures.

use anyhow::ensure;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

static IS_DIST: AtomicBool = AtomicBool::new(false);

/// Returns the directory where Cargo puts what it builds.
pub fn target() -> PathBuf {
    let target =
        std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| "target".into(), PathBuf::from);
    std::path::absolute(target).expect("the current directory exists")
}

/// Returns the program: that of the test profile, unless `dist` was chosen.
pub fn kermes() -> PathBuf {
    target().join(if IS_DIST.load(Ordering::Relaxed) { "dist/kermes" } else { "debug/kermes" })
}

/// Chooses the program of the profile `dist`, as it was last built.
pub fn choose_dist() {
    IS_DIST.store(true, Ordering::Relaxed);
}

/// Builds the profile `dist`, which packages and published figures use, and chooses its program.
pub fn build_dist() -> anyhow::Result<()> {
    let args = ["build", "--profile", "dist", "--locked", "-p", "kermes"];
    let status = Command::new("cargo").args(args).status()?;
    ensure!(status.success(), "cargo {}: {status}", args.join(" "));
    choose_dist();
    Ok(())
}
