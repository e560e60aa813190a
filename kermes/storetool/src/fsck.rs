//! `kermes store fsck`.

mod data;

use super::shard::{Mode, Next, Readers, Shard};
use super::{DeviceArgs, print_json};
use anyhow::Result;
use cli::connect::{Format, human_bytes};
use cli::out::Lines;
use cli::progress::Progress;
use data::DataCheck;
use osd::inventory::check::InventoryCheck;
use seastore::sharing::Owners;
use seastore::{Check, CheckStep, Finding, ObjectName, ObjectScan, ReadError, Superblock};
use serde_json::json;
use std::ops::Range;
use types::node::BLOCK_SIZE;
use types::{HObject, PgId};

struct Fsck {
    args_format: Format,
    out: Lines,
    found: Vec<(Option<u16>, Finding)>,
    /// What is wrong without being damage, because the OSD corrects it by itself.
    notes: Vec<String>,
    owners: Owners,
    objects: u64,
    data_bytes: u64,
    progress: Progress,
}

pub fn fsck(args: &DeviceArgs, deep: bool) -> Result<i32> {
    let (device, superblock) = args.open()?;
    let mut fsck = Fsck {
        args_format: args.format,
        out: Lines::new(),
        found: Vec::new(),
        notes: Vec::new(),
        owners: Owners::new(superblock),
        objects: 0,
        data_bytes: 0,
        progress: Progress::new("fsck"),
    };
    for offset in superblock.offsets() {
        let why = match device.read(offset, BLOCK_SIZE) {
            Ok(block) => Superblock::decode(&block).err().map(|e| e.to_string()),
            Err(e) => Some(e.to_string()),
        };
        if let Some(why) = why {
            let finding = Finding::new(format!("a copy of the superblock is damaged ({why})"));
            fsck.say(None, finding.at(offset))?;
        }
    }
    let readers = Readers::new(device);
    for index in 0..superblock.shards {
        fsck.shard(&readers, superblock, index, deep)?;
    }
    fsck.end(superblock, deep)
}

impl Fsck {
    fn say(&mut self, shard: Option<u16>, finding: Finding) -> Result<()> {
        if self.args_format == Format::Plain {
            self.progress.hide();
            match shard {
                Some(shard) => self.out.line(format_args!("shard {shard}: {finding}"))?,
                None => self.out.line(&finding)?,
            }
            self.out.flush()?;
        }
        self.found.push((shard, finding));
        Ok(())
    }

    fn shard(&mut self, readers: &Readers, sb: Superblock, index: u16, deep: bool) -> Result<()> {
        let of = format!("shard {} of {}", index + 1, sb.shards);
        self.progress.show(&format!("{of}: journal"));
        let mut shard = match Shard::mount(readers, sb, index, Mode::Look) {
            Ok(shard) => shard,
            Err(e) => {
                let root = e.root_cause().to_string();
                return self.say(Some(index), Finding::new(format!("cannot be mounted: {root}")));
            }
        };
        for finding in shard.outdated().into_iter().chain(shard.unreadable_last_writes()) {
            self.say(Some(index), finding)?;
        }
        // A shard whose journal could not be replayed in full may claim what it has released since.
        if shard.outdated().is_empty() {
            for conflict in self.owners.claim(index, &shard.store.owned_segments()) {
                let what = format!("shard {} owns this segment too", conflict.shards[0]);
                self.say(Some(index), Finding::new(what).at(conflict.device_offset))?;
            }
        }
        let pages = shard.store.statfs().metadata / BLOCK_SIZE as u64;
        let mut check = Check::new(&shard.store);
        loop {
            let step = shard.store.check_step(&mut check);
            for finding in check.take_findings() {
                self.say(Some(index), finding)?;
            }
            match step {
                CheckStep::Again => shard.store.trim_cache(),
                CheckStep::Fetch(misses) => {
                    for (i, error) in shard.fetch(&misses)? {
                        check.failed(&misses[i], error);
                    }
                }
                CheckStep::Done => break,
            }
            let done = check.progress().1;
            self.progress.bar(&format!("{of}: metadata"), done, pages);
        }
        self.objects += check.progress().0;
        self.inventories(&mut shard, &of)?;
        if deep { self.data(&mut shard, &of) } else { Ok(()) }
    }

    /// Compares each PG's count of objects and its index of clones with its objects.
    fn inventories(&mut self, shard: &mut Shard<'_>, of: &str) -> Result<()> {
        let pgs = Vec::from_iter(shard.store.collections().map(|(pg, _)| pg));
        for (done, pg) in pgs.iter().enumerate() {
            self.progress.bar(&format!("{of}: PGs"), done as u64, pgs.len() as u64);
            // Metadata that cannot be read have been reported as faults.
            for finding in inventory_findings(shard, *pg).unwrap_or_default() {
                let note = format!("pg {pg}: {finding}; its next scrub corrects that");
                if self.args_format == Format::Plain {
                    self.progress.hide();
                    self.out.line(format_args!("note: {note}"))?;
                }
                self.notes.push(note);
            }
        }
        Ok(())
    }

    /// Reads every block of every object, and one that clones share only once.
    fn data(&mut self, shard: &mut Shard<'_>, of: &str) -> Result<()> {
        let all = shard.store.statfs().data + shard.store.statfs().saved;
        let mut scan = ObjectScan::new(&shard.store, &HObject::min(), &HObject::max());
        let mut check = DataCheck::default();
        loop {
            let found = match shard.next_objects(&mut scan)? {
                Next::Objects(found) => found,
                // The check has said it.
                Next::Lost(_) => continue,
                Next::Done => break,
            };
            for (o, info) in found {
                self.large_values(shard, &o)?;
                check.read(shard, o, info.size, |bytes| {
                    self.progress.bar(&format!("{of}: data"), bytes, all)
                })?;
            }
            if check.has_failed_reads() {
                self.name_damage(shard, &mut check)?;
            }
        }

        self.name_damage(shard, &mut check)?;
        self.data_bytes += check.bytes();
        Ok(())
    }

    fn name_damage(&mut self, shard: &mut Shard<'_>, check: &mut DataCheck) -> Result<()> {
        let damaged = check.take_damaged(shard)?;
        damaged.into_iter().try_for_each(|(o, range)| self.name_blocks(shard, &o, range))
    }

    /// Reads the xattrs and omap values of `o` that are stored as data blocks.
    fn large_values(&mut self, shard: &mut Shard<'_>, o: &ObjectName) -> Result<()> {
        for value in shard.look(|store| store.large_values(o))? {
            let Some((_, error)) = shard.fetch(&[value.miss])?.pop() else {
                self.data_bytes += value.len as u64;
                continue;
            };
            let (what, device_offset) = match error {
                ReadError::Corrupt(c) => {
                    ("does not match its checksum".into(), Some(c.device_offset))
                }
                ReadError::Io { device_offset, error, .. } => {
                    (format!("cannot be read ({error})"), Some(device_offset))
                }
                other => (format!("cannot be read ({other})"), None),
            };
            let finding = Finding::new(format!("the value of {} {what}", value.key)).of(o.clone());
            self.say(Some(shard.index), Finding { device_offset, ..finding })?;
        }
        Ok(())
    }

    /// Reads block by block what could not be read as one.
    fn name_blocks(
        &mut self,
        shard: &mut Shard<'_>,
        o: &ObjectName,
        range: Range<u64>,
    ) -> Result<()> {
        let mut last = None;
        for offset in range.step_by(BLOCK_SIZE) {
            let Err(error) = shard.read(o, offset, BLOCK_SIZE as u64)?.result else { continue };
            let finding = finding_of(o, offset, &error);
            // Metadata that are lost concern many blocks; the check has named their page.
            if last.as_ref() != Some(&finding.device_offset) {
                last = Some(finding.device_offset);
                self.say(Some(shard.index), finding)?;
            }
        }
        Ok(())
    }

    fn end(mut self, sb: Superblock, deep: bool) -> Result<i32> {
        self.progress.hide();
        let count = self.found.len();
        match self.args_format {
            Format::Plain => {
                let read = match deep {
                    true => format!(", {} of data read", human_bytes(self.data_bytes)),
                    false => String::new(),
                };
                let verdict = match count {
                    0 => "clean".to_owned(),
                    1 => "1 fault".to_owned(),
                    n => format!("{n} faults"),
                };
                let (shards, objects) = (sb.shards, self.objects);
                self.out
                    .line(format_args!("{shards} shards, {objects} objects{read}: {verdict}"))?;
                self.out.flush()?;
            }
            Format::Json => {
                let faults: Vec<_> = self
                    .found
                    .iter()
                    .map(|(shard, f)| {
                        json!({
                            "shard": shard, "what": f.what,
                            "object": f.object.as_ref().map(|o| o.to_string()),
                            "device_offset": f.device_offset,
                        })
                    })
                    .collect();
                print_json(&json!({
                    "shards": sb.shards, "objects": self.objects, "deep": deep,
                    "data_bytes_read": self.data_bytes, "faults": faults, "notes": self.notes,
                }));
            }
        }
        Ok((count > 0) as i32)
    }
}

fn inventory_findings(shard: &mut Shard<'_>, pg: PgId) -> Result<Vec<String>> {
    let Some(mut check) = shard.look(|store| InventoryCheck::begin(store, pg))? else {
        return Ok(Vec::new());
    };
    while !shard.look(|store| check.step(store))? {
        shard.store.trim_cache();
    }
    Ok(check.findings())
}

/// What the error of a read of one block at `offset` of an object means.
pub fn finding_of(o: &ObjectName, offset: u64, error: &ReadError) -> Finding {
    let bytes = format!("its 4096 bytes from {offset} on");
    match error {
        ReadError::Corrupt(c) if c.candidate.is_some() => {
            let what = format!("{bytes} are quarantined; see `kermes store accept-blocks --help`");
            Finding::new(what).of(o.clone()).at(c.device_offset)
        }
        ReadError::Corrupt(c) => {
            let (found, expected) = (c.found, c.expected);
            let what = format!("{bytes} have checksum {found:#010x}, not {expected:#010x}");
            Finding::new(what).of(o.clone()).at(c.device_offset)
        }
        ReadError::Io { device_offset, error, .. } => {
            Finding::new(format!("{bytes} cannot be read ({error})"))
                .of(o.clone())
                .at(*device_offset)
        }
        ReadError::Metadata { device_offset, .. } => {
            Finding::new(format!("{bytes} and more cannot be found: their metadata are damaged"))
                .of(o.clone())
                .at(*device_offset)
        }
        other => Finding::new(format!("{bytes}: {other}")).of(o.clone()),
    }
}
