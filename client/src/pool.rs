//! [`Pool`], the handle of a pool or a namespace in it, with its listings and snapshots.

use crate::listing::Listing;
use crate::{Cluster, During, Error};
use messenger::messages::op::ALL_NSPACES;
use messenger::messages::osd_op::flag;
use objecter::{Completion, OpSpec, Request};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use types::{HObject, PoolId, SnapContext, SnapId};

/// The number of names in one request of a listing.
const PAGE: u64 = 1000;

/// A pool of a cluster, or a namespace in it. Clones are cheap.
#[derive(Debug, Clone)]
pub struct Pool {
    cluster: Cluster,
    scope: Arc<Scope>,
}

/// Where objects are, and how operations on them are sent.
#[derive(Debug, Clone)]
struct Scope {
    id: PoolId,
    name: String,
    namespace: String,
    timeout: Option<Duration>,
    flags: u32,
    snap: SnapId,
    snapshots: SnapContext,
}

/// An entry of a pool's listing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    /// Empty for the default namespace.
    pub namespace: String,
    /// The argument of [`Pool::object`], in that namespace.
    pub name: String,
}

/// A snapshot of a whole pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The argument of [`Pool::at`] and [`Object::roll_back`](crate::Object::roll_back).
    pub id: SnapId,
    /// The name that [`Pool::create_snapshot`] was given.
    pub name: String,
}

impl Cluster {
    /// The pool of this name.
    ///
    /// # Errors
    /// [`Error::NoPool`] if the newest map has none.
    pub async fn pool(&self, name: &str) -> Result<Pool, Error> {
        let during = || During::new("find", name);
        match self.request(Request::FindPool { name: name.to_owned() }).await {
            Ok(Completion::Pool(id)) => Ok(Pool::new(self.clone(), id, name, self.timeout())),
            Ok(_) => Err(Error::BadReply(during())),
            Err(failure) => Err(Error::of(failure, during())),
        }
    }
}

impl Pool {
    fn new(cluster: Cluster, id: PoolId, name: &str, timeout: Option<Duration>) -> Self {
        let scope = Scope {
            id,
            name: name.to_owned(),
            namespace: String::new(),
            timeout,
            flags: 0,
            snap: SnapId::HEAD,
            snapshots: SnapContext::default(),
        };
        Self { cluster, scope: Arc::new(scope) }
    }

    /// The connection that this handle uses.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// The pool's number, which stays the same when it is renamed.
    pub fn id(&self) -> PoolId {
        self.scope.id
    }

    /// The name by which this handle was looked up.
    pub fn name(&self) -> &str {
        &self.scope.name
    }
    /// Empty for the default namespace.
    pub fn namespace_name(&self) -> &str {
        &self.scope.namespace
    }

    fn with(&self, change: impl FnOnce(&mut Scope)) -> Self {
        let mut scope = (*self.scope).clone();
        change(&mut scope);
        Self { cluster: self.cluster.clone(), scope: Arc::new(scope) }
    }

    /// A namespace of this pool: objects of the same name in two namespaces are two objects.
    pub fn namespace(&self, name: &str) -> Self {
        self.with(|scope| scope.namespace = name.to_owned())
    }

    /// This pool with another time limit for operations on objects; `None` is no limit.
    pub fn with_timeout(&self, timeout: Option<Duration>) -> Self {
        self.with(|scope| scope.timeout = timeout)
    }

    /// This pool, with writes that fail with [`Error::Full`] instead of waiting for free space.
    pub fn failing_when_full(&self) -> Self {
        self.with(|scope| scope.flags |= flag::FULL_TRY)
    }

    pub(crate) fn spec(&self, object: &str, ops: Vec<messenger::messages::Op>) -> OpSpec {
        OpSpec {
            timeout: self.scope.timeout,
            flags: self.scope.flags,
            snap: self.scope.snap,
            snapc: self.scope.snapshots.clone(),
            ..OpSpec::new(self.scope.id, &self.scope.namespace, object, ops)
        }
    }

    /// The objects of this namespace, in no particular order. One that is made or removed meanwhile may be missing.
    pub fn objects(&self) -> Listing<ObjectName> {
        self.list(self.scope.namespace.clone())
    }

    /// The objects of all namespaces.
    pub fn objects_of_all_namespaces(&self) -> Listing<ObjectName> {
        self.list(ALL_NSPACES.to_owned())
    }

    fn list(&self, nspace: String) -> Listing<ObjectName> {
        let pool = self.clone();
        Listing::new(HObject::min(), move |cursor| {
            let (pool, nspace) = (pool.clone(), nspace.clone());
            async move {
                let request = Request::List { pool: pool.id(), nspace, cursor, count: PAGE };
                let page = match pool.cluster.request(request).await {
                    Ok(Completion::List(page)) => page,
                    Ok(_) => return Err(Error::BadReply(pool.during("list"))),
                    Err(failure) => return Err(Error::of(failure, pool.during("list"))),
                };
                let name = |entry: messenger::messages::op::ListEntry| ObjectName {
                    namespace: entry.nspace,
                    name: entry.name,
                };
                Ok((page.entries.into_iter().map(name).collect(), page.next))
            }
        })
    }

    fn during(&self, operation: &'static str) -> During {
        During::new(operation, self.name())
    }

    // Snapshots of the whole pool.

    async fn command(&self, prefix: &str, snapshot: &str) -> Result<(), Error> {
        let command = json!({ "prefix": prefix, "pool": self.name(), "snap": snapshot });
        self.cluster.command(&command.to_string()).await?;
        // Operations that begin after this know of it.
        let newest = self.cluster.request(Request::NewestMap).await;
        newest.map(drop).map_err(|e| Error::of(e, During::new("snapshot", snapshot)))
    }

    /// Takes a snapshot of the whole pool. A pool has either such snapshots or those of
    /// [`Pool::create_snap_id`].
    ///
    /// # Errors
    /// [`Error::Command`].
    pub async fn create_snapshot(&self, name: &str) -> Result<(), Error> {
        self.command("osd pool mksnap", name).await
    }

    /// Removes a snapshot of the whole pool. OSDs free its data in the background.
    ///
    /// # Errors
    /// [`Error::Command`].
    pub async fn remove_snapshot(&self, name: &str) -> Result<(), Error> {
        self.command("osd pool rmsnap", name).await
    }

    /// The snapshots of the whole pool in the client's map, oldest first.
    ///
    /// # Errors
    /// [`Error::Stopped`].
    pub async fn snapshots(&self) -> Result<Vec<Snapshot>, Error> {
        let id = self.id();
        let snapshots = self.cluster.look(move |map| {
            let pool = map.and_then(|map| map.pool(id));
            let snaps = pool.into_iter().flat_map(|pool| pool.snaps.values());
            snaps.map(|snap| Snapshot { id: SnapId(snap.id), name: snap.name.clone() }).collect()
        });
        snapshots.await.map_err(|e| Error::of(e, self.during("list snapshots of")))
    }

    /// This pool, with reads that return the data of a pool snapshot or a self-managed one.
    pub fn at(&self, snap: SnapId) -> Self {
        self.with(|scope| scope.snap = snap)
    }

    // Self-managed snapshots.

    /// Allocates the ID of a self-managed snapshot. A write through [`Pool::under_snapshots`] then preserves the old
    /// state of its object.
    ///
    /// # Errors
    /// The monitors' error.
    pub async fn create_snap_id(&self) -> Result<SnapId, Error> {
        self.snap_id(Request::CreateSnapId { pool: self.id() }).await
    }

    /// Removes a self-managed snapshot, and frees its data.
    ///
    /// # Errors
    /// The monitors' error.
    pub async fn remove_snap_id(&self, snap: SnapId) -> Result<(), Error> {
        self.snap_id(Request::RemoveSnapId { pool: self.id(), snap }).await.map(drop)
    }

    async fn snap_id(&self, request: Request) -> Result<SnapId, Error> {
        match self.cluster.request(request).await {
            Ok(Completion::SnapId(snap)) => Ok(snap),
            Ok(_) => Err(Error::BadReply(self.during("snapshot"))),
            Err(failure) => Err(Error::of(failure, self.during("snapshot"))),
        }
    }

    /// This pool, with writes that preserve these snapshots. They must be all the snapshots of the objects.
    pub fn under_snapshots(&self, snaps: impl IntoIterator<Item = SnapId>) -> Self {
        let mut snaps: Vec<u64> = snaps.into_iter().map(|snap| snap.0).collect();
        snaps.sort_by(|a, b| b.cmp(a));
        let seq = snaps.first().copied().unwrap_or_default();
        self.with(|scope| scope.snapshots = SnapContext { seq, snaps })
    }
}
