//! Monitors in `mon host`, in every form that Ceph takes.

use super::{Conf, ConfError, Entity, UNREADABLE};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use types::{AddrKind, EntityAddr, EntityAddrVec};

/// Ports of monitors: for msgr2, and for the protocol before it.
const PORT: u16 = 3300;
const OLD_PORT: u16 = 6789;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Host {
    Ip(IpAddr),
    Name(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct MonAddr {
    host: Host,
    kind: AddrKind,
    port: u16,
    nonce: u32,
}

/// A part of `mon host`: a single address or name, or a list of the addresses of one monitor,
/// `[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MonHost(Vec<MonAddr>);

impl MonHost {
    /// The host names that the caller has to resolve for [`addresses`].
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|addr| match &addr.host {
            Host::Ip(_) => None,
            Host::Name(name) => Some(name.as_str()),
        })
    }
}

impl Conf {
    /// Every monitor of `mon host`, or of the `mon addr` in sections `[mon.NAME]`.
    pub fn mon_hosts(&self, entity: &Entity) -> Result<Vec<MonHost>, ConfError> {
        if let Some(text) = self.lookup(entity, "mon_host")?.filter(|text| !text.is_empty()) {
            return parse_mon_host(&text);
        }
        let of_mons = self.sections.iter().filter(|(name, _)| name.starts_with("mon."));
        let texts: Vec<&str> = of_mons
            .filter_map(|(_, options)| Some(options.get("mon_addr")?.text.as_str()))
            .collect();
        parse_mon_host(&texts.join(","))
    }

    /// The DNS service whose SRV records list the monitors if the file does not, and its domain if
    /// `mon_dns_srv_name` has one, as in `ceph-mon_example.org`.
    pub fn mon_service(&self, entity: &Entity) -> Result<(String, Option<String>), ConfError> {
        let text = self.value(entity, "mon_dns_srv_name")?;
        Ok(match text.split_once('_') {
            Some((service, domain)) => (service.to_owned(), Some(domain.to_owned())),
            None => (text, None),
        })
    }
}

/// The monitor at the target and port of an SRV record.
pub fn service_host(target: &str, port: u16) -> MonHost {
    let host = Host::Name(target.trim_end_matches('.').to_owned());
    MonHost(vec![address(host, AddrKind::Any, port, 0)])
}

/// What is not told follows from the port, or is msgr2.
fn address(host: Host, kind: AddrKind, port: u16, nonce: u32) -> MonAddr {
    let kind = match (kind, port) {
        (AddrKind::Any, OLD_PORT) => AddrKind::Legacy,
        (AddrKind::Any, _) => AddrKind::Msgr2,
        (kind, _) => kind,
    };
    let port = match (port, kind) {
        (0, AddrKind::Legacy) => OLD_PORT,
        (0, _) => PORT,
        (port, _) => port,
    };
    MonAddr { host, kind, port, nonce }
}

/// Where a monitor that is named only by its legacy address may speak msgr2, which is the only protocol that we dial.
///
/// A monitor of Ceph on the default ports has 3300 beside 6789. One of Kermes serves both protocols on any port. Either
/// sends its real addresses in the MonMap.
fn msgr2_candidates(legacy: EntityAddr) -> impl Iterator<Item = EntityAddrVec> {
    let default = legacy.sock.filter(|sock| sock.port() == OLD_PORT);
    let socks = default.map(|sock| SocketAddr::new(sock.ip(), PORT)).into_iter().chain(legacy.sock);
    socks.map(move |sock| {
        EntityAddrVec::one(EntityAddr { kind: AddrKind::Msgr2, sock: Some(sock), ..legacy })
    })
}

/// The addresses of all monitors, each with one for msgr2. `found` has the IP addresses of each
/// host name, and each of those counts as a monitor.
pub fn addresses(
    hosts: &[MonHost],
    found: &BTreeMap<String, Vec<IpAddr>>,
) -> Result<Vec<EntityAddrVec>, ConfError> {
    let mut monitors = Vec::new();
    for MonHost(addrs) in hosts {
        let mut all = Vec::new();
        for MonAddr { host, kind, port, nonce } in addrs {
            let ips = match host {
                Host::Ip(ip) => std::slice::from_ref(ip),
                Host::Name(name) => {
                    let ips = found.get(name).filter(|ips| !ips.is_empty());
                    ips.ok_or_else(|| ConfError::Unresolved { name: name.clone() })?
                }
            };
            all.extend(ips.iter().map(|ip| EntityAddr {
                kind: *kind,
                nonce: *nonce,
                sock: Some(SocketAddr::new(*ip, *port)),
            }));
        }
        match addrs.len() {
            _ if all.iter().all(|addr| addr.kind == AddrKind::Legacy) => {
                monitors.extend(all.into_iter().flat_map(msgr2_candidates));
            }
            1 => monitors.extend(all.into_iter().map(EntityAddrVec::one)),
            _ => monitors.push(EntityAddrVec(all)),
        }
    }
    // In their order, which may be one of priorities.
    let mut seen = Vec::new();
    monitors.retain(|addrs| {
        !seen.contains(addrs) && {
            seen.push(addrs.clone());
            true
        }
    });
    if monitors.is_empty() { Err(ConfError::NoMonitors) } else { Ok(monitors) }
}

fn is_gap(c: char) -> bool {
    matches!(c, ',' | ';') || c.is_whitespace()
}

/// Parses `mon host`: parts separated by commas, semicolons or blanks outside of brackets.
pub fn parse_mon_host(text: &str) -> Result<Vec<MonHost>, ConfError> {
    let mut hosts = Vec::new();
    let mut rest = text.trim_start_matches(is_gap);
    while !rest.is_empty() {
        let mut depth = 0i32;
        let end = rest.find(|c| {
            depth += i32::from(c == '[') - i32::from(c == ']');
            depth == 0 && is_gap(c)
        });
        let (part, next) = rest.split_at(end.unwrap_or(rest.len()));
        hosts.push(parse_part(part)?);
        rest = next.trim_start_matches(is_gap);
    }
    if hosts.is_empty() { Err(ConfError::NoMonitors) } else { Ok(hosts) }
}

fn parse_part(part: &str) -> Result<MonHost, ConfError> {
    let wrong = |text: &str| ConfError::Address { text: text.to_owned() };
    if let Some(one) = parse_address(part) {
        return Ok(MonHost(vec![one]));
    }
    let list = part.strip_prefix('[').and_then(|part| part.strip_suffix(']'));
    let list = list.ok_or_else(|| wrong(part))?;
    let texts = list.split(is_gap).filter(|text| !text.is_empty());
    let addrs: Vec<_> = texts
        .map(|text| parse_address(text).ok_or_else(|| wrong(text)))
        .collect::<Result<_, _>>()?;
    if addrs.is_empty() { Err(wrong(part)) } else { Ok(MonHost(addrs)) }
}

/// `[v2:|v1:|any:]HOST[:PORT][/NONCE]`, where an IPv6 address with a port is in brackets.
fn parse_address(text: &str) -> Option<MonAddr> {
    let prefixes = [("v2:", AddrKind::Msgr2), ("v1:", AddrKind::Legacy), ("any:", AddrKind::Any)];
    let prefixed = prefixes.iter().find_map(|(p, kind)| Some((text.strip_prefix(p)?, *kind)));
    let (rest, kind) = prefixed.unwrap_or((text, AddrKind::Any));
    let (rest, nonce) = match rest.split_once('/') {
        Some((rest, "")) => (rest, 0),
        Some((rest, nonce)) => (rest, nonce.parse().ok()?),
        None => (rest, 0),
    };
    if let Ok(ip) = rest.parse() {
        return Some(address(Host::Ip(ip), kind, 0, nonce));
    }
    let (host, port) = match rest.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, port.parse().ok()?),
        _ => (rest, 0),
    };
    let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = match (inner, host.parse()) {
        (Some(ip), _) => Host::Ip(IpAddr::V6(ip.parse().ok()?)),
        (None, Ok(IpAddr::V4(ip))) => Host::Ip(IpAddr::V4(ip)),
        (None, _) => Host::Name(host_name(host)?.to_owned()),
    };
    Some(address(host, kind, port, nonce))
}

/// A name has letters: `10.0.0.300` is a mistake, and no resolver is asked for it.
fn host_name(text: &str) -> Option<&str> {
    let is_part = |c: char| c.is_alphanumeric() || matches!(c, '-' | '.' | '_');
    let is_name = text.chars().all(|c| is_part(c) && c != UNREADABLE)
        && text.chars().any(char::is_alphabetic)
        && text.starts_with(char::is_alphanumeric);
    is_name.then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found() -> BTreeMap<String, Vec<IpAddr>> {
        let ip = |text: &str| text.parse().unwrap();
        BTreeMap::from([
            ("mon1".to_owned(), vec![ip("10.1.0.1")]),
            ("mon2.example.test".to_owned(), vec![ip("10.1.0.2"), ip("fd00::2")]),
        ])
    }

    /// The monitors, separated by blanks, or what is wrong.
    fn read(text: &str) -> String {
        let monitors = parse_mon_host(text).and_then(|hosts| addresses(&hosts, &found()));
        match monitors {
            Ok(all) => all.iter().map(|m| m.to_string()).collect::<Vec<_>>().join(" "),
            Err(e) => e.to_string(),
        }
    }

    /// As `monmaptool --generate` of 16.2.15 reads it, but for addresses of the old protocol beside
    /// those of msgr2, which it adds where no port is given.
    #[test]
    fn mon_host_takes_every_form() {
        let one = "v2:10.0.0.1:3300/0";
        let two = "v2:10.0.0.1:3300/0 v2:10.0.0.2:3300/0";
        let list = "[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0]";
        let six = "[v2:[fd00::1]:3300/0,v1:[fd00::1]:6789/0]";
        for (text, expected) in [
            ("10.0.0.1", one),
            ("10.0.0.1:3300", one),
            ("10.0.0.1/", one),
            ("v2:10.0.0.1", one),
            ("any:10.0.0.1", one),
            ("[v2:10.0.0.1:3300/0]", one),
            ("[10.0.0.1:3300]", one),
            ("10.0.0.1,10.0.0.1", one),
            ("10.0.0.1:7000", "v2:10.0.0.1:7000/0"),
            ("10.0.0.1:3300/5", "v2:10.0.0.1:3300/5"),
            ("10.0.0.1,10.0.0.2", two),
            (" 10.0.0.1, 10.0.0.2 ,", two),
            ("10.0.0.1 10.0.0.2", two),
            ("10.0.0.1;10.0.0.2", two),
            (list, list),
            ("[v2:10.0.0.1:3300, v1:10.0.0.1]", list),
            (six, six),
            (&format!("{list},{six}"), &format!("{list} {six}")),
            (&format!("{six} {list}"), &format!("{six} {list}")),
            ("fd00::1", "v2:[fd00::1]:3300/0"),
            ("[fd00::1]", "v2:[fd00::1]:3300/0"),
            ("[fd00::1]:3300,fd00::2", "v2:[fd00::1]:3300/0 v2:[fd00::2]:3300/0"),
            ("v2:[fd00::1]:7000", "v2:[fd00::1]:7000/0"),
            ("mon1", "v2:10.1.0.1:3300/0"),
            ("mon1:27300", "v2:10.1.0.1:27300/0"),
            ("mon2.example.test", "v2:10.1.0.2:3300/0 v2:[fd00::2]:3300/0"),
            ("[v2:mon1:3300,v1:mon1:6789]", "[v2:10.1.0.1:3300/0,v1:10.1.0.1:6789/0]"),
        ] {
            assert_eq!(read(text), expected, "{text}");
        }
    }

    #[test]
    fn a_legacy_address_leads_to_its_monitor() {
        let usual = "v2:10.1.0.1:3300/0 v2:10.1.0.1:6789/0";
        for (text, expected) in [
            ("10.1.0.1:6789", usual),
            ("mon1:6789", usual),
            ("v1:10.1.0.1", usual),
            ("[v1:10.1.0.1:6789/0]", usual),
            ("[fd00::1]:6789", "v2:[fd00::1]:3300/0 v2:[fd00::1]:6789/0"),
            ("v1:10.1.0.1:7000", "v2:10.1.0.1:7000/0"),
            ("10.1.0.1:6789;10.0.0.2", &format!("{usual} v2:10.0.0.2:3300/0")),
        ] {
            assert_eq!(read(text), expected, "{text}");
        }
    }

    #[test]
    fn what_is_no_monitor_is_named() {
        assert_eq!(read("nosuch"), "'nosuch' in 'mon host' has no address");
        for text in
            ["10.0.0.300", "10.0.0.1:x", "mon1:99999", "[fd00::1", "[]", "a@b", "10.0.0.1/x"]
        {
            assert_eq!(read(text), format!("'{text}' in 'mon host' is not an address"));
        }
        assert_eq!(read("[10.0.0.1,?]"), "'?' in 'mon host' is not an address");
        assert_eq!(read(" , "), "it has no 'mon host'");
    }

    #[test]
    fn monitors_stand_in_sections_of_their_own_too() {
        let hosts = |text: &str| {
            let hosts = Conf::parse(text).unwrap().mon_hosts(&Entity::client("x"))?;
            Ok(addresses(&hosts, &found())?.iter().map(|m| m.to_string()).collect::<Vec<_>>())
        };
        let sections = "[mon.a]\nmon addr = 10.0.0.7\n[mon.b]\nmon addr = 10.0.0.8:3300\n";
        assert_eq!(hosts(sections).unwrap(), ["v2:10.0.0.7:3300/0", "v2:10.0.0.8:3300/0"]);
        let both = format!("[global]\nmon host = mon1\n{sections}");
        assert_eq!(hosts(&both).unwrap(), ["v2:10.1.0.1:3300/0"]);
        assert_eq!(hosts("[global]\nmon host =\n"), Err(ConfError::NoMonitors));
    }

    #[test]
    fn records_of_a_service_name_monitors() {
        let service =
            |text: &str| Conf::parse(text).unwrap().mon_service(&Entity::client("x")).unwrap();
        assert_eq!(service(""), ("ceph-mon".into(), None));
        let other = service("mon dns srv name = ceph_sub.example.org\n");
        assert_eq!(other, ("ceph".into(), Some("sub.example.org".into())));
        let hosts = [service_host("mon1.", 3300), service_host("mon2.example.test", 6789)];
        assert_eq!(addresses(&hosts, &found()).unwrap().len(), 5);
        assert_eq!(hosts[1].names().collect::<Vec<_>>(), ["mon2.example.test"]);
    }
}
