//! The table of commands, and `get_command_descriptions` made from it.
//!
//! Commands that Ceph's manager serves carry the flag that sends them to its address ([`of_manager`]).

use super::{
    Args, Cx, Handler, Outcome, Reply, absent, auth, autoscale, balancer, blocklist, ciphers,
    config, cores, crash, crush, crush_edit, crush_show, devices, force, fs, image_stats, iostat,
    key_rotation, limits, logs, mgr, mon, mute, nvmeof, of_manager, osd, osd_create, osd_flags,
    osd_groups, osd_guards, osd_show, pg, pg_ls, pool, pool_app, pool_erasure, pool_snaps,
    pool_vars, report, reweight, scrub, status, telemetry, xml,
};
use serde_json::{Map, Value, json};

/// The `ceph` program sends such a command to the manager.
const MGR: u32 = 1 << 3;
/// The `ceph` program repeats such a command until it is stopped.
const POLL: u32 = 1 << 4;

/// One command: its words, arguments, what a caller must be allowed, and who carries it out.
#[derive(Clone, Copy)]
pub struct Spec {
    /// Words separated by blanks.
    pub prefix: &'static str,
    /// `name:Type,key=value,... name:Type ...` as Ceph's signatures name them.
    pub args: &'static str,
    /// Service whose capability counts: `mon`, `osd`, `auth`, ...
    pub module: &'static str,
    /// Letters of `rwx`.
    pub perm: &'static str,
    pub help: &'static str,
    pub run: Handler,
}

impl Spec {
    /// The command changes something: it waits for its turn in the log.
    pub fn writes(&self) -> bool {
        self.perm.contains('w')
    }

    /// Runs the handler. Its reply still needs [`Spec::convert`].
    pub fn execute(&self, cx: &mut Cx<'_>, args: &Args) -> Outcome {
        match asks_for_xml(args) {
            None => (self.run)(cx, args),
            Some(pretty) if xml::exists_for(self.prefix) => (self.run)(cx, &args.for_xml(pretty)),
            // Ceph prints the plain form of these commands too.
            Some(_) => (self.run)(cx, &args.with_format("plain")),
        }
    }

    /// Converts JSON output if the caller has asked for XML. A long document is XML already.
    pub fn convert(&self, args: &Args, reply: Reply) -> Reply {
        let Some(pretty) = asks_for_xml(args) else { return reply };
        if !xml::exists_for(self.prefix) {
            return match reply.status.is_empty() && !reply.data.is_empty() {
                true => reply.with_status(format!("`{}` has no XML form", self.prefix)),
                false => reply,
            };
        }
        // Bare values, such as that of `config get WHO KEY`, are the same in every format.
        let is_bare = args.has("key");
        let json = serde_json::from_slice(&reply.data).ok();
        let json =
            json.filter(|_| !is_bare || matches!(self.prefix, "config help" | "config-key dump"));
        match json.and_then(|json| xml::render(args, &json, pretty)) {
            Some(text) => Reply { data: text.into_bytes(), ..reply },
            None => reply,
        }
    }

    fn flags(&self) -> u32 {
        let poll = if self.prefix == "iostat" { POLL } else { 0 };
        poll | of_manager::service_and_module(self).map_or(0, |_| MGR)
    }
}

/// If the caller has asked for XML, whether for the indented form.
fn asks_for_xml(args: &Args) -> Option<bool> {
    let format = args.text("format").filter(|format| format == "xml" || format == "xml-pretty");
    format.map(|format| format == "xml-pretty")
}

/// One row of a table.
pub const fn cmd(
    prefix: &'static str,
    args: &'static str,
    module: &'static str,
    perm: &'static str,
    help: &'static str,
    run: Handler,
) -> Spec {
    Spec { prefix, args, module, perm, help, run }
}

const TABLES: &[&[Spec]] = &[
    status::COMMANDS,
    mute::COMMANDS,
    report::COMMANDS,
    mon::COMMANDS,
    super::elections::COMMANDS,
    super::stretch::COMMANDS,
    mgr::COMMANDS,
    mgr::schedule::COMMANDS,
    mgr::snap_schedule::COMMANDS,
    mgr::task::COMMANDS,
    autoscale::COMMANDS,
    balancer::COMMANDS,
    cores::COMMANDS,
    crash::COMMANDS,
    super::service::COMMANDS,
    devices::COMMANDS,
    image_stats::COMMANDS,
    iostat::COMMANDS,
    telemetry::COMMANDS,
    osd_show::COMMANDS,
    osd_groups::COMMANDS,
    osd_guards::COMMANDS,
    osd::COMMANDS,
    osd_create::COMMANDS,
    osd_flags::COMMANDS,
    blocklist::COMMANDS,
    super::qos::COMMANDS,
    reweight::COMMANDS,
    pool::COMMANDS,
    super::namespace_quotas::COMMANDS,
    pool_vars::COMMANDS,
    pool_app::COMMANDS,
    pool_erasure::COMMANDS,
    pool_snaps::COMMANDS,
    crush::COMMANDS,
    crush_edit::COMMANDS,
    crush_show::COMMANDS,
    pg::COMMANDS,
    scrub::COMMANDS,
    force::COMMANDS,
    pg_ls::COMMANDS,
    fs::create::COMMANDS,
    fs::settings::COMMANDS,
    fs::show::COMMANDS,
    fs::daemons::COMMANDS,
    fs::volumes::COMMANDS,
    nvmeof::subsystems::COMMANDS,
    nvmeof::namespaces::COMMANDS,
    nvmeof::listeners::COMMANDS,
    nvmeof::hosts::COMMANDS,
    nvmeof::gateways::COMMANDS,
    auth::COMMANDS,
    key_rotation::COMMANDS,
    ciphers::COMMANDS,
    config::COMMANDS,
    logs::COMMANDS,
];

pub fn implemented() -> impl Iterator<Item = &'static Spec> {
    TABLES.iter().flat_map(|table| table.iter())
}

/// The commands that are implemented, then those that are refused by name.
pub fn all() -> impl Iterator<Item = &'static Spec> {
    let is_refused = |absent: &&Spec| implemented().all(|spec| spec.prefix != absent.prefix);
    implemented().chain(absent::COMMANDS.iter().filter(is_refused))
}

/// The command with these words, or its refusal. Where two share them (`osd crush set`), `has_arg`
/// decides.
pub fn find(prefix: &str, has_arg: impl Fn(&str) -> bool) -> Option<&'static Spec> {
    let mut candidates = implemented().filter(|spec| spec.prefix == prefix);
    let Some(first) = candidates.next() else { return absent::find(prefix) };
    match candidates.next() {
        Some(second) if !first_arg(first).is_some_and(&has_arg) => Some(second),
        _ => Some(first),
    }
}

fn first_arg(spec: &Spec) -> Option<&'static str> {
    spec.args.split(':').next().filter(|name| !name.is_empty())
}

/// `get_command_descriptions`: `{"cmd000": {"sig": [...], "help", "module", "perm", "flags"}, ...}`.
pub fn descriptions() -> Value {
    let mut out = Map::new();
    for (index, spec) in all().enumerate() {
        let mut sig: Vec<Value> = spec.prefix.split(' ').map(Value::from).collect();
        sig.extend(spec.args.split_whitespace().map(describe));
        out.insert(
            format!("cmd{index:03}"),
            json!({"sig": sig, "help": spec.help, "module": spec.module, "perm": spec.perm, "flags": spec.flags()}),
        );
    }
    Value::Object(out)
}

/// One argument, `name:Type,key=value`, as an object with its keys in order.
pub(super) fn describe(arg: &str) -> Value {
    let mut parts = arg.split(',');
    let head = parts.next().unwrap_or_default();
    let (name, kind) = head.split_once(':').unwrap_or((head, "String"));
    let mut pairs = vec![("name", name.to_owned()), ("type", format!("Ceph{kind}"))];
    for part in parts {
        // Clients do not know this key.
        if let Some((key, value)) = part.split_once('=').filter(|it| it.0 != limits::MAX_KEY) {
            pairs.push((key, value.to_owned()));
        }
    }
    pairs.sort();
    Value::Object(pairs.into_iter().map(|(k, v)| (k.to_owned(), Value::from(v))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_have_the_shape_that_clients_parse() {
        let all = descriptions();
        let first = &all["cmd000"];
        assert!(first["sig"][0].is_string() && first["help"].is_string());
        for (name, entry) in all.as_object().unwrap() {
            assert!(name.len() == 6 && name.starts_with("cmd"), "{name}");
            assert!(entry["flags"] == 0 || entry["flags"] == MGR || entry["sig"][0] == "iostat");
            for part in entry["sig"].as_array().unwrap() {
                let ok = part.is_string() || (part["name"].is_string() && part["type"].is_string());
                assert!(ok, "{entry}");
            }
        }
        assert_eq!(
            describe("weight:Float,range=0.0|1.0,req=false").to_string(),
            r#"{"name":"weight","range":"0.0|1.0","req":"false","type":"CephFloat"}"#
        );
    }

    #[test]
    fn every_command_is_found_and_only_osd_crush_set_is_there_twice() {
        let mut seen = std::collections::BTreeMap::new();
        for spec in all() {
            *seen.entry(spec.prefix).or_insert(0) += 1;
            assert!(spec.perm.chars().all(|c| "rwx".contains(c)), "{}", spec.prefix);
        }
        let twice: Vec<_> = seen.iter().filter(|(_, n)| **n > 1).map(|(p, _)| *p).collect();
        assert_eq!(twice, ["osd crush set"]);
        assert!(find("osd crush set", |a| a == "id").unwrap().args.contains("weight"));
        assert!(!find("osd crush set", |_| false).unwrap().args.contains("weight"));
        assert!(find("no such command", |_| false).is_none());
    }
}
