//! A model of hosts, disks and monitors, on which the decisions of `add`, `replace` and `remove` are performed.
//!
//! Each step asserts that it is safe by what the model knows and the commands cannot see.

use crate::add::decide as add;
use crate::host::Directory;
use crate::owner::{LastBoot, Signs};
use crate::pg::Pg;
use crate::retire::decide::{self as retire, Entry, Goal};
use crate::systemd::{Process, Unit};
use std::collections::{BTreeMap, BTreeSet};

pub const HOSTS: usize = 3;
pub const DISKS: usize = 7;
pub const WEIGHT: u32 = 100;
pub type Uuid = u32;

#[derive(Debug, Default)]
pub struct Host {
    pub name: u32,
    pub address: u32,
    /// By ID, the OSD that each was made for.
    pub directories: BTreeMap<u32, Uuid>,
    pub options: BTreeMap<u32, Uuid>,
    pub destroyed: BTreeSet<Uuid>,
    pub units: BTreeSet<u32>,
    /// With the ID that each takes over.
    pub reservations: BTreeMap<Uuid, Option<u32>>,
}

#[derive(Debug, Default)]
pub struct Disk {
    pub host: usize,
    pub label: Option<Uuid>,
    pub is_encrypted: bool,
    pub is_open: bool,
    pub has_store: bool,
    pub has_plaintext: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Data {
    #[default]
    Drained,
    Replicas,
    OnlyCopies,
}

#[derive(Debug, Clone, Copy)]
pub struct Boot {
    name: u32,
    address: u32,
}

#[derive(Debug, Clone, Default)]
pub struct Osd {
    /// `None` once it is destroyed.
    pub uuid: Option<Uuid>,
    pub up_on: Option<usize>,
    pub last_boot: Option<Boot>,
    pub is_in: bool,
    pub weight: u32,
    pub saved_weight: Option<u32>,
    pub has_passphrase: bool,
    pub data: Data,
}

#[derive(Debug, Default)]
pub struct World {
    pub hosts: [Host; HOSTS],
    pub disks: [Disk; DISKS],
    pub osds: BTreeMap<u32, Osd>,
    /// The IDs that have options in the central configuration.
    pub central: BTreeSet<u32>,
    /// OSDs that were purged by force while they had data.
    pub abandoned: BTreeSet<Uuid>,
    last_number: u32,
}

#[derive(Debug, Clone, Copy)]
pub struct Add {
    pub disk: usize,
    pub encrypts: bool,
    pub replaces: Option<u32>,
}

#[derive(Debug, Clone, Copy)]
pub struct Retire {
    pub id: u32,
    pub goal: Goal,
    pub is_host_lost: bool,
    pub was_out: bool,
    /// The operator has marked the OSD in while this run knew it to be out.
    pub is_called_off: bool,
}

impl World {
    /// A new name, address or UUID.
    pub fn number(&mut self) -> u32 {
        self.last_number += 1;
        self.last_number
    }

    pub fn id_of(&self, uuid: Uuid) -> Option<u32> {
        self.osds.iter().find(|(_, osd)| osd.uuid == Some(uuid)).map(|(id, _)| *id)
    }

    /// Units start their OSDs.
    pub fn start_osds(&mut self) {
        for at in 0..DISKS {
            let Some(id) = self.disks[at].label.and_then(|uuid| self.id_of(uuid)) else { continue };
            let (disk, osd) = (&mut self.disks[at], self.osds.get_mut(&id).unwrap());
            let host = &self.hosts[disk.host];
            let is_installed =
                host.units.contains(&id) && host.directories.get(&id) == osd.uuid.as_ref();
            if !is_installed || !disk.has_store || osd.up_on.is_some() {
                continue;
            }
            assert!(
                host.options.get(&id).is_none_or(|of| Some(*of) == osd.uuid),
                "options are inherited"
            );
            assert!(!(disk.is_encrypted && disk.has_plaintext), "an encrypted disk has plaintext");
            disk.has_plaintext = !disk.is_encrypted;
            disk.is_open = true;
            osd.up_on = Some(disk.host);
            osd.last_boot = Some(Boot { name: host.name, address: host.address });
            if osd.is_in && osd.weight > 0 {
                osd.data = osd.data.max(Data::Replicas);
            }
        }
    }

    /// Recovery and backfill finish.
    pub fn recover(&mut self) {
        for osd in self.osds.values_mut() {
            if osd.up_on.is_some() || osd.data == Data::Replicas {
                osd.data = if osd.is_in { Data::Replicas } else { Data::Drained };
            }
        }
    }

    fn directory(&self, host: usize, id: u32, uuid: Option<Uuid>) -> Directory {
        match self.hosts[host].directories.get(&id) {
            None => Directory::Absent,
            own if own == uuid.as_ref() => Directory::Own,
            _ => Directory::Stale,
        }
    }

    fn unit(&self, host: usize, id: u32) -> Unit {
        let is_enabled = self.hosts[host].units.contains(&id);
        Unit { is_enabled, process: if is_enabled { Process::Current } else { Process::Stopped } }
    }

    fn other_host(&self, at: usize, id: u32) -> Option<String> {
        let (host, osd) = (&self.hosts[at], &self.osds[&id]);
        let compare = |boot: Boot| LastBoot {
            had_our_name: boot.name == host.name,
            had_our_address: boot.address == host.address,
        };
        let signs = Signs {
            last_boot: osd.last_boot.map(compare),
            directory: self.directory(at, id, osd.uuid),
            is_reserved: host.reservations.contains_key(&osd.uuid?),
        };
        (!signs.is_ours()).then(String::new)
    }

    fn disable(&mut self, host: usize, id: u32) {
        self.hosts[host].units.remove(&id);
        if let Some(osd) = self.osds.get_mut(&id).filter(|osd| osd.up_on == Some(host)) {
            assert_eq!(osd.data, Data::Drained, "an OSD is stopped while it serves");
            osd.up_on = None;
        }
    }

    fn add_facts(&self, job: Add, uuid: Uuid) -> add::Facts {
        let disk = &self.disks[job.disk];
        let host = &self.hosts[disk.host];
        let osd = |id| add::Osd {
            id,
            is_new: self.osds[&id].last_boot.is_none(),
            is_up: self.osds[&id].up_on.is_some(),
            other_host: self.other_host(disk.host, id),
            has_passphrase: self.osds[&id].has_passphrase,
            directory: self.directory(disk.host, id, Some(uuid)),
            has_keys: true,
            has_local_options: host.options.contains_key(&id),
            has_central_options: job.replaces.is_none() && self.central.contains(&id),
            is_declared_protected: false,
            unit: self.unit(disk.host, id),
        };
        add::Facts {
            disk: match disk.label {
                None => add::Disk::Blank,
                Some(_) if disk.is_encrypted && !disk.is_open => add::Disk::Locked,
                Some(_) if disk.has_store => add::Disk::Store { is_encrypted: disk.is_encrypted },
                Some(_) => add::Disk::EmptyVolume,
            },
            wants_encryption: job.encrypts,
            has_old_data: disk.has_plaintext,
            is_reserved: host.reservations.contains_key(&uuid),
            osd: self.id_of(uuid).map(osd),
        }
    }

    fn uuid_if_blank(&mut self, job: Add) -> Uuid {
        let host = &self.hosts[self.disks[job.disk].host];
        let is_unused = |uuid: &Uuid| {
            host.directories.values().all(|own| own != uuid)
                && self.disks.iter().all(|disk| disk.label != Some(*uuid))
                && self.id_of(*uuid).is_none_or(|id| self.osds[&id].last_boot.is_none())
        };
        let mut reservations = host.reservations.iter();
        let found =
            reservations.find(|(uuid, replaces)| **replaces == job.replaces && is_unused(uuid));
        found.map(|(uuid, _)| *uuid).unwrap_or_else(|| self.number())
    }

    /// Performs one step of `osd add`, and returns whether it has ended.
    pub fn add(&mut self, job: Add) -> Result<bool, add::Refusal> {
        let uuid = self.disks[job.disk].label.unwrap_or_else(|| self.uuid_if_blank(job));
        let step = add::next(&self.add_facts(job, uuid))?;
        let free = (0..u32::MAX).find(|id| !self.osds.contains_key(id));
        let id = self.id_of(uuid).or(job.replaces).or(free).unwrap();
        let disk = &mut self.disks[job.disk];
        let (at, host) = (disk.host, &mut self.hosts[disk.host]);
        if matches!(step, add::Step::Overwrite | add::Step::Encrypt | add::Step::MakeStore) {
            assert!(!disk.has_store, "a store is overwritten");
            assert!(
                job.replaces.is_some() || !self.central.contains(&id),
                "central options are inherited"
            );
        }
        match step {
            add::Step::Reserve => drop(host.reservations.insert(uuid, job.replaces)),
            add::Step::Register => {
                self.abandoned.remove(&uuid);
                let old =
                    self.osds.get(&id).cloned().unwrap_or(Osd { weight: WEIGHT, ..Osd::default() });
                if old.uuid.is_some() {
                    // Another command has taken the ID, so the monitors refuse.
                    return Ok(true);
                }
                self.osds.insert(
                    id,
                    Osd {
                        uuid: Some(uuid),
                        is_in: true,
                        last_boot: None,
                        has_passphrase: false,
                        ..old
                    },
                );
            }
            add::Step::ClearHost => {
                host.options.remove(&id);
                let old = host.directories.remove(&id);
                host.reservations.retain(|uuid, _| Some(*uuid) != old);
                self.disable(at, id);
            }
            add::Step::ClearCentralOptions => drop(self.central.remove(&id)),
            add::Step::Overwrite => disk.has_plaintext = false,
            add::Step::StorePassphrase => self.osds.get_mut(&id).unwrap().has_passphrase = true,
            add::Step::Encrypt => (disk.label, disk.is_encrypted) = (Some(uuid), true),
            add::Step::Unlock => disk.is_open = true,
            add::Step::MakeStore => (disk.label, disk.has_store) = (Some(uuid), true),
            add::Step::Start => {
                host.directories.insert(id, uuid);
                host.units.insert(id);
            }
            add::Step::DropReservation => drop(host.reservations.remove(&uuid)),
            add::Step::WaitUntilUp | add::Step::Done => {}
        }
        Ok(step == add::Step::Done)
    }

    fn retire_facts(&self, host: usize, job: &Retire) -> retire::Facts {
        let (id, osd) = (job.id, self.osds.get(&job.id).cloned().unwrap_or_default());
        let state = if osd.data == Data::OnlyCopies { "down" } else { "active+degraded" }.into();
        retire::Facts {
            goal: job.goal,
            entry: match osd.uuid {
                Some(_) => Entry::Live {
                    is_up: osd.up_on.is_some(),
                    other_host: self.other_host(host, id),
                },
                None if self.osds.contains_key(&id) => Entry::Destroyed,
                None => Entry::Absent,
            },
            is_in: osd.is_in,
            was_out: job.was_out,
            is_host_lost: job.is_host_lost,
            weight: osd.weight,
            saved_weight: osd.saved_weight,
            directory: self.directory(host, id, osd.uuid),
            is_destroyed_here: self.hosts[host]
                .directories
                .get(&id)
                .is_some_and(|uuid| self.hosts[host].destroyed.contains(uuid)),
            has_local_options: self.hosts[host].options.contains_key(&id),
            unit: self.unit(host, id),
            drained: if osd.data == Data::Drained { Ok(()) } else { Err(String::new()) },
            spared: Ok(()),
            pgs: vec![Pg {
                pgid: String::new(),
                state,
                acting: Vec::new(),
                acting_primary: 0,
                is_erasure_coded: false,
            }],
        }
    }

    /// Performs one step of `osd remove` or of the first half of `osd replace`, and returns whether that has ended.
    pub fn retire(&mut self, at: usize, job: &mut Retire) -> Result<bool, retire::Refusal> {
        use retire::Step;
        let (id, facts) = (job.id, self.retire_facts(at, job));
        let step = retire::next(&facts)?;
        job.was_out |= !facts.is_in || step == Step::MarkOut;
        let (host, mut absent) = (&mut self.hosts[at], Osd::default());
        let osd = self.osds.get_mut(&id).unwrap_or(&mut absent);
        if matches!(step, Step::MarkOut | Step::TakeWeight | Step::Destroy) {
            assert!(osd.up_on.is_none_or(|on| on == at), "another host's OSD is taken out");
            assert!(!(job.is_called_off && osd.is_in && osd.uuid.is_some()), "`osd in` is ignored");
        }
        match step {
            Step::MarkOut => osd.is_in = false,
            Step::TakeWeight => osd.saved_weight = Some(std::mem::take(&mut osd.weight)),
            Step::RestoreWeight => osd.weight = osd.saved_weight.take().unwrap(),
            Step::RecordUuid => {
                host.options.remove(&id);
                host.directories.insert(id, osd.uuid.unwrap());
            }
            Step::Disable => self.disable(at, id),
            Step::Destroy => {
                assert!(osd.up_on.is_none() && osd.data != Data::OnlyCopies, "data are given up");
                host.destroyed.extend(osd.uuid.take());
            }
            Step::CleanUp { erases } => {
                host.options.remove(&id);
                let Some(uuid) = host.directories.remove(&id) else { return Ok(false) };
                host.reservations.remove(&uuid);
                let is_needed = osd.uuid.is_some()
                    || self.abandoned.contains(&uuid)
                    || osd.data != Data::Drained && job.goal != Goal::Rewrite;
                let disk =
                    self.disks.iter().position(|disk| disk.host == at && disk.label == Some(uuid));
                if let Some(disk) = disk.filter(|_| erases) {
                    assert!(!is_needed, "a disk is erased that is needed");
                    self.wipe(disk);
                }
            }
            Step::Purge => {
                assert!(osd.weight == 0 && osd.data == Data::Drained, "the purge moves data");
                self.osds.remove(&id);
                self.central.remove(&id);
            }
            Step::Wait(_) | Step::Done => {}
        }
        Ok(step == Step::Done)
    }

    pub fn wipe(&mut self, disk: usize) {
        let Disk { host, has_plaintext, .. } = self.disks[disk];
        self.disks[disk] = Disk { host, has_plaintext, ..Disk::default() };
    }
}
