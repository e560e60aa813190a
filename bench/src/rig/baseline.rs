//! What a host's drive and its link to the leader do without Kermes.
//!
//! The drive is that of a running OSD, so it is only read. That happens when it is fullest, because
//! a drive answers faster for blocks that were never written.

use crate::hosts::Hosts;
use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::net::TcpStream;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::time::{Duration, Instant};
use types::Xorshift;
use types::node::aligned_buf;

const SMALL: usize = 4 << 10;
const LARGE: usize = 4 << 20;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Baseline {
    /// `None` without an OSD that has opened its device for direct I/O.
    drive: Option<Drive>,
    /// `None` for the leader.
    link: Option<Link>,
}

/// Random direct reads.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Drive {
    /// 4 KiB at depth 1.
    latency_us: f64,
    /// 4 KiB at depth 32.
    iops: f64,
    /// 4 MiB at depth 4.
    mb_per_s: f64,
}

/// One TCP connection, on which the leader sends one message at a time.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Link {
    /// With 4 KiB.
    round_trip_us: f64,
    /// With 4 MiB.
    mb_per_s: f64,
}

impl Baseline {
    /// Measures each figure for `time`, and returns those of all hosts. `osds` are the local ones.
    pub fn of_all_hosts(hosts: &mut Hosts, osds: &[u32], time: Duration) -> Result<Vec<Self>> {
        hosts.start_together()?;
        let device = osds.iter().find_map(|pid| device_of(*pid));
        let drive = device.and_then(|device| {
            let report =
                |error: &_| runtime::reportln!("kermes: the bare drive is left out: {error}");
            Drive::measure(device, time).inspect_err(report).ok()
        });
        let drives = hosts.exchange(&drive)?;

        let is_leader = hosts.index() == 0;
        let mut links = vec![None];
        for stream in hosts.streams() {
            let link =
                if is_leader { Link::measure(stream, time).map(Some) } else { answer(stream) };
            links.push(link.context("measuring the network")?);
        }
        let links = links.into_iter().chain(std::iter::repeat(None));
        Ok(drives.into_iter().zip(links).map(|(drive, link)| Self { drive, link }).collect())
    }

    /// The figures in words, for the host with this number.
    pub fn lines(&self, host: usize) -> impl Iterator<Item = String> + use<> {
        let drive = self.drive.as_ref().map(|Drive { latency_us, iops, mb_per_s }| {
            format!(
                "Host {host}, random reads of one OSD's drive: {latency_us:.0} us for 4 KiB at depth 1, \
                 {iops:.0} IOPS at depth 32, and {mb_per_s:.0} MB/s for 4 MiB at depth 4."
            )
        });
        let link = self.link.as_ref().map(|Link { round_trip_us, mb_per_s }| {
            format!(
                "Host {host}, one TCP connection from host 1: {round_trip_us:.0} us for 4 KiB and its \
                 answer, and {mb_per_s:.0} MB/s for 4 MiB."
            )
        });
        drive.into_iter().chain(link)
    }
}

/// Opens, for reading, the file that a process has opened for direct I/O.
fn device_of(pid: u32) -> Option<File> {
    let is_direct = |info: &std::fs::DirEntry| {
        let text = std::fs::read_to_string(info.path()).unwrap_or_default();
        let flags = text.lines().find_map(|line| line.strip_prefix("flags:"));
        let flags = flags.and_then(|flags| i32::from_str_radix(flags.trim(), 8).ok());
        flags.is_some_and(|flags| flags & libc::O_DIRECT != 0)
    };
    let info = std::fs::read_dir(format!("/proc/{pid}/fdinfo")).ok()?.flatten().find(is_direct)?;
    let path = format!("/proc/{pid}/fd/{}", info.file_name().to_str()?);
    OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path).ok()
}

/// Repeats `work` for `time`, and returns how often it has run in a second.
fn rate_of(time: Duration, mut work: impl FnMut() -> io::Result<()>) -> io::Result<f64> {
    let (start, mut count) = (Instant::now(), 0.0);
    loop {
        work()?;
        count += 1.0;
        if start.elapsed() >= time {
            return Ok(count / start.elapsed().as_secs_f64());
        }
    }
}

impl Drive {
    fn measure(mut device: File, time: Duration) -> io::Result<Self> {
        let size = device.seek(SeekFrom::End(0))?;
        let read = |bytes: usize, seed: u64| {
            let (mut buf, mut random) = (aligned_buf(bytes), Xorshift::new(seed));
            buf.resize(bytes, 0);
            let places = (size / bytes as u64).max(1);
            rate_of(time, || device.read_exact_at(&mut buf, random.below(places) * bytes as u64))
        };
        let rate = |bytes: usize, depth: u64| {
            std::thread::scope(|scope| {
                let start = |seed| scope.spawn(move || read(bytes, depth << 32 | seed));
                let threads = Vec::from_iter((0..depth).map(start));
                let rates = threads.into_iter().map(|it| it.join().expect("reads do not panic"));
                rates.sum::<io::Result<f64>>()
            })
        };
        Ok(Self {
            latency_us: 1e6 / rate(SMALL, 1)?,
            iops: rate(SMALL, 32)?,
            mb_per_s: rate(LARGE, 4)? * LARGE as f64 / 1e6,
        })
    }
}

impl Link {
    /// A message begins with the length of its data, and gets one byte back. An empty one ends.
    fn measure(stream: &mut BufReader<TcpStream>, time: Duration) -> Result<Self> {
        let mut rate = |bytes: usize| {
            let message = [&(bytes as u32).to_le_bytes()[..], &vec![0; bytes]].concat();
            rate_of(time, || {
                stream.get_mut().write_all(&message)?;
                stream.read_exact(&mut [0])
            })
        };
        let round_trip_us = 1e6 / rate(SMALL)?;
        let mb_per_s = rate(LARGE)? * LARGE as f64 / 1e6;
        stream.get_mut().write_all(&0u32.to_le_bytes())?;
        Ok(Self { round_trip_us, mb_per_s })
    }
}

/// The follower's side of [`Link::measure`]. Only the leader knows the result.
fn answer(stream: &mut BufReader<TcpStream>) -> Result<Option<Link>> {
    let (mut length, mut data) = ([0; 4], vec![0; LARGE]);
    loop {
        stream.read_exact(&mut length)?;
        let bytes = u32::from_le_bytes(length) as usize;
        if bytes == 0 {
            return Ok(None);
        }
        ensure!(bytes <= LARGE, "the leader sends a message of {bytes} bytes");
        stream.read_exact(&mut data[..bytes])?;
        stream.get_mut().write_all(&[0])?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    fn connection() -> (BufReader<TcpStream>, BufReader<TcpStream>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        (BufReader::new(near), BufReader::new(listener.accept().unwrap().0))
    }

    #[test]
    fn a_link_is_measured_and_then_carries_messages_again() {
        let (mut leader, mut follower) = connection();
        let answering = std::thread::spawn(move || {
            answer(&mut follower).unwrap();
            io::read_to_string(follower).unwrap()
        });
        let link = Link::measure(&mut leader, Duration::ZERO).unwrap();
        assert!(link.round_trip_us > 0.0 && link.mb_per_s > 0.0);

        leader.into_inner().write_all(b"next").unwrap();
        assert_eq!(answering.join().unwrap(), "next");
    }

    #[test]
    fn a_longer_message_is_refused() {
        let (mut leader, mut follower) = connection();
        leader.get_mut().write_all(&(LARGE as u32 + 1).to_le_bytes()).unwrap();
        assert!(answer(&mut follower).unwrap_err().to_string().contains("4194305 bytes"));
    }
}
