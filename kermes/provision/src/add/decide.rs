//! The next step that turns a disk into a running OSD.
//!
//! A disk is written only if it is blank, or if it has the UUID of an OSD that this host is creating and that has
//! never been up. A disk that holds an OSD of this cluster is only started, which is how it moves between hosts.

use crate::host::Directory;
use crate::systemd::Unit;

/// What is on a disk that is blank or has a label of this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disk {
    Blank,
    /// A LUKS header that the monitors' passphrase does not open.
    BadHeader,
    Locked,
    /// An open LUKS volume without a store.
    EmptyVolume,
    Store {
        is_encrypted: bool,
    },
}

/// The OSD of the map that has the disk's UUID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Osd {
    pub id: u32,
    /// It has never been up and in, so it has never held data.
    pub is_new: bool,
    pub is_up: bool,
    /// Its host, if that is not this one.
    pub other_host: Option<String>,
    pub has_passphrase: bool,
    pub directory: Directory,
    /// The directory has its keyrings.
    pub has_keys: bool,
    /// This host has files with options under its ID.
    pub has_local_options: bool,
    /// The monitors have options under its ID, and it replaces no OSD.
    pub has_central_options: bool,
    /// ceph.conf says under its ID that the disk needs no flushes.
    pub is_declared_protected: bool,
    pub unit: Unit,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    pub disk: Disk,
    pub wants_encryption: bool,
    /// The disk is blank only at its ends.
    pub has_old_data: bool,
    /// This host has a reservation for the UUID.
    pub is_reserved: bool,
    pub osd: Option<Osd>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Reserve,
    Register,
    /// Remove the unit, directory and options that an earlier OSD with this ID has left on this host.
    ClearHost,
    ClearCentralOptions,
    Overwrite,
    StorePassphrase,
    Encrypt,
    Unlock,
    MakeStore,
    Start,
    WaitUntilUp,
    DropReservation,
    Done,
}

/// Each completes a sentence that begins with the disk's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    NotInMap,
    UpElsewhere { id: u32, host: String },
    NotEncrypted { id: u32 },
    Unreadable { id: u32 },
    Unfinished { id: u32 },
    DeclaredProtected { id: u32 },
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotInMap => write!(
                f,
                "holds an OSD that this cluster has destroyed or purged; wipe it to use it again"
            ),
            Self::DeclaredProtected { id } => write!(
                f,
                "would inherit bdev_power_loss_protected from [osd.{id}] in ceph.conf; remove that line, and run the command again"
            ),
            Self::UpElsewhere { id, host } => {
                write!(f, "holds osd.{id}, which is up on {host}")
            }
            Self::NotEncrypted { id } => {
                write!(f, "holds osd.{id} without encryption; see `kermes osd replace --encrypt`")
            }
            Self::Unfinished { id } => write!(
                f,
                "holds osd.{id}, which another host began to create; run `kermes osd remove {id} --host-is-lost`, and add it again"
            ),
            Self::Unreadable { id } => write!(
                f,
                "should hold osd.{id}, but it has no store that the monitors' keys open; nothing was written; see `kermes osd import-keys`"
            ),
        }
    }
}

pub fn next(facts: &Facts) -> Result<Step, Refusal> {
    let Some(osd) = &facts.osd else {
        return match (facts.disk, facts.is_reserved) {
            (Disk::Blank, false) => Ok(Step::Reserve),
            (Disk::Blank, true) => Ok(Step::Register),
            _ => Err(Refusal::NotInMap),
        };
    };
    let id = osd.id;
    if let Some(host) = osd.other_host.clone().filter(|_| osd.is_up) {
        return Err(Refusal::UpElsewhere { id, host });
    }
    let may_write = facts.is_reserved && osd.is_new && !osd.is_up;
    let is_unwritten = may_write && facts.disk == Disk::Blank;
    let has_leftovers = match osd.directory {
        _ if osd.is_up => false,
        Directory::Own => false,
        Directory::Stale => true,
        Directory::Unnamed => is_unwritten,
        Directory::Absent => osd.has_local_options || !osd.unit.is_off(),
    };
    let is_installed = osd.directory == Directory::Own && osd.has_keys;
    Ok(match facts.disk {
        Disk::Locked => Step::Unlock,
        Disk::Store { is_encrypted: false } if facts.wants_encryption => {
            return Err(Refusal::NotEncrypted { id });
        }
        Disk::Store { .. } if has_leftovers => Step::ClearHost,
        Disk::Store { .. } if !is_installed || !osd.unit.is_on() => Step::Start,
        Disk::Store { .. } if !osd.is_up => Step::WaitUntilUp,
        Disk::Store { .. } if facts.is_reserved => Step::DropReservation,
        Disk::Store { .. } => Step::Done,
        _ if osd.is_new && !osd.is_up && !may_write => return Err(Refusal::Unfinished { id }),
        _ if !may_write => return Err(Refusal::Unreadable { id }),
        _ if has_leftovers => Step::ClearHost,
        _ if osd.has_central_options => Step::ClearCentralOptions,
        _ if osd.is_declared_protected => return Err(Refusal::DeclaredProtected { id }),
        Disk::Blank if !facts.wants_encryption => Step::MakeStore,
        Disk::EmptyVolume => Step::MakeStore,
        Disk::Blank if facts.has_old_data => Step::Overwrite,
        Disk::Blank | Disk::BadHeader if osd.has_passphrase => Step::Encrypt,
        Disk::Blank | Disk::BadHeader => Step::StorePassphrase,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systemd::Process;

    const DISKS: [Disk; 6] = [
        Disk::Blank,
        Disk::BadHeader,
        Disk::Locked,
        Disk::EmptyVolume,
        Disk::Store { is_encrypted: false },
        Disk::Store { is_encrypted: true },
    ];

    fn all_facts() -> impl Iterator<Item = Facts> {
        DISKS.into_iter().flat_map(|disk| {
            (0..1 << 11).map(move |bits: u32| {
                let bit = |n: u32| bits >> n & 1 == 1;
                let process = if bit(0) { Process::Current } else { Process::Stopped };
                let osd = Osd {
                    id: 3,
                    is_new: bit(1),
                    is_up: bit(2),
                    other_host: bit(3).then(|| "b".into()),
                    has_passphrase: bit(4),
                    directory: if bit(5) { Directory::Own } else { Directory::Absent },
                    has_keys: bit(5),
                    has_local_options: bit(9),
                    has_central_options: false,
                    is_declared_protected: false,
                    unit: Unit { is_enabled: bit(0), process },
                };
                Facts {
                    disk,
                    wants_encryption: bit(6),
                    has_old_data: bit(10),
                    is_reserved: bit(7),
                    osd: bit(8).then_some(osd),
                }
            })
        })
    }

    #[test]
    fn no_disk_that_may_hold_data_is_written() {
        let writes = |facts: &Facts| {
            matches!(next(facts), Ok(Step::Overwrite | Step::Encrypt | Step::MakeStore))
        };
        assert!(all_facts().any(|facts| writes(&facts)));
        for facts in all_facts().filter(writes) {
            let osd = facts.osd.as_ref().unwrap();
            assert!(facts.is_reserved && osd.is_new && !osd.is_up, "{facts:?}");
            assert!(!matches!(facts.disk, Disk::Store { .. } | Disk::Locked), "{facts:?}");
        }
    }

    #[test]
    fn no_disk_is_encrypted_before_the_monitors_have_its_key_or_left_plain_against_the_option() {
        for facts in all_facts() {
            let is_plain = matches!(facts.disk, Disk::Blank | Disk::Store { is_encrypted: false });
            match next(&facts) {
                Ok(Step::Encrypt) => {
                    assert!(facts.osd.as_ref().unwrap().has_passphrase, "{facts:?}")
                }
                Ok(Step::MakeStore | Step::Start | Step::Done) => {
                    assert!(!(is_plain && facts.wants_encryption), "{facts:?}");
                }
                _ => {}
            }
        }
    }
}
