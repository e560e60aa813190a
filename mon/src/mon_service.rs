//! The MonMap, who is in the quorum, and who is connected.

use crate::clocks::Clocks;
use crate::disk_room::Rooms;
use crate::kv::{self, KvMap};
use crate::members::Members;
use bytes::Bytes;
use maps::{KermesRelease, MonMap};
use messenger::messages::quorum::DiskRoom;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{Decode, Encode, Result as DecodeResult};
use types::node::KvChange;
use types::{DecodeError, EntityAddrVec, EntityKind, UTime};

/// What a daemon reports about its host and its release. It travels as the middle segment of
/// `OsdBoot` and `Standing`.
pub type HostMetadata = BTreeMap<String, String>;

const HOSTS: &str = "monmeta";

/// Names of the bits of the MonMap's features.
const FEATURES: [&str; 8] = [
    "kraken",
    "luminous",
    "mimic",
    "osdmap-prune",
    "nautilus",
    "octopus",
    "pacific",
    "elector-pinging",
];

/// Who leads, and whom the leader hears. Every monitor knows it from the log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[versioned(1, 1, "term of the quorum")]
pub struct Term {
    /// Grows with each change of the leader, from 1.
    pub number: u32,
    pub leader: String,
    /// In order of rank.
    pub quorum: Vec<String>,
    pub since: UTime,
}

pub struct MonService {
    pub map: MonMap,
    pub encoded: Bytes,
    /// This monitor.
    pub name: String,
    /// The machine it runs on; empty if unknown.
    pub hostname: String,
    /// Where it serves metrics, if it does.
    pub metrics_addr: Option<std::net::SocketAddr>,
    pub term: Term,
    /// Soft state of the leader.
    pub clocks: Clocks,
    /// Room for the stores: this monitor's, and at the leader the others' too.
    pub rooms: Rooms,
    /// Soft state: the monitors whose disks are stuck, and how long a write takes there.
    pub stuck_disks: BTreeMap<String, std::time::Duration>,
    /// Soft state: the version that each other monitor reported last.
    pub versions: BTreeMap<String, String>,
    /// Soft state: what each monitor, including this one, has reported about its host.
    pub hosts: BTreeMap<String, HostMetadata>,
    /// The committed copy of that. An alert has to name the host of a monitor that is down, also after a restart of the others.
    stored_hosts: BTreeMap<String, HostMetadata>,
    staged_hosts: Vec<KvChange>,
    staged_map: Option<MonMap>,
    staged_term: Option<Term>,
    staged_members: Option<Members>,
    /// Monitors that lose their vote with the next entry.
    removed: BTreeSet<String>,
    /// Kind of peer -> features -> sessions.
    pub sessions: BTreeMap<&'static str, BTreeMap<u64, u32>>,
}

impl MonService {
    /// For this monitor's own store.
    pub fn room(&self) -> DiskRoom {
        self.rooms.get(&self.name).copied().unwrap_or_default()
    }

    /// `None`: the store holds no MonMap.
    pub fn load(store: &KvMap, name: &str, now: UTime) -> Result<Option<Self>, DecodeError> {
        let Some((_, bytes)) = kv::scan(store, "monmap").last() else { return Ok(None) };
        let map = MonMap::from_slice(bytes)?;
        // One monitor that has always been alone has written nothing of it, nor has a new quorum.
        let first = match map.mons.len() {
            1 => Term { number: 1, leader: name.into(), quorum: vec![name.into()], since: now },
            _ => Term { number: 0, leader: String::new(), quorum: Vec::new(), since: now },
        };
        let term = store.get(&kv::key("quorum", "term")).map_or(Ok(first), |v| Term::from_slice(v));
        Ok(Some(Self {
            encoded: map.to_vec().into(),
            map,
            name: name.to_owned(),
            hostname: String::new(),
            metrics_addr: None,
            term: term?,
            clocks: Clocks::default(),
            rooms: Rooms::new(),
            stuck_disks: BTreeMap::new(),
            versions: BTreeMap::new(),
            hosts: [(name.to_owned(), [KermesRelease::own_metadata()].into())].into(),
            stored_hosts: kv::scan(store, HOSTS)
                .filter_map(|(name, value)| {
                    Some((name.to_owned(), Decode::from_slice(value).ok()?))
                })
                .collect(),
            staged_hosts: Vec::new(),
            staged_map: None,
            staged_term: None,
            staged_members: None,
            removed: BTreeSet::new(),
            sessions: BTreeMap::new(),
        }))
    }

    /// This monitor's addresses; `None` once it is removed from the MonMap.
    pub fn own_addrs(&self) -> Option<&EntityAddrVec> {
        self.map.mons.get(&self.name).map(|info| &info.addrs)
    }

    /// What a monitor has reported about its host, as fields of its metadata.
    pub fn host_of(&self, name: &str) -> impl Iterator<Item = (String, serde_json::Value)> {
        let fields = self.host(name).into_iter().flatten();
        fields.map(|(key, value)| (key.clone(), value.as_str().into()))
    }

    fn host(&self, name: &str) -> Option<&HostMetadata> {
        self.hosts.get(name).or_else(|| self.stored_hosts.get(name))
    }

    /// The name of a monitor's host, if it has ever reported one.
    pub fn hostname_of(&self, name: &str) -> Option<&str> {
        let own = Some(&self.hostname).filter(|own| name == self.name && !own.is_empty());
        own.or_else(|| self.host(name)?.get("hostname")).map(String::as_str)
    }

    /// Stores what the monitors have reported about their hosts, if that is news. Runs at the leader while the log is idle.
    pub fn review_hosts(&mut self) {
        let is_member = |name: &String| self.map.mons.contains_key(name);
        let news = self.hosts.iter().filter(|(name, host)| {
            is_member(name) && !host.is_empty() && self.stored_hosts.get(*name) != Some(host)
        });
        let gone = self.stored_hosts.keys().filter(|name| !is_member(name));
        let news = news.map(|(name, host)| kv::put(HOSTS, name, host.to_vec()));
        self.staged_hosts = news.chain(gone.map(|name| kv::delete(HOSTS, name))).collect();
    }

    /// The version of a monitor; `unknown` if it has not reported to this one.
    pub fn version_of(&self, name: &str) -> &str {
        match self.versions.get(name) {
            _ if name == self.name => crate::VERSION,
            Some(version) => version,
            None => "unknown",
        }
    }

    /// The release that a monitor has reported last, if it has ever reported its number.
    pub fn release_of(&self, name: &str) -> Option<KermesRelease> {
        self.host(name)?.get(KermesRelease::KEY)?.parse().ok().map(KermesRelease)
    }

    /// Ranks of the monitors in the quorum, ascending.
    pub fn quorum_ranks(&self) -> Vec<usize> {
        let ranks = self.map.ranks.iter().enumerate();
        ranks.filter(|(_, name)| self.term.quorum.contains(name)).map(|(rank, _)| rank).collect()
    }

    /// Monitors that the leader does not hear.
    pub fn absent(&self) -> Vec<&str> {
        let names = self.map.ranks.iter().map(String::as_str);
        names.filter(|name| !self.term.quorum.iter().any(|there| there == name)).collect()
    }

    pub fn leads(&self) -> bool {
        self.term.leader == self.name
    }

    /// Makes the next [`MonService::review_term`] begin a new term, even if the last one is this monitor's.
    pub fn end_term(&mut self) {
        if self.leads() {
            self.term.leader.clear();
        }
    }

    /// The leader has looked around: `present` are those that answer.
    pub fn review_term(&mut self, now: UTime, present: &[String]) {
        let ranks = self.map.ranks.iter();
        let quorum: Vec<String> = ranks.filter(|name| present.contains(name)).cloned().collect();
        if !self.leads() || self.term.quorum != quorum {
            let number = self.term.number + u32::from(!self.leads());
            let leader = self.name.clone();
            self.staged_term = Some(Term { number, leader, quorum, since: now });
        }
    }

    /// The MonMap with the edits of this turn.
    pub fn view(&self) -> &MonMap {
        self.staged_map.as_ref().unwrap_or(&self.map)
    }

    /// The MonMap as the edits of this turn leave it, for one more.
    pub fn edit(&mut self, now: UTime) -> &mut MonMap {
        let map = &self.map;
        self.staged_map.get_or_insert_with(|| {
            let epoch = map.epoch.next();
            MonMap { epoch, last_changed: now, ..map.clone() }
        })
    }

    /// Takes a monitor out of the MonMap, and with it its vote.
    pub fn remove(&mut self, now: UTime, name: &str) {
        let map = self.edit(now);
        map.mons.remove(name);
        map.ranks.retain(|n| n != name);
        map.disallowed_leaders.remove(name);
        if map.tiebreaker == name {
            map.tiebreaker.clear();
        }
        self.removed.insert(name.to_owned());
    }

    /// Others have a vote from the next entry on.
    pub fn set_members(&mut self, members: Members) {
        self.staged_members = Some(members);
    }

    /// Who has a vote from the next entry on, if that changes: it goes with the entry, which knows its
    /// place in the log.
    pub fn take_members(&mut self, present: &Members) -> Option<Members> {
        let mut next = self.staged_members.take().unwrap_or_else(|| present.clone());
        std::mem::take(&mut self.removed).iter().for_each(|name| next.remove(name));
        (next != *present).then_some(next)
    }

    pub fn has_staged(&self) -> bool {
        self.staged_map.is_some()
            || self.staged_term.is_some()
            || self.staged_members.is_some()
            || !self.staged_hosts.is_empty()
    }

    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        out.append(&mut self.staged_hosts);
        if let Some(map) = self.staged_map.take() {
            out.push(kv::put_number("monmap", map.epoch.0 as u64, map.to_vec()));
        }
        if let Some(term) = self.staged_term.take() {
            out.push(kv::put("quorum", "term", term.to_vec()));
        }
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> DecodeResult<()> {
        if let Some(name) = kv::name_in(key, HOSTS) {
            match value {
                Some(value) => {
                    self.stored_hosts.insert(name.to_owned(), Decode::from_slice(value)?)
                }
                None => self.stored_hosts.remove(name),
            };
        }
        let Some(value) = value else { return Ok(()) };
        if kv::name_in(key, "monmap").is_some() {
            self.map = MonMap::from_slice(value)?;
            self.encoded = value.to_vec().into();
        } else if key == kv::key("quorum", "term") {
            self.term = Term::from_slice(value)?;
        }
        Ok(())
    }

    pub fn rank(&self) -> usize {
        self.map.rank_of(&self.name).unwrap_or(0)
    }

    pub fn on_session(&mut self, kind: EntityKind, features: u64) {
        *self.sessions.entry(kind.name()).or_default().entry(features).or_default() += 1;
    }

    pub fn on_session_gone(&mut self, kind: EntityKind, features: u64) {
        if let Some(counts) = self.sessions.get_mut(kind.name()) {
            if let Some(count) = counts.get_mut(&features) {
                *count = count.saturating_sub(1);
            }
            counts.retain(|_, count| *count > 0);
        }
    }
}

/// Names of a set of monitor features.
pub fn feature_names(features: u64) -> Vec<&'static str> {
    FEATURES
        .iter()
        .enumerate()
        .filter(|(bit, _)| features >> bit & 1 != 0)
        .map(|(_, n)| *n)
        .collect()
}
