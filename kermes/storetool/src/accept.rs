//! `kermes store accept-blocks`.

use super::shard::{Mode, Readers, sentence};
use super::show::find;
use super::writer::Writer;
use super::{DeviceArgs, print_json};
use anyhow::{Result, ensure};
use cli::connect::Format;
use cli::progress::Progress;
use seastore::{ReadError, TxnOp};
use serde_json::json;
use types::node::BLOCK_SIZE;

/// Makes the quarantined blocks of one object readable.
pub fn command(args: &DeviceArgs, name: &str) -> Result<i32> {
    let (device, sb) = args.open()?;
    crate::check_not_reused(&device, &sb)?;
    ensure!(!sb.is_resharding(), "resharding is unfinished; `kermes store reshard` continues it");
    let readers = Readers::new(device);
    let (mut shard, object, info) = find(&readers, sb, Mode::Look, name)?;
    let mut progress = Progress::new("accept-blocks");
    let (mut writes, mut unreadable) = (Vec::new(), 0);
    for offset in (0..info.size).step_by(BLOCK_SIZE) {
        progress.bar("reading", offset, info.size);
        let candidate = match shard.read(&object, offset, BLOCK_SIZE as u64)?.result {
            Ok(_) => continue,
            Err(ReadError::Corrupt(corrupt)) => corrupt.candidate.map(|block| *block),
            Err(ReadError::Io { .. }) => None,
            Err(error) => return Err(sentence(&error)),
        };
        let Some(mut data) = candidate else {
            unreadable += 1;
            continue;
        };
        data.truncate((info.size - offset) as usize);
        writes.push(TxnOp::Write { o: object.clone(), offset, data });
    }
    let (index, accepted) = (shard.index, writes.len());
    drop((shard, progress));
    if accepted > 0 {
        let sb = crate::prepare_for_writing(&readers.device, sb)?;
        let mut writer = Writer::mount(&readers, sb, index)?;
        for write in writes {
            writer.commit(index, vec![write])?;
        }
    }
    match args.format {
        Format::Plain => println!("{accepted} blocks accepted, {unreadable} still unreadable"),
        Format::Json => print_json(&json!({ "accepted": accepted, "unreadable": unreadable })),
    }
    Ok((unreadable > 0) as i32)
}
