//! `--format xml` and `xml-pretty`. Handlers produce JSON, which is converted here.
//!
//! Ceph's XML has the same tree as its JSON, and names what JSON leaves unnamed: the root and the
//! elements of each list. The tables hold those names as Ceph 16.2.15 prints them.

use super::Args;
use serde_json::Value;

/// Name of the root, and the commands that have it. `LIST/ELEMENT` is the root of a list. Of
/// several alternatives the first that fits is used; `$ARGUMENT` fits if that argument is given.
#[rustfmt::skip]
const ROOTS: &[(&str, &[&str])] = &[
    ("$app $pool pools", &["osd pool application get"]),
    ("$property", &["mgr count-metadata", "mon count-metadata", "osd count-metadata"]),
    ("$type nodes", &["node ls"]),
    ("auth auth/auth_entities", &["auth export", "auth get", "auth get-key", "auth get-or-create",
        "auth get-or-create-key", "auth list", "auth ls", "auth print-key", "auth print_key"]),
    ("blocklist/entry", &["osd blacklist ls", "osd blocklist ls"]),
    ("ceph_version", &["mgr versions", "mon versions", "osd versions"]),
    ("changesets/changeset", &["config log"]),
    ("config", &["config get"]),
    ("config-key_store", &["config-key dump"]),
    ("config/option", &["config dump"]),
    ("config/value", &["config show", "config show-with-defaults"]),
    ("created_osd", &["osd create", "osd new"]),
    ("crush_classes/class", &["osd crush class ls"]),
    ("crush_map", &["osd crush dump"]),
    ("crush_map_tunables", &["osd crush show-tunables"]),
    ("crush_tree", &["osd crush tree"]),
    ("device devices/device", &["device info", "device ls", "device ls-by-daemon", "device ls-by-host"]),
    ("df", &["osd df"]),
    ("erasure-code-profiles/profile", &["osd erasure-code-profile ls"]),
    ("features", &["features", "mon feature ls"]),
    ("filesystems/filesystem", &["fs ls"]),
    ("fsid", &["fsid"]),
    ("getmaxosd", &["osd getmaxosd"]),
    ("health", &["health"]),
    ("items/item", &["osd crush ls"]),
    ("keys/key", &["config-key list", "config-key ls"]),
    ("mds_stat", &["mds stat"]),
    ("mgr_metadata mgr_metadata/mgr", &["mgr metadata"]),
    ("mgrmap", &["mgr dump"]),
    ("modules", &["mgr module ls"]),
    ("mon_metadata mon_metadata/mon", &["mon metadata"]),
    ("monmap", &["mon dump", "mon stat"]),
    ("ok_to_stop", &["osd ok-to-stop"]),
    ("option", &["config help"]),
    ("options/option", &["config ls"]),
    ("osd_device_classes/osd_device_class", &["osd crush get-device-class"]),
    ("osd_info osds/osd_info", &["osd info"]),
    ("osd_location", &["osd find"]),
    ("osd_map", &["osd map"]),
    ("osd_metadata osd_metadata/osd", &["osd metadata"]),
    ("osd_status", &["osd safe-to-destroy"]),
    ("osdmap", &["osd dump", "osd stat"]),
    ("osds/osd", &["osd crush class ls-osd", "osd ls", "osd ls-tree", "osd numa-status"]),
    ("pg_info", &["osd blocked-by", "osd perf", "pg dump", "pg dump_stuck", "pg ls", "pg ls-by-osd",
        "pg ls-by-pool", "pg ls-by-primary", "pg stat"]),
    ("pg_map", &["pg map"]),
    ("pool", &["osd pool get"]),
    ("pool_quotas", &["osd pool get-quota"]),
    ("pool_stats/pool", &["osd pool stats"]),
    ("pools/pool", &["osd lspools", "osd pool ls"]),
    ("profile", &["osd erasure-code-profile get"]),
    ("quorum_status", &["quorum_status"]),
    ("report", &["report"]),
    ("reweight_by_utilization", &["osd reweight-by-pg", "osd reweight-by-utilization",
        "osd test-reweight-by-pg", "osd test-reweight-by-utilization"]),
    ("rule rules/rule", &["osd crush rule dump"]),
    ("rules/name", &["osd crush rule list", "osd crush rule ls", "osd crush rule ls-by-class"]),
    ("service_map", &["service dump"]),
    ("service_status", &["service status"]),
    ("services", &["mgr services"]),
    ("stat", &["mgr stat"]),
    ("stats", &["df"]),
    ("status", &["status"]),
    ("tail/entry", &["log last"]),
    ("time_sync", &["time-sync-status"]),
    ("tree", &["osd tree", "osd tree-from"]),
    ("tunable", &["osd crush get-tunable"]),
    ("utilization", &["osd utilization"]),
    ("version", &["version", "versions"]),
    ("weight_sets/pool", &["osd crush weight-set ls"]),
];

/// Name of a list's elements, and the lists that have it. `PARENT/LIST` takes precedence over
/// `LIST`, and that over `PARENT/*`. The elements of other lists are called `item`.
#[rustfmt::skip]
const ELEMENTS: &[(&str, &[&str])] = &[
    ("acting_osd", &["pg_map/acting"]),
    ("addr", &["addrvec"]),
    ("auth_entities", &["auth_dump"]),
    ("bit_flag", &["optional", "persistent", "quorum_mon", "required", "supported"]),
    ("bucket", &["buckets"]),
    ("change", &["changes"]),
    ("child", &["children"]),
    ("count", &["report/num_pg_by_osd", "report/num_pg_by_state"]),
    ("detail_item", &["detail"]),
    ("device", &["devices"]),
    ("flag", &["crush_node_flags/*", "device_class_flags/*", "flags_set"]),
    ("group", &["features/*"]),
    ("id", &["status/quorum_names"]),
    ("mgr", &["mgr/*"]),
    ("module", &["always_on_modules", "always_on_modules/*", "available_modules", "disabled_modules",
        "enabled_modules", "modules"]),
    ("mon", &["mon/*", "mons", "quorum", "quorum_names"]),
    ("mute", &["mutes"]),
    ("option", &["flags"]),
    ("osd", &["acting", "blocked_by", "hb_peers", "ok_to_stop/osds", "osd/*", "osd_blocked_by_infos",
        "osd_metadata", "osd_perf_infos", "osd_status/*", "reweights", "up"]),
    ("osd_info", &["osds"]),
    ("osd_stat", &["osd_stats"]),
    ("pg", &["ok_to_stop/*"]),
    ("pg_stat", &["pg_stats", "stuck_pg_stats"]),
    ("pgs_by_state_element", &["pgs_by_state"]),
    ("pool", &["pools"]),
    ("pool_snap_info", &["pool_snaps"]),
    ("pool_stat", &["pool_stats"]),
    ("rank", &["status/quorum"]),
    ("rule", &["rules"]),
    ("state", &["num_pg_by_state", "state"]),
    ("step", &["steps"]),
    ("type", &["types"]),
    ("up_osd", &["pg_map/up"]),
    ("xinfo", &["osd_xinfo"]),
];

fn lookup(table: &[(&'static str, &[&str])], key: &str) -> Option<&'static str> {
    table.iter().find(|(_, keys)| keys.contains(&key)).map(|(name, _)| *name)
}

/// Whether Ceph has an XML form of this command's output.
pub fn exists_for(prefix: &str) -> bool {
    lookup(ROOTS, prefix).is_some()
}

/// The output of a command as XML. `None` if it has no XML form.
pub fn render(args: &Args, value: &Value, pretty: bool) -> Option<String> {
    let (root, element) = root(args, value.is_array(), &value[0])?;
    let mut out = String::new();
    Writer::new(&mut out, pretty).element(&root, &element, value, 0);
    Some(out)
}

/// The name of a command's root, and if that is a list, of its elements. `first` is the first of those, if it is known.
pub fn root(args: &Args, is_list: bool, first: &Value) -> Option<(String, String)> {
    let fits = |root: &str| match root.strip_prefix('$') {
        Some(argument) => args.text(argument).filter(|text| text != "all"),
        None => (root.contains('/') == is_list).then(|| root.to_owned()),
    };
    let root = lookup(ROOTS, args.prefix())?.split(' ').find_map(fits)?;
    let (root, element) = match root.split_once('/').filter(|_| is_list) {
        Some(("pools", _)) if first.is_string() => ("pools", "pool_name"),
        Some(names) => names,
        None => (root.as_str(), ""),
    };
    Some((root.to_owned(), element.to_owned()))
}

pub struct Writer<'a> {
    out: &'a mut String,
    pretty: bool,
}

impl<'a> Writer<'a> {
    pub fn new(out: &'a mut String, pretty: bool) -> Self {
        Self { out, pretty }
    }

    /// Writes `value` as `name`. If it is a list, its elements are called `element`.
    pub fn element(&mut self, name: &str, element: &str, value: &Value, depth: usize) {
        match value {
            Value::Object(fields) => {
                self.open(name, depth);
                for (key, field) in fields {
                    let element = if field.is_array() { element_name(name, key) } else { "" };
                    self.element(key, element, field, depth + 1);
                }
                self.close(name, depth);
            }
            Value::Array(items) => {
                self.open(name, depth);
                items.iter().for_each(|item| self.element(element, "item", item, depth + 1));
                self.close(name, depth);
            }
            Value::String(text) => self.leaf(name, text, depth),
            Value::Null => self.leaf(name, "", depth),
            number_or_bool => self.leaf(name, &number_or_bool.to_string(), depth),
        }
    }

    /// Begins an element that contains others.
    pub fn open(&mut self, name: &str, depth: usize) {
        self.line(depth, |writer| writer.out.extend(["<", &tag(name), ">"]));
    }

    pub fn close(&mut self, name: &str, depth: usize) {
        self.line(depth, |writer| writer.out.extend(["</", &tag(name), ">"]));
    }

    fn leaf(&mut self, name: &str, text: &str, depth: usize) {
        let tag = tag(name);
        self.line(depth, |writer| {
            writer.out.extend(["<", &tag, ">"]);
            writer.text(text);
            writer.out.extend(["</", &tag, ">"]);
        });
    }

    fn line(&mut self, depth: usize, write: impl FnOnce(&mut Self)) {
        self.out.extend(std::iter::repeat_n(' ', if self.pretty { depth } else { 0 }));
        write(self);
        self.out.extend(self.pretty.then_some('\n'));
    }

    fn text(&mut self, text: &str) {
        for c in text.chars() {
            match c {
                '<' => self.out.push_str("&lt;"),
                '>' => self.out.push_str("&gt;"),
                '&' => self.out.push_str("&amp;"),
                '"' => self.out.push_str("&quot;"),
                '\'' => self.out.push_str("&apos;"),
                // XML 1.0 cannot represent other control characters, not even escaped.
                c if c < ' ' && !matches!(c, '\t' | '\n' | '\r') => self.out.push('\u{fffd}'),
                c => self.out.push(c),
            }
        }
    }
}

pub fn element_name(parent: &str, list: &str) -> &'static str {
    let keys = [format!("{parent}/{list}"), list.to_owned(), format!("{parent}/*")];
    keys.iter().find_map(|key| lookup(ELEMENTS, key)).unwrap_or("item")
}

/// A JSON key as a legal element name. Ceph prints keys such as version strings unchanged, which
/// no XML parser accepts.
fn tag(key: &str) -> String {
    let legal = |c: char| if c.is_ascii_alphanumeric() || "-._".contains(c) { c } else { '_' };
    let needs_prefix = !key.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    needs_prefix.then_some('_').into_iter().chain(key.chars().map(legal)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::table;
    use serde_json::json;

    fn xml(command: Value, value: Value, pretty: bool) -> String {
        render(&Args::parse(&[command.to_string()]).unwrap(), &value, pretty).unwrap()
    }

    #[test]
    fn roots_and_list_elements_have_cephs_names() {
        assert_eq!(
            xml(json!({"prefix": "df"}), json!({"pools": [{"id": 1}]}), false),
            "<stats><pools><pool><id>1</id></pool></pools></stats>"
        );
        assert_eq!(
            xml(json!({"prefix": "osd pool ls"}), json!(["a<b"]), true),
            "<pools>\n <pool_name>a&lt;b</pool_name>\n</pools>\n"
        );
        assert_eq!(
            xml(json!({"prefix": "node ls", "type": "osd"}), json!({"1 h": [0]}), false),
            "<osd><_1_h><osd>0</osd></_1_h></osd>"
        );
    }

    #[test]
    fn every_root_belongs_to_a_command() {
        for prefix in ROOTS.iter().flat_map(|(_, prefixes)| *prefixes) {
            assert!(table::implemented().any(|spec| spec.prefix == *prefix), "{prefix}");
        }
    }
}
