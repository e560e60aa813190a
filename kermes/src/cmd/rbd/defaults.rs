//! Where the settings of librbd come from: ceph.conf overrides the monitors' configuration database.

use crate::cmd::connect::{Cluster, ConnectArgs};
use anyhow::Result;
use rbd::settings::Settings;

/// The settings of this client, without those of any pool.
pub async fn read(connect: &ConnectArgs, cluster: &Cluster) -> Result<Settings> {
    let mut settings = cluster.central_options().await?;
    let mut local = Cluster::builder().environment(connect.environment);
    if let Some(conf) = &connect.conf {
        local = local.conf(conf);
    }
    if let Some(name) = &connect.cluster {
        local = local.cluster_name(name);
    }
    if let Some(name) =
        connect.id.as_ref().map(|id| format!("client.{id}")).or(connect.name.clone())
    {
        local = local.name(name);
    }
    settings.extend(local.local_options()?);
    Ok(Settings::new(settings))
}
