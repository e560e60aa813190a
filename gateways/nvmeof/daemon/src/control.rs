//! The control thread's loop: it puts the configuration in force, reports to the monitors, and waits for their orders or
//! for news from its own parts. Without monitors it goes on with the configuration that it has,
//! until the OSDs show that this is outdated.

use crate::Options;
use crate::cores::Cores;
use crate::listeners::{Door, Listeners};
use crate::probe::Probe;
use crate::tasks::Tasks;
use crate::watches::Watches;
use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use client::{Completion, Failure, LocalCluster, Log, Request};
use nvmeof::config::beacon::{self, Beacon, NamespaceId, Orders};
use nvmeof::config::{Config, Listener};
use nvmeof::hop::Served;
use rbd::Cluster;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use types::errno::{EACCES, EEXIST};
use types::node::LogLevel;

/// The monitors count as lost after this long without a reply, and the beacon is sent again.
const MONITOR_PATIENCE: Duration = Duration::from_secs(5);
/// Gateways notice the loss of all OSDs at different times. This is how long one waits for the others to report it too.
const CUT_OFF_DELAY: Duration = Duration::from_secs(2);
/// The pause after a beacon was refused.
const RETRY: Duration = Duration::from_secs(1);
/// How soon the gateway looks again whether it has closed an image. The time doubles with each look.
const CLOSING_PAUSE: Duration = Duration::from_millis(5);
/// After this long, an image that cannot be closed no longer holds up its release. Its watches and leases have expired.
const CLOSING_LIMIT: Duration = Duration::from_secs(15);

/// Runs until `stopped` ends. An error ends the process.
pub async fn run(
    options: Options,
    cores: Cores,
    door: Door,
    log: Log,
    stopped: oneshot::Receiver<()>,
) -> anyhow::Result<()> {
    let cluster = LocalCluster::new(options.client.clone(), None, None, log.clone())?;
    cluster.set_local_options(options.client_options.clone());
    let mut driver = tokio::task::spawn_local(cluster.clone().drive(Duration::ZERO));
    let mut control = Control::new(options, cluster, cores, door, log);
    let result = tokio::select! {
        Err(error) = control.serve() => Err(error),
        ended = &mut driver => return ended?.map(|_| ()).context("the client has stopped"),
        _ = stopped => Ok(()),
    };
    let _ = timeout(RETRY, control.stop()).await;
    result
}

/// The configuration that the monitors sent last.
struct Assignment {
    config: Config,
    image_names: BTreeMap<String, BTreeMap<u32, String>>,
    /// This gateway's, from all subsystems.
    listeners: BTreeSet<Listener>,
    is_new: bool,
    received_at: Instant,
}

impl Assignment {
    fn image_name(&self, subsystem: &str, number: u32) -> &str {
        let name = self.image_names.get(subsystem).and_then(|names| names.get(&number));
        name.map_or("", String::as_str)
    }
}

struct Control {
    cluster: LocalCluster,
    log: Log,
    /// Wakes the loop when one of the parts has something to report.
    news: Rc<Notify>,
    cores: Cores,
    listeners: Listeners,
    watches: Watches,
    probe: Rc<Probe>,
    tasks: Tasks,
    beacon: Beacon,
    assignment: Option<Assignment>,
    /// The last orders, without their configuration and tasks.
    orders: Orders,
    ordered_at: Instant,
    is_cut_off: bool,
    /// When the gateway tells hosts to use other paths, unless things improve.
    cut_off_at: Option<Instant>,
    closing_pause: Duration,
    /// The last complaint about the monitors, which is logged once.
    complaint: String,
}

impl Control {
    fn new(options: Options, cluster: LocalCluster, cores: Cores, door: Door, log: Log) -> Self {
        let news = Rc::new(Notify::new());
        Self {
            beacon: Beacon {
                gateway: options.name,
                instance: cluster.random(),
                version: options.version,
                hostname: options.client.hostname,
                cores: options.cores,
                ..Beacon::default()
            },
            cores,
            listeners: Listeners::new(door, options.discovery_port, log.clone()),
            watches: Watches::new(cluster.clone(), news.clone()),
            probe: Probe::start(cluster.clone(), news.clone()),
            tasks: Tasks::new(cluster.clone(), news.clone()),
            assignment: None,
            orders: Orders::default(),
            ordered_at: Instant::now(),
            is_cut_off: false,
            cut_off_at: None,
            closing_pause: CLOSING_PAUSE,
            complaint: String::new(),
            cluster,
            log,
            news,
        }
    }

    async fn serve(&mut self) -> anyhow::Result<Infallible> {
        loop {
            self.enforce().await;
            ensure!(
                !self.watches.is_blocklisted(),
                "the gateway is blocklisted, and must be started again"
            );
            self.beacon.tasks = self.tasks.results();
            self.beacon.is_closing_images = self.watches.is_closing();
            self.cores.report(&mut self.beacon, self.orders.wants_details).await;
            let age = self.assignment.as_ref().map(|assignment| assignment.received_at.elapsed());
            self.beacon.is_closing_images &= age < Some(CLOSING_LIMIT);
            let request = self.next_beacon();
            let cut_off_at = self.cut_off_at.filter(|_| !self.is_cut_off);
            let reply = tokio::select! {
                biased;
                reply = timeout(MONITOR_PATIENCE, self.cluster.request(request)) => reply,
                () = self.news.notified() => continue,
                () = sleep_until(cut_off_at.unwrap_or(self.ordered_at)), if cut_off_at.is_some() => continue,
                () = sleep(self.closing_pause), if self.beacon.is_closing_images => {
                    self.closing_pause = (2 * self.closing_pause).min(2 * MONITOR_PATIENCE);
                    continue;
                }
            };
            match reply {
                Ok(reply) => self.on_reply(reply).await?,
                Err(_) => self.complain("no monitor responds".into()),
            }
        }
    }

    fn next_beacon(&mut self) -> Request {
        self.beacon.sequence += 1;
        let input = serde_json::to_vec(&self.beacon).expect("a beacon is JSON");
        let cmd = format!(r#"{{"prefix":"{}"}}"#, beacon::COMMAND);
        Request::Command { cmd, input: Bytes::from(input).into() }
    }

    async fn on_reply(&mut self, reply: Result<Completion, Failure>) -> anyhow::Result<()> {
        let is_serving = self.assignment.is_some();
        let complaint = match reply {
            // The monitor has dropped this beacon, for example for a copy that was forwarded again.
            Ok(Completion::Command { result: 0, output, .. }) if output.is_empty() => return Ok(()),
            Ok(Completion::Command { result: 0, output, .. }) => {
                match serde_json::from_slice(&output.to_bytes()) {
                    Ok(orders) => {
                        self.on_orders(orders);
                        return Ok(());
                    }
                    // The error may quote a secret.
                    Err(_) => "the monitor's reply cannot be decoded".to_owned(),
                }
            }
            // Two gateways with one name would give hosts the same controller IDs.
            Ok(Completion::Command { result: EEXIST, status, .. }) if is_serving => bail!(status),
            Ok(Completion::Command { result: EACCES, .. }) if !is_serving => {
                bail!(
                    "the key needs the monitor capability `allow command \"{}\"`",
                    beacon::COMMAND
                )
            }
            Ok(Completion::Command { status, .. }) => {
                format!("the monitor refuses this gateway: {status}")
            }
            Ok(_) => Failure::BadReply.to_string(),
            Err(failure @ Failure::Refused { .. }) if !is_serving => bail!(failure),
            Err(failure) => failure.to_string(),
        };
        self.complain(complaint);
        sleep(RETRY).await;
        Ok(())
    }

    fn complain(&mut self, text: String) {
        if text != self.complaint {
            (self.log)(LogLevel::Warn, &text);
            self.complaint = text;
        }
    }

    fn on_orders(&mut self, mut orders: Orders) {
        if self.assignment.is_none() || !self.complaint.is_empty() {
            (self.log)(
                LogLevel::Info,
                &format!("the monitors know this gateway in slot {}", orders.slot),
            );
            self.complaint.clear();
        }
        if let Some(config) = orders.config.take() {
            let all = config.subsystems.values().flat_map(|subsystem| &subsystem.listeners);
            let listeners = all.filter(|it| it.gateway == self.beacon.gateway).cloned().collect();
            let image_names = std::mem::take(&mut orders.image_names);
            self.assignment = Some(Assignment {
                config,
                image_names,
                listeners,
                is_new: true,
                received_at: Instant::now(),
            });
            self.closing_pause = CLOSING_PAUSE;
        }
        if let Some(assignment) = &mut self.assignment {
            assignment.is_new |= orders.slot != self.orders.slot;
        }
        self.tasks.follow(std::mem::take(&mut orders.tasks));
        (self.orders, self.ordered_at) = (orders, Instant::now());
        self.beacon.answered = self.beacon.sequence;
    }

    /// Brings the watches, the cores and the listeners in line with the assignment and with what has become of the images.
    async fn enforce(&mut self) {
        self.drop_outdated_assignment();
        let has_turned = self.review_cut_off();
        let Some(assignment) = &mut self.assignment else { return };
        let is_new = std::mem::take(&mut assignment.is_new);
        let assignment = &*assignment;
        let watching = is_new.then(|| {
            let images = assignment.config.subsystems.iter().flat_map(|(nqn, subsystem)| {
                let namespaces = subsystem.namespaces.iter();
                namespaces.map(|(number, it)| (it, assignment.image_name(nqn, *number)))
            });
            let places = images.clone().map(|(it, _)| (it.pool, it.rados_namespace.clone()));
            self.probe.set_places(places.collect());
            self.watches.follow(images)
        });
        if self.watches.take_change() || is_new || has_turned {
            let config = review_images(assignment, &self.watches, &mut self.beacon);
            let (gateway, slot) = (self.beacon.gateway.clone(), self.orders.slot);
            self.cores.configure(&Served { config, gateway, slot, is_cut_off: self.is_cut_off });
        }
        self.beacon.listener_errors = self.listeners.follow(&assignment.listeners).await;
        self.beacon.epoch = Some(assignment.config.epoch);
        if let Some(watching) = watching {
            watching.await;
        }
    }

    /// Ends all service if the configuration has changed while no monitor could be reached.
    fn drop_outdated_assignment(&mut self) {
        let newest = self.cluster.inspect(|client| maps::gateways::epoch_in(client.map()?));
        let is_outdated = |it: &&mut Assignment| {
            self.ordered_at.elapsed() >= MONITOR_PATIENCE
                && newest > Some(it.config.epoch)
                && !it.config.subsystems.is_empty()
        };
        let Some(assignment) = self.assignment.as_mut().filter(is_outdated) else { return };

        assignment.config.subsystems.clear();
        assignment.listeners.clear();
        assignment.is_new = true;
        let text = "the configuration has changed, so nothing is served until a monitor responds";
        (self.log)(LogLevel::Warn, text);
    }

    /// Decides whether hosts should use other paths, and returns whether that has changed. If the monitors say that no
    /// gateway reaches an OSD, the cluster itself is unavailable, and commands wait here as well as anywhere.
    fn review_cut_off(&mut self) -> bool {
        let has_lost_monitors = self.ordered_at.elapsed() >= MONITOR_PATIENCE;
        self.beacon.has_lost_osds = self.probe.has_lost_osds();
        let is_alone =
            self.beacon.has_lost_osds && (has_lost_monitors || self.orders.has_other_path);
        let now = Instant::now();
        self.cut_off_at = is_alone.then(|| self.cut_off_at.unwrap_or(now + CUT_OFF_DELAY));
        let is_cut_off = self.cut_off_at.is_some_and(|at| at <= now);
        let has_turned = std::mem::replace(&mut self.is_cut_off, is_cut_off) != is_cut_off;
        if has_turned && is_cut_off {
            (self.log)(LogLevel::Warn, "no OSD responds, so hosts are told to use other paths");
        } else if has_turned {
            (self.log)(LogLevel::Info, "hosts are told that the paths are accessible again");
        }
        has_turned
    }

    /// Says goodbye, so that neither commands nor snapshots wait for this gateway.
    async fn stop(mut self) {
        self.listeners.follow(&BTreeSet::new()).await;
        self.beacon.is_stopping = true;
        let request = self.assignment.is_some().then(|| self.next_beacon());
        let goodbye = async {
            if let Some(request) = request {
                let _ = self.cluster.request(request).await;
            }
        };
        tokio::join!(self.watches.close(), goodbye);
    }
}

/// Returns the configuration with the sizes that the images have now, and notes in the beacon what has become of them.
fn review_images(assignment: &Assignment, watches: &Watches, beacon: &mut Beacon) -> Config {
    let mut config = assignment.config.clone();
    (beacon.changed_images, beacon.image_errors) = (Vec::new(), Vec::new());
    for (nqn, subsystem) in &mut config.subsystems {
        for (number, namespace) in &mut subsystem.namespaces {
            let Some(seen) = watches.seen(namespace) else { continue };
            let id = || NamespaceId { subsystem: nqn.clone(), number: *number };
            beacon.image_errors.extend(seen.error().map(|error| (id(), error)));
            namespace.is_finely_striped = seen.is_finely_striped;
            if seen.facts.size_bytes != namespace.size_bytes
                || seen.facts.name != assignment.image_name(nqn, *number)
            {
                namespace.size_bytes = seen.facts.size_bytes;
                beacon.changed_images.push((id(), seen.facts));
            }
        }
    }
    config
}
