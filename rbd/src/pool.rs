//! A pool and a namespace in it: where the objects of an image are.

use crate::Cluster;
use crate::calls::Call;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{Failure, OpReply, OpSpec};
pub use types::errno::ENOENT;
use types::{Decode, PoolId, SnapContext};

#[derive(Debug, Clone)]
pub struct Pool<C> {
    pub cluster: C,
    pub id: PoolId,
    /// Empty for the namespace that every pool has.
    pub namespace: String,
}

impl<C: Cluster> Pool<C> {
    pub fn new(cluster: C, id: PoolId, namespace: &str) -> Self {
        Self { cluster, id, namespace: namespace.to_owned() }
    }

    pub fn spec(&self, object: &str, ops: Vec<Op>) -> OpSpec {
        OpSpec::new(self.id, &self.namespace, object, ops)
    }

    /// Operations that change nothing, all or none.
    pub async fn read(&self, object: &str, ops: Vec<Op>) -> Result<OpReply, Failure> {
        let mut spec = self.spec(object, ops);
        spec.flags |= flag::READ;
        self.cluster.op(spec).await
    }

    /// One question to a class.
    pub async fn ask<T: Decode>(&self, object: &str, call: Call<T>) -> Result<T, Failure> {
        let reply = self.read(object, vec![call.op.clone()]).await?;
        call.answer(&reply, 0)
    }

    /// Operations of which some change the object, all or none. For objects without snapshots; others are
    /// written with [`Pool::write_under`].
    pub async fn write(&self, object: &str, ops: Vec<Op>) -> Result<(), Failure> {
        self.write_under(object, SnapContext::default(), ops).await
    }

    pub async fn write_under(
        &self,
        object: &str,
        snapshots: SnapContext,
        ops: Vec<Op>,
    ) -> Result<(), Failure> {
        let mut spec = self.spec(object, ops);
        // The codes of class calls do not tell that they write, and a full cluster holds writes back.
        spec.flags |= flag::WRITE;
        spec.snapc = snapshots;
        self.cluster.op(spec).await.map(drop)
    }

    /// As [`Pool::write`], for records of images. They take next to no room, and are needed to give some back: a full
    /// cluster takes them.
    pub async fn write_when_full(&self, object: &str, ops: Vec<Op>) -> Result<(), Failure> {
        let mut spec = self.spec(object, ops);
        spec.flags |= flag::WRITE | flag::FULL_TRY;
        self.cluster.op(spec).await.map(drop)
    }

    /// Removes an object, also from a full cluster. It does not matter if there is none.
    pub async fn remove(&self, object: &str) -> Result<(), Failure> {
        self.free_under(object, SnapContext::default(), Op::delete()).await
    }

    /// Deletes or truncates an object if it exists. A full cluster accepts this, as it is the way to free space.
    pub(crate) async fn free_under(
        &self,
        object: &str,
        snapshots: SnapContext,
        op: Op,
    ) -> Result<(), Failure> {
        let mut spec = self.spec(object, vec![op]);
        spec.flags |= flag::WRITE | flag::FULL_TRY;
        spec.snapc = snapshots;
        found(self.cluster.op(spec).await).map(drop)
    }
}

/// `None` for what is not there.
pub fn found<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(Failure::Errno(ENOENT)) => Ok(None),
        other => other.map(Some),
    }
}
