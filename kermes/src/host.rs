//! What a daemon reports about its host, under the keys of `ceph osd metadata` and `ceph mon metadata`.

use std::collections::BTreeMap;

/// Describes the host of this process. What cannot be read is left out.
pub fn metadata() -> BTreeMap<String, String> {
    let read = |path: &str| std::fs::read_to_string(path).ok();
    let kernel = |name| Some(read(&format!("/proc/sys/kernel/{name}"))?.trim().to_owned());
    let release = read("/etc/os-release").or_else(|| read("/usr/lib/os-release"));
    let distro = |name| Some(field(release.as_ref()?, name, '=')?.trim_matches(['"', '\'']).into());
    let meminfo = read("/proc/meminfo");
    let memory = |name| Some(field(meminfo.as_ref()?, name, ':')?.trim_end_matches(" kB").into());
    let cpu = read("/proc/cpuinfo").and_then(|text| Some(field(&text, "model name", ':')?.into()));
    let all = [
        ("arch", Some(std::env::consts::ARCH.to_owned())),
        ("cpu", cpu),
        ("distro", distro("ID")),
        ("distro_description", distro("PRETTY_NAME")),
        ("distro_version", distro("VERSION_ID")),
        ("kernel_description", kernel("version")),
        ("kernel_version", kernel("osrelease")),
        ("mem_swap_kb", memory("SwapTotal")),
        ("mem_total_kb", memory("MemTotal")),
        ("os", kernel("ostype")),
    ];
    all.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect()
}

/// The value in the first line that has this name before the separator.
fn field<'a>(text: &'a str, name: &str, separator: char) -> Option<&'a str> {
    let mut pairs = text.lines().filter_map(|line| line.split_once(separator));
    pairs.find(|(key, _)| key.trim() == name).map(|(_, value)| value.trim())
}
