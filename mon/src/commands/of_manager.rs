//! The commands that Ceph's manager serves.
//!
//! Monitors carry them out here, but they keep Ceph's access rules: the `ceph` program sends them to the
//! manager's address, where `mgr` capabilities decide. A program that sends one to a monitor instead needs
//! `mon` capabilities, as with Ceph.

use super::Args;
use super::table::Spec;
use std::collections::BTreeMap;

/// The manager's own commands, by their first words.
#[rustfmt::skip]
const NATIVE: &[&str] = &[
    "config show", "config show-with-defaults",
    "device info", "device ls", "device ls-by-daemon", "device ls-by-host",
    "osd blocked-by", "osd deep-scrub", "osd destroy", "osd df", "osd ok-to-stop", "osd perf",
    "osd pool cancel-force-backfill", "osd pool cancel-force-recovery", "osd pool deep-scrub",
    "osd pool force-backfill", "osd pool force-recovery", "osd pool repair", "osd pool scrub",
    "osd pool stats", "osd purge", "osd repair", "osd reweight-by-pg", "osd reweight-by-utilization",
    "osd safe-to-destroy", "osd scrub", "osd test-reweight-by-pg", "osd test-reweight-by-utilization",
    "pg cancel-force-backfill", "pg cancel-force-recovery", "pg debug", "pg deep-scrub", "pg dump",
    "pg dump_json", "pg dump_pools_json", "pg dump_stuck", "pg force-backfill", "pg force-recovery",
    "pg getmap", "pg ls", "pg ls-by-osd", "pg ls-by-pool", "pg ls-by-primary", "pg repair", "pg scrub",
    "pg stat", "service dump", "service status",
];

/// The commands of the manager's modules: their first words, and the module.
const OF_MODULES: &[(&str, &str)] = &[
    ("balancer", "balancer"),
    ("crash", "crash"),
    ("fs clone", "volumes"),
    ("fs quiesce", "volumes"),
    ("fs status", "status"),
    ("fs subvolume", "volumes"),
    ("fs subvolumegroup", "volumes"),
    ("fs volume", "volumes"),
    ("iostat", "iostat"),
    ("osd pool autoscale-status", "pg_autoscaler"),
    ("osd pool get noautoscale", "pg_autoscaler"),
    ("osd pool set noautoscale", "pg_autoscaler"),
    ("osd pool unset noautoscale", "pg_autoscaler"),
    ("osd status", "status"),
    ("progress", "progress"),
    ("rbd", "rbd_support"),
    ("telemetry", "telemetry"),
];

/// The service and the module by which `mgr` capabilities know a command; `None` for a monitor's command.
pub fn service_and_module(spec: &Spec) -> Option<(&'static str, &'static str)> {
    let begins_with = |words: &str| {
        spec.prefix.strip_prefix(words).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    if NATIVE.iter().any(|words| begins_with(words)) {
        let service = ["osd", "pg", "service"].into_iter().find(|word| begins_with(word));
        return Some((service.unwrap_or("mgr"), ""));
    }
    OF_MODULES.iter().find(|(words, _)| begins_with(words)).map(|(_, module)| ("py", *module))
}

/// The pool and namespace that a command about images works on; both are empty for all pools.
pub fn rbd_target(args: &Args) -> Option<BTreeMap<String, String>> {
    let is_listing =
        |words: &str| words.ends_with(" schedule list") || words.ends_with(" schedule status");
    // The argument is chosen by the command, so that a second one cannot stand in for it.
    let place = match args.prefix() {
        // These show only what their caller may see.
        "rbd task list" => return None,
        words if is_listing(words) && args.text("level_spec").unwrap_or_default().is_empty() => {
            return None;
        }
        words if words.starts_with("rbd perf") => args.text("pool_spec").unwrap_or_default(),
        words if words.starts_with("rbd") && words.contains(" schedule ") => {
            // What follows the last slash is an image.
            let level = args.text("level_spec").unwrap_or_default();
            level.rsplit_once('/').map_or(level.as_str(), |(place, _)| place).to_owned()
        }
        words if words.starts_with("rbd task add") => {
            // A command without a valid target is refused by its handler.
            let [pool, namespace, _] = super::mgr::task::target(args).ok()?;
            format!("{pool}/{namespace}")
        }
        // A task is canceled by its ID, and may be of any pool.
        words if words.starts_with("rbd task") => String::new(),
        _ => return None,
    };
    let (pool, namespace) = place.split_once('/').unwrap_or((&place, ""));
    Some([("pool".into(), pool.into()), ("namespace".into(), namespace.into())].into())
}
