//! The scenarios behind the cluster steps of `cargo xtask test`.
//!
//! xtask/src/suite/steps.rs has what each needs of the machine, and checks that before it starts one.

use crate::outcome::Outcome;
use crate::{
    acceptance, block, chaos, cpu_latency, crash, failover, hostile, images, inputs, library,
    losses, mirroring, nvmeof, observe, package, page, pg_num, ports, program, quorum, rdma,
    rdma_two, real_ceph, released, scripts, strangers,
};
use anyhow::Context;
use clap::Args;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct StepArgs {
    name: String,
    #[arg(long, default_value_t = 6)]
    crash_rounds: u32,
    #[arg(long, default_value_t = 20)]
    stranger_seconds: u64,
}

type Scenario = fn(&StepArgs) -> anyhow::Result<Outcome>;

/// A scenario's place in this list selects its ports.
const SCENARIOS: &[(&str, Scenario)] = &[
    ("acceptance", |_| acceptance::run("uring")),
    ("acceptance-glommio", |_| acceptance::run("glommio")),
    ("block", |_| block::loops()),
    ("block-vm", |_| block::vm_step()),
    ("ceph-model", |_| {
        scripts::run_alone("tests/scripts/ceph/model.py", &["--release=18", "--kills=2"])
    }),
    ("ceph-model-long", |_| scripts::run_alone("tests/scripts/ceph/model.py", &[])),
    ("ceph-suites", |_| {
        scripts::run_alone("tests/scripts/ceph/perf_msgr.py", &[])?;
        scripts::run_alone("tests/scripts/ceph/suites.py", &["--release=18", "--short"])
    }),
    ("ceph-suites-long", |_| scripts::run_alone("tests/scripts/ceph/suites.py", &[])),
    ("chaos", |_| chaos::run(chaos::Pool::Replicated, Duration::from_secs(100), None)),
    ("chaos-erasure", |_| chaos::run(chaos::Pool::ErasureCoded, Duration::from_secs(200), None)),
    ("cores", |_| acceptance::adoption()),
    ("cpu-latency", |_| cpu_latency::run()),
    ("crash", |args| crash::run(args.crash_rounds)),
    ("differential", |_| acceptance::differential()),
    ("disks", |_| inputs::disks::run()),
    ("disks-zfs", |_| inputs::disks::zfs()),
    ("drives", |_| scripts::run(&["tests/scripts/drives".into()])),
    ("edges", |_| scripts::edges()),
    ("edges-long", |_| scripts::run(&[scripts::LONG.into()])),
    ("failover", |_| failover::run()),
    ("files", |_| scripts::run(&["tests/scripts/files".into()])),
    ("files-fsx", |_| {
        scripts::run(&[
            "tests/scripts/files/long/fsx.py".into(),
            "tests/scripts/files/long/pjdfstest.py".into(),
        ])
    }),
    ("files-releases", |_| scripts::run(&["tests/scripts/files/long/releases.py".into()])),
    ("files-vm", |_| scripts::run(&["tests/scripts/files/long/kernel.py".into()])),
    ("hardware-vm", |_| scripts::run(&["tests/vm/hardware.py".into()])),
    ("host-life", |_| scripts::run_alone("tests/scripts/provision/life.py", &[])),
    ("hostile", |_| hostile::run()),
    ("images", |_| images::run()),
    ("images-cli", |_| images::beside_librbd()),
    ("images-kills", |_| images::with_kills()),
    ("images-vm", |_| images::vm::step()),
    ("inputs", |_| inputs::run()),
    ("library", |_| library::run()),
    ("losses", |_| losses::run()),
    ("lone-request", |_| {
        program::choose(&program::target().join("release/kermes"))?;
        scripts::run_alone("tests/scripts/scale/lone_request.py", &[])
    }),
    ("mirroring", |_| mirroring::run()),
    ("nvmeof", |_| nvmeof::run()),
    ("nvmeof-rdma-vm", |_| scripts::run(&["tests/scripts/nvmeof/rdma.py".into()])),
    ("nvmeof-vm", |_| scripts::run(&["tests/scripts/nvmeof/kernel.py".into()])),
    ("observe", |_| observe::run()),
    ("orchestrators", |_| scripts::run(&["tests/scripts/orchestrators".into()])),
    ("package", |_| package::run()),
    ("page", |_| page::run()),
    ("pg-num", |_| pg_num::run()),
    ("provision", |_| package::provision()),
    ("provision-vm", |_| {
        program::choose(&program::target().join("release/kermes"))?;
        scripts::run_alone("tests/scripts/provision/encryption.sh", &[])
    }),
    ("quorum", |_| quorum::run()),
    ("quorum-cut", |_| quorum::cut::run()),
    ("rdma-two-vms", |_| rdma_two::step()),
    ("rdma-vm", |_| rdma::vm()),
    ("real-ceph", |_| real_ceph::run()),
    ("released", |_| released::run()),
    ("s3", |_| scripts::run(&["tests/scripts/s3".into()])),
    ("s3-long", |_| scripts::run(&["tests/scripts/s3/long".into()])),
    ("strangers", |args| strangers::run(args.stranger_seconds)),
    ("turn-lengths", |_| {
        program::choose(&program::target().join("release/kermes"))?;
        scripts::run_alone("tests/scripts/scale/turn_lengths.py", &[])
    }),
    ("turns", |_| {
        program::choose(&program::target().join("release/kermes"))?;
        scripts::run_alone("tests/scripts/scale/turns.py", &[])
    }),
];
const _: () = assert!(SCENARIOS.len() < ports::RANGES as usize);

pub fn run(args: &StepArgs) -> anyhow::Result<Outcome> {
    // These steps have a network of their own, so they take no range of ports.
    if args.name == "silent-host" {
        let this = std::env::current_exe()?.display().to_string();
        return scripts::run_alone("tests/scripts/soak/silent_host.py", &[&this]);
    }
    if args.name == "two-rooms" {
        return scripts::run_alone("tests/scripts/soak/two_rooms.py", &[]);
    }
    if args.name == "soak" {
        program::choose(&program::target().join("release/kermes"))?;
        return scripts::run_alone("tests/scripts/soak/soak.py", &[]);
    }
    let found = SCENARIOS.iter().zip(1..).find(|((name, _), _)| *name == args.name);
    let ((_, scenario), range) =
        found.with_context(|| format!("no step is named {}", args.name))?;
    ports::select(range);
    scenario(args)
}
