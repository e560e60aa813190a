//! Commands of the admin socket: what this monitor says of itself, and the commands of the table that
//! only read. What changes state needs the log, and comes over the network (`ceph ...`).

use super::absent::ANYTHING;
use super::config::json_value;
use super::{Args, Cx, Failure, Outcome, Reply, errno, table};
use crate::mon_service::feature_names;
use messenger::auth::AuthName;
use messenger::table::Counters;
use serde_json::{Map, Value, json};
use types::EntityKind;
use types::options::{self, By, Override};

/// What the monitor's services do not know.
#[derive(Debug, Clone)]
pub struct Local {
    pub counters: Counters,
    /// Name and address of each session.
    pub sessions: Vec<(String, String)>,
    /// `leader`, `peon`, or `electing` while it hears no leader.
    pub state: &'static str,
}

/// Words, arguments as the table of commands has them, help.
const COMMANDS: &[(&str, &str, &str)] = &[
    ("0", "", ""),
    ("1", "", ""),
    ("2", "", ""),
    ("config diff", "", "options that are not at their default"),
    ("config diff get", "var:String", "where one option's value comes from"),
    ("config get", "var:String", "the value of one option"),
    ("config set", "var:String val:String,n=N", "set an option until the daemon exits"),
    ("config show", "", "every option and its value"),
    ("config unset", "var:String", "undo config set"),
    ("get_command_descriptions", "", "signatures of the commands, as JSON"),
    ("git_version", "", "the commit that the program was built from"),
    ("help", "", "list the commands"),
    ("injectargs", "injected_args:String,n=N", "set options given as --name=value"),
    ("mon_status", "", "rank and state of this monitor"),
    ("perf dump", "logger:String,req=false counter:String,req=false", "values of the counters"),
    ("perf schema", "", "types and descriptions of the counters"),
    ("perfcounters_dump", "", ""),
    ("perfcounters_schema", "", ""),
    ("quorum_status", "", "state of the quorum"),
    ("sessions", "", "list the connected clients and daemons"),
    ("status", "", "state of the cluster"),
    ("version", "", "version of the protocol that clients see"),
];

/// Commands of Ceph's monitor that this one refuses, by reason.
#[rustfmt::skip]
pub const REFUSED: &[(&str, &[&str])] = &[
    ("Kermes has no debugging hooks of Ceph's runtime", &["abort", "assert", "dump_mempools", "heap", "leak_some_memory"]),
    ("Kermes monitors find each other through the MonMap: see `kermes mon join`",
        &["add_bootstrap_peer_hint", "add_bootstrap_peer_hintv", "sync_force"]),
    ("Kermes has no RocksDB to compact", &["compact"]),
    ("Kermes has one description of each option: use `ceph config help`", &["config help"]),
    ("Kermes elects monitors without connection scores", &["connection scores dump", "connection scores reset"]),
    ("Kermes monitors do not track requests", &["dump_historic_ops", "dump_historic_slow_ops", "ops"]),
    ("Kermes does not buffer or reopen its log", &["log dump", "log flush", "log reopen"]),
    ("Kermes monitors have no histograms, and their counters cannot be reset",
        &["perf histogram dump", "perf histogram schema", "perf reset"]),
    ("Kermes monitors take part in the quorum while they run: stop or start the service", &["quorum enter", "quorum exit"]),
    ("Kermes does not monitor the health of devices: use smartctl", &["smart"]),
];

/// Carries out a command as the admin socket has it: a JSON object with a `prefix`, or bare words.
pub fn run(cx: &mut Cx<'_>, local: &Local, text: &str) -> Outcome {
    let text = text.trim();
    let object = match text.starts_with('{') {
        true => text.to_owned(),
        false => json!({"prefix": text}).to_string(),
    };
    let args = Args::parse(&[object]).ok_or_else(|| Failure::invalid("invalid json"))?;
    if let Some((why, _)) = REFUSED.iter().find(|(_, all)| all.contains(&args.prefix())) {
        return Err(Failure::new(errno::EOPNOTSUPP, *why));
    }
    if args.text("format").is_some_and(|format| format.starts_with("xml")) {
        return Err(Failure::new(
            errno::EOPNOTSUPP,
            "commands of daemons have no XML form: use JSON",
        ));
    }
    let unknown = || Failure::invalid(format!("unknown command prefix {}", args.prefix()));
    let (prefix, ..) = COMMANDS.iter().find(|(p, ..)| *p == args.prefix()).ok_or_else(unknown)?;
    let value = match *prefix {
        "0" => return Ok(Reply::data("2")),
        "quorum_status" | "status" => return from_table(cx, prefix),
        "help" => {
            let shown = COMMANDS.iter().filter(|(.., help)| !help.is_empty());
            Value::Object(shown.map(|(p, _, help)| ((*p).to_owned(), json!(help))).collect())
        }
        "get_command_descriptions" => descriptions(),
        "version" => maps::CephVersion::of(super::VERSION).dump(),
        "git_version" => json!({"git_version": super::VERSION}),
        "mon_status" => status(cx, local),
        "sessions" => {
            let session =
                |(name, addr): &(String, String)| json!({"entity_name": name, "socket_addr": addr});
            Value::Array(local.sessions.iter().map(session).collect())
        }
        "config show" => Value::Object(settings(cx)),
        "config diff" | "config diff get" => json!({"diff": diff(cx, &args)}),
        "config set" => set(cx, &[(args.need("var")?, args.list("val").join(" "))])?,
        "injectargs" => {
            let pairs = options::injected(&args.list("injected_args").join(" "));
            set(cx, &pairs.map_err(|why| Failure::invalid(why.to_string()))?)?
        }
        "config unset" => {
            let name = options::normal_name(&args.need("var")?);
            if options::find(&name).is_none() {
                return Err(Failure::invalid(format!("error unsetting '{name}': no such option")));
            }
            cx.services.config.overrides().unset(&name);
            cx.services.obey_configuration();
            json!({})
        }
        "config get" => {
            let name = options::normal_name(&args.need("var")?);
            let missing = || {
                let text = format!("error getting '{name}': (2) No such file or directory");
                Failure::new(errno::ENOENT, text)
            };
            let default = || Some(options::find(&name)?.default.into());
            let value = settings(cx).remove(&name).or_else(default).ok_or_else(missing)?;
            Value::Object(Map::from_iter([(name, value)]))
        }
        "perf schema" | "perfcounters_schema" | "2" => counters(cx, local, &args, |counter| {
            let (bits, metric) = if counter.grows { (10, "counter") } else { (2, "gauge") };
            json!({
                "type": bits,
                "metric_type": metric,
                "value_type": "integer",
                "description": counter.help,
                "nick": counter.nick,
                // `ceph daemonperf` shows the counters from 8 up, and fails if there is none.
                "priority": if counter.nick.is_empty() { 5 } else { 8 },
                "units": "none",
            })
        }),
        _ => counters(cx, local, &args, |counter| json!(counter.value)),
    };
    super::answer_json(&args, value)
}

/// Overrides options on this monitor: all of them, or none if one is refused.
fn set(cx: &mut Cx<'_>, pairs: &[(String, String)]) -> Result<Value, Failure> {
    let checked = pairs.iter().map(|(name, value)| Override::check(By::MON, name, value));
    let checked: Result<Vec<_>, _> = checked.collect();
    let checked = checked.map_err(|why| Failure::new(why.code(), why.to_string()))?;
    for Override { name, value, .. } in &checked {
        cx.services.config.overrides().set(name, value).expect("it has been checked");
    }
    cx.services.obey_configuration();
    Ok(json!({"success": checked.iter().map(Override::to_string).collect::<String>()}))
}

/// For each option that is set: its default, the value from each source, and the final value.
fn diff(cx: &Cx<'_>, args: &Args) -> Map<String, Value> {
    let settings = cx.services.config.settings();
    let only = args.text("var").map(|name| options::normal_name(&name));
    let entry = |name: &str| {
        let option =
            options::find(name).filter(|_| only.as_ref().is_none_or(|only| only == name))?;
        let given: Vec<_> = settings.given(name).collect();
        let last = ("final", given.first()?.1);
        let all = [("default", option.default)].into_iter().chain(given.into_iter().rev());
        let typed = |(source, text): (&str, &str)| (source.into(), json_value(&option, text));
        Some((name.to_owned(), Value::Object(all.chain([last]).map(typed).collect())))
    };
    settings.names().into_iter().filter_map(entry).collect()
}

/// A command of the table, as a client that may read everything.
fn from_table(cx: &mut Cx<'_>, prefix: &str) -> Outcome {
    let text = json!({"prefix": prefix, "format": "json-pretty"}).to_string();
    let args = Args::parse(&[text]).expect("it is an object");
    let spec = table::find(prefix, |_| false).expect("the table has it");
    (spec.run)(cx, &args)
}

/// The reply to `get_command_descriptions`, refused commands included.
pub fn descriptions() -> Value {
    let refused = REFUSED.iter().flat_map(|(why, all)| all.iter().map(|p| (*p, ANYTHING, *why)));
    let each =
        COMMANDS.iter().copied().chain(refused).enumerate().map(|(index, (prefix, args, help))| {
            let mut sig: Vec<Value> = prefix.split(' ').map(Value::from).collect();
            sig.extend(args.split_whitespace().map(table::describe));
            (format!("cmd{index:03}"), json!({"sig": sig, "help": help}))
        });
    Value::Object(each.collect())
}

fn status(cx: &Cx<'_>, local: &Local) -> Value {
    let mon = &cx.services.mon;
    let features = types::features::PACIFIC.to_string();
    let names = feature_names(mon.map.persistent_features);
    let quorum = mon.quorum_ranks();
    let age = cx.now.wall.to_duration().saturating_sub(mon.term.since.to_duration());
    json!({
        "name": mon.name,
        "rank": mon.rank(),
        "state": local.state,
        "election_epoch": mon.term.number,
        "quorum": quorum,
        "quorum_age": age.as_secs(),
        "features": {
            "required_con": features,
            "required_mon": names,
            "quorum_con": features,
            "quorum_mon": names,
        },
        "outside_quorum": mon.absent(),
        "extra_probe_peers": [],
        "sync_provider": [],
        "monmap": mon.map.dump(),
    })
}

/// Options of the monitor: those that it knows, and what was given for it.
fn settings(cx: &Cx<'_>) -> Map<String, Value> {
    let name = AuthName::new(EntityKind::Mon, &cx.services.mon.name);
    let settings = cx.services.config.settings();
    let mut out = Map::new();
    out.insert("name".into(), json!(name.to_string()));
    out.insert("cluster".into(), json!("ceph"));
    let all = settings.names().into_iter();
    out.extend(all.filter_map(|name| Some((name.to_owned(), json!(settings.get(name)?)))));
    out
}

struct Counter {
    section: &'static str,
    name: &'static str,
    value: u64,
    grows: bool,
    nick: &'static str,
    help: &'static str,
}

fn counters(cx: &Cx<'_>, local: &Local, args: &Args, of: fn(&Counter) -> Value) -> Value {
    let map = cx.services.osd.map();
    let osds = || (0..map.max_osd()).map(types::OsdId);
    let c = &local.counters;
    let gauge = |section, name, value: usize, nick, help| Counter {
        section,
        name,
        value: value as u64,
        grows: false,
        nick,
        help,
    };
    let count = |name, value, nick, help| Counter {
        section: "messenger",
        name,
        value,
        grows: true,
        nick,
        help,
    };
    let space = cx.services.stats.space();
    let longest_turn = cx.services.longest_turn.as_micros() as usize;
    let all = [
        gauge("cluster", "num_mon", cx.services.mon.map.ranks.len(), "", "monitors"),
        gauge(
            "cluster",
            "num_mon_quorum",
            cx.services.mon.term.quorum.len(),
            "quor",
            "of the quorum",
        ),
        gauge("cluster", "num_osd", osds().filter(|o| map.exists(*o)).count(), "", "OSDs"),
        gauge(
            "cluster",
            "num_osd_up",
            osds().filter(|o| map.is_up(*o)).count(),
            "up",
            "of those, up",
        ),
        gauge("cluster", "osd_epoch", map.epoch.0 as usize, "epoc", "epoch of the OSDMap"),
        gauge("cluster", "osd_bytes", space.total as usize, "", "size of all OSDs"),
        gauge("cluster", "osd_bytes_used", space.used as usize, "", "of that, used"),
        gauge("cluster", "osd_bytes_avail", space.available as usize, "", "of that, free"),
        gauge("cluster", "num_pool", map.pools.len(), "", "pools"),
        gauge("mon", "num_sessions", local.sessions.len(), "sess", "sessions"),
        gauge("turns", "longest_us", longest_turn, "", "CPU time of the longest turn"),
        count("msgr_recv_messages", c.messages_in, "recv", "messages received"),
        count("msgr_send_messages", c.messages_out, "sent", "messages sent"),
        count("msgr_recv_bytes", c.bytes_in, "", "bytes received"),
        count("msgr_send_bytes", c.bytes_out, "", "bytes sent"),
        count("protocol_errors", c.protocol_errors, "", "peers that broke the protocol"),
        count("auth_refused", c.auth_refused, "", "peers that were refused"),
    ];
    let wanted = |name: &str, of: &str| args.text(name).is_none_or(|text| text == of);
    let mut out = Map::new();
    for counter in all.iter().filter(|c| wanted("logger", c.section) && wanted("counter", c.name)) {
        let section = out.entry(counter.section).or_insert_with(|| json!({}));
        section[counter.name] = of(counter);
    }
    Value::Object(out)
}

/// The answer as the socket sends it, which has no place for a result.
pub fn text(outcome: Outcome) -> String {
    match outcome {
        Ok(reply) => String::from_utf8_lossy(&reply.data).into_owned(),
        Err(Failure { code, status }) => {
            let why = match code {
                errno::ENOENT => "No such file or directory",
                errno::EINVAL => "Invalid argument",
                errno::EOPNOTSUPP => "Operation not supported",
                _ => "failed",
            };
            format!("ERROR: ({}) {why}\n{status}\n", -code)
        }
    }
}
