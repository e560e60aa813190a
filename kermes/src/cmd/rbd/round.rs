//! Does a round of scheduled snapshots for the leading monitor (`mon::manager::rounds`).
//!
//! Each namespace is listed once, and has its own window of images in progress. So a tenant whose
//! pool is full or unavailable does not hold back the others.

use super::Session;
use crate::cmd::connect::Cluster;
use anyhow::{Context, Result, anyhow};
use futures_util::stream::{self, StreamExt};
use mon::manager::bindings::Located;
use mon::manager::rounds::{Job, Report, Round};
use mon::manager::schedules::{Entry, Level};
use rbd::group::{self, Group};
use rbd::schedule::{self, Confined, Rule};
use rbd::{Pool, pools};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::{PoolId, UTime};

/// Namespaces in progress, and images in progress in each. Their snapshots share epochs of the map.
const NAMESPACES_AT_ONCE: usize = 16;
const IMAGES_AT_ONCE: usize = 32;
/// A namespace is given up for this round when one step takes longer. Three attempts at a group
/// with a dead client take less.
const PATIENCE: Duration = Duration::from_secs(120);

/// Reads a [`Round`] from stdin, and prints its reports.
pub async fn run(s: &Session) -> Result<()> {
    let round: Round = serde_json::from_reader(std::io::stdin().lock()).context("the round")?;
    let reports = RefCell::new(vec![Report::default(); round.jobs.len()]);
    let worker = &Worker { cluster: s.cluster.clone(), round, reports };
    let places = stream::iter(worker.places().await);
    places.for_each_concurrent(NAMESPACES_AT_ONCE, |(place, jobs)| worker.visit(place, jobs)).await;
    println!("{}", serde_json::to_string(&worker.reports)?);
    Ok(())
}

/// A pool and a namespace.
type Place = (PoolId, String);

/// An image or a group, and the index of the job that covers it.
struct Target {
    job: usize,
    name: String,
    id: String,
}

/// The names and IDs of a namespace's images or groups.
struct Directory {
    ids: BTreeMap<String, String>,
    names: BTreeMap<String, String>,
    is_reported: Cell<bool>,
}

impl Directory {
    fn new(listed: Vec<(String, String)>) -> Self {
        let names = listed.iter().map(|(name, id)| (id.clone(), name.clone())).collect();
        Self { ids: listed.into_iter().collect(), names, is_reported: Cell::new(false) }
    }

    /// Only the first answer has all names, with which the monitor follows all renames at once.
    fn locate(&self, name: &str) -> Located {
        let names =
            if self.is_reported.replace(true) { BTreeMap::new() } else { self.names.clone() };
        Located { id: self.ids.get(name).cloned(), is_absent: false, names }
    }
}

struct Worker {
    cluster: Cluster,
    round: Round,
    reports: RefCell<Vec<Report>>,
}

impl Worker {
    /// The indices of the jobs in each namespace.
    async fn places(&self) -> BTreeMap<Place, Vec<usize>> {
        let namespaces = async |(index, job): (usize, &Job)| {
            let pool = Pool::new(self.cluster.clone(), job.due.pool(), "");
            let listed = match job.due.level.namespace() {
                Some(namespace) => Ok(vec![namespace.to_owned()]),
                None => {
                    patiently(async move {
                        Ok([vec![String::new()], pools::namespaces(&pool).await?].concat())
                    })
                    .await
                }
            };
            let listed = listed.map_err(|error| self.fail(index, &error)).unwrap_or_default();
            stream::iter(listed.into_iter().map(move |namespace| (index, namespace)))
        };
        let jobs = stream::iter(self.round.jobs.iter().enumerate());
        let found: Vec<_> =
            jobs.map(namespaces).buffered(NAMESPACES_AT_ONCE).flatten().collect().await;
        let mut places = BTreeMap::<Place, Vec<usize>>::new();
        for (index, namespace) in found {
            places.entry((self.round.jobs[index].due.pool(), namespace)).or_default().push(index);
        }
        places
    }

    async fn visit(&self, (pool, namespace): Place, jobs: Vec<usize>) {
        let pool = Pool::new(self.cluster.clone(), pool, &namespace);
        let targets = match patiently(list(pool.clone())).await {
            Ok(Some(listed)) => {
                Vec::from_iter(jobs.iter().flat_map(|job| self.targets(*job, &namespace, &listed)))
            }
            Ok(None) => {
                let is_below =
                    |job: &&usize| self.round.jobs[**job].due.level.namespace().is_some();
                let mut reports = self.reports.borrow_mut();
                return jobs.iter().filter(is_below).for_each(|job| reports[*job].is_orphan = true);
            }
            Err(error) => return jobs.iter().for_each(|job| self.fail(*job, &error)),
        };

        let is_stuck = Cell::new(false);
        let work = async |target: Target| {
            let done = match is_stuck.get() {
                true => Err(anyhow!("another image of its namespace does not respond")),
                false => patiently(self.work_on(&pool, &target)).await,
            };
            if let Err(error) = done {
                is_stuck.update(|it| it || error.is::<tokio::time::error::Elapsed>());
                let place =
                    if namespace.is_empty() { String::new() } else { format!("{namespace}/") };
                self.fail(target.job, &error.context(format!("{place}{}", target.name)));
            }
        };
        stream::iter(targets).for_each_concurrent(IMAGES_AT_ONCE, work).await;
    }

    /// What a job covers in a namespace.
    fn targets(
        &self,
        index: usize,
        namespace: &str,
        (images, groups): &(Directory, Directory),
    ) -> Vec<Target> {
        let job = &self.round.jobs[index];
        let (level, target) = (&job.due.level, |(name, id)| Target { job: index, name, id });
        let Some(name) = level.name() else {
            let is_covered = |(name, id): &(String, String)| {
                let image = Level::Image(job.due.pool(), namespace.into(), name.clone());
                job.due.covers(&image) && !job.except_ids.contains(id)
            };
            return images.ids.clone().into_iter().filter(is_covered).map(target).collect();
        };

        let directory = if matches!(level, Level::Group(..)) { groups } else { images };
        let is_renamed = job.id.as_ref().is_some_and(|id| directory.names.contains_key(id));
        match directory.ids.get(name) {
            Some(id) if Some(id) == job.id.as_ref() => {
                return vec![target((name.into(), id.clone()))];
            }
            // The image may have moved to another pool, so its backups must not end unnoticed.
            None if !is_renamed => self
                .fail(index, &anyhow!("the {} does not exist; remove its schedule", level.kind())),
            _ => self.reports.borrow_mut()[index].located = Some(directory.locate(name)),
        }
        Vec::new()
    }

    fn work_on(
        &self,
        pool: &Pool<Cluster>,
        target: &Target,
    ) -> impl Future<Output = Result<()>> + use<> {
        let (job, now) = (&self.round.jobs[target.job], self.round.now);
        let reach = job.schedule.iter().map(|entry| entry.pools.as_deref());
        let reach = reach
            .collect::<Option<Vec<_>>>()
            .map(|all| all.concat().into_iter().map(PoolId).collect());
        let pool = Pool::new(Confined::new(pool.cluster.clone(), reach), pool.id, &pool.namespace);
        let rule = |entry: &Entry| Rule {
            interval: entry.interval,
            start: entry.start.unwrap_or(0),
            keep: entry.keep,
        };
        let rules: Rc<[Rule]> = job.schedule.iter().map(rule).collect();
        let (id, is_group) = (target.id.clone(), matches!(job.due.level, Level::Group(..)));
        async move {
            let round = schedule::Round { rules: &rules, now, name: &name_at(now) };
            match is_group {
                true => Ok(schedule::run_on_group(&Group { pool, id }, round).await?),
                false => Ok(schedule::run_on_image(&pool, &id, round).await?),
            }
        }
    }

    fn fail(&self, job: usize, error: &anyhow::Error) {
        let text = || types::text::escape(&format!("{error:#}")).to_string();
        self.reports.borrow_mut()[job].error.get_or_insert_with(text);
    }
}

/// The images and the groups of a namespace, or `None` if it does not exist.
async fn list(pool: Pool<Cluster>) -> Result<Option<(Directory, Directory)>> {
    let images = pools::images(&pool).await?;
    let groups = group::list(&pool).await?;
    // A namespace is also closed for a moment by a removal that fails, so its list decides.
    let is_gone = !pool.namespace.is_empty()
        && images.is_empty()
        && !pools::has_namespace(&pool, &pool.namespace).await?
        && !pools::namespaces(&pool).await?.contains(&pool.namespace);
    Ok((!is_gone).then(|| (Directory::new(images), Directory::new(groups))))
}

/// Waits for `work` for a limited time. It goes on afterwards, so that it can release its locks.
async fn patiently<T: 'static>(work: impl Future<Output = Result<T>> + 'static) -> Result<T> {
    let ended = tokio::time::timeout(PATIENCE, tokio::task::spawn_local(Box::pin(work))).await;
    ended.context("the pool is full or does not respond")??
}

/// `scheduled-20270109T1300Z`.
fn name_at(now: u32) -> String {
    let time = std::time::UNIX_EPOCH + UTime { sec: now, nsec: 0 }.to_duration();
    let text = humantime::format_rfc3339_seconds(time).to_string();
    format!("scheduled-{}Z", text[.."1970-01-01T00:00".len()].replace(['-', ':'], ""))
}
