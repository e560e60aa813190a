//! Tests that run real clusters. `cargo xtask` builds this program and starts it.

mod acceptance;
mod acked;
mod bench_rados;
mod block;
mod chaos;
mod cpu_latency;
mod crash;
mod crowd;
mod failover;
mod hostile;
mod images;
mod inputs;
mod library;
mod losses;
mod mirroring;
mod nvmeof;
mod observe;
mod outcome;
mod package;
mod page;
mod pg_num;
mod quorum;
mod rdma;
mod rdma_two;
mod real_ceph;
mod released;
mod rot;
mod scripts;
mod shapes;
mod steps;
mod strangers;

use clap::Parser;
use harness::{cluster, peer, ports, program};
use std::process::ExitCode;

/// The developer commands that run clusters.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Command {
    /// Run one step of `cargo xtask test`.
    #[command(hide = true)]
    Step(steps::StepArgs),
    /// Be an NVMe-oF host that writes through several gateways, for a script.
    #[command(hide = true)]
    NvmeofWriter(nvmeof::writer::WriterArgs),
    /// Run test scripts, each against a new cluster. docs/testing.md says what a script may expect.
    Scripts(scripts::ScriptsArgs),
    /// Kill, stop and cut off daemons for hours under load, and verify every reply.
    ///
    /// `cargo xtask test --only chaos` does it for two minutes. Network faults need `ip netns`.
    Chaos(chaos::ChaosArgs),
    /// Test the store on block devices, whose contents are lost: mkfs, verified writes, `kill -9`,
    /// fsck, discards, flushes and rewrites in place.
    ///
    /// `cargo xtask test --only block,block-vm` does it on loop devices and in a virtual machine.
    Block(block::BlockArgs),
    /// Test connections over this machine's RDMA device, with itself: every byte, closing, kills,
    /// a port that goes down, the fallback to TCP, and a cluster.
    ///
    /// `cargo xtask test --only rdma-vm` does it on soft RoCE in a virtual machine.
    Rdma(rdma::RdmaArgs),
    /// Test soft RoCE between two virtual machines, over a network that loses and delays packets,
    /// goes down, or filters RDMA.
    ///
    /// docs/testing.md describes the machines. The long form: --loss 0,0.1,1 --seconds 60
    RdmaTwoVms(rdma_two::TwoVmsArgs),
}

fn main() -> ExitCode {
    let passed = |()| ExitCode::SUCCESS;
    let result = match Command::parse() {
        Command::Step(args) => steps::run(&args).map(outcome::Outcome::report),
        Command::NvmeofWriter(args) => nvmeof::writer::run(&args).map(passed),
        Command::Scripts(args) => scripts::run(&args.paths).map(outcome::Outcome::report),
        Command::Chaos(args) => chaos::chaos(&args).map(outcome::Outcome::report),
        Command::Block(args) => block::block(&args).map(passed),
        Command::Rdma(args) => rdma::rdma(&args).map(passed),
        Command::RdmaTwoVms(args) => rdma_two::run(&args).map(passed),
    };
    harness::exit_code(result)
}
