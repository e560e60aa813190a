//! What the first thread does for the others: it lends them the image, and runs the requests that they cannot.
//!
//! [`rbd::io::Loan`] has the rules of a loan.

use crate::allocation::{self, Extent};
use crate::command::Command;
use bytes::Bytes;
use client::LocalCluster;
use rbd::io::{Disk, IoError, Loan};
use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::spawn_local;
use types::{PoolId, SnapId};

/// The pause between two loans. Discards come in bursts, and each would recall a new loan.
const LOAN_PAUSE: Duration = Duration::from_millis(100);

/// A share of a loan. The loan ends when it has been recalled and all of its shares are dropped.
pub type Share = mpsc::Sender<Infallible>;

type Reply<T> = oneshot::Sender<Result<T, IoError>>;

enum Question {
    Run(Command, Reply<Bytes>),
    Extents(Range<u64>, Reply<Vec<Extent>>),
    Size(Reply<u64>),
}

/// The state of an image that is served. It changes when a migration moves the image.
#[derive(Clone, PartialEq, Eq)]
pub struct Location {
    pub pool: PoolId,
    pub namespace: String,
    pub id: String,
    pub at: SnapId,
}

impl Location {
    fn of(disk: &Disk<LocalCluster>) -> Self {
        let image = disk.last_image();
        Self { pool: image.pool.id, namespace: image.pool.namespace, id: image.id, at: image.at }
    }
}

/// The first thread, as the others reach it.
#[derive(Clone)]
pub struct Owner {
    /// Its length is bounded by what the queues of the other threads may have in flight.
    questions: mpsc::UnboundedSender<Question>,
    loans: watch::Receiver<Option<Share>>,
    header_changes: Arc<AtomicU64>,
    location: watch::Receiver<Location>,
}

impl Owner {
    /// Starts the owner's tasks on this thread.
    pub fn start(disk: &Disk<LocalCluster>) -> Self {
        let (questions, asked) = mpsc::unbounded_channel();
        let (offers, loans) = watch::channel(None);
        let header_changes = Arc::new(AtomicU64::new(0));
        spawn_local(answer(disk.clone(), asked));
        spawn_local(lend(disk.clone(), offers));
        let (disk, changes) = (disk.clone(), header_changes.clone());
        let (moves, location) = watch::channel(Location::of(&disk));
        spawn_local(async move {
            let on_change = || {
                changes.fetch_add(1, Ordering::Release);
                let now = Location::of(&disk);
                moves.send_if_modified(|known| std::mem::replace(known, now.clone()) != now);
            };
            disk.follow_header(on_change).await
        });
        Self { questions, loans, header_changes, location }
    }

    pub fn location(&self) -> watch::Receiver<Location> {
        self.location.clone()
    }

    pub async fn run(&self, command: Command) -> Result<Bytes, IoError> {
        self.ask(|reply| Question::Run(command, reply)).await
    }

    pub async fn extents(&self, range: Range<u64>) -> Result<Vec<Extent>, IoError> {
        self.ask(|reply| Question::Extents(range, reply)).await
    }

    pub async fn size(&self) -> Result<u64, IoError> {
        self.ask(Question::Size).await
    }

    /// The loan that is on offer, if any.
    pub fn loans(&self) -> watch::Receiver<Option<Share>> {
        self.loans.clone()
    }

    /// A number that changes whenever the image's header may have changed.
    pub fn header_changes(&self) -> u64 {
        self.header_changes.load(Ordering::Acquire)
    }

    async fn ask<T>(&self, question: impl FnOnce(Reply<T>) -> Question) -> Result<T, IoError> {
        let (reply, answer) = oneshot::channel();
        // The first thread ends only with the program.
        let _ = self.questions.send(question(reply));
        answer.await.unwrap_or(Err(IoError::Cluster(client::Failure::Stopped)))
    }
}

async fn answer(disk: Disk<LocalCluster>, mut asked: mpsc::UnboundedReceiver<Question>) {
    while let Some(question) = asked.recv().await {
        let disk = disk.clone();
        spawn_local(async move {
            match question {
                Question::Run(command, reply) => drop(reply.send(command.run_on(&disk).await)),
                Question::Extents(range, reply) => {
                    drop(reply.send(Box::pin(allocation::extents(&disk, range)).await));
                }
                Question::Size(reply) => drop(reply.send(disk.size().await)),
            }
        });
    }
}

async fn lend(disk: Disk<LocalCluster>, offers: watch::Sender<Option<Share>>) {
    loop {
        let loan = Loan::begin(&disk).await;
        let (share, mut shares) = mpsc::channel(1);
        offers.send_replace(Some(share));
        loan.recalled().await;
        offers.send_replace(None);
        shares.recv().await;
        drop(loan);
        tokio::time::sleep(LOAN_PAUSE).await;
    }
}
