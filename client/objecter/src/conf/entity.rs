//! For whom a configuration is read: facts that metavariables stand for, and defaults that differ.

use messenger::auth::AuthName;
use types::{EntityKind, options};

/// The daemon or client for which a configuration is read. It selects the sections, and supplies
/// the metavariables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entity {
    /// Its type and ID, such as `client.admin`: `$name`, `$type` and `$id`.
    pub name: AuthName,
    /// The host name up to the first dot: `$host`.
    pub host: String,
    /// The process ID: `$pid`.
    pub pid: u32,
    /// The home directory: `$home`, and `~` in the path of a keyring.
    pub home: String,
}

impl Entity {
    /// The entity `client.ID`, with no host name, process ID or home directory.
    pub fn client(id: &str) -> Self {
        let name = AuthName::new(EntityKind::Client, id);
        Self { name, host: String::new(), pid: 0, home: String::new() }
    }

    /// What `$cluster`, `$type`, `$id`, `$num`, `$name`, `$host`, `$pid` and `$home` stand for.
    pub(super) fn fact(&self, name: &str, cluster: &str) -> Option<String> {
        Some(match name {
            "cluster" => cluster.to_owned(),
            "type" => self.name.kind.name().to_owned(),
            "id" | "num" => self.name.id.clone(),
            "name" => self.name.to_string(),
            "host" => self.host.clone(),
            "pid" => self.pid.to_string(),
            "home" => self.home.clone(),
            _ => return None,
        })
    }

    /// The value of an option that is not given. Daemons of Ceph have their keys beside their data.
    pub(super) fn default(&self, option: &str) -> &'static str {
        match (option, self.name.kind) {
            ("keyring", EntityKind::Osd) => "$osd_data/keyring,/etc/ceph/$cluster.$name.keyring",
            ("keyring", EntityKind::Mon) => "$mon_data/keyring,/etc/ceph/$cluster.$name.keyring",
            _ => options::find(option).map_or("", |option| option.default),
        }
    }
}
