//! [`Builder`], which resolves a client's configuration from ceph.conf, a keyring and the environment, and connects.

use crate::engine::Log;
use crate::files::{self, Environment, Places};
use crate::{Cluster, Error, SetupError};
use messenger::auth::crypto::CryptoKey;
use messenger::auth::required::Required;
use messenger::auth::{AuthMethod, AuthName};
use objecter::ClientConfig;
use objecter::conf::{Conf, Entity, parse_mon_host};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use types::node::LogLevel;
use types::options::normal_name;

/// How long the first map may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// A client's name and the location of its cluster. Anything that is not set here is looked for where Ceph's programs
/// look: in `$CEPH_ARGS`, `$CEPH_KEYRING`, and the file of `$CEPH_CONF`, /etc/ceph/ceph.conf, ~/.ceph/config or ./ceph.conf.
///
/// ```no_run
/// # async fn example() -> Result<(), client::Error> {
/// let cluster = client::Cluster::builder()
///     .monitors("10.0.0.1,mon2.example.org:3300")
///     .name("client.backup")
///     .keyring("/etc/backup/keyring")
///     .timeout(std::time::Duration::from_secs(20))
///     .connect()
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Builder {
    conf: Option<PathBuf>,
    /// The files that were read already. If there is a value, no other file is read.
    loaded: Option<Conf>,
    cluster: Option<String>,
    name: Option<String>,
    keyring: Option<PathBuf>,
    monitors: Option<String>,
    options: BTreeMap<String, String>,
    heeds_environment: bool,
    connect_timeout: Duration,
    timeout: Option<Duration>,
    log: Log,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            conf: None,
            loaded: None,
            cluster: None,
            name: None,
            keyring: None,
            monitors: None,
            options: BTreeMap::new(),
            heeds_environment: true,
            connect_timeout: CONNECT_TIMEOUT,
            timeout: None,
            log: Arc::new(|_, _| ()),
        }
    }
}

/// The configuration that results from the files and the environment.
#[derive(Debug, Clone)]
pub struct Settled {
    /// The name, key and monitors, for [`Cluster::start`] or [`crate::LocalCluster::new`].
    pub config: ClientConfig,
    /// A warning about a missing key, if the cluster may not need one.
    pub remark: Option<String>,
}

/// The configuration of a client, and where it was looked for.
struct Sources {
    entity: Entity,
    places: Places,
    conf: Conf,
    is_found: bool,
}

impl Cluster {
    /// Connects as client.admin, or the name in the environment, to the cluster that a configuration file describes.
    /// Returns when there is a map of the cluster; gives up after 30 s. For other settings, use [`Cluster::builder`].
    ///
    /// # Errors
    /// [`Error::Setup`] says what is wrong with the configuration, [`Error::Connect`] why there is no cluster.
    pub async fn connect(conf: impl AsRef<Path>) -> Result<Self, Error> {
        Self::builder().conf(conf.as_ref()).connect().await
    }

    /// Starts a configuration.
    pub fn builder() -> Builder {
        Builder::default()
    }
}

impl Builder {
    /// The configuration file.
    pub fn conf(mut self, path: impl AsRef<Path>) -> Self {
        self.conf = Some(path.as_ref().to_owned());
        self
    }
    /// Reads no configuration file but those of [`Builder::load_conf`], as librados does.
    pub fn without_conf(mut self) -> Self {
        self.loaded.get_or_insert_default();
        self
    }
    /// Reads a configuration file now, so that it may be removed or become unreadable before the connection is made. Without
    /// a path, the usual places are searched. It overrides the files that were loaded before, and no other is read.
    ///
    /// # Errors
    /// [`SetupError::NoConfiguration`] if there is no file that can be read; otherwise what is wrong with it.
    pub fn load_conf(&mut self, path: Option<&Path>) -> Result<(), SetupError> {
        let Sources { entity, .. } = self.clone().without_conf().sources()?;
        let places = self.places(path, &self.read_environment()?);
        let missing = || SetupError::NoConfiguration { places: places.list() };
        let conf = places.read_first()?.ok_or_else(missing)?;
        self.loaded.get_or_insert_default().overlay(conf, &entity);
        self.cluster = Some(places.cluster);
        Ok(())
    }

    /// The value of the metavariable `$cluster`. By default it is NAME for a file NAME.conf, or
    /// `ceph`.
    pub fn cluster_name(mut self, name: impl Into<String>) -> Self {
        self.cluster = Some(name.into());
        self
    }
    /// The name of the client; `client.admin` by default.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }
    /// A keyring with the key of that name.
    pub fn keyring(mut self, path: impl AsRef<Path>) -> Self {
        self.keyring = Some(path.as_ref().to_owned());
        self
    }

    /// The addresses or host names of monitors, in the syntax of `mon host`.
    pub fn monitors(mut self, addresses: impl Into<String>) -> Self {
        self.monitors = Some(addresses.into());
        self
    }

    /// Sets an option of ceph.conf. It overrides the file and the environment.
    pub fn option(mut self, name: &str, value: impl Into<String>) -> Self {
        self.options.insert(normal_name(name), value.into());
        self
    }
    /// Whether `$CEPH_ARGS` and `$CEPH_KEYRING` apply to anything that is not set here; true by default.
    pub fn environment(mut self, heeds: bool) -> Self {
        self.heeds_environment = heeds;
        self
    }
    /// How long the first map of the cluster may take; 30 s by default.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }
    /// How long an operation on an object may take. By default it waits until the cluster can do it.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }
    /// Receives the client's log. It is called on the client's thread, which waits for it.
    pub fn log(mut self, log: impl Fn(LogLevel, &str) + Send + Sync + 'static) -> Self {
        self.log = Arc::new(log);
        self
    }

    /// Connects, and waits for the first map of the cluster.
    ///
    /// # Errors
    /// [`Error::Setup`] says what is wrong with the configuration, [`Error::Connect`] why there is no cluster.
    pub async fn connect(self) -> Result<Cluster, Error> {
        let (log, timeout) = (self.log.clone(), self.timeout);
        // Files are read, and names of monitors looked up.
        let settle = move || Ok((self.settle()?, self.local_options()?));
        let settled = tokio::task::spawn_blocking(settle).await;
        let settled = settled.map_err(|e| Error::Thread(e.to_string()))?;
        let (Settled { config, remark }, options) = settled.map_err(Error::Setup)?;
        if let Some(remark) = remark {
            log(LogLevel::Warn, &remark);
        }
        let cluster = Cluster::start(config, timeout, log).await?;
        cluster.set_local_options(options);
        Ok(cluster)
    }

    /// Reads the files and the environment, and resolves the names of monitors, which blocks the thread.
    ///
    /// # Errors
    /// The part of the configuration that is missing or invalid.
    pub fn settle(&self) -> Result<Settled, SetupError> {
        let Sources { entity, places, conf, is_found } = self.sources()?;
        if !is_found && self.monitors.is_none() && !conf.given.contains_key("mon_host") {
            return Err(SetupError::NoConfiguration { places: places.list() });
        }
        let monitors = match &self.monitors {
            Some(text) => {
                parse_mon_host(text).map_err(Into::into).and_then(|h| files::resolved(&h))
            }
            None => files::monitors(&conf, &entity),
        };
        let is_given = self.monitors.is_some();
        let monitors = monitors.map_err(|why| SetupError::Monitors { is_given, why })?;
        let required = Required::read(|name| conf.get(&entity, name));
        let mut required = required.map_err(|e| SetupError::Other(e.to_string()))?;
        let find = || files::find_key(&conf, &entity, self.keyring.as_deref());
        let (key, remark) = key_for(&required.client, self.keyring.is_some(), find)?;
        if key.is_some() && !Required::names_client_methods(|name| conf.get(&entity, name)) {
            // Any host at the monitors' address could otherwise impersonate the cluster.
            required.client = vec![AuthMethod::Cephx];
        }

        let config = ClientConfig {
            name: entity.name,
            key,
            required,
            monitors,
            hostname: files::hostname(),
            connect_timeout: self.connect_timeout,
            to_cores: true,
        };
        Ok(Settled { config, remark })
    }

    /// The options that the configuration file, the environment and [`Builder::option`] set for this client, without
    /// its key. This reads files, and blocks the thread.
    ///
    /// # Errors
    /// The file or the environment cannot be read.
    pub fn local_options(&self) -> Result<BTreeMap<String, String>, SetupError> {
        self.sources().map(|sources| sources.conf.options(&sources.entity))
    }

    fn read_environment(&self) -> Result<Environment, files::Error> {
        if self.heeds_environment { Environment::read() } else { Ok(Environment::default()) }
    }

    fn places(&self, path: Option<&Path>, environment: &Environment) -> Places {
        Places::new(path, self.cluster.as_deref(), environment).skipping_unreadable()
    }

    fn sources(&self) -> Result<Sources, SetupError> {
        let environment = self.read_environment()?;
        let name = self.name.clone().or(environment.name.clone());
        let name = name.unwrap_or_else(|| "client.admin".into());
        let name = AuthName::parse(&name).ok_or(SetupError::Name(name))?;
        let entity = files::entity(name);
        let places = self.places(self.conf.as_deref(), &environment);
        let found = match &self.loaded {
            None => places.read(&environment)?,
            loaded => loaded.clone(),
        };
        let is_found = found.is_some();
        let mut conf = found.unwrap_or_default();
        conf.cluster.clone_from(&places.cluster);
        conf.given.clone_from(&environment.options);
        conf.given.extend(self.options.clone());
        Ok(Sources { entity, places, conf, is_found })
    }
}

/// The key, if one of `methods` needs it. If the cluster may not need it, a missing key
/// is not an error yet, unless its keyring was named.
fn key_for(
    methods: &[AuthMethod],
    is_named: bool,
    find: impl FnOnce() -> Result<CryptoKey, files::Error>,
) -> Result<(Option<CryptoKey>, Option<String>), files::Error> {
    if !methods.contains(&AuthMethod::Cephx) {
        return Ok((None, None));
    }
    match find() {
        Err(e) if methods.contains(&AuthMethod::None) && !is_named => {
            Ok((None, Some(format!("{e}; trying without"))))
        }
        key => Ok((Some(key?), None)),
    }
}
