//! A program's client of the world's pool, with the requests that several programs make.

use super::Checked;
use super::host::Host;
use crate::cluster::POOL;
use bytes::Bytes;
use messenger::messages::Op;
use objecter::embedded::EmbeddedClient;
use objecter::{Completion, Failure, OpReply, OpSpec, Request, Watcher, WatcherId, Watchers};
use rbd::{Cluster, Pool};
use serde_json::Value;
use std::time::Duration;
use types::{Decode, PoolId, SnapId};

/// A connected client. Dropping it closes its connections, as the end of a process does.
pub struct Client<'a> {
    pub host: &'a Host,
    pub pool: Pool<EmbeddedClient>,
    number: u64,
}

impl<'a> Client<'a> {
    pub async fn connect(host: &'a Host, namespace: &str) -> Checked<Self> {
        let (number, cluster) = host.add_client();
        let pool = find_pool(&cluster, POOL).await?;
        Ok(Self { host, pool: Pool::new(cluster, pool, namespace), number })
    }

    /// Delays all that the client sends, as an outage does that TCP outlasts. This replaces an earlier stall.
    pub fn stall(&self, time: Duration) {
        self.host.stall_client(self.number, self.host.now() + time);
    }

    /// Sleeps for a random time of up to `most`.
    pub async fn rest(&self, most: Duration) {
        let micros = self.host.within(0..most.as_micros() as u64 + 1);
        self.pool.cluster.sleep(Duration::from_micros(micros)).await;
    }

    pub async fn request(&self, request: Request) -> Result<Completion, Failure> {
        self.pool.cluster.request(request).await
    }

    /// Sends the request at once, even if its reply is awaited later.
    pub fn submit(&self, spec: OpSpec) -> impl Future<Output = Result<OpReply, Failure>> {
        self.pool.cluster.op(spec)
    }

    pub async fn op(&self, object: &str, op: Op) -> Result<OpReply, Failure> {
        self.submit(self.pool.spec(object, vec![op])).await
    }

    pub async fn read(&self, object: &str) -> Result<Bytes, Failure> {
        Ok(self.op(object, Op::read(0, 0)).await?.output(0).to_bytes())
    }

    /// Runs a command of the monitors, and waits for the map that has its changes.
    pub async fn command(&self, command: Value) -> Checked {
        let request = Request::Command { cmd: command.to_string(), input: Default::default() };
        let reply = self.request(request).await?;
        ensure!(matches!(reply, Completion::Command { result: 0, .. }), "{command} gets {reply:?}");
        self.request(Request::NewestMap).await?;
        Ok(())
    }

    pub async fn create_snapshot(&self) -> Result<u64, Failure> {
        match self.request(Request::CreateSnapId { pool: self.pool.id }).await? {
            Completion::SnapId(SnapId(id)) => Ok(id),
            _ => Err(Failure::BadReply),
        }
    }

    pub async fn watch(&self, object: &str, timeout: Duration) -> Result<WatcherId, Failure> {
        let request = Request::Watch {
            pool: self.pool.id,
            nspace: self.pool.namespace.clone(),
            object: object.into(),
            timeout: Some(timeout),
        };
        // The global ID is read afterwards, because it changes when tickets expire.
        match (self.request(request).await?, self.request(Request::Connect).await?) {
            (Completion::Watching(watch), Completion::Connected { global_id, .. }) => {
                Ok(WatcherId { client: global_id, cookie: watch.0 })
            }
            _ => Err(Failure::BadReply),
        }
    }

    pub async fn watchers(&self, object: &str) -> Checked<Vec<Watcher>> {
        let reply = self.op(object, Op::list_watchers()).await?;
        Ok(Watchers::from_slice(&reply.output(0).to_bytes())?.0)
    }
}

impl Drop for Client<'_> {
    fn drop(&mut self) {
        self.host.drop_client(self.number);
    }
}

pub async fn find_pool(cluster: &EmbeddedClient, name: &str) -> Result<PoolId, Failure> {
    match cluster.request(Request::FindPool { name: name.into() }).await? {
        Completion::Pool(pool) => Ok(pool),
        _ => Err(Failure::BadReply),
    }
}
