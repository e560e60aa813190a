//! Monitors by name: addresses as the system knows them, and SRV records of `mon_dns_srv_name` at the name
//! servers of /etc/resolv.conf, which the standard library does not ask for.

use super::error::{Context, Error};
use objecter::conf::{Conf, ConfError, Entity, MonHost, addresses, service_host};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, ToSocketAddrs, UdpSocket};
use std::time::{Duration, Instant};
use types::EntityAddrVec;

const DNS_PORT: u16 = 53;
/// A server may take so long, whatever resolv.conf says.
const PATIENCE_MAX: Duration = Duration::from_secs(5);
const ATTEMPTS_MAX: u32 = 2;

/// The monitors' addresses, from the configuration or else from DNS SRV records. This blocks the
/// thread.
pub fn monitors(conf: &Conf, entity: &Entity) -> Result<Vec<EntityAddrVec>, Error> {
    match conf.mon_hosts(entity) {
        Err(ConfError::NoMonitors) => {
            let (service, domain) = conf.mon_service(entity)?;
            resolved(&Resolver::of_system()?.find(&service, domain.as_deref())?)
        }
        hosts => resolved(&hosts?),
    }
}

/// Resolves the host names among `hosts` with the system's resolver, which blocks the thread.
pub fn resolved(hosts: &[MonHost]) -> Result<Vec<EntityAddrVec>, Error> {
    let mut found = BTreeMap::new();
    for name in hosts.iter().flat_map(MonHost::names) {
        let all = (name, DNS_PORT).to_socket_addrs();
        let all = all.with_context(|| format!("no address of monitor '{name}'"))?;
        found.insert(name.to_owned(), all.map(|addr| addr.ip()).collect::<Vec<IpAddr>>());
    }
    Ok(addresses(hosts, &found)?)
}

struct Resolver {
    servers: Vec<SocketAddr>,
    /// Domains in which names are looked for.
    search: Vec<String>,
    patience: Duration,
    attempts: u32,
}

impl Resolver {
    fn of_system() -> Result<Self, Error> {
        let path = "/etc/resolv.conf";
        let text = match std::fs::read(path) {
            // The server is then this machine (resolv.conf(5)).
            Err(e) if e.kind() == ErrorKind::NotFound => Vec::new(),
            text => text.with_context(|| format!("cannot read {path}"))?,
        };
        // Like the system's resolver, what is not known is passed over.
        let (conf, _) = resolv_conf::Config::parse_with_errors(&text);
        let servers = conf.get_nameservers_or_local();
        let mut search: Vec<String> = conf.get_last_search_or_domain().cloned().collect();
        if search.is_empty() {
            search.extend(hostname().split_once('.').map(|(_, domain)| domain.to_owned()));
        }
        Ok(Self {
            servers: servers.iter().map(|ip| SocketAddr::new(ip.into(), DNS_PORT)).collect(),
            search,
            patience: Duration::from_secs(conf.timeout.into()).min(PATIENCE_MAX),
            attempts: conf.attempts.clamp(1, ATTEMPTS_MAX),
        })
    }

    /// Monitors that the service's records name, those to be preferred first.
    fn find(&self, service: &str, domain: Option<&str>) -> Result<Vec<MonHost>, Error> {
        let service = format!("_{service}._tcp");
        let names: Vec<String> = match domain {
            Some(domain) => vec![format!("{service}.{domain}")],
            None => {
                let within = self.search.iter().map(|domain| format!("{service}.{domain}"));
                within.chain([service.clone()]).collect()
            }
        };
        let what = || format!("the configuration has no 'mon host', and records of {service}");
        for name in &names {
            let records =
                self.ask(name).with_context(|| format!("{} cannot be looked up", what()))?;
            if !records.is_empty() {
                return Ok(records);
            }
        }
        let text = format!("{} do not exist (queried {})", what(), names.join(", "));
        Err(Error::new(text))
    }

    /// Of one name; empty if there are none.
    fn ask(&self, name: &str) -> Result<Vec<MonHost>, Error> {
        let mut last = None;
        for server in (0..self.attempts).flat_map(|_| &self.servers) {
            match ask_server(*server, name, self.patience) {
                Ok(hosts) => return Ok(hosts),
                Err(e) => last = Some(e.of(format!("name server {}", server.ip()))),
            }
        }
        Err(last.unwrap_or_else(|| Error::new("no name server")))
    }
}

fn ask_server(server: SocketAddr, name: &str, patience: Duration) -> Result<Vec<MonHost>, Error> {
    let seed = runtime::clock::seed()?;
    let id = u16::from_le_bytes([seed[0], seed[1]]);
    let mut query = Packet::new_query(id);
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(
        Name::new(name)?,
        TYPE::SRV.into(),
        CLASS::IN.into(),
        false,
    ));
    let query = query.build_bytes_vec()?;
    let mut answer = over_udp(server, &query, patience)?;
    if Packet::parse(&answer)?.has_flags(PacketFlag::TRUNCATION) {
        answer = over_tcp(server, &query, patience)?;
    }
    let answer = Packet::parse(&answer)?;
    match answer.rcode() {
        RCODE::NoError | RCODE::NameError => {}
        code => return Err(Error::new(format!("replied with {code:?}"))),
    }
    let mut records: Vec<_> = answer
        .answers
        .iter()
        .filter_map(|record| match &record.rdata {
            RData::SRV(record) => Some(record),
            _ => None,
        })
        .collect();
    records.sort_by_key(|record| (record.priority, u16::MAX - record.weight));
    Ok(records.iter().map(|r| service_host(&r.target.to_string(), r.port)).collect())
}

/// Whether `answer` is one to `query`: its id, and the bit that tells answers.
fn answers(answer: &[u8], query: &[u8]) -> bool {
    answer.len() >= 12 && answer[..2] == query[..2] && answer[2] & 0x80 != 0
}

fn over_udp(server: SocketAddr, query: &[u8], patience: Duration) -> Result<Vec<u8>, Error> {
    let any: IpAddr = match server {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0))?;
    // So that only the server's packets come.
    socket.connect(server)?;
    socket.send(query)?;
    let deadline = Instant::now() + patience;
    let mut answer = vec![0; 4096];
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        socket.set_read_timeout(Some(left.max(Duration::from_millis(1))))?;
        let length = match socket.recv(&mut answer) {
            Err(e) if matches!(e.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return Err(Error::new(format!("does not respond within {patience:?}")));
            }
            length => length?,
        };
        if answers(&answer[..length], query) {
            answer.truncate(length);
            return Ok(answer);
        }
    }
}

/// The same with lengths before query and answer.
fn over_tcp(server: SocketAddr, query: &[u8], patience: Duration) -> Result<Vec<u8>, Error> {
    let mut stream = TcpStream::connect_timeout(&server, patience)?;
    stream.set_read_timeout(Some(patience))?;
    stream.set_write_timeout(Some(patience))?;
    let length = u16::try_from(query.len())?;
    stream.write_all(&[&length.to_be_bytes(), query].concat())?;
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut answer = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut answer)?;
    if answers(&answer, query) { Ok(answer) } else { Err(Error::new("replied to another query")) }
}

/// The host's full name.
pub fn hostname() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    name.trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use simple_dns::ResourceRecord;
    use simple_dns::rdata::SRV;
    use std::net::TcpListener;

    /// The answer of a name server that knows `_ceph-mon._tcp.example.test`.
    fn answer(query: &[u8], cut: bool) -> Vec<u8> {
        let query = Packet::parse(query).unwrap();
        let mut reply = Packet::new_reply(query.id());
        let name = query.questions[0].qname.clone();
        if name.to_string() != "_ceph-mon._tcp.example.test" {
            *reply.rcode_mut() = RCODE::NameError;
        } else if cut {
            reply.set_flags(PacketFlag::TRUNCATION);
        } else {
            for (priority, port, target) in [(20, 6789, "10-0-0-2.test"), (10, 3300, "localhost")] {
                let target = Name::new_unchecked(target);
                let record = RData::SRV(SRV { priority, weight: 1, port, target });
                reply.answers.push(ResourceRecord::new(name.clone(), CLASS::IN, 60, record));
            }
        }
        reply.questions = query.questions;
        reply.build_bytes_vec().unwrap()
    }

    /// Serves `queries` of them on loopback. With `cut` the records only come over TCP.
    fn name_server(queries: usize, cut: bool) -> SocketAddr {
        // A port that is free for UDP may be in use for TCP.
        let bind_both = |_| {
            let udp = UdpSocket::bind("127.0.0.1:0").unwrap();
            let tcp = TcpListener::bind(udp.local_addr().unwrap()).ok()?;
            Some((udp, cut.then_some(tcp)))
        };
        let (udp, tcp) = (0..100).find_map(bind_both).expect("a port that is free for both");
        let addr = udp.local_addr().unwrap();
        std::thread::spawn(move || {
            for _ in 0..queries {
                let mut query = [0; 512];
                let (length, from) = udp.recv_from(&mut query).unwrap();
                // Something else comes first, which is not taken for the answer.
                udp.send_to(b"noise", from).unwrap();
                udp.send_to(&answer(&query[..length], cut), from).unwrap();
            }
            let Some(tcp) = tcp else { return };
            let (mut stream, _) = tcp.accept().unwrap();
            let mut length = [0; 2];
            stream.read_exact(&mut length).unwrap();
            let mut query = vec![0; u16::from_be_bytes(length).into()];
            stream.read_exact(&mut query).unwrap();
            let reply = answer(&query, false);
            let length = (reply.len() as u16).to_be_bytes();
            stream.write_all(&[&length, &reply[..]].concat()).unwrap();
        });
        addr
    }

    fn resolver(server: SocketAddr) -> Resolver {
        let search = vec!["other.test".into(), "example.test".into()];
        Resolver { servers: vec![server], search, patience: Duration::from_secs(5), attempts: 1 }
    }

    #[test]
    fn records_are_found_in_the_domains_of_the_machine() {
        let expected = [service_host("localhost", 3300), service_host("10-0-0-2.test", 6789)];
        let server = name_server(2, false);
        assert_eq!(resolver(server).find("ceph-mon", None).unwrap(), expected);
        let server = name_server(1, true);
        let found = resolver(server).find("ceph-mon", Some("example.test")).unwrap();
        assert_eq!(found, expected);
    }

    #[test]
    fn a_service_without_records_is_named() {
        let server = name_server(1, false);
        let wrong = resolver(server).find("other", Some("example.test")).unwrap_err().to_string();
        assert!(wrong.ends_with("of _other._tcp do not exist (queried _other._tcp.example.test)"));
    }

    #[test]
    fn names_have_the_addresses_that_the_system_knows() {
        let hosts = objecter::conf::parse_mon_host("localhost:27300").unwrap();
        let found = resolved(&hosts).unwrap();
        assert!(found.iter().any(|addrs| addrs.to_string() == "v2:127.0.0.1:27300/0"), "{found:?}");
    }
}
