//! `cargo xtask mutants`, which tests the tests.
//!
//! Rules that keep data safe are broken one at a time in a copy of the workspace, and tests run until one fails.
//! A broken rule that no test notices is a gap in the tests.

mod judges;
mod list;
mod workspace;

use anyhow::{Context, ensure};
use clap::Args;
use judges::{Judges, Selection};
use std::path::{Path, PathBuf};
use std::time::Instant;
use workspace::Workspace;

#[derive(Debug, Args)]
pub struct MutantsArgs {
    /// The part whose rules are broken.
    #[arg(long, value_enum, default_value_t = Of::Seastore)]
    of: Of,
    /// Run only the mutants whose description contains this text. It may be given several times.
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// List the mutants, check that they still fit the source, and stop.
    #[arg(long)]
    list: bool,
    /// The directory for the copy of the workspace and its build.
    #[arg(long, value_name = "DIR", default_value = "target/mutants")]
    dir: PathBuf,
    /// A test that runs longer than this hangs, which counts as noticing the mutant.
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    timeout: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Of {
    Seastore,
    Messenger,
    Osd,
    /// The erasure back end of the OSD.
    Erasure,
    /// The fence, the leases, the reservations and the IDs of NVMe-oF gateways, and object maps.
    Nvmeof,
    /// How slow and stuck OSDs and monitors are found and taken out of service.
    Sick,
    /// The guarantees that the client programs of the simulator check.
    Guarantees,
}

impl Of {
    fn list(self) -> &'static str {
        match self {
            Self::Seastore => "xtask/testdata/mutants-seastore.txt",
            Self::Messenger => "xtask/testdata/mutants-messenger.txt",
            Self::Osd => "xtask/testdata/mutants-osd.txt",
            Self::Erasure => "xtask/testdata/mutants-erasure.txt",
            Self::Nvmeof => "xtask/testdata/mutants-nvmeof.txt",
            Self::Sick => "xtask/testdata/mutants-sick.txt",
            Self::Guarantees => "xtask/testdata/mutants-guarantees.txt",
        }
    }

    fn package(self) -> &'static str {
        match self {
            Self::Seastore => "kermes-seastore",
            Self::Messenger => "kermes-messenger",
            Self::Osd => "kermes-osd",
            Self::Erasure | Self::Nvmeof | Self::Sick | Self::Guarantees => "kermes-sim",
        }
    }

    fn tests(self) -> &'static [Selection] {
        match self {
            Self::Seastore => &[("--test store", ""), ("--lib", "")],
            Self::Messenger => &[("--lib", ""), ("--test messenger-tests", "")],
            Self::Osd => &[
                ("--lib", "pg::"),
                ("--lib", "shard::"),
                ("--lib", "node::"),
                ("--lib", "request::"),
                ("--lib", "gate::"),
                ("--lib", "map::tests::a_pool"),
            ],
            Self::Erasure => &[("--lib", "erasure::"), ("--test sim-tests", "erasure_coded_pools")],
            Self::Nvmeof => &[
                ("--test sim-tests", "gateways::"),
                ("--package kermes-rbd --lib", ""),
                ("--package kermes-mon --test whole", "nvmeof::"),
            ],
            Self::Sick => &[
                ("--package kermes-mon --lib", "sick::"),
                ("--package kermes-mon --test whole", "stalls::"),
                ("--package kermes-osd --lib", "node::"),
                ("--test sim-tests", "sick::"),
                ("--lib", "leases::"),
            ],
            Self::Guarantees => &[
                ("--test sim-tests", "programs::"),
                ("--package kermes-osd --lib", "node::tests::new_maps::"),
                ("--package kermes-osd --lib", "watch::"),
                ("--package kermes-osd --lib", "pgls::"),
                ("--package kermes-osd --lib", "request::"),
            ],
        }
    }
}

pub fn mutants(args: &MutantsArgs) -> anyhow::Result<()> {
    let text = std::fs::read_to_string(args.of.list()).context(args.of.list())?;
    let mut all = list::parse(&text).context(args.of.list())?;
    if !args.only.is_empty() {
        all.retain(|mutant| args.only.iter().any(|text| mutant.description.contains(text)));
    }
    ensure!(!all.is_empty(), "no mutant's description contains {:?}", args.only);
    let stale = all.iter().filter_map(|mutant| {
        let error = mutant.changed_files(Path::new(".")).err()?;
        Some(format!("{}: {error:#}", mutant.description))
    });
    let stale: Vec<String> = stale.collect();
    ensure!(stale.is_empty(), "these no longer fit the source:\n{}", stale.join("\n"));
    if args.list {
        all.iter().for_each(|mutant| println!("{}", mutant.description));
        return Ok(());
    }
    let workspace = Workspace::copy_to(&args.dir)?;
    println!("building the tests, and running them without a mutant");
    let mut judges = Judges::measure(&workspace, args.of.package(), args.of.tests(), args.timeout)?;
    let mut unnoticed = 0;
    for mutant in &all {
        let begin = Instant::now();
        let verdict = judges.judge(mutant);
        unnoticed += usize::from(!matches!(verdict, Ok(Some(_))));
        let verdict = match verdict {
            Ok(Some(test)) => format!("noticed by {test}"),
            Ok(None) => "SURVIVED".to_owned(),
            Err(error) => format!("ERROR: {error:#}"),
        };
        println!("{}: {verdict} ({} s)", mutant.description, begin.elapsed().as_secs());
    }
    ensure!(unnoticed == 0, "no test has noticed {unnoticed} of {} mutants", all.len());
    println!("all {} mutants are noticed", all.len());
    Ok(())
}
