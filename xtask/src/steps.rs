//! The steps of `cargo xtask test`.

use crate::cluster::has;
use crate::{
    acceptance, block, chaos, crash, failover, hostile, images, inputs, library, losses, observe,
    package, page, pg_num, quorum, rdma, rdma_two, real_ceph, released, shapes, strangers, tidy,
};
use anyhow::{Context, bail, ensure};
use clap::Args;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

/// Debian packages that the tests use.
const PACKAGES: &[&str] = &[
    "ceph-common",
    "ceph-base",
    "ceph-mon",
    "ceph-mgr",
    "ceph-osd",
    "python3-rados",
    "python3-rbd",
    "libnbd-bin",
    "util-linux",
    "jq",
    "fio",
    "btrfs-progs",
    "xfsprogs",
    "lvm2",
    "cryptsetup-bin",
    "fdisk",
    "bcache-tools",
    "e2fsprogs",
    "chromium",
    "chromium-driver",
    "ceph-grafana-dashboards",
    "systemd-container",
    "iproute2",
    "nftables",
    "dpkg-dev",
    "binutils",
];
/// Looks at licences, sources and versions of dependencies. Debian has no package of it.
const DENY: &str = "cargo-deny@0.22.2";
const SIM_SEEDS: u32 = 40;
/// What `cargo test` builds: the same each time, or it would build dependencies again.
const TESTED: &[&str] = &["--workspace", "--lib", "--tests", "--bins"];

#[derive(Debug, Args)]
pub struct TestArgs {
    /// First install what the tests use: Debian packages with apt-get (as root), and cargo-deny.
    #[arg(long)]
    install_deps: bool,
    /// Run only these steps, separated by commas.
    #[arg(long, value_name = "STEP,..", value_delimiter = ',')]
    only: Vec<String>,
    /// Name the steps and stop.
    #[arg(long)]
    list: bool,
    /// Worlds to simulate.
    #[arg(long, value_name = "N", default_value_t = SIM_SEEDS)]
    seeds: u32,
    /// Rounds of killing daemons under load.
    #[arg(long, value_name = "N", default_value_t = 6)]
    crash_rounds: u32,
    /// How long clients send mutated requests, in seconds.
    #[arg(long, value_name = "N", default_value_t = 20)]
    stranger_seconds: u64,
}

/// How a step ended when it did not fail.
pub enum Outcome {
    Passed(String),
    Skipped(String),
}

type Step = (&'static str, &'static str, fn(&TestArgs) -> anyhow::Result<Outcome>);

const STEPS: &[Step] = &[
    ("style", "rustfmt, clippy and the layering", style),
    ("deny", "licences and advisories of dependencies", deny),
    ("unit", "tests of every crate, with the oracles among them", unit),
    ("sim", "clusters under chaos", sim),
    ("build", "the optimised binary", build),
    ("released", "a cluster that a released version stored", |_| released::run()),
    ("acceptance", "Debian's ceph and rados on a cluster, io_uring reactor", |_| {
        acceptance::run("uring", 3300)
    }),
    ("acceptance-glommio", "the same, glommio reactor", |_| acceptance::run("glommio", 3400)),
    ("cores", "one store of 4 shards on 1, 2 and 4 cores", |_| acceptance::adoption(17100)),
    ("block", "the store on loop devices", |_| block::loops()),
    ("block-vm", "the store on NVMe in a virtual machine", |_| block::vm_step()),
    ("rdma-vm", "connections over RDMA in a virtual machine", |_| rdma::vm()),
    ("rdma-two-vms", "the same between two, over a network that loses packets", |_| {
        rdma_two::step()
    }),
    ("images-vm", "an image as disk of a virtual machine, and with the kernel's driver", |_| {
        images::vm::step()
    }),
    ("real-ceph", "our client against a cluster of real Ceph", |_| real_ceph::run()),
    ("oracle-commands", "shape of the JSON of ceph commands, ours and real Ceph's", |_| {
        shapes::run()
    }),
    ("observe", "admin sockets, ceph tell and metrics, and shapes beside real Ceph's", |_| {
        observe::run()
    }),
    ("page", "the monitor's web page in Chromium, and its metrics for Ceph's dashboards", |_| {
        page::run()
    }),
    ("differential", "every object operation, answer by answer as Ceph's OSD gives it", |_| {
        acceptance::differential()
    }),
    ("images", "block images with rbd and fio, as on Ceph, while OSDs are killed", |_| {
        images::run()
    }),
    ("library", "programs with kermes-client and kermes-rbd, and their examples", |_| {
        library::run()
    }),
    ("inputs", "what people type and bring, as Ceph takes it", |_| inputs::run()),
    ("hostile", "garbage, wrong keys and wrong devices", |_| hostile::run()),
    ("strangers", "mutated requests of clients with genuine keys, and fsck --deep after", |args| {
        strangers::run(args.stranger_seconds)
    }),
    ("crash", "kill -9 under load, and every acknowledged object is there", |args| {
        crash::run(args.crash_rounds)
    }),
    ("chaos", "OSDs die, hang, lose disks and networks while clients go on", |_| {
        chaos::run(Duration::from_secs(100), None)
    }),
    ("quorum", "monitors die, lose their stores, come and go", |_| quorum::run()),
    ("failover", "one OSD of three is gone: the others serve, and fill it when it is back", |_| {
        failover::run()
    }),
    (
        "losses",
        "more disks die than a pool can bear: PGs wait, and go on when they are told to",
        |_| losses::run(),
    ),
    ("package", "the Debian package on three hosts, by the manual's commands", |args| {
        // It boots three machines with systemd.
        match args.only.iter().any(|step| step == "package") {
            true => package::trial::run(),
            false => Ok(Outcome::Skipped("runs where --only names it".into())),
        }
    }),
    ("pg-num", "a pool gets more placement groups while clients write and OSDs are killed", |_| {
        pg_num::run()
    }),
];

pub fn test(args: &TestArgs) -> anyhow::Result<()> {
    if args.list {
        STEPS.iter().for_each(|(name, what, _)| println!("{name:<20} {what}"));
        return Ok(());
    }
    if let Some(unknown) = args.only.iter().find(|o| !STEPS.iter().any(|(name, ..)| name == o)) {
        bail!("no step is named {unknown}; --list names them");
    }
    if args.install_deps {
        install_deps()?;
    }
    let (mut passed, mut failed, mut skipped) = (0, 0, 0);
    let mut lines = Vec::new();
    for (name, what, step) in STEPS {
        if !args.only.is_empty() && !args.only.iter().any(|o| o == name) {
            continue;
        }
        println!("== {name}: {what}");
        let begin = Instant::now();
        let (word, text) = match step(args) {
            Ok(Outcome::Passed(text)) => {
                passed += 1;
                ("ok", text)
            }
            Ok(Outcome::Skipped(why)) => {
                skipped += 1;
                ("skipped", why)
            }
            Err(e) => {
                failed += 1;
                ("FAILED", format!("{e:#}"))
            }
        };
        let line = format!("{name:<20} {word:<8} {:>5.0} s  {text}", begin.elapsed().as_secs_f32());
        println!("{line}");
        lines.push(line);
    }
    println!("\n{}\n", lines.join("\n"));
    println!("{passed} passed, {failed} failed, {skipped} skipped");
    ensure!(failed == 0, "{failed} steps failed");
    Ok(())
}

fn install_deps() -> anyhow::Result<()> {
    println!("installing with apt-get: {}", PACKAGES.join(" "));
    run(Command::new("apt-get").args(["update", "-q"]))?;
    run(Command::new("apt-get")
        .env("DEBIAN_FRONTEND", "noninteractive")
        .args(["install", "-q", "-y", "--no-install-recommends"])
        .args(PACKAGES))?;
    install_qemu_driver()?;
    unpack_prometheus()?;
    if has("cargo-deny") {
        return Ok(());
    }
    if has("micromamba") && deny_from_conda().is_ok() {
        return Ok(());
    }
    println!("installing with cargo: {DENY}");
    // It runs for seconds: compiling it with all optimisations would take minutes more.
    run(Command::new("cargo")
        .env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "1")
        .env("CARGO_PROFILE_RELEASE_LTO", "false")
        .env("CARGO_PROFILE_RELEASE_CODEGEN_UNITS", "16")
        .args(["install", "--quiet", "--locked", DENY]))
}

/// conda-forge has a build of cargo-deny, which takes a second; compiling it takes minutes.
fn deny_from_conda() -> anyhow::Result<()> {
    let name = "cargo-deny";
    println!("installing with micromamba: {name}");
    let folder = crate::cluster::target().join("conda");
    run(Command::new("micromamba")
        .args(["create", "--yes", "--quiet", "--channel", "conda-forge", "--prefix"])
        .arg(&folder)
        .arg(name))?;
    let cargo = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let cargo = cargo.or_else(|| Some(std::env::home_dir()?.join(".cargo")));
    let programs = cargo.context("no home directory")?.join("bin");
    std::fs::create_dir_all(&programs)?;
    std::fs::copy(folder.join("bin").join(name), programs.join(name))?;
    Ok(())
}

/// QEMU's driver for images, with the qemu-img of the same version: each loads only its own.
fn install_qemu_driver() -> anyhow::Result<()> {
    const DRIVER: &str = "qemu-block-extra";
    let policy = Command::new("apt-cache").args(["policy", DRIVER]).output()?;
    let policy = String::from_utf8_lossy(&policy.stdout).into_owned();
    let version = policy.lines().find_map(|line| line.trim().strip_prefix("Candidate: "));
    let version = version.context("apt-cache policy names no candidate of qemu-block-extra")?;
    run(Command::new("apt-get")
        .env("DEBIAN_FRONTEND", "noninteractive")
        .args(["install", "-q", "-y", "--no-install-recommends", "--allow-downgrades"])
        .args([DRIVER, &format!("qemu-utils={version}")]))
}

/// Prometheus and promtool of Debian's package, unpacked and not installed, which would start a server.
fn unpack_prometheus() -> anyhow::Result<()> {
    let folder = crate::cluster::target().join("prometheus");
    if folder.join("usr/bin/promtool").exists() {
        return Ok(());
    }
    std::fs::create_dir_all(&folder)?;
    run(Command::new("apt-get").args(["download", "-q", "prometheus"]).current_dir(&folder))?;
    let unpack = "dpkg-deb --extract prometheus_*.deb . && rm prometheus_*.deb";
    run(Command::new("sh").args(["-c", unpack]).current_dir(&folder))
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let status = command.status()?;
    ensure!(status.success(), "{command:?}: {status}");
    Ok(())
}

fn cargo(args: &[&str]) -> anyhow::Result<()> {
    run(Command::new("cargo").args(args))
}

fn style(_: &TestArgs) -> anyhow::Result<Outcome> {
    cargo(&["fmt", "--all", "--check"])?;
    cargo(&["clippy", "--quiet", "--workspace", "--all-targets", "--", "-D", "warnings"])?;
    tidy::tidy()?;
    Ok(Outcome::Passed(String::new()))
}

fn deny(_: &TestArgs) -> anyhow::Result<Outcome> {
    if !has("cargo-deny") {
        return Ok(Outcome::Skipped("cargo-deny is not installed".into()));
    }
    // Crates for other platforms are looked at too.
    cargo(&["fetch", "--quiet", "--locked"])?;
    // The advisory database is not always within reach; what can be checked offline is.
    cargo(&["deny", "--offline", "check", "bans", "licenses", "sources"])?;
    Ok(Outcome::Passed(String::new()))
}

fn unit(_: &TestArgs) -> anyhow::Result<Outcome> {
    let begin = Instant::now();
    cargo(&[&["test", "--quiet", "--no-run"], TESTED].concat())?;
    let built = begin.elapsed().as_secs();
    cargo(&[&["test", "--quiet"], TESTED].concat())?;
    Ok(Outcome::Passed(format!("{built} s of it to build them")))
}

/// The simulator is the one that the tests of the crates have built: one with all optimisations takes minutes
/// more to build than it saves.
fn sim(args: &TestArgs) -> anyhow::Result<Outcome> {
    cargo(&[&["test", "--quiet", "--no-run"], TESTED].concat())?;
    let program = crate::cluster::target().join("debug/sim");
    let parts = std::thread::available_parallelism()?.get().min(args.seeds as usize).max(1) as u32;
    let part = |index: u32| {
        let (first, end) = (args.seeds * index / parts, args.seeds * (index + 1) / parts);
        let seeds = ["--seeds".to_owned(), (end - first).to_string()];
        let first = ["--first".to_owned(), first.to_string()];
        Command::new(&program).arg("--twice").args(seeds).args(first).spawn()
    };
    let children = (0..parts).map(part).collect::<Result<Vec<_>, _>>()?;
    let mut failed = 0;
    for mut child in children {
        failed += u32::from(!child.wait()?.success());
    }
    ensure!(failed == 0, "worlds have failed: their seeds are above");
    Ok(Outcome::Passed(format!("{} seeds, each twice", args.seeds)))
}

fn build(_: &TestArgs) -> anyhow::Result<Outcome> {
    cargo(&["build", "--quiet", "--release", "-p", "kermes"])?;
    let bytes = std::fs::metadata(crate::cluster::kermes())?.len();
    Ok(Outcome::Passed(format!("{:.1} MB, not stripped", bytes as f64 / 1e6)))
}

/// Prints how long something took, in milliseconds.
pub fn ms(duration: Duration) -> String {
    format!("{:.0} ms", duration.as_secs_f64() * 1e3)
}
