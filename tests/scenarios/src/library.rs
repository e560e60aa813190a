//! The examples of the libraries, on a cluster.

use crate::cluster::{Cluster, Shell, describe, target};
use crate::outcome::Outcome;
use anyhow::{Context, ensure};
use harness::directory;
use std::process::Command;

/// Each example, and what it has to print.
const EXAMPLES: &[(&str, &[&str])] = &[
    ("hello", &["hello"]),
    ("listing", &["p/listing/object19: 19 bytes", "20 objects"]),
    ("watch", &["heard b\"knock\"", "answered b\"come in\""]),
    ("image", &["b\"hello\""]),
];

pub fn run() -> anyhow::Result<Outcome> {
    let args = ["--osds", "2", "--pool", "p:2:16", "--osd-size", "4GiB"];
    let (c, _) = Cluster::up(&directory("library"), &args)?;
    let conf = c.dir().join("ceph.conf");
    let run = |command: &mut Command| -> anyhow::Result<String> {
        command.env("CEPH_CONF", &conf);
        let output = command.output().with_context(|| format!("{command:?}"))?;
        ensure!(output.status.success(), "{command:?}: {}", describe(&output));
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    };
    for (example, wanted) in EXAMPLES {
        let text = run(&mut Command::new(target().join("debug/examples").join(example)))?;
        for part in *wanted {
            ensure!(text.contains(part), "{example} should print {part:?}, it printed:\n{text}");
        }
    }
    Ok(Outcome::Passed(format!("{} examples", EXAMPLES.len())))
}
