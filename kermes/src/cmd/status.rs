//! `kermes status`.

use super::connect::{ConnectArgs, Format, FormatArgs, ask_monitor, block_on};
use anyhow::{Result, bail};
use clap::Args;
use std::process::ExitCode;

/// Health, daemons, capacity and placement groups of a cluster
///
/// Works with any cluster that speaks Ceph's protocol. The exit code is 0 if the cluster replied,
/// whatever its health, and 1 if it did not.
#[derive(Debug, Args)]
pub struct StatusArgs {
    #[command(flatten)]
    pub connect: ConnectArgs,
    #[command(flatten)]
    pub format: FormatArgs,
}

pub fn run(args: StatusArgs) -> Result<ExitCode> {
    block_on(async {
        let cluster = args.connect.connect().await?;
        let format = match args.format.format {
            Format::Plain => "plain",
            Format::Json => "json-pretty",
        };
        let cmd = serde_json::json!({ "prefix": "status", "format": format }).to_string();
        let (result, status, output) = ask_monitor(&cluster, cmd).await?;
        if result != 0 {
            bail!("status: {status} (errno {})", -result);
        }
        println!("{}", String::from_utf8_lossy(&output).trim_end());
        Ok(ExitCode::SUCCESS)
    })
}
