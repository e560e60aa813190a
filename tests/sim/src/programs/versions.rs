//! User versions: they rise with every write and removal of an object, each names one content, and `assert_version`
//! passes only the current one. The reply to a resent write has the version and the output of its only execution.
//!
//! Two clients replace an xattr of one object with unique tags, and each write returns the tag that it has replaced. In
//! the order of their versions, the writes have to form one chain.

use super::client::Client;
use super::host::Host;
use super::{Checked, Launcher};
use bytes::Bytes;
use messenger::messages::Op;
use messenger::messages::op::op_flag;
use messenger::messages::osd_op::flag;
use objecter::{Failure, OpSpec};
use rbd::found;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use types::errno::{ENOENT, EOVERFLOW, ERANGE};

const OBJECT: &str = "versioned";
const XATTR: &[u8] = b"tag";
const REST: Duration = Duration::from_millis(600);

/// An acknowledged write. An empty tag stands for no object.
#[derive(Debug, Default)]
struct Write {
    replaced: Bytes,
    tag: Bytes,
    asserted: Option<u64>,
}

#[derive(Default)]
struct Model {
    /// By version.
    writes: BTreeMap<u64, Write>,
    /// The versions and tags of reads that are not checked yet.
    reads: Vec<(u64, Bytes)>,
    /// The highest version in any reply.
    newest: u64,
    /// The highest version whose assertion has failed.
    outdated: Option<u64>,
    writes_begun: u64,
    writes_ended: u64,
}

pub fn start(launcher: &mut Launcher<'_>) {
    let model = Rc::new(RefCell::new(Model::default()));
    for name in ["versions.0", "versions.1"] {
        let model = model.clone();
        launcher.spawn(name, async move |host| run(host, &model).await);
    }
}

async fn run(host: &Host, model: &RefCell<Model>) -> Checked {
    let client = Client::connect(host, "versions").await?;
    host.waits_for("a version");
    let mut seen = None;
    while host.has_time() {
        seen = match host.once_in(3) {
            true => read(&client, model).await?,
            false => write(&client, model, seen.filter(|_| host.once_in(2))).await?,
        };
        model.borrow_mut().check()?;
        client.rest(REST).await;
    }
    Ok(())
}

/// Returns the version of the object, if it exists.
async fn read(client: &Client<'_>, model: &RefCell<Model>) -> Checked<Option<u64>> {
    let floor = model.borrow().newest;
    let flags = if client.host.once_in(2) { flag::BALANCE_READS } else { 0 };
    let spec = OpSpec { flags, ..client.pool.spec(OBJECT, vec![Op::get_xattr(XATTR)]) };
    let Some(reply) = found(client.submit(spec).await)? else { return Ok(None) };
    let (version, mut model) = (reply.user_version, model.borrow_mut());
    ensure!(version >= floor, "a read gets version {version} after {floor}");
    model.newest = model.newest.max(version);
    model.reads.push((version, reply.output(0).to_bytes()));
    Ok(Some(version))
}

/// Writes or removes the object. Returns its version if it was written.
async fn write(
    client: &Client<'_>,
    model: &RefCell<Model>,
    asserted: Option<u64>,
) -> Checked<Option<u64>> {
    model.borrow_mut().writes_begun += 1;
    let Model { newest: floor, writes_begun: number, .. } = *model.borrow();
    let removes = client.host.once_in(8);
    let tag = if removes { Bytes::new() } else { number.to_string().into() };
    let mut ops = vec![Op { flags: op_flag::FAILOK, ..Op::get_xattr(XATTR) }];
    ops.extend(asserted.map(Op::assert_version));
    match removes {
        true => ops.push(Op::delete()),
        false => ops.extend([Op::append(tag.repeat(500).into()), Op::set_xattr(XATTR, &tag)]),
    }
    let reply =
        client.submit(OpSpec { flags: flag::RETURNVEC, ..client.pool.spec(OBJECT, ops) }).await;
    let mut model = model.borrow_mut();
    let reply = match reply {
        Err(Failure::Errno(ERANGE | EOVERFLOW)) if asserted.is_some() => None,
        Err(Failure::Errno(ENOENT)) if removes => None,
        reply => Some(reply?),
    };
    model.writes_ended += 1;
    let Some(reply) = reply else {
        model.outdated = model.outdated.max(asserted);
        return Ok(None);
    };
    let version = reply.user_version;
    ensure!(version > floor, "a write gets version {version} after {floor}");
    model.newest = model.newest.max(version);
    let write = Write { replaced: reply.output(0).to_bytes(), tag, asserted };
    ensure!(model.writes.insert(version, write).is_none(), "two writes get version {version}");
    Ok((!removes).then_some(version))
}

impl Model {
    /// Checks the chain, unless a write in flight may be one of its links.
    fn check(&mut self) -> Checked {
        if self.writes_ended < self.writes_begun {
            return Ok(());
        }
        let (mut last_version, mut last) = (0, &Write::default());
        for (version, write) in &self.writes {
            let follows =
                write.replaced == last.tag && write.asserted.is_none_or(|it| it == last_version);
            ensure!(
                follows,
                "version {version}, {write:?}, follows version {last_version}, {last:?}"
            );
            (last_version, last) = (*version, write);
        }
        ensure!(
            self.outdated != Some(last_version),
            "the assertion of the current version {last_version} has failed"
        );
        for (version, tag) in self.reads.drain(..) {
            let write = self.writes.get(&version);
            ensure!(
                write.is_some_and(|write| write.tag == tag),
                "a read gets {tag:?} with version {version}, which is {write:?}"
            );
        }
        Ok(())
    }
}
