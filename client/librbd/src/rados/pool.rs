//! `rados_ioctx_t`: a pool, and the settings of the requests that go to it.

use super::{Connection, Rados};
use crate::engine::Local;
use crate::error::{Errno, Result, count, status};
use crate::ffi::{Address, Out, Text};
use client::{Completion, LocalCluster, OpSpec, Request};
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use rbd::{Cluster, Pool};
use std::ffi::{c_int, c_uint};
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use types::{PoolId, SnapId};

pub struct IoCtx {
    pub connection: Arc<Connection>,
    /// The address of the `rados_t`.
    rados: usize,
    id: PoolId,
    /// Every request starts as a copy of this one.
    template: Mutex<OpSpec>,
    /// The version of the object of the last synchronous request.
    pub last_version: AtomicU64,
}

impl IoCtx {
    fn create(rados: &Rados, id: PoolId, out: Out<Box<Self>>) -> Result<()> {
        out.write(Box::new(Self {
            connection: rados.connection()?.clone(),
            rados: std::ptr::from_ref(rados).expose_provenance(),
            id,
            template: Mutex::new(OpSpec::new(id, "", "", Vec::new())),
            last_version: AtomicU64::new(0),
        }));
        Ok(())
    }

    fn template(&self) -> Result<MutexGuard<'_, OpSpec>> {
        self.connection.engine.check_process()?;
        Ok(self.template.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Changes a setting, in a function that has no result.
    fn set(&self, change: impl FnOnce(&mut OpSpec)) {
        if let Ok(mut template) = self.template() {
            change(&mut template);
        }
    }

    /// A name that is not UTF-8 cannot be refused by a function without a result, so the later requests are.
    fn set_text(&self, text: Text, field: impl FnOnce(&mut OpSpec) -> &mut String) {
        let text = text.optional().unwrap_or_else(|_| Some(INVALID_TEXT.into()));
        self.set(|template| *field(template) = text.unwrap_or_default());
    }

    pub fn spec(&self, name: String, ops: Vec<Op>) -> Result<OpSpec> {
        let template = self.template()?;
        if template.locator.nspace == INVALID_TEXT || template.locator.key == INVALID_TEXT {
            return Err(Errno::INVALID);
        }
        Ok(OpSpec { name, ops, ..template.clone() })
    }

    /// Runs `work` on the pool and namespace, for the functions of librbd.
    pub fn call<T: Send + 'static>(
        &self,
        work: impl AsyncFnOnce(&Rc<Local>, Pool<LocalCluster>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let at = self.spec(String::new(), Vec::new())?.locator;
        self.connection.engine.call(async move |local| {
            work(local, Pool::new(local.cluster.clone(), at.pool, &at.nspace)).await
        })
    }
}

/// No C string contains a zero.
const INVALID_TEXT: &str = "\0";

/// The name of a pool in the map at hand.
pub fn pool_name(cluster: &LocalCluster, id: PoolId) -> Result<String> {
    cluster.inspect(|node| node.map()?.pool_names.get(&id).cloned()).ok_or(Errno::NOT_FOUND)
}

pub async fn find_pool(cluster: &LocalCluster, name: String) -> Result<PoolId> {
    match cluster.request(Request::FindPool { name }).await? {
        Completion::Pool(id) => Ok(id),
        _ => Err(Errno(libc::EIO)),
    }
}

fn lookup(rados: &Rados, name: Text) -> Result<PoolId> {
    let name = name.required()?;
    rados.connection()?.engine.call(async move |local| find_pool(&local.cluster, name).await)
}

pub extern "C" fn rados_pool_lookup(rados: &Rados, name: Text) -> i64 {
    count(|| Ok(lookup(rados, name)?.0 as usize)) as i64
}

/// Stores the names that fit, each with a zero, and a last zero. Returns the length that all need.
pub extern "C" fn rados_pool_list(rados: &Rados, buffer: Address, len: usize) -> c_int {
    count(|| {
        let pools = rados.connection()?.engine.call(async |local| {
            local.cluster.request(Request::NewestMap).await?;
            match local.cluster.request(Request::Pools).await? {
                Completion::Pools(pools) => Ok(pools),
                _ => Err(Errno(libc::EIO)),
            }
        })?;
        let (buffer, mut needed) = (buffer.with_len(len), 0);
        buffer.fill(&vec![0; len]);
        for name in pools.values() {
            let place = needed..needed + name.len();
            needed = place.end + 1;
            if needed <= len {
                buffer.part(place).fill(name.as_bytes());
            }
        }
        Ok(needed + 1)
    }) as c_int
}

pub extern "C" fn rados_ioctx_create(rados: &Rados, name: Text, out: Out<Box<IoCtx>>) -> c_int {
    status(|| IoCtx::create(rados, lookup(rados, name)?, out))
}

pub extern "C" fn rados_ioctx_create2(rados: &Rados, id: i64, out: Out<Box<IoCtx>>) -> c_int {
    status(|| {
        rados.connection()?.engine.call(async move |local| {
            local.cluster.request(Request::NewestMap).await?;
            pool_name(&local.cluster, PoolId(id))
        })?;
        IoCtx::create(rados, PoolId(id), out)
    })
}

pub extern "C" fn rados_ioctx_destroy(_io: Option<Box<IoCtx>>) {}

pub extern "C" fn rados_ioctx_get_id(io: &IoCtx) -> i64 {
    io.id.0
}

pub extern "C" fn rados_ioctx_get_cluster(io: &IoCtx) -> *const Rados {
    std::ptr::with_exposed_provenance(io.rados)
}

pub extern "C" fn rados_ioctx_get_pool_name(io: &IoCtx, buffer: Address, len: c_uint) -> c_int {
    count(|| {
        let name = io.call(async |_, pool| pool_name(&pool.cluster, pool.id))?;
        buffer.with_len(len as usize).fill_text(&name).map(|()| name.len())
    }) as c_int
}

pub extern "C" fn rados_ioctx_get_namespace(io: &IoCtx, buffer: Address, len: c_uint) -> c_int {
    count(|| {
        let name = &io.template()?.locator.nspace;
        buffer.with_len(len as usize).fill_text(name).map(|()| name.len())
    }) as c_int
}

pub extern "C" fn rados_ioctx_set_namespace(io: &IoCtx, namespace: Text) {
    io.set_text(namespace, |template| &mut template.locator.nspace);
}

pub extern "C" fn rados_ioctx_locator_set_key(io: &IoCtx, key: Text) {
    io.set_text(key, |template| &mut template.locator.key);
}

pub extern "C" fn rados_ioctx_snap_set_read(io: &IoCtx, snapshot: u64) {
    io.set(|template| template.snap = if snapshot == 0 { SnapId::HEAD } else { SnapId(snapshot) });
}

pub extern "C" fn rados_set_pool_full_try(io: &IoCtx) {
    io.set(|template| template.flags |= flag::FULL_TRY);
}

pub extern "C" fn rados_unset_pool_full_try(io: &IoCtx) {
    io.set(|template| template.flags &= !flag::FULL_TRY);
}

pub use rados_set_pool_full_try as rados_set_osdmap_full_try;
pub use rados_unset_pool_full_try as rados_unset_osdmap_full_try;

pub extern "C" fn rados_get_last_version(io: &IoCtx) -> u64 {
    io.last_version.load(Ordering::Relaxed)
}
