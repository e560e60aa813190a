//! The audit channel of the cluster log: who ran a command that changes something or reads keys, and who
//! was denied one. The lines have Ceph's form, so that existing parsers work.
//!
//! Everyone with `mon 'allow r'` can read the log, so it never holds a command's input, its output, or a
//! value that may be a secret.

use crate::commands::table::{self, Spec};
use crate::commands::{Args, Outcome};
use crate::session::Session;
use serde_json::{Map, Value};

/// Longer commands are cut: the log is in every monitor's memory.
const COMMAND_BYTES_MAX: usize = 1024;

/// Whether a command changes state, if only by its line in this log.
pub fn is_logged(session: &Session, args: &Args) -> bool {
    table::find(args.prefix(), |name| args.has(name)).is_some_and(|spec| {
        spec.perm.contains(['w', 'x']) || session.check_command(spec, args).is_err()
    })
}

/// The line for a command that the caller's capabilities do not allow.
pub fn denied(session: &Session, spec: &Spec, args: &Args) -> String {
    format!("{} cmd=[{}]:  access denied", origin(session), redacted(spec, args))
}

/// The lines for a command that has run: `dispatch`, and `finished` if it has succeeded.
pub fn ran(session: &Session, spec: &Spec, args: &Args, outcome: &Outcome) -> Vec<String> {
    // What `ceph log` writes names its author already.
    if !spec.perm.contains(['w', 'x']) || spec.prefix == "log" {
        return Vec::new();
    }
    let (origin, command) = (origin(session), redacted(spec, args));
    let finished = outcome.is_ok().then(|| format!("{origin} cmd='[{command}]': finished"));
    [format!("{origin} cmd=[{command}]: dispatch")].into_iter().chain(finished).collect()
}

fn origin(Session { peer, .. }: &Session) -> String {
    let nonce = peer.addrs.0.first().map_or(0, |addr| addr.nonce);
    let socket = std::net::SocketAddr::new(peer.socket.ip(), 0);
    let who = format!("{}.{}", peer.auth_name.kind.name(), peer.global_id);
    format!("from='{who} {socket}/{nonce}' entity='{}'", peer.auth_name)
}

/// The command with those arguments that its signature declares and that cannot hold a secret.
fn redacted(spec: &Spec, args: &Args) -> String {
    let declared =
        |name: &str| spec.args.split_whitespace().any(|a| a.split(':').next() == Some(name));
    let is_shown = |name: &str| match spec.module {
        _ if name == "prefix" => true,
        "config" | "config-key" => ["who", "name", "key", "num"].contains(&name),
        // A secret may also have been given in the wrong place.
        "nvmeof" => {
            let is_secret = |text: String| text.contains("DHHC-") || text.contains("NVMeTLSkey");
            declared(name)
                && !name.ends_with("_key")
                && name != "psk"
                && !args.list(name).into_iter().any(is_secret)
        }
        // `rest` takes the unknown arguments of commands that are only refused.
        _ => declared(name) && name != "rest",
    };
    let mut fields: Map<String, Value> = serde_json::from_str(&args.to_line()).unwrap_or_default();
    fields.retain(|name, _| is_shown(name));
    let fields = fields.iter().map(|(name, value)| format!("\"{name}\": {value}"));
    let mut text = fields.collect::<Vec<_>>().join(", ");
    types::text::shorten(&mut text, COMMAND_BYTES_MAX);
    format!("{{{text}}}")
}
