//! Daemons of a development cluster that are other programs than `kermes`, such as Debian's `ceph-mds`.
//!
//! Like monitors and OSDs, each has a directory `KIND.ID` in the cluster's directory. `dev up` starts one for each
//! such directory, `dev status` lists them, and `dev down` stops them before the OSDs.

use super::ready::command;
use crate::cmd::connect::Cluster;
use anyhow::Context;
use client::files;
use std::path::{Path, PathBuf};

/// A kind of daemon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Foreign {
    /// The first part of the daemons' names: `mds` of `mds.a`.
    pub kind: &'static str,
    pub program: &'static str,
    /// The Debian package that has the program.
    pub package: &'static str,
}

pub const MDS: Foreign = Foreign { kind: "mds", program: "ceph-mds", package: "ceph-mds" };
pub const VOLUMES: Foreign =
    Foreign { kind: "volumes", program: "/usr/bin/python3", package: "python3-cephfs" };
pub const RGW: Foreign = Foreign { kind: "rgw", program: "radosgw", package: "radosgw" };
pub const ALL: &[Foreign] = &[MDS, VOLUMES, RGW];

impl Foreign {
    /// The path of the program.
    ///
    /// # Errors
    /// If it is not installed, with the command that installs it.
    pub fn find(&self) -> anyhow::Result<PathBuf> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut candidates = std::env::split_paths(&path).map(|dir| dir.join(self.program));
        candidates.find(|path| path.is_file()).with_context(|| {
            let Self { program, package, .. } = self;
            format!("{program} is not installed; on Debian: apt install --no-install-recommends {package}")
        })
    }

    /// The names of the cluster's daemons of this kind, in order.
    pub fn names(&self, dir: &Path) -> anyhow::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(dir)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if name.split_once('.').is_some_and(|(kind, _)| kind == self.kind)
                && dir.join(&name).is_dir()
            {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }
}

/// Writes the key of `entity` to `path`. The key is created if needed, with `caps`: pairs of a service and its grants.
pub async fn write_keyring(
    cluster: &Cluster,
    entity: &str,
    caps: &[&str],
    path: &Path,
) -> anyhow::Result<()> {
    if path.exists() {
        return Ok(());
    }
    let request =
        serde_json::json!({"prefix": "auth get-or-create", "entity": entity, "caps": caps});
    let keyring = command(cluster, &request.to_string()).await?;
    Ok(files::write_private(path, std::str::from_utf8(&keyring)?)?)
}
