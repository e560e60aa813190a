//! Whether any OSD responds to this gateway.
//!
//! A read of an object with a random name goes to a random OSD. Any reply will do, also a refusal. One silent OSD or one
//! inactive PG proves nothing, so after a read without a reply many are sent at once.

use client::{Failure, LocalCluster};
use messenger::messages::Op;
use rbd::{Cluster, Pool};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use types::PoolId;

const INTERVAL: Duration = Duration::from_secs(1);
/// The OSDs are lost after this many silent intervals. They are counted, so that a pause of this process is only one.
const SILENT_INTERVALS: u32 = 4;
const READS: usize = 16;

#[derive(Default)]
pub struct Probe {
    /// The pools and RADOS namespaces of the served images, where this gateway's key may read.
    places: RefCell<BTreeSet<(i64, String)>>,
    has_lost_osds: Cell<bool>,
}

impl Probe {
    pub fn start(cluster: LocalCluster, news: Rc<Notify>) -> Rc<Self> {
        let probe = Rc::new(Self::default());
        tokio::task::spawn_local(probe.clone().run(cluster, news));
        probe
    }

    pub fn set_places(&self, places: BTreeSet<(i64, String)>) {
        self.places.replace(places);
    }

    pub fn has_lost_osds(&self) -> bool {
        self.has_lost_osds.get()
    }

    async fn run(self: Rc<Self>, cluster: LocalCluster, news: Rc<Notify>) {
        let mut silent = 0u32;
        loop {
            let ask = self.ask(&cluster, if silent == 0 { 1 } else { READS });
            let is_answered = tokio::time::timeout(INTERVAL, ask).await.is_ok();
            silent = if is_answered { 0 } else { silent.saturating_add(1) };
            let is_lost = silent >= SILENT_INTERVALS;
            if self.has_lost_osds.replace(is_lost) != is_lost {
                news.notify_one();
            }
            if is_answered {
                tokio::time::sleep(INTERVAL).await;
            }
        }
    }

    /// Returns at the first reply, or if there is no pool to ask.
    async fn ask(&self, cluster: &LocalCluster, count: usize) {
        let exists = |pool: &Pool<_>| {
            cluster.inspect(|client| client.map().is_some_and(|map| map.pool(pool.id).is_some()))
        };
        let pool = |(id, name): &(i64, String)| Pool::new(cluster.clone(), PoolId(*id), name);
        let pools: Vec<_> = self.places.borrow().iter().map(pool).filter(exists).collect();
        let (first, mut reads) = (cluster.random() as usize % pools.len().max(1), JoinSet::new());
        for pool in pools.iter().cycle().skip(first).take(count) {
            let pool = pool.clone();
            let object = format!("nvmeof_probe.{:x}", cluster.random());
            reads.spawn_local(async move { pool.read(&object, vec![Op::stat()]).await });
        }
        while let Some(Ok(Err(Failure::NoSuchPool))) = reads.join_next().await {}
    }
}
