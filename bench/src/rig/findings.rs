//! The checks of a host: what about it would distort a benchmark or slow a cluster, and what to do about that.

use super::host::{Card, Device, Disk, Host, Link, Node};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The NUMA distance from which a node counts as remote. Firmware reports about 12 within a socket, and 20 or more
/// between sockets.
const REMOTE_DISTANCE: u32 = 20;
/// The wake-up latency of the shallowest halt, which is what `--cpu-latency auto` allows.
const SHALLOW_US: u32 = 2;

/// The result of one check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub topic: String,
    /// The devices of which `text` is true; none if it is about the host.
    pub devices: Vec<String>,
    pub text: String,
    /// What to do about it; `None` if all is well.
    pub remedy: Option<String>,
}

impl Finding {
    pub fn verdict(&self) -> &'static str {
        if self.remedy.is_some() { "warning" } else { "ok" }
    }

    /// Returns the text with the devices that it is about.
    pub fn statement(&self) -> String {
        match self.devices.is_empty() {
            true => self.text.clone(),
            false => format!("{}: {}", self.devices.join(", "), self.text),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<8} {:<13} {}", self.verdict(), self.topic, self.statement())?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "\n{:<22} {remedy}", ""))
    }
}

/// The text of a finding, and its remedy.
struct Verdict(String, Option<&'static str>);

fn ok(text: impl Into<String>) -> Verdict {
    Verdict(text.into(), None)
}

fn warning(text: impl Into<String>, remedy: &'static str) -> Verdict {
    Verdict(text.into(), Some(remedy))
}

/// Runs all checks. `latency_limit_us` is the limit on the wake-up latency that the benchmark sets, if any.
pub fn of(host: &Host, latency_limit_us: Option<u32>) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    let mut add = |topic: &str, device: Option<&Device>, verdict: Option<Verdict>| {
        let Some(Verdict(text, remedy)) = verdict else { return };
        let devices = Vec::from_iter(device.map(|device| device.name.clone()));
        // Two dozen disks of one kind make one finding.
        match findings.iter_mut().find(|f| f.topic == topic && f.text == text) {
            Some(same) => same.devices.extend(devices),
            None => {
                let (topic, remedy) = (topic.to_owned(), remedy.map(str::to_owned));
                findings.push(Finding { topic, devices, text, remedy });
            }
        }
    };
    add("host", None, hypervisor(host));
    add("host", None, missing_card(host));
    add("NUMA", None, Some(numa_balancing(host)));
    for device in host.devices() {
        add("NUMA", Some(device), placement(host, device));
    }
    for device in host.devices() {
        add("PCIe", Some(device), device.links.map(link));
    }
    add("interrupts", None, irqbalance(host));
    for Disk { device, .. } in &host.disks {
        add("interrupts", Some(device), Some(spread(host, device)));
    }
    for card in &host.cards {
        add("interrupts", Some(&card.device), Some(card_interrupts(host, card)));
    }
    for device in host.devices() {
        add("IOMMU", Some(device), Some(iommu(device)));
    }
    add("sleep states", None, Some(sleep_states(host, latency_limit_us)));
    add("frequency", None, governors(host));
    for disk in &host.disks {
        add("write cache", Some(&disk.device), Some(write_cache(disk)));
    }
    for disk in &host.disks {
        add("flash", Some(&disk.device), disk.coarse_unit_bytes.map(coarse_unit));
    }
    findings
}

fn hypervisor(host: &Host) -> Option<Verdict> {
    host.is_virtual.then(|| {
        warning(
            "this is a virtual machine, so the checks see only what the hypervisor shows",
            "Check the hypervisor's host too, and dedicate its CPUs and devices to this guest.",
        )
    })
}

fn missing_card(host: &Host) -> Option<Verdict> {
    host.cards.is_empty().then(|| {
        warning(
            "no network card was checked",
            "Run the check outside containers and network namespaces, with the links up.",
        )
    })
}

fn numa_balancing(host: &Host) -> Verdict {
    match host.nodes.len() {
        0 | 1 => ok("one node"),
        nodes if host.balances_numa => warning(
            format!("{nodes} nodes, with automatic balancing, whose page faults add latency"),
            "Run `sysctl kernel.numa_balancing=0`. OSDs choose their node themselves.",
        ),
        nodes => ok(format!("{nodes} nodes, without automatic balancing")),
    }
}

/// Returns whether `other` is the ID of a node in another socket than `node`.
fn is_remote(host: &Host, node: &Node, other: u32) -> bool {
    let index = host.nodes.iter().position(|node| node.id == other);
    index.and_then(|index| node.distances.get(index)).is_some_and(|d| *d >= REMOTE_DISTANCE)
}

fn node_of<'a>(host: &'a Host, device: &Device) -> Option<&'a Node> {
    host.nodes.iter().find(|node| Some(node.id) == device.node)
}

fn placement(host: &Host, device: &Device) -> Option<Verdict> {
    if host.nodes.len() < 2 {
        return None;
    }
    let Some(node) = node_of(host, device) else {
        return Some(warning(
            "the firmware reports no node",
            "Update the firmware, or find the slot's node in the board's manual and set `osd_numa_node`.",
        ));
    };
    let id = node.id;
    let is_far = |card: &Card| card.device.node.is_some_and(|other| is_remote(host, node, other));
    Some(if !node.has_memory || node.cpus.is_empty() {
        warning(
            format!("on node {id}, which has no memory or no CPUs"),
            "Populate that node's memory channels and enable its CPUs, or move the device to another slot.",
        )
    } else if !host.cards.is_empty() && host.cards.iter().all(is_far) {
        warning(
            format!("on node {id}, but every network card is in another socket"),
            "All of its data crosses between the sockets. Move it to a slot of a card's socket, or add a card here.",
        )
    } else {
        ok(format!("on node {id}"))
    })
}

fn link((current, best): (Link, Link)) -> Verdict {
    let words = |link: Link| format!("{} GT/s x{}", link.gigatransfers, link.lanes);
    if current.gigatransfers < best.gigatransfers || current.lanes < best.lanes {
        return warning(
            format!("the link runs at {}, and the device supports {}", words(current), words(best)),
            "Use a slot with that speed and width, and check its bifurcation in the firmware.",
        );
    }
    ok(words(current))
}

fn irqbalance(host: &Host) -> Option<Verdict> {
    host.runs_irqbalance.then(|| {
        warning(
            "irqbalance runs, and may move interrupts during a measurement",
            "Let it place them under load once, and then run `systemctl stop irqbalance`.",
        )
    })
}

/// Checks that a device's interrupts do not all arrive on one CPU.
fn spread(host: &Host, device: &Device) -> Verdict {
    let cpus: BTreeSet<&usize> = device.interrupts.iter().flatten().collect();
    match (device.interrupts.len(), cpus.len()) {
        (0, _) => warning(
            "no MSI or MSI-X interrupt is in use",
            "Remove `pci=nomsi` from the kernel's command line. In a container, run the check on its host.",
        ),
        // Two vectors are one queue and the device's own events.
        (3.., 1) if host.cpus > 1 => warning(
            "all interrupts arrive on one CPU",
            "Give each queue its own CPU of the device's node, in /proc/irq/N/smp_affinity_list.",
        ),
        (vectors, cpus) => ok(format!("vectors: {vectors}, CPUs that receive them: {cpus}")),
    }
}

fn card_interrupts(host: &Host, card: &Card) -> Verdict {
    let Card { device, receive_queues } = card;
    if *receive_queues == 1 && host.cpus > 2 {
        return warning(
            "one receive queue, so one CPU handles all packets",
            "Add queues with `ethtool -L INTERFACE combined N`.",
        );
    }
    let is_far = |cpus: &&BTreeSet<usize>| {
        let mut receivers = host.nodes.iter().filter(|node| !node.cpus.is_disjoint(cpus));
        node_of(host, device).is_some_and(|node| receivers.all(|n| is_remote(host, node, n.id)))
    };
    let (far, all) = (device.interrupts.iter().filter(is_far).count(), device.interrupts.len());
    // A driver that makes a queue for every CPU of two sockets has half of them in the other one.
    if 3 * far > 2 * all {
        return warning(
            format!("{far} of {all} interrupts arrive in another socket"),
            "Limit the queues to the CPUs of the card's node with `ethtool -L`, and set those CPUs in \
             /proc/irq/N/smp_affinity_list.",
        );
    }
    spread(host, device)
}

fn iommu(device: &Device) -> Verdict {
    let remedy = "Boot with `iommu.passthrough=1`, if you trust the devices: they can then reach all memory.";
    match device.iommu.as_deref() {
        None => ok("not in use"),
        Some("identity") => ok("passthrough"),
        Some("DMA") => warning("every transfer is mapped, and invalidated at once", remedy),
        Some("DMA-FQ") => warning("every transfer is mapped, and invalidated lazily", remedy),
        Some(other) => ok(format!("a domain of type {other}")),
    }
}

fn sleep_states(host: &Host, limit_us: Option<u32>) -> Verdict {
    let Some(deepest) = host.idle_states.last() else {
        return ok("the kernel manages no idle states");
    };
    let text =
        format!("the deepest is {}, which wakes up in {} us", deepest.name, deepest.latency_us);
    match limit_us {
        Some(limit) if limit <= SHALLOW_US => {
            ok(format!("{text}; the benchmark limits that to {limit} us"))
        }
        _ if deepest.latency_us <= SHALLOW_US => ok(text),
        _ => warning(
            text,
            "Pass `--cpu-latency auto`, as root. Busy OSDs set that limit themselves, but clients do not.",
        ),
    }
}

fn governors(host: &Host) -> Option<Verdict> {
    let names: Vec<&str> = host.governors.iter().map(String::as_str).collect();
    let text = format!("governor {}", names.join(" and "));
    match names[..] {
        [] => None,
        ["performance"] => Some(ok(text)),
        _ => Some(warning(text, "Run `cpupower frequency-set -g performance`.")),
    }
}

fn coarse_unit(bytes: u64) -> Verdict {
    warning(
        format!("an indirection unit of {} KiB, which every smaller write rewrites", bytes >> 10),
        "Use it for large objects, and leave `seastore_rewrite_in_place` at its default, which is `never` there.",
    )
}

fn write_cache(disk: &Disk) -> Verdict {
    let volatile = "Prefer devices with power-loss protection. If this one has it, set \
                    `bdev_power_loss_protected`; on any other, that option loses data in a power cut.";
    match (disk.is_write_through, disk.has_fua) {
        (true, false) => ok("write through, so writes need no flush"),
        // The kernel offers FUA only for a device that has reported a volatile cache.
        (true, true) => warning(
            "volatile by the device's own report, but set to write through, so the kernel sends no flush",
            "Unless the device has power-loss protection, a power cut loses data: write `write back` to \
             /sys/block/DISK/queue/write_cache.",
        ),
        (false, true) => warning("volatile, so durable writes use FUA", volatile),
        (false, false) => warning("volatile without FUA, so durable writes need a flush", volatile),
    }
}

#[cfg(test)]
mod tests;
