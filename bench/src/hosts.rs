//! Several client hosts that run one benchmark together.
//!
//! The user starts the same command on each host. Followers connect to the leader, and exchange lines of JSON with
//! it: the leader releases all hosts when each is ready, and afterwards adds their histograms to its own. No host
//! makes another run anything, and the hosts' clocks need not agree.

use crate::machine::Machine;
use crate::tally::{Interval, Measured, histogram};
use crate::transport::Connections;
use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use hdrhistogram::Histogram;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

/// How long a follower tries to reach a leader that has not been started yet.
const CONNECT_PATIENCE: Duration = Duration::from_secs(120);
/// How long the leader waits for the first line of a connection.
const HELLO_PATIENCE: Duration = Duration::from_secs(10);
const LINE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Several client hosts")]
pub struct HostsArgs {
    /// Listen here for the other hosts, start them together, and report the results of all. The port has no
    /// authentication
    #[arg(long, value_name = "ADDR:PORT", requires = "hosts", conflicts_with = "follow")]
    lead: Option<SocketAddr>,
    /// The number of hosts, the leader included. Each runs the whole load
    #[arg(long, value_name = "N", requires = "lead", value_parser = clap::value_parser!(u16).range(1..))]
    hosts: Option<u16>,
    /// Join the leader at this address, with the same load options
    #[arg(long, value_name = "HOST:PORT")]
    follow: Option<String>,
}

impl HostsArgs {
    pub fn is_alone(&self) -> bool {
        self.lead.is_none() && self.follow.is_none()
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Message {
    Hello { machine: Machine, load: Vec<String> },
    Welcome { index: u64 },
    Refused { reason: String },
    Ready,
    Start,
    Counted(Counted),
    Values(Vec<serde_json::Value>),
}

/// [`Measured`] as it is sent. A histogram is a list of its values with their counts.
#[derive(Debug, Serialize, Deserialize)]
struct Counted {
    elapsed: Duration,
    cpu: Duration,
    latency_ns: Vec<(u64, u32)>,
    read_latency_ns: Vec<(u64, u32)>,
    series: Vec<Interval>,
    #[serde(default)]
    connections: Connections,
}

impl Counted {
    fn new(measured: &Measured) -> Self {
        let list = |histogram: &Histogram<u64>| {
            let mut list = Vec::new();
            for step in histogram.iter_recorded() {
                let mut left = step.count_at_value();
                while left > 0 {
                    let count = left.min(u32::MAX.into());
                    list.push((step.value_iterated_to(), count as u32));
                    left -= count;
                }
            }
            list
        };
        Self {
            elapsed: measured.elapsed,
            cpu: measured.cpu,
            latency_ns: list(&measured.latency_ns),
            read_latency_ns: list(&measured.read_latency_ns),
            series: measured.series.clone(),
            connections: measured.connections,
        }
    }

    fn into_measured(self) -> Measured {
        let [latency_ns, read_latency_ns] = [self.latency_ns, self.read_latency_ns].map(|list| {
            let mut all = histogram();
            list.into_iter()
                .for_each(|(value, count)| all.saturating_record_n(value, count.into()));
            all
        });
        let Self { elapsed, cpu, series, connections, .. } = self;
        let reads = read_latency_ns.len();
        let writes = latency_ns.len().saturating_sub(reads);
        Measured { reads, writes, elapsed, cpu, latency_ns, read_latency_ns, series, connections }
    }
}

struct Connection {
    stream: BufReader<TcpStream>,
    peer: SocketAddr,
}

impl Connection {
    fn new(stream: TcpStream) -> Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self { peer: stream.peer_addr()?, stream: BufReader::new(stream) })
    }

    fn send(&mut self, message: &Message) -> Result<()> {
        let line = serde_json::to_string(message)? + "\n";
        let sent = self.stream.get_mut().write_all(line.as_bytes());
        sent.with_context(|| format!("the host at {} has left", self.peer))
    }

    fn receive(&mut self) -> Result<Message> {
        let mut line = String::new();
        let read = self.stream.by_ref().take(LINE_BYTES_MAX).read_line(&mut line);
        ensure!(read.is_ok_and(|bytes| bytes > 0), "the host at {} has left", self.peer);
        serde_json::from_str(&line).with_context(|| format!("{} is not a benchmark", self.peer))
    }

    fn unexpected(&self) -> anyhow::Error {
        anyhow::anyhow!("the host at {} sent a message out of order", self.peer)
    }
}

/// This host's view of all hosts. A host that is alone is a leader without followers.
pub struct Hosts {
    /// This host's number; the leader's is 0.
    index: u64,
    leader: Option<Connection>,
    followers: Vec<Connection>,
    machines: Vec<Machine>,
}

impl Hosts {
    pub fn alone() -> Self {
        Self { index: 0, leader: None, followers: Vec::new(), machines: vec![Machine::current()] }
    }

    /// Waits until this host has met the others. `load` describes each run, and must be the same everywhere.
    pub fn connect(args: Option<&HostsArgs>, load: &[String]) -> Result<Self> {
        match args {
            Some(HostsArgs { lead: Some(address), hosts: Some(count), .. }) => {
                let listener = TcpListener::bind(address);
                Self::lead(&listener.with_context(|| format!("--lead {address}"))?, *count, load)
            }
            Some(HostsArgs { follow: Some(address), .. }) => {
                Self::follow(address, load).with_context(|| format!("--follow {address}"))
            }
            _ => Ok(Self::alone()),
        }
    }

    fn lead(listener: &TcpListener, count: u16, load: &[String]) -> Result<Self> {
        let mut this = Self::alone();
        while this.machines.len() < count.into() {
            runtime::reportln!(
                "{} of {count} hosts are at {}",
                this.machines.len(),
                listener.local_addr()?
            );
            if let Err(error) = this.admit(listener.accept()?.0, load) {
                runtime::reportln!("kermes: {error:#}");
            }
        }
        Ok(this)
    }

    fn admit(&mut self, stream: TcpStream, own_load: &[String]) -> Result<()> {
        stream.set_read_timeout(Some(HELLO_PATIENCE))?;
        let mut follower = Connection::new(stream)?;
        let Message::Hello { machine, load } = follower.receive()? else {
            return Err(follower.unexpected());
        };
        if load != own_load {
            let reason = format!("the leader runs another load: {}", own_load.join("; "));
            follower.send(&Message::Refused { reason })?;
            bail!("{} runs another load, and is refused", follower.peer);
        }
        follower.stream.get_ref().set_read_timeout(None)?;
        follower.send(&Message::Welcome { index: self.machines.len() as u64 })?;
        self.machines.push(machine);
        self.followers.push(follower);
        Ok(())
    }

    fn follow(address: &str, load: &[String]) -> Result<Self> {
        let deadline = Instant::now() + CONNECT_PATIENCE;
        let mut leader = loop {
            match TcpStream::connect(address) {
                Err(e)
                    if e.kind() == std::io::ErrorKind::ConnectionRefused
                        && Instant::now() < deadline =>
                {
                    crate::say(types::node::LogLevel::Info, "waiting for the leader");
                    std::thread::sleep(Duration::from_millis(200));
                }
                stream => break Connection::new(stream?)?,
            }
        };
        leader.send(&Message::Hello { machine: Machine::current(), load: load.to_vec() })?;
        match leader.receive()? {
            Message::Welcome { index } if index <= u16::MAX.into() => {
                Ok(Self { index, leader: Some(leader), ..Self::alone() })
            }
            Message::Refused { reason } => bail!(reason),
            _ => Err(leader.unexpected()),
        }
    }

    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns the machines whose results this host reports: all on the leader, its own on a follower.
    pub fn machines(&self) -> &[Machine] {
        &self.machines
    }

    /// The connections to the followers, or that to the leader. Both ends must read all that the
    /// other sends on one, before the next message.
    pub fn streams(&mut self) -> impl Iterator<Item = &mut BufReader<TcpStream>> {
        self.leader.iter_mut().chain(&mut self.followers).map(|peer| &mut peer.stream)
    }

    /// Returns when every host has called it.
    pub fn start_together(&mut self) -> Result<()> {
        if let Some(leader) = &mut self.leader {
            leader.send(&Message::Ready)?;
            let Message::Start = leader.receive()? else { return Err(leader.unexpected()) };
        }
        for follower in &mut self.followers {
            let Message::Ready = follower.receive()? else { return Err(follower.unexpected()) };
        }
        self.followers.iter_mut().try_for_each(|follower| follower.send(&Message::Start))
    }

    /// Gives every host the values of all hosts, in the order of their numbers.
    pub fn exchange<T: Serialize + DeserializeOwned>(&mut self, own: &T) -> Result<Vec<T>> {
        let mut all = vec![serde_json::to_value(own)?];
        if let Some(leader) = &mut self.leader {
            leader.send(&Message::Values(std::mem::take(&mut all)))?;
        }
        for peer in self.leader.iter_mut().chain(&mut self.followers) {
            let Message::Values(values) = peer.receive()? else { return Err(peer.unexpected()) };
            all.extend(values);
        }
        for follower in &mut self.followers {
            follower.send(&Message::Values(all.clone()))?;
        }
        Ok(serde_json::from_value(all.into())?)
    }

    /// On a follower, sends the counts of a run to the leader. On the leader, adds those of the followers.
    pub fn merge(&mut self, measured: &mut Measured) -> Result<()> {
        if let Some(leader) = &mut self.leader {
            leader.send(&Message::Counted(Counted::new(measured)))?;
        }
        for follower in &mut self.followers {
            let Message::Counted(counted) = follower.receive()? else {
                return Err(follower.unexpected());
            };
            // Cores share one process's CPU time, but each host has its own.
            let cpu = measured.cpu.saturating_add(counted.cpu);
            measured.add(&counted.into_measured());
            measured.cpu = cpu;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tally::Tally;

    fn measured(operations: u32, latency_ms: u64, is_read: bool) -> Measured {
        let at = |ms| types::Instant::ZERO + Duration::from_millis(ms);
        let mut tally = Tally::new(Duration::from_secs(1));
        tally.begin(at(0));
        (0..operations).for_each(|_| tally.record(at(latency_ms), at(0), is_read));
        tally.end(at(1000));
        Measured { cpu: Duration::from_secs(1), ..tally.measured().clone() }
    }

    #[test]
    fn the_leader_merges_histograms_and_refuses_other_loads() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let follower = std::thread::spawn(move || {
            TcpStream::connect(&address).unwrap().write_all(b"GET /\n").unwrap();
            let refusal = Hosts::follow(&address, &["writes".into()]).err().unwrap();
            assert_eq!(refusal.to_string(), "the leader runs another load: reads");
            let mut hosts = Hosts::follow(&address, &["reads".into()]).unwrap();
            assert_eq!(hosts.index(), 1);
            hosts.start_together().unwrap();
            hosts.merge(&mut measured(20, 50, false)).unwrap();
        });
        let mut hosts = Hosts::lead(&listener, 2, &["reads".into()]).unwrap();
        hosts.start_together().unwrap();
        let mut all = measured(980, 1, true);
        hosts.merge(&mut all).unwrap();
        follower.join().unwrap();
        assert_eq!((all.reads, all.writes, all.cpu.as_secs()), (980, 20, 2));
        // An average of the two hosts' percentiles would be about 2 ms.
        assert_eq!(all.latency_ns.value_at_quantile(0.99) / 1_000_000, 50);
        assert!(hosts.start_together().unwrap_err().to_string().contains("has left"));
    }
}
