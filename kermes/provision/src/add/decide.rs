//! The next step that turns a disk into a running OSD.
//!
//! A disk is written only if it is blank, or if it has the UUID of an OSD that this host is creating and that has
//! never been up. A disk that holds an OSD of this cluster is only started, which is how it moves between hosts.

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
    /// The host of its last boot, if that is not this one.
    pub other_host: Option<String>,
    pub has_passphrase: bool,
    /// This host has its directory, with its keys.
    pub has_directory: bool,
    pub unit: Unit,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Facts {
    pub disk: Disk,
    pub wants_encryption: bool,
    /// This host has a reservation for the UUID.
    pub is_reserved: bool,
    pub osd: Option<Osd>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Reserve,
    Register,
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
}

impl std::fmt::Display for Refusal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NotInMap => write!(f, "holds an OSD that this cluster has destroyed or purged"),
            Self::UpElsewhere { id, host } => {
                write!(f, "holds osd.{id}, which is up on host {host}")
            }
            Self::NotEncrypted { id } => {
                write!(f, "holds osd.{id} without encryption; see `kermes osd replace --encrypt`")
            }
            Self::Unreadable { id } => write!(
                f,
                "should hold osd.{id}, but it has no store that the monitors' keys open; nothing was written"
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
    Ok(match facts.disk {
        Disk::Locked => Step::Unlock,
        Disk::Store { is_encrypted: false } if facts.wants_encryption => {
            return Err(Refusal::NotEncrypted { id });
        }
        Disk::Store { .. } if !osd.has_directory || !osd.unit.is_on() => Step::Start,
        Disk::Store { .. } if !osd.is_up => Step::WaitUntilUp,
        Disk::Store { .. } if facts.is_reserved => Step::DropReservation,
        Disk::Store { .. } => Step::Done,
        _ if !may_write => return Err(Refusal::Unreadable { id }),
        Disk::Blank if !facts.wants_encryption => Step::MakeStore,
        Disk::EmptyVolume => Step::MakeStore,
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
            (0..1 << 9).map(move |bits: u32| {
                let bit = |n: u32| bits >> n & 1 == 1;
                let process = if bit(0) { Process::Current } else { Process::Stopped };
                let osd = Osd {
                    id: 3,
                    is_new: bit(1),
                    is_up: bit(2),
                    other_host: bit(3).then(|| "b".into()),
                    has_passphrase: bit(4),
                    has_directory: bit(5),
                    unit: Unit { is_enabled: true, process },
                };
                Facts {
                    disk,
                    wants_encryption: bit(6),
                    is_reserved: bit(7),
                    osd: bit(8).then_some(osd),
                }
            })
        })
    }

    #[test]
    fn no_disk_that_may_hold_data_is_written() {
        let writes = |facts: &Facts| matches!(next(facts), Ok(Step::Encrypt | Step::MakeStore));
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
