//! Test scripts in Python and bash, each of which gets a new cluster. docs/testing.md has their contract.

use crate::cluster::{Cluster, Shell};
use crate::outcome::{Outcome, SKIPPED};
use crate::ports;
use crate::program::{kermes, target};
use anyhow::{Context, bail, ensure};
use clap::Args;
use harness::directory;
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

const EDGES: &str = "tests/scripts/edges";
/// The scripts that only `--long` runs.
pub const LONG: &str = "tests/scripts/edges/long";
/// A script that takes longer than this hangs.
const HANG_SECONDS: &str = "1800";
/// The same for one in a directory named `long`. Some of those take half an hour beside other steps.
const LONG_HANG_SECONDS: &str = "10800";

#[derive(Debug, Args)]
pub struct ScriptsArgs {
    /// Scripts, or directories of them.
    #[arg(required = true)]
    pub paths: Vec<PathBuf>,
}

/// Runs the scripts of every area but the long ones.
pub fn edges() -> anyhow::Result<Outcome> {
    let mut areas = entries(Path::new(EDGES))?;
    areas.retain(|area| area.is_dir() && area != Path::new(LONG));
    run(&areas)
}

/// Runs all scripts, also after one has failed.
pub fn run(paths: &[PathBuf]) -> anyhow::Result<Outcome> {
    let mut scripts = Vec::new();
    for path in paths {
        match path.is_dir() {
            true => scripts.extend(entries(path)?.into_iter().filter(|path| is_test(path))),
            false => scripts.push(path.clone()),
        }
    }
    ensure!(!scripts.is_empty(), "there is no script in {paths:?}");
    let (mut failed, mut skipped) = (Vec::new(), Vec::new());
    for script in &scripts {
        let (begin, name) = (Instant::now(), script.display());
        match run_one(script) {
            Ok(Outcome::Passed(_)) => {
                println!("ok      {:>4} s  {name}", begin.elapsed().as_secs())
            }
            Ok(Outcome::Skipped(why)) => skipped.push(format!("{name}: {why}")),
            Err(e) => {
                println!("FAILED  {:>4} s  {name}: {e:#}", begin.elapsed().as_secs());
                failed.push(name.to_string());
            }
        }
    }
    ensure!(failed.is_empty(), "these scripts failed: {}", failed.join(", "));
    let passed = format!("{} scripts passed", scripts.len() - skipped.len());
    Ok(match skipped.is_empty() {
        true => Outcome::Passed(passed),
        false => Outcome::Skipped(format!("{}; {passed}", skipped.join("; "))),
    })
}

fn entries(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(directory).with_context(|| directory.display().to_string())?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<anyhow::Result<Vec<_>>>()?;
    paths.sort();
    Ok(paths)
}

/// Whether this is a script. One whose name begins with `_` is a module of others.
fn is_test(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !name.starts_with('_') && (name.ends_with(".py") || name.ends_with(".sh"))
}

/// The working directory of a script. Dropping it stops the clusters that the script has started in it.
struct Workspace(PathBuf);

impl Workspace {
    fn new() -> anyhow::Result<Self> {
        let workspace = Self(directory("script"));
        std::fs::create_dir(&workspace.0)?;
        std::fs::set_permissions(&workspace.0, std::fs::Permissions::from_mode(0o755))?;
        Ok(workspace)
    }

    /// Runs a script here, with one more variable in its environment.
    fn run(&self, script: &Path, (variable, value): (&str, &Path)) -> anyhow::Result<Outcome> {
        let (script, dir) = (script.canonicalize()?, &self.0);
        let is_python = script.extension().is_some_and(|extension| extension == "py");
        let is_long = script.parent().is_some_and(|directory| directory.ends_with("long"));
        let limit = if is_long { LONG_HANG_SECONDS } else { HANG_SECONDS };
        // The output goes to a file, because a daemon that the script starts would keep a pipe open.
        let out = File::create(dir.join("out"))?;
        let status = Command::new("timeout")
            .args([limit, if is_python { "/usr/bin/python3" } else { "bash" }])
            .arg(&script)
            .current_dir(dir)
            .env("KERMES", kermes())
            .env("KERMES_RELEASES", target().join("releases"))
            .env(variable, value)
            .env("PORT", ports::at(ports::SECOND).to_string())
            .env("TMPDIR", dir)
            .env("PYTHONPATH", Path::new("tests/harness").canonicalize()?)
            .env("PYTHONDONTWRITEBYTECODE", "1")
            .stdin(Stdio::null())
            .stdout(out.try_clone()?)
            .stderr(out)
            .status()?;
        let text = String::from_utf8_lossy(&std::fs::read(dir.join("out"))?).into_owned();
        if let Some(exits) = self.exits()? {
            bail!("{exits}\nthe script ended with {status}\n{text}");
        }
        let last_line = text.lines().last().unwrap_or_default().to_owned();
        if status.code() == Some(SKIPPED.into()) {
            return Ok(Outcome::Skipped(last_line));
        }
        ensure!(status.success(), "{status}\n{text}");
        Ok(Outcome::Passed(last_line))
    }

    /// Describes the daemons of the clusters here that have exited although the script has not ended them.
    fn exits(&self) -> anyhow::Result<Option<String>> {
        let check = r#"find "$1" -maxdepth 4 -type d -name pids -printf '%h\n' |
                       xargs -r -d '\n' -n 1 /usr/bin/python3 tests/harness/harness.py check"#;
        let mut shell = Command::new("sh");
        shell.args(["-c", check, "check"]).arg(&self.0).env("KERMES", kermes());
        let output = shell.output()?;
        Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned()))
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let stop = r#"find "$1" -maxdepth 4 -type d -name pids -printf '%h\n' |
                      while read -r dir; do "$2" dev down --dir "$dir"; done"#;
        let _ = Command::new("sh").args(["-c", stop, "stop"]).args([&self.0, &kermes()]).output();
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

fn run_one(script: &Path) -> anyhow::Result<Outcome> {
    let workspace = Workspace::new()?;
    let web_port = ports::at(ports::HTTP).to_string();
    let args = ["--osd-size", "2GiB", "--pool", "rbd:3:8", "--web-port", &web_port];
    // With several shards on one core, the scripts also cover what passes between shards.
    let args = [&args[..], &["--shards", "4"]].concat();
    let (c, _) = Cluster::up(&workspace.0.join("c"), &args)?;
    c.ok("rbd pool init rbd")?;
    workspace.run(script, ("CEPH_CONF", &c.dir.join("ceph.conf")))
}

/// Runs a script that starts its own cluster on the block device `$DEVICE`.
pub fn run_on_device(script: &Path, device: &Path) -> anyhow::Result<Outcome> {
    Workspace::new()?.run(script, ("DEVICE", &device.canonicalize()?))
}

/// Runs a program that starts its own clusters, limits its own time, and prints its summary last.
pub fn run_alone(program: &str, args: &[&str]) -> anyhow::Result<Outcome> {
    let status = Command::new(program)
        .args(args)
        .env("KERMES", kermes())
        .env("KERMES_RELEASES", target().join("releases"))
        .env("PORT", ports::at(ports::SECOND).to_string())
        .env("PYTHONPATH", Path::new("tests/harness").canonicalize()?)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .status()?;
    ensure!(status.success(), "{program}: {status}");
    Ok(Outcome::Passed(String::new()))
}
