//! Client programs that run during the chaos of an ordinary world. Each checks one of the guarantees in
//! docs/guarantees.md, on objects of its own.
//!
//! A program is one `async fn` for each of its hosts. It begins rounds until the chaos ends, and fails the world if it
//! gets a wrong reply or has not returned after healing. No check depends on how long a reply takes.

/// Ends a program with a violation unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($text:tt)+) => {
        if !$holds {
            return Err(super::Stop::violation(format!($($text)+)));
        }
    };
}

mod backups;
mod client;
mod comparisons;
mod copies;
mod fencing;
mod host;
mod image_lock;
mod image_operations;
mod independence;
mod interruptible;
mod librbd;
mod listings;
mod migrations;
mod mirroring;
mod notifications;
mod pool_moves;
mod schedules;
mod snapshots;
mod versions;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::disk::Disk;
use crate::plan::{Plan, Program};
use crate::workload::{Habits, SharedHistory};
use host::{Host, HostNode};
pub(crate) use independence::IDLE_POOL;
use objecter::Failure;
use std::rc::Rc;
use types::errno::{EIO, ENOSPC};
use types::{DecodeError, Instant};

/// Starts the programs of a plan, which report to `history`. Where devices fill up, most would only wait for space.
pub(crate) fn start(cluster: &mut Cluster, plan: &Plan, until: Instant, history: &SharedHistory) {
    let launcher = &mut Launcher { cluster, habits: plan.habits, until, history };
    for program in
        plan.programs.iter().filter(|it| !plan.habits.full || **it == Program::Comparisons)
    {
        match program {
            Program::Fencing => launcher.spawn("fencing", fencing::run),
            Program::Notifications => notifications::start(launcher),
            Program::Snapshots => launcher.spawn("snapshots", snapshots::run),
            Program::Listings => listings::start(launcher),
            Program::Versions => versions::start(launcher),
            Program::ImageLock => image_lock::start(launcher),
            Program::Independence => launcher.spawn("independence", independence::run),
            Program::PoolMoves => {
                let osds = plan.osds as usize;
                launcher.spawn("pool moves", async move |host| pool_moves::run(host, osds).await)
            }
            Program::Copies => launcher.spawn("copies", copies::run),
            Program::Comparisons => comparisons::start(launcher),
            Program::ImageOperations => launcher.spawn("image operations", image_operations::run),
            Program::Backups => launcher.spawn("backups", backups::run),
            Program::Migrations => launcher.spawn("migrations", migrations::run),
            Program::Mirroring => launcher.spawn("mirroring", mirroring::run),
            Program::Schedules => launcher.spawn("schedules", schedules::run),
        }
    }
}

/// Adds the hosts of programs to a world.
struct Launcher<'a> {
    cluster: &'a mut Cluster,
    habits: Habits,
    until: Instant,
    history: &'a SharedHistory,
}

impl Launcher<'_> {
    /// Runs `main` on a new host, which partitions separate from the others like any client.
    fn spawn(&mut self, name: &str, main: impl AsyncFnOnce(&Host) -> Checked + 'static) {
        let config = self.cluster.client_config(name);
        let chance = Chance::new(self.cluster.world.chance.word());
        let host = Rc::new(Host::new(config, chance, self.until, self.history.clone()));
        host.waits_for("its first replies");
        let habits = self.habits;
        let node = HostNode::new(host.clone(), async move {
            let stop = main(&host).await.err();
            host.finish(stop.filter(|stop| !stop.is_excused(&habits)).map(|stop| stop.text));
        });
        let process = self.cluster.world.add_host(name, Disk::new(0), None);
        self.cluster.clients.push(process);
        self.cluster.world.start(process, node);
    }
}

type Checked<T = ()> = Result<T, Stop>;

/// The reason why a program ends early.
#[derive(Debug)]
struct Stop {
    /// The negative errno of a failed request, or `None` for a violated guarantee.
    errno: Option<i32>,
    text: String,
}

impl Stop {
    fn violation(text: String) -> Self {
        Self { errno: None, text }
    }

    /// Whether the world's faults explain the error. The program cannot go on, because the request may still have run.
    fn is_excused(&self, habits: &Habits) -> bool {
        match self.errno {
            Some(EIO) => habits.forgets,
            Some(ENOSPC) => habits.refusals,
            _ => false,
        }
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        let errno = if let Failure::Errno(errno) = failure { Some(errno) } else { None };
        Self { errno, text: failure.to_string() }
    }
}

impl From<rbd::Error> for Stop {
    fn from(error: rbd::Error) -> Self {
        Self { errno: Some(-error.errno()), text: error.to_string() }
    }
}

impl From<rbd::io::IoError> for Stop {
    fn from(error: rbd::io::IoError) -> Self {
        rbd::Error::from(error).into()
    }
}

impl From<DecodeError> for Stop {
    fn from(error: DecodeError) -> Self {
        Self::violation(format!("a reply cannot be decoded: {error}"))
    }
}
