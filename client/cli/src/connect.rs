//! Options that all client commands share, and what they have in common beside `kermes-client`.

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use clap::{Args, ValueEnum};
pub use client::Cluster;
use client::{Builder, ClientConfig, Completion, OpReply, OpSpec, Request, Settled, SetupError};
use messenger::message::Data;
use messenger::messages::Op;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use types::PoolId;
use types::node::LogLevel;
pub use types::units::bytes_in_tenths as human_bytes;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Plain,
    Json,
}

/// Which cluster, and as whom.
#[derive(Debug, Clone, Args)]
pub struct ConnectArgs {
    /// Configuration file. Without it: $CEPH_CONF, /etc/ceph/ceph.conf, ~/.ceph/config, ./ceph.conf
    #[arg(short = 'c', long, global = true, value_name = "FILE")]
    pub conf: Option<PathBuf>,
    /// Cluster name, $cluster in the configuration; by default the NAME of the file NAME.conf
    #[arg(long, global = true, value_name = "NAME")]
    pub cluster: Option<String>,
    /// Name to authenticate as; client.admin by default
    #[arg(short = 'n', long, global = true)]
    pub name: Option<String>,
    /// Same as --name, without "client."
    #[arg(long, global = true, conflicts_with = "name")]
    pub id: Option<String>,
    /// Keyring with the key of that name; overrides the configuration's
    #[arg(short = 'k', long, global = true, value_name = "FILE")]
    pub keyring: Option<PathBuf>,
    /// Monitors, for example 10.0.0.1,mon2.example.org:3300; overrides the configuration's
    #[arg(short = 'm', long, global = true, value_name = "ADDRESSES")]
    pub mon_host: Option<String>,
    /// Seconds to wait for the cluster
    #[arg(long, global = true, default_value_t = 30)]
    pub connect_timeout: u64,
    /// Log the client's activity to stderr
    #[arg(short = 'v', long, global = true)]
    pub verbose: bool,
    /// Do as CEPH_ARGS and CEPH_KEYRING say where no option does.
    #[arg(skip = true)]
    pub environment: bool,
}

/// How results are printed.
#[derive(Debug, Clone, Copy, Args)]
pub struct FormatArgs {
    /// Output format
    #[arg(short = 'f', long, global = true, value_enum, default_value_t = Format::Plain)]
    pub format: Format,
}

impl ConnectArgs {
    /// As client.admin of the cluster that `conf` describes, and no other.
    pub fn admin(conf: &std::path::Path, patience: Duration) -> Self {
        Self {
            conf: Some(conf.to_owned()),
            cluster: None,
            name: None,
            id: None,
            keyring: None,
            mon_host: None,
            connect_timeout: patience.as_secs(),
            verbose: false,
            environment: false,
        }
    }

    fn builder(&self) -> Builder {
        let mut builder = Cluster::builder()
            .environment(self.environment)
            .connect_timeout(Duration::from_secs(self.connect_timeout));
        if let Some(conf) = &self.conf {
            builder = builder.conf(conf);
        }
        if let Some(cluster) = &self.cluster {
            builder = builder.cluster_name(cluster);
        }
        let id = self.id.as_ref().map(|id| format!("client.{id}"));
        if let Some(name) = id.or(self.name.clone()) {
            builder = builder.name(name);
        }
        if let Some(keyring) = &self.keyring {
            builder = builder.keyring(keyring);
        }
        if let Some(monitors) = &self.mon_host {
            builder = builder.monitors(monitors);
        }
        builder
    }

    /// The options that ceph.conf and the environment set for this client.
    pub fn local_options(&self) -> Result<BTreeMap<String, String>> {
        Ok(self.builder().local_options()?)
    }

    /// Prints errors, or with `--verbose` all that the client does.
    pub fn log(&self) -> client::Log {
        let verbose = self.verbose;
        Arc::new(move |level, text: &str| {
            if verbose || level == LogLevel::Error {
                runtime::reportln!("{level:?}: {text}");
            }
        })
    }

    /// Connects, and waits for the first map.
    pub async fn connect(&self) -> Result<Cluster> {
        let connected = Cluster::start(client_config(self)?, None, self.log()).await;
        let cluster = connected.map_err(|e| match e {
            client::Error::Connect(failure) => anyhow::Error::from(failure),
            other => other.into(),
        })?;
        cluster.set_local_options(self.local_options()?);
        Ok(cluster)
    }
}

/// What the options, the environment and files say.
pub fn client_config(args: &ConnectArgs) -> Result<ClientConfig> {
    let Settled { config, remark } = args.builder().settle().map_err(|e| match e {
        SetupError::NoConfiguration { places } => {
            anyhow!("no configuration found (looked at {places}); give -c FILE or -m ADDRESSES")
        }
        SetupError::Monitors { is_given: true, why } => anyhow!("--mon-host: {why}"),
        other => other.into(),
    })?;
    if let Some(remark) = remark {
        runtime::reportln!("kermes: {remark}");
    }
    Ok(config)
}

/// A monitor command: result, status line, output.
pub async fn ask_monitor(cluster: &Cluster, cmd: String) -> Result<(i32, String, Bytes)> {
    match cluster.request(Request::Command { cmd, input: Data::default() }).await? {
        Completion::Command { result, status, output } => Ok((result, status, output.to_bytes())),
        other => Err(unexpected(other)),
    }
}

pub fn unexpected(completion: Completion) -> anyhow::Error {
    anyhow!("unexpected reply: {completion:?}")
}

pub async fn pool_id(cluster: &Cluster, name: &str) -> Result<PoolId> {
    let request = Request::FindPool { name: name.to_owned() };
    match cluster.request(request).await.with_context(|| format!("pool '{name}'"))? {
        Completion::Pool(id) => Ok(id),
        other => Err(unexpected(other)),
    }
}

/// One pool and namespace, for operations in the client's own words.
#[derive(Clone)]
pub struct Pool {
    pub cluster: Cluster,
    pub id: PoolId,
    pub nspace: String,
}
impl Pool {
    pub async fn find(cluster: &Cluster, name: &str) -> Result<Self> {
        let id = pool_id(cluster, name).await?;
        Ok(Self { cluster: cluster.clone(), id, nspace: String::new() })
    }
    pub async fn op(&self, object: &str, ops: Vec<Op>) -> Result<OpReply> {
        Ok(self.cluster.op(OpSpec::new(self.id, &self.nspace, object, ops)).await?)
    }
}

/// Runs a client command to its end on a runtime of its own.
pub fn block_on<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let mut result = None;
    runtime::tokio_driver::block_on(Box::pin(async { result = Some(work.await) }))?;
    result.expect("the work has ended")
}

/// Parses `4096`, `4K`, `4MiB`, `1G`: powers of 1024.
pub fn parse_bytes(text: &str) -> std::result::Result<u64, String> {
    types::options::Kind::Size
        .normal(text)
        .map(|bytes| bytes.parse().expect("a normal size is a number"))
        .map_err(|e| e.to_string())
}
