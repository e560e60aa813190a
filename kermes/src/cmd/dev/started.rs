//! What a command has started and must not leave behind.

use super::process::{self, Daemon};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

#[derive(Debug, Default)]
struct State {
    daemons: Vec<Daemon>,
    /// A client of theirs, which would wait for them for ever.
    client: Option<Child>,
    /// Removed too when the command is interrupted.
    folder: Option<PathBuf>,
}

impl State {
    fn stop(&mut self) {
        if let Some(client) = &mut self.client {
            // It may have ended already.
            let _ = client.kill();
        }
        if let Err(e) = process::stop(&std::mem::take(&mut self.daemons)) {
            runtime::reportln!("kermes: {e:#}");
        }
    }
}

/// Daemons that are stopped when this is dropped, and when the command is interrupted.
#[derive(Debug)]
pub struct Started(Arc<Mutex<State>>);

impl Started {
    /// `folder`: removed when the command is interrupted.
    pub fn new(folder: Option<PathBuf>) -> std::io::Result<Self> {
        let state = Arc::new(Mutex::new(State { folder, ..State::default() }));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let context = runtime.enter();
        // Caught from here on, whatever this command is at.
        let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
        let [interrupt, terminate, hangup] = kinds.map(signal);
        let (mut interrupt, mut terminate, mut hangup) = (interrupt?, terminate?, hangup?);
        drop(context);
        let shared = state.clone();
        std::thread::Builder::new().name("interrupted".into()).spawn(move || {
            let number = runtime.block_on(async {
                tokio::select! {
                    _ = interrupt.recv() => 2,
                    _ = terminate.recv() => 15,
                    _ = hangup.recv() => 1,
                }
            });
            // Held until the end: nothing is started any more.
            let mut state = lock(&shared);
            runtime::reportln!("kermes: interrupted");
            state.stop();
            if let Some(folder) = &state.folder {
                let _ = std::fs::remove_dir_all(folder);
            }
            std::process::exit(128 + number)
        })?;
        Ok(Self(state))
    }

    /// Runs `start`, and adds its daemon to `started` if there is one.
    pub fn add_to(
        started: Option<&Self>,
        start: impl FnOnce() -> anyhow::Result<Daemon>,
    ) -> anyhow::Result<Daemon> {
        let Some(started) = started else { return start() };
        let mut state = lock(&started.0);
        let daemon = start()?;
        state.daemons.push(daemon.clone());
        Ok(daemon)
    }

    /// Runs a client to its end.
    pub fn run(&self, client: &mut Command) -> std::io::Result<ExitStatus> {
        let mut state = lock(&self.0);
        state.client = Some(client.spawn()?);
        loop {
            if let Some(status) = state.client.as_mut().expect("set above").try_wait()? {
                return Ok(status);
            }
            // An interruption needs the state meanwhile.
            drop(state);
            std::thread::sleep(Duration::from_millis(5));
            state = lock(&self.0);
        }
    }

    /// They run on.
    pub fn keep(self) {
        *lock(&self.0) = State::default();
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        lock(&self.0).stop();
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}
