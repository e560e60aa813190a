//! Tells systemd that a daemon is ready, as `Type=notify` of its unit asks: one datagram to the socket that
//! NOTIFY_SOCKET names (sd_notify(3)).

use crate::asker::{Asker, What};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

/// How long an OSD waits for monitors before it counts as started. Hosts that start together must not wait
/// for each other.
pub const PATIENCE: Duration = Duration::from_secs(20);
const INTERVAL: Duration = Duration::from_millis(100);

/// Says that a daemon is ready as soon as `is_ready` holds for its answer to `command`, or when it has had
/// time enough. Does nothing where systemd does not ask. Call it on a tokio runtime.
pub fn when_ready(asker: &Asker, command: &'static str, is_ready: fn(&str) -> bool) {
    if socket().is_none() {
        return;
    }
    let asker = asker.clone();
    tokio::spawn(async move {
        let (begin, mut is_late) = (Instant::now(), false);
        while !is_ready(&asker.ask(What::Command(command.into())).await) {
            if !is_late && begin.elapsed() > PATIENCE {
                ready("Started, and waits for the monitors");
                is_late = true;
            }
            tokio::time::sleep(if is_late { 10 * INTERVAL } else { INTERVAL }).await;
        }
        ready("Serves");
    });
}

/// Lets the boot go on, and shows `status`.
pub fn ready(status: &str) {
    if let Some(socket) = socket()
        && let Err(e) = send(&socket, &format!("READY=1\nSTATUS={status}"))
    {
        runtime::reportln!("cannot notify systemd at {socket} that this daemon is ready: {e}");
    }
}

fn socket() -> Option<String> {
    std::env::var("NOTIFY_SOCKET").ok().filter(|name| !name.is_empty())
}

/// Asks systemd to wait longer for a start that is making progress, and shows `status` meanwhile.
pub fn extend_start(status: &str) {
    const EXTENSION: Duration = Duration::from_secs(900);
    if let Some(socket) = socket() {
        let state = format!("EXTEND_TIMEOUT_USEC={}\nSTATUS={status}", EXTENSION.as_micros());
        // Without the extension the daemon is restarted, and continues where it was.
        let _ = send(&socket, &state);
    }
}

/// A name that begins with @ is not in the file system.
fn send(socket: &str, state: &str) -> std::io::Result<()> {
    let address = match socket.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_socket_has_a_path_or_a_name() {
        let name = format!("kermes-notify-{}", std::process::id());
        let path = std::env::temp_dir().join(&name);
        let _ = std::fs::remove_file(&path);
        let abstract_name = SocketAddr::from_abstract_name(&name).unwrap();
        for (address, socket) in [
            (SocketAddr::from_pathname(&path).unwrap(), path.display().to_string()),
            (abstract_name, format!("@{name}")),
        ] {
            let systemd = UnixDatagram::bind_addr(&address).unwrap();
            send(&socket, "READY=1").unwrap();
            let mut buffer = [0; 32];
            let size = systemd.recv(&mut buffer).unwrap();
            assert_eq!(&buffer[..size], b"READY=1");
        }
        std::fs::remove_file(&path).unwrap();
    }
}
