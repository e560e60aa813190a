//! The parts of a host that decide how fast it serves storage, as sysfs and procfs report them.
//!
//! This file only reads, below a root that tests replace. `findings.rs` judges what it has read.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use storetool::parse_cpu_list;

/// A NUMA node.
#[derive(Debug)]
pub struct Node {
    pub id: u32,
    pub cpus: BTreeSet<usize>,
    pub has_memory: bool,
    /// The firmware's distance to each node, in the order of their IDs. A node's distance to itself is 10.
    pub distances: Vec<u32>,
}

/// The speed and the width of a PCIe link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Link {
    pub gigatransfers: f64,
    pub lanes: u32,
}

/// A disk or a network card, with the facts of its PCI function.
#[derive(Debug)]
pub struct Device {
    pub name: String,
    pub node: Option<u32>,
    /// The link as it was negotiated, and the best that the device supports.
    pub links: Option<(Link, Link)>,
    /// The type of its IOMMU domain: `identity`, `DMA` or `DMA-FQ`. `None` without an IOMMU.
    pub iommu: Option<String>,
    /// The CPUs that receive each of its message-signalled interrupts.
    pub interrupts: Vec<BTreeSet<usize>>,
}

#[derive(Debug)]
pub struct Disk {
    pub device: Device,
    pub is_write_through: bool,
    pub has_fua: bool,
    /// The indirection unit of its flash in bytes, if that is coarse.
    pub coarse_unit_bytes: Option<u64>,
}

#[derive(Debug)]
pub struct Card {
    pub device: Device,
    pub receive_queues: usize,
}

/// An idle state that is enabled on some CPU.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdleState {
    pub latency_us: u32,
    pub name: String,
}

#[derive(Debug)]
pub struct Host {
    pub cpus: usize,
    /// In the order of their IDs. A kernel without NUMA has none.
    pub nodes: Vec<Node>,
    pub disks: Vec<Disk>,
    /// The interfaces that are not down.
    pub cards: Vec<Card>,
    pub idle_states: BTreeSet<IdleState>,
    pub governors: BTreeSet<String>,
    pub is_virtual: bool,
    pub balances_numa: bool,
    pub runs_irqbalance: bool,
}

impl Host {
    /// Reads `root/sys` and `root/proc`. Devices that are not attached by PCI are left out.
    pub fn read(root: &Path) -> Self {
        let (sys, proc) = (root.join("sys"), root.join("proc"));
        let cpus = numbered(&sys.join("devices/system/cpu"), "cpu");
        let in_each_cpu = |path: &'static str| cpus.iter().map(move |(_, cpu)| cpu.join(path));
        let states = in_each_cpu("cpuidle").flat_map(|cpuidle| numbered(&cpuidle, "state"));
        let governors = in_each_cpu("cpufreq/scaling_governor").map(|file| text(&file));
        let nodes = numbered(&sys.join("devices/system/node"), "node");
        let is_irqbalance = |(_, pid): &(u32, PathBuf)| text(&pid.join("comm")) == "irqbalance";
        let cpuinfo = text(&proc.join("cpuinfo"));
        Self {
            cpus: parse_cpu_list(&text(&sys.join("devices/system/cpu/online"))).len(),
            nodes: nodes.iter().map(|(id, directory)| node(*id, directory)).collect(),
            disks: children(&sys.join("block")).iter().filter_map(|d| disk(d, &proc)).collect(),
            cards: children(&sys.join("class/net")).iter().filter_map(|d| card(d, &proc)).collect(),
            idle_states: states.filter_map(|(_, state)| idle_state(&state)).collect(),
            governors: governors.filter(|governor| !governor.is_empty()).collect(),
            is_virtual: cpuinfo.split_whitespace().any(|flag| flag == "hypervisor"),
            balances_numa: number(&proc.join("sys/kernel/numa_balancing")) > Some(0),
            runs_irqbalance: numbered(&proc, "").iter().any(is_irqbalance),
        }
    }

    /// Returns the disks and then the cards.
    pub fn devices(&self) -> impl Iterator<Item = &Device> {
        let disks = self.disks.iter().map(|disk| &disk.device);
        disks.chain(self.cards.iter().map(|card| &card.device))
    }

    /// Keeps only the disks and cards with these names, each of which must exist.
    pub fn keep_only(&mut self, names: &[String]) -> anyhow::Result<()> {
        let known: Vec<&str> = self.devices().map(|device| device.name.as_str()).collect();
        if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
            anyhow::bail!("--only {name}: this host's disks and cards are [{}]", known.join(", "));
        }
        self.disks.retain(|disk| names.contains(&disk.device.name));
        self.cards.retain(|card| names.contains(&card.device.name));
        Ok(())
    }
}

fn node(id: u32, directory: &Path) -> Node {
    let meminfo = text(&directory.join("meminfo"));
    let mut total = meminfo.split_whitespace().skip_while(|word| *word != "MemTotal:");
    let distances = text(&directory.join("distance"));
    Node {
        id,
        cpus: parse_cpu_list(&text(&directory.join("cpulist"))),
        has_memory: total.nth(1) != Some("0"),
        distances: distances.split_whitespace().filter_map(|word| word.parse().ok()).collect(),
    }
}

fn idle_state(directory: &Path) -> Option<IdleState> {
    let latency_us = number(&directory.join("latency"))?;
    let is_enabled = number(&directory.join("disable")) != Some(1);
    is_enabled.then(|| IdleState { latency_us, name: text(&directory.join("name")) })
}

fn disk(directory: &Path, proc: &Path) -> Option<Disk> {
    // Each path of a multipath namespace is a hidden disk, and an empty drive has no size.
    if text(&directory.join("hidden")) == "1" || text(&directory.join("size")) == "0" {
        return None;
    }
    Some(Disk {
        device: device(directory, proc)?,
        is_write_through: text(&directory.join("queue/write_cache")) == "write through",
        has_fua: text(&directory.join("queue/fua")) == "1",
        coarse_unit_bytes: runtime::device_traits::coarse_unit_bytes(directory),
    })
}

fn card(directory: &Path, proc: &Path) -> Option<Card> {
    if text(&directory.join("operstate")) == "down" {
        return None;
    }
    let receive_queues = numbered(&directory.join("queues"), "rx-").len();
    Some(Card { device: device(directory, proc)?, receive_queues })
}

fn device(directory: &Path, proc: &Path) -> Option<Device> {
    let pci = pci_function(&directory.canonicalize().ok()?)?;
    let link = |which: &str| {
        let speed = text(&pci.join(format!("{which}_link_speed")));
        let lanes = number(&pci.join(format!("{which}_link_width")))?;
        Some(Link { gigatransfers: speed.split(' ').next()?.parse().ok()?, lanes })
    };
    // A vector that no driver has requested has no CPUs.
    let cpus = |(irq, _): (u32, PathBuf)| {
        let list = text(&proc.join(format!("irq/{irq}/effective_affinity_list")));
        Some(parse_cpu_list(&list)).filter(|cpus| !cpus.is_empty())
    };
    Some(Device {
        name: name_of(directory).to_owned(),
        node: number(&pci.join("numa_node")),
        links: link("current").zip(link("max")),
        iommu: Some(text(&pci.join("iommu_group/type"))).filter(|kind| !kind.is_empty()),
        interrupts: numbered(&pci.join("msi_irqs"), "").into_iter().filter_map(cpus).collect(),
    })
}

/// Returns the directory of the PCI function that a device is attached to.
fn pci_function(device: &Path) -> Option<PathBuf> {
    let above =
        |path: &Path| path.ancestors().find(|d| d.join("class").is_file()).map(Path::to_path_buf);
    // With native multipath, a namespace lies below its virtual subsystem, which has links to the controllers.
    match device.parent().filter(|parent| name_of(parent).starts_with("nvme-subsys")) {
        Some(subsystem) => numbered(subsystem, "nvme")
            .iter()
            .find_map(|(_, controller)| above(&controller.canonicalize().ok()?)),
        None => above(device),
    }
}

fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

/// Returns the sorted entries of a directory.
fn children(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// Returns the entries whose names are `prefix` and a number, in the order of the numbers.
fn numbered(directory: &Path, prefix: &str) -> Vec<(u32, PathBuf)> {
    let entry = |path: PathBuf| Some((name_of(&path).strip_prefix(prefix)?.parse().ok()?, path));
    let mut entries: Vec<_> = children(directory).into_iter().filter_map(entry).collect();
    entries.sort();
    entries
}

/// Returns the contents of a file, or nothing if the kernel does not have it.
fn text(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default().trim().to_owned()
}

/// Returns the number in a file. The kernel's -1, which stands for none, is `None`.
fn number(path: &Path) -> Option<u32> {
    text(path).parse().ok()
}
