//! What a step needs of the machine. A step whose needs are not met does not run, and never counts as passed.

use super::ceph::{Parts, Release};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

#[derive(Debug, Clone, Copy)]
pub enum Need {
    /// Programs, separated by spaces, on `PATH` or among those that `--install-deps` has unpacked.
    Programs(&'static str),
    /// A module of Debian's Python, which has Ceph's bindings.
    Python(&'static str),
    /// A file of a Debian package.
    Installed(&'static str),
    /// Another release of Ceph than the installed one. Its programs also need [`Self::Root`].
    Unpacked(Release, Parts),
    /// The kernel that `tests/vm/run` boots, unless `KERMES_VM` names another program.
    VirtualMachine,
    /// An `llvm-profdata` of rustc's LLVM version.
    Profdata,
    /// Root, for loop devices, mounts and network namespaces.
    Root,
}

impl Need {
    pub fn is_met(self) -> bool {
        match self {
            Self::Programs(names) => names.split(' ').all(|name| find(name).is_some()),
            Self::Python(module) => succeeds("/usr/bin/python3", &format!("import {module}")),
            Self::Installed(path) => Path::new(path).exists(),
            Self::Unpacked(release, parts) => release.has(parts),
            Self::VirtualMachine => {
                let is_other = |program: String| !program.ends_with("tests/vm/run");
                std::env::var("KERMES_VM").is_ok_and(is_other)
                    || kernel().join("initramfs").exists()
            }
            Self::Profdata => {
                let of_rustup = "test -x \"$(rustc --print target-libdir)/../bin/llvm-profdata\"";
                let of_debian = || find(&format!("llvm-profdata-{}", llvm_version())).is_some();
                std::env::var_os("LLVM_PROFDATA").is_some()
                    || succeeds("sh", of_rustup)
                    || of_debian()
            }
            Self::Root => succeeds("sh", "test $(id -u) = 0"),
        }
    }

    /// Whether `--install-deps` always provides it.
    pub fn is_installable(self) -> bool {
        !matches!(self, Self::Profdata | Self::Root)
    }
}

/// Says what is missing when the need is not met.
impl std::fmt::Display for Need {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Programs(names) => {
                let missing: Vec<&str> = names.split(' ').filter(|n| find(n).is_none()).collect();
                write!(f, "not installed: {}", missing.join(", "))
            }
            Self::Python(module) => write!(f, "/usr/bin/python3 has no module {module}"),
            Self::Installed(path) => write!(f, "{path} does not exist"),
            Self::Unpacked(release, parts) => {
                let (number, directory) = (release.number, release.directory());
                write!(
                    f,
                    "the {} of Ceph {number} are not in {}",
                    parts.name(),
                    directory.display()
                )
            }
            Self::VirtualMachine => write!(f, "no guest kernel; --install-deps unpacks one"),
            Self::Profdata => {
                write!(f, "no llvm-profdata; `rustup component add llvm-tools` has one")
            }
            Self::Root => write!(f, "it needs root"),
        }
    }
}

/// Returns the directory of the programs that `--install-deps` unpacks instead of installing them.
pub fn tools() -> PathBuf {
    crate::cargo::target().join("tools")
}

/// Returns the directory of the kernel of virtual machines.
pub fn kernel() -> PathBuf {
    tools().join("kernel")
}

/// Returns the major version of rustc's LLVM, or an empty string if rustc does not report it.
pub fn llvm_version() -> String {
    let output = Command::new("rustc").arg("-vV").output().map(|o| o.stdout).unwrap_or_default();
    let text = String::from_utf8_lossy(&output);
    let version = text.lines().find_map(|line| line.strip_prefix("LLVM version: "));
    version.and_then(|version| version.split('.').next()).unwrap_or_default().to_owned()
}

/// Returns the path of a program.
pub fn find(name: &str) -> Option<PathBuf> {
    let unpacked = ["python/bin", "conda/bin", "bin", "usr/bin"].map(|bin| tools().join(bin));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = unpacked.into_iter().chain(std::env::split_paths(&path));
    directories.map(|directory| directory.join(name)).find(|path| path.is_file())
}

fn succeeds(interpreter: &str, script: &str) -> bool {
    let status = Command::new(interpreter).args(["-c", script]).stderr(Stdio::null()).status();
    status.is_ok_and(|status| status.success())
}
