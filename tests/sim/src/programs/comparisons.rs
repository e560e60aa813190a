//! A write compares the data that its object has when it takes effect, however long it has waited.
//!
//! Two clients replace unique tags by `cmpext`, and no tag may be replaced twice. On full devices one client waits for
//! space, and the other overtakes it with `FULL_TRY`.

use super::client::Client;
use super::host::Host;
use super::{Checked, Launcher};
use bytes::Bytes;
use futures_util::future::try_join_all;
use messenger::messages::Op;
use messenger::messages::osd_op::flag;
use objecter::{Failure, OpSpec};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use types::errno::{ENOSPC, MAX_ERRNO};

const OBJECTS: [&str; 3] = ["a", "b", "c"];
const TAG_BYTES: usize = 8;
const REST: Duration = Duration::from_secs(1);

/// The tags that acknowledged writes have replaced, each with its object.
type Replaced = RefCell<BTreeSet<(&'static str, Bytes)>>;

pub fn start(launcher: &mut Launcher<'_>) {
    let replaced = Rc::<Replaced>::default();
    for (name, flags) in [("comparisons.0", 0), ("comparisons.1", flag::FULL_TRY)] {
        let replaced = replaced.clone();
        launcher.spawn(name, async move |host| run(host, flags, &replaced).await);
    }
}

async fn run(host: &Host, flags: u32, replaced: &Replaced) -> Checked {
    let client = Client::connect(host, "comparisons").await?;
    host.waits_for("a comparison");
    let swap = async |object: &'static str| -> Checked {
        while host.has_time() {
            // A missing object compares as zeros.
            let old = rbd::found(client.read(object).await)?.unwrap_or(vec![0; TAG_BYTES].into());
            let new = Bytes::copy_from_slice(&host.within(1..u64::MAX).to_le_bytes());
            let ops = vec![Op::cmpext(0, old.clone()), Op::write(0, new)];
            match client.submit(OpSpec { flags, ..client.pool.spec(object, ops) }).await {
                Ok(_) => {
                    let is_first = replaced.borrow_mut().insert((object, old));
                    ensure!(is_first, "two writes have replaced the same data of {object}");
                }
                Err(Failure::Errno(..=MAX_ERRNO)) => {}
                Err(Failure::Errno(ENOSPC)) if flags == flag::FULL_TRY => {}
                Err(failure) => return Err(failure.into()),
            }
            client.rest(REST).await;
        }
        Ok(())
    };
    try_join_all(OBJECTS.map(&swap)).await.map(drop)
}
