//! The checks on directory trees that are laid out as sysfs and procfs are.

use super::*;

const NVME: &str = "sys/devices/pci0000:00/0000:00:01.1/0000:01:00.0";
const OTHER_NVME: &str = "sys/devices/pci0000:80/0000:80:01.1/0000:81:00.0";
const CARD: &str = "sys/devices/pci0000:00/0000:00:03.1/0000:02:00.0";
const SUBSYSTEM: &str = "sys/devices/virtual/nvme-subsystem/nvme-subsys0";

struct Tree(tempfile::TempDir);

impl Tree {
    fn new(name: &str) -> Self {
        Self(tempfile::TempDir::with_prefix(name).unwrap())
    }

    fn write(&self, directory: &str, files: &[(&str, &str)]) {
        for (name, text) in files {
            let path = self.0.path().join(directory).join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, format!("{text}\n")).unwrap();
        }
    }

    fn link(&self, link: &str, target: &str) {
        let link = self.0.path().join(link);
        std::fs::create_dir_all(link.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(self.0.path().join(target), link).unwrap();
    }

    /// Gives a PCI function one interrupt for each of `cpus`, numbered from `first`.
    fn interrupts(&self, pci: &str, first: usize, cpus: &[usize]) {
        for (irq, cpu) in (first..).zip(cpus) {
            self.write(pci, &[(&format!("msi_irqs/{irq}"), "msix")]);
            self.write(
                &format!("proc/irq/{irq}"),
                &[("effective_affinity_list", &cpu.to_string())],
            );
        }
    }

    fn disk(&self, directory: &str, cache: &str, fua: &str) {
        let files = [("size", "7501476528"), ("queue/write_cache", cache), ("queue/fua", fua)];
        self.write(directory, &files);
        self.link(&format!("sys/block/{}", directory.rsplit('/').next().unwrap()), directory);
    }

    fn card(&self, directory: &str, state: &str, queues: usize) {
        self.write(directory, &[("operstate", state)]);
        (0..queues)
            .for_each(|n| self.write(directory, &[(&format!("queues/rx-{n}/rps_cpus"), "0")]));
        self.link(&format!("sys/class/net/{}", directory.rsplit('/').next().unwrap()), directory);
    }

    fn in_each_cpu(&self, files: &[(&str, &str)]) {
        (0..8).for_each(|cpu| self.write(&format!("sys/devices/system/cpu/cpu{cpu}"), files));
    }

    /// A tuned server with two sockets of four CPUs. Socket 0 has a card and a multipath NVMe disk.
    fn server(name: &str) -> Self {
        let tree = Self::new(name);
        tree.write("sys/devices/system/cpu", &[("online", "0-7"), ("cpuidle/current_driver", "x")]);
        tree.in_each_cpu(&[
            ("cpufreq/scaling_governor", "performance"),
            ("cpuidle/state1/name", "C1"),
            ("cpuidle/state1/latency", "1"),
            ("cpuidle/state1/disable", "0"),
            ("cpuidle/state2/name", "C6"),
            ("cpuidle/state2/latency", "170"),
            ("cpuidle/state2/disable", "1"),
        ]);
        for (id, cpus, distances) in [(0, "0-3", "10 32"), (1, "4-7", "32 10")] {
            let memory = format!("Node {id} MemTotal:       131841260 kB\nNode {id} MemFree: 0 kB");
            let files = [("cpulist", cpus), ("distance", distances), ("meminfo", &memory)];
            tree.write(&format!("sys/devices/system/node/node{id}"), &files);
        }
        tree.write("proc", &[("sys/kernel/numa_balancing", "0"), ("1/comm", "systemd")]);
        tree.pci(NVME, "0", 14);
        tree.interrupts(NVME, 40, &[0, 0, 1, 2, 3, 4, 5, 6, 7]);
        tree.disk(&format!("{SUBSYSTEM}/nvme0n1"), "write through", "0");
        tree.disk(&format!("{NVME}/nvme/nvme0/nvme0c0n1"), "write through", "0");
        tree.write(NVME, &[("nvme/nvme0/nvme0c0n1/hidden", "1")]);
        tree.link(&format!("{SUBSYSTEM}/nvme0"), &format!("{NVME}/nvme/nvme0"));
        tree.disk("sys/devices/virtual/block/dm-0", "write back", "1");
        tree.pci(CARD, "0", 15);
        tree.interrupts(CARD, 100, &[4, 0, 1, 2, 3, 4, 5, 6, 7]);
        tree.card(&format!("{CARD}/net/ens1f0"), "up", 8);
        tree.card(&format!("{CARD}/net/ens1f1"), "down", 1);
        tree.card("sys/devices/virtual/net/lo", "unknown", 1);
        tree
    }

    fn pci(&self, directory: &str, node: &str, group: u32) {
        self.write(directory, &[("class", "0x010802"), ("numa_node", node)]);
        for which in ["current", "max"] {
            self.write(directory, &[(&format!("{which}_link_speed"), "16.0 GT/s PCIe")]);
            self.write(directory, &[(&format!("{which}_link_width"), "4")]);
        }
        let group = format!("sys/kernel/iommu_groups/{group}");
        self.write(&group, &[("type", "identity")]);
        self.link(&format!("{directory}/iommu_group"), &group);
    }

    fn findings(&self, limit_us: Option<u32>) -> Vec<Finding> {
        of(&Host::read(self.0.path()), limit_us)
    }

    fn warnings(&self) -> Vec<String> {
        let warnings = self.findings(None).into_iter().filter(|finding| finding.remedy.is_some());
        warnings.map(|finding| finding.statement()).collect()
    }
}

#[test]
fn a_tuned_server_has_no_warning() {
    let findings = Tree::server("tuned").findings(None);
    assert_eq!(
        findings.iter().map(Finding::to_string).collect::<Vec<_>>(),
        [
            "ok       NUMA          2 nodes, without automatic balancing",
            "ok       NUMA          nvme0n1, ens1f0: on node 0",
            "ok       PCIe          nvme0n1, ens1f0: 16 GT/s x4",
            "ok       interrupts    nvme0n1, ens1f0: vectors: 9, CPUs that receive them: 8",
            "ok       IOMMU         nvme0n1, ens1f0: passthrough",
            "ok       sleep states  the deepest is C1, which wakes up in 1 us",
            "ok       frequency     governor performance",
            "ok       write cache   nvme0n1: write through, so writes need no flush",
        ]
    );
}

#[test]
fn each_wrong_setting_makes_one_warning() {
    let (disk, cpu) = (&*format!("{SUBSYSTEM}/nvme0n1/queue"), "sys/devices/system/cpu/cpu5");
    for (directory, file, text, expected) in [
        ("proc", "sys/kernel/numa_balancing", "1", "2 nodes, with automatic balancing"),
        ("proc", "812/comm", "irqbalance", "irqbalance runs"),
        (disk, "minimum_io_size", "65536", "nvme0n1: an indirection unit of 64 KiB"),
        (NVME, "numa_node", "-1", "nvme0n1: the firmware reports no node"),
        (NVME, "numa_node", "1", "nvme0n1: on node 1, but every network card is in another socket"),
        (
            "sys/devices/system/node",
            "node0/meminfo",
            "Node 0 MemTotal: 0 kB",
            "nvme0n1, ens1f0: on node 0, which has no memory",
        ),
        (NVME, "current_link_width", "2", "nvme0n1: the link runs at 16 GT/s x2"),
        (CARD, "current_link_speed", "8.0 GT/s PCIe", "ens1f0: the link runs at 8 GT/s x4"),
        (
            NVME,
            "iommu_group/type",
            "DMA",
            "nvme0n1: every transfer is mapped, and invalidated at once",
        ),
        (
            CARD,
            "iommu_group/type",
            "DMA-FQ",
            "ens1f0: every transfer is mapped, and invalidated lazily",
        ),
        (cpu, "cpuidle/state2/disable", "0", "the deepest is C6, which wakes up in 170 us"),
        (cpu, "cpufreq/scaling_governor", "powersave", "governor performance and powersave"),
        (disk, "write_cache", "write back", "nvme0n1: volatile without FUA"),
        (
            disk,
            "fua",
            "1",
            "nvme0n1: volatile by the device's own report, but set to write through",
        ),
        (CARD, "net/ens1f1/operstate", "up", "ens1f1: one receive queue"),
        (CARD, "net/ens1f0/operstate", "down", "no network card"),
    ] {
        let tree = Tree::server("wrong");
        tree.write(directory, &[(file, text)]);
        let warnings = tree.warnings();
        assert!(warnings.len() == 1 && warnings[0].starts_with(expected), "{file}: {warnings:?}");
    }
}

#[test]
fn interrupts_belong_on_several_cpus_of_the_cards_socket() {
    let tree = Tree::server("interrupts");
    tree.interrupts(CARD, 100, &[0; 9]);
    assert_eq!(tree.warnings(), ["ens1f0: all interrupts arrive on one CPU"]);
    tree.interrupts(CARD, 100, &[0, 4, 5, 6, 7, 4, 5, 6, 7]);
    assert_eq!(tree.warnings(), ["ens1f0: 8 of 9 interrupts arrive in another socket"]);
}

#[test]
fn nodes_of_one_socket_are_near() {
    let tree = Tree::server("near");
    tree.pci(OTHER_NVME, "1", 16);
    tree.interrupts(OTHER_NVME, 60, &[4, 5, 6, 7]);
    tree.disk(&format!("{OTHER_NVME}/nvme/nvme1/nvme1n1"), "write through", "0");
    assert_eq!(
        tree.warnings(),
        ["nvme1n1: on node 1, but every network card is in another socket"]
    );
    let mut host = Host::read(tree.0.path());
    assert!(
        host.keep_only(&["nvme2n1".into()]).unwrap_err().to_string().contains("nvme1n1, ens1f0")
    );
    host.keep_only(&["nvme0n1".into(), "ens1f0".into()]).unwrap();
    assert!(of(&host, None).iter().all(|finding| finding.remedy.is_none()));
    tree.write(
        "sys/devices/system/node",
        &[("node0/distance", "10 12"), ("node1/distance", "12 10")],
    );
    assert_eq!(tree.warnings(), [""; 0]);
}

#[test]
fn the_benchmarks_own_limit_excuses_deep_sleep_states() {
    let tree = Tree::server("limit");
    tree.in_each_cpu(&[("cpuidle/state2/disable", "0")]);
    let is_fine = |limit_us| tree.findings(limit_us).iter().all(|f| f.remedy.is_none());
    assert_eq!([None, Some(2), Some(200)].map(is_fine), [false, true, false]);
}

#[test]
fn a_guest_with_virtio_devices_is_described() {
    let tree = Tree::new("guest");
    let (disk, card) =
        ("sys/devices/pci0000:00/0000:00:02.0", "sys/devices/pci0000:00/0000:00:03.0");
    tree.write("proc", &[("cpuinfo", "flags\t\t: fpu vme hypervisor lahf_lm")]);
    tree.write("sys/devices/system", &[("cpu/online", "0-1"), ("node/node0/cpulist", "0-1")]);
    for pci in [disk, card] {
        tree.write(pci, &[("class", "0x018000"), ("numa_node", "-1")]);
    }
    tree.interrupts(disk, 35, &[1, 1]);
    tree.interrupts(card, 37, &[0, 1, 0]);
    tree.disk(&format!("{disk}/virtio1/block/vda"), "write back", "0");
    tree.card(&format!("{card}/virtio2/net/eth0"), "up", 1);
    assert_eq!(
        tree.warnings(),
        [
            "this is a virtual machine, so the checks see only what the hypervisor shows",
            "vda: volatile without FUA, so durable writes need a flush",
        ]
    );
}
