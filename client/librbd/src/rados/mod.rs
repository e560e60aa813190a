//! `rados_t`: configuration, and the connection to a cluster.

pub mod object;
pub mod pool;
pub mod usage;

use crate::engine::Engine;
use crate::error::{Errno, Result, status};
use crate::ffi::{Address, Out, Text};
use client::{Builder, Completion, Request, Settled, SetupError};
use rbd::Cluster;
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use types::options::{self, Kind, normal_name};

/// librados's default of `client_mount_timeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(300);

pub struct Rados {
    builder: Mutex<Builder>,
    connection: OnceLock<Arc<Connection>>,
}

pub struct Connection {
    pub engine: Arc<Engine>,
    global_id: u64,
}

type Options = BTreeMap<String, String>;

fn invalid(name: &str, text: &str) -> Errno {
    Errno::INVALID.because(format!("the option {name} has the invalid value '{text}'"))
}

fn local_options(builder: &Builder) -> Result<Options> {
    builder.local_options().map_err(|e| Errno::INVALID.because(e))
}

/// Reads an option that is a time, of which 0 means none.
fn time(options: &Options, name: &str) -> Result<Option<Duration>> {
    let Some(text) = options.get(name) else { return Ok(None) };
    let seconds = Kind::Secs.normal(text).unwrap_or_else(|_| text.clone());
    let seconds: f64 = seconds.trim().parse().map_err(|_| invalid(name, text))?;
    Ok((seconds > 0.0).then(|| Duration::from_secs_f64(seconds.min(u32::MAX.into()))))
}

/// Gives a connected client the options of the configuration files, the environment and `rados_conf_set`.
fn apply(engine: &Engine, options: Options) -> Result<()> {
    engine.call(async |local| {
        local.cluster.set_local_options(options);
        let timeout = time(&local.cluster.options().await?, "rados_osd_op_timeout")?;
        local.cluster.set_op_timeout(timeout);
        Ok(())
    })
}

impl Rados {
    fn create(cluster: Option<String>, name: Option<String>, out: Out<Box<Self>>) {
        let mut builder = Builder::default().without_conf();
        if let Some(cluster) = cluster.filter(|cluster| !cluster.is_empty()) {
            builder = builder.cluster_name(cluster);
        }
        if let Some(name) = name {
            builder = builder.name(name);
        }
        out.write(Box::new(Self { builder: Mutex::new(builder), connection: OnceLock::new() }));
    }

    fn builder(&self) -> Result<MutexGuard<'_, Builder>> {
        // A handle that is not connected has no thread, and a forked child may go on with it.
        if let Some(connection) = self.connection.get() {
            connection.engine.check_process()?;
        }
        Ok(self.builder.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn configure(&self, change: impl FnOnce(&mut Builder) -> Result<()>) -> Result<()> {
        let mut builder = self.builder()?;
        change(&mut builder)?;
        let Some(connection) = self.connection.get() else { return Ok(()) };
        apply(&connection.engine, local_options(&builder)?)
    }

    pub fn connection(&self) -> Result<&Arc<Connection>> {
        self.connection.get().ok_or(Errno(libc::ENOTCONN))
    }

    fn connect(&self) -> Result<()> {
        if self.connection.get().is_some() {
            return Err(Errno(libc::EISCONN));
        }
        let builder = self.builder()?.clone();
        let options = local_options(&builder)?;
        let timeout = time(&options, "client_mount_timeout")?.unwrap_or(CONNECT_TIMEOUT);
        let settled = builder.connect_timeout(timeout).settle();
        let Settled { config, .. } = settled.map_err(|e| Errno::NOT_FOUND.because(e))?;
        let busy_poll: u16 = match options.get_key_value("kermes_busy_poll_us") {
            Some((name, text)) => text.trim().parse().map_err(|_| invalid(name, text))?,
            None => 0,
        };
        let rdma = client::rdma_config(&options, &config).map_err(|e| Errno::INVALID.because(e))?;
        let engine = Engine::start(config, rdma, Duration::from_micros(busy_poll.into()))?;
        let connected =
            engine.call(async |local| match local.cluster.request(Request::Connect).await? {
                Completion::Connected { global_id, .. } => Ok(global_id),
                _ => Err(Errno(libc::EIO)),
            });
        let connection = connected.and_then(|global_id| {
            apply(&engine, options)?;
            let connection = Connection { engine: engine.clone(), global_id };
            self.connection.set(Arc::new(connection)).map_err(|_| Errno(libc::EISCONN))
        });
        connection.inspect_err(|_| engine.shut_down())
    }
}

/// Stores a version's parts where the caller wants them.
pub fn store_version(places: [Option<Out<c_int>>; 3], version: [c_int; 3]) {
    for (place, part) in places.into_iter().zip(version) {
        place.map(|place| place.write(part));
    }
}

/// The version of the interface that is implemented.
pub extern "C" fn rados_version(
    a: Option<Out<c_int>>,
    b: Option<Out<c_int>>,
    c: Option<Out<c_int>>,
) {
    store_version([a, b, c], [3, 0, 0]);
}

pub extern "C" fn rados_create(out: Out<Box<Rados>>, id: Text) -> c_int {
    status(|| id.optional().map(|id| Rados::create(None, id.map(|id| format!("client.{id}")), out)))
}

pub extern "C" fn rados_create2(
    out: Out<Box<Rados>>,
    cluster: Text,
    name: Text,
    _flags: u64,
) -> c_int {
    status(|| {
        Rados::create(cluster.optional()?, name.optional()?, out);
        Ok(())
    })
}

/// Without a path, the usual places are searched.
pub extern "C" fn rados_conf_read_file(rados: &Rados, path: Text) -> c_int {
    status(|| {
        let path = path.optional()?;
        rados.configure(|builder| match builder.load_conf(path.as_deref().map(Path::new)) {
            Err(SetupError::NoConfiguration { .. }) => Err(Errno::NOT_FOUND),
            loaded => loaded.map_err(|e| Errno::INVALID.because(e)),
        })
    })
}

/// `CEPH_ARGS` is always read, and no other variable can be.
pub extern "C" fn rados_conf_parse_env(_rados: &Rados, variable: Text) -> c_int {
    status(|| match variable.optional()?.as_deref() {
        None | Some("CEPH_ARGS") => Ok(()),
        Some(other) => Err(Errno::UNSUPPORTED.because(format!("options in ${other} are not read"))),
    })
}

pub extern "C" fn rados_conf_set(rados: &Rados, name: Text, value: Text) -> c_int {
    status(|| {
        let (name, value) = (name.required()?, value.required()?);
        rados.configure(|builder| {
            *builder = std::mem::take(builder).option(&name, value);
            Ok(())
        })
    })
}

pub extern "C" fn rados_conf_get(rados: &Rados, name: Text, buffer: Address, len: usize) -> c_int {
    status(|| {
        let (name, builder) = (normal_name(&name.required()?), rados.builder()?.clone());
        let mut set = match rados.connection.get() {
            Some(to) => to.engine.call(async |local| Ok(local.cluster.options().await?))?,
            None => local_options(&builder)?,
        };
        let known = options::find(&name);
        if let Some(known) = known.filter(|_| !set.contains_key(&name)) {
            // This expands the metavariables in the default.
            set = local_options(&builder.option(&name, known.default))?;
        }
        let value = set.remove(&name).ok_or(Errno::NOT_FOUND)?;
        let value = known.and_then(|known| known.normal(&value).ok()).unwrap_or(value);
        buffer.with_len(len).fill_text(&value).map_err(|_| Errno(libc::ENAMETOOLONG))
    })
}

pub extern "C" fn rados_connect(rados: &Rados) -> c_int {
    status(|| rados.connect())
}

pub extern "C" fn rados_shutdown(rados: Option<Box<Rados>>) {
    if let Some(connection) = rados.and_then(|rados| rados.connection.into_inner()) {
        connection.engine.shut_down();
    }
}

pub extern "C" fn rados_get_instance_id(rados: &Rados) -> u64 {
    rados.connection().map_or(0, |connection| connection.global_id)
}

pub extern "C" fn rados_wait_for_latest_osdmap(rados: &Rados) -> c_int {
    status(|| {
        let engine = &rados.connection()?.engine;
        engine.call(async |local| Ok(local.cluster.request(Request::NewestMap).await.map(drop)?))
    })
}
