//! `kermes osd list`.

use crate::host::OsdDirectory;
use crate::monitors::Monitors;
use crate::owner::{self, live_uuid};
use crate::systemd::{Daemon, Process};
use clap::Args;
use cli::connect::{Format, FormatArgs, human_bytes};
use maps::OsdMap;
use serde::Serialize;
use std::io::{Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;
use storetool::{Blank, Label};
use types::table::Align::{Left, Right};
use types::table::Table;
use types::{Fsid, OsdId};

/// How long the monitors may take before the disks are listed without them.
const PATIENCE: Duration = Duration::from_secs(10);

/// List the disks of this host, each with its OSD and its state.
///
/// It shows all disks of OSDs, the disks that `kermes osd add --all` considers, and this host's OSDs whose disks
/// are missing. It changes nothing, and also works without the monitors.
#[derive(Debug, Args)]
pub struct ListArgs {
    #[command(flatten)]
    format: FormatArgs,
}

#[derive(Default, Serialize)]
struct Row {
    device: Option<PathBuf>,
    size_bytes: Option<u64>,
    osd: Option<u32>,
    uuid: Option<String>,
    encrypted: bool,
    /// One word of the table in docs/operating.md.
    state: &'static str,
    detail: String,
}

struct Cluster {
    monitors: Monitors,
    map: OsdMap,
}

pub async fn run(args: &ListArgs) -> anyhow::Result<()> {
    // Any other user would see no label, and take every OSD for missing.
    let user = std::os::unix::fs::MetadataExt::uid(&Path::new("/proc/self").metadata()?);
    anyhow::ensure!(user == 0, "this command needs root");
    let connected = async {
        let monitors = Monitors::connect_to_read(PATIENCE).await?;
        anyhow::Ok(Cluster { map: monitors.map().await?, monitors })
    };
    let cluster = connected
        .await
        .map_err(|why| runtime::reportln!("the states of OSDs are unknown: {why:#}"))
        .ok();
    let (disks, mut rows) = (storetool::labelled_disks()?, Vec::new());
    for (path, label) in &disks {
        let mut row = Row { encrypted: label.is_encrypted, ..Row::of_disk(path) };
        row.describe_osd(cluster.as_ref(), label.osd, Some(label.uuid), Some(label)).await?;
        rows.push(row);
    }
    for path in crate::unused::candidates(Path::new("/sys")) {
        if disks.iter().all(|(labelled, _)| *labelled != path) {
            rows.push(match Blank::examine(&path, false) {
                Ok(_) => Row { state: "blank", ..Row::of_disk(&path) },
                Err(why) => {
                    Row { state: "unavailable", detail: format!("{why:#}"), ..Row::of_disk(&path) }
                }
            });
        }
    }
    for directory in OsdDirectory::all() {
        let (osd, uuid) = (OsdId(directory.0), directory.uuid());
        if !disks.iter().any(|(_, label)| directory.fits(label)) {
            let mut row = Row { encrypted: directory.lockbox_keyring().exists(), ..Row::default() };
            row.describe_osd(cluster.as_ref(), osd, uuid, None).await?;
            rows.push(row);
        }
    }
    rows.sort_by_key(|row| (row.device.is_none(), row.device.clone(), row.osd));
    match args.format.format {
        Format::Json => println!("{}", serde_json::to_string(&rows)?),
        Format::Plain => print(&rows),
    }
    Ok(())
}

impl Row {
    fn of_disk(path: &Path) -> Self {
        let size = std::fs::File::open(path).and_then(|mut disk| disk.seek(SeekFrom::End(0)));
        Self { device: Some(path.to_owned()), size_bytes: size.ok(), ..Self::default() }
    }

    async fn describe_osd(
        &mut self,
        cluster: Option<&Cluster>,
        osd: OsdId,
        uuid: Option<Fsid>,
        label: Option<&Label>,
    ) -> anyhow::Result<()> {
        self.osd = Some(osd.0);
        self.uuid = uuid.map(|uuid| uuid.to_string());
        self.state = "unknown";
        let Some(Cluster { monitors, map }) = cluster else { return Ok(()) };
        let is_live =
            live_uuid(map, osd.0).is_some_and(|live| uuid.is_none_or(|uuid| uuid == live));
        let other_host = if is_live { owner::other_host(monitors, map, osd).await? } else { None };
        let is_stopped =
            Daemon::Osd(osd.0).unit().is_ok_and(|unit| unit.process == Process::Stopped);
        let membership = if map.is_in(osd) { "in" } else { "out" }.to_owned();
        (self.state, self.detail) = match (label, other_host) {
            (Some(label), _) if label.cluster != map.fsid => {
                ("foreign", format!("of cluster {}", label.cluster))
            }
            _ if !is_live => ("retired", "destroyed or purged".into()),
            (_, Some(host)) => ("moved", format!("last started on {host}")),
            _ if map.is_up(osd) => ("up", membership),
            (None, _) => ("missing", membership),
            _ if is_stopped => ("stopped", membership),
            _ => ("down", membership),
        };
        Ok(())
    }
}

fn print(rows: &[Row]) {
    let device =
        |row: &Row| row.device.as_ref().map_or("-".into(), |path| path.display().to_string());
    let mut table = Table::of(&[
        ("DEVICE", Left),
        ("OSD", Right),
        ("ENCRYPTED", Left),
        ("SIZE", Right),
        ("STATE", Left),
        ("DETAIL", Left),
    ]);
    for row in rows {
        let osd = row.osd.map_or("-".into(), |id| id.to_string());
        let encrypted = row.osd.map_or("-", |_| if row.encrypted { "yes" } else { "no" });
        let size = row.size_bytes.map_or("-".into(), human_bytes);
        table.row([device(row), osd, encrypted.into(), size, row.state.into(), row.detail.clone()]);
    }
    print!("{}", table.render_trimmed());
}
