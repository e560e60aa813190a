//! The steps that follow the preparation of a migration.

use super::pair::{self, FORMER_SOURCE, Found, Pair, advance, names, update};
use super::{MigrationError, Step, dependents, prepare, revert};
use crate::calls::clones::ParentImage;
use crate::calls::directory::{self, DIRECTORY, Source, TRASH};
use crate::calls::header;
use crate::calls::migration::{self as calls, description, state};
use crate::calls::snapshots::{self, Protection};
use crate::compiled::{Image, OpenDisk, Pool};
use crate::header::image::{DISCARDED, find};
use crate::header::migration::Role;
use crate::header::support;
use crate::notify::messages::{ClientId, Message, Operation};
use crate::notify::{self, Notifier};
use crate::operations::directory::{get_trash, listed_name};
use crate::operations::removal::{check_unused, remove_objects};
use crate::operations::{self, attend_and_close, detach_child};
use crate::{Cluster, Error, OpenError, Progress, found, served, trash};
use messenger::messages::Op;
use objecter::{Completion, Failure, Request};
use std::pin::pin;
use std::time::Duration;
use types::SnapId;
use types::errno::ENOENT;

/// A commit looks this often whether the clients have left the source.
const LEAVE_CHECKS: u32 = 20;
const LEAVE_PAUSE: Duration = Duration::from_millis(100);

/// What an abort does with the data that was written to the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writes {
    Keep,
    GiveUp,
}

pub async fn run(pool: &Pool, name: &str, step: Step, progress: Progress<'_>) -> Result<(), Error> {
    match (pair::find(pool, name).await?, step) {
        (Found::Pair(pair), Step::Execute) => Box::pin(execute(*pair, progress)).await,
        (Found::Pair(pair), step) if is_for_librbd(&pair, step) => {
            Err(MigrationError::Mirrored.into())
        }
        (Found::Pair(pair), Step::Commit) => Box::pin(commit(*pair, progress)).await,
        (Found::Pair(pair), Step::Abort) => Box::pin(abort(*pair, Writes::Keep, progress)).await,
        (Found::Pair(pair), Step::ForcedAbort) => {
            Box::pin(abort(*pair, Writes::GiveUp, progress)).await
        }
        (Found::Stranded(source), Step::ForcedAbort) => {
            source.check_present(SnapId::HEAD).await?;
            let record = source.migration.clone().ok_or(MigrationError::NotMigrating)?;
            Box::pin(restore(Pair { source: *source, record, target: None }, progress)).await
        }
        (Found::Stranded(_), _) => Err(MigrationError::TargetGone.into()),
        (Found::Committed { source, id, target }, Step::Commit) => {
            forget_source(&source, &id, target.as_deref()).await
        }
        (Found::Committed { .. }, _) => Err(MigrationError::State(state::EXECUTED).into()),
    }
}

/// Whether the step would leave the mirroring off that librbd's preparation has disabled.
fn is_for_librbd(pair: &Pair, step: Step) -> bool {
    // librbd cannot repeat a commit that has ended the target's record.
    let has_record = pair.target.as_ref().is_some_and(|target| target.migration.is_some());
    pair.record.mirroring && (step == Step::Abort || step == Step::Commit && has_record)
}

async fn execute(mut pair: Pair, progress: Progress<'_>) -> Result<(), Error> {
    if pair.source.role() != Role::Left {
        return Err(MigrationError::State(pair.record.state).into());
    }
    prepare::finish(&mut pair).await?;
    let (mut source, mut target) = (pair.source, pair.target.ok_or(OpenError::NoSuchImage)?);

    // The watch keeps an abort out.
    let disk = OpenDisk::open_known(target.clone()).await?;
    let work = async {
        if target.incomplete().is_some() {
            for image in [&mut source, &mut target] {
                let begin = async |image: &Image| match image.migration.as_ref().map(|it| it.state)
                {
                    Some(state::PREPARED) => Ok(vec![calls::set_state(state::EXECUTING, "")]),
                    Some(state::EXECUTING | state::EXECUTED) => Ok(Vec::new()),
                    state => Err(MigrationError::State(state.unwrap_or_default()).into()),
                };
                update(image, begin).await?;
            }
            disk.perform(&Operation::Migrate, progress).await?;
        }
        for image in [&mut source, &mut target] {
            advance(image, &[state::EXECUTING, state::EXECUTED], state::EXECUTED, "").await?;
        }
        Ok(notify::changed(&target).await?)
    };
    attend_and_close(disk.attend(), pin!(work), disk.close()).await
}

/// The target's record ends first, so that no abort returns to a source that lacks data.
async fn commit(mut pair: Pair, progress: Progress<'_>) -> Result<(), Error> {
    let of_target = pair.target.as_ref().and_then(|target| target.migration.as_ref());
    let state = of_target.unwrap_or(&pair.record).state;
    if state != state::EXECUTED || pair.record.state != state::EXECUTED {
        return Err(MigrationError::State(state).into());
    }
    if of_target.is_some() {
        prepare::finish(&mut pair).await?;
        wait_until_left(&pair.source).await?;
    }
    if let Some(target) = &pair.target {
        dependents::check_follow(&dependents::descendants_of(target).await?).await?;
    }

    let Pair { source, mut target, .. } = pair;
    if let Some(target) = &mut target {
        let end = async |target: &Image| match &target.migration {
            Some(record) if record.is_executed() => Ok(pair::end_record(record)),
            Some(record) => Err(MigrationError::State(record.state).into()),
            None => Ok(Vec::new()),
        };
        update(target, end).await?;
        notify::changed(target).await?;
    }
    // A refused abort of librbd may have taken it out of the trash.
    if let Some(name) = listed_name(&source.pool, &source.id).await? {
        trash::move_id(&source.pool, &name, &source.id, Source::Migration, Duration::ZERO).await?;
    }
    remove(source.clone(), progress).await?;
    forget_source(&source.pool, &source.id, target.as_ref()).await
}

/// Lets a client without a watch notice that the image's objects go (`header/presence.rs`).
async fn announce_removal(image: &Image) -> Result<(), Error> {
    let ops = vec![Op::stat(), header::set_metadata(&[(DISCARDED.into(), String::new())].into())];
    image.pool.write_when_full(&image.header(), ops).await?;

    let (cluster, pool) = (&image.pool.cluster, image.data.id);
    match cluster.request(Request::CreateSnapId { pool }).await {
        Ok(Completion::SnapId(snap)) => {
            cluster.request(Request::RemoveSnapId { pool, snap }).await?
        }
        Ok(_) => return Err(Failure::BadReply.into()),
        // The data pool was deleted, and the objects with it.
        Err(Failure::NoSuchPool | Failure::Errno(ENOENT)) => return Ok(()),
        Err(failure) => return Err(failure.into()),
    };
    Ok(())
}

/// A client that was silent during the preparation may still watch the source.
async fn wait_until_left(source: &Image) -> Result<(), Error> {
    for _ in 0..LEAVE_CHECKS {
        if check_unused(&source.pool, &source.id).await.is_ok() {
            return Ok(());
        }
        Notifier::new(source).notify(Message::Moved(ClientId::default())).await?;
        source.pool.cluster.sleep(LEAVE_PAUSE).await;
    }
    check_unused(&source.pool, &source.id).await
}

async fn forget_source(pool: &Pool, id: &str, target: Option<&Image>) -> Result<(), Error> {
    found(pool.write_when_full(TRASH, vec![directory::remove_trash(id)]).await)?;
    if let Some(target) = target {
        let op = Op::omap_rm_keys(&[FORMER_SOURCE]);
        target.pool.write_when_full(&target.header(), vec![op]).await?;
    }
    Ok(())
}

/// Removes an image that has neither a name nor clients, with its snapshots.
async fn remove(mut image: Image, progress: Progress<'_>) -> Result<(), Error> {
    image.refresh().await?;
    if !dependents::clones_of(&image).await?.is_empty() {
        return Err(Error::HasClones);
    }
    announce_removal(&image).await?;
    while let Some(snapshot) = image.snapshots.first() {
        let info = snapshot.info.clone();
        if snapshot.protection != Protection::None {
            let op = snapshots::set_protection(info.id, Protection::None);
            image.pool.write_when_full(&image.header(), vec![op]).await?;
        }
        operations::snapshots::remove(&image, &info.name, &info.kind, detach_child).await?;
        image.refresh().await?;
        if image.snapshot(info.id).is_some() {
            return Err(Error::HasClones);
        }
    }

    let detach = async |image: &Image, parent: &ParentImage| match parent.exists() {
        true => detach_child(image, parent).await,
        false => Ok(()),
    };
    remove_objects(&image, progress, detach).await
}

pub async fn abort(pair: Pair, writes: Writes, progress: Progress<'_>) -> Result<(), Error> {
    let Pair { mut source, record, mut target } = pair;
    let is_reverted =
        record.state == state::PREPARING || record.description == description::REVERTED;
    if !is_reverted {
        match &mut target {
            Some(target) if target.migration.is_some() => {
                return_to_source(&mut source, target, writes, progress).await?;
            }
            // librbd's abort has removed it.
            None if record.state == state::ABORTING => {}
            // A commit has begun.
            _ => return Err(MigrationError::State(state::EXECUTED).into()),
        }
    }
    restore(Pair { source, record, target }, progress).await
}

/// Removes the target, of which the source needs nothing more, and gives the source its name.
async fn restore(pair: Pair, progress: Progress<'_>) -> Result<(), Error> {
    let Pair { mut source, record, target } = pair;
    advance(&mut source, &[record.state, state::ABORTING], state::ABORTING, description::REVERTED)
        .await?;

    if let Some(target) = target {
        discard(target, &record.name, progress).await?;
    }
    if let Ok(entry) = get_trash(&source.pool, &source.id).await {
        trash::take_name(&source.pool, &entry.name, &source.id).await?;
        trash::add_entry(&source.pool, &entry.name, &source.id).await?;
        source.pool.write(TRASH, vec![directory::remove_trash(&source.id)]).await?;
    }
    let end = async |now: &Image| Ok(Vec::from_iter(names(now, &record.id).then(calls::remove)));
    update(&mut source, end).await?;
    Ok(notify::changed(&source).await?)
}

/// Removes a target that has nothing that its source lacks.
pub async fn discard(target: Image, name: &str, progress: Progress<'_>) -> Result<(), Error> {
    // The name goes first: without its record the target would read zeros for its source's data.
    release_name(&target.pool, name, &target.id).await?;
    // librbd's abort would copy from it again.
    target.pool.write_when_full(&target.header(), vec![calls::remove()]).await?;
    remove(target, progress).await
}

/// Fails if a third image has the name under which the source is in the trash.
async fn check_name(source: &Image, target: &Image) -> Result<(), Error> {
    let Ok(entry) = get_trash(&source.pool, &source.id).await else { return Ok(()) };
    match find(&source.pool, &entry.name).await {
        Ok(id) if id != source.id && id != target.id => {
            Err(MigrationError::NameTaken(entry.name).into())
        }
        _ => Ok(()),
    }
}

/// Fails unless the target's changes can be copied to the source.
async fn check_revertible(source: &Image, target: &Image) -> Result<(), Error> {
    support::check_features_for_writes(source)?;
    support::check_features_for_writes(target)?;
    match target.versions(0).await {
        Err(Failure::NoSuchPool) => Err(MigrationError::TargetGone.into()),
        versions => Ok(versions.map(drop)?),
    }
}

/// Makes the target read-only, and gives the source its data, its clones and its group.
async fn return_to_source(
    source: &mut Image,
    target: &mut Image,
    writes: Writes,
    progress: Progress<'_>,
) -> Result<(), Error> {
    if writes == Writes::Keep {
        check_revertible(source, target).await?;
    }
    served::check_not(target).await?;
    check_unused(&target.pool, &target.id).await?;
    check_name(source, target).await?;
    dependents::check_follow(&dependents::descendants_of(target).await?).await?;
    let record = target.migration.clone().ok_or(MigrationError::NotMigrating)?;
    let close = async |target: &Image| {
        let mut all = target.snapshots.iter().map(|snapshot| &snapshot.info);
        if let Some(newer) = all.find(|info| record.original_of(info.id).is_none()) {
            return Err(MigrationError::NewerSnapshot(newer.name.clone()).into());
        }
        let description = match target.role() {
            Role::Target { is_complete: true, .. } => description::COMPLETE,
            Role::Target { .. } => "",
            _ => return Err(MigrationError::NotMigrating.into()),
        };
        Ok(vec![calls::set_state(state::ABORTING, description)])
    };
    update(target, close).await?;
    if let Err(opened) = check_unused(&target.pool, &target.id).await {
        if record.state != state::ABORTING {
            advance(target, &[state::ABORTING], record.state, "").await?;
        }
        return Err(opened);
    }

    let moved = [state::PREPARED, state::EXECUTING, state::EXECUTED, state::ABORTING];
    advance(source, &moved, state::ABORTING, description::RETURNING).await?;
    if writes == Writes::Keep {
        revert::run(source, target, progress).await?;
    }
    let removed = revert::label_snapshots(source, target, &record).await?;
    dependents::move_all(target, source, |id| record.original_of(id)).await?;
    revert::remove_snapshots(source, &removed).await
}

pub async fn release_name(pool: &Pool, name: &str, id: &str) -> Result<(), Error> {
    let name = listed_name(pool, id).await?.unwrap_or_else(|| name.into());
    if find(pool, &name).await.is_ok_and(|named| named == id) {
        pool.remove(&directory::id_object(&name)).await?;
    }
    if listed_name(pool, id).await?.is_some() {
        pool.write_when_full(DIRECTORY, vec![directory::remove(&name, id)]).await?;
    }
    Ok(())
}
