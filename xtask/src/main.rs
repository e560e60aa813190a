//! Developer commands: `cargo xtask test`, `cargo xtask tidy` and others.
//!
//! This program links no crate of the product, so it starts within seconds of a fresh clone. Commands that run
//! clusters are in programs of their own (tests/, xtask/compare/, deploy/package/), which this one builds and starts.

mod cargo;
mod changes;
mod codegen;
mod cycles;
mod layers;
mod lengths;
mod links;
mod mutants;
mod spread;
mod suite;
mod tidy;
mod wording;

use clap::{Args, Parser};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

/// Developer commands of Kermes.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Xtask {
    /// Run the tests: style, unit tests, simulation, and real Ceph programs against clusters.
    ///
    /// Steps run side by side, and each writes its output to target/test-logs/STEP.log. Without
    /// --install-deps, a step that needs a missing program is reported as skipped.
    Test(suite::TestArgs),
    /// Run test scripts, each against a new cluster.
    Scripts(Forwarded),
    /// Measure Kermes beside others: the whole path beside Ceph, the store beside fio.
    Compare(Forwarded),
    /// Break safety rules one at a time, and check that a test fails for each.
    Mutants(mutants::MutantsArgs),
    /// Kill, stop and cut off daemons for hours under load, and verify every reply.
    Chaos(Forwarded),
    /// Test the store on block devices. Their contents are lost.
    Block(Forwarded),
    /// Test connections and a cluster over this machine's RDMA device.
    Rdma(Forwarded),
    /// Test soft RoCE between two virtual machines, over a network that loses packets.
    RdmaTwoVms(Forwarded),
    /// Build a Debian package or an RPM with the profile `dist`, and print its path.
    Package(Forwarded),
    /// Check dependency direction, lengths, leftovers, links and wording.
    Tidy,
    /// Generate the FlatBuffers code of our own messages from messenger/schema.
    Codegen,
}

/// The arguments of a command that another program parses and explains.
#[derive(Debug, Args)]
#[command(disable_help_flag = true)]
struct Forwarded {
    #[arg(allow_hyphen_values = true, trailing_var_arg = true)]
    arguments: Vec<OsString>,
}

fn main() -> ExitCode {
    let result = match Xtask::parse() {
        Xtask::Test(args) => suite::test(&args),
        Xtask::Mutants(args) => mutants::mutants(&args),
        Xtask::Tidy => tidy::tidy(),
        Xtask::Codegen => codegen::codegen(),
        Xtask::Compare(args) => run("kermes-compare", &args),
        Xtask::Package(args) => run("kermes-package", &args),
        Xtask::Scripts(_)
        | Xtask::Chaos(_)
        | Xtask::Block(_)
        | Xtask::Rdma(_)
        | Xtask::RdmaTwoVms(_) => forward(),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("cargo xtask: {e:#}");
            ExitCode::FAILURE
        }
    }
}

/// Replaces this process with the program of a crate. It returns only with an error.
fn run(package: &str, args: &Forwarded) -> anyhow::Result<()> {
    let mut cargo = Command::new("cargo");
    cargo.args(["run", "--package", package, "--"]).args(&args.arguments);
    Err(cargo::hide_own_package(&mut cargo).exec().into())
}

/// Builds `scenarios` and replaces this process with it. It returns only with an error.
fn forward() -> anyhow::Result<()> {
    let status =
        cargo::hide_own_package(Command::new("cargo").args(cargo::BUILD_PROGRAMS)).status()?;
    anyhow::ensure!(status.success(), "the build failed: {status}");
    let mut scenarios = Command::new(cargo::program("scenarios"));
    suite::export_releases(&mut scenarios);
    Err(cargo::hide_own_package(&mut scenarios).args(std::env::args_os().skip(1)).exec().into())
}
