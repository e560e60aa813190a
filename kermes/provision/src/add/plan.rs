//! The table that `kermes osd add` prints: each disk, and the OSD that it has or would get.

use cli::connect::{Format, human_bytes};
use client::files;
use messenger::auth::AuthName;
use serde::Serialize;
use std::path::{Path, PathBuf};
use storetool::Blank;
use types::EntityKind;
use types::table::Align::{Left, Right};
use types::table::Table;

#[derive(Debug, Serialize)]
pub struct Plan {
    pub device: PathBuf,
    /// `None` until the monitors have given it an ID.
    pub osd: Option<u32>,
    pub encrypted: bool,
    /// This run has changed something.
    pub changed: bool,
    /// `None` for a disk that is not blank.
    #[serde(flatten)]
    resources: Option<Resources>,
    /// The disk holds a complete OSD that does not run on this host.
    #[serde(skip)]
    pub is_dormant: bool,
}

/// What a new OSD takes, unless its unit has options or the monitors' configuration says otherwise.
#[derive(Debug, Serialize)]
struct Resources {
    size_bytes: u64,
    class: String,
    cores: u16,
    memory_bytes: u64,
}

impl Plan {
    pub fn new(device: &Path, blank: Option<Blank>) -> anyhow::Result<Self> {
        let resources = blank.map(|blank| Resources::of(device, blank)).transpose()?;
        let device = device.to_owned();
        Ok(Self {
            device,
            osd: None,
            encrypted: false,
            changed: false,
            resources,
            is_dormant: false,
        })
    }

    /// The size of a blank disk.
    pub fn size_bytes(&self) -> Option<u64> {
        self.resources.as_ref().map(|resources| resources.size_bytes)
    }

    pub fn print(&self, format: Format) {
        print(std::slice::from_ref(self), format);
    }
}

impl Resources {
    fn of(device: &Path, blank: Blank) -> anyhow::Result<Self> {
        let conf = files::conf_at(Path::new(crate::host::CONF))?;
        let entity = files::entity(AuthName::new(EntityKind::Osd, ""));
        let class = conf.get(&entity, "crush_device_class");
        let memory = cli::daemon::setting(&conf, &entity, "osd_memory_target")?;
        Ok(Self {
            size_bytes: blank.bytes,
            class: class.unwrap_or_else(|| runtime::device_class::device_class(device).to_owned()),
            cores: blank.cores,
            memory_bytes: memory
                .map_or_else(|| default_memory(device), |text| Ok(text.parse()?))?,
        })
    }
}

fn default_memory(device: &Path) -> anyhow::Result<u64> {
    let option = types::options::find("osd_memory_target").expect("OSDs read it");
    let share = storetool::Host::current().memory_share(device);
    Ok(share.unwrap_or(0).max(option.default.parse()?))
}

pub fn print(plans: &[Plan], format: Format) {
    if format == Format::Json {
        return println!("{}", serde_json::json!(plans));
    }
    let mut table = Table::of(&[
        ("DEVICE", Left),
        ("OSD", Right),
        ("ENCRYPTED", Left),
        ("SIZE", Right),
        ("CLASS", Left),
        ("CORES", Right),
        ("MEMORY", Right),
    ]);
    for plan in plans {
        let osd = plan.osd.map_or("new".into(), |id| id.to_string());
        let [size, class, cores, memory] = match &plan.resources {
            Some(r) => [
                human_bytes(r.size_bytes),
                r.class.clone(),
                r.cores.to_string(),
                human_bytes(r.memory_bytes),
            ],
            None => ["-"; 4].map(str::to_owned),
        };
        let encrypted = if plan.encrypted { "yes" } else { "no" };
        table.row([
            plan.device.display().to_string(),
            osd,
            encrypted.into(),
            size,
            class,
            cores,
            memory,
        ]);
    }
    print!("{}", table.render_trimmed());
}
