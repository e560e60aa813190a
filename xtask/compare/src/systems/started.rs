//! The Kermes and Ceph clusters that a comparison starts for itself, on loopback and on preallocated files.

use super::system::{ImageCommands, System};
use anyhow::{Context, bail, ensure};
use clap::{Args, ValueEnum};
use harness::cluster::{Cluster, Shell, kermes, retry};
use harness::peer::{self, Peer, PeerOptions};
use serde_json::Value;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Kind {
    /// Kermes through its own library: `kermes run -- fio --ioengine=rbd`
    Kermes,
    /// The same cluster through the installed librbd, on an image of its own
    KermesLibrbd,
    /// Another cluster with `seastore_rewrite_in_place = always`, through Kermes's own library
    KermesAlways,
    /// Ceph (see --ceph-release), through the installed librbd
    Ceph,
}

#[derive(Debug, Args)]
pub struct StartArgs {
    /// Systems to start and measure, ahead of those in the files. Ratios are those of the first system
    #[arg(long, value_name = "SYSTEM,..", value_delimiter = ',')]
    start: Vec<Kind>,
    /// OSDs of each started cluster
    #[arg(long, value_name = "N", default_value_t = 1)]
    osds: u32,
    /// Replicas in each started cluster
    #[arg(long, value_name = "N", default_value_t = 1)]
    size: u32,
    /// The size of each OSD's file
    #[arg(long, value_name = "GIB", default_value_t = 3)]
    osd_size: u64,
    /// Instead of --mib: use as much of each disk as fills the first started cluster to this level
    #[arg(long, value_name = "PERCENT", requires = "start", conflicts_with = "mib", value_parser = clap::value_parser!(u64).range(1..=94))]
    fill: Option<u64>,
    /// One more argument of `kermes dev up`, such as --up=--cores-per-osd=2
    #[arg(long, value_name = "ARGUMENT", allow_hyphen_values = true)]
    up: Vec<String>,
    /// A setting of Kermes's OSDs, such as seastore_max_cache_size=1048576
    #[arg(long, value_name = "NAME=VALUE")]
    osd_option: Vec<String>,
    /// Turn on zero-copy writes in Kermes's own library. The results name the systems that have them
    #[arg(long)]
    zero_copy: bool,
    /// The object size of the thin images, templates and clones in started clusters
    #[arg(long, value_name = "SIZE", default_value = "4M")]
    object_size: String,
    /// A setting of `ceph osd qos set` for the first disk of the system `kermes`, such as latency=1ms
    #[arg(long, value_name = "NAME=VALUE")]
    qos: Option<String>,
    /// The directory of the OSDs' files. The disk below it is what is measured [default: $TMPDIR]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// The first of the 800 ports that started clusters use
    #[arg(long, default_value_t = 24600)]
    port: u16,
}

/// The running clusters. Dropping them stops their daemons and removes their files.
#[derive(Default)]
pub struct Clusters {
    kermes: Option<Cluster>,
    kermes_always: Option<Cluster>,
    ceph: Option<Peer>,
}

impl StartArgs {
    pub fn has_kermes(&self) -> bool {
        self.start.iter().any(|kind| *kind != Kind::Ceph)
    }

    pub fn start(&self) -> anyhow::Result<Clusters> {
        let shares_a_cluster =
            self.start.contains(&Kind::Kermes) && self.start.contains(&Kind::KermesLibrbd);
        ensure!(
            self.fill.is_none() || !shares_a_cluster,
            "--fill: kermes and kermes-librbd share one cluster; start one of them"
        );
        let parent = self.dir.clone().unwrap_or_else(std::env::temp_dir);
        let directory = |name: &str| parent.join(format!("compare-{name}-{}", std::process::id()));
        let mut clusters = Clusters::default();
        if self.start.contains(&Kind::Kermes) || self.start.contains(&Kind::KermesLibrbd) {
            clusters.kermes = Some(self.start_kermes(&directory("kermes"), self.port)?);
        }
        if self.start.contains(&Kind::KermesAlways) {
            let cluster = self.start_kermes(&directory("kermes-always"), self.port + 250)?;
            cluster.ok("ceph config set osd seastore_rewrite_in_place always")?;
            clusters.kermes_always = Some(cluster);
        }
        if self.start.contains(&Kind::Ceph) {
            clusters.ceph = Some(self.start_ceph(&directory("ceph"))?);
        }
        Ok(clusters)
    }

    /// Returns the size of an image that fills the first cluster to the level of `--fill`.
    pub fn fill_mib(&self, clusters: &Clusters) -> anyhow::Result<Option<u64>> {
        let Some(percent) = self.fill else { return Ok(None) };
        let first: &dyn Shell = match (self.start.first(), clusters) {
            (Some(Kind::Ceph), Clusters { ceph: Some(peer), .. }) => peer,
            (Some(Kind::KermesAlways), Clusters { kermes_always: Some(cluster), .. }) => cluster,
            (_, Clusters { kermes, .. }) => kermes.as_ref().context("--fill needs --start")?,
        };
        let mut raw = 0;
        retry(|| {
            let df: Value = serde_json::from_str(&first.ok("ceph osd df -f json")?)?;
            let nodes = df["nodes"].as_array().context("`ceph osd df` lists no OSD")?;
            let reported = nodes.iter().filter_map(|osd| osd["kb"].as_u64().filter(|kib| *kib > 0));
            ensure!(
                reported.clone().count() == self.osds as usize,
                "an OSD has not reported its size"
            );
            raw = reported.sum::<u64>() >> 10;
            Ok(())
        })?;
        Ok(Some((raw * percent / 100 / u64::from(self.size) / 4 * 4).max(4)))
    }

    /// Creates an image of `mib` MiB for each system, whose name begins with `stem`.
    pub fn systems(
        &self,
        clusters: &Clusters,
        stem: &str,
        mib: u64,
    ) -> anyhow::Result<Vec<System>> {
        let mut systems = Vec::new();
        for (index, kind) in self.start.iter().enumerate() {
            let image = format!("{stem}{index}");
            let with_library = |name: &str, cluster: &Cluster| -> anyhow::Result<System> {
                let mut system = with_own_library(name, cluster, &image, mib)?;
                if self.zero_copy {
                    system.name.push_str(", zero copy");
                    let arguments = system.env.entry("CEPH_ARGS".into()).or_default();
                    arguments.push_str(" --rbd-disable-zero-copy-writes=false");
                }
                Ok(system)
            };
            let system = match (kind, clusters) {
                (Kind::Kermes, Clusters { kermes: Some(cluster), .. }) => {
                    with_library("Kermes", cluster)?
                }
                (Kind::KermesAlways, Clusters { kermes_always: Some(cluster), .. }) => {
                    with_library("Kermes, always", cluster)?
                }
                (Kind::KermesLibrbd, Clusters { kermes: Some(cluster), .. }) => {
                    with_image("Kermes, librbd", cluster, cluster.osd_pids()?, &image, mib)?
                }
                (Kind::Ceph, Clusters { ceph: Some(peer), .. }) => {
                    with_image(&peer.version()?, peer, peer.osd_pids(), &image, mib)?
                }
                _ => unreachable!("the cluster of each system has been started"),
            };
            systems.push(System { images: Some(self.image_commands()), ..system });
        }
        Ok(systems)
    }

    fn image_commands(&self) -> ImageCommands {
        let layout = format!("--object-size {}", self.object_size);
        ImageCommands {
            fio: fio_options("{image}"),
            create: format!("rbd create {layout} --size {{mib}}M {{image}}"),
            snapshot: "rbd snap create {image}@{snapshot}".into(),
            clone: format!(
                "rbd clone {layout} --rbd-default-clone-format 2 {{parent}}@{{snapshot}} {{image}}"
            ),
            remove: "rbd snap purge {image} && rbd rm {image}".into(),
        }
    }

    /// Applies `--qos` to the image whose name begins with `stem`, and waits until the rule is in force.
    pub fn set_rule(&self, clusters: &Clusters, stem: &str) -> anyhow::Result<()> {
        let Some(setting) = &self.qos else { return Ok(()) };
        let index = self.start.iter().position(|kind| *kind == Kind::Kermes);
        let (index, cluster) =
            index.zip(clusters.kermes.as_ref()).context("--qos needs --start kermes")?;
        cluster.ok(&format!("ceph osd qos set image rbd/{stem}{index} {setting}"))?;
        retry(|| {
            ensure!(
                cluster.ok("ceph osd qos ls")?.contains("in force"),
                "the rule is not in force"
            );
            Ok(())
        })
        .map(drop)
    }

    fn start_kermes(&self, directory: &Path, port: u16) -> anyhow::Result<Cluster> {
        let Self { osds, size, osd_size, .. } = self;
        let usual = format!(
            "--port {port} --osds {osds} --osd-size {osd_size}GiB --pool rbd:{size}:32 --preallocate"
        );
        let up: Vec<&str> = usual.split(' ').chain(self.up.iter().map(String::as_str)).collect();
        let (cluster, _) = Cluster::up(directory, &up)?;

        for option in &self.osd_option {
            cluster.ok(&format!("ceph config set osd {}", option.replacen('=', " ", 1)))?;
        }
        Ok(cluster)
    }

    fn start_ceph(&self, directory: &Path) -> anyhow::Result<Peer> {
        if let Some(why) = peer::missing() {
            bail!(why);
        }
        let options = PeerOptions {
            port: self.port + 500,
            osds: self.osds,
            size: self.size,
            pools: &[("rbd", 32)],
            osd_gib: self.osd_size,
            preallocate: true,
        };
        Peer::up(directory, &options)
    }
}

fn fio_options(image: &str) -> Vec<String> {
    let options = format!("--ioengine=rbd --clientname=admin --pool=rbd --rbdname={image}");
    options.split(' ').map(str::to_owned).collect()
}

/// As [`with_image`], but fio runs under `kermes run`.
pub fn with_own_library(
    name: &str,
    cluster: &Cluster,
    image: &str,
    mib: u64,
) -> anyhow::Result<System> {
    let prefix =
        [&kermes().display().to_string(), "run", "--no-fallback", "--"].map(str::to_owned).into();
    Ok(System { prefix, ..with_image(name, cluster, cluster.osd_pids()?, image, mib)? })
}

/// Creates an image with the default features, and describes it as a disk of fio's engine `rbd`.
pub fn with_image(
    name: &str,
    cluster: &dyn Shell,
    pids: Vec<u32>,
    image: &str,
    mib: u64,
) -> anyhow::Result<System> {
    cluster.ok(&format!("rbd create --size {mib}M {image}"))?;
    let env = [
        ("CEPH_CONF".to_owned(), cluster.dir().join("ceph.conf").display().to_string()),
        // With librbd's cache a completed write would not be durable.
        ("CEPH_ARGS".to_owned(), "--rbd-cache=false".to_owned()),
    ];
    Ok(System {
        name: name.to_owned(),
        fio: fio_options(image),
        env: env.into(),
        pids,
        ..System::default()
    })
}
