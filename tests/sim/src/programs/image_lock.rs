//! The exclusive lock of an image: one client at a time changes the image, and a new owner sees what earlier ones wrote,
//! whether the lock was handed over or broken.
//!
//! Two clients write blocks, and increment a counter under the lock by a read and a separate write. No increment may be
//! lost. Sometimes the owner stalls between the two until its watch has expired.

use super::client::Client;
use super::host::Host;
use super::{Checked, Launcher, Stop};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::embedded::EmbeddedClient;
use rbd::io::{Disk, with_disk};
use rbd::{ImageRef, create, features};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use types::errno::EBLOCKLISTED;
use types::{Decode, Encode};

const IMAGE: &str = "shared";
const COUNTER: &str = "counter";
/// Each block is an object, so a stale object map hides it.
const ORDER: u8 = 12;
const BLOCKS: u64 = 4096;
/// Longer than a watch lasts, and than the next request for the lock takes.
const STALL: Duration = Duration::from_secs(40);
const REST: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Model {
    is_created: Cell<bool>,
    has_stalled: Cell<bool>,
    blocks_begun: Cell<u64>,
    /// The last block whose writer has incremented the counter afterwards.
    published: Cell<u64>,
    /// The acknowledged values of the counter.
    counts: RefCell<BTreeSet<u64>>,
}

pub fn start(launcher: &mut Launcher<'_>) {
    let model = Rc::new(Model::default());
    let second = model.clone();
    launcher.spawn("image.0", async move |host| {
        create_image(host).await?;
        model.is_created.set(true);
        run(host, &model).await
    });
    launcher.spawn("image.1", async move |host| run(host, &second).await);
}

async fn create_image(host: &Host) -> Checked {
    let client = Client::connect(host, "").await?;
    let options = create::Options {
        order: ORDER,
        features: features::DEFAULT,
        ..create::Options::new(BLOCKS << ORDER)
    };
    create::create(&client.pool, IMAGE, &options).await?;
    client.op(COUNTER, Op::write_full(encoded(0))).await?;
    Ok(())
}

async fn run(host: &Host, model: &Model) -> Checked {
    let mut client = Client::connect(host, "").await?;
    while host.has_time() {
        client.rest(REST).await;
        if !model.is_created.get() {
            continue;
        }
        host.waits_for("the image to open");
        let work = async |disk: &Disk<_>| use_image(&client, disk, model).await;
        match with_disk(&client.pool, ImageRef::Name(IMAGE), work).await {
            Err(Stop { errno: Some(EBLOCKLISTED), .. }) => {
                client = Client::connect(host, "").await?
            }
            result => result?,
        }
    }
    Ok(())
}

async fn use_image(client: &Client<'_>, disk: &Disk<EmbeddedClient>, model: &Model) -> Checked {
    while client.host.has_time() && !client.host.once_in(10) {
        client.host.waits_for("a write under the lock");
        let block = model.blocks_begun.get() + 1;
        model.blocks_begun.set(block);
        disk.write(block << ORDER, encoded(block)).await?;
        disk.locked(async |_| increment(client, disk, model).await).await?;
        model.published.set(block);
        client.rest(REST).await;
    }
    client.host.waits_for("the image to close");
    Ok(())
}

async fn increment(client: &Client<'_>, disk: &Disk<EmbeddedClient>, model: &Model) -> Checked {
    // Block 0 is never written, so it holds its number too.
    let block = model.published.get();
    let data = disk.read(block << ORDER, 8).await?;
    let count = u64::from_slice(&client.read(COUNTER).await?)? + 1;
    if client.host.once_in(12) && !model.has_stalled.replace(true) {
        client.stall(STALL);
    }
    client.rest(REST / 4).await;
    client.op(COUNTER, Op::write_full(encoded(count))).await?;
    // Only this reply proves that the client was not fenced while it read.
    ensure!(
        model.counts.borrow_mut().insert(count),
        "two owners of the lock have counted to {count}"
    );
    ensure!(data == encoded(block), "the owner of the lock reads {data:?} from block {block}");
    Ok(())
}

fn encoded(number: u64) -> Bytes {
    number.to_vec().into()
}
