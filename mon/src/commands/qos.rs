//! `osd qos`: the weights and limits of pools, namespaces and images. `osd top`: what the tenants do.

use super::listing::{Lists, Section, reply_with_sections};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer};
use crate::qos::usage::Detail;
use crate::qos::{rules, usage};
use crate::text::{self, Align, Table};
use messenger::messages::qos::{NAME_BYTES_MAX, Rule, Setting};
use serde_json::json;
use std::rc::Rc;
use types::OsdId;
use types::options::{self, Kind};

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("osd qos set", "scope:Choices,strings=pool|namespace|image spec:String settings:String,n=N", "osd", "rw",
        "set weight=N, latency=TIME (such as 2ms), iops=N, bps=SIZE or burst=SECONDS of a pool, namespace or image; the value none removes one", set),
    cmd("osd qos rm", "scope:Choices,strings=pool|namespace|image spec:String", "osd", "rw",
        "remove the weight, the latency target and the limits of a pool, namespace or image", remove),
    cmd("osd qos ls", "", "osd", "r", "list weights, latency targets and limits", list),
    cmd("osd top", "id:OsdName,req=false count:Int,range=1,req=false", "osd", "r",
        "show the busiest tenants of the cluster or of one OSD", top),
];

/// Every OSD gets all rules in one message when it connects.
const RULES_MAX: usize = 16_384;
const TOP_DEFAULT: i64 = 20;

/// An empty rule for what the command names.
fn subject(cx: &Cx<'_>, args: &Args) -> Result<Rule, Failure> {
    let (scope, spec) = (args.need("scope")?, args.need("spec")?);
    let parts: Vec<&str> = spec.split('/').collect();
    let (pool, namespace, image) = match (scope.as_str(), &parts[..]) {
        ("pool", _) => (spec.as_str(), None, None),
        ("namespace", [pool, _, ..]) => (*pool, Some(&spec[pool.len() + 1..]), None),
        ("image", [pool, image]) if !image.is_empty() => (*pool, Some(""), Some(*image)),
        ("image", [pool, namespace, image]) if !image.is_empty() => {
            (*pool, Some(*namespace), Some(*image))
        }
        _ => {
            return Err(Failure::invalid(format!(
                "'{scope} {spec}' is not pool POOL, namespace POOL/NAMESPACE or image POOL/[NAMESPACE/]IMAGE"
            )));
        }
    };
    if let Some(name) = namespace.into_iter().chain(image).find(|name| name.len() >= NAME_BYTES_MAX)
    {
        return Err(Failure::invalid(format!(
            "'{name}' is not shorter than {NAME_BYTES_MAX} bytes"
        )));
    }
    let id = cx.services.osd.view().pool_id(pool);
    let id = id.ok_or_else(|| Failure::not_found(format!("unrecognized pool '{pool}'")))?;
    Ok(Rule::new(id, namespace.map(str::to_owned), image.map(str::to_owned)))
}

/// Reads `NAME=VALUE`.
fn setting(word: &str) -> Result<(Setting, Option<u64>), Failure> {
    let (name, text) = word.split_once('=').unwrap_or((word, ""));
    let name_of =
        |setting: Setting| if setting == Setting::Latency { "latency" } else { setting.name() };
    let setting = Setting::ALL.into_iter().find(|setting| name_of(*setting) == name);
    let setting = setting.ok_or_else(|| {
        Failure::invalid(format!("'{word}' does not set weight, latency, iops, bps or burst"))
    })?;
    let value = match setting {
        _ if text == "none" => return Ok((setting, None)),
        Setting::Bps => options::size(text),
        Setting::Latency => rules::read_latency(text),
        _ => Kind::Uint.normal(text).ok().and_then(|normal| normal.parse().ok()),
    };
    let [least, most] = <[u64; 2]>::from(setting.range().into_inner()).map(|bound| match setting {
        Setting::Latency => rules::latency_text(bound),
        _ => bound.to_string(),
    });
    match value.filter(|value| setting.range().contains(value)) {
        Some(value) => Ok((setting, Some(value))),
        None => Err(Failure::invalid(format!(
            "{name} must be from {least} to {most}, or none, and not '{text}'"
        ))),
    }
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (subject, all) = (subject(cx, args)?, cx.services.config.latest_rules());
    let settings = args.list("settings");
    let settings = settings.iter().map(|word| setting(word)).collect::<Result<Vec<_>, _>>()?;
    if settings.is_empty() {
        return Err(Failure::invalid("missing required parameter settings"));
    }
    let mut own = all.like(&subject).into_iter();
    let (number, mut rule) = match own.next() {
        Some((number, rule)) => (number, Rule::clone(&rule)),
        None if all.count() >= RULES_MAX => {
            return Err(Failure::invalid(format!("there are {RULES_MAX} rules already")));
        }
        None => (all.free_number(), subject.clone()),
    };
    own.for_each(|(number, _)| rules::store(&mut cx.services.config, number, None));
    settings.into_iter().for_each(|(setting, value)| rule.set(setting, value));
    let rule = rules::rebound(&rule, &cx.services.stats.images).unwrap_or(rule);
    rules::store(&mut cx.services.config, number, Some(&rule).filter(|rule| !rule.is_empty()));
    Ok(Reply::status(match &rule.image {
        Some(image) if rule.image_id.is_none() && !rule.is_empty() => format!(
            "no OSD has reported an image '{image}' yet; `ceph osd qos ls` shows when the settings are in force"
        ),
        _ => String::new(),
    }))
}

fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let own = cx.services.config.latest_rules().like(&subject(cx, args)?);
    own.keys().for_each(|number| rules::store(&mut cx.services.config, *number, None));
    Ok(Reply::default())
}

fn table(left: &[&str], right: &[&str]) -> Table {
    let left = left.iter().map(|heading| (heading, Align::Left));
    let columns = left.chain(right.iter().map(|heading| (heading, Align::Right)));
    columns.fold(Table::default(), |table, (heading, align)| table.column(heading, align, align))
}

fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let all = rules::all(&cx.services.config).into_values();
    let all = all.filter(|rule| cx.viewer.sees_rule(map, rule));
    let mut all: Vec<_> = all.map(|rule| (rules::spec(map, &rule), rule)).collect();
    all.sort_by(|(a, _), (b, _)| a.cmp(b));
    let scope = |rule: &Rule| match (&rule.namespace, &rule.image) {
        (_, Some(_)) => "image",
        (Some(_), None) => "namespace",
        (None, None) => "pool",
    };
    let is_in_force = |rule: &Rule| rule.image.is_none() || rule.image_id.is_some();
    if args.format() != Format::Plain {
        let row = move |(spec, rule): (String, Rc<Rule>)| {
            let mut row =
                json!({ "scope": scope(&rule), "spec": spec, "in_force": is_in_force(&rule) });
            Setting::ALL.into_iter().for_each(|s| row[s.name()] = rule.get(s).into());
            row
        };
        let mut lists = Lists::default();
        let document = lists.add(all.into_iter().map(row));
        return Ok(lists.reply(cx.services, args, document));
    }
    let row = move |(spec, rule): (String, Rc<Rule>)| {
        let state = if is_in_force(&rule) { "in force" } else { "no such image yet" };
        let values = Setting::ALL.map(|setting| match (setting, rule.get(setting)) {
            (_, None) => "-".to_owned(),
            (Setting::Bps, Some(bytes)) => format!("{}/s", text::bytes(bytes)),
            (Setting::Burst, Some(seconds)) => format!("{seconds}s"),
            (Setting::Latency, Some(us)) => rules::latency_text(us),
            (_, Some(value)) => value.to_string(),
        });
        [scope(&rule), &spec, state].map(str::to_owned).into_iter().chain(values).collect()
    };
    let table = table(&["SCOPE", "SPEC", "STATE"], &["WEIGHT", "IOPS", "BPS", "BURST", "LATENCY"]);
    Ok(reply_with_sections(cx.services, vec![Section::table(table, all.into_iter().map(row))]))
}

fn top(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd = args.osd("id")?.map(OsdId);
    if let Some(osd) = osd.filter(|osd| !cx.services.osd.map().exists(*osd)) {
        return Err(Failure::not_found(format!("osd.{osd} does not exist")));
    }
    let mut tenants = usage::busiest(cx.services, osd, Detail::Keys);
    let map = cx.services.osd.map();
    tenants.retain(|(label, _)| cx.viewer.sees(map, label.pool_id, label.namespace));
    tenants.truncate(args.int("count")?.unwrap_or(TOP_DEFAULT).max(1) as usize);
    answer(
        args,
        || tenants.iter().map(usage::json).collect(),
        || {
            let figures = [
                "READS/S",
                "WRITES/S",
                "READ",
                "WRITE",
                "LATENCY",
                "SHARE WAIT",
                "LIMIT WAIT",
                "TARGET",
                "LATE",
            ];
            let mut table = table(&["TENANT", "KEY"], &figures);
            for (label, rates) in &tenants {
                let names = [label.path(), label.key.to_owned()];
                let counts =
                    [rates.reads, rates.writes].map(|rate| text::count(rate.ceil() as u64));
                let bytes = [rates.read_bytes, rates.write_bytes]
                    .map(|rate| text::bytes(rate as u64) + "/s");
                let times = rates.means_us().map(|us| format!("{:.2} ms", us as f64 / 1e3));
                let missed = if rates.is_target_missed() { " (missed)" } else { "" };
                let target = match rates.target_us {
                    0 => ["-".to_owned(), "-".to_owned()],
                    us => {
                        [rules::latency_text(us), format!("{:.0}%{missed}", rates.late_percent())]
                    }
                };
                table.row(names.into_iter().chain(counts).chain(bytes).chain(times).chain(target));
            }
            table.render()
        },
    )
}
