//! The threads that serve queues. The first is the caller's, and each other one starts with its first queue.

use crate::Options;
use crate::borrower::Borrower;
use crate::export::{Access, Description, Export};
use crate::owner::{Location, Owner};
use anyhow::Result;
use client::{LocalCluster, Request, SharedAddress};
use rbd::io::Disk;
use rbd::{At, Cluster, ImageRef, Pool};
use std::cell::OnceCell;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{LocalSet, spawn_local};

/// The pause before a thread tries again to open the image.
const RETRY: Duration = Duration::from_secs(10);

/// Starts a task on the thread that gets it.
type Job = Box<dyn FnOnce(Export) + Send>;

pub struct Threads {
    first: Export,
    disk: Disk<LocalCluster>,
    options: Options,
    /// Its tasks start with the second thread, so that a single queue does not pay for them.
    owner: OnceCell<Owner>,
    /// `None` for a thread that could not be started. The first thread does its work.
    others: Vec<OnceCell<Option<mpsc::UnboundedSender<Job>>>>,
}

impl Threads {
    pub fn new(name: &str, disk: &Disk<LocalCluster>, options: Options) -> Self {
        let description = Description {
            name: name.to_owned(),
            is_read_only: disk.is_read_only(),
            is_closing: Default::default(),
        };
        Self {
            first: Export {
                description: Rc::new(description),
                access: Access::Owner(disk.clone()),
            },
            disk: disk.clone(),
            owner: OnceCell::new(),
            others: (1..options.threads).map(|_| OnceCell::new()).collect(),
            options,
        }
    }

    pub fn count(&self) -> usize {
        1 + self.others.len()
    }

    pub fn description(&self) -> &Description {
        &self.first.description
    }

    /// Starts `work` on the thread with this index. It runs to its end, whether or not its result is awaited.
    pub fn spawn<T: Send + 'static>(
        &self,
        index: usize,
        work: impl AsyncFnOnce(Export) -> T + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (done, result) = oneshot::channel();
        let job = move |export| drop(spawn_local(async move { done.send(work(export).await) }));
        let start = || {
            let warn =
                |e: &io::Error| runtime::reportln!("kermes: thread {index} cannot be started: {e}");
            self.start(index).inspect_err(warn).ok()
        };
        match index.checked_sub(1).and_then(|at| self.others[at].get_or_init(start).as_ref()) {
            Some(jobs) => drop(jobs.send(Box::new(job))),
            None => job(self.first.clone()),
        }
        result
    }

    fn start(&self, index: usize) -> io::Result<mpsc::UnboundedSender<Job>> {
        let owner = self.owner.get_or_init(|| Owner::start(&self.disk)).clone();
        let description = self.description().clone();
        let source = Source {
            options: self.options.clone(),
            address: self.disk.cluster().inspect(|client| client.shared_address()),
            location: owner.location(),
            is_read_only: description.is_read_only,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (jobs, mut received) = mpsc::unbounded_channel::<Job>();
        let serve = async move || {
            let borrower = Rc::new(Borrower::new(owner));
            spawn_local(source.keep_open(borrower.clone(), index));
            let export =
                Export { description: Rc::new(description), access: Access::Borrower(borrower) };
            while let Some(job) = received.recv().await {
                job(export.clone());
            }
            // Ending would return the loan while writes are in flight, so the thread ends with the program.
            std::future::pending::<()>().await;
        };
        let thread = std::thread::Builder::new().name(format!("queue-{index}"));
        thread.spawn(move || LocalSet::new().block_on(&runtime, serve()))?;
        Ok(jobs)
    }
}

/// What another thread needs to open the image.
struct Source {
    options: Options,
    address: Option<SharedAddress>,
    location: watch::Receiver<Location>,
    is_read_only: bool,
}

impl Source {
    async fn keep_open(mut self, borrower: Rc<Borrower>, index: usize) {
        let cluster = until_it_works(index, async || self.connect().await).await;
        loop {
            let disk = until_it_works(index, async || self.open(&cluster).await).await;
            let keep_times = async {
                if !self.is_read_only {
                    disk.keep_times().await;
                }
            };
            let attach = borrower.attach(disk.clone(), self.address.is_some());
            tokio::select! {
                _ = async { tokio::join!(attach, keep_times, std::future::pending::<()>()) } => {}
                Ok(()) = self.location.changed() => borrower.detach(),
            }
        }
    }

    async fn connect(&self) -> Result<LocalCluster> {
        let cluster = (self.options.new_client)()?;
        self.address.inspect(|address| cluster.use_address(*address));
        let mut driver = crate::spawn_driver(&cluster, self.options.busy_poll);
        let connected = tokio::select! {
            connected = cluster.request(Request::Connect) => connected,
            ended = &mut driver => match ended?? {},
        };
        connected.inspect_err(|_| driver.abort())?;
        Ok(cluster)
    }

    async fn open(&mut self, cluster: &LocalCluster) -> Result<Disk<LocalCluster>> {
        let Location { pool, namespace, id, at } = self.location.borrow_and_update().clone();
        let pool = Pool::new(cluster.clone(), pool, &namespace);
        Ok(Disk::open_read_only(&pool, ImageRef::Id(&id), At::SnapshotId(at)).await?)
    }
}

async fn until_it_works<T>(index: usize, mut attempt: impl AsyncFnMut() -> Result<T>) -> T {
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(e) => runtime::reportln!(
                "kermes: thread {index} passes its requests to the first until it can open the image: {e:#}"
            ),
        }
        tokio::time::sleep(RETRY).await;
    }
}
