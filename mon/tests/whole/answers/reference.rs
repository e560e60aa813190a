//! The pages in docs/reference are generated here from the tables in the code, which are also
//! compared with Ceph's lists. `UPDATE_EXPECT=1` rewrites the pages.

use mon::commands::{local, table};
use mon::exporter::known::KNOWN;
use mon::health::Severity;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use types::options::{self, By, FOLLOWED, Kind, OptionInfo, When};

const GENERATED: &str =
    "<!-- Generated: UPDATE_EXPECT=1 cargo test -p kermes-mon --test whole reference -->";

fn in_crate(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn check_page(name: &str, body: &str) {
    let (path, page) = (in_crate("../docs/reference").join(name), format!("{body}\n{GENERATED}\n"));
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        return std::fs::write(path, page).expect("the page is writable");
    }
    let stored = std::fs::read_to_string(path).unwrap_or_default();
    let first = page.lines().zip(stored.lines()).find(|(new, old)| new != old);
    assert!(page == stored, "docs/reference/{name} is out of date at {first:#?}\n{GENERATED}");
}

/// The lines `KEY | TEXT` of a file in testdata/commands. The texts of a repeated key are joined.
fn testdata(name: &str) -> BTreeMap<String, String> {
    let text = std::fs::read_to_string(in_crate("testdata/commands").join(name)).expect(name);
    let mut all = BTreeMap::<String, String>::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (key, text) = line.split_once(" |").unwrap_or_else(|| panic!("{name}: {line}"));
        all.entry(key.to_owned()).or_default().push_str(text);
    }
    all.into_iter().map(|(key, text)| (key, text.trim().to_owned())).collect()
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

/// The commands in a reply to `get_command_descriptions`, with their arguments.
fn described(descriptions: &Value) -> BTreeMap<String, Vec<&Value>> {
    let mut all = BTreeMap::<String, Vec<&Value>>::new();
    for command in descriptions.as_object().expect("an object").values() {
        let signature = command["sig"].as_array().expect("a list");
        let words: Vec<&str> = signature.iter().filter_map(Value::as_str).collect();
        all.entry(words.join(" ")).or_default().extend(signature.iter().filter(|a| a.is_object()));
    }
    all
}

fn usage(words: &str, arguments: &[&Value]) -> String {
    let shown = |argument: &&Value| {
        let name = argument["name"].as_str().expect("a name");
        let text = match argument["type"].as_str() {
            Some("CephBool") => format!("--{}", name.replace('_', "-")),
            _ if argument["n"] == "N" => format!("{}...", name.to_uppercase()),
            _ => name.to_uppercase(),
        };
        if argument["req"] == "false" { format!(" [{text}]") } else { format!(" {text}") }
    };
    format!("{words}{}", arguments.iter().map(shown).collect::<String>())
}

/// One section of commands.md. `scope` names the list of Ceph's commands and their differences.
fn command_section(
    scope: &str,
    descriptions: &Value,
    refusal: impl Fn(&str) -> Option<&'static str>,
) -> String {
    let mut ceph = testdata(&format!("ceph-16.2.15-{scope}.txt"));
    if scope == "cluster" {
        for (words, names) in testdata("ceph-20.2.4-cluster.txt") {
            *ceph.entry(words).or_default() += &format!(" {names}");
        }
    }
    let mut differences = testdata(&format!("differences-{scope}.txt"));
    let ours = described(descriptions);
    let mut refused = BTreeMap::<&str, Vec<String>>::new();
    for words in ceph.keys() {
        match refusal(words) {
            Some(why) => refused.entry(why).or_default().push(format!("`{words}`")),
            None => assert!(ours.contains_key(words), "{scope}: implement or refuse `{words}`"),
        }
    }
    let (mut supported, mut different, mut added) = (String::new(), String::new(), String::new());
    for (words, arguments) in ours.iter().filter(|(words, _)| refusal(words).is_none()) {
        let difference = differences.remove(words);
        for name in ceph.get(words).into_iter().flat_map(|names| names.split_whitespace()) {
            assert!(
                difference.is_some() || arguments.iter().any(|argument| argument["name"] == name),
                "`{words}` lacks Ceph's argument {name}: add it, or explain in differences-{scope}.txt"
            );
        }
        let usage = usage(words, arguments);
        match difference {
            Some(text) => writeln!(different, "| `{usage}` | {} |", cell(&text)).unwrap(),
            None if ceph.contains_key(words) => writeln!(supported, "{usage}").unwrap(),
            None => writeln!(added, "{usage}").unwrap(),
        }
    }
    assert!(differences.is_empty(), "{scope}: differences of no command: {differences:?}");
    let mut out = format!(
        "### Supported\n\n```\n{supported}```\n\n\
         ### Different\n\n| command | difference |\n| --- | --- |\n{different}\n\
         ### Added by Kermes\n\n```\n{added}```\n\n\
         ### Refused\n\n| reason | commands |\n| --- | --- |\n"
    );
    for (why, commands) in refused {
        writeln!(out, "| {why} | {} |", commands.join(", ")).unwrap();
    }
    out
}

#[test]
fn every_command_of_ceph_is_implemented_or_refused_with_a_reason() {
    let listed = |table: &'static [(&'static str, &[&str])]| {
        move |words: &str| table.iter().find(|(_, all)| all.contains(&words)).map(|(why, _)| *why)
    };
    let absent = |words: &str| {
        let is_implemented = table::implemented().any(|spec| spec.prefix == words);
        table::find(words, |_| false).filter(|_| !is_implemented).map(|spec| spec.help)
    };
    let page = format!(
        "# Commands\n\n\
         Every command of Ceph 16.2.15, and each that Ceph 20.2.4 adds to the monitor, the manager and its module\n\
         `volumes`, is *supported*, *different* in the way stated, or *refused* with\n\
         EOPNOTSUPP and a reason. `ceph COMMAND --help` shows the types and ranges of the arguments.\n\n\
         Output is plain text, `--format json`, `json-pretty`, `xml` or `xml-pretty`. A command that has no\n\
         XML form in Ceph prints plain text instead, and so does every command for any other format. Characters\n\
         that are illegal in the name of an XML element become `_`. Daemon commands print JSON and refuse XML.\n\n\
         ## ceph\n\n{}\n## ceph tell osd.N, ceph daemon osd.N\n\n{}\n## ceph tell mon.NAME, ceph daemon mon.NAME\n\n{}",
        command_section("cluster", &table::descriptions(), absent),
        command_section("osd", &osd::observe::descriptions(), listed(osd::observe::REFUSED)),
        command_section("mon", &local::descriptions(), listed(local::REFUSED)),
    );
    check_page("commands.md", &page);
}

/// The path and the text of each source file below `directory`, except files and directories of tests.
fn sources(directory: &Path) -> Vec<(PathBuf, String)> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.file_stem().is_some_and(|stem| stem.to_string_lossy().ends_with("tests")) {
            continue;
        }
        if path.is_dir() {
            all.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).expect("a source file");
            all.push((path, text));
        }
    }
    all
}

/// The string literals of the monitor's sources that look like the code of a health check.
fn codes_in_sources() -> BTreeSet<String> {
    let families = ["MON_", "OBJECT_", "OLD_", "OSD_", "PG_", "POOL_", "TOO_"];
    let is_code = |text: &&str| {
        text.chars().all(|c| c.is_ascii_uppercase() || c == '_')
            && families.iter().any(|family| text.starts_with(family))
    };
    let sources = sources(&in_crate("src"));
    let raising = sources.iter().filter(|(_, source)| source.contains("Severity::"));
    raising.flat_map(|(_, source)| source.split('"').filter(is_code)).map(str::to_owned).collect()
}

#[test]
fn every_health_check_has_a_remedy_or_a_reason_for_its_absence() {
    let is_known = |code: &str| KNOWN.iter().any(|known| known.code == code);
    for code in codes_in_sources() {
        assert!(is_known(&code), "add {code} and its remedy to mon/src/exporter/known.rs");
    }
    let mut page = String::from(
        "# Health checks\n\n\
         `ceph health detail` lists the checks that fail. `ceph health mute CODE [TTL]` silences one.\n\n\
         | code | severity | meaning and remedy |\n| --- | --- | --- |\n",
    );
    for known in KNOWN {
        let severity = match known.severity {
            Severity::Ok => "notice",
            Severity::Warn => "warning",
            Severity::Err => "error",
        };
        writeln!(page, "| `{}` | {severity} | {} |", known.code, cell(known.meaning)).unwrap();
    }
    let mut absent = BTreeMap::<String, Vec<String>>::new();
    for (code, why) in testdata("ceph-16.2.15-health.txt") {
        assert_eq!(
            is_known(&code),
            why.is_empty(),
            "ceph-16.2.15-health.txt is wrong about {code}"
        );
        if !why.is_empty() {
            absent.entry(why).or_default().push(format!("`{code}`"));
        }
    }
    page += "\n## Checks of Ceph that are never raised\n\n| codes | reason |\n| --- | --- |\n";
    for (why, codes) in absent {
        writeln!(page, "| {} | {why} |", codes.join(", ")).unwrap();
    }
    check_page("health.md", &page);
}

/// The cells from `option` to `allowed` of an option's row, and its description.
fn option_cells(option: &OptionInfo) -> (String, String) {
    let name = option.name;
    let (description, unit) = match option.kind {
        Kind::Bool | Kind::Text | Kind::Uuid | Kind::Level => (option.help, ""),
        _ => option.help.strip_suffix(')').and_then(|help| help.rsplit_once(" (")).unwrap_or_else(
            || panic!("end the help of {name} with its unit, such as \" (seconds)\""),
        ),
    };
    assert!(!description.is_empty(), "{name} has no help");
    let default = match option.kind {
        Kind::Float => option.default.trim_end_matches('0').trim_end_matches('.'),
        _ => option.default,
    };
    let code =
        |text: &str| if text.is_empty() { String::new() } else { format!("`{}`", cell(text)) };
    let (default, allowed) = (code(default), code(option.limits));
    (format!("`{name}` | {default} | {unit} | {allowed}"), cell(description))
}

#[test]
fn every_option_has_a_description_and_every_number_a_unit() {
    let (mut daemons, mut clients) = (String::new(), String::new());
    for option in FOLLOWED {
        let (cells, description) = option_cells(option);
        if option.by == By::CLIENTS {
            let central = if option.when == When::AnyTime { "yes" } else { "no" };
            writeln!(clients, "| {cells} | {central} | {description} |").unwrap();
            continue;
        }
        let changes = if option.when == When::AnyTime { "yes" } else { "no" };
        let readers = [(By::MON, "mon"), (By::OSD, "osd"), (By::CLIENTS, "clients")].into_iter();
        let readers: Vec<_> =
            readers.filter(|(by, _)| option.by.meets(*by)).map(|(_, n)| n).collect();
        let readers = readers.join(", ");
        writeln!(daemons, "| {cells} | {changes} | {readers} | {description} |").unwrap();
    }
    let page = format!(
        "# Options\n\n\
         These options take effect. Kermes also accepts, checks and stores the other options of Ceph 16, 18 and 20, and passes\n\
         them on to Ceph's clients, metadata servers and gateways, which use theirs as they do with Ceph.\n\n\
         The later source wins: default, `ceph config set`, ceph.conf, `ceph tell DAEMON config set`. Within\n\
         `ceph config set` the more specific section wins: `global`, `client`, `client.rgw`, `client.rgw.host1`. Within a\n\
         section, a mask for a nearer bucket wins (`osd/host:a` over `osd/rack:r1`), then one for a class (`osd/class:ssd`).\n\n\
         Sizes take binary units (`64K` is 65536), other integers decimal ones (`64K` is 64000). Times of the type `secs` take units such as `30m`. Any other number refuses `m`.\n\n\
         ## Monitors and OSDs\n\n\
         An option that cannot change at run time is read at the start, from ceph.conf or the command line only.\n\n\
         | option | default | unit | allowed | changes at run time | read by | description |\n\
         | --- | --- | --- | --- | --- | --- | --- |\n\
         {daemons}\n\
         ## Kermes's clients\n\n\
         `kermes rbd` and [libkermes_rbd.so](../librbd.md) read these when they connect, from ceph.conf and `CEPH_ARGS`. Those marked\n\
         *central* can also be set with `ceph config set client`. `rbd config pool set` overrides the [defaults of images](../images.md#settings).\n\n\
         | option | default | unit | allowed | central | description |\n\
         | --- | --- | --- | --- | --- | --- |\n\
         {clients}"
    );
    check_page("options.md", &page);
}

#[test]
fn every_option_of_ceph_that_the_code_names_is_on_the_page() {
    // These are also names of fields in JSON output.
    let fields = ["osd_data", "osd_objectstore", "osd_uuid"];
    for name in [
        "client",
        "client/cli",
        "client/librbd",
        "client/objecter",
        "client/rbd",
        "common/runtime",
        "kermes",
        "mon",
        "osd",
    ] {
        for (path, source) in sources(&in_crate("..").join(name).join("src")) {
            let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let named = code.split('"').filter(|text| text.contains('_') && !fields.contains(text));
            let missing = named.filter_map(options::find).find(|option| option.help.is_empty());
            assert!(
                missing.is_none(),
                "{} reads {missing:?}: move it to common/types/src/options/followed.rs",
                path.display()
            );
        }
    }
}

/// The description of a metric's row. The metrics of PG states share one, and so do those of flags.
fn shared_help(help: &str) -> &str {
    if help.starts_with("Placement groups whose state includes ") {
        "Placement groups whose state includes the one in the metric's name."
    } else if help.starts_with("1 while the flag ") {
        "1 while the flag in the metric's name is set."
    } else {
        help
    }
}

/// A table of the metrics in Prometheus's text format. Those that differ only in name share a row.
fn metrics_table(exposition: &str) -> String {
    let mut rows = Vec::<(String, String)>::new();
    for metric in exposition.split("# HELP ").skip(1) {
        let mut lines = metric.lines();
        let (name, help) = lines.next().and_then(|line| line.split_once(' ')).expect("a help line");
        let kind = lines.next().and_then(|line| line.rsplit(' ').next()).expect("a type line");
        let sample: Vec<&str> = lines.next().unwrap_or_default().split("=\"").collect();
        let labels =
            sample[..sample.len() - 1].iter().filter_map(|text| text.rsplit([',', '{']).next());
        let labels = labels.collect::<Vec<_>>().join(", ");
        let rest = format!("{kind} | {labels} | {}", cell(shared_help(help)));
        match rows.iter().position(|(_, other)| *other == rest) {
            Some(at) => write!(rows[at].0, ", `{name}`").unwrap(),
            None => rows.push((format!("`{name}`"), rest)),
        }
    }
    let mut out =
        String::from("| metric | type | labels | description |\n| --- | --- | --- | --- |\n");
    for (names, rest) in rows {
        writeln!(out, "| {names} | {rest} |").unwrap();
    }
    out
}

#[test]
fn every_metric_is_listed() {
    let monitor = mon::exporter::metrics(crate::exporter::world().monitor().services());
    let with_files = crate::files::metrics();
    let is_of_files = |metric: &&str| {
        metric
            .split_once(' ')
            .is_some_and(|(name, _)| name.contains("_fs_") || name.contains("_mds_"))
    };
    let files = with_files.split("# HELP ").filter(is_of_files);
    let files: String = files.map(|metric| format!("# HELP {metric}")).collect();
    let with_gateways = crate::nvmeof::metrics();
    let nvmeof = with_gateways.split("# HELP ").filter(|text| text.starts_with("kermes_nvmeof"));
    let nvmeof: String = nvmeof.map(|metric| format!("# HELP {metric}")).collect();
    let with_quotas = crate::namespace_quotas::metrics();
    let quotas = with_quotas.split("# HELP ").filter(|it| it.starts_with("kermes_namespace_quota"));
    let quotas: String = quotas.map(|metric| format!("# HELP {metric}")).collect();
    let with_images = crate::image_usage::metrics();
    let is_of_images = |text: &&str| text.starts_with("ceph_rbd") || text.starts_with("kermes_rbd");
    let images = with_images.split("# HELP ").filter(is_of_images);
    let images: String = images.map(|metric| format!("# HELP {metric}")).collect();
    let osd = std::fs::read_to_string(in_crate("../osd/testdata/metrics.txt"))
        .expect("the OSD's metrics");
    let page = format!(
        "# Metrics\n\n[Monitoring](../monitoring.md) explains how to enable them. Metrics that begin with `ceph_` have the names,\n\
         types and labels of Ceph's exporter.\n\n## From the leading monitor\n\n{}\n\
         With a [file system](../files.md) it adds these, and the metadata servers' own counters as `ceph_mds_*`:\n\n{}\n\
         With [NVMe-oF gateways](../nvmeof.md) it adds these:\n\n{}\n\
         With [quotas of namespaces](../full.md#quotas) it adds these:\n\n{}\n\
         For the pools in [`rbd_stats_pools`](../monitoring.md#who-uses-what) it adds these:\n\n{}\n\
         ## From each OSD\n\n{}\nAn OSD that uses RDMA adds [`kermes_rdma_*`](../rdma.md#metrics).\n",
        metrics_table(&monitor),
        metrics_table(&files),
        metrics_table(&nvmeof),
        metrics_table(&quotas),
        metrics_table(&images),
        metrics_table(&osd),
    );
    check_page("metrics.md", &page);
}
