//! A pool, a namespace in it, and snapshots.

use crate::listing::Listing;
use crate::{Cluster, During, Error};
use messenger::messages::op::ALL_NSPACES;
use messenger::messages::osd_op::flag;
use objecter::{Completion, OpSpec, Request};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use types::{HObject, PoolId, SnapContext, SnapId};

/// Names for each request of a listing.
const PAGE: u64 = 1000;

/// A pool of a cluster, or a namespace in it. Clones are cheap.
#[derive(Debug, Clone)]
pub struct Pool {
    cluster: Cluster,
    place: Arc<Place>,
}

/// Where objects are, and how operations on them are sent.
#[derive(Debug, Clone)]
struct Place {
    id: PoolId,
    name: String,
    namespace: String,
    timeout: Option<Duration>,
    flags: u32,
    snap: SnapId,
    snapshots: SnapContext,
}

/// An object's name, as a listing has it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    pub namespace: String,
    pub name: String,
}

/// A snapshot of a whole pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    pub id: SnapId,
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
        let place = Place {
            id,
            name: name.to_owned(),
            namespace: String::new(),
            timeout,
            flags: 0,
            snap: SnapId::HEAD,
            snapshots: SnapContext::default(),
        };
        Self { cluster, place: Arc::new(place) }
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }
    pub fn id(&self) -> PoolId {
        self.place.id
    }
    pub fn name(&self) -> &str {
        &self.place.name
    }
    /// Empty for the namespace that every pool has.
    pub fn namespace_name(&self) -> &str {
        &self.place.namespace
    }

    fn with(&self, change: impl FnOnce(&mut Place)) -> Self {
        let mut place = (*self.place).clone();
        change(&mut place);
        Self { cluster: self.cluster.clone(), place: Arc::new(place) }
    }

    /// A namespace of this pool: objects of the same name in two namespaces are two objects.
    pub fn namespace(&self, name: &str) -> Self {
        self.with(|place| place.namespace = name.to_owned())
    }

    /// The same with another time for each operation on an object; `None` waits as long as it takes.
    pub fn with_timeout(&self, timeout: Option<Duration>) -> Self {
        self.with(|place| place.timeout = timeout)
    }

    /// The same, but where a pool or the cluster is full writes fail with [`Error::Full`] and do not wait for room.
    pub fn failing_when_full(&self) -> Self {
        self.with(|place| place.flags |= flag::FULL_TRY)
    }

    pub(crate) fn spec(&self, object: &str, ops: Vec<messenger::messages::Op>) -> OpSpec {
        OpSpec {
            timeout: self.place.timeout,
            flags: self.place.flags,
            snap: self.place.snap,
            snapc: self.place.snapshots.clone(),
            ..OpSpec::new(self.place.id, &self.place.namespace, object, ops)
        }
    }

    /// The objects of this namespace, in no particular order. One that is made or removed meanwhile may be missing.
    pub fn objects(&self) -> Listing<ObjectName> {
        self.list(self.place.namespace.clone())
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

    /// Keeps what all objects of the pool are now. A pool has either such snapshots or those of
    /// [`Pool::create_snap_id`].
    ///
    /// # Errors
    /// [`Error::Command`].
    pub async fn create_snapshot(&self, name: &str) -> Result<(), Error> {
        self.command("osd pool mksnap", name).await
    }

    /// # Errors
    /// [`Error::Command`].
    pub async fn remove_snapshot(&self, name: &str) -> Result<(), Error> {
        self.command("osd pool rmsnap", name).await
    }

    /// The oldest first.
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

    /// The pool as it was at a snapshot, of either kind: for reading.
    pub fn at(&self, snap: SnapId) -> Self {
        self.with(|place| place.snap = snap)
    }

    // Snapshots of some objects, which the program looks after.

    /// An id for a snapshot of what the program chooses: objects that are written under it, by way of
    /// [`Pool::under_snapshots`], are kept first as they were.
    ///
    /// # Errors
    /// What the monitors say.
    pub async fn create_snap_id(&self) -> Result<SnapId, Error> {
        self.snap_id(Request::CreateSnapId { pool: self.id() }).await
    }

    /// What was kept for this id may go.
    ///
    /// # Errors
    /// What the monitors say.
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

    /// The same pool for writes that keep what these snapshots, all that exist of the objects, have to show.
    pub fn under_snapshots(&self, snaps: impl IntoIterator<Item = SnapId>) -> Self {
        let mut snaps: Vec<u64> = snaps.into_iter().map(|snap| snap.0).collect();
        snaps.sort_by(|a, b| b.cmp(a));
        let seq = snaps.first().copied().unwrap_or_default();
        self.with(|place| place.snapshots = SnapContext { seq, snaps })
    }
}
