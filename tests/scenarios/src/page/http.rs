//! One HTTP request to a server on this machine: a monitor, ChromeDriver or Prometheus.

use crate::cluster::PATIENCE;
use anyhow::{Context, bail};
use serde_json::Value;

/// The status and the body.
pub fn request(port: u16, method: &str, path: &str, body: &str) -> anyhow::Result<(u16, String)> {
    let request = minreq::Request::new(
        minreq::Method::Custom(method.to_owned()),
        format!("http://127.0.0.1:{port}{path}"),
    );
    let request = request.with_header("Content-Type", "application/json").with_body(body);
    let response = request.with_timeout(PATIENCE.as_secs()).send()?;
    Ok((response.status_code, response.as_str()?.to_owned()))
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
