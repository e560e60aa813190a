//! The files of this host, at the paths where the package's units expect them (docs/formats.md).

use anyhow::{Context, bail};
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use types::Fsid;

pub const CONF: &str = "/etc/ceph/ceph.conf";
pub const ADMIN_KEYRING: &str = "/etc/ceph/ceph.client.admin.keyring";
pub const STATE: &str = "/var/lib/kermes";
const RESERVATIONS: &str = "/var/lib/kermes/pending";

/// The short name of this host, as its daemons report it.
pub fn name() -> String {
    client::files::hostname().split('.').next().unwrap_or_default().to_owned()
}

pub fn addresses() -> anyhow::Result<Vec<std::net::IpAddr>> {
    let cards = if_addrs::get_if_addrs().context("cannot list this host's addresses")?;
    Ok(cards.iter().map(if_addrs::Interface::ip).collect())
}

/// Durably replaces a file, so that a crash leaves the old or the new one. It belongs to its directory's owner.
pub fn write(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let written = || -> std::io::Result<()> {
        let path = std::path::absolute(path)?;
        let (directory, partial) =
            (path.parent().unwrap_or(&path), path.with_added_extension("partial"));
        // An interrupted attempt may have left one.
        let _ = std::fs::remove_file(&partial);
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&partial)?;
        file.write_all(text.as_bytes())?;
        file.set_permissions(PermissionsExt::from_mode(mode))?;
        let owner = directory.metadata()?;
        if directory.starts_with(STATE) && owner.uid() != file.metadata()?.uid() {
            std::os::unix::fs::fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
        }
        file.sync_all()?;
        std::fs::rename(&partial, &path)?;
        File::open(directory)?.sync_all()
    };
    written().with_context(|| format!("cannot write {}", path.display()))
}

fn make_directory(path: &Path) -> anyhow::Result<()> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(path);
    made.and_then(|()| File::open(STATE)?.sync_all())
        .with_context(|| format!("cannot create {}", path.display()))
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> anyhow::Result<()> {
    unless_absent(std::fs::remove_file(path), path)
}

fn unless_absent(removed: std::io::Result<()>, path: &Path) -> anyhow::Result<()> {
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other.with_context(|| format!("cannot remove {}", path.display())),
    }
}

/// Keeps a second command on this host from doing the same job. The kernel releases it when the process ends.
pub fn lock(job: &str) -> anyhow::Result<File> {
    let path = format!("/run/kermes-{job}.lock");
    let file = File::options().append(true).create(true).mode(0o600).open(&path);
    let file = file.with_context(|| format!("cannot open {path}; this command needs root"))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!("another command on this host holds {path}"),
        Err(TryLockError::Error(error)) => Err(error).context(path),
    }
}

/// What this host has under an OSD's ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Directory {
    Absent,
    /// It has no UUID: it was made by hand, or is incomplete.
    Unnamed,
    Own,
    /// That of an earlier OSD with this ID.
    Stale,
}

/// The directory of the OSD with this ID. It holds keys and the OSD's UUID, and no data.
pub struct OsdDirectory(pub u32);

impl OsdDirectory {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let entries = std::fs::read_dir(STATE).into_iter().flatten().flatten();
        entries.filter_map(|entry| {
            entry.file_name().to_str()?.strip_prefix("osd.")?.parse().ok().map(Self)
        })
    }

    /// Whose it is, compared with the OSD that has this UUID.
    pub(crate) fn compare(&self, uuid: Fsid) -> Directory {
        match self.uuid() {
            Some(own) if own == uuid => Directory::Own,
            Some(_) => Directory::Stale,
            None if self.path().exists() => Directory::Unnamed,
            None => Directory::Absent,
        }
    }

    /// Whether a disk with this label can be that of its OSD.
    pub(crate) fn fits(&self, label: &storetool::Label) -> bool {
        label.osd.0 == self.0 && self.uuid().is_none_or(|uuid| uuid == label.uuid)
    }

    pub(crate) fn has_keys(&self, is_encrypted: bool) -> bool {
        let has = |path: PathBuf| path.metadata().is_ok_and(|file| file.len() > 0);
        has(self.path().join("keyring")) && (!is_encrypted || has(self.lockbox_keyring()))
    }

    pub fn path(&self) -> PathBuf {
        Path::new(STATE).join(format!("osd.{}", self.0))
    }

    pub(crate) fn lockbox_keyring(&self) -> PathBuf {
        self.path().join("lockbox.keyring")
    }

    /// The UUID of the OSD that it was made for. A directory that was made by hand has none.
    pub fn uuid(&self) -> Option<Fsid> {
        Fsid::parse(std::fs::read_to_string(self.path().join("fsid")).ok()?.trim())
    }

    pub(crate) fn set_uuid(&self, uuid: Fsid) -> anyhow::Result<()> {
        make_directory(&self.path())?;
        write(&self.path().join("fsid"), &format!("{uuid}\n"), 0o600)
    }

    pub(crate) fn fill(
        &self,
        uuid: Fsid,
        keyring: &str,
        lockbox: Option<&str>,
    ) -> anyhow::Result<()> {
        make_directory(&self.path())?;
        write(&self.path().join("keyring"), keyring, 0o600)?;
        let path = self.lockbox_keyring();
        match lockbox {
            Some(keyring) => write(&path, keyring, 0o600)?,
            None => remove(&path)?,
        }
        self.set_uuid(uuid)
    }

    /// A file that says that this host has destroyed the directory's OSD.
    pub(crate) fn destroyed_mark(&self) -> PathBuf {
        self.path().join("destroyed")
    }

    /// Also removes the reservation of its OSD.
    pub(crate) fn remove(&self) -> anyhow::Result<()> {
        self.uuid().map_or(Ok(()), Reservation::remove)?;
        unless_absent(std::fs::remove_dir_all(self.path()), &self.path())
    }
}

/// The UUID of an OSD that this host has begun to create and has not yet seen up.
///
/// It is durable before the monitors hear of it, so an interruption never leaves an OSD that belongs to no host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reservation {
    pub uuid: Fsid,
    /// The ID that it takes over.
    pub replaces: Option<u32>,
}

impl Reservation {
    fn path(uuid: Fsid) -> PathBuf {
        Path::new(RESERVATIONS).join(uuid.to_string())
    }

    pub fn of(uuid: Fsid) -> Option<Self> {
        let text = std::fs::read_to_string(Self::path(uuid)).ok()?;
        Some(Self { uuid, replaces: text.trim().parse().ok() })
    }

    pub fn all() -> Vec<Self> {
        let files = std::fs::read_dir(RESERVATIONS).into_iter().flatten().flatten();
        files.filter_map(|file| Self::of(Fsid::parse(file.file_name().to_str()?)?)).collect()
    }

    pub fn save(&self) -> anyhow::Result<()> {
        make_directory(Path::new(RESERVATIONS))?;
        let text = self.replaces.map(|id| format!("{id}\n")).unwrap_or_default();
        write(&Self::path(self.uuid), &text, 0o600)
    }

    pub fn remove(uuid: Fsid) -> anyhow::Result<()> {
        remove(&Self::path(uuid))
    }
}
