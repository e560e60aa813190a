//! `rados_t`: configuration, and the connection to a cluster.

pub mod object;
pub mod pool;
pub mod usage;

pub use object::{WriteOp, refuse_async};
pub use pool::{IoCtx, find_pool, pool_name};

use crate::engine::Engine;
use crate::error::{Errno, Result, status};
use crate::ffi::{Address, Out, Text};
use client::files::{Environment, Places};
use client::{Builder, Completion, Request, Settled};
use rbd::Cluster;
use std::collections::BTreeMap;
use std::ffi::c_int;
use std::path::Path;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use types::options::normal_name;

/// librados's default of `client_mount_timeout`.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(300);

pub struct Rados {
    builder: Mutex<Builder>,
    connection: OnceLock<Arc<Connection>>,
}

pub struct Connection {
    pub engine: Arc<Engine>,
    pub options: Options,
    global_id: u64,
}

/// Options by name, from the monitors, the configuration file, the environment and `rados_conf_set`.
#[derive(Clone)]
pub struct Options(pub BTreeMap<String, String>);

impl Options {
    pub fn get<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let parse = |text: &String| {
            let reason = || format!("the option {name} has the invalid value '{text}'");
            text.trim().parse().map_err(|_| Errno::INVALID.because(reason()))
        };
        self.0.get(name).map(parse).transpose()
    }

    pub fn flag(&self, name: &str) -> Result<Option<bool>> {
        match self.0.get(name).map(|text| text.trim().to_ascii_lowercase()).as_deref() {
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            _ => Ok(self.get::<i64>(name)?.map(|number| number != 0)),
        }
    }

    /// A number of seconds, of which 0 means none.
    fn time(&self, name: &str) -> Result<Option<Duration>> {
        let seconds = self.get::<f64>(name)?.filter(|seconds| *seconds > 0.0);
        Ok(seconds.map(|seconds| Duration::from_secs_f64(seconds.min(u32::MAX.into()))))
    }
}

impl Rados {
    fn create(cluster: Option<String>, name: Option<String>, out: Out<Box<Self>>) {
        let mut builder = Builder::default();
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

    fn configure(&self, change: impl FnOnce(Builder) -> Builder) -> Result<()> {
        let mut builder = self.builder()?;
        *builder = change(std::mem::take(&mut builder));
        Ok(())
    }

    fn local_options(&self) -> Result<Options> {
        self.builder()?.local_options().map(Options).map_err(|e| Errno::INVALID.because(e))
    }

    pub fn connection(&self) -> Result<&Arc<Connection>> {
        self.connection.get().ok_or(Errno(libc::ENOTCONN))
    }

    fn connect(&self) -> Result<()> {
        if self.connection.get().is_some() {
            return Err(Errno(libc::EISCONN));
        }
        let local = self.local_options()?;
        let timeout = local.time("client_mount_timeout")?.unwrap_or(CONNECT_TIMEOUT);
        let settled = self.builder()?.clone().connect_timeout(timeout).settle();
        let Settled { config, .. } = settled.map_err(|e| Errno::NOT_FOUND.because(e))?;
        let busy_poll: u16 = local.get("kermes_busy_poll_us")?.unwrap_or(0);
        let busy_poll = Duration::from_micros(busy_poll.into());
        let rdma = client::rdma_config(&local.0, &config).map_err(|e| Errno::INVALID.because(e))?;
        let engine = Engine::start(config, rdma, local.time("rados_osd_op_timeout")?, busy_poll)?;
        let connected = engine.call(async |local| {
            let Completion::Connected { global_id, .. } =
                local.cluster.request(Request::Connect).await?
            else {
                return Err(Errno(libc::EIO));
            };
            Ok((global_id, local.cluster.inspect(|node| node.central_options().clone())))
        });
        let connection = connected.and_then(|(global_id, mut options)| {
            options.extend(local.0);
            let connection =
                Connection { engine: engine.clone(), options: Options(options), global_id };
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

/// Without a path, the usual places are searched when the client connects.
pub extern "C" fn rados_conf_read_file(rados: &Rados, path: Text) -> c_int {
    status(|| {
        let Some(path) = path.optional()? else { return rados.local_options().map(drop) };
        std::fs::File::open(&path)?;
        let none = Environment::default();
        let places = Places::new(Some(Path::new(&path)), None, &none);
        places.read(&none).map_err(|e| Errno::INVALID.because(e))?;
        rados.configure(|builder| builder.conf(path))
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
        rados.configure(|builder| builder.option(&name, value))
    })
}

/// Knows only the options that are set.
pub extern "C" fn rados_conf_get(rados: &Rados, name: Text, buffer: Address, len: usize) -> c_int {
    status(|| {
        let (name, local) = (normal_name(&name.required()?), rados.local_options()?);
        let value = local.0.get(&name).or_else(|| rados.connection.get()?.options.0.get(&name));
        let stored = buffer.with_len(len).fill_text(value.ok_or(Errno::NOT_FOUND)?);
        stored.map_err(|_| Errno(libc::ENAMETOOLONG))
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
