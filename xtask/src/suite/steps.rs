//! The table of test steps. Steps with clusters are implemented in tests/, under the same names.

use super::ceph::{CEPH_18, CEPH_20, Parts};
use super::job::Job;
use super::needs::Need::{self, Installed, Programs, Python, Root, Unpacked, VirtualMachine};
use super::{Outcome, install, lint, needs, sim, unit};
use crate::cargo;
use anyhow::{Context, ensure};

/// The step of `--install-deps`. Every step that has needs waits for it.
pub const INSTALL: &str = "install";
/// The commits of released versions, from which upgrades are tested.
const RELEASES: &[&str] = &["2462514"];
/// The exit code with which a scenario reports that it cannot run here.
const SKIPPED: i32 = 77;

/// The smallest suite that has a step. Each suite contains the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Suite {
    Quick,
    Full,
    Long,
}

impl Suite {
    pub fn flag(self) -> &'static str {
        match self {
            Self::Quick => "--quick",
            Self::Full => "",
            Self::Long => "--long",
        }
    }
}

/// What a step occupies, which decides what may run beside it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Load {
    /// It takes seconds, or waits for downloads.
    Light,
    /// It keeps all CPUs busy.
    Cpu,
    /// It runs a cluster on ports of its own.
    Cluster,
    /// It runs a cluster in network namespaces or virtual machines, which have fixed addresses.
    Hosts,
    /// It observes a setting of the whole machine that any other cluster would change.
    OnlyCluster,
}

impl Load {
    pub fn has_cluster(self) -> bool {
        !matches!(self, Self::Light | Self::Cpu)
    }
}

type Run = fn(&Job<'_>) -> anyhow::Result<Outcome>;

pub struct Step {
    pub name: &'static str,
    pub about: &'static str,
    pub suite: Suite,
    pub load: Load,
    /// The steps that must have passed before it. They stand above it in [`STEPS`].
    pub after: &'static [&'static str],
    pub needs: &'static [Need],
    pub run: Run,
}

impl Step {
    const fn cpu(name: &'static str, about: &'static str, run: Run) -> Self {
        Self { name, about, suite: Suite::Full, load: Load::Cpu, after: &[], needs: &[], run }
    }
    const fn cluster(name: &'static str, about: &'static str) -> Self {
        Self::cpu(name, about, scenario).load(Load::Cluster).after(&["build"]).needs(&[CEPH, RADOS])
    }
    const fn vm(name: &'static str, about: &'static str) -> Self {
        let needs = &[VirtualMachine, CEPH, Programs("qemu-system-x86_64")];
        Self::cluster(name, about).long().load(Load::Hosts).needs(needs)
    }
    const fn mutants(name: &'static str, about: &'static str) -> Self {
        Self::cpu(name, about, mutants).long()
    }
    const fn quick(self) -> Self {
        Self { suite: Suite::Quick, ..self }
    }
    const fn long(self) -> Self {
        Self { suite: Suite::Long, ..self }
    }
    const fn load(self, load: Load) -> Self {
        Self { load, ..self }
    }
    const fn after(self, after: &'static [&'static str]) -> Self {
        Self { after, ..self }
    }
    const fn needs(self, needs: &'static [Need]) -> Self {
        Self { needs, ..self }
    }
}

const CEPH: Need = Programs("ceph rados rbd jq bc ss pgrep");
const RADOS: Need = Python("rados");
const IMAGES: &[Need] = &[CEPH, Python("rbd"), Programs("fio qemu-img nbdcopy")];
const S3: Need = Programs("radosgw radosgw-admin s3cmd rclone");
const CLIENTS_18: Need = Unpacked(CEPH_18, Parts::Clients);
const DAEMONS_18: Need = Unpacked(CEPH_18, Parts::Daemons);
const DAEMONS_20: Need = Unpacked(CEPH_20, Parts::Daemons);
const FILES: &[Need] = &[Root, CEPH, RADOS, Python("cephfs"), Programs("ceph-mds ceph-fuse")];
const HOSTS: Need = Programs("ip nft");

/// Of the steps that may start, the first in this list does. Long ones come first, so that they end with the others.
pub const STEPS: &[Step] = &[
    Step::cpu(INSTALL, "the programs that steps use, with --install-deps", install::install)
        .load(Load::Light),
    Step::cpu("build", "the programs, with the test profile", build).quick(),
    Step::cpu("build-tests", "the test programs of the crates", unit::build).quick(),
    Step::cpu("style", "rustfmt, clippy, the layering and links", style).quick(),
    Step::cpu("unit", "the tests of every crate", unit::run).quick().after(&["build-tests"]),
    Step::cpu("sim", "simulated clusters under faults", sim::twice).quick().after(&["build"]),
    Step::cpu("oracles", "CRUSH, maps and the balancer, compared with Ceph's tools", |job| {
        unit::run_ignored(job, &["crush-tests", "maps-tests", "mon"])
    })
    .after(&["build-tests"])
    .needs(&[Programs("crushtool osdmaptool monmaptool")]),
    Step::cpu("discard", "the drivers on loop devices: power cuts, discards", |job| {
        unit::run_ignored(job, &["runtime"])
    })
    .after(&["build-tests"])
    .needs(&[Root, Programs("losetup mkfs.ext4")]),
    Step::cpu("lint", "ruff, mypy and shellcheck on new scripts", lint::lint)
        .load(Load::Light)
        .needs(&[Programs("ruff mypy shellcheck")]),
    Step::cpu("deny", "licences and sources of dependencies", deny)
        .load(Load::Light)
        .needs(&[Programs("cargo-deny")]),
    Step::cluster("cpu-latency", "OSDs keep CPUs out of deep idle states only under load")
        .load(Load::OnlyCluster)
        .needs(&[Root, CEPH]),
    Step::cluster("images-cli", "kermes rbd and rbd serve beside librbd").long().needs(IMAGES),
    Step::cluster("chaos", "OSDs die, hang, lose disks and networks under load")
        .load(Load::Hosts)
        .needs(&[CEPH, RADOS, HOSTS]),
    Step::cluster("edges", "tests/scripts/edges: full clusters, damage, images, access, commands")
        .needs(IMAGES),
    Step::cluster("s3", "radosgw with boto3, s3cmd and rclone, while an OSD is killed").needs(&[
        CEPH,
        RADOS,
        Python("boto3"),
        S3,
    ]),
    Step::cluster("files", "CephFS: failover, ranks, snapshots, subvolumes and a full cluster")
        .needs(FILES),
    Step::cluster("ceph-suites", "some of Ceph 18's own test programs").needs(&[
        Root,
        RADOS,
        Programs("ceph-mds"),
        CLIENTS_18,
    ]),
    Step::cluster("ceph-model", "ceph_test_rados on each kind of pool, while OSDs are killed")
        .needs(&[Root, CLIENTS_18]),
    Step::cluster("real-ceph", "our client on real Ceph, and our JSON beside real Ceph's")
        .long()
        .needs(&[CEPH, Programs("ceph-mon ceph-mgr ceph-osd monmaptool ceph-authtool setpriv")]),
    Step::cluster("acceptance", "Debian's ceph and rados on a cluster, io_uring reactor"),
    Step::cluster("acceptance-glommio", "the same with the glommio reactor").long(),
    Step::cluster("images", "Debian's rbd and qemu-img print what they print on Ceph")
        .needs(IMAGES),
    Step::cluster("images-kills", "librbd and fio verify every byte while OSDs are killed")
        .needs(IMAGES),
    Step::cluster("failover", "one OSD of three fails, the others serve, and it recovers").long(),
    Step::cluster("nvmeof", "NVMe-oF gateways serve two paths, stall, die and lose the cluster"),
    Step::cluster("pg-num", "PGs split and merge while clients write and OSDs are killed"),
    Step::cluster("inputs", "configurations, commands and restricted environments").needs(&[
        Root,
        CEPH,
        RADOS,
        Programs("crushtool python3 setpriv iconv"),
    ]),
    Step::cluster("observe", "admin sockets, ceph tell and metrics").needs(&[
        CEPH,
        Programs("nc"),
        Python("prometheus_client"),
    ]),
    Step::cluster("quorum", "monitors die, lose their stores, join and leave"),
    Step::cluster("hostile", "garbage, wrong keys and wrong devices"),
    Step::cluster("crash", "kill -9 under load loses no acknowledged write"),
    Step::cluster("cores", "one store of 4 shards on 1, 2 and 4 cores").long(),
    Step::cluster("page", "the web page in Chromium, and the metrics for Ceph's dashboards")
        .long()
        .needs(&[
            CEPH,
            Programs("chromium chromedriver prometheus promtool script"),
            Installed("/etc/grafana/dashboards/ceph-dashboard"),
        ]),
    Step::cluster("block", "the store on loop devices").needs(&[Root, Programs("losetup")]),
    Step::cluster("losses", "more disks fail than a pool can bear"),
    Step::cluster("quorum-cut", "the leading monitor is cut off from the others")
        .load(Load::Hosts)
        .needs(&[CEPH, HOSTS]),
    Step::cluster("strangers", "mutated requests of clients with valid keys, then fsck --deep"),
    Step::cluster("differential", "every object operation answers as Ceph's OSD does").quick(),
    Step::cluster("library", "the examples of kermes-client and kermes-rbd on a cluster")
        .after(&["build", "build-tests"])
        .needs(&[]),
    Step::cluster("disks", "mkfs refuses disks that hold something else").needs(&[
        Root,
        Programs("mkfs.btrfs mkfs.ext4 mkfs.xfs mkswap sfdisk cryptsetup pvcreate"),
        Programs("make-bcache ceph-osd losetup"),
    ]),
    Step::cluster("released", "clusters that released versions stored")
        .needs(&[CEPH, Python("rbd")]),
    Step::cpu("releases", "the programs of released versions, from git history", releases).long(),
    Step::cluster("edges-long", "tests/scripts/edges/long, with upgrades from released versions")
        .long()
        .after(&["build", "releases"])
        .needs(&[
            Root,
            CEPH,
            Python("rbd"),
            Programs("fio qemu-img nbdcopy"),
            HOSTS,
            DAEMONS_18,
            DAEMONS_20,
        ]),
    Step::cluster("drives", "real daemons on drives that fail, with checking clients")
        .long()
        .after(&["build", "releases"])
        .needs(&[Root, CEPH, RADOS, HOSTS, Programs("flock unshare")]),
    Step::cluster("ceph-suites-long", "Ceph 18's and 20's tests of RADOS, classes, RBD and CephFS")
        .long()
        .needs(&[Root, RADOS, DAEMONS_18, DAEMONS_20]),
    Step::cluster("ceph-model-long", "ceph_test_rados of both releases, with more kills")
        .long()
        .needs(&[Root, DAEMONS_18, DAEMONS_20]),
    Step::cluster("chaos-erasure", "the faults of the step chaos on a 4+2 pool")
        .long()
        .load(Load::Hosts)
        .needs(&[CEPH, RADOS, HOSTS]),
    Step::cluster("mirroring", "rbd-mirror between two clusters of ours, and with real Ceph")
        .long()
        .needs(&[CEPH, Python("rbd"), Programs("rbd-mirror ceph-mon ceph-mgr ceph-osd")]),
    Step::cluster(
        "s3-long",
        "S3: 100,000 objects, erasure coding, a full cluster, MFA, notifications",
    )
    .long()
    .needs(&[Root, CEPH, RADOS, Python("boto3"), S3, DAEMONS_18, DAEMONS_20]),
    Step::cluster("orchestrators", "ceph-csi, Rook's script, Cinder, Glance and libvirt")
        .long()
        .needs(&[
            Root,
            CEPH,
            Python("cephfs, rbd"),
            Programs("curl nsenter"),
            Unpacked(CEPH_18, Parts::Orchestrators),
            Unpacked(CEPH_20, Parts::Orchestrators),
        ]),
    Step::cluster("files-fsx", "fsx on ceph-fuse").long().needs(FILES),
    Step::cluster("files-releases", "ceph-mds is upgraded from 16 to 18 and 20; fs quiesce")
        .long()
        .needs(&[
            Root,
            CEPH,
            RADOS,
            Python("cephfs"),
            Programs("ceph-mds"),
            DAEMONS_18,
            DAEMONS_20,
        ]),
    Step::cpu("build-release", "the optimised program and its library", |job| {
        job.run("cargo", &["build", "--release", "-p", "kermes", "-p", "kermes-librbd"])?;
        Ok(Outcome::Passed(String::new()))
    })
    .long(),
    Step::cluster("soak", "an hour of faults after an upgrade, with a level use of resources")
        .long()
        .after(&["build", "build-release", "releases"])
        .needs(&[Root, CEPH, Python("rbd"), Programs("ip nsenter")]),
    Step::cluster("silent-host", "writes resume within seconds when a host loses its link")
        .long()
        .needs(&[Root, CEPH, Python("rbd"), Programs("ip nsenter setpriv unshare")]),
    Step::cluster("two-rooms", "the recipe for two rooms, which lose each host, room and link")
        .long()
        .needs(&[Root, CEPH, Python("rbd"), Programs("ip nsenter setpriv unshare crushtool")]),
    Step::cluster("turns", "no event holds a core for long, with small caches")
        .long()
        .after(&["build", "build-release"]),
    Step::cluster("turn-lengths", "under a light load no turn is ten times an ordinary one")
        .long()
        .after(&["build", "build-release"])
        .needs(&[RADOS, Programs("valgrind callgrind_control")]),
    Step::cluster("lone-request", "a request at depth 1 takes no more instructions than it did")
        .long()
        .after(&["build", "build-release"])
        .needs(&[CEPH, RADOS, Programs("fio valgrind callgrind_control")]),
    Step::cluster("disks-zfs", "mkfs refuses a disk of a ZFS pool")
        .long()
        .needs(&[Root, Programs("zfs-fuse zpool")]),
    Step::vm("block-vm", "the store on NVMe and zoned devices in a virtual machine"),
    Step::vm("rdma-vm", "connections over RDMA in a virtual machine"),
    Step::vm("rdma-two-vms", "the same between two, over a network that loses packets"),
    Step::vm("hardware-vm", "other cards, MTUs, huge pages and dm-crypt in a virtual machine")
        .after(&["build", "releases"]),
    Step::vm("files-vm", "the kernel's CephFS client in a virtual machine"),
    Step::vm("nvmeof-vm", "Linux's NVMe/TCP host on two gateways, in a virtual machine").needs(&[
        VirtualMachine,
        CEPH,
        RADOS,
        Programs("qemu-system-x86_64 nvme fio mkfs.ext4"),
    ]),
    Step::vm("nvmeof-rdma-vm", "Linux's NVMe/RDMA host and two gateways, over soft RoCE").needs(&[
        VirtualMachine,
        CEPH,
        RADOS,
        Programs("qemu-system-x86_64 nvme fio mkfs.ext4"),
    ]),
    Step::vm("images-vm", "an image as a guest's disk, and with the kernel's driver"),
    Step::cluster("package", "the Debian package on three hosts, by the manual's commands")
        .long()
        .load(Load::Hosts)
        .needs(&[Root, CEPH, Programs("systemd-nspawn nsenter ip losetup dpkg-shlibdeps strip")]),
    Step::cluster("provision", "host commands killed at each step, the RPM, and the Ansible role")
        .long()
        .after(&["build", "releases"])
        .load(Load::Hosts)
        .needs(&[
            Root,
            CEPH,
            Programs("systemd-nspawn dpkg-shlibdeps rpmbuild ansible-playbook strace"),
        ]),
    Step::cluster(
        "host-life",
        "hosts are rebooted, reinstalled, renamed and retired, also beside Ceph",
    )
    .long()
    .load(Load::Hosts)
    .needs(&[
        Root,
        CEPH,
        Programs("systemd-nspawn nsenter ip losetup strip jq sgdisk ceph-mon ansible-playbook"),
    ]),
    Step::vm("provision-vm", "encrypted disks under systemd, in a virtual machine")
        .after(&["build", "build-release"])
        .needs(&[VirtualMachine, Programs("qemu-system-x86_64 cryptsetup udevadm jq")]),
    Step::cpu("pgo", "the package's second build uses the profile of its training", |job| {
        unit::run_ignored(job, &["packaging"])
    })
    .long()
    .after(&["build-tests"])
    .needs(&[Need::Profdata]),
    Step::cpu("store-long", "the store when it is old and when it is large", |job| {
        unit::run_ignored(job, &["store"])
    })
    .long()
    .after(&["build-tests"]),
    Step::cpu("sim-nvmeof", "10,000 simulated worlds of NVMe-oF gateways and hosts", sim::nvmeof)
        .long()
        .after(&["build"]),
    Step::cpu(
        "sim-long",
        "over 10,000 worlds of all kinds, with the check of rare states",
        sim::campaign,
    )
    .long(),
    Step::cpu("sim-small", "100,000 small worlds of recovery and repair", sim::small).long(),
    Step::cpu("sim-large", "a simulated cluster of 300 OSDs fails and grows", sim::large).long(),
    Step::mutants("mutants-seastore", "each broken rule of the store fails a test"),
    Step::mutants("mutants-messenger", "each broken rule of sessions fails a test"),
    Step::mutants("mutants-osd", "each broken rule of peering and replication fails a test"),
    Step::mutants("mutants-erasure", "each broken rule of erasure coding fails a test"),
    Step::mutants("mutants-nvmeof", "each broken rule of NVMe-oF gateways fails a test"),
    Step::mutants("mutants-sick", "each broken rule for slow and stuck parts fails a test"),
    Step::mutants("mutants-guarantees", "each broken guarantee to clients fails a test"),
];

pub fn named(name: &str) -> anyhow::Result<&'static Step> {
    // The comparison of commands shares its cluster of real Ceph with the other comparisons.
    let name = if name == "oracle-commands" { "real-ceph" } else { name };
    let step = STEPS.iter().find(|step| step.name == name);
    step.with_context(|| format!("no step is named {name}; --list names them"))
}

fn build(job: &Job<'_>) -> anyhow::Result<Outcome> {
    job.run("cargo", cargo::BUILD_PROGRAMS)?;
    Ok(Outcome::Passed(String::new()))
}

fn style(job: &Job<'_>) -> anyhow::Result<Outcome> {
    job.run("cargo", &["fmt", "--all", "--check"])?;
    job.run(own_program(), &["tidy"])?;
    check_ignored_tests()?;
    // Each mutant names lines of the source, and goes stale when they change.
    for part in STEPS.iter().filter_map(mutated_part) {
        job.run(own_program(), &["mutants", "--list", "--of", part])?;
    }
    job.run("cargo", &["clippy", "--workspace", "--all-targets", "--", "-D", "warnings"])?;
    Ok(Outcome::Passed(String::new()))
}

/// Checks that the reason of each `#[ignore]` ends with "the step NAME runs it", and that the step exists.
fn check_ignored_tests() -> anyhow::Result<()> {
    for file in crate::tidy::tracked("*.rs")? {
        let text = std::fs::read_to_string(&file)?;
        for line in text.lines().map(str::trim).filter(|line| line.starts_with("#[ignore")) {
            let name = line.strip_suffix(" runs it\"]").and_then(|l| l.rsplit_once("the step "));
            let is_run = name.is_some_and(|(_, name)| named(name).is_ok());
            ensure!(is_run, "{}: {line} names no step that runs the test", file.display());
        }
    }
    Ok(())
}

/// Returns the part of the product whose mutants a step runs.
fn mutated_part(step: &Step) -> Option<&'static str> {
    step.name.strip_prefix("mutants-")
}

fn mutants(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let part = mutated_part(job.step).context("the step's name has no part")?;
    job.run(own_program(), &["mutants", "--of", part])?;
    Ok(Outcome::Passed(job.last_line()?))
}

/// Returns a path of this program that stays valid when a build replaces its file.
fn own_program() -> String {
    format!("/proc/{}/exe", std::process::id())
}

fn deny(job: &Job<'_>) -> anyhow::Result<Outcome> {
    // The check also covers crates for other platforms, which a build does not download.
    job.run("cargo", &["fetch", "--quiet", "--locked"])?;
    // The advisory database is not always within reach, so only the offline checks run.
    let deny = needs::find("cargo-deny").context("cargo-deny")?;
    job.run(deny, &["--offline", "check", "bans", "licenses", "sources"])?;
    Ok(Outcome::Passed(String::new()))
}

/// Builds `target/releases/COMMIT/kermes` for each release that is not there yet.
fn releases(job: &Job<'_>) -> anyhow::Result<Outcome> {
    const BUILD: &str = r#"
        mkdir -p "$2/source"
        git archive "$1" | tar -x -m -C "$2/source"
        (cd "$2/source"; cargo build --locked -p kermes --config 'profile.dev.package."*".opt-level=0')
        mv "$CARGO_TARGET_DIR/debug/kermes" "$2/kermes"
        rm -r "$2/source""#;
    // The releases share most dependencies, so they share one build directory.
    let build = cargo::target().join("releases/build");
    for commit in RELEASES {
        let directory = build.with_file_name(commit);
        if !directory.join("kermes").exists() {
            let mut bash = job.command("bash")?;
            bash.args(["-eo", "pipefail", "-c", BUILD, "build", commit]).arg(directory);
            // These daemons only serve small clusters, so optimising takes longer than it saves.
            bash.env("CARGO_PROFILE_DEV_OPT_LEVEL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
            job.succeed(bash.env("CARGO_TARGET_DIR", &build).env("CARGO_INCREMENTAL", "0"))?;
        }
    }
    if build.exists() {
        std::fs::remove_dir_all(build)?;
    }
    Ok(Outcome::Passed(RELEASES.join(", ")))
}

/// Runs the scenario with the step's name. Its last line is its summary, or the reason why it cannot run.
fn scenario(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let mut command = job.command(cargo::program("scenarios"))?;
    command.args(["step", job.step.name]);
    command.arg(format!("--crash-rounds={}", job.args.crash_rounds));
    command.arg(format!("--stranger-seconds={}", job.args.stranger_seconds));
    let status = job.wait(command.spawn()?)?;
    Ok(match status.code() {
        Some(0) => Outcome::Passed(job.last_line()?),
        Some(SKIPPED) => Outcome::Skipped(job.last_line()?),
        _ => Outcome::Failed(format!("see {}", super::job::log_path(job.step).display())),
    })
}
