//! How a client reaches OSDs: with how many sockets, and whether over RDMA (docs/rdma.md).

use crate::SetupError;
use objecter::{ClientConfig, SocketBudget};
use runtime::rdma::{RdmaConfig, Settings};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

/// The option that overrides `ms_type`. A device alone chooses nothing, because OSDs read the same name from `[global]`.
pub const TRANSPORT: &str = "kermes_transport";
/// Less than the objecter waits for a core of an OSD, so that TCP is still tried there.
const PATIENCE: Duration = Duration::from_millis(700);

/// The sessions with single cores of all clients in this process leave half of its descriptors to the program.
pub(crate) static SOCKET_BUDGET: LazyLock<SocketBudget> =
    LazyLock::new(|| SocketBudget::new(runtime::limits::descriptors_max() / 2));

/// The RDMA settings of a client with these options, or `None` for TCP.
///
/// # Errors
/// An option has an invalid value.
pub fn rdma_config(
    options: &BTreeMap<String, String>,
    client: &ClientConfig,
) -> Result<Option<RdmaConfig>, SetupError> {
    let setting = |name: &str| options.get(name).cloned();
    match options.get(TRANSPORT).map(|text| text.trim()) {
        None if Settings::is_chosen(setting, "ms_public_type") => {}
        None | Some("tcp") => return Ok(None),
        Some("rdma") => {}
        Some(other) => {
            return Err(SetupError::Other(format!("{TRANSPORT} = {other}: must be tcp or rdma")));
        }
    }
    let device = Settings::device(setting).unwrap_or_default();
    let settings = Settings::read(setting).map_err(|e| SetupError::Other(e.to_string()))?;
    let monitors = client.monitors.iter().filter_map(|monitor| monitor.msgr2()?.sock);
    Ok(Some(RdmaConfig {
        patience: PATIENCE,
        except: monitors.collect(),
        ..settings.config(&device)
    }))
}
