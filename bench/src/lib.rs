//! `kermes bench`: `rados`, the whole path through a cluster; `store`, what one shard of a store does on
//! a device; `msgr`, what a message costs; `nvmeof`, any NVMe/TCP target. They share options, counting, output and comparison.
//!
//! [`rados_bench`] and [`rbd_bench`] imitate Ceph's commands. They return boxed futures, because an `async fn` is compiled
//! in the crate that awaits it, and that of the commands is optimised for size.

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

mod access;
mod age;
mod compare;
mod content;
mod files;
mod fio;
mod gate;
mod hosts;
mod html;
pub mod machine;
mod msgr;
mod nvmeof;
mod options;
mod plot;
mod rados;
pub mod rados_bench;
pub mod rbd_bench;
mod report;
mod rig;
mod runner;
mod store;
mod sweep;
mod tally;
mod transport;
pub mod usage;

use anyhow::{Context, anyhow};
use clap::{Args, Subcommand};
use std::io::{IsTerminal, Write};
use std::thread::JoinHandle;
use types::node::LogLevel;

/// Benchmark a cluster, an NVMe-oF target, or the object store or the messenger alone.
///
/// All benchmarks share the options for load (--bs, --depth, --rate), duration (--seconds, --warm-up) and
/// output (--json, --fio-json, --html, --hdr, --plot). --sweep repeats a benchmark over queue depths,
/// jobs, block sizes and cores. `kermes bench compare` compares two --json results.
#[derive(Debug, Args)]
pub struct BenchArgs {
    #[command(subcommand)]
    command: BenchCommand,
}

#[derive(Debug, Subcommand)]
enum BenchCommand {
    Rados(Box<rados::RadosArgs>),
    Store(Box<store::StoreArgs>),
    Msgr(msgr::MsgrArgs),
    Nvmeof(Box<nvmeof::NvmeofArgs>),
    Compare(compare::CompareArgs),
    Rig(Box<rig::RigArgs>),
}

pub fn run(args: &BenchArgs) -> anyhow::Result<i32> {
    match &args.command {
        BenchCommand::Rados(args) => runner::run(&args.sized()?).map(|()| 0),
        BenchCommand::Store(args) => runner::run(&**args).map(|()| 0),
        BenchCommand::Msgr(args) => msgr::run(args),
        BenchCommand::Nvmeof(args) => runner::run(&**args).map(|()| 0),
        BenchCommand::Compare(args) => compare::run(args),
        BenchCommand::Rig(args) => rig::run(args),
    }
}

/// A core of a bench; `None`: another core has failed, or a signal came.
type CoreThread<T> = JoinHandle<anyhow::Result<Option<T>>>;

/// Waits for all cores; what they counted together, or the first failure.
fn join_cores<T>(threads: Vec<CoreThread<T>>, add: impl Fn(&mut T, &T)) -> anyhow::Result<T> {
    let (mut all, mut failed): (Option<T>, _) = (None, None);
    for thread in threads {
        match thread.join().map_err(|_| anyhow!("a core has panicked"))? {
            Ok(None) => {}
            Ok(Some(one)) => match &mut all {
                None => all = Some(one),
                Some(all) => add(all, &one),
            },
            Err(e) => failed = failed.or(Some(e)),
        }
    }
    match failed {
        Some(e) => Err(e),
        None => all.context("no core has run"),
    }
}

/// Progress stays on one line of a terminal, and is nowhere else.
fn say(level: LogLevel, text: &str) {
    if level < LogLevel::Info {
        runtime::reportln!("{text}");
    } else if std::io::stderr().is_terminal() {
        runtime::report!("\r{text}\x1b[K");
        let _ = std::io::stderr().flush();
    }
}

fn clear_line() {
    if std::io::stderr().is_terminal() {
        runtime::report!("\r\x1b[K");
    }
}
