//! What a gateway and the leading monitor say to each other, as JSON (docs/formats.md#nvme-of-gateways).
//!
//! A gateway sends the command [`COMMAND`] with a [`Beacon`] as its input. The monitor holds it until it has new
//! [`Orders`], or for [`INTERVAL`]. The gateway carries them out and sends the next beacon.

use crate::{Config, Listener, Namespace, Transport};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::AddAssign;
use std::time::Duration;

pub const COMMAND: &str = "nvmeof beacon";
/// The longest time for which the monitor holds a beacon.
pub const INTERVAL: Duration = Duration::from_secs(2);

/// A namespace among those of all subsystems.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NamespaceId {
    pub subsystem: String,
    pub number: u32,
}

impl std::fmt::Display for NamespaceId {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "namespace {} of {}", self.number, self.subsystem)
    }
}

/// The state of a gateway.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Beacon {
    pub gateway: String,
    /// A random number, which tells two processes with the same name apart.
    pub instance: u64,
    /// Counts the beacons of this process, from 1.
    pub sequence: u64,
    /// The sequence number of the last beacon whose reply has been carried out.
    pub answered: u64,
    /// The epoch of the configuration that is in force, if there is one.
    pub epoch: Option<u64>,
    pub version: String,
    pub hostname: String,
    pub cores: u16,
    /// No OSD has responded for several seconds.
    pub has_lost_osds: bool,
    /// Images of removed namespaces are still open.
    pub is_closing_images: bool,
    /// This is the last beacon of the process.
    pub is_stopping: bool,
    /// The NQNs of the connected hosts.
    pub hosts: BTreeSet<String>,
    /// The number of controllers, without those for discovery.
    pub controllers: usize,
    /// The commands of all namespaces since the process started.
    pub totals: Counters,
    pub listener_errors: Vec<(Listener, String)>,
    pub image_errors: Vec<(NamespaceId, String)>,
    /// The images that were resized or renamed since the configuration was made.
    pub changed_images: Vec<(NamespaceId, ImageFacts)>,
    /// The tasks that the gateway has started, by ID, with their results once they have ended.
    pub tasks: BTreeMap<u64, Option<TaskResult>>,
    /// Present if [`Orders::wants_details`] was set.
    pub details: Option<Details>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageFacts {
    /// Empty for an image in the trash.
    pub name: String,
    pub size_bytes: u64,
}

/// The part of a gateway's state that is too large for every beacon.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Details {
    pub connections: Vec<Connection>,
    pub counters: Vec<(NamespaceId, Counters)>,
}

/// A controller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Connection {
    pub subsystem: String,
    pub host: String,
    pub controller: u16,
    pub transport: Transport,
    /// The host's end of the admin queue.
    pub peer: SocketAddr,
    /// The admin queue is one of them.
    pub queues: usize,
}

/// Counts of completed commands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    pub reads: Tally,
    pub writes: Tally,
    /// Deallocations and Write Zeroes.
    pub discards: Tally,
    pub errors: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    pub commands: u64,
    pub bytes: u64,
    /// The sum of their latencies.
    pub nanoseconds: u64,
}

impl AddAssign for Counters {
    fn add_assign(&mut self, other: Self) {
        self.reads += other.reads;
        self.writes += other.writes;
        self.discards += other.discards;
        self.errors = self.errors.wrapping_add(other.errors);
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.commands = self.commands.wrapping_add(other.commands);
        self.bytes = self.bytes.wrapping_add(other.bytes);
        self.nanoseconds = self.nanoseconds.wrapping_add(other.nanoseconds);
    }
}

/// The reply to a beacon.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Orders {
    /// See [`crate::GATEWAYS_MAX`].
    pub slot: u16,
    /// Present if the beacon had another epoch.
    pub config: Option<Config>,
    /// The names of the images in `config`, by subsystem and namespace ID.
    pub image_names: BTreeMap<String, BTreeMap<u32, String>>,
    /// Whether another gateway reaches OSDs, and so could serve the hosts of this one.
    pub has_other_path: bool,
    pub wants_details: bool,
    pub tasks: Vec<Task>,
}

/// Work on an image, for which a monitor has no client. A task may run more than once, on any gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub id: u64,
    pub step: Step,
    /// It has neither an image ID nor a size before [`Step::Inspect`].
    pub namespace: Namespace,
    pub image_name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// Finds or creates the image, and checks that it can be served. An existing image is not changed.
    Inspect {
        create: Option<NewImage>,
    },
    /// Disables the features that allow only one writer.
    Prepare,
    Grow {
        size_bytes: u64,
    },
    /// Finds out whether a served image still has this name. A rename is not announced to watchers.
    Identify {
        name: String,
    },
    /// Enables these features again. It runs when all gateways have reached `epoch` and closed the image.
    Release {
        features: u64,
        epoch: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewImage {
    pub size_bytes: u64,
    pub data_pool: Option<i64>,
}

pub type TaskResult = Result<Found, TaskError>;

/// The image of a task that has succeeded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    pub image_id: String,
    pub image_name: String,
    pub size_bytes: u64,
    /// Those of its features that [`Step::Prepare`] disables.
    pub features: u64,
    /// What the operator should know about the step, or nothing.
    pub remark: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskError {
    /// Negative.
    pub errno: i32,
    pub text: String,
}
