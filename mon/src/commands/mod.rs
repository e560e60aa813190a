//! Commands as text: a table of signatures ([`table`]), arguments ([`args`]), and one file of handlers
//! per subject. A handler reads committed state, or edits what the next log entry will bring; the reply
//! to one that edits waits until the entry is committed and the maps are out.

mod absent;
pub mod args;
mod auth;
mod autoscale;
mod balancer;
mod blocklist;
mod ciphers;
mod config;
mod cores;
mod crash;
mod crush;
mod crush_edit;
mod crush_show;
mod devices;
mod elections;
mod force;
pub(crate) mod fs;
mod image_stats;
mod iostat;
mod key_rotation;
pub mod limits;
mod listing;
pub mod local;
mod logs;
pub(crate) mod mgr;
pub(crate) mod mon;
mod mute;
mod namespace_quotas;
pub(crate) mod nvmeof;
pub(crate) mod of_manager;
mod osd;
mod osd_create;
mod osd_flags;
mod osd_groups;
mod osd_guards;
mod osd_show;
mod pg;
mod pg_ls;
mod pool;
mod pool_app;
mod pool_erasure;
mod pool_options;
mod pool_snaps;
mod pool_vars;
mod qos;
mod report;
mod reweight;
mod scrub;
mod service;
mod status;
mod stretch;
pub mod table;
mod telemetry;
mod xml;

pub use crate::VERSION;
pub use crate::failure::Failure;
pub use crate::reply::{Outcome, Reply};
pub use args::{Args, Format};
pub(crate) use crush::{kind, name, walk};
pub(crate) use status::{PoolSpace, pool_spaces};

use crate::services::Services;
use crate::viewer::Viewer;
use bytes::Bytes;
use maps::json::pretty;
use messenger::auth::AuthName;
use messenger::messages::PoolOp;
use messenger::messages::pool::pool_op as code;
use serde_json::Value;
use types::time::Now;

pub use types::errno;

/// What a handler works with.
pub struct Cx<'a> {
    pub now: Now,
    pub services: &'a mut Services,
    /// Who asks.
    pub caller: &'a AuthName,
    /// An output that names images or namespaces shows only those that this sees.
    pub viewer: Viewer,
    /// What the caller gave with `-i`.
    pub input: Bytes,
}

pub type Handler = fn(&mut Cx<'_>, &Args) -> Outcome;

/// Whether a command may leave a job in [`Services::listing`] that is worth several turns.
pub fn is_listing(args: &Args) -> bool {
    #[rustfmt::skip]
    const PREFIXES: [&str; 16] = [
        "balancer eval", "balancer optimize", "config dump", "osd cores", "osd crush dump", "osd crush tree", "osd df", "osd dump",
        "osd info", "osd metadata", "osd ok-to-stop", "osd qos ls", "osd safe-to-destroy", "osd tree", "osd tree-from", "report",
    ];
    let (prefix, is_of_one_osd) = (args.prefix(), args.has("id"));
    PREFIXES.contains(&prefix) && !is_of_one_osd
        || ["pg dump", "pg ls"].iter().any(|start| prefix.starts_with(start))
        || is_unconfirmed_removal(args)
}

fn is_unconfirmed_removal(args: &Args) -> bool {
    matches!(args.prefix(), "osd destroy" | "osd purge") && !osd_create::is_confirmed(args)
}

/// Whether a command maps every PG. It then waits for [`OsdService::place_all_pgs`](crate::osd_service::OsdService).
pub fn maps_all_pgs(args: &Args) -> bool {
    let prefix = args.prefix();
    matches!(prefix, "osd ok-to-stop" | "osd safe-to-destroy" | "osd rm" | "balancer optimize")
        || is_unconfirmed_removal(args)
        || prefix.contains("reweight-by-")
        || prefix.strip_prefix("osd pool ").is_some_and(|verb| {
            matches!(verb, "scrub" | "deep-scrub" | "repair") || verb.contains("force-")
        })
}

/// Answers with JSON if the caller asked for it, else with the plain text and a newline at its end.
pub fn answer(
    args: &Args,
    json: impl FnOnce() -> Value,
    plain: impl FnOnce() -> String,
) -> Outcome {
    Ok(Reply::data(match args.format() {
        Format::Plain => {
            let mut text = types::text::escape_lines(&plain()).into_owned();
            if !text.is_empty() && !text.ends_with('\n') {
                text.push('\n');
            }
            text
        }
        Format::Json => json().to_string(),
        Format::JsonPretty => format!("{}\n", pretty(&json())),
    }))
}

/// Answers with the same text in every format, ended by a newline, as modules of Ceph's manager do.
pub fn answer_text(text: impl Into<String>) -> Outcome {
    let mut text = text.into();
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(Reply::data(text))
}

/// Answers with JSON whatever the caller asked for; plain means the indented form.
pub fn answer_json(args: &Args, json: Value) -> Outcome {
    Ok(Reply::data(match args.format() {
        Format::Json => json.to_string(),
        _ => format!("{}\n", pretty(&json)),
    }))
}

/// Carries out a POOLOP: returns the id of a snapshot if it makes one for a client to manage. A failure has a
/// sentence where the operator should hear of it.
pub fn pool_op(services: &mut Services, now: Now, op: &PoolOp) -> Result<Option<u64>, Failure> {
    match op.op {
        code::CREATE | code::DELETE => pool::pool_op(services, now, op)
            .map(|()| None)
            .map_err(|failure| Failure::new(failure.code, "")),
        _ => pool_snaps::pool_op(services, now, op),
    }
}
