//! Moves an OSD to a new drive as docs/rescue.md says, with the real `kermes store`. That works on
//! files, so the simulated drives are copied to a temporary directory and back.

use super::{Checked, Trial, status};
use crate::check::stores::{Held, pgs_on};
use crate::disk::Disk;
use crate::rare::Rare;
use clap::Parser;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use types::node::BLOCK_SIZE;
use types::{OsdId, PgId};

/// The exit code of a command that could not run.
const FAILED: i32 = 2;

#[derive(Parser)]
struct Store {
    #[command(flatten)]
    args: storetool::StoreArgs,
}

/// Runs `kermes store`, and returns its exit code.
fn store(words: &[&str], device: &Path, file: &Path) -> i32 {
    let paths = ["--device", &device.to_string_lossy(), "--file", &file.to_string_lossy()]
        .map(str::to_owned);
    let words = ["store"].iter().chain(words).map(|word| (*word).to_owned());
    storetool::run(&Store::parse_from(words.chain(paths)).args).unwrap_or(FAILED)
}

/// A file cannot refuse a read, so an unreadable block is saved as zeros, as `ddrescue` does.
fn save(disk: &Disk, path: &Path) -> io::Result<()> {
    let file = std::fs::File::create(path)?;
    file.set_len(disk.size())?;
    let mut readable = disk.blocks().iter().filter(|(offset, _)| !disk.stays_unreadable(**offset));
    readable.try_for_each(|(offset, block)| file.write_all_at(block, *offset))
}

fn load(path: &Path) -> io::Result<Disk> {
    let image = std::fs::read(path)?;
    let mut disk = Disk::new(image.len() as u64);
    let blocks = image.chunks(BLOCK_SIZE).zip((0..).step_by(BLOCK_SIZE));
    for (block, offset) in blocks.filter(|(block, _)| **block != [0; BLOCK_SIZE]) {
        disk.write_now(offset, block);
    }
    Ok(disk)
}

/// Returns the new drive with these PGs, or `None` if one cannot be exported.
fn copy_pgs(old: &Disk, new: &Disk, pgs: &BTreeSet<PgId>) -> io::Result<Option<Disk>> {
    let directory = tempfile::tempdir()?;
    let [from, to] = ["old", "new"].map(|name| directory.path().join(name));
    save(old, &from)?;
    save(new, &to)?;

    for pg in pgs.iter().map(PgId::to_string) {
        let file = directory.path().join(&pg);
        if store(&["export", "--pg", &pg, "--skip-damaged"], &from, &file) == FAILED {
            return Ok(None);
        }
        if store(&["import"], &to, &file) == FAILED {
            return Err(io::Error::other(format!("the export of pg {pg} cannot be imported")));
        }
    }
    load(&to).map(Some)
}

/// Returns false, and leaves the stopped OSD as it is, if its PGs cannot be exported.
pub(super) fn rescue(trial: &mut Trial<'_>, osd: u32) -> Checked<bool> {
    let host = trial.host_of(osd);
    assert!(!trial.cluster.world.is_running(host), "osd.{osd} runs");
    let mut old = trial.cluster.world.host(host).disk.clone();
    old.flush();
    let Some(Held { mut pgs, has_chunks }) = pgs_on(&old).filter(|_| old.traits().is_none()) else {
        return Ok(false);
    };
    // `kermes store info` also lists the PGs of which the OSD has only chunks.
    if let Some(map) = status::map(&trial.cluster).filter(|_| has_chunks) {
        pgs.extend(map.pgs_of_pool(trial.probe.pool));
    }

    // An import needs some free space, which only the stores of small worlds are sure to have.
    let bytes = if trial.drives.walk.is_some() { old.size() } else { 2 * trial.plan.disk_bytes };
    let new = trial.cluster.empty_disk_for(OsdId(osd), bytes);
    let copied = copy_pgs(&old, &new, &pgs);
    let Some(new) = copied.map_err(|error| format!("osd.{osd} is not rescued: {error}"))? else {
        return Ok(false);
    };

    if old.has_unreadable_journal_end() {
        // Zeros in a record that none confirms look like a torn write.
        trial.oracle.on_writes_given_up(trial.cluster.world.now(), osd);
    }
    trial.note(&format!("osd.{osd} is moved to a new drive"));
    trial.cluster.world.coverage.note(Rare::Rescued);
    trial.cluster.world.host(host).disk = new;
    trial.cluster.world.host(host).disk.keep_overwritten_blocks();
    Ok(true)
}
