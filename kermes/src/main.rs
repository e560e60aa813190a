//! The one binary: monitors, OSDs, clusters for development, and client commands.

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]
// Doc comments here are texts of --help, in which brackets mark what is optional.
#![allow(rustdoc::broken_intra_doc_links)]

mod admin;
mod asker;
mod cmd;
mod crush_hook;
mod daemon;
mod host;
mod http;
#[cfg(test)]
mod manual_tests;
mod notify;
mod private;

use clap::{CommandFactory, Parser, Subcommand};
use cli::{out, progress};
use std::process::ExitCode;

/// The release, and the commit that it was built from.
const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("KERMES_COMMIT"), ")");

/// A RADOS cluster that unmodified Ceph clients use.
///
/// Try it: `kermes demo`. A cluster to work with: `kermes dev up --dir d`, then
/// `export CEPH_CONF=d/ceph.conf` and use Debian's `ceph` and `rados`, or `kermes rados`.
#[derive(Debug, Parser)]
#[command(version = VERSION, propagate_version = true, max_term_width = 100)]
struct Kermes {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Cluster(cmd::cluster::ClusterArgs),
    Mon(cmd::mon::MonArgs),
    Osd(cmd::osd::OsdArgs),
    Nvmeof(cmd::nvmeof::NvmeofArgs),
    Dev(cmd::dev::DevArgs),
    Demo(cmd::demo::DemoArgs),
    Rados(cmd::rados::RadosArgs),
    Rbd(cmd::rbd::RbdArgs),
    Run(cmd::run::RunArgs),
    Status(cmd::status::StatusArgs),
    Bench(bench::BenchArgs),
    Store(storetool::StoreArgs),
    Daemon(cmd::daemon::DaemonArgs),
    HelpFiles(cmd::help_files::HelpFilesArgs),
}

fn main() -> ExitCode {
    out::end_quietly_when_closed();
    let command = Kermes::parse().command;
    // Another program keeps the limits that its user has set.
    if !matches!(command, Command::Run(_)) {
        runtime::limits::raise();
    }
    let result = match command {
        Command::Cluster(args) => cmd::cluster::run(&args).map(exit_code),
        Command::Mon(args) => cmd::mon::run(&args).map(exit_code),
        Command::Osd(args) => cmd::osd::run(&args).map(exit_code),
        Command::Nvmeof(args) => cmd::nvmeof::run(&args).map(exit_code),
        Command::Dev(args) => cmd::dev::run(&args).map(exit_code),
        Command::Demo(args) => cmd::demo::run(&args).map(exit_code),
        Command::Rados(args) => cmd::rados::run(args),
        Command::Rbd(args) => cmd::rbd::run(args),
        Command::Run(args) => cmd::run::run(&args).map(exit_code),
        Command::Status(args) => cmd::status::run(args),
        Command::Bench(args) => bench::run(&args).map(exit_code),
        Command::Store(args) => storetool::run(&args).map(exit_code),
        Command::Daemon(args) => cmd::daemon::run(&args).map(exit_code),
        Command::HelpFiles(args) => cmd::help_files::run(&args, Kermes::command()).map(exit_code),
    };
    match result {
        Ok(code) => code,
        Err(e) => {
            runtime::reportln!("kermes: {}", types::text::escape_lines(&format!("{e:#}")));
            ExitCode::FAILURE
        }
    }
}

fn exit_code(code: i32) -> ExitCode {
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}
