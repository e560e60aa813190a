//! The maps of CephFS as `ceph fs dump` prints them, in JSON and as text.

use super::compat::mask;
use super::{CompatSet, Daemon, FsId, FsMap, MdsMap, fs_flags};
use crate::dump::addrvec;
use crate::text;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt;

/// The features that a file system can require of its clients, by bit.
#[rustfmt::skip]
pub const CLIENT_FEATURES: [&str; 24] = [
    "reserved", "reserved", "reserved", "reserved", "reserved", "jewel", "kraken", "luminous", "mimic",
    "reply_encoding", "reclaim_client", "lazy_caps_wanted", "multi_reconnect", "deleg_ino", "metric_collect",
    "alternate_name", "notify_session_state", "op_getvxattr", "32bits_retry_fwd", "new_snaprealm_info",
    "has_owner_uidgid", "client_mds_auth_caps", "charmap", "blockdiff",
];

fn features_json(features: &BTreeMap<u64, String>) -> Value {
    features.iter().map(|(id, name)| (format!("feature_{id}"), name.as_str())).collect()
}

fn features_text(features: &BTreeMap<u64, String>) -> String {
    format!("{{{}}}", text::joined(features.iter().map(|(id, name)| format!("{id}={name}"))))
}

impl CompatSet {
    pub fn dump(&self) -> Value {
        let [compat, ro_compat, incompat] = self.parts().map(features_json);
        json!({"compat": compat, "ro_compat": ro_compat, "incompat": incompat})
    }
}

impl fmt::Display for CompatSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [compat, ro_compat, incompat] = self.parts().map(features_text);
        write!(f, "compat={compat},rocompat={ro_compat},incompat={incompat}")
    }
}

impl Daemon {
    pub fn dump(&self) -> Value {
        let mut out = json!({
            "gid": self.gid,
            "name": self.name,
            "rank": self.rank,
            "incarnation": self.incarnation.0,
            "state": self.state.name(),
            "state_seq": self.state_seq,
            "addr": text::legacy_of(&self.addrs),
            "addrs": addrvec(&self.addrs),
        });
        if let Some(since) = self.laggy_since {
            out["laggy_since"] = text::stamp(since).into();
        }
        out["join_fscid"] = self.join_fs.unwrap_or(-1).into();
        out["export_targets"] = json!(self.export_targets);
        out["features"] = self.features.into();
        out["flags"] = self.flags().into();
        out["compat"] = self.compat.dump();
        out
    }
}

impl fmt::Display for Daemon {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, rank, gid, state_seq, .. } = self;
        write!(f, "[mds.{name}{{{rank}:{gid}}} state {} seq {state_seq}", self.state.name())?;
        if let Some(since) = self.laggy_since {
            write!(f, " laggy since {}", text::stamp(since))?;
        }
        if !self.export_targets.is_empty() {
            write!(f, " export targets {}", text::joined(&self.export_targets))?;
        }
        if self.frozen {
            write!(f, " frozen")?;
        }
        if let Some(id) = self.join_fs {
            write!(f, " join_fscid={id}")?;
        }
        // Ceph keeps bit 0 set in memory, and prints it.
        let [c, r, i] = self.compat.parts().map(|features| mask(features) | 1);
        write!(f, " addr {} compat {{c=[{c:x}],r=[{r:x}],i=[{i:x}]}}]", text::addrs(&self.addrs))
    }
}

impl MdsMap {
    fn required_features(&self) -> BTreeMap<u64, String> {
        let named = (0..).zip(CLIENT_FEATURES);
        let required = named.filter(|(bit, _)| self.required_client_features >> bit & 1 != 0);
        required.map(|(bit, name)| (bit, name.to_owned())).collect()
    }

    /// The name and the state of each flag.
    pub fn flag_states(&self) -> [(&'static str, bool); 7] {
        let state = |name, flag| (name, self.has_flag(flag));
        [
            ("joinable", !self.has_flag(fs_flags::NOT_JOINABLE)),
            state("allow_snaps", fs_flags::ALLOW_SNAPS),
            state("allow_multimds_snaps", fs_flags::ALLOW_MULTIMDS_SNAPS),
            state("allow_standby_replay", fs_flags::ALLOW_STANDBY_REPLAY),
            state("refuse_client_session", fs_flags::REFUSE_CLIENT_SESSION),
            state("refuse_standby_for_another_fs", fs_flags::REFUSE_STANDBY_FOR_ANOTHER_FS),
            state("balance_automate", fs_flags::BALANCE_AUTOMATE),
        ]
    }

    /// The JSON of `ceph fs get`.
    pub fn dump(&self, id: FsId) -> Value {
        let holders = self.holders().into_iter();
        let up: Value = holders.map(|(rank, held)| (format!("mds_{rank}"), held.gid)).collect();
        let info = self.daemons.iter().map(|(gid, daemon)| (format!("gid_{gid}"), daemon.dump()));
        let quiesce = self.quiesce_members();
        let map = json!({
            "epoch": self.epoch.0,
            "flags": self.flags,
            "flags_state": self.flag_states().into_iter().collect::<Value>(),
            "ever_allowed_features": self.ever_allowed,
            "explicitly_allowed_features": self.explicitly_allowed,
            "created": text::stamp(self.created),
            "modified": text::stamp(self.modified),
            "tableserver": 0,
            "root": 0,
            "session_timeout": self.session_timeout_seconds,
            "session_autoclose": self.session_autoclose_seconds,
            "required_client_features": features_json(&self.required_features()),
            "max_file_size": self.max_file_size,
            "max_xattr_size": self.max_xattr_size,
            "last_failure": self.last_failure.0,
            "last_failure_osd_epoch": self.last_failure_osd_epoch.0,
            "compat": self.compat.dump(),
            "max_mds": self.max_mds,
            "in": self.ranks,
            "up": up,
            "failed": self.failed,
            "damaged": self.damaged,
            "stopped": self.stopped,
            "info": info.collect::<Map<_, _>>(),
            "data_pools": self.data_pools.iter().map(|pool| pool.0).collect::<Value>(),
            "metadata_pool": self.metadata_pool.0,
            "enabled": self.enabled,
            "fs_name": self.name,
            "balancer": self.balancer,
            "bal_rank_mask": self.bal_rank_mask,
            "standby_count_wanted": self.standby_count_wanted.max(0),
            "qdb_leader": quiesce.first().copied().unwrap_or(0),
            "qdb_cluster": quiesce,
        });
        json!({"mdsmap": map, "id": id})
    }

    /// The text of `ceph fs get`.
    pub fn print(&self, id: FsId) -> String {
        let holders = self.holders().into_iter();
        let up = text::joined(holders.map(|(rank, held)| format!("{rank}={}", held.gid)));
        let quiesce = self.quiesce_members();
        let leader = quiesce.first().copied().unwrap_or(0);
        let rows = [
            ("fs_name", self.name.clone()),
            ("epoch", self.epoch.to_string()),
            ("flags", format!("{:x}", self.flags)),
            ("created", text::stamp(self.created)),
            ("modified", text::stamp(self.modified)),
            ("tableserver", "0".to_owned()),
            ("root", "0".to_owned()),
            ("session_timeout", self.session_timeout_seconds.to_string()),
            ("session_autoclose", self.session_autoclose_seconds.to_string()),
            ("max_file_size", self.max_file_size.to_string()),
            ("max_xattr_size", self.max_xattr_size.to_string()),
            ("required_client_features", features_text(&self.required_features())),
            ("last_failure", self.last_failure.to_string()),
            ("last_failure_osd_epoch", self.last_failure_osd_epoch.to_string()),
            ("compat", self.compat.to_string()),
            ("max_mds", self.max_mds.to_string()),
            ("in", text::joined(&self.ranks)),
            ("up", format!("{{{up}}}")),
            ("failed", text::joined(&self.failed)),
            ("damaged", text::joined(&self.damaged)),
            ("stopped", text::joined(&self.stopped)),
            ("data_pools", text::list(&self.data_pools)),
            ("metadata_pool", self.metadata_pool.to_string()),
            ("inline_data", if self.inline_data { "enabled" } else { "disabled" }.to_owned()),
            ("balancer", self.balancer.clone()),
            ("bal_rank_mask", self.bal_rank_mask.clone()),
            ("standby_count_wanted", self.standby_count_wanted.max(0).to_string()),
            ("qdb_cluster", format!("leader: {leader} members: {}", text::joined(&quiesce))),
        ];
        let mut daemons: Vec<&Daemon> = self.daemons.values().collect();
        daemons.sort_by_key(|daemon| (daemon.rank, std::cmp::Reverse(daemon.incarnation)));
        let mut out = format!("Filesystem '{}' ({id})\n", self.name);
        out.extend(rows.map(|(name, value)| format!("{name}\t{value}\n")));
        out.extend(daemons.iter().map(|daemon| format!("{daemon}\n")));
        out
    }
}

impl FsMap {
    pub fn dump(&self) -> Value {
        let standby = |daemon: &Daemon| {
            let mut out = daemon.dump();
            out["epoch"] = self.standby_epochs.get(&daemon.gid).map_or(0, |epoch| epoch.0).into();
            out
        };
        json!({
            "epoch": self.epoch.0,
            "default_fscid": self.default_id.unwrap_or(-1),
            "compat": self.compat.dump(),
            "feature_flags": {
                "enable_multiple": self.enable_multiple,
                "ever_enabled_multiple": self.ever_enabled_multiple,
            },
            "standbys": self.standbys.values().map(standby).collect::<Value>(),
            "filesystems": self.file_systems.iter().map(|(id, fs)| fs.dump(*id)).collect::<Value>(),
        })
    }

    pub fn print(&self) -> String {
        let mut out = format!(
            "e{}\nenable_multiple, ever_enabled_multiple: {},{}\ndefault compat: {}\nlegacy client fscid: {}\n \n",
            self.epoch,
            u8::from(self.enable_multiple),
            u8::from(self.ever_enabled_multiple),
            self.compat,
            self.default_id.unwrap_or(-1),
        );
        if self.file_systems.is_empty() {
            out += "No filesystems configured\n";
        }
        out.extend(self.file_systems.iter().map(|(id, fs)| fs.print(*id) + " \n \n"));
        if !self.standbys.is_empty() {
            out += "Standby daemons:\n \n";
        }
        out.extend(self.standbys.values().map(|daemon| format!("{daemon}\n")));
        out
    }
}
