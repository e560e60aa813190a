//! The first step of a migration. The target is created while the source is still in use. Then one
//! write, under the source's lock, moves the image.

use super::pair::{self, Found, Pair, advance, names, update};
use super::steps::Writes;
use super::{MigrationError, Target, dependents, steps, target};
use crate::calls::directory::{Source, trash_state};
use crate::calls::features::{self, operation};
use crate::calls::migration::{self as calls, Migration, description, end, state};
use crate::calls::snapshots::Kind;
use crate::compiled::{Image, OpenDisk, Pool};
use crate::erased::AnyCluster;
use crate::error::NEEDS_LAYERING;
use crate::header::migration::Role;
use crate::header::support;
use crate::notify::Notifier;
use crate::notify::messages::{ClientId, Message, read_response};
use crate::operations::attend_and_close;
use crate::operations::directory::{get_trash, listed_name};
use crate::{At, Error, ImageRef, OpenError, create, notify, open, pools, served, trash};
use objecter::{Failure, WatcherId};
use std::pin::pin;
use std::time::Duration;
use types::errno::EOPNOTSUPP;

pub async fn run(pool: &Pool, name: &str, target: Target<'_, AnyCluster>) -> Result<(), Error> {
    // The source of another migration may have had the name.
    let is_other =
        open(pool, ImageRef::Name(name), At::Head).await.is_ok_and(|it| it.migration.is_none());
    if !is_other
        && let Ok(Found::Pair(pair)) = pair::find(pool, name).await
        && resume(*pair, &target).await?
    {
        return Ok(());
    }

    let mut source = open(pool, ImageRef::Name(name), At::Head).await?;
    let options = create::Options { size: source.size, ..target.options.clone() };
    for id in [target.pool.id].into_iter().chain(options.data_pool) {
        Pool { id, ..target.pool.clone() }.check_room("rbd_data").await?;
    }
    let options = &create::prepare(target.pool, target.name, &options).await?;
    let target = &Target { options, ..target };
    check_source(&source).await?;
    check_target(&source, target).await?;
    check_descendants(&source, target).await?;
    check_watchers(&source, target, None).await?;

    let id = create::new_id(target.pool);
    let record = Migration {
        description: description::IN_USE.into(),
        ..target::record(end::SOURCE, target.pool, target.name, &id)
    };
    let begin = async |source: &Image| {
        support::check_not_migrating(source)?;
        Ok(vec![calls::set(&record)])
    };
    update(&mut source, begin).await?;

    if let Err(error) = Box::pin(create_and_move(&mut source, target, &id)).await {
        let _ = Box::pin(clean_up(source, target, &id)).await;
        return Err(error);
    }
    source.refresh().await?;
    finish(&mut pair::of_source(source).await?).await
}

/// Undoes the attempt with the target `id`, unless it has moved the image before a timeout.
async fn clean_up(
    mut source: Image,
    target: &Target<'_, AnyCluster>,
    id: &str,
) -> Result<(), Error> {
    source.refresh().await?;
    let is_reverted = |record: &Migration| record.description == description::REVERTED;
    if !names(&source, id) || source.migration.as_ref().is_some_and(is_reverted) {
        // Another command ends this attempt, and may have looked for its target too early.
        steps::release_name(target.pool, target.name, id).await?;
        let image = open(target.pool, ImageRef::Id(id), At::Head).await?;
        return steps::discard(image, target.name, &|_, _| ()).await;
    }
    match source.role() {
        Role::Leaving => {
            steps::abort(pair::of_source(source).await?, Writes::Keep, &|_, _| ()).await
        }
        _ => Ok(()),
    }
}

/// Ends an earlier attempt. Returns whether that has moved the image to `target`.
async fn resume(mut pair: Pair, target: &Target<'_, AnyCluster>) -> Result<bool, Error> {
    let Migration { pool, namespace, name, state, .. } = &pair.record;
    let is_same =
        (*pool, namespace, &name[..]) == (target.pool.id, &target.pool.namespace, target.name);
    match pair.source.role() {
        Role::Leaving => steps::abort(pair, Writes::Keep, &|_, _| ()).await.map(|()| false),
        // That abort was interrupted.
        Role::Returning if pair.record.description == description::REVERTED => {
            steps::abort(pair, Writes::Keep, &|_, _| ()).await.map(|()| false)
        }
        Role::Left if is_same && *state == state::PREPARED => {
            finish(&mut pair).await.map(|()| true)
        }
        _ => Err(MigrationError::State(*state).into()),
    }
}

async fn check_source(source: &Image) -> Result<(), Error> {
    support::check_not_migrating(source)?;
    support::check_maintenance(source)?;
    support::check_not_mirrored(source).await?;
    served::check_not(source).await?;

    let disk = OpenDisk::open_read_only(&source.pool, ImageRef::Id(&source.id), At::Head).await?;
    Ok(support::check_copyable(source, async |len| disk.read_into(0, len, None).await).await?)
}

fn has_name_of(source: &Image, Target { pool, name, .. }: &Target<'_, AnyCluster>) -> bool {
    (pool.id, &pool.namespace, *name) == (source.pool.id, &source.pool.namespace, &source.name)
}

async fn check_target(source: &Image, target: &Target<'_, AnyCluster>) -> Result<(), Error> {
    let Target { pool, name, options, .. } = *target;
    if !has_name_of(source, target) {
        create::check_free(pool, name).await?;
    }
    if !pool.namespace.is_empty() && !pools::has_namespace(pool, &pool.namespace).await? {
        return Err(Error::NoSuchNamespace);
    }
    let leaves_namespace = pool.namespace != source.pool.namespace;
    if leaves_namespace && dependents::group_of(source).await?.is_some() {
        return Err(MigrationError::LeavesGroup.into());
    }

    let has_parent = target::kept_parent(source, target.flatten).await?.is_some();
    let mut has_old_links = has_parent && source.operations & operation::CLONE_CHILD == 0;
    let clones = dependents::clones_of(source).await?;
    for clone in &clones {
        if clone.image.parent.is_none() {
            return Err(MigrationError::DetachedClone(clone.image.id.clone()).into());
        }
        has_old_links |= !clone.is_format_2;
    }
    if has_old_links && leaves_namespace {
        return Err(Error::OldClones);
    }
    if (has_parent || !clones.is_empty()) && options.features & features::LAYERING == 0 {
        return Err(NEEDS_LAYERING);
    }
    Ok(())
}

/// Fails unless all clients that have a descendant of the source open can read the target.
async fn check_descendants(source: &Image, target: &Target<'_, AnyCluster>) -> Result<(), Error> {
    let descendants = dependents::descendants_of(source).await?;
    dependents::check_follow(&descendants).await?;
    for image in &descendants {
        for (watcher, reply) in ask(image, may_move(target, true)).await? {
            check_access(watcher, reply.ok_or(MigrationError::CannotFollow(watcher.client))?)?;
        }
    }
    Ok(())
}

fn may_move(target: &Target<'_, AnyCluster>, is_parent: bool) -> Message {
    let pools = [target.pool.id].into_iter().chain(target.options.data_pool).collect();
    Message::MayMove { pools, namespace: target.pool.namespace.clone(), is_parent }
}

/// Each watcher's reply, which is `None` if it is silent or does not know the message.
async fn ask(image: &Image, message: Message) -> Result<Vec<(WatcherId, Option<i32>)>, Failure> {
    let notified = Notifier::new(image).notify(message).await?.ok_or(Failure::TimedOut)?;
    let result = |reply: &[u8]| read_response(reply).ok().filter(|result| *result != EOPNOTSUPP);
    let replies = notified.replies.iter().map(|(watcher, reply)| (*watcher, result(reply)));
    Ok(replies.chain(notified.missed.iter().map(|watcher| (*watcher, None))).collect())
}

fn check_access(watcher: WatcherId, reply: i32) -> Result<(), MigrationError> {
    match reply {
        0 => Ok(()),
        errno => {
            Err(MigrationError::Denied { client: watcher.client, failure: Failure::Errno(errno) })
        }
    }
}

/// Fails unless all clients that have the source open, other than `me`, can follow it.
async fn check_watchers(
    source: &Image,
    target: &Target<'_, AnyCluster>,
    me: Option<ClientId>,
) -> Result<(), Error> {
    for (watcher, reply) in ask(source, may_move(target, false)).await? {
        if me == Some(ClientId { client: watcher.client, watch: watcher.cookie }) {
            continue;
        }
        check_access(watcher, reply.ok_or(MigrationError::CannotFollow(watcher.client))?)?;
        if !source.has(features::EXCLUSIVE_LOCK) {
            return Err(MigrationError::NeedsLock.into());
        }
    }
    Ok(())
}

async fn create_and_move(
    source: &mut Image,
    target: &Target<'_, AnyCluster>,
    id: &str,
) -> Result<(), Error> {
    // Its clients begin no further maintenance.
    notify::changed(source).await?;
    source.refresh().await?;
    let mut foreign = source.snapshots.iter().map(|snapshot| &snapshot.info);
    if let Some(info) = foreign.find(|info| !matches!(info.kind, Kind::User | Kind::Group { .. })) {
        return Err(MigrationError::ForeignSnapshot(info.name.clone()).into());
    }
    let parent = target::kept_parent(source, target.flatten).await?;
    target::create(source, target, id, parent.as_ref()).await?;
    if !has_name_of(source, target) {
        trash::take_name(target.pool, target.name, id).await?;
    }

    let disk = OpenDisk::open_known(source.clone()).await?;
    let me = disk.0.lock.me();
    let facts = |it: &Image| (it.size, it.features, it.context.clone(), it.parent.clone());
    let switch = async |now: &Image| {
        let is_unchanged =
            names(now, id) && now.role() == Role::Leaving && facts(now) == facts(source);
        let op = calls::set_state(state::PREPARED, "");
        if is_unchanged { Ok(vec![op]) } else { Err(Error::ChangedMeanwhile) }
    };
    let work = async {
        // Since the record was written, only clients that know it can open the image for writing.
        check_watchers(source, target, Some(me)).await?;
        disk.locked(async |now: &Image| {
            update(&mut now.clone(), switch).await?;
            Notifier::new(now).notify(Message::Moved(me)).await?;
            Ok(())
        })
        .await
    };
    attend_and_close(disk.attend(), pin!(work), disk.close()).await
}

/// Does what follows the move of the image, as far as that is still to be done.
pub async fn finish(pair: &mut Pair) -> Result<(), Error> {
    let Pair { source, record, target } = pair;
    let target = target.as_mut().ok_or(OpenError::NoSuchImage)?;
    let own = target.migration.clone().ok_or(MigrationError::State(record.state))?;
    if own.state == state::PREPARING {
        advance(target, &[state::PREPARING], state::PREPARED, "").await?;
    }

    if listed_name(&target.pool, &target.id).await?.is_none() {
        let entry = get_trash(&source.pool, &source.id).await;
        let is_in_trash = entry.is_ok_and(|it| it.state == trash_state::NORMAL);
        if !is_in_trash {
            trash::move_id(&source.pool, &own.name, &source.id, Source::Migration, Duration::ZERO)
                .await?;
        }
        trash::take_name(&target.pool, &record.name, &target.id).await?;
        trash::add_entry(&target.pool, &record.name, &target.id).await?;
    }
    dependents::move_all(source, target, |id| own.copy_of(id)).await
}
