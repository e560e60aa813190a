//! Operations on all images of a group at one moment.
//!
//! This client owns all their exclusive locks at once, as librbd does. An operation cannot be
//! forwarded instead, because the kernel's driver would go on writing to the other images.

use super::{for_one_operation, snapshots};
use crate::calls::features;
use crate::calls::groups::{self as calls, GroupSnapshot, ImageSnapshot, snapshot_state};
use crate::calls::snapshots::Kind;
use crate::disk::OpenDisk;
use crate::error::means;
use crate::lock::lease::PAUSE_MAX;
use crate::notify::{self, Notifier};
use crate::shared::{Shared, Waiters};
use crate::{Cluster, Error, Image, Pool, Progress};
use futures_util::future::{join, join_all};
use std::time::Duration;
use types::{PoolId, SnapId};

/// How long writers are known to pause, with a margin for the drift of clocks.
const PAUSE: Duration = PAUSE_MAX.saturating_sub(Duration::from_secs(1));

/// The name that each image's part of a group's snapshot has.
pub fn part_name(pool: PoolId, group: &str, snapshot: &str) -> String {
    format!(".group.{:x}_{group}_{snapshot}", pool.0)
}

/// Gives each image its part of the incomplete snapshot `record`, and completes the record.
pub async fn snapshot<C: Cluster>(
    pool: &Pool<C>,
    group: &str,
    record: &GroupSnapshot,
    images: &[Image<C>],
) -> Result<(), Error> {
    let name = part_name(pool.id, group, &record.id);
    let kind = Kind::Group { pool: pool.id.0, group: group.into(), snapshot: record.id.clone() };
    let is_unlocked = |image: &Image<C>| !image.has(features::EXCLUSIVE_LOCK);
    let take = async |image: &Image<C>| {
        let id = snapshots::create_of_kind(image, &name, &kind).await?;
        if is_unlocked(image) {
            notify::changed(image).await?;
        }
        Ok(ImageSnapshot { pool: image.pool.id, image: image.id.clone(), id })
    };

    let began = pool.cluster.monotonic();
    // The record is completed under the locks, so that a migration finds it as it will stay.
    let take_all = async |held: Vec<Held<C>>| {
        let parts = join_all(held.iter().map(|(_, image)| take(image))).await;
        let images = parts.into_iter().collect::<Result<_, Error>>()?;
        let may_have_resumed = pool.cluster.monotonic().since(began) > PAUSE;
        if may_have_resumed && held.iter().any(|(_, image)| is_unlocked(image)) {
            return Err(Error::PauseExpired);
        }

        let complete = GroupSnapshot { state: snapshot_state::COMPLETE, images, ..record.clone() };
        // The first call fails if another client has removed the record.
        let ops = vec![calls::get_snapshot(&record.id).op, calls::set_snapshot(&complete)];
        means(pool.write(&calls::header(group), ops).await, &[(2, Error::ChangedMeanwhile)])
    };
    // Quiesce hooks flush file systems, so they run while their clients still have the locks.
    let quiesce = async |index: usize, meeting: &Meeting<()>| {
        Ok(Notifier::new(&images[index]).quiesced(meeting.attend(())).await?)
    };
    together(images.len(), quiesce, async |_| locked(images, true, take_all).await).await
}

/// Rolls each image back to the snapshot at which it is open. None changes unless all are locked.
pub async fn roll_back<C: Cluster>(
    states: &[Image<C>],
    progress: Progress<'_>,
) -> Result<(), Error> {
    let mut heads = Vec::new();
    for state in states {
        let mut head = Image { at: SnapId::HEAD, ..state.clone() };
        head.refresh().await?;
        heads.push(head);
    }

    let objects = |state: &Image<C>| state.object_count(state.size);
    let total = states.iter().map(objects).sum();
    let roll_all_back = async |held: Vec<Held<C>>| {
        let mut before = 0;
        for ((disk, image), state) in held.iter().zip(states) {
            snapshots::rollback(disk, image, state.at, &|done, _| progress(before + done, total))
                .await?;
            before += objects(state);
        }
        Ok(())
    };
    locked(&heads, false, roll_all_back).await
}

/// An image whose changes are paused, with its current header.
type Held<C> = (OpenDisk<C>, Image<C>);

/// Runs `work` under the locks of all `images`. They are acquired in order, so that two clients
/// cannot wait for each other. `may_request` says whether live owners are asked for them.
async fn locked<C: Cluster>(
    images: &[Image<C>],
    may_request: bool,
    work: impl AsyncFnOnce(Vec<Held<C>>) -> Result<(), Error>,
) -> Result<(), Error> {
    let hold = async |index: usize, meeting: &Meeting<Held<C>>| {
        let lock = async |disk: &OpenDisk<C>| {
            let attend = async |image: &Image<C>| {
                meeting.attend((disk.clone(), image.clone())).await;
                Ok(())
            };
            match meeting.turn_of(index).await {
                false => Ok(()),
                true if may_request => disk.0.lock.paused(attend).await,
                true => disk.0.lock.paused_unless_owned(attend).await,
            }
        };
        for_one_operation(&images[index], lock).await
    };
    together(images.len(), hold, work).await
}

/// Runs `work` while `count` calls of `hold` wait in [`Meeting::attend`], with what they have
/// brought. If one fails before that, the others are dismissed. No future is cancelled, because
/// each has to release what it holds.
async fn together<T>(
    count: usize,
    hold: impl AsyncFn(usize, &Meeting<T>) -> Result<(), Error>,
    work: impl AsyncFnOnce(Vec<T>) -> Result<(), Error>,
) -> Result<(), Error> {
    let meeting = Meeting(Shared::new(Some(Vec::new()), &Waiters::default()));
    let holder = async |index| {
        let held = hold(index, &meeting).await;
        meeting.end();
        held
    };
    let worker = async {
        let all = meeting.0.until(|present| match present {
            Some(present) => (present.len() == count).then(|| Some(std::mem::take(present))),
            None => Some(None),
        });
        let Some(all) = all.await else { return Ok(()) };
        let result = work(all).await;
        meeting.end();
        result
    };
    let (held, result) = join(join_all((0..count).map(holder)), worker).await;
    result.and(held.into_iter().collect())
}

/// What those who attend have brought, or `None` after the end.
struct Meeting<T>(Shared<Option<Vec<T>>>);

impl<T> Meeting<T> {
    /// Waits until `index` others attend. Returns false if the meeting ends first.
    async fn turn_of(&self, index: usize) -> bool {
        let turn = self.0.until(|present| match present {
            Some(present) => (present.len() == index).then_some(true),
            None => Some(false),
        });
        turn.await
    }

    /// Returns at the end of the meeting.
    async fn attend(&self, brought: T) {
        self.0.change(|present| present.as_mut().map(|present| present.push(brought)));
        self.0.until(|present| present.is_none().then_some(())).await;
    }

    fn end(&self) {
        self.0.change(|present| *present = None);
    }
}
