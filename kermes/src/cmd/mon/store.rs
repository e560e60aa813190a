//! A monitor's store as a file in its data directory: created, replaced and opened.

use super::store_path;
use crate::private;
use anyhow::Context;
use mon::kv::KvMap;
use runtime::kv::{Format, Kv, KvError};
use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use types::node::KvChange;

const FORMAT: Format = Format { version: mon::kv::FORMAT_VERSION, release: mon::VERSION };
const HOW_TO_REPLACE: &str =
    "`kermes mon join --force` replaces it from other monitors, `kermes mon rebuild` from the OSDs";

/// Writes a new store into `data`, in place of any that is there.
///
/// The store gets its name only when it is complete and durable, so a crash leaves the old one or the
/// new one. It belongs to the directory's owner: root runs these commands on a directory that systemd
/// has given to the service's user, and systemd does not change owners there again.
pub fn write(data: &Path, changes: &[KvChange]) -> anyhow::Result<()> {
    private::make_directory(data)?;
    let path = store_path(data);
    let partial = path.with_extension("new");
    let written = || -> anyhow::Result<()> {
        // An interrupted attempt may have left one.
        let _ = std::fs::remove_file(&partial);
        let mut options = OpenOptions::new();
        let file = options.read(true).write(true).create_new(true).mode(0o600).open(&partial)?;
        private::give_to_owner_of(data, &file)?;
        Kv::create(file.try_clone()?, FORMAT)?.apply(changes)?;
        file.sync_all()?;
        std::fs::rename(&partial, &path)?;
        Ok(private::sync_with_directories(&path)?)
    };
    written().with_context(|| format!("cannot write {}", path.display()))?;
    for (_, text) in private::close_store(data, &path) {
        runtime::reportln!("{text}");
    }
    Ok(())
}

/// Keeps monitors from opening the store in `data`, if there is one, while the result lives.
pub fn lock(data: &Path) -> anyhow::Result<Option<File>> {
    let path = store_path(data);
    path.exists().then(|| Kv::lock(&path)).transpose().with_context(|| path.display().to_string())
}

/// Opens and verifies the store in `data`, and reads all of it.
pub fn open(data: &Path) -> anyhow::Result<(Kv, KvMap)> {
    let path = store_path(data);
    // redb reads its allocator's pages before it can verify them, and panics on some kinds of damage.
    let (usual_hook, name) = (std::panic::take_hook(), path.display().to_string());
    std::panic::set_hook(Box::new(move |panic| {
        let why = KvError::Damaged(panic.to_string().replace('\n', " "));
        runtime::reportln!("kermes: {name}: {why}; {HOW_TO_REPLACE}");
        std::process::exit(1);
    }));
    let opened = Kv::open(&path, FORMAT).and_then(|kv| kv.load().map(|all| (kv, all)));
    std::panic::set_hook(usual_hook);
    opened.map_err(|why| match why {
        KvError::Damaged(_) => anyhow::anyhow!("{}: {why}; {HOW_TO_REPLACE}", path.display()),
        _ => anyhow::anyhow!("{}: {why}", path.display()),
    })
}
