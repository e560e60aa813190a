//! `--install-deps`: the programs that the steps use.

use super::Outcome;
use super::ceph::RELEASES;
use super::job::Job;
use super::needs::{Need, find, kernel, llvm_version, tools};
use super::steps::Suite;
use anyhow::Context;

/// The Debian packages of the ordinary steps.
const PACKAGES: &str = "ceph-common ceph-base ceph-mon ceph-mgr ceph-osd \
    ceph-mds ceph-fuse python3-cephfs \
    python3-rados python3-rbd python3-prometheus-client python3-venv libnbd-bin fio \
    util-linux bsdutils procps jq bc netcat-openbsd xz-utils iproute2 nftables \
    btrfs-progs xfsprogs lvm2 cryptsetup-bin fdisk bcache-tools e2fsprogs \
    radosgw python3-boto3 s3cmd rclone \
    debian-archive-keyring shellcheck";
/// The further packages of `--long`.
const LONG_PACKAGES: &str = "systemd-container dpkg-dev binutils rbd-mirror zfs-fuse \
    ibverbs-providers libacl1-dev acl chromium chromium-driver ceph-grafana-dashboards \
    nvme-cli gawk busybox-static cpio curl kmod libfaketime libibverbs-dev \
    rpm ansible-core python3-apt strace udev gdisk tgt tgt-rbd valgrind";
/// The versions are fixed, so that a new rule of a linter does not fail an old commit.
const LINTERS: &[&str] = &["ruff==0.17.9", "mypy==2.5.0"];
const DENY: &str = "cargo-deny@0.22.3";

pub fn install(job: &Job<'_>) -> anyhow::Result<Outcome> {
    let is_long = job.args.selection()?.iter().any(|step| step.suite == Suite::Long);
    std::fs::create_dir_all(tools())?;
    job.run("apt-get", &["update", "-q"])?;
    apt_install(job, PACKAGES)?;
    if is_long {
        apt_install(job, LONG_PACKAGES)?;
        let mut cargo = job.command("cargo")?;
        cargo.args(["install", "--debug", "--locked", "fsx@0.3.2", "pjdfstest@0.2.2", "--root"]);
        job.succeed(cargo.arg(tools()))?;
        prometheus(job)?;
        if !Need::Profdata.is_met() {
            // Debian may lack this version, and the step that needs it is then reported as skipped.
            let _ = apt_install(job, &format!("llvm-{}", llvm_version()));
        }
        job.succeed(job.command("tests/vm/install")?.arg(kernel()))?;
    }
    qemu(job, is_long)?;
    ceph_releases(job)?;
    linters(job)?;
    deny(job)?;
    Ok(Outcome::Passed(String::new()))
}

fn apt_install(job: &Job<'_>, words: &str) -> anyhow::Result<()> {
    let mut apt = job.command("apt-get")?;
    apt.env("DEBIAN_FRONTEND", "noninteractive");
    apt.args(["install", "-q", "-y", "--no-install-recommends"]).args(words.split(' '));
    job.succeed(&mut apt)
}

/// Installs QEMU's driver for images and the programs of the same version, as each loads only its own.
fn qemu(job: &Job<'_>, with_emulator: bool) -> anyhow::Result<()> {
    const DRIVER: &str = "qemu-block-extra";
    let policy =
        job.output(job.command("apt-cache")?.env("LC_ALL", "C").args(["policy", DRIVER]))?;
    let version = policy.lines().find_map(|line| line.trim().strip_prefix("Candidate: "));
    let version = version.context("apt-cache policy names no candidate of qemu-block-extra")?;
    let mut words = format!("--allow-downgrades {DRIVER} qemu-utils={version}");
    if with_emulator {
        words += &format!(" qemu-system-x86={version}");
    }
    apt_install(job, &words)
}

/// Unpacks as much of each other release of Ceph as the selected steps need.
fn ceph_releases(job: &Job<'_>) -> anyhow::Result<()> {
    let steps = job.args.selection()?;
    for release in RELEASES.into_iter().filter(|release| release.given().is_none()) {
        let needed = steps.iter().flat_map(|step| step.needs).filter_map(|need| match *need {
            Need::Unpacked(other, parts) if other == release => Some(parts),
            _ => None,
        });
        if let Some(parts) = needed.max().filter(|parts| !release.has(*parts)) {
            let mut unpack = job.command("tests/scripts/ceph/unpack")?;
            job.succeed(unpack.arg(release.suite).arg(release.directory()).arg(parts.name()))?;
        }
    }
    Ok(())
}

/// Unpacks Debian's Prometheus. Installing the package would start a server.
fn prometheus(job: &Job<'_>) -> anyhow::Result<()> {
    if tools().join("usr/bin/promtool").exists() {
        return Ok(());
    }
    let script = "apt-get download -q prometheus; dpkg-deb --extract prometheus_*.deb .; \
                  rm prometheus_*.deb";
    job.succeed(job.command("sh")?.args(["-ec", script]).current_dir(tools()))
}

/// Installs ruff and mypy into a virtual environment, as Debian 12 has no package of ruff.
fn linters(job: &Job<'_>) -> anyhow::Result<()> {
    let python = tools().join("python");
    if !python.join("bin/pip").exists() {
        job.succeed(job.command("/usr/bin/python3")?.args(["-m", "venv"]).arg(&python))?;
    }
    job.run(python.join("bin/pip"), &[&["install", "--quiet", "--no-compile"], LINTERS].concat())
}

/// Installs cargo-deny, of which Debian has no package.
fn deny(job: &Job<'_>) -> anyhow::Result<()> {
    if find("cargo-deny").is_some() {
        return Ok(());
    }
    // conda-forge's build takes seconds to install, and compiling takes minutes.
    let mut conda = job.command("micromamba")?;
    conda.args([
        "create",
        "--yes",
        "--quiet",
        "--channel",
        "conda-forge",
        "cargo-deny",
        "--prefix",
    ]);
    if job.succeed(conda.arg(tools().join("conda"))).is_ok() {
        return Ok(());
    }
    let mut cargo = job.command("cargo")?;
    cargo.args(["install", "--debug", "--locked", DENY, "--root"]).arg(tools());
    job.succeed(&mut cargo)
}
