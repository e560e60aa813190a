//! One round of a schedule on an image or a group: it takes a snapshot if one is due, and removes
//! those that have expired.
//!
//! A round depends only on what the header stores, so any client can repeat it at any time. Each
//! snapshot of a schedule has a *mark* in the header's metadata (docs/formats.md). A name would not
//! prove who made it, because `import-diff` and `deep cp` copy names.

mod confined;
mod retention;

pub use confined::Confined;
pub use retention::Rule;

use crate::calls::snapshots::{Info, Kind, Protection};
use crate::calls::{features, header};
use crate::group::{Group, Snapshots};
use crate::header::{image::header_object, support};
use crate::operations::clones::Children;
use crate::operations::directory::open_if_present;
use crate::pool::list_all;
use crate::{Cluster, Error, Image, Pool, snapshot};
use messenger::messages::Op;
use std::collections::BTreeMap;

/// The key of a mark is this followed by the snapshot's name. Clones and copies do not inherit it.
pub const MARK_PREFIX: &str = ".rbd_scheduled.";

/// What a round is to do.
#[derive(Debug, Clone, Copy)]
pub struct Round<'a> {
    /// A snapshot is kept while any of them wants it.
    pub rules: &'a [Rule],
    /// The scheduler's time, in seconds since 1970.
    pub now: u32,
    /// The name of a new snapshot. It gets a suffix if it is taken.
    pub name: &'a str,
}

/// Runs a round on the image with this ID. It passes over an image that is gone or in the trash,
/// and over the non-primary copy of a mirrored image, which gets the snapshots of its primary.
pub async fn run_on_image<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    round: Round<'_>,
) -> Result<(), Error> {
    let marks = Marks::read(pool, header_object(id)).await?;
    let is_own = |image: &Image<C>| !image.name.is_empty() && !image.has(features::NON_PRIMARY);
    let Some(image) = open_if_present(pool, id).await?.filter(is_own) else { return Ok(()) };
    support::check_maintenance(&image)?;
    run(&image, &marks, round).await
}

/// Runs a round on a group.
pub async fn run_on_group<C: Cluster>(group: &Group<C>, round: Round<'_>) -> Result<(), Error> {
    let marks = Marks::read(&group.pool, group.header()).await?;
    run(&(group, group.snapshots().await?), &marks, round).await
}

/// `subject` was read after `marks`, so the snapshot of a finished mark is listed unless removed.
async fn run<C: Cluster>(
    subject: &impl Subject,
    marks: &Marks<C>,
    round: Round<'_>,
) -> Result<(), Error> {
    let discard = async |name: &str| {
        if subject.remove_unless_needed(name).await? {
            marks.change(header::remove_metadata(&key(name))).await?;
        }
        Ok::<_, Error>(())
    };
    // One step that fails must not stop the others, or a limit of snapshots would never be left.
    let mut result = Ok(());
    let mut made = Vec::new();
    for (name, mark) in &marks.all {
        match mark.filter(|_| subject.is_complete(name)) {
            Some(mark) => made.push((mark, name.clone())),
            None => result = result.and(discard(name).await),
        }
    }
    made.sort();

    let last = made.last().map(|(mark, _)| *mark);
    if retention::is_due(round.rules, last.map(|mark| mark.time), round.now) {
        let number = last.map_or(0, |mark| mark.number.saturating_add(1));
        let (mark, name) = (Mark { number, time: round.now }, free_name(subject, round.name));
        let take = async {
            marks.set(&name, None).await?;
            subject.take(&name).await?;
            marks.set(&name, Some(mark)).await
        };
        match take.await {
            Ok(()) => made.push((mark, name)),
            failed => result = failed,
        }
    }

    let times = Vec::from_iter(made.iter().map(|(mark, _)| mark.time));
    for index in retention::expired(round.rules, &times) {
        result = result.and(discard(&made[index].1).await);
    }
    result
}

fn free_name(subject: &impl Subject, wanted: &str) -> String {
    let suffixed = (2..).map(|number: u64| format!("{wanted}.{number}"));
    let mut names = [wanted.to_owned()].into_iter().chain(suffixed);
    names.find(|name| !subject.has(name)).expect("the names do not end")
}

/// An image or a group, with the snapshots that it had at the beginning of the round.
trait Subject {
    fn has(&self, name: &str) -> bool;
    fn is_complete(&self, name: &str) -> bool;
    async fn take(&self, name: &str) -> Result<(), Error>;
    /// Returns whether nothing is left of the snapshot that the schedule has to remove.
    async fn remove_unless_needed(&self, name: &str) -> Result<bool, Error>;
}

impl<C: Cluster> Subject for Image<C> {
    fn has(&self, name: &str) -> bool {
        self.snapshot_named(name).is_some()
    }

    fn is_complete(&self, name: &str) -> bool {
        Subject::has(self, name)
    }

    async fn take(&self, name: &str) -> Result<(), Error> {
        check_room(self).await?;
        snapshot::create(self, name).await.map(drop)
    }

    async fn remove_unless_needed(&self, name: &str) -> Result<bool, Error> {
        for snapshot in &self.snapshots {
            let info = &snapshot.info;
            let is_it = match &info.kind {
                Kind::User => info.name == name,
                // Its removal was interrupted.
                Kind::Trash { name: former, .. } => former == name && info.is_left_over(),
                _ => false,
            };
            if is_it {
                if snapshot.protection != Protection::None || is_needed(self, info).await? {
                    return Ok(false);
                }
                snapshot::remove_any(self, info).await?;
            }
        }
        Ok(true)
    }
}

impl<C: Cluster> Subject for (&Group<C>, Snapshots<C>) {
    fn has(&self, name: &str) -> bool {
        self.1.named(name).is_ok()
    }

    fn is_complete(&self, name: &str) -> bool {
        self.1.named(name).is_ok_and(|record| self.1.is_complete(record))
    }

    async fn take(&self, name: &str) -> Result<(), Error> {
        for image in self.0.confirmed_images().await? {
            check_room(&image).await?;
        }
        self.0.create_snapshot(name).await
    }

    async fn remove_unless_needed(&self, name: &str) -> Result<bool, Error> {
        let Ok(record) = self.1.named(name) else { return Ok(true) };
        for (image, info) in self.1.parts(record) {
            if is_needed(image, info).await? {
                return Ok(false);
            }
        }
        match self.0.remove_snapshot(name).await {
            Ok(()) | Err(Error::NoSuchGroupSnapshot) => Ok(true),
            Err(error) => Err(error),
        }
    }
}

/// A snapshot would wait for space while it holds the image's lock, which a removal needs.
async fn check_room<C: Cluster>(image: &Image<C>) -> Result<(), Error> {
    if image.data.id != image.pool.id {
        image.pool.check_room("rbd_data").await?;
    }
    Ok(image.data.check_room("rbd_data").await?)
}

/// Whether a clone or a migration depends on a snapshot.
async fn is_needed<C: Cluster>(image: &Image<C>, info: &Info) -> Result<bool, Error> {
    Ok(support::check_snapshot_removal(image, info.id).is_err()
        || info.child_count > 0 && !Children::of(image, info.id).await?.alive.is_empty())
}

/// The proof that a schedule has taken a snapshot, and has finished that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Mark {
    /// The order of creation, which no clock affects.
    number: u64,
    /// [`Round::now`].
    time: u32,
}

/// The marks in one header, by the names of their snapshots.
struct Marks<C> {
    pool: Pool<C>,
    header: String,
    /// `None` while the snapshot is being taken. Writers may not have heard of such a snapshot, so
    /// the next round replaces it.
    all: BTreeMap<String, Option<Mark>>,
}

fn key(name: &str) -> String {
    format!("{MARK_PREFIX}{name}")
}

impl<C: Cluster> Marks<C> {
    async fn read(pool: &Pool<C>, header: String) -> Result<Self, Error> {
        let page = |after: &str, max| header::list_metadata(after.max(MARK_PREFIX), max);
        let pairs = list_all(pool, &header, page, |(key, _)| key).await?;
        // A value that this release does not understand leaves its snapshot alone.
        let parse = |(key, value): &(String, String)| {
            let mark = match value.split_once(' ') {
                None if value.is_empty() => None,
                None => return None,
                Some((n, time)) => Some(Mark { number: n.parse().ok()?, time: time.parse().ok()? }),
            };
            Some((key.strip_prefix(MARK_PREFIX)?.to_owned(), mark))
        };
        Ok(Self { pool: pool.clone(), header, all: pairs.iter().filter_map(parse).collect() })
    }

    async fn set(&self, name: &str, mark: Option<Mark>) -> Result<(), Error> {
        let value = mark.map(|Mark { number, time }| format!("{number} {time}"));
        self.change(header::set_metadata(&[(key(name), value.unwrap_or_default())].into())).await
    }

    /// Changes the header, without creating one that was removed meanwhile.
    async fn change(&self, op: Op) -> Result<(), Error> {
        Ok(self.pool.write_when_full(&self.header, vec![Op::stat(), op]).await?)
    }
}
