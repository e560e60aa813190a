//! The S3 gateway of a development cluster: one radosgw, with a user and a bucket.

use super::foreign::{RGW, write_keyring};
use super::process::{self, Daemon};
use super::ready::Watch;
use super::{Started, UP_PATIENCE};
use crate::cmd::connect::ConnectArgs;
use crate::daemon;
use anyhow::{Context, ensure};
use client::files;
use ring::{digest, hmac};
use serde::{Deserialize, Serialize};
use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

const DAEMON: &str = "rgw.a";
const ENTITY: &str = "client.rgw.a";
const CAPS: [&str; 4] = ["mon", "allow rw", "osd", "allow rwx"];
const USER: &str = "dev";
const BUCKET: &str = "dev";
/// The first start creates pools and several hundred objects, one after another.
const START_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a client needs. It is stored as `rgw.a/s3.json` once the user and the bucket exist.
#[derive(Debug, Serialize, Deserialize)]
struct Access {
    address: SocketAddr,
    access_key: String,
    secret_key: String,
}

impl Access {
    fn path(dir: &Path) -> PathBuf {
        dir.join(DAEMON).join("s3.json")
    }

    fn read(dir: &Path) -> anyhow::Result<Option<Self>> {
        let path = Self::path(dir);
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(&path)?)?);
        path.exists().then(read).transpose().with_context(|| path.display().to_string())
    }

    fn generate(address: SocketAddr) -> anyhow::Result<Self> {
        let random = || anyhow::Ok(daemon::new_uuid()?.to_string().replace('-', ""));
        Ok(Self { address, access_key: random()?[..20].to_uppercase(), secret_key: random()? })
    }

    /// The request that creates the bucket, with a version 4 signature.
    fn create_bucket_request(&self) -> String {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let time = mon::text::stamp(daemon::wall_now())[..19].replace(['-', ':'], "") + "Z";
        let scope = format!("{}/us-east-1/s3/aws4_request", &time[..8]);
        let names = "host;x-amz-content-sha256;x-amz-date";
        let headers = format!(
            "host:{}\nx-amz-content-sha256:UNSIGNED-PAYLOAD\nx-amz-date:{time}\n",
            self.address
        );
        let canonical = format!("PUT\n/{BUCKET}\n\n{headers}\n{names}\nUNSIGNED-PAYLOAD");
        let hash = hex(digest::digest(&digest::SHA256, canonical.as_bytes()).as_ref());
        let signed = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{hash}");
        let secret = format!("AWS4{}", self.secret_key).into_bytes();
        let signature = scope.split('/').chain([signed.as_str()]).fold(secret, |key, part| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().into()
        });
        let request = format!(
            "PUT /{BUCKET} HTTP/1.1\n{headers}content-length:0\nauthorization:AWS4-HMAC-SHA256 \
             Credential={}/{scope}, SignedHeaders={names}, Signature={}\n\n",
            self.access_key,
            hex(&signature)
        );
        request.replace('\n', "\r\n")
    }
}

/// Starts the cluster's gateway if it has one, and waits until it serves. With `port`, one is added if there is none.
pub async fn up(
    dir: &Path,
    host: IpAddr,
    port: Option<u16>,
    started: Option<&Started>,
) -> anyhow::Result<()> {
    let (access, is_new) = match (Access::read(dir)?, port) {
        (Some(access), _) => (access, false),
        (None, Some(port)) => (Access::generate(SocketAddr::new(host, port))?, true),
        (None, None) => return Ok(()),
    };
    if process::running(dir, DAEMON).is_none() {
        let gateway = start(dir, access.address, started).await?;
        wait_until_listening(dir, gateway, access.address).await?;
    }
    if is_new {
        create_user(dir, &access)?;
        create_bucket(&access).context("cannot create a bucket")?;
        files::write_private(&Access::path(dir), &serde_json::to_string_pretty(&access)?)?;
    }
    Ok(())
}

async fn start(
    dir: &Path,
    address: SocketAddr,
    started: Option<&Started>,
) -> anyhow::Result<Daemon> {
    TcpListener::bind(address).with_context(|| {
        format!(
            "the S3 gateway cannot listen at {address}; choose a new gateway's port with --s3 PORT"
        )
    })?;
    let own_dir = dir.join(DAEMON);
    std::fs::create_dir_all(&own_dir)?;
    let cluster = ConnectArgs::admin(&dir.join("ceph.conf"), UP_PATIENCE).connect().await?;
    write_keyring(&cluster, ENTITY, &CAPS, &own_dir.join("keyring")).await?;
    let mut gateway = Command::new(RGW.find()?);
    // Without `tcp_nodelay`, the body of a small response waits 40 ms for the acknowledgement of its headers.
    let frontend = format!("beast endpoint={address} tcp_nodelay=1");
    gateway.args(["-f", "--name", ENTITY, "--rgw-frontends", &frontend]);
    for option in ["--rgw-data", "--run-dir", "--crash-dir"] {
        gateway.arg(option).arg(&own_dir);
    }
    gateway.arg("--keyring").arg(own_dir.join("keyring"));
    gateway.arg("--log-file").arg(dir.join(format!("log/{DAEMON}.log")));
    Started::add_to(started, || process::spawn(dir, DAEMON, gateway))
}

async fn wait_until_listening(
    dir: &Path,
    gateway: Daemon,
    address: SocketAddr,
) -> anyhow::Result<()> {
    let (deadline, daemons) = (Instant::now() + START_TIMEOUT, [gateway]);
    let mut progress = crate::progress::Progress::new("waiting for the S3 gateway");
    while TcpStream::connect(address).is_err() {
        Watch { dir, daemons: &daemons }.look()?;
        ensure!(
            Instant::now() < deadline,
            "radosgw does not listen after {} s; see {}/log/{DAEMON}.log",
            START_TIMEOUT.as_secs(),
            dir.display()
        );
        progress.show("radosgw is starting");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// A user that an interrupted start has left gets one more key.
fn create_user(dir: &Path, access: &Access) -> anyhow::Result<()> {
    let output = Command::new("radosgw-admin")
        .args(["user", "create", "--uid", USER, "--display-name", USER])
        .args(["--access-key", &access.access_key, "--secret", &access.secret_key])
        .arg("--conf")
        .arg(dir.join("ceph.conf"))
        .env_remove("CEPH_ARGS")
        .env_remove("CEPH_KEYRING")
        .output()
        .context("cannot run radosgw-admin, which is in Debian's package ceph-common")?;
    let reason = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cannot create an S3 user: {}", reason.trim());
    Ok(())
}

fn create_bucket(access: &Access) -> anyhow::Result<()> {
    let mut stream = TcpStream::connect(access.address)?;
    stream.set_read_timeout(Some(START_TIMEOUT))?;
    stream.write_all(access.create_bucket_request().as_bytes())?;
    let mut status = String::new();
    BufReader::new(stream).read_line(&mut status)?;
    ensure!(status.starts_with("HTTP/1.1 200"), "the gateway replies {}", status.trim());
    Ok(())
}

/// Prints how to use the gateway, if the cluster has one.
pub fn print_usage(dir: &Path) -> anyhow::Result<()> {
    if let Some(Access { address, access_key, secret_key }) = Access::read(dir)? {
        println!("Its S3 gateway has the bucket {BUCKET}:");
        println!("    export AWS_ENDPOINT_URL=http://{address}");
        println!("    export AWS_ACCESS_KEY_ID={access_key} AWS_SECRET_ACCESS_KEY={secret_key}");
        println!(
            "    s3cmd --no-ssl --region us-east-1 --host {address} --host-bucket {address} put FILE s3://{BUCKET}"
        );
    }
    Ok(())
}
