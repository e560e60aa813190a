//! The images that are made for one run, because a load of first writes can use an image only once.

use super::system::{ImageCommands, System};
use anyhow::{Context, ensure};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// The pause between two snapshots under load.
const SNAPSHOT_PAUSE: Duration = Duration::from_secs(1);

/// What a load finds on its image.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Content {
    Empty,
    /// A filled image, below this number of empty clones.
    Filled {
        clones: usize,
    },
}

/// An image and its ancestors. Dropping it removes them.
pub struct Chain<'a> {
    system: &'a System,
    commands: &'a ImageCommands,
    mib: u64,
    /// The number of images that exist. The first is layer 1.
    layers: usize,
}

impl<'a> Chain<'a> {
    /// Creates an empty image.
    pub fn create(system: &'a System, mib: u64) -> anyhow::Result<Self> {
        let mut chain = Self { system, commands: system.image_commands()?, mib, layers: 0 };
        chain.run(&chain.commands.create, 1, "")?;
        chain.layers = 1;
        Ok(chain)
    }

    pub fn add_clone(&mut self) -> anyhow::Result<()> {
        self.run(&self.commands.snapshot, self.layers, "s0")?;
        self.run(&self.commands.clone, self.layers + 1, "s0")?;
        self.layers += 1;
        Ok(())
    }

    /// Returns the system with the newest image as its disk.
    pub fn top(&self) -> System {
        let fio = self.commands.fio.iter().map(|option| self.expand(option, self.layers, ""));
        System { fio: fio.collect(), ..self.system.clone() }
    }

    /// Takes snapshots of the newest image for as long as `work` runs.
    pub fn with_snapshots<T>(&self, work: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let snapshot = |n: u32| self.run(&self.commands.snapshot, self.layers, &format!("s{n}"));
        snapshot(0)?;
        let (working, ended) = mpsc::channel::<()>();
        let is_due = move || ended.recv_timeout(SNAPSHOT_PAUSE) == Err(RecvTimeoutError::Timeout);
        std::thread::scope(|scope| {
            let taker = scope.spawn(move || (1..).take_while(|_| is_due()).try_for_each(snapshot));
            let result = work();
            drop(working);
            taker.join().expect("a command does not panic").and(result)
        })
    }

    fn run(&self, command: &str, layer: usize, snapshot: &str) -> anyhow::Result<()> {
        let line = self.expand(command, layer, snapshot);
        let output = Command::new("sh").args(["-c", &line]).envs(&self.system.env).output();
        let output = output.context("sh")?;
        let name = &self.system.name;
        ensure!(output.status.success(), "{name}: {line}: {}", harness::cluster::describe(&output));
        Ok(())
    }

    fn expand(&self, text: &str, layer: usize, snapshot: &str) -> String {
        let name = |layer| format!("compare-{}-{layer}", std::process::id());
        text.replace("{image}", &name(layer))
            .replace("{parent}", &name(layer - 1))
            .replace("{snapshot}", snapshot)
            .replace("{mib}", &self.mib.to_string())
    }
}

impl Drop for Chain<'_> {
    fn drop(&mut self) {
        for layer in (1..=self.layers).rev() {
            if let Err(error) = self.run(&self.commands.remove, layer, "") {
                eprintln!("an image is left behind: {error:#}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_images_that_were_created_are_removed_and_children_first() {
        let log = harness::directory("compare-chain");
        let description = serde_json::json!({
            "name": "peer", "fio": [], "env": { "LOG": log },
            "images": {
                "fio": ["--image={image}"],
                "create": "echo create {image} {mib} >$LOG",
                "snapshot": "echo snapshot {image}@{snapshot} >>$LOG",
                "clone": "! grep clone $LOG && echo clone {parent}@{snapshot} {image} >>$LOG",
                "remove": "echo remove {image} >>$LOG",
            },
        });
        let system = serde_json::from_value(description).unwrap();
        let stem = format!("compare-{}-", std::process::id());
        let mut chain = Chain::create(&system, 8).unwrap();
        chain.add_clone().unwrap();
        assert!(chain.add_clone().is_err());
        assert_eq!(chain.top().fio, [format!("--image={stem}2")]);
        drop(chain);
        let commands = std::fs::read_to_string(&log).unwrap().replace(&stem, "");
        std::fs::remove_file(log).unwrap();
        assert_eq!(
            commands,
            "create 1 8\nsnapshot 1@s0\nclone 1@s0 2\nsnapshot 2@s0\nremove 2\nremove 1\n"
        );
    }
}
