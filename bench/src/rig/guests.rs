//! The rig's loads on the disks of virtual machines: thin images, clones, and snapshots under load.
//!
//! Each job has a client and RBD images of its own. They are made for one load and removed after it, because only a new
//! image shows the cost of first writes.

use super::guest_job::{DEPTH, Job, LOADS, Load};
use crate::content::OBJECT_BYTES;
use crate::hosts::Hosts;
use crate::options::LoadArgs;
use crate::rados::cost::{Cost, Meter};
use crate::rados::osds::Osds;
use crate::rados::suite::{Row, Stage, SuiteArgs};
use crate::report::{Cpu, Report};
use crate::tally::{Measured, Tally, Unit};
use anyhow::{Context, Result, anyhow};
use cli::connect::{block_on, client_config};
use client::{LocalCluster, Request};
use rbd::{Cluster, Pool};
use serde_json::Map;
use std::time::Duration;
use types::PoolId;

/// The size of a large template.
const IMAGE_BYTES_MAX: u64 = 16 << 30;

/// These loads as one host runs them.
pub struct Guests<'a> {
    pub args: &'a SuiteArgs,
    pub pool: PoolId,
    pub osds: &'a Osds,
    /// 0 on a host without load.
    pub jobs: u16,
    /// The data of each client host in the new stage.
    pub bytes: u64,
}

impl Guests<'_> {
    /// Runs all loads, and gives their results to `take`. Returns false if a host cannot create images in the pool.
    pub fn run(&self, hosts: &mut Hosts, mut take: impl FnMut(Row) -> Result<()>) -> Result<bool> {
        let probe = self.on_each_job(hosts, async |job| job.probe().await);
        if let Err(error) = &probe {
            runtime::reportln!(
                "kermes: the loads of guests are left out; they need a key with `allow rwx` for the pool: {error:#}"
            );
        }
        let is_possible = !hosts.exchange(&probe.is_ok())?.contains(&false);
        for load in LOADS.into_iter().filter(|_| is_possible) {
            take(self.measure(load, hosts).context(load.title())?)?;
        }
        // All hosts have removed their images after this.
        hosts.exchange(&())?;
        self.on_each_job(hosts, async |job| job.remove_directories().await)?;
        Ok(is_possible)
    }

    /// A clone or two snapshots multiply an image's data, which must still fit where the aged stage's does.
    pub fn image_bytes(&self) -> u64 {
        let share = self.bytes / 2 / u64::from(self.args.jobs);
        (share - share % OBJECT_BYTES).clamp(OBJECT_BYTES, IMAGE_BYTES_MAX)
    }

    fn measure(&self, load: Load, hosts: &mut Hosts) -> Result<Row> {
        let options = self.args.load(load.block_bytes(), DEPTH, 0);
        self.on_each_job(hosts, async |job| job.create_images(load).await)?;
        hosts.start_together()?;
        let meter = Meter::start(self.osds);
        let counted = self.on_each_job(hosts, async |job| job.measure(load, &options).await)?;
        // The OSDs work until the last host has finished.
        hosts.exchange(&())?;
        let mut cost = meter.stop(self.osds);
        if !load.is_read() {
            cost.deferred = self.args.settle.wait_for(self.osds, || true);
        }

        let idle = Tally::new(options.interval());
        let mut measured = counted.first().unwrap_or(idle.measured()).clone();
        counted.iter().skip(1).for_each(|other| measured.add(other));
        hosts.merge(&mut measured)?;
        let cost = cost.of_all_hosts(hosts, self.osds)?.known_if(hosts.index() == 0);
        self.on_each_job(hosts, async |job| job.remove_images(load).await)?;
        self.row(load, &options, &measured, cost)
    }

    /// Runs `work` for all jobs at once, each on a thread with a new client.
    fn on_each_job<T: Send>(
        &self,
        hosts: &Hosts,
        work: impl AsyncFn(Job) -> Result<T> + Sync,
    ) -> Result<Vec<T>> {
        let host = hosts.index();
        let run = async |number: u16| {
            let cluster = self.new_client()?;
            let job = Job {
                pool: Pool::new(cluster.clone(), self.pool, ""),
                name: format!("kermes_bench.{host}.{number}"),
                image_bytes: self.image_bytes(),
            };
            let driver = tokio::task::spawn_local(cluster.clone().drive(Duration::ZERO));
            let connected = async {
                cluster.request(Request::Connect).await?;
                Box::pin(work(job)).await
            };
            tokio::select! {
                result = connected => result,
                ended = driver => match ended?? {},
            }
        };
        std::thread::scope(|scope| {
            let run = &run;
            let start = |number| scope.spawn(move || block_on(run(number)));
            let threads: Vec<_> = (0..self.jobs).map(start).collect();
            let results = threads.into_iter().map(|thread| thread.join());
            results.map(|result| result.map_err(|_| anyhow!("a job has panicked"))?).collect()
        })
    }

    fn new_client(&self) -> Result<LocalCluster> {
        let connect = &self.args.connect;
        let config = client_config(connect)?;
        let rdma = self.args.transport.config(connect, &config)?;
        let cluster = LocalCluster::new(config, rdma, None, connect.log())?;
        cluster.set_local_options(connect.local_options()?);
        Ok(cluster)
    }

    fn row(&self, load: Load, options: &LoadArgs, measured: &Measured, cost: Cost) -> Result<Row> {
        let us_per_op = Some(measured.us_per_op(measured.cpu));
        let (name, key) = ("client CPU", "client_cpu_us_per_op");
        let mut report = Report {
            bench: "rig",
            unit: Unit::Operations,
            headline: format!("{}, depth {DEPTH}", load.title()),
            load: options,
            measured,
            has_latencies: true,
            cpu: vec![Cpu { name, key, us_per_op, of: String::new() }],
            settings: Map::new(),
            before: Vec::new(),
            after: Vec::new(),
            more: Map::new(),
        };
        cost.add_to(&mut report, self.osds.up);
        Row::new(Stage::Guests, report.headline.clone(), &report, cost)
    }
}
