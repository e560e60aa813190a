//! A host's path to a gateway: our initiator on a thread of its own, behind calls that block.

use crate::cluster::PATIENCE;
use anyhow::{Context, ensure};
use bytes::Bytes;
use nvmeof::initiator::{Error, Event, Initiator, Options};
use nvmeof::spec::{Command, Completion, Status, admin};
use runtime::tokio_driver::{self, Handle, Resources};
use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use types::node::{ConnId, Effect, Input, Node};
use types::time::{Instant, Now};

const ADMIN: u16 = 0;
pub const IO: u16 = 1;

/// Dropping it closes the connections, as a host does when it gives a path up.
pub struct Path {
    handle: Handle<Host>,
    thread: Option<JoinHandle<()>>,
}

/// A command that was sent.
pub struct Pending(Receiver<(Completion, Bytes)>);

impl Pending {
    pub fn wait(self) -> anyhow::Result<(Completion, Bytes)> {
        self.0.recv_timeout(PATIENCE).context("the command has not completed")
    }

    pub fn status(self) -> anyhow::Result<Status> {
        Ok(self.wait()?.0.status)
    }

    /// Returns the data of a command that must succeed.
    pub fn data(self) -> anyhow::Result<Bytes> {
        let (completion, data) = self.wait()?;
        ensure!(completion.status.is_success(), "the command has failed: {completion:?}");
        Ok(data)
    }
}

impl Path {
    pub fn connect(options: Options) -> anyhow::Result<Self> {
        let ((handle, calls), (ready, is_ready)) = (tokio_driver::handle(), channel());
        let seed = runtime::clock::seed()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let thread = std::thread::spawn(move || {
            let host = Host { options, seed, initiator: None, ready, waiting: BTreeMap::new() };
            let run = tokio_driver::run(host, Resources::default(), calls, false, |_, _, _| {});
            runtime.block_on(run).expect("a driver without listeners cannot fail");
        });
        let path = Self { handle, thread: Some(thread) };
        is_ready.recv_timeout(PATIENCE)??;
        Ok(path)
    }

    /// Sends commands together, as a fused pair needs it.
    pub fn start_all<const N: usize>(
        &self,
        queue: u16,
        commands: [(Command, Bytes); N],
    ) -> [Pending; N] {
        let mut calls = Vec::new();
        let pending = commands.map(|(command, data)| {
            let (sender, receiver) = channel();
            calls.push((command, data, sender));
            Pending(receiver)
        });
        self.handle.call(move |host, _, _| {
            let Some(initiator) = &mut host.initiator else { return };
            for (command, data, sender) in calls {
                host.waiting.insert((queue, initiator.submit(queue, command, data)), sender);
            }
        });
        pending
    }

    pub fn start(&self, queue: u16, command: (Command, Bytes)) -> Pending {
        let [pending] = self.start_all(queue, [command]);
        pending
    }

    /// Runs an I/O command that must succeed, and returns its data.
    pub fn io(&self, command: (Command, Bytes)) -> anyhow::Result<Bytes> {
        self.start(IO, command).data()
    }

    /// Runs an admin command that must succeed and returns 4 KiB.
    pub fn page(&self, command: Command) -> anyhow::Result<Bytes> {
        self.start(ADMIN, (command.with_data(4096, false), Bytes::new())).data()
    }

    /// Reads a log page, which clears its event.
    pub fn log(&self, id: u8) -> anyhow::Result<Bytes> {
        self.page(Command::new(admin::GET_LOG_PAGE, 0).with_dword(10, 1023 << 16 | u32::from(id)))
    }

    /// Enables the events of `mask`, and asks for the next one.
    pub fn await_event(&self, mask: u32) -> anyhow::Result<Pending> {
        let enable = Command::new(admin::SET_FEATURES, 0).with_dword(10, 0x0b).with_dword(11, mask);
        self.start(ADMIN, (enable, Bytes::new())).data()?;
        Ok(self.start(ADMIN, (Command::new(admin::EVENT_REQUEST, 0), Bytes::new())))
    }
}

impl Drop for Path {
    fn drop(&mut self) {
        self.handle.stop();
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

struct Host {
    options: Options,
    seed: [u8; 32],
    /// It exists from the start until the association fails.
    initiator: Option<Initiator>,
    ready: Sender<Result<(), Error>>,
    /// By queue and command ID.
    waiting: BTreeMap<(u16, u16), Sender<(Completion, Bytes)>>,
}

impl Node for Host {
    type Hop = ();

    fn handle(&mut self, now: Now, input: Input<()>, effects: &mut Vec<Effect<()>>) {
        match (input, &mut self.initiator) {
            (Input::Start, _) => {
                let options = self.options.clone();
                self.initiator =
                    Some(Initiator::new(now.mono, options, ConnId(1), self.seed, effects));
            }
            (Input::Stop, initiator) => {
                if let Some(initiator) = initiator {
                    initiator.flush(effects);
                    initiator.close(effects);
                }
                effects.push(Effect::Exit { code: 0 });
            }
            (input, Some(initiator)) => initiator.handle(now.mono, input, effects),
            (_, None) => {}
        }
        // The ID of a completed command may be used again by the next call.
        while let Some(event) = self.initiator.as_mut().and_then(Initiator::next_event) {
            match event {
                Event::Ready(_) => _ = self.ready.send(Ok(())),
                Event::Completed { queue, completion, data } => {
                    let sender = self.waiting.remove(&(queue, completion.id));
                    let _ = sender.expect("the command was sent").send((completion, data));
                }
                Event::Failed(error) => {
                    let _ = self.ready.send(Err(error));
                    self.waiting.clear();
                    self.initiator = None;
                }
            }
        }
    }

    fn end_of_turn(&mut self, _: Now, effects: &mut Vec<Effect<()>>) {
        if let Some(initiator) = &mut self.initiator {
            initiator.flush(effects);
        }
    }

    fn next_deadline(&self) -> Instant {
        self.initiator.as_ref().map_or(Instant::NEVER, Initiator::next_deadline)
    }
}
