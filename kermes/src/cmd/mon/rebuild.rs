//! `kermes mon rebuild`.

use super::{new_key, store_path};
use crate::daemon;
use anyhow::{Context, ensure};
use clap::Args;
use messenger::auth::keyring::Keyring;
use mon::rebuild::{Rebuild, rebuild};
use std::net::SocketAddr;
use std::path::PathBuf;
use types::{EntityAddrVec, OsdId};

#[derive(Debug, Args)]
pub struct RebuildArgs {
    /// Directory for the store; created if it does not exist.
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Name of the monitor: a of mon.a.
    #[arg(long, value_name = "NAME", default_value = "a")]
    pub name: String,
    /// Address at which it will listen, as clients reach it: one that `mon host` names.
    #[arg(long, value_name = "ADDR:PORT", default_value = "127.0.0.1:3300")]
    pub listen: SocketAddr,
    /// Keyring with the key of client.admin; also those of the OSDs, and of clients.
    #[arg(long, value_name = "FILE", required = true, num_args = 1..)]
    pub keyring: Vec<PathBuf>,
    /// Devices or files of all OSDs that are available.
    #[arg(long, value_name = "PATH", required = true, num_args = 1..)]
    pub device: Vec<PathBuf>,
}

fn names(osds: &[OsdId]) -> String {
    osds.iter().map(|osd| format!("osd.{osd}")).collect::<Vec<_>>().join(", ")
}

pub fn run(args: &RebuildArgs) -> anyhow::Result<()> {
    let path = store_path(&args.data);
    ensure!(!path.exists(), "{} already exists", path.display());
    let mut keyring = Keyring::default();
    for path in &args.keyring {
        let text = std::fs::read_to_string(path).with_context(|| path.display().to_string())?;
        let one = Keyring::parse(&text).with_context(|| path.display().to_string())?;
        keyring.entries.extend(one.entries);
    }
    let found = args.device.iter().map(|path| storetool::found(path)).collect::<Result<_, _>>()?;
    let rebuilt = rebuild(Rebuild {
        now: daemon::wall_now(),
        name: args.name.clone(),
        addrs: EntityAddrVec::of_monitor(args.listen),
        found,
        keyring,
        new_key: new_key()?,
    })?;
    super::store::write(&args.data, &rebuilt.changes)?;
    println!(
        "cluster {}: the map of epoch {} is epoch {} now",
        rebuilt.cluster, rebuilt.found, rebuilt.epoch
    );
    if !rebuilt.without_key.is_empty() {
        println!("no keyring has the keys of {}", names(&rebuilt.without_key));
    }
    if !rebuilt.unseen.is_empty() {
        println!(
            "not looked at: {}; PGs wait for them, or for `ceph osd purge`",
            names(&rebuilt.unseen)
        );
    }
    println!("start it with `kermes mon --name {} --data {}`", args.name, args.data.display());
    Ok(())
}
