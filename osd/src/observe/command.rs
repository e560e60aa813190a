//! Commands as text: what there is, reading one, and answering it from what the cores said.

use super::PgReport;
use super::dump;
use super::part::{Change, Level, Part, Question};
use super::settings;
use super::{Load, perf, pg, prometheus, refused};
use crate::pg::Verdict;
use maps::json::pretty;
use serde_json::{Map, Value, json};
use std::time::Duration;
use types::errno::{EBUSY, EINVAL, ENOENT, ENOSYS, ENXIO, EOPNOTSUPP};
use types::options::{self, By, Override, normal_name};
use types::{PgId, PoolId};

/// Version of the admin socket's protocol, which command `0` asks for.
const PROTOCOL: &str = "2";

/// The answer to a command.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reply {
    /// 0 or a negative errno.
    pub result: i32,
    /// For people; empty where the output says all.
    pub status: String,
    pub output: String,
}

impl Reply {
    pub fn refused(result: i32, status: impl Into<String>) -> Self {
        Self { result, status: status.into(), output: String::new() }
    }

    /// As the admin socket sends it, which has no place for a result.
    pub fn into_text(self) -> String {
        if self.result == 0 {
            return self.output;
        }
        let why = match self.result {
            ENOENT => "No such file or directory",
            EINVAL => "Invalid argument",
            ENOSYS => "Function not implemented",
            EOPNOTSUPP => "Operation not supported",
            _ => "failed",
        };
        format!("ERROR: ({}) {why}\n{}\n", -self.result, self.status)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Command {
    Help,
    Descriptions,
    Protocol,
    Version,
    GitVersion,
    Status,
    Ops,
    BlockedOps,
    HistoricOps,
    HistoricOpsByDuration,
    SlowOps,
    PerfDump,
    PerfSchema,
    PerfReset,
    HistogramDump,
    HistogramSchema,
    Stages,
    Metrics,
    ConfigShow,
    ConfigGet,
    ConfigSet,
    ConfigUnset,
    ConfigDiff,
    ConfigDiffGet,
    InjectArgs,
    PgQuery,
    Bench,
    CacheDrop,
    FlushStats,
}

/// Words, arguments as `name`, `name?` for one that may be left out, `name*` and `name?*` for those
/// that take several values, with `:Int` or `:Pgid` behind it for what is no text; help.
type Row = (&'static str, &'static str, Command, &'static str);

const LOGGER: &str = "logger? counter?";
const FILTER: &str = "filterstr?*";

/// Sorted by words. But `metrics` and `stages` all are Ceph's.
const TABLE: &[Row] = &[
    ("0", "", Command::Protocol, ""),
    ("1", "", Command::PerfDump, ""),
    ("2", "", Command::PerfSchema, ""),
    (
        "bench",
        "count?:Int size?:Int object_size?:Int object_num?:Int",
        Command::Bench,
        "write count bytes (1 GiB) to the store in blocks of size (4 MiB), and report the rate",
    ),
    ("cache drop", "", Command::CacheDrop, "do nothing: OSDs cache no object data"),
    ("config diff", "", Command::ConfigDiff, "options that are not at their default"),
    ("config diff get", "var", Command::ConfigDiffGet, "where one option's value comes from"),
    ("config get", "var", Command::ConfigGet, "the value of one option"),
    ("config set", "var val*", Command::ConfigSet, "set an option until the daemon ends"),
    ("config show", "", Command::ConfigShow, "every option and its value"),
    ("config unset", "var", Command::ConfigUnset, "undo config set"),
    ("dump_blocked_ops", FILTER, Command::BlockedOps, "ops in flight for too long"),
    ("dump_historic_ops", FILTER, Command::HistoricOps, "the slowest recent ops"),
    (
        "dump_historic_ops_by_duration",
        FILTER,
        Command::HistoricOpsByDuration,
        "the slowest recent ops, sorted by duration",
    ),
    ("dump_historic_slow_ops", FILTER, Command::SlowOps, "the last ops slower than a threshold"),
    ("dump_ops_in_flight", FILTER, Command::Ops, "ops in flight"),
    (
        "flush_pg_stats",
        "",
        Command::FlushStats,
        "report PGs now; prints what `osd last-stat-seq` will reach",
    ),
    ("get_command_descriptions", "", Command::Descriptions, "signatures of the commands, as JSON"),
    ("git_version", "", Command::GitVersion, "the commit that the program was built from"),
    ("help", "", Command::Help, "list the commands"),
    ("injectargs", "injected_args*", Command::InjectArgs, "set options given as --name=value"),
    ("list_unfound", "pgid?:Pgid offset?", Command::PgQuery, "the unfound objects of a PG"),
    (
        "mark_unfound_lost",
        "pgid?:Pgid mulcmd",
        Command::PgQuery,
        "give up the unfound objects of a PG: revert or delete",
    ),
    ("metrics", "", Command::Metrics, "counters and stages in Prometheus's text format"),
    ("ops", FILTER, Command::Ops, "ops in flight"),
    ("perf dump", LOGGER, Command::PerfDump, "values of the counters"),
    (
        "perf histogram dump",
        LOGGER,
        Command::HistogramDump,
        "counts by latency and size, and by latency of each stage",
    ),
    ("perf histogram schema", "", Command::HistogramSchema, "axes of the histograms"),
    ("perf reset", "var", Command::PerfReset, "reset the counters of ops: all"),
    ("perf schema", "", Command::PerfSchema, "types and descriptions of the counters"),
    ("perfcounters_dump", "", Command::PerfDump, ""),
    ("perfcounters_schema", "", Command::PerfSchema, ""),
    ("pg", "pgid:Pgid cmd mulcmd?", Command::PgQuery, ""),
    ("query", "", Command::PgQuery, "state of a PG whose primary is this OSD"),
    ("send_beacon", "", Command::FlushStats, "report to the monitor now"),
    ("stages", "", Command::Stages, "where the time of ops goes: percentiles per stage, us"),
    ("status", "", Command::Status, "identity and state of this OSD"),
    ("version", "", Command::Version, "the newest release of Ceph whose programs are served"),
];

impl Command {
    fn level(self) -> Level {
        match self {
            Self::Help | Self::Descriptions | Self::Protocol | Self::Version => Level::State,
            Self::GitVersion | Self::Status => Level::State,
            Self::ConfigShow | Self::ConfigGet | Self::ConfigDiff | Self::ConfigDiffGet => {
                Level::Settings
            }
            Self::ConfigSet | Self::ConfigUnset | Self::InjectArgs => Level::Settings,
            Self::PerfDump | Self::PerfSchema | Self::HistogramDump | Self::HistogramSchema => {
                Level::Counters
            }
            Self::PerfReset | Self::CacheDrop | Self::FlushStats => Level::State,
            Self::Stages | Self::Metrics => Level::Counters,
            // The request says which PG and which load.
            Self::PgQuery | Self::Bench => Level::State,
            Self::Ops | Self::BlockedOps => Level::Operations,
            Self::HistoricOps | Self::HistoricOpsByDuration => Level::History,
            Self::SlowOps => Level::Slow,
        }
    }
}

fn argument(text: &str) -> Value {
    let (text, kind) = text.split_once(':').unwrap_or((text, "String"));
    let several = text.ends_with('*');
    let name = text.trim_end_matches('*');
    let optional = name.ends_with('?');
    let mut of = Map::new();
    if several {
        of.insert("n".into(), json!("N"));
    }
    of.insert("name".into(), json!(name.trim_end_matches('?')));
    if optional {
        of.insert("req".into(), json!("false"));
    }
    of.insert("type".into(), json!(format!("Ceph{kind}")));
    Value::Object(of)
}

/// What `get_command_descriptions` answers: each command's words and arguments.
pub fn descriptions() -> Value {
    let mut out = Map::new();
    let implemented = TABLE.iter().map(|(words, arguments, _, help)| (words, *arguments, help));
    let refused = refused::REFUSED
        .iter()
        .flat_map(|(why, all)| all.iter().map(move |words| (words, "rest?*", why)));
    for (index, (words, arguments, help)) in implemented.chain(refused).enumerate() {
        let mut sig: Vec<Value> = words.split(' ').map(Value::from).collect();
        sig.extend(arguments.split_whitespace().map(argument));
        out.insert(format!("cmd{index:03}"), json!({"sig": sig, "help": help}));
    }
    Value::Object(out)
}

/// A command that was read, with its arguments.
#[derive(Debug, Clone)]
pub struct Request {
    command: Command,
    values: Map<String, Value>,
    change: Option<Change>,
    level: Level,
}

impl Request {
    /// Reads `{"prefix": WORDS, ARGUMENT: VALUE, ...}`, or bare words as old clients send them. An
    /// error is the answer.
    pub fn parse(text: &str) -> Result<Self, Reply> {
        let text = text.trim();
        let values = if text.starts_with('{') {
            match serde_json::from_str(text) {
                Ok(Value::Object(values)) => values,
                _ => return Err(Reply::refused(EINVAL, "invalid json")),
            }
        } else {
            Map::from_iter([("prefix".to_owned(), json!(text))])
        };
        let prefix = values.get("prefix").and_then(Value::as_str).unwrap_or_default();
        let Some((_, _, command, _)) = TABLE.iter().find(|(words, ..)| *words == prefix) else {
            return Err(match refused::reason(prefix) {
                Some(why) => Reply::refused(EOPNOTSUPP, why),
                None => Reply::refused(EINVAL, format!("unknown command prefix {prefix}")),
            });
        };
        if values.get("format").and_then(Value::as_str).is_some_and(|f| f.starts_with("xml")) {
            return Err(Reply::refused(
                EOPNOTSUPP,
                "commands of daemons have no XML form: use JSON",
            ));
        }
        let level = command.level();
        let mut request = Self { command: *command, values, change: None, level };
        request.change = request.read_change()?;
        match command {
            Command::PgQuery => request.level = Level::Pg(request.read_pg()?),
            Command::Bench => request.level = Level::Bench(request.read_load()?),
            _ => {}
        }
        Ok(request)
    }

    /// A request for the counters as Prometheus reads them.
    pub fn metrics() -> Self {
        let level = Command::Metrics.level();
        Self { command: Command::Metrics, values: Map::new(), change: None, level }
    }

    /// What every core is asked for it.
    pub fn question(&self) -> Question {
        Question { level: self.level, change: self.change.clone() }
    }

    /// An argument as words; a list gives several.
    fn words(&self, name: &str) -> Vec<String> {
        let text = |value: &Value| match value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        match self.values.get(name) {
            None => Vec::new(),
            Some(Value::Array(all)) => all.iter().map(text).collect(),
            Some(one) => vec![text(one)],
        }
    }
    fn word(&self, name: &str) -> Option<String> {
        self.words(name).into_iter().next().filter(|word| !word.is_empty())
    }

    fn need(&self, name: &str) -> Result<String, Reply> {
        let missing = || Reply::refused(EINVAL, format!("{name} is missing"));
        self.word(name).ok_or_else(missing)
    }

    /// What is asked of a PG, in either form: `pg PGID VERB`, or `VERB` with the PG's id.
    fn pg_verb(&self) -> String {
        self.word("cmd").or_else(|| self.word("prefix")).unwrap_or_default()
    }

    fn read_pg(&self) -> Result<PgId, Reply> {
        let verb = self.pg_verb();
        if !["query", "list_unfound", "list_missing", "mark_unfound_lost"].contains(&verb.as_str())
        {
            return Err(match refused::reason(&verb) {
                Some(why) => Reply::refused(EOPNOTSUPP, why),
                None => Reply::refused(EINVAL, format!("pg PGID {verb} is not supported")),
            });
        }
        if self.word("offset").is_some() {
            return Err(Reply::refused(EOPNOTSUPP, "unfound objects are listed without an offset"));
        }
        let text = self.word("pgid").ok_or_else(|| Reply::refused(EINVAL, "no pgid specified"))?;
        let parse = |text: &str| {
            let (pool, seed) = text.split_once('.')?;
            let seed = u32::from_str_radix(seed, 16).ok()?;
            Some(PgId { pool: PoolId(pool.parse().ok()?), seed })
        };
        parse(&text).ok_or_else(|| Reply::refused(EINVAL, format!("couldn't parse pgid '{text}'")))
    }

    fn read_load(&self) -> Result<Load, Reply> {
        let number = |name, default| match self.word(name) {
            None => Ok(default),
            Some(text) => text
                .parse::<u64>()
                .map_err(|_| Reply::refused(EINVAL, format!("{name} = {text}: must be a number"))),
        };
        let (bytes, block_bytes) = (number("count", 1 << 30)?, number("size", 4 << 20)?);
        if block_bytes == 0 {
            return Err(Reply::refused(EINVAL, "size = 0: must be at least 1"));
        }
        let working_set_bytes = number("object_size", 0)?.saturating_mul(number("object_num", 0)?);
        Ok(Load { bytes, block_bytes, working_set_bytes })
    }

    fn read_change(&self) -> Result<Option<Change>, Reply> {
        Ok(match self.command {
            Command::PerfReset => {
                let what = self.need("var")?;
                if !perf::is_reset_by(&what) {
                    let text =
                        format!("{what} cannot be reset; all, osd, stages and turns can, together");
                    return Err(Reply::refused(EINVAL, text));
                }
                Some(Change::Reset)
            }
            Command::ConfigSet => {
                Some(overrides(&[(self.need("var")?, self.words("val").join(" "))])?)
            }
            Command::PgQuery if self.pg_verb() == "mark_unfound_lost" => {
                let verdict = match self.word("mulcmd").as_deref() {
                    Some("revert") => Verdict::Revert,
                    Some("delete") => Verdict::Delete,
                    other => {
                        let text = format!(
                            "mode must be 'revert' or 'delete', not '{}'",
                            other.unwrap_or_default()
                        );
                        return Err(Reply::refused(EINVAL, text));
                    }
                };
                Some(Change::Verdict(self.read_pg()?, verdict))
            }
            Command::ConfigUnset => {
                let name = normal_name(&self.need("var")?);
                if options::find(&name).is_none() {
                    let text = format!("error unsetting '{name}': no such option");
                    return Err(Reply::refused(EINVAL, text));
                }
                Some(Change::Unset(name))
            }
            Command::InjectArgs => {
                let pairs = options::injected(&self.words("injected_args").join(" "));
                Some(overrides(&pairs.map_err(|why| Reply::refused(EINVAL, why.to_string()))?)?)
            }
            Command::FlushStats => Some(Change::FlushStats),
            _ => None,
        })
    }

    /// The answer from those of all cores, the first being core 0's.
    pub fn answer(&self, parts: &[Part]) -> Reply {
        match self.command {
            Command::Protocol => Reply { output: PROTOCOL.into(), ..Reply::default() },
            Command::Metrics => Reply { output: prometheus::exposition(parts), ..Reply::default() },
            Command::CacheDrop => {
                let status = "nothing dropped: OSDs of Kermes cache metadata, and no object data";
                Reply { status: status.into(), output: "{}\n".into(), ..Reply::default() }
            }
            Command::FlushStats => {
                // Each core sends at most one report for the flush.
                let sequence = parts.first().map_or(0, |first| first.stats_sequence);
                Reply { output: (sequence + parts.len() as u64).to_string(), ..Reply::default() }
            }
            Command::PgQuery if self.change.is_some() => {
                let status = match self.find_pg(parts) {
                    Err(refused) => return refused,
                    Ok(pg) if !pg.unfound_stripes.is_empty() || pg.kept_stripes > 0 => {
                        return self.answer_verdict_on_chunks(pg);
                    }
                    Ok(pg) if pg.unfound.is_none() => "pg has no unfound objects".into(),
                    Ok(pg) => format!(
                        "pg has {} objects unfound and apparently lost marking",
                        pg.stat.sum.num_objects_unfound
                    ),
                };
                Reply { status, ..Reply::default() }
            }
            _ => match self.json(parts) {
                Ok(value) => Reply { output: self.format(&value), ..Reply::default() },
                Err(reply) => reply,
            },
        }
    }

    /// `mark_unfound_lost` for an erasure-coded PG that has chunks to give up.
    fn answer_verdict_on_chunks(&self, pg: &PgReport) -> Reply {
        if !matches!(self.change, Some(Change::Verdict(_, Verdict::Delete))) {
            return Reply::refused(EINVAL, "mode must be 'delete' for an erasure-coded pool");
        }
        if !pg.possible_holders.is_empty() {
            let osds: Vec<_> = pg.possible_holders.iter().map(|osd| format!("osd.{osd}")).collect();
            let text = format!(
                "nothing is marked lost while OSDs that may have the missing chunks are down: {}; \
                 start them, or run `ceph osd lost` for each",
                osds.join(", ")
            );
            return Reply::refused(EINVAL, text);
        }
        let status = match pg.stat.sum.num_objects_unfound {
            0 => format!("removing the chunks of {} stripes whose log is lost", pg.kept_stripes),
            count => format!("pg has {count} objects unfound and apparently lost marking"),
        };
        Reply { status, ..Reply::default() }
    }

    fn format(&self, value: &Value) -> String {
        match self.word("format").as_deref() {
            Some("json") => value.to_string(),
            _ => format!("{}\n", pretty(value)),
        }
    }

    fn json(&self, parts: &[Part]) -> Result<Value, Reply> {
        let first = parts.first().ok_or_else(|| Reply::refused(EINVAL, "no core has replied"))?;
        let filters = self.words("filterstr");
        let selected = || (self.word("logger"), self.word("counter"));
        Ok(match self.command {
            Command::Help => {
                let shown = TABLE.iter().filter(|(.., help)| !help.is_empty());
                Value::Object(
                    shown.map(|(words, .., help)| ((*words).into(), json!(help))).collect(),
                )
            }
            Command::Descriptions => descriptions(),
            Command::Version => maps::CephVersion::of(&first.version).dump(),
            Command::GitVersion => json!({"git_version": first.version}),
            Command::Status => dump::status(parts),
            Command::Ops => dump::ops(parts, &filters),
            Command::BlockedOps => dump::blocked(parts, &filters),
            Command::HistoricOps => dump::historic(parts, &filters, false),
            Command::HistoricOpsByDuration => dump::historic(parts, &filters, true),
            Command::SlowOps => dump::slow(parts, &filters),
            Command::PerfDump => perf::dump(parts, &selected()),
            Command::PerfSchema => perf::schema(parts),
            Command::HistogramDump => perf::histogram_dump(parts, &selected()),
            Command::HistogramSchema => perf::histogram_schema(parts),
            Command::Stages => dump::stages(parts),
            Command::PerfReset => {
                json!({"success": format!("perf reset {}", self.need("var")?)})
            }
            Command::ConfigShow => {
                let mut all = Map::new();
                all.insert("name".into(), json!(format!("osd.{}", first.osd)));
                all.insert("cluster".into(), json!("ceph"));
                all.extend(settings::show(&first.settings));
                Value::Object(all)
            }
            Command::ConfigGet => {
                let name = normal_name(&self.need("var")?);
                let wrong = || {
                    let text = format!("error getting '{name}': (2) No such file or directory");
                    Reply::refused(ENOENT, text)
                };
                let default = || Some(options::find(&name)?.default);
                let value = first.settings.get(&name).or_else(default).ok_or_else(wrong)?;
                Value::Object(Map::from_iter([(name, json!(value))]))
            }
            Command::ConfigDiff => json!({"diff": settings::diff(&first.settings)}),
            Command::ConfigDiffGet => {
                let name = normal_name(&self.need("var")?);
                let diff = settings::diff(&first.settings);
                let one = diff.into_iter().filter(|(key, _)| *key == name).collect();
                json!({"diff": Value::Object(one)})
            }
            Command::ConfigUnset => json!({}),
            Command::ConfigSet | Command::InjectArgs => json!({"success": self.was_set()}),
            Command::Protocol | Command::Metrics | Command::CacheDrop | Command::FlushStats => {
                json!({})
            }
            Command::PgQuery => match self.pg_verb().as_str() {
                "list_unfound" | "list_missing" => pg::unfound(self.find_pg(parts)?),
                _ => pg::query(self.find_pg(parts)?),
            },
            Command::Bench => self.benched(parts)?,
        })
    }

    fn find_pg<'a>(&self, parts: &'a [Part]) -> Result<&'a PgReport, Reply> {
        let id = self.word("pgid").unwrap_or_default();
        let none =
            || Reply::refused(ENXIO, format!("osd.{} is not primary of pg {id}", parts[0].osd));
        parts.iter().find_map(|part| part.pg.as_deref()).ok_or_else(none)
    }

    fn benched(&self, parts: &[Part]) -> Result<Value, Reply> {
        let Level::Bench(load) = self.level else { return Ok(json!({})) };
        let mut took = Duration::ZERO;
        for part in parts {
            load.check(&part.settings).map_err(|why| Reply::refused(EINVAL, why))?;
            let none = || {
                let text = "not enough free space for a benchmark, or another one is running";
                Reply::refused(EBUSY, text)
            };
            took = took.max(part.bench.ok_or_else(none)?.took);
        }
        let seconds = took.as_secs_f64().max(1e-9);
        let bytes = load.blocks() * load.block_bytes;
        Ok(json!({
            "bytes_written": bytes,
            "blocksize": load.block_bytes,
            "elapsed_sec": seconds,
            "bytes_per_sec": bytes as f64 / seconds,
            "iops": load.blocks() as f64 / seconds,
        }))
    }

    fn was_set(&self) -> String {
        let Some(Change::Set(pairs)) = &self.change else { return String::new() };
        pairs.iter().map(Override::to_string).collect()
    }
}

/// Checks all values before any is set.
fn overrides(pairs: &[(String, String)]) -> Result<Change, Reply> {
    let checked = pairs.iter().map(|(name, value)| Override::check(By::OSD, name, value));
    let checked: Result<Vec<_>, _> = checked.collect();
    checked.map(Change::Set).map_err(|why| Reply::refused(why.code(), why.to_string()))
}
