//! The monitors' store: a redb database that is changed in atomic, durable batches.
//!
//! redb keeps a checksum of every page but verifies them only on request. A monitor reads its store
//! once, at the start, so that is when all of them are verified.

use redb::{
    BackendError, Database, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition,
    TableHandle, WriteTransaction,
};
use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::Path;
use types::node::{IoError, KvChange};

const TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("entries");
/// The same table in format 1.
const FIRST_TABLE: TableDefinition<&[u8], &[u8]> = TableDefinition::new("kermes");
/// An empty table of that name. Releases that do not look at the format fail to open it, and print its type.
const REFUSAL: TableDefinition<(), NeedsLaterRelease> = TableDefinition::new("kermes");
/// One row: the format version, and the release that wrote it. Stores without this table have version 1.
const FORMAT: TableDefinition<(), (u32, &str)> = TableDefinition::new("format");

/// A type whose name is a message.
#[derive(Debug)]
struct NeedsLaterRelease;

impl redb::Value for NeedsLaterRelease {
    type SelfType<'a> = ();
    type AsBytes<'a> = [u8; 0];

    fn fixed_width() -> Option<usize> {
        Some(0)
    }
    fn from_bytes<'a>(_: &'a [u8])
    where
        Self: 'a,
    {
    }
    fn as_bytes<'a, 'b: 'a>((): &'a ()) -> [u8; 0]
    where
        Self: 'b,
    {
        []
    }
    fn type_name() -> redb::TypeName {
        redb::TypeName::new("a monitor store of format 2 or later, which kermes 0.1.0 cannot read")
    }
}

/// The layout of keys and values that a program writes, which is also the newest that it reads.
#[derive(Debug, Clone, Copy)]
pub struct Format {
    pub version: u32,
    /// The program's release, which an older program names when it refuses the store.
    pub release: &'static str,
}

/// Why a store cannot be opened, read or written.
#[derive(Debug, thiserror::Error)]
pub enum KvError {
    /// Another process has the store open.
    #[error("the store is in use (is the monitor running?)")]
    InUse,
    /// A checksum or the structure of the file is wrong.
    #[error("the store is damaged ({0})")]
    Damaged(String),
    /// A later release has written a format that this one does not know.
    #[error(
        "the store has format {found}, written by {release}; this release reads formats up \
         to {known}"
    )]
    Newer { found: u32, release: String, known: u32 },
    #[error("{0}")]
    Io(std::io::Error),
    #[error("{0}")]
    Other(String),
}

impl KvError {
    pub fn io_error(&self) -> IoError {
        match self {
            Self::Io(e) => crate::device::os_error(e),
            _ => IoError::Os(libc::EIO),
        }
    }
}

fn kv_error(e: impl Into<redb::Error>) -> KvError {
    match e.into() {
        redb::Error::DatabaseAlreadyOpen => KvError::InUse,
        redb::Error::Corrupted(why) => KvError::Damaged(why),
        // redb reports a bad magic number, and a page beyond the end of the file, as I/O errors.
        redb::Error::Io(e) if e.raw_os_error().is_none() => KvError::Damaged(e.to_string()),
        redb::Error::Io(e) => KvError::Io(e),
        other => KvError::Other(other.to_string()),
    }
}

pub struct Kv {
    db: Database,
}

impl Kv {
    /// Makes a store in an empty file.
    pub fn create(file: File, format: Format) -> Result<Self, KvError> {
        take_lock(&file)?;
        let kv = Self { db: database_in(file)? };
        kv.stamp(format)?;
        Ok(kv)
    }

    /// Opens the store at `path` and verifies all its checksums. A store of an older format is marked
    /// with `format`, because the caller will write that.
    pub fn open(path: &Path, format: Format) -> Result<Self, KvError> {
        let file = OpenOptions::new().read(true).write(true).open(path).map_err(KvError::Io)?;
        if file.metadata().map_err(KvError::Io)?.len() == 0 {
            return Err(KvError::Damaged("the file is empty".into()));
        }
        take_lock(&file)?;
        prefer_newer_commit(&file)?;
        let mut db = database_in(file)?;
        // A repair can only be of the free-page accounting: redb never rolls back a two-phase commit.
        db.check_integrity().map_err(kv_error)?;
        let kv = Self { db };
        match kv.format()? {
            Some((found, release)) if found > format.version => {
                return Err(KvError::Newer { found, release, known: format.version });
            }
            Some((found, _)) if found == format.version => {}
            _ => kv.stamp(format)?,
        }
        Ok(kv)
    }

    /// Takes the lock of the store at `path` without reading it, so that a damaged store can be
    /// replaced. No monitor can open the store while the returned file is open.
    pub fn lock(path: &Path) -> Result<File, KvError> {
        let file = File::open(path).map_err(KvError::Io)?;
        take_lock(&file).map(|()| file)
    }

    pub fn load(&self) -> Result<BTreeMap<Vec<u8>, Vec<u8>>, KvError> {
        let txn = self.db.begin_read().map_err(kv_error)?;
        let table = match txn.open_table(TABLE) {
            Ok(table) => table,
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(BTreeMap::new()),
            Err(e) => return Err(kv_error(e)),
        };
        let mut all = BTreeMap::new();
        for entry in table.iter().map_err(kv_error)? {
            let (key, value) = entry.map_err(kv_error)?;
            all.insert(key.value().to_vec(), value.value().to_vec());
        }
        Ok(all)
    }

    /// All changes or none, durable when this returns.
    pub fn apply<'a>(
        &self,
        changes: impl IntoIterator<Item = &'a KvChange>,
    ) -> Result<(), KvError> {
        let txn = self.begin_write()?;
        {
            let mut table = txn.open_table(TABLE).map_err(kv_error)?;
            for change in changes {
                match change {
                    KvChange::Put { key, value } => {
                        table.insert(key.as_slice(), value.as_slice()).map_err(kv_error)?;
                    }
                    KvChange::Delete { key } => {
                        table.remove(key.as_slice()).map_err(kv_error)?;
                    }
                }
            }
        }
        txn.commit().map_err(kv_error)
    }

    /// Commits have two phases. With one, redb takes a bad checksum after a crash for a torn write and
    /// silently goes back one commit, which would drop an acknowledged change or a Paxos promise.
    fn begin_write(&self) -> Result<WriteTransaction, KvError> {
        let mut txn = self.db.begin_write().map_err(kv_error)?;
        txn.set_two_phase_commit(true);
        Ok(txn)
    }

    fn format(&self) -> Result<Option<(u32, String)>, KvError> {
        let txn = self.db.begin_read().map_err(kv_error)?;
        let table = match txn.open_table(FORMAT) {
            Ok(table) => table,
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
            Err(e) => return Err(kv_error(e)),
        };
        let row = table.get(()).map_err(kv_error)?;
        Ok(row.map(|row| (row.value().0, row.value().1.to_owned())))
    }

    fn stamp(&self, format: Format) -> Result<(), KvError> {
        let txn = self.begin_write()?;
        let mut table = txn.open_table(FORMAT).map_err(kv_error)?;
        table.insert((), (format.version, format.release)).map_err(kv_error)?;
        drop(table);
        if !txn.list_tables().map_err(kv_error)?.any(|table| table.name() == TABLE.name()) {
            // A new store has neither table, and opening makes one.
            txn.open_table(FIRST_TABLE).map_err(kv_error)?;
            txn.rename_table(FIRST_TABLE, TABLE).map_err(kv_error)?;
            txn.open_table(REFUSAL).map_err(kv_error)?;
        }
        txn.commit().map_err(kv_error)
    }
}

fn database_in(file: File) -> Result<Database, KvError> {
    Database::builder().create_with_backend(LockedFile(file)).map_err(kv_error)
}

/// A store's file whose lock has been taken. redb's own backend would release that lock, and take
/// locks of byte ranges, which a restore and earlier releases do not see.
#[derive(Debug)]
struct LockedFile(File);

impl StorageBackend for LockedFile {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.0.metadata()?.len())
    }
    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.0.read_exact_at(out, offset)?)
    }
    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.0.set_len(len)?)
    }
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.0.sync_data()?)
    }
    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.0.write_all_at(data, offset)?)
    }
    fn close(&self) -> Result<(), BackendError> {
        Ok(self.0.unlock()?)
    }
}

/// Takes the lock by which all releases exclude each other, until the file is closed.
fn take_lock(file: &File) -> Result<(), KvError> {
    file.try_lock().map_err(|e| match e {
        std::fs::TryLockError::WouldBlock => KvError::InUse,
        std::fs::TryLockError::Error(e) => KvError::Io(e),
    })
}

/// Makes redb look at both commits in its header if the one that is marked as current is the older.
///
/// The mark is a bit without a checksum, so a flip would undo an acknowledged commit. A crash between the phases of a
/// commit leaves the same header. Without the flag for two phases, redb takes the newer commit if all its checksums are
/// right, which is safe in both cases. docs/formats.md has the offsets.
fn prefer_newer_commit(file: &File) -> Result<(), KvError> {
    const FLAGS: usize = 9;
    const CURRENT: u8 = 1;
    const NEEDS_RECOVERY: u8 = 2;
    const TWO_PHASES: u8 = 4;
    const COMMITS: [usize; 2] = [64, 192];

    let mut header = [0; 320];
    file.read_exact_at(&mut header, 0).map_err(kv_error)?;
    // redb refuses a current commit that is damaged, and ignores the other.
    let [Some(first), Some(second)] = COMMITS.map(|at| verified_id(&header[at..])) else {
        return Ok(());
    };

    let ids = [first, second];
    let current = usize::from(header[FLAGS] & CURRENT);
    if header.starts_with(b"redb") && ids[current] < ids[1 - current] {
        let flags = header[FLAGS] & !TWO_PHASES | NEEDS_RECOVERY;
        file.write_all_at(&[flags], FLAGS as u64).map_err(KvError::Io)?;
    }
    Ok(())
}

/// Returns the ID of a commit in redb's header, if its checksum is right.
fn verified_id(commit: &[u8]) -> Option<u64> {
    let (fields, rest) = commit.split_at(112);
    let checksum = twox_hash::XxHash3_128::oneshot(fields).to_le_bytes();
    rest.starts_with(&checksum).then_some(u64::from_le_bytes(*fields.last_chunk()?))
}

impl crate::tokio_driver::Persist for Kv {
    fn persist(&self, changes: &mut dyn Iterator<Item = &KvChange>) -> Result<(), IoError> {
        self.apply(changes).map_err(|e| e.io_error())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::{NamedTempFile, TempPath};

    const FIRST: Format = Format { version: 1, release: "kermes 1" };

    fn scratch(name: &str) -> (TempPath, Kv) {
        let (file, path) = NamedTempFile::with_prefix(name).unwrap().into_parts();
        (path, Kv::create(file, FIRST).unwrap())
    }

    fn put(key: &str, value: &str) -> KvChange {
        KvChange::Put { key: key.into(), value: value.into() }
    }

    #[test]
    fn a_store_is_locked_as_long_as_it_is_open() {
        let (file, mut kv) = scratch("locked");
        for _ in ["created", "opened"] {
            assert!(matches!(Kv::lock(&file), Err(KvError::InUse)));
            assert!(matches!(Kv::open(&file, FIRST), Err(KvError::InUse)));

            drop(kv);
            drop(Kv::lock(&file).unwrap());
            kv = Kv::open(&file, FIRST).unwrap();
        }
    }

    #[test]
    fn changes_survive_reopening() {
        let (file, kv) = scratch("reopen");
        assert!(kv.load().unwrap().is_empty());
        kv.apply(&[put("a", "1"), put("b", "2")]).unwrap();
        kv.apply(&[KvChange::Delete { key: "a".into() }]).unwrap();
        assert!(matches!(Kv::lock(&file), Err(KvError::InUse)));
        drop(kv);
        let lock = Kv::lock(&file).unwrap();
        assert!(matches!(Kv::open(&file, FIRST), Err(KvError::InUse)));
        drop(lock);
        let kv = Kv::open(&file, FIRST).unwrap();
        assert_eq!(kv.load().unwrap(), BTreeMap::from([(b"b".to_vec(), b"2".to_vec())]));
    }

    #[test]
    fn a_flipped_bit_in_the_last_commit_is_refused_after_a_stop_and_after_a_crash() {
        let (file, kv) = scratch("flip");
        kv.apply(&[put("k", "older")]).unwrap();
        kv.apply(&[put("k", "passphrase")]).unwrap();
        let crashed = std::fs::read(&file).unwrap();
        drop(kv);
        for mut bytes in [std::fs::read(&file).unwrap(), crashed] {
            let at = bytes.windows(10).position(|w| w == b"passphrase").unwrap();
            bytes[at] ^= 1;
            std::fs::write(&file, bytes).unwrap();
            let loaded = Kv::open(&file, FIRST).and_then(|kv| kv.load());
            assert!(matches!(loaded, Err(KvError::Damaged(_))), "{loaded:?}");
        }
    }

    /// Returns the file as a crash leaves it after a dozen commits, the last of which stores `last`.
    fn crashed_after_commits(file: &Path, kv: &Kv) -> Vec<u8> {
        // The first commits change the size of the file.
        (0..12).for_each(|n| kv.apply(&[put("k", &n.to_string())]).unwrap());
        kv.apply(&[put("k", "the last value")]).unwrap();
        std::fs::read(file).unwrap()
    }

    fn value_in(file: &Path, bytes: &[u8]) -> Result<String, KvError> {
        std::fs::write(file, bytes).unwrap();
        let all = Kv::open(file, FIRST)?.load()?;
        Ok(String::from_utf8_lossy(&all[&b"k"[..]]).into())
    }

    #[test]
    fn a_flipped_bit_in_the_header_undoes_no_commit() {
        let (file, kv) = scratch("header");
        let crashed = crashed_after_commits(&file, &kv);
        drop(kv);
        for whole in [std::fs::read(&file).unwrap(), crashed] {
            // The flags, and the lowest byte of each commit's ID.
            let bits_of = |at| (0..5).map(move |shift| (at, 1 << shift));
            for (at, bit) in [9, 168, 296].into_iter().flat_map(bits_of) {
                let mut bytes = whole.clone();
                bytes[at] ^= bit;
                match value_in(&file, &bytes) {
                    Ok(value) => assert_eq!(value, "the last value", "byte {at}, bit {bit}"),
                    Err(e) => {
                        assert!(matches!(e, KvError::Damaged(_)) && (at, bit) != (9, 1), "{e}")
                    }
                }
            }
        }
    }

    #[test]
    fn a_commit_that_a_crash_has_torn_in_its_first_phase_is_left_out() {
        let (file, kv) = scratch("torn");
        let mut bytes = crashed_after_commits(&file, &kv);
        drop(kv);
        bytes[9] ^= 1;
        let at = bytes.windows(14).position(|w| w == b"the last value").unwrap();
        bytes[at / 4096 * 4096..][..4096].fill(0);
        assert_eq!(value_in(&file, &bytes).unwrap(), "11");
    }

    #[test]
    fn a_store_of_the_first_releases_is_migrated_and_then_refused_by_them() {
        let (file, kv) = scratch("first");
        drop(kv);
        std::fs::remove_file(&file).unwrap();
        let db = Database::create(&file).unwrap();
        let txn = db.begin_write().unwrap();
        txn.open_table(FIRST_TABLE).unwrap().insert(&b"a"[..], &b"1"[..]).unwrap();
        txn.commit().unwrap();
        drop(db);
        for version in [2, 2, 3] {
            let kv = Kv::open(&file, Format { version, release: "kermes 2" }).unwrap();
            assert_eq!(kv.load().unwrap(), BTreeMap::from([(b"a".to_vec(), b"1".to_vec())]));
        }
        let db = Database::open(&file).unwrap();
        let txn = db.begin_read().unwrap();
        let refusal = txn.open_table(FIRST_TABLE).unwrap_err().to_string();
        assert!(refusal.contains("which kermes 0.1.0 cannot read"), "{refusal}");
    }

    #[test]
    fn a_store_of_a_later_release_is_refused_by_name() {
        let (file, kv) = scratch("newer");
        drop(kv);
        drop(Kv::open(&file, Format { version: 2, release: "kermes 2" }).unwrap());
        assert_eq!(
            Kv::open(&file, FIRST).err().unwrap().to_string(),
            "the store has format 2, written by kermes 2; this release reads formats up to 1"
        );
    }
}
