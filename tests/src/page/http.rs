//! One HTTP request to a server on this machine: a monitor, ChromeDriver or Prometheus.

use crate::cluster::PATIENCE;
use anyhow::{Context, bail};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

/// The status and the body.
pub fn request(port: u16, method: &str, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\
         Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    let mut answer = Vec::new();
    let mut chunk = [0; 16 << 10];
    // ChromeDriver keeps the connection open all the same: the length says where the answer ends.
    loop {
        let got = stream.read(&mut chunk)?;
        answer.extend_from_slice(&chunk[..got]);
        let text = String::from_utf8_lossy(&answer);
        if let Some((head, body)) = text.split_once("\r\n\r\n") {
            let head = head.to_ascii_lowercase();
            let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
            let length: Option<usize> = length.and_then(|text| text.trim().parse().ok());
            if got == 0 || length.is_some_and(|length| answer.len() >= head.len() + 4 + length) {
                let status = head.split(' ').nth(1).context("no status")?.parse()?;
                return Ok((status, body.to_owned()));
            }
        }
        if got == 0 {
            bail!("{method} {path}: the answer ends early");
        }
    }
}

pub fn get(port: u16, path: &str) -> anyhow::Result<String> {
    match request(port, "GET", path, "")? {
        (200, body) => Ok(body),
        (status, body) => bail!("GET {path}: {status} {body}"),
    }
}

pub fn get_json(port: u16, path: &str) -> anyhow::Result<Value> {
    let body = get(port, path)?;
    serde_json::from_str(&body).with_context(|| format!("GET {path}: {body}"))
}
