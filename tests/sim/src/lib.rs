//! A whole cluster in one thread, from one seed.
//!
//! [`world`] owns time, order and chance; [`disk`] the fate of unflushed writes; [`cluster`] puts a
//! monitor, OSDs and clients ([`workload`]) into it, [`faults`] injects those of a [`plan`], and a [`scenario`] runs it. [`check`]
//! and [`linear`] have the invariants. In [`hostile`] worlds a [`stranger`] sends mutated requests. A [`large`] world has
//! hundreds of OSDs, [`papers`] measures such clusters, and [`scale`] has real monitors with models of 10,000 OSDs. The pool of an [`erasure`] world is erasure-coded. An
//! [`unfound`] world loses more than its pool tolerates, and so may one whose `drives` fail. In a [`drain`] world only the map changes. [`gateways`] serve an
//! image to NVMe hosts. [`shares`] worlds measure weights and limits, and [`sick`] ones what clients notice of slow and stuck parts.
//! In [`sites`], whole hosts and rooms go silent.

pub mod bounds;
pub mod chance;
pub mod check;
pub mod cluster;
pub mod cores;
pub mod disk;
pub mod drain;
mod drives;
mod editor;
pub mod erasure;
pub mod faults;
pub mod gateways;
pub mod hostile;
pub mod large;
pub mod linear;
pub mod mutate;
pub mod operator;
pub mod papers;
pub mod plan;
mod probe;
mod programs;
pub mod rare;
pub mod replication;
pub mod scale;
pub mod scenario;
pub mod shares;
pub mod sick;
pub mod sites;
pub mod stranger;
mod tally;
mod tell;
pub mod unfound;
pub mod workload;
pub mod world;
