//! Profile-guided optimisation: build with counters, run a training load, and build again with its profile.
//!
//! The raw counters must be merged by an `llvm-profdata` of rustc's own LLVM version. Nothing is downloaded: without
//! such a program the package is built without a profile.

use super::{output, run};
use anyhow::{Context, ensure};
use harness::cluster::{Cluster, Shell, has};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The tools of one optimised build.
pub struct Pgo {
    profdata: PathBuf,
    /// The target triple. With an explicit target, Cargo does not instrument build scripts and macros.
    host: String,
    /// Holds the profiles and Cargo's output.
    directory: PathBuf,
}

impl Pgo {
    /// Finds an `llvm-profdata` that works with this rustc. The error says what to install.
    pub fn find(directory: &Path) -> anyhow::Result<Self> {
        let version = output(Command::new("rustc").arg("-vV"))?;
        let field = |name: &str| version.lines().find_map(|line| line.strip_prefix(name));
        let host = field("host: ").context("rustc -vV names no host")?;
        let llvm = field("LLVM version: ").and_then(|v| v.split('.').next()).unwrap_or_default();
        let sysroot = output(Command::new("rustc").args(["--print", "sysroot"]))?;
        let usual = [
            format!("{sysroot}/lib/rustlib/{host}/bin/llvm-profdata"),
            format!("llvm-profdata-{llvm}"),
            "llvm-profdata".to_owned(),
        ];
        let named = std::env::var("LLVM_PROFDATA").ok().map(|program| vec![program]);
        let candidates = named.unwrap_or(usual.to_vec()).into_iter().map(|profdata| Self {
            profdata: profdata.into(),
            host: host.to_owned(),
            directory: directory.to_owned(),
        });
        candidates.into_iter().find(|candidate| candidate.probe().is_ok()).with_context(|| {
            format!(
                "no llvm-profdata reads the profiles of LLVM {llvm}; run `rustup component add llvm-tools`, \
                 or name one in LLVM_PROFDATA"
            )
        })
    }

    /// Takes an empty program through both builds, which is quicker than failing after the real training.
    fn probe(&self) -> anyhow::Result<()> {
        output(Command::new(&self.profdata).args(["merge", "--help"]))?;
        let generate = self.generate_flag()?;
        let (source, program) = (self.directory.join("probe.rs"), self.directory.join("probe"));
        std::fs::write(&source, "fn main() {}")?;
        let compile = |flag: &str| {
            run(Command::new("rustc").args([flag, "-Dwarnings", "-o"]).args([&program, &source]))
        };
        compile(&generate)?;
        run(&mut Command::new(&program))?;
        compile(&self.merge()?)
    }

    /// Builds the project in `project` twice, and returns the directory of the optimised programs.
    ///
    /// `train` gets the directory of the instrumented programs. A program writes its counters when it exits, so one
    /// that is killed contributes nothing.
    pub fn build(
        &self,
        project: &Path,
        (profile, packages): (&str, &[&str]),
        train: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<PathBuf> {
        let build = |flag: String| {
            let flags = std::env::var("RUSTFLAGS").unwrap_or_default();
            let flags: Vec<&str> = flags.split_whitespace().chain([flag.as_str()]).collect();
            let mut cargo = Command::new("cargo");
            cargo.args(["build", "--profile", profile, "--target", &self.host]).args(packages);
            cargo.arg("--target-dir").arg(&self.directory).current_dir(project);
            let status = cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f")).status()?;
            ensure!(status.success(), "{cargo:?}: {status}");
            Ok(self.directory.join(&self.host).join(profile))
        };
        train(&build(self.generate_flag()?)?).context("the training load")?;
        build(self.merge()?)
    }

    /// Removes old counters, and returns the flag that makes programs write new ones.
    fn generate_flag(&self) -> anyhow::Result<String> {
        let counters = self.directory.join("counters");
        let _ = std::fs::remove_dir_all(&counters);
        std::fs::create_dir_all(&counters)?;
        Ok(format!("-Cprofile-generate={}", counters.display()))
    }

    /// Merges the counters into a profile, and returns the flag that optimises with it.
    fn merge(&self) -> anyhow::Result<String> {
        let (counters, profile) =
            (self.directory.join("counters"), self.directory.join("merged.profdata"));
        ensure!(
            std::fs::read_dir(&counters)?.next().is_some(),
            "no program has written its counters"
        );
        run(Command::new(&self.profdata).args(["merge", "-o"]).args([&profile, &counters]))?;
        Ok(format!("-Cprofile-use={}", profile.display()))
    }
}

/// Runs the loads that matter most on a cluster of the programs in `directory`: small and large reads and writes
/// with replication, through our client and through the library with librbd's interface.
pub fn train(directory: &Path) -> anyhow::Result<()> {
    harness::program::choose(&directory.join("kermes"))?;
    // The files are small enough for the cleaner to run as well.
    let up = ["--osd-size", "512MiB", "--pool", "rbd:3:32", "--cpu-latency", "off"];
    let (mut cluster, _) = Cluster::up(&harness::directory("pgo"), &up)?;
    for load in [
        "randwrite --sweep depth=1,32,64",
        "randread --sweep depth=1,32",
        "mixed",
        "seqwrite --bs 4M --depth 4",
        "seqread --bs 4M --depth 4",
    ] {
        cluster.ok(&format!(
            "$KERMES bench rados --pool rbd --settle 0 --size 128M --seconds 3 --workload {load}"
        ))?;
    }
    cluster.ok(
        "$KERMES rados -p rbd bench 2 write -b 4096 && $KERMES rbd create --size 64M training",
    )?;
    if has("fio") {
        // Code that the training does not reach is optimised for size, and queue depth 1 and large requests have their own paths.
        for (size, depth) in [("4k", 32), ("4k", 1), ("4M", 4)] {
            // A forked job of fio exits without writing the library's counters.
            cluster.ok(&format!(
                "$KERMES run -- fio --thread --name=training --ioengine=rbd --pool=rbd --rbdname=training \
                 --rw=randrw --bs={size} --iodepth={depth} --time_based --runtime=5"
            ))?;
        }
    }
    cluster.stop().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs llvm-profdata; the step pgo runs it"]
    fn the_second_build_uses_the_counters_of_the_training() {
        let project = harness::directory("pgo-test");
        std::fs::create_dir_all(project.join("src")).unwrap();
        let manifest = "[package]\nname = \"tiny\"\nedition = \"2024\"\n[workspace]\n";
        std::fs::write(project.join("Cargo.toml"), manifest).unwrap();
        let source = "#[inline(never)] #[unsafe(no_mangle)] fn step(n: u32) { std::hint::black_box(n); }\n\
                      fn main() { (0..12345).for_each(step) }";
        std::fs::write(project.join("src/main.rs"), source).unwrap();
        let pgo = Pgo::find(&project.join("pgo")).unwrap();
        let run_tiny = |programs: &Path| run(&mut Command::new(programs.join("tiny")));
        assert!(pgo.build(&project, ("release", &[]), |_| Ok(())).is_err(), "nothing was trained");
        let programs = pgo.build(&project, ("release", &[]), run_tiny).unwrap();
        let mut show = Command::new(&pgo.profdata);
        let shown = output(show.arg("show").arg(pgo.directory.join("merged.profdata"))).unwrap();
        assert!(shown.contains("count: 12345"), "{shown}");
        // The optimised program counts nothing.
        pgo.generate_flag().unwrap();
        run_tiny(&programs).unwrap();
        assert!(pgo.merge().is_err());
        std::fs::remove_dir_all(&project).unwrap();
    }
}
