//! `kermes-volumes` in a development cluster. It serves `ceph fs subvolume`, and needs Python's libcephfs bindings.

use super::Started;
use super::foreign::{VOLUMES, write_keyring};
use super::process;
use crate::cmd::connect::Cluster;
use std::path::Path;
use std::process::{Command, Stdio};

const NAME: &str = "volumes.a";
const ENTITY: &str = "client.volumes";
#[rustfmt::skip]
const CAPS: [&str; 8] = ["mon", "profile mgr", "mgr", "allow r", "osd", "allow rw tag cephfs *=*", "mds", "allow *"];

macro_rules! sources {
    ($($name:literal),*) => {
        [$(($name, include_str!(concat!("../../../../gateways/volumes/", $name)))),*]
    };
}
/// The program is written into the cluster's directory at each start, so that it matches the monitors.
const SOURCES: [(&str, &str); 5] =
    sources!("__main__.py", "access.py", "background.py", "commands.py", "layout.py");

/// Whether a cluster has the program and it is not running.
pub fn is_stopped(dir: &Path) -> bool {
    dir.join(NAME).exists() && process::running(dir, NAME).is_none()
}

/// Adds the program to a cluster that does not have it, or prints why it cannot run here.
pub fn create(dir: &Path) -> anyhow::Result<()> {
    if dir.join(NAME).exists() {
        return Ok(());
    }
    let import =
        Command::new(VOLUMES.program).args(["-c", "import cephfs"]).stderr(Stdio::null()).status();
    match import.is_ok_and(|status| status.success()) {
        true => std::fs::create_dir(dir.join(NAME))?,
        false => println!(
            "`ceph fs subvolume` will not work without Debian's package {}",
            VOLUMES.package
        ),
    }
    Ok(())
}

pub async fn start(cluster: &Cluster, dir: &Path, started: Option<&Started>) -> anyhow::Result<()> {
    let own_dir = dir.join(NAME);
    for (name, text) in SOURCES {
        std::fs::write(own_dir.join(name), text)?;
    }
    write_keyring(cluster, ENTITY, &CAPS, &own_dir.join("keyring")).await?;
    let mut server = Command::new(VOLUMES.find()?);
    server.arg(&own_dir).args(["--name", ENTITY, "--keyring"]).arg(own_dir.join("keyring"));
    Started::add_to(started, || process::spawn(dir, NAME, server)).map(drop)
}
