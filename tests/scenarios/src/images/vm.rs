//! Images in virtual machines: the kernel's driver, and a disk of QEMU whose machine is killed.

use crate::block::{no_vm, vm};
use crate::cluster::{Cluster, Shell, describe, has, kermes};
use crate::outcome::Outcome;
use anyhow::{Context, ensure};
use harness::directory;
use std::io::{BufRead, BufReader};
use std::net::{IpAddr, UdpSocket};
use std::process::Stdio;

const KERNEL: &str = include_str!("../../../scripts/images/kernel.sh");
const UBLK: &str = include_str!("../../../scripts/images/ublk.sh");
const DISK: &str = include_str!("../../../scripts/images/disk.sh");
const RDMA: &str = include_str!("../../../scripts/images/rdma.sh");
const BOOT: &str = include_str!("../../../scripts/images/boot.sh");
/// Disks by `kermes rbd serve --vhost-user-blk`.
const VHOST: &str = include_str!("../../../scripts/images/vhost.sh");
const VHOST_SECONDS: u32 = 900;
/// Files that are stored before the machine is killed.
const FILES: usize = 30;

pub fn step() -> anyhow::Result<Outcome> {
    if let Some(why) = no_vm() {
        return Ok(Outcome::Skipped(why));
    }
    if !has("rbd") {
        return Ok(Outcome::Skipped("rbd is not there".into()));
    }
    let host = own_address()?.to_string();
    let args = ["--host", &host, "--pool", "rbd:3:32", "--osd-size", "4GiB"];
    let (c, _) = Cluster::up(&directory("images-vm"), &args)?;
    c.ok("rbd pool init rbd && rbd create --size 256M kernel && rbd create --size 256M disk")?;
    let key = c.ok("ceph auth get-key client.admin")?;
    let monitor = format!("{host}:{}", crate::ports::at(0));
    let output =
        vm(&[], &["bash", "-c", KERNEL, "kernel.sh", &monitor, &key, "kernel"])?.output()?;
    ensure!(output.status.success(), "the kernel's driver: {}", describe(&output));
    let said = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    c.ok("rbd create --size 256M ublk")?;
    let program = kermes().display().to_string();
    let output =
        vm(&[], &["bash", "-c", UBLK, "ublk.sh", &program, &monitor, &key, "ublk"])?.output()?;
    ensure!(output.status.success(), "ublk: {}", describe(&output));
    let script = ["bash", "-c", RDMA, "rdma.sh", &program, "rxe0", "10.0.2.15"];
    let output = vm(&[], &script)?.output()?;
    ensure!(output.status.success(), "clients over RDMA: {}", describe(&output));
    let killed = killed(&c, "disk", "")?;
    std::fs::write(c.dir.join("boot.sh"), BOOT)?;
    c.ok("bash boot.sh && rbd create --size 256M ours")?;
    let library = c.ok("\"$KERMES\" run --print-library")?;
    self::killed(&c, "ours", library.trim()).context("on libkermes_rbd.so")?;
    std::fs::write(c.dir.join("vhost.sh"), VHOST)?;
    let vhost = c.run_within(VHOST_SECONDS, "bash vhost.sh")?;
    ensure!(vhost.status.success(), "vhost.sh: {}", describe(&vhost));
    Ok(Outcome::Passed(format!("{said}; {killed}; libkermes_rbd.so, ublk and vhost-user as well")))
}

/// Of this machine, and not its loopback: virtual machines reach it. No packet is sent.
fn own_address() -> anyhow::Result<IpAddr> {
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    // For documentation (RFC 5737): what is asked is which address a packet to it would have.
    socket.connect("198.51.100.1:9").context("this machine has no address but its loopback")?;
    Ok(socket.local_addr()?.ip())
}

/// A machine writes files to its disk and is killed. Its file system survives, with every file that was stored.
/// `preload` is a library to use in place of librbd, or empty.
fn killed(c: &Cluster, image: &str, preload: &str) -> anyhow::Result<String> {
    let drive = format!("rbd:rbd/{image}:conf={}", c.dir.join("ceph.conf").display());
    let options = format!(
        "-drive file={drive},format=raw,if=none,id=image,cache=writeback \
         -device virtio-blk-pci,drive=image,serial=image"
    );
    let command = |what, files| {
        let mut command = vm(&["-Q", &options], &["bash", "-c", DISK, "disk.sh", what, files])?;
        command.env("LD_PRELOAD", preload);
        anyhow::Ok(command)
    };
    let mut machine = command("fill", "")?.stdout(Stdio::piped()).spawn()?;
    let (mut stored, mut said) = (0, String::new());
    for line in BufReader::new(machine.stdout.take().context("its output")?).lines() {
        let line = line?;
        match line.strip_prefix("stored ") {
            Some(number) => stored = number.parse()?,
            None => said += &line,
        }
        if stored == FILES {
            // In brackets: the shell that runs this is not meant.
            c.ok(&format!("pkill -KILL -f 'qemu-system-x86_6[4].*{drive}'"))?;
        }
    }
    machine.wait()?;
    ensure!(stored >= FILES, "the machine ended after {stored} files: {said}");
    let check = command("check", &stored.to_string())?.output()?;
    ensure!(check.status.success(), "after the machine was killed: {}", describe(&check));
    Ok(format!("a machine was killed: its disk has all {stored} files"))
}
