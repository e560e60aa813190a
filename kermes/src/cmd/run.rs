//! `kermes run`: starts a program with our client in place of librbd.

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

const LIBRARY: &str = "libkermes_rbd.so";

/// Run a program that uses librbd, such as fio or QEMU, on Kermes's own faster client
///
/// Examples:
///   kermes run -- fio --name=test --ioengine=rbd --pool=rbd --rbdname=disk --rw=randread --iodepth=32
///   kermes run -- qemu-img convert -O raw debian.qcow2 rbd:rbd/disk
///   kermes run -- qemu-system-x86_64 -drive file=rbd:rbd/disk,format=raw ...
///
/// This puts libkermes_rbd.so into LD_PRELOAD, and replaces itself with the program. The library has the
/// C interfaces of librbd and librados, reads the same ceph.conf and keyring, and also works with a Ceph
/// cluster. A program or child that imports functions which the library does not have, such as `ceph`,
/// `rbd` or libvirtd, runs on Ceph's library, and one line on standard error says so. `kermes run -- python3`
/// runs Python's bindings on Kermes's library, where the other functions fail with EOPNOTSUPP.
///
/// The exit code is the program's; 127 if it is not found, and 126 if it cannot be run.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct RunArgs {
    /// Print the library's path, for LD_PRELOAD in a service's unit
    #[arg(long, conflicts_with = "command")]
    pub print_library: bool,
    /// Never run on Ceph's library; functions that Kermes's library does not have fail with EOPNOTSUPP
    #[arg(long, conflicts_with = "print_library")]
    pub no_fallback: bool,
    /// The program and its arguments
    #[arg(value_name = "PROGRAM", trailing_var_arg = true)]
    #[arg(required_unless_present = "print_library")]
    pub command: Vec<OsString>,
}

pub fn run(args: &RunArgs) -> Result<i32> {
    let library =
        find_library(&std::env::current_exe().context("cannot find this program's path")?)?;
    let Some((program, arguments)) = args.command.split_first() else {
        println!("{}", library.display());
        return Ok(0);
    };
    // The dynamic linker would split the path, and run the program on Ceph's library after all.
    ensure!(
        !library.as_os_str().as_bytes().iter().any(|byte| b" :".contains(byte)),
        "LD_PRELOAD cannot name {}, because the path has a space or a colon",
        library.display()
    );
    let mut preload = library.into_os_string();
    if let Some(others) = std::env::var_os("LD_PRELOAD").filter(|others| !others.is_empty()) {
        preload.extend([":".into(), others]);
    }
    let mut command = Command::new(program);
    command.args(arguments).env("LD_PRELOAD", preload);
    if args.no_fallback {
        command.env("KERMES_RBD_NO_FALLBACK", "1");
    }
    if Path::new(program).file_name().is_some_and(|name| name.as_bytes().starts_with(b"python")) {
        // Python's bindings import all functions, so the library would never serve them by itself.
        command.env("KERMES_RBD_PYTHON_PID", std::process::id().to_string());
    }
    let error = command.exec();
    runtime::reportln!("kermes: {}: {error}", program.display());
    Ok(if error.kind() == ErrorKind::NotFound { 127 } else { 126 })
}

/// Cargo builds the library beside the program; the package has `bin/kermes` and `lib/kermes/libkermes_rbd.so`.
fn find_library(program: &Path) -> Result<PathBuf> {
    let directory = program.parent().unwrap_or(program);
    let prefix = directory.parent().unwrap_or(directory);
    let places = [directory.join(LIBRARY), prefix.join("lib/kermes").join(LIBRARY)];
    match places.iter().find(|place| place.is_file()) {
        Some(library) => Ok(library.clone()),
        None => bail!(
            "there is no {} or {}; in the source tree, `cargo build --release -p kermes-librbd` builds it",
            places[0].display(),
            places[1].display()
        ),
    }
}
