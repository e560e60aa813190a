//! A host with several paths, for scripts. Its input and output are those of
//! `tests/scripts/soak/_writer.py`.

use super::commands::Namespace;
use super::path::{IO, Path};
use anyhow::ensure;
use bytes::Bytes;
use clap::Args;
use nvmeof::config::Host;
use nvmeof::initiator::Options;
use nvmeof::spec::{Command, Identity};
use nvmeof::tcp::pdu::Digests;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

const OBJECTS: usize = 8;
const OBJECT_BYTES: usize = 256 << 10;
const BLOCK_BYTES: usize = 4096;
/// The time between the writes to one object, and between attempts to connect.
const REST: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub struct WriterArgs {
    #[arg(required = true)]
    gateways: Vec<SocketAddr>,
    #[arg(long)]
    nqn: String,
    #[arg(long)]
    nsid: u32,
    /// The keep-alive timeout, in seconds.
    #[arg(long)]
    keep_alive: u64,
}

/// The path to one gateway, while it is connected.
type Slot = Arc<Mutex<Option<Arc<Path>>>>;
/// How long a write has waited.
type Wait = anyhow::Result<Duration>;

pub fn run(args: &WriterArgs) -> anyhow::Result<()> {
    let slots: Vec<Slot> = args.gateways.iter().map(|at| keep_connected(args, *at)).collect();
    let namespace = Namespace { id: args.nsid, block: 512 };
    let start = |object| {
        let (slots, (sender, waits)) = (slots.clone(), channel());
        spawn(move || write(&slots, namespace, object, &sender).map_err(|e| sender.send(Err(e))));
        waits
    };
    let streams: Vec<Receiver<Wait>> = (0..OBJECTS).map(start).collect();

    for line in std::io::stdin().lines() {
        line?;
        println!("{}", longest_wait(&streams)?.as_secs_f64());
    }
    longest_wait(&streams).map(drop)
}

/// Waits until every object has been written again.
fn longest_wait(streams: &[Receiver<Wait>]) -> Wait {
    let mut waits: Vec<Wait> = streams.iter().flat_map(Receiver::try_iter).collect();
    for stream in streams {
        waits.push(stream.recv().unwrap_or(Ok(Duration::ZERO)));
    }
    waits.into_iter().try_fold(Duration::ZERO, |longest, wait| Ok(longest.max(wait?)))
}

fn keep_connected(args: &WriterArgs, address: SocketAddr) -> Slot {
    let host = format!("{}-{}", super::HOST, args.nsid);
    let options = Options {
        address,
        identity: Identity { subsystem: args.nqn.clone(), host, host_id: [args.nsid as u8; 16] },
        secrets: Host { key: None, controller_key: None },
        digests: Digests { header: false, data: false },
        io_queues: 1,
        entries: 32,
        keep_alive: Duration::from_secs(args.keep_alive),
    };

    let slot = Slot::default();
    let shared = slot.clone();
    spawn(move || {
        loop {
            if shared.lock().unwrap().is_none() {
                let path = Path::connect(options.clone()).ok().map(Arc::new);
                *shared.lock().unwrap() = path;
            }
            sleep(REST);
        }
    });
    slot
}

/// Overwrites one block again and again. Each write is checked before the next.
fn write(
    slots: &[Slot],
    namespace: Namespace,
    object: usize,
    waits: &Sender<Wait>,
) -> anyhow::Result<()> {
    let at = object * OBJECT_BYTES;
    let block = |number: u64| number.to_le_bytes().repeat(BLOCK_BYTES / 8);
    for number in 1.. {
        let began = Instant::now();
        let found = run_on_any(slots, object, &namespace.read(at, BLOCK_BYTES));
        ensure!(found == block(number - 1), "object {object} has lost write {}", number - 1);
        run_on_any(slots, object, &namespace.write(at, &block(number)));

        waits.send(Ok(began.elapsed()))?;
        sleep(REST);
    }
    Ok(())
}

/// Repeats a command on the next path until it succeeds, as a host's multipath driver does.
fn run_on_any(slots: &[Slot], first: usize, command: &(Command, Bytes)) -> Bytes {
    loop {
        for slot in slots.iter().cycle().skip(first).take(slots.len()) {
            let Some(path) = slot.lock().unwrap().clone() else { continue };
            match path.start(IO, command.clone()).wait() {
                Ok((completion, data)) if completion.status.is_success() => return data,
                Ok(_) => {}
                Err(_) => _ = slot.lock().unwrap().take_if(|now| Arc::ptr_eq(now, &path)),
            }
        }
        sleep(REST);
    }
}
