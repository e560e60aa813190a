//! A pool and a namespace in it, which hold the objects of an image, and the requests that go to those objects.

use crate::Cluster;
use crate::calls::{Call, directory, header};
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{Failure, OpReply, OpSpec};
use types::errno::ENOENT;
use types::{Decode, PoolId, SnapContext};

/// The number of entries in one request of a listing.
pub const PAGE: u64 = 1024;

/// A namespace of a pool, and the client through which its objects are reached.
#[derive(Debug, Clone)]
pub struct Pool<C> {
    /// The client that sends the requests.
    pub cluster: C,
    /// The pool's number in the OSDMap.
    pub id: PoolId,
    /// Empty for the default namespace.
    pub namespace: String,
}

impl<C: Cluster> Pool<C> {
    /// A handle that sends no request, so it does not check that the pool or the namespace exists.
    pub fn new(cluster: C, id: PoolId, namespace: &str) -> Self {
        Self { cluster, id, namespace: namespace.to_owned() }
    }

    /// The same pool and namespace, reached through another client.
    pub(crate) fn with_cluster<D>(&self, cluster: D) -> Pool<D> {
        Pool { cluster, id: self.id, namespace: self.namespace.clone() }
    }

    pub(crate) fn default_namespace(&self) -> Self {
        Self::new(self.cluster.clone(), self.id, "")
    }

    /// The request for `ops` on an object of this namespace, with no flags.
    pub fn spec(&self, object: &str, ops: Vec<Op>) -> OpSpec {
        OpSpec::new(self.id, &self.namespace, object, ops)
    }

    /// Runs operations that only read, atomically.
    pub async fn read(&self, object: &str, ops: Vec<Op>) -> Result<OpReply, Failure> {
        self.cluster.op(OpSpec { flags: flag::READ, ..self.spec(object, ops) }).await
    }

    /// Calls a class method that only reads.
    pub async fn ask<T: Decode>(&self, object: &str, call: Call<T>) -> Result<T, Failure> {
        let reply = self.read(object, vec![call.op.clone()]).await?;
        call.answer(&reply, 0)
    }

    /// Runs operations that change an object, atomically. An object with snapshots needs [`Pool::write_under`].
    pub async fn write(&self, object: &str, ops: Vec<Op>) -> Result<(), Failure> {
        self.write_under(object, SnapContext::default(), ops).await
    }

    /// As [`Pool::write`], and the object's old data is preserved for `snapshots`.
    pub async fn write_under(
        &self,
        object: &str,
        snapshots: SnapContext,
        ops: Vec<Op>,
    ) -> Result<(), Failure> {
        // The code of a class call does not show that it writes, and a full cluster holds writes back.
        let spec = OpSpec { flags: flag::WRITE, snapc: snapshots, ..self.spec(object, ops) };
        self.cluster.op(spec).await.map(drop)
    }

    /// As [`Pool::write`], but a full cluster accepts it. It is for small records that are needed to free space.
    pub async fn write_when_full(&self, object: &str, ops: Vec<Op>) -> Result<(), Failure> {
        self.cluster.op(self.spec_when_full(object, ops)).await.map(drop)
    }

    /// Removes an object, also from a full cluster. A missing object is not an error.
    pub async fn remove(&self, object: &str) -> Result<(), Failure> {
        found(self.write_when_full(object, vec![Op::delete()]).await).map(drop)
    }

    /// Fails if the client's key may not read, or write, the objects that begin with `prefix`. It
    /// asks for one that does not exist, because an OSD checks the capabilities first.
    pub async fn check_access(&self, prefix: &str, is_written: bool) -> Result<(), Failure> {
        let object = format!("{prefix}.probe");
        let result = match is_written {
            true => self.write_when_full(&object, vec![Op::stat(), Op::delete()]).await,
            false => self.read(&object, vec![Op::stat()]).await.map(drop),
        };
        found(result).map(drop)
    }

    /// Fails if writes would wait, because the pool is full or a quota is reached.
    pub(crate) async fn check_room(&self, prefix: &str) -> Result<(), Failure> {
        let object = format!("{prefix}.probe");
        self.write_when_full(&object, vec![Op::append(vec![0].into())]).await?;
        self.remove(&object).await
    }

    pub(crate) fn spec_when_full(&self, object: &str, ops: Vec<Op>) -> OpSpec {
        OpSpec { flags: flag::WRITE | flag::FULL_TRY, ..self.spec(object, ops) }
    }
}

/// Turns ENOENT into `None`.
pub fn found<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(Failure::Errno(ENOENT)) => Ok(None),
        other => other.map(Some),
    }
}

/// Reads all pages of a listing, which is empty if `object` does not exist. A page starts after the last `key`.
pub async fn list_all<C: Cluster, T: Decode>(
    pool: &Pool<C>,
    object: &str,
    page: impl Fn(&str, u64) -> Call<Vec<T>>,
    key: impl Fn(&T) -> &str,
) -> Result<Vec<T>, Failure> {
    let mut all = Vec::new();
    loop {
        let call = page(all.last().map_or("", &key), PAGE);
        let more = found(pool.ask(object, call).await)?.unwrap_or_default();
        let is_last = (more.len() as u64) < PAGE;
        all.extend(more);
        if is_last {
            return Ok(all);
        }
    }
}

/// The pool's metadata. Keys that begin with `conf_` are the settings of `rbd config pool set`.
pub async fn metadata<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, String)>, Failure> {
    list_all(&pool.default_namespace(), directory::INFO, header::list_metadata, |(key, _)| key)
        .await
}
