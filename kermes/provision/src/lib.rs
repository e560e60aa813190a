//! The commands that manage the daemons of a host with the package: `kermes osd add`, `replace`, `remove` and `list`, and
//! `kermes cluster upgrade`.
//!
//! Each is one loop: observe the disks, systemd and the monitors; let a pure function (`decide.rs`) choose one step;
//! perform it. No progress is kept in memory, so a command that is run again continues wherever it was killed.
//! Start with `add/decide.rs`.

#![deny(clippy::print_stderr, reason = "it panics on a full disk; use `runtime::reportln!`")]

mod add;
pub mod host;
mod keys;
mod list;
pub mod monitors;
mod owner;
mod pg;
mod retire;
#[cfg(test)]
mod sequences;
mod settings;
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
    List(list::ListArgs),
    ExportKeys(keys::ExportArgs),
    ImportKeys(keys::ImportArgs),
    Unlock(keys::UnlockArgs),
}

impl OsdCommand {
    pub fn run(&self) -> anyhow::Result<()> {
        match self {
            Self::Add(args) => block_on(add::run(args)),
            Self::Replace(args) => block_on(retire::replace(args)),
            Self::Remove(args) => block_on(retire::remove(args)),
            Self::ExportKeys(args) => block_on(keys::export(args)),
            Self::ImportKeys(args) => block_on(keys::import(args)),
            Self::List(args) => block_on(list::run(args)),
            Self::Unlock(args) => keys::unlock(args),
        }
    }
}

fn parse_osd(text: &str) -> Result<u32, &'static str> {
    let id = text.strip_prefix("osd.").unwrap_or(text).parse().ok();
    id.filter(|id| i32::try_from(*id).is_ok()).ok_or("must be an OSD such as 2 or osd.2")
}
