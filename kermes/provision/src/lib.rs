//! The commands that manage the daemons of a host with the package: `kermes osd add`, `replace` and `remove`, and
//! `kermes cluster upgrade`.
//!
//! Each is one loop: observe the disks, systemd and the monitors; let a pure function (`decide.rs`) choose one step;
//! perform it. No progress is kept in memory, so a command that is run again continues wherever it was killed.
//! Start with `add/decide.rs`.

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

mod add;
pub mod host;
mod keys;
pub mod monitors;
mod pg;
mod retire;
pub mod steps;
pub mod systemd;
mod unused;
pub mod upgrade;

use clap::Subcommand;
use cli::connect::block_on;

#[derive(Debug, Subcommand)]
pub enum OsdCommand {
    Add(add::AddArgs),
    Replace(retire::ReplaceArgs),
    Remove(retire::RemoveArgs),
    ExportKeys(keys::ExportArgs),
    Unlock(keys::UnlockArgs),
}

impl OsdCommand {
    pub fn run(&self) -> anyhow::Result<()> {
        match self {
            Self::Add(args) => block_on(add::run(args)),
            Self::Replace(args) => block_on(retire::replace(args)),
            Self::Remove(args) => block_on(retire::remove(args)),
            Self::ExportKeys(args) => block_on(keys::export(args)),
            Self::Unlock(args) => keys::unlock(args),
        }
    }
}
