//! Central configuration: `config ...` and `config-key ...`.

use super::listing::{Lists, Section, reply_with_sections};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer, answer_json, errno};
use crate::config_log::{Change, Edit};
use crate::config_service::{ConfigError, KINDS, Resolved, Target};
use crate::text::{Align, Table, stamp};
use messenger::auth::AuthName;
use serde_json::{Map, Value, json};
use types::options::{self, By, Kind, OptionInfo, Settings, When, normal_name};
use types::{EntityKind, OsdId};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "config set",
        "who:String name:String value:String,max=65536 force:Bool,req=false",
        "config",
        "rw",
        "set an option",
        set,
    ),
    cmd("config rm", "who:String name:String", "config", "rw", "remove an option", rm),
    cmd(
        "config get",
        "who:String key:String,req=false",
        "config",
        "r",
        "options that apply to an entity",
        get,
    ),
    cmd("config dump", "", "mon", "r", "all options that are set", dump),
    cmd("config log", "num:Int,req=false", "config", "r", "recent configuration changes", log),
    cmd(
        "config reset",
        "num:Int,range=0",
        "config",
        "rw",
        "revert the configuration to an earlier version",
        reset,
    ),
    cmd(
        "config assimilate-conf",
        "",
        "config",
        "rw",
        "import a ceph.conf (-i FILE), and print the options that must stay in the file",
        assimilate,
    ),
    cmd(
        "config show",
        "who:String key:String,req=false",
        "config",
        "r",
        "options that are set for a running daemon",
        show,
    ),
    cmd(
        "config show-with-defaults",
        "who:String",
        "config",
        "r",
        "options of a running daemon, including defaults",
        show,
    ),
    cmd("config help", "key:String", "config", "r", "describe an option", help),
    cmd("config ls", "", "config", "r", "options that the monitor knows", ls),
    cmd(
        "config generate-minimal-conf",
        "",
        "config",
        "r",
        "a minimal ceph.conf for clients",
        minimal,
    ),
    cmd("config-key get", "key:String", "config-key", "r", "value of a key", key_get),
    cmd(
        "config-key set",
        "key:String val:String,req=false,max=131072",
        "config-key",
        "rw",
        "set a key",
        key_set,
    ),
    cmd(
        "config-key put",
        "key:String val:String,req=false,max=131072",
        "config-key",
        "rw",
        "set a key",
        key_set,
    ),
    cmd("config-key rm", "key:String", "config-key", "rw", "remove a key", key_rm),
    cmd("config-key del", "key:String", "config-key", "rw", "remove a key", key_rm),
    cmd("config-key exists", "key:String", "config-key", "r", "whether a key exists", key_exists),
    cmd("config-key ls", "", "config-key", "r", "names of keys", key_ls),
    cmd("config-key list", "", "config-key", "r", "names of keys", key_ls),
    cmd("config-key dump", "key:String,req=false", "config-key", "r", "keys and values", key_dump),
];

fn refused(e: ConfigError, who: &str, name: &str) -> Failure {
    Failure::invalid(match e {
        ConfigError::UnknownOption => {
            format!("unrecognized config option '{name}'; --force keeps it all the same")
        }
        ConfigError::UnknownTarget => format!("unrecognized config target '{who}'"),
        ConfigError::Value(why) => format!("error parsing value: {why}"),
        ConfigError::OnlyInFiles => {
            match name.strip_prefix("mon_osd_").and_then(|rest| rest.strip_suffix("_ratio")) {
                Some(word) => format!("{name} is in the OSDMap: use `ceph osd set-{word}-ratio`"),
                None => format!(
                    "{name} is read before the monitors are contacted: it belongs in ceph.conf"
                ),
            }
        }
    })
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (who, name, value) = (args.need("who")?, args.need("name")?, args.need("value")?);
    let set = cx.services.config.set(&who, &name, &value, args.flag("force"));
    set.map_err(|e| refused(e, &who, &name))?;
    Ok(Reply::status(remark(&who, &normal_name(&name)).unwrap_or_default()))
}

/// Whether daemons need an option before they have the central configuration.
fn is_read_early(option: OptionInfo) -> bool {
    option.when == When::Early && option.by != By::CLIENTS
}

/// What to know of a setting that daemons of Kermes do not take from here; most have none.
fn remark(who: &str, name: &str) -> Option<String> {
    let option = options::find(name)?;
    let readers = match who.split(['.', '/']).next() {
        Some("mon" | "osd") => By::MON.and(By::OSD),
        _ => By::ALL,
    };
    // Ceph's metadata servers read their options from here.
    if !option.by.meets(readers) && !name.starts_with("mds_") {
        return Some(format!("{name} is stored, but Kermes does not use it"));
    }
    is_read_early(option)
        .then(|| format!("daemons read {name} from ceph.conf when they start, and not from here"))
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (who, name) = (args.need("who")?, args.need("name")?);
    cx.services.config.remove(&who, &name).map_err(|e| refused(e, &who, &name))?;
    Ok(Reply::default())
}

/// As many entries as Ceph shows.
const LOG_LINES: usize = 10;

fn log(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let count = args.int("num")?.and_then(|n| usize::try_from(n).ok()).unwrap_or(LOG_LINES);
    let changes: Vec<_> = cx.services.config.log.changes().take(count).collect();
    let is_shown = |edit: &&Edit| cx.viewer.sees_option(&edit.name);
    let json = || {
        let edit = |edit: &Edit| {
            let mut value = json!({"name": edit.name});
            for (key, text) in [("previous_value", &edit.before), ("new_value", &edit.after)] {
                if let Some(text) = text {
                    value[key] = text.as_str().into();
                }
            }
            value
        };
        let change = |(version, change): &(u64, &Change)| {
            let edits: Vec<Value> = change.edits.iter().filter(is_shown).map(edit).collect();
            json!({"version": version, "timestamp": stamp(change.at), "name": "", "changes": edits})
        };
        changes.iter().map(change).collect()
    };
    let plain = || {
        let mut out = String::new();
        for (version, change) in &changes {
            out += &format!("--- {version} --- {} ---\n", stamp(change.at));
            for edit in change.edits.iter().filter(is_shown) {
                for (sign, text) in [('-', &edit.before), ('+', &edit.after)] {
                    if let Some(text) = text {
                        out += &format!("{sign} {} = {text}\n", edit.name);
                    }
                }
            }
        }
        out
    };
    answer(args, json, plain)
}

fn reset(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let config = &mut cx.services.config;
    let number = args.int("num")?.and_then(|n| u64::try_from(n).ok()).unwrap_or(0);
    if number > config.log.last() {
        let last = config.log.last();
        return Err(Failure::invalid(format!("there is no version {number}, the last is {last}")));
    }
    if !config.log.reaches(number) {
        return Err(Failure::invalid(format!(
            "version {number} is older than `ceph config log` reaches"
        )));
    }
    config.reset(number);
    Ok(Reply::default())
}

fn assimilate(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let text = types::text::decode(&cx.input);
    let sections = types::ini::parse(&text);
    // The output replaces the file, and would lack such a line.
    if let Some(fault) = sections.iter().flat_map(|section| &section.faults).next() {
        return Err(Failure::invalid(format!("{fault}; nothing was imported")));
    }

    let (mut left, mut remarks) = (String::new(), Vec::new());
    for section in sections {
        let who = &section.name;
        let mut heading = format!("\n[{who}]\n");
        for setting in &section.settings {
            let (name, value) = (normal_name(&setting.name), &setting.value);
            let stored = cx.services.config.set(who, &name, value, false);
            if stored.is_err() || options::find(&name).is_some_and(is_read_early) {
                left += &format!("{heading}\t{name} = {value}\n");
                heading.clear();
            }
            let remark = match stored {
                Ok(()) => remark(who, &name),
                Err(ConfigError::OnlyInFiles) => options::find(&name)
                    .filter(|option| option.by == By::NONE)
                    .map(|_| format!("Kermes does not use {name}")),
                Err(ConfigError::UnknownOption) => Some(format!("{name} is unknown")),
                Err(e) => Some(format!("{name}: {}", refused(e, who, &name).status)),
            };
            remarks.extend(remark.map(|remark| format!("[{who}] {remark}")));
        }
    }
    Ok(Reply::data(left).with_status(remarks.join("\n")))
}

/// Of an OSD the monitor knows what it has told it, and not what its own ceph.conf says.
fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let who = args.need("who")?;
    let name = AuthName::parse(&who);
    let up = |name: &AuthName| {
        let osd = name.id.parse().map(OsdId);
        name.kind == EntityKind::Osd && osd.is_ok_and(|osd| cx.services.osd.map().is_up(osd))
    };
    let own = AuthName::new(EntityKind::Mon, &cx.services.mon.name);
    let config = &cx.services.config;
    let (settings, remark) = match name {
        Some(name) if name == own => (config.settings().clone(), String::new()),
        Some(name) if up(&name) => {
            let central = resolve(cx, &name).into_iter();
            let central = central.map(|(name, (_, text))| (name.to_owned(), text.to_owned()));
            let mut settings = Settings::new(By::OSD, &Default::default());
            settings.follow(&central.collect());
            let more =
                format!("`ceph tell {who} config show` includes the settings of its ceph.conf");
            (settings, more)
        }
        Some(name)
            if name.kind == EntityKind::Mon && cx.services.mon.map.mons.contains_key(&name.id) =>
        {
            let text = format!("only {who} knows its settings: use `ceph tell {who} config show`");
            return Err(Failure::new(errno::EOPNOTSUPP, text));
        }
        _ => return Err(Failure::not_found(format!("no config state for daemon {who}"))),
    };
    if let Some(key) = args.text("key") {
        let key = normal_name(&key);
        let default = || Some(options::find(&key)?.default);
        let value = settings.get(&key).or_else(default);
        let value = value.ok_or_else(|| Failure::not_found(format!("unrecognized key '{key}'")))?;
        return Ok(Reply::data(format!("{value}\n")).with_status(remark));
    }
    let defaults = args.prefix().ends_with("defaults");
    let mut rows = Vec::new();
    for name in settings.names() {
        let given: Vec<(&str, &str)> = settings.given(name).collect();
        let Some(value) = settings.get(name).filter(|_| defaults || !given.is_empty()) else {
            continue;
        };
        let source = given.first().map_or("default", |(source, _)| source);
        let weaker = given.iter().skip(1).map(|(source, _)| *source).collect::<Vec<_>>().join(",");
        rows.push([name, value, source, &weaker].map(str::to_owned));
    }
    let json = || {
        let row = |[name, value, source, _]: &[String; 4]| json!({"name": name, "value": value, "source": source});
        rows.iter().map(row).collect()
    };
    let plain = || {
        let mut table = Table::default();
        for heading in ["NAME", "VALUE", "SOURCE", "OVERRIDES", "IGNORES"] {
            table = table.column(heading, Align::Left, Align::Left);
        }
        rows.iter().for_each(|row| table.row(row.clone()));
        table.render()
    };
    Ok(answer(args, json, plain)?.with_status(remark))
}

/// The central settings of an entity. Masks see an OSD's place, and this monitor's host.
fn resolve<'a>(cx: &'a Cx<'_>, name: &AuthName) -> Resolved<'a> {
    let s = &*cx.services;
    let is_self = name.kind == EntityKind::Mon && name.id == s.mon.name;
    let mut options =
        s.config.resolve(s.osd.crush(), name, if is_self { &s.mon.hostname } else { "" });
    options.retain(|name, _| cx.viewer.sees_option(name));
    options
}

fn is_runtime(name: &str) -> bool {
    options::find(name).is_none_or(|option| option.when == When::AnyTime)
}

/// `indent`: sections are indented by how specific they are.
fn empty_table() -> Table {
    let headings = ["WHO", "MASK", "LEVEL", "OPTION", "VALUE", "RO"].into_iter();
    headings
        .fold(Table::default(), |table, heading| table.column(heading, Align::Left, Align::Left))
}

fn table_row(who: &Target, name: &str, value: &str, depth: usize) -> Vec<String> {
    let section = "  ".repeat(depth) + &who.section;
    let read_only = if is_runtime(name) { " " } else { "*" };
    [&section, &who.mask(), "advanced", name, value, read_only].map(str::to_owned).into()
}

fn table<'a>(rows: impl Iterator<Item = (&'a Target, &'a str, &'a str)>) -> String {
    let mut table = empty_table();
    rows.for_each(|(who, name, value)| table.row(table_row(who, name, value, 0)));
    table.render()
}

fn mask_json(who: &Target) -> Map<String, Value> {
    let mut out = Map::new();
    if let Some((kind, name)) = &who.location {
        out.insert("location_type".into(), kind.as_str().into());
        out.insert("location_value".into(), name.as_str().into());
    }
    out.extend(who.class.as_deref().map(|class| ("device_class".into(), class.into())));
    out
}

fn dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let owned =
        |(who, name, value): (&Target, &str, &str)| (who.clone(), name.into(), value.into());
    let shown =
        cx.services.config.dump().into_iter().filter(|(_, name, _)| cx.viewer.sees_option(name));
    let all: Vec<(Target, String, String)> = shown.map(owned).collect();
    if args.format() == Format::Plain {
        let rows =
            all.into_iter().map(|(who, name, value)| table_row(&who, &name, &value, who.depth()));
        return Ok(reply_with_sections(cx.services, vec![Section::table(empty_table(), rows)]));
    }
    let entry = |(who, name, value): (Target, String, String)| {
        let mut entry = json!({
            "section": who.section, "name": name, "value": value, "level": "advanced",
            "can_update_at_runtime": is_runtime(&name), "mask": who.mask(),
        });
        entry.as_object_mut().expect("made as an object").extend(mask_json(&who));
        entry
    };
    let mut lists = Lists::default();
    let document = lists.add(all.into_iter().map(entry));
    Ok(lists.reply(cx.services, args, document))
}

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let who = args.need("who")?;
    let full = if who.contains('.') { who.clone() } else { format!("{who}.") };
    let name = AuthName::parse(&full)
        .filter(|name| KINDS.contains(&name.kind.name()) && !who.contains('/'))
        .ok_or_else(|| Failure::invalid(format!("unrecognized entity '{who}'")))?;
    let options = resolve(cx, &name);
    let Some(key) = args.text("key") else {
        let rows = || options.iter().map(|(name, (who, value))| (*who, *name, *value));
        let entry = |(who, name, value): (&Target, &str, &str)| {
            let entry = json!({
                "value": value, "section": who.section, "mask": mask_json(who),
                "can_update_at_runtime": is_runtime(name),
            });
            (name.to_owned(), entry)
        };
        return answer(args, || Value::Object(rows().map(entry).collect()), || table(rows()));
    };
    let key = normal_name(&key);
    if key == "fsid" {
        return Ok(Reply::data(format!("{}\n", cx.services.mon.map.fsid)));
    }
    if options::find(&key).is_some_and(|option| option.when == When::File) {
        return Err(refused(ConfigError::OnlyInFiles, &who, &key));
    }
    let set = options.get(key.as_str()).map(|(_, v)| (*v).to_owned());
    let value = set.or_else(|| options::find(&key).map(|option| option.default.to_owned()));
    let value = value.ok_or_else(|| Failure::not_found(format!("unrecognized key '{key}'")))?;
    Ok(Reply::data(format!("{value}\n")))
}

/// A value of an option with the option's type; an empty text stays one.
pub(super) fn json_value(option: &OptionInfo, text: &str) -> Value {
    let typed = match option.kind {
        Kind::Text | Kind::Uuid | Kind::Level => None,
        _ => serde_json::from_str(text).ok(),
    };
    typed.unwrap_or_else(|| text.into())
}

fn help(_: &mut Cx<'_>, args: &Args) -> Outcome {
    let key = normal_name(&args.need("key")?);
    let option = options::find(&key).ok_or_else(|| {
        Failure::not_found(format!("configuration option '{key}' not recognized"))
    })?;
    let default = json_value(&option, option.default);
    let (min, max) = option.limits.split_once("..").unwrap_or_default();
    let at_run_time = option.when == When::AnyTime;
    let about = match (option.help, option.by) {
        ("", By::NONE) if key.starts_with("mds_") => "for metadata servers",
        ("", By::NONE) => "not used by Kermes",
        ("", _) => "for clients",
        (help, _) => help,
    };
    let json = || {
        json!({
            "name": option.name, "type": option.kind.name(), "level": "advanced",
            "desc": about, "long_desc": "", "default": default, "daemon_default": "",
            "tags": [], "services": [], "see_also": [], "min": json_value(&option, min),
            "max": json_value(&option, max), "can_update_at_runtime": at_run_time,
            "flags": [if at_run_time { "runtime" } else { "startup" }],
        })
    };
    let plain = || {
        let limits =
            [("Minimum", min), ("Maximum", max)].into_iter().filter(|(_, n)| !n.is_empty());
        let limits: String = limits.map(|(what, n)| format!("  {what}: {n}\n")).collect();
        format!(
            "{} - {about}\n  ({}, advanced)\n  Default: {}\n{limits}  Can update at runtime: {at_run_time}",
            option.name,
            option.kind.name(),
            option.default
        )
    };
    answer(args, json, plain)
}

fn ls(_: &mut Cx<'_>, args: &Args) -> Outcome {
    let all = options::all();
    let names = || all.iter().map(|option| option.name);
    answer(args, || names().collect(), || names().map(|n| format!("{n}\n")).collect())
}

fn minimal(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let map = &cx.services.mon.map;
    let hosts: Vec<String> = map
        .ranks
        .iter()
        .filter_map(|n| map.mons.get(n))
        .map(|m| {
            let all: Vec<String> = m.addrs.0.iter().map(|a| a.to_string()).collect();
            format!("[{}]", all.join(","))
        })
        .collect();
    let text = format!(
        "# minimal ceph.conf for {}\n[global]\n\tfsid = {}\n\tmon_host = {}\n",
        map.fsid,
        map.fsid,
        hosts.join(" ")
    );
    Ok(Reply::data(text))
}

fn key_get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let key = args.need("key")?;
    let value = cx.services.config.key(&key).ok_or_else(|| Failure::not_found(""))?;
    Ok(Reply::data(value.to_vec()))
}

fn key_set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let key = args.need("key")?;
    let value = args.text("val").map_or_else(|| cx.input.to_vec(), String::into_bytes);
    if value.len() > 64 << 10 {
        return Err(Failure::new(errno::EFBIG, "error: entry size limited to 65536 bytes"));
    }
    cx.services.config.set_key(&key, Some(value));
    Ok(Reply::status(format!("set {key}")))
}

fn key_rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let key = args.need("key")?;
    if cx.services.config.key(&key).is_some() {
        cx.services.config.set_key(&key, None);
    }
    Ok(Reply::status("key deleted"))
}

fn key_exists(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let key = args.need("key")?;
    match cx.services.config.key(&key) {
        Some(_) => Ok(Reply::status(format!("key '{key}' exists"))),
        None => Err(Failure::not_found(format!("key '{key}' doesn't exist"))),
    }
}

fn key_ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_json(args, cx.services.config.keys().map(|(k, _)| Value::from(k.as_str())).collect())
}

fn key_dump(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let prefix = args.text("key").unwrap_or_default();
    let shown = |v: &[u8]| match std::str::from_utf8(v) {
        Ok(text) => text.to_owned(),
        Err(_) => format!("<<< binary blob of length {} >>>", v.len()),
    };
    let all: Map<String, Value> = cx
        .services
        .config
        .keys()
        .filter(|(k, _)| k.starts_with(&prefix))
        .map(|(k, v)| (k.clone(), shown(v).into()))
        .collect();
    answer_json(args, all.into())
}
