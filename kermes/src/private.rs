//! Stores, keyrings and their directories are their owner's alone: a monitor's store has every key of the
//! cluster. They are made so, and closed where an earlier release or a copy left them open.

use anyhow::Context;
use std::fmt::Write;
use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use types::node::LogLevel;

/// What all but the owner may do with a file.
const OTHERS: u32 = 0o077;

/// A line to log.
pub type Note = (LogLevel, String);

/// Makes a directory for its owner alone, and those above it as usual. One that is there stays as it is.
pub fn make_directory(path: &Path) -> anyhow::Result<()> {
    let made = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    match made.and_then(|()| DirBuilder::new().mode(0o700).create(path)) {
        Err(e) if e.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        made => made.with_context(|| format!("cannot make {}", path.display())),
    }
}

/// Gives a file that root has just created in `directory` to that directory's owner. Files of other
/// users stay theirs.
pub fn give_to_owner_of(directory: &Path, file: &File) -> io::Result<()> {
    let directory = directory.metadata()?;
    if file.metadata()?.uid() != 0 || directory.uid() == 0 {
        return Ok(());
    }
    std::os::unix::fs::fchown(file, Some(directory.uid()), Some(directory.gid()))
}

/// Makes a new file durable together with its name, and with the directories above it, which may be
/// new too. It stops at a directory that this user cannot read, and so has not made, or at a mount point.
pub fn sync_with_directories(path: &Path) -> io::Result<()> {
    let path = path.canonicalize()?;
    let file_system = path.metadata()?.dev();
    for step in path.ancestors() {
        match File::open(step) {
            Ok(file) if file.metadata()?.dev() == file_system => file.sync_all()?,
            Err(e) if e.kind() != ErrorKind::PermissionDenied => return Err(e),
            _ => break,
        }
    }
    Ok(())
}

/// Closes files and directories to all but their owner. Block devices are the system's and stay as
/// they are, and so does what cannot be changed: that is no reason not to serve.
pub fn close(paths: &[&Path]) -> Vec<Note> {
    let mut closed = String::new();
    let mut notes = Vec::new();
    for path in paths {
        // What is not there is missed where it is needed.
        let Ok(found) = path.metadata() else { continue };
        let mode = found.permissions().mode() & 0o7777;
        if mode & OTHERS == 0 || !(found.is_file() || found.is_dir()) {
            continue;
        }
        let changed = std::fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS));
        let path = path.display();
        match changed {
            Ok(()) => {
                let comma = if closed.is_empty() { "" } else { ", " };
                write!(closed, "{comma}{path} (its mode was {mode:04o})").expect("memory");
            }
            Err(e) => {
                let text =
                    format!("{path} is open to other users (mode {mode:04o}), and stays so: {e}");
                notes.push((LogLevel::Warn, text));
            }
        }
    }
    if !closed.is_empty() {
        notes.push((LogLevel::Warn, format!("closed to other users: {closed}")));
    }
    notes
}

/// Closes a monitor's store, and its directory if that holds nothing else: others may have business with
/// what lies beside it.
pub fn close_store(directory: &Path, store: &Path) -> Vec<Note> {
    let is_the_monitors = |name: &str| store.ends_with(name) || name.ends_with("keyring");
    let entries = directory.read_dir().into_iter().flatten().flatten();
    let shared = entries.map(|e| e.file_name()).find(|n| !is_the_monitors(&n.to_string_lossy()));
    let Some(other) = shared else { return close(&[directory, store]) };
    let mut notes = close(&[store]);
    let mode = directory.metadata().map_or(0, |m| m.permissions().mode() & 0o7777);
    if mode & OTHERS != 0 {
        let (directory, other) = (directory.display(), other.display());
        let text = format!(
            "{directory} is open to other users (mode {mode:04o}), and stays so: {other} is in it too"
        );
        notes.push((LogLevel::Warn, text));
    }
    notes
}

/// Closes the directory of a `kermes dev` cluster and those of its daemons, and says so on stderr.
pub fn close_cluster(directory: &Path) {
    let entries = directory.read_dir().into_iter().flatten().flatten().map(|e| e.path());
    let of_osds = entries.filter(|path| path.join("keyring").exists());
    let all: Vec<PathBuf> = std::iter::once(directory.to_owned()).chain(of_osds).collect();
    let all: Vec<&Path> = all.iter().map(PathBuf::as_path).collect();
    close(&all).iter().for_each(|(_, text)| runtime::reportln!("{text}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Directory(tempfile::TempDir);
    impl Directory {
        fn new(name: &str) -> Self {
            Self(tempfile::TempDir::with_prefix(name).unwrap())
        }
        fn file(&self, name: &str, mode: u32) -> PathBuf {
            let path = self.0.path().join(name);
            std::fs::write(&path, "").unwrap();
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            path
        }
    }

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn only_the_last_directory_is_made_private() {
        let d = Directory::new("make-directory");
        let path = d.0.path().join("a/b");
        make_directory(&path).unwrap();
        make_directory(&path).unwrap();
        assert_eq!(mode(&path), 0o700);
        assert_ne!(mode(&d.0.path().join("a")) & 0o055, 0);
        let file = d.file("f", 0o600);
        assert!(make_directory(&file).is_err());
    }

    #[test]
    fn a_store_of_an_earlier_release_is_closed_once() {
        let d = Directory::new("close-store");
        std::fs::set_permissions(d.0.path(), Permissions::from_mode(0o755)).unwrap();
        let store = d.file("store.redb", 0o644);
        let notes = close_store(d.0.path(), &store);
        assert_eq!((mode(d.0.path()), mode(&store)), (0o700, 0o600));
        let [(LogLevel::Warn, text)] = &notes[..] else { panic!("{notes:?}") };
        assert!(
            text.contains("(its mode was 0755), ")
                && text.ends_with("store.redb (its mode was 0644)")
        );
        assert_eq!(close_store(d.0.path(), &store), []);
    }

    #[test]
    fn a_directory_with_other_things_stays_open() {
        let d = Directory::new("shared");
        std::fs::set_permissions(d.0.path(), Permissions::from_mode(0o755)).unwrap();
        let (store, page) = (d.file("store.redb", 0o644), d.file("index.html", 0o644));
        let notes = close_store(d.0.path(), &store);
        assert_eq!((mode(d.0.path()), mode(&store), mode(&page)), (0o755, 0o600, 0o644));
        assert!(notes[1].1.ends_with("(mode 0755), and stays so: index.html is in it too"));
    }

    #[test]
    fn only_files_and_directories_are_closed() {
        let d = Directory::new("others");
        let socket = d.0.path().join("socket");
        let _listener = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        std::fs::set_permissions(&socket, Permissions::from_mode(0o666)).unwrap();
        assert_eq!(close(&[&socket, &d.0.path().join("none")]), []);
        assert_eq!(mode(&socket), 0o666);
    }
}
