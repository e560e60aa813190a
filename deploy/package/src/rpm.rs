//! The RPM, for Enterprise Linux 9 and newer. `deploy/rpm/kermes.spec` has its scripts and dependencies.

use crate::{LIBRARY, SETTINGS, output, put, run, stage};
use anyhow::{Context, ensure};
use harness::program::target;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The minor version of Enterprise Linux 9's glibc.
const GLIBC_MINOR_MAX: u32 = 34;

/// Packages the binary that is built, and says where the package is.
pub fn make_rpm(version: &str) -> anyhow::Result<PathBuf> {
    let directory = target().join("package");
    let (root, work) = (stage(&directory)?, directory.join("rpmbuild"));
    check_glibc(&root.join("usr/bin/kermes"))?;
    check_glibc(&root.join("usr/lib/kermes").join(LIBRARY))?;
    let files =
        output(Command::new("find").arg(&root).args(["!", "-type", "d", "-printf", "/%P\\n"]))?;
    let entry = |path: &str| match path == SETTINGS {
        true => format!("%config(noreplace) {path}\n"),
        false => format!("{path}\n"),
    };
    put(&work.join("files"), files.lines().map(entry).collect::<String>().as_bytes(), 0o644)?;
    // RPM separates the release with a hyphen, and sorts a tilde as Debian does.
    let version = version.replace('-', "~");
    let name = format!("kermes-{version}-1.{}.rpm", std::env::consts::ARCH);
    let mut rpmbuild = Command::new("rpmbuild");
    for (key, value) in [
        ("release_version", version),
        ("staged", root.display().to_string()),
        ("file_list", work.join("files").display().to_string()),
        ("_topdir", work.display().to_string()),
        ("_dbpath", work.join("db").display().to_string()),
        ("_rpmdir", directory.display().to_string()),
        ("_rpmfilename", name.clone()),
        ("_buildhost", "localhost".into()),
    ] {
        rpmbuild.arg("--define").arg(format!("{key} {value}"));
    }
    run(rpmbuild.args(["-bb", "deploy/rpm/kermes.spec"]))?;
    [root, work].iter().try_for_each(std::fs::remove_dir_all)?;
    Ok(directory.join(name))
}

/// A program needs the symbol versions of the glibc that it was linked with.
fn check_glibc(file: &Path) -> anyhow::Result<()> {
    let headers = output(Command::new("objdump").arg("-p").arg(file))?;
    let minor = newest_glibc(&headers).context("objdump names no version of glibc")?;
    ensure!(
        minor <= GLIBC_MINOR_MAX,
        "{} needs glibc 2.{minor}, and Enterprise Linux 9 has 2.{GLIBC_MINOR_MAX}; build there or on Debian 12",
        file.display()
    );
    Ok(())
}

fn newest_glibc(headers: &str) -> Option<u32> {
    let minor = |word: &str| word.strip_prefix("GLIBC_2.")?.split('.').next()?.parse().ok();
    headers.split_whitespace().filter_map(minor).max()
}

#[cfg(test)]
mod tests {
    #[test]
    fn versions_of_glibc_are_compared_as_numbers() {
        let headers = "0x09691a75 0x00 03 GLIBC_2.2.5\n0x069691b9 0x02 04 GLIBC_2.39\n05 GLIBC_2.4\nGCC_4.2.0";
        assert_eq!(super::newest_glibc(headers), Some(39));
    }
}
