//! Each OSD on a host of its own: a network namespace with one card, all on one bridge with the monitors. The card
//! has an address in the public network and one in the cluster network, and nftables drops packets of either.

use anyhow::ensure;
use std::process::Command;

/// Addresses for tests of networks (RFC 2544), which no real one has.
pub const PUBLIC: &str = "198.18.77";
pub const CLUSTER: &str = "198.18.78";
const BRIDGE: &str = "kermes-chaos";

pub struct Hosts {
    count: u32,
}

/// Runs `ip` with these words.
fn ip(words: &str) -> anyhow::Result<()> {
    let output = Command::new("ip").args(words.split(' ')).output()?;
    ensure!(
        output.status.success(),
        "ip {words}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}

fn nft(osd: u32, words: &str) -> anyhow::Result<()> {
    ip(&format!("netns exec {} nft {words}", name(osd)))
}

fn name(osd: u32) -> String {
    format!("{BRIDGE}-{osd}")
}

impl Hosts {
    /// Where the monitors and clients are.
    pub fn address() -> String {
        format!("{PUBLIC}.1")
    }
    pub fn address_of(network: &str, osd: u32) -> String {
        format!("{network}.{}", osd + 10)
    }

    /// Fails where this user may not make networks.
    pub fn new(count: u32) -> anyhow::Result<Self> {
        let hosts = Self { count };
        hosts.remove();
        ip(&format!("link add {BRIDGE} type bridge"))?;
        ip(&format!("address add {}/24 dev {BRIDGE}", Self::address()))?;
        ip(&format!("link set {BRIDGE} up"))?;
        for osd in 0..count {
            let (host, card) = (name(osd), format!("kermes-c{osd}"));
            ip(&format!("netns add {host}"))?;
            ip(&format!("link add {card} type veth peer name eth0 netns {host}"))?;
            ip(&format!("link set {card} master {BRIDGE} up"))?;
            for network in [PUBLIC, CLUSTER] {
                ip(&format!(
                    "-n {host} address add {}/24 dev eth0",
                    Self::address_of(network, osd)
                ))?;
            }
            nft(osd, "add table ip chaos")?;
            nft(osd, "add chain ip chaos in { type filter hook input priority 0 ; }")?;
            ip(&format!("-n {host} link set lo up"))?;
            ip(&format!("-n {host} link set eth0 up"))?;
        }
        Ok(hosts)
    }

    /// What a command of this host begins with.
    pub fn prefix(osd: u32) -> Vec<String> {
        ["ip", "netns", "exec", &name(osd)].map(str::to_owned).to_vec()
    }

    /// Cuts the host off from everything, or ends that.
    pub fn cut(osd: u32, is_cut: bool) -> anyhow::Result<()> {
        ip(&format!("link set kermes-c{osd} {}", if is_cut { "down" } else { "up" }))
    }

    /// The host drops what these others send to it in this network. What it sends arrives.
    pub fn deafen(
        osd: u32,
        network: &str,
        mut others: impl Iterator<Item = u32>,
    ) -> anyhow::Result<()> {
        others.try_for_each(|other| {
            nft(
                osd,
                &format!("add rule ip chaos in ip saddr {} drop", Self::address_of(network, other)),
            )
        })
    }

    /// The host hears all again.
    pub fn heal(osd: u32) -> anyhow::Result<()> {
        nft(osd, "flush chain ip chaos in")
    }

    fn remove(&self) {
        for osd in 0..self.count {
            let _ = ip(&format!("link del kermes-c{osd}"));
            let _ = ip(&format!("netns del {}", name(osd)));
        }
        let _ = ip(&format!("link del {BRIDGE}"));
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.remove();
    }
}
