//! What a step needs of the machine. A step whose needs are not met does not run, and never counts as passed.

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
    /// The kernel that `tests/vm/run` boots, unless `KERMES_VM` names another program.
    VirtualMachine,
    /// Root, for loop devices, mounts and network namespaces.
    Root,
}

impl Need {
    pub fn is_met(self) -> bool {
        match self {
            Self::Programs(names) => names.split(' ').all(|name| find(name).is_some()),
            Self::Python(module) => succeeds("/usr/bin/python3", &format!("import {module}")),
            Self::Installed(path) => Path::new(path).exists(),
            Self::VirtualMachine => {
                let is_other = |program: String| !program.ends_with("tests/vm/run");
                std::env::var("KERMES_VM").is_ok_and(is_other)
                    || kernel().join("initramfs").exists()
            }
            Self::Root => succeeds("sh", "test $(id -u) = 0"),
        }
    }

    /// Whether `--install-deps` provides it.
    pub fn is_installable(self) -> bool {
        !matches!(self, Self::Root)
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
            Self::VirtualMachine => write!(f, "no guest kernel; --install-deps unpacks one"),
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
