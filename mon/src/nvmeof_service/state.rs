//! The replicated state of NVMe-oF, and its keys in the store (docs/formats.md#nvme-of-gateways).

use super::history::History;
use crate::kv;
use nvmeof_config::beacon::{NamespaceId, Step};
use nvmeof_config::{Config, Host, Listener, Namespace, Secret};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::DecodeError;
use types::node::KvChange;

pub const SECTION: &str = "nvmeof";

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct State {
    /// Rises whenever [`State::config`] changes.
    pub epoch: u64,
    pub last_task: u64,
    /// The slot of each gateway that has ever reported and was not removed.
    pub slots: BTreeMap<String, u16>,
    /// By NQN.
    pub subsystems: BTreeMap<String, Subsystem>,
    /// One whose image is being released may outlive its subsystem.
    pub volumes: BTreeMap<NamespaceId, Volume>,
    /// Each belongs to the volume with the same key.
    pub tasks: BTreeMap<NamespaceId, Pending>,
    pub history: History,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subsystem {
    pub serial: String,
    pub namespaces_max: u32,
    /// The controller key for the hosts that have none of their own.
    pub key: Option<Secret>,
    pub allow_any_host: bool,
    pub hosts: BTreeMap<String, Host>,
    pub listeners: BTreeSet<Listener>,
}

/// A namespace that is served, or is being added or removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub namespace: Namespace,
    pub image_name: String,
    /// The features that the image loses while it is served.
    pub features: u64,
}

/// A task that no gateway has completed yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pending {
    pub id: u64,
    pub step: Step,
}

impl State {
    pub fn step(&self, id: &NamespaceId) -> Option<&Step> {
        self.tasks.get(id).map(|task| &task.step)
    }

    /// The volume, if hosts see it.
    pub fn served(&self, id: &NamespaceId) -> Option<&Volume> {
        self.volumes.get(id).filter(|_| {
            matches!(self.step(id), None | Some(Step::Grow { .. } | Step::Identify { .. }))
        })
    }

    pub fn all_served(&self) -> impl Iterator<Item = (&NamespaceId, &Volume)> {
        self.volumes.keys().filter_map(|id| Some((id, self.served(id)?)))
    }

    /// Gives a volume its next task, in place of the one it has.
    pub fn start(&mut self, id: &NamespaceId, step: Step) {
        self.last_task += 1;
        self.tasks.insert(id.clone(), Pending { id: self.last_task, step });
    }

    /// Hides a volume from hosts. It is forgotten once its image has its features again.
    pub fn release(&mut self, id: &NamespaceId) {
        match self.step(id) {
            Some(Step::Release { .. }) => {}
            Some(Step::Inspect { .. }) => self.forget(id),
            _ => {
                let uuid = self.served(id).map(|volume| volume.namespace.uuid);
                uuid.into_iter().for_each(|uuid| self.history.add_uuid(uuid));
                let epoch = self.epoch + u64::from(uuid.is_some());
                self.start(id, Step::Release { features: self.volumes[id].features, epoch });
            }
        }
    }

    pub fn forget(&mut self, id: &NamespaceId) {
        self.volumes.remove(id);
        self.tasks.remove(id);
    }

    /// Enters what is served into the history.
    pub fn record(&mut self) {
        let mut history = std::mem::take(&mut self.history);
        self.subsystems.iter().for_each(|(nqn, it)| history.add_serial(nqn, &it.serial));
        self.all_served().for_each(|(id, _)| history.add_id(id));
        history.extent.last_task = self.last_task;
        self.history = history;
    }

    /// Whether gateways would serve the same with both states.
    pub fn serves_as(&self, other: &Self) -> bool {
        self.subsystems == other.subsystems && self.all_served().eq(other.all_served())
    }

    /// What gateways serve.
    pub fn config(&self) -> Config {
        let mut config = Config { epoch: self.epoch, subsystems: BTreeMap::new() };
        for (nqn, stored) in &self.subsystems {
            let mut hosts = stored.hosts.clone();
            for host in hosts.values_mut().filter(|host| host.controller_key.is_none()) {
                host.controller_key.clone_from(&stored.key);
            }
            let subsystem = nvmeof_config::Subsystem {
                serial: stored.serial.clone(),
                allow_any_host: stored.allow_any_host,
                hosts,
                namespaces: BTreeMap::new(),
                listeners: stored.listeners.clone(),
            };
            config.subsystems.insert(nqn.clone(), subsystem);
        }
        for (id, volume) in self.all_served() {
            if let Some(subsystem) = config.subsystems.get_mut(&id.subsystem) {
                subsystem.namespaces.insert(id.number, volume.namespace.clone());
            }
        }
        config
    }

    /// Appends the changes of the store that turn this state into `new`.
    pub fn diff(&self, new: &Self, changes: &mut Vec<KvChange>) {
        for (name, old, new) in
            [("epoch", self.epoch, new.epoch), ("last-task", self.last_task, new.last_task)]
        {
            changes.extend((old != new).then(|| put(SECTION, name, &new)));
        }
        let of = |id: &NamespaceId| format!("{}/{}", id.number, id.subsystem);
        diff(SECTION, &self.slots, &new.slots, |name| format!("gateway/{name}"), changes);
        diff(SECTION, &self.subsystems, &new.subsystems, |nqn| format!("subsystem/{nqn}"), changes);
        diff(SECTION, &self.volumes, &new.volumes, |id| format!("namespace/{}", of(id)), changes);
        diff(SECTION, &self.tasks, &new.tasks, |id| format!("task/{}", of(id)), changes);
        self.history.diff(&new.history, changes);
    }

    /// Takes a committed change of the key `name` in [`SECTION`].
    pub fn apply(&mut self, name: &str, value: Option<&[u8]>) -> Result<(), DecodeError> {
        let id = |rest: &str| -> Result<NamespaceId, DecodeError> {
            let (number, subsystem) = rest.split_once('/').ok_or(MALFORMED)?;
            let number = number.parse().map_err(|_| MALFORMED)?;
            Ok(NamespaceId { subsystem: subsystem.into(), number })
        };
        match name.split_once('/').unwrap_or((name, "")) {
            ("epoch", _) => self.epoch = decode(value)?.unwrap_or(0),
            ("last-task", _) => self.last_task = decode(value)?.unwrap_or(0),
            ("gateway", name) => set(&mut self.slots, name.into(), decode(value)?),
            ("subsystem", nqn) => set(&mut self.subsystems, nqn.into(), decode(value)?),
            ("namespace", rest) => set(&mut self.volumes, id(rest)?, decode(value)?),
            ("task", rest) => set(&mut self.tasks, id(rest)?, decode(value)?),
            _ => return Err(MALFORMED),
        }
        Ok(())
    }
}

pub(super) const MALFORMED: DecodeError =
    DecodeError::Invalid { what: "record of NVMe-oF", value: 0 };

pub(super) fn put(section: &str, name: &str, value: &impl Serialize) -> KvChange {
    kv::put(section, name, serde_json::to_vec(value).expect("records have text as keys"))
}

pub(super) fn diff<K: Ord, V: PartialEq + Serialize>(
    section: &str,
    old: &BTreeMap<K, V>,
    new: &BTreeMap<K, V>,
    name: impl Fn(&K) -> String,
    changes: &mut Vec<KvChange>,
) {
    let removed = old.keys().filter(|key| !new.contains_key(key));
    changes.extend(removed.map(|key| kv::delete(section, &name(key))));
    let changed = new.iter().filter(|(key, value)| old.get(key) != Some(value));
    changes.extend(changed.map(|(key, value)| put(section, &name(key), value)));
}

pub(super) fn decode<V: DeserializeOwned>(value: Option<&[u8]>) -> Result<Option<V>, DecodeError> {
    value.map(serde_json::from_slice).transpose().map_err(|_| MALFORMED)
}

pub(super) fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
