//! `ceph nvmeof`, with the words, flags and JSON fields of Ceph 20. A command that finds its work done succeeds, because it
//! is repeated when the leader changes. Its reply is held until the gateways have the change (`monitor/nvmeof.rs`).

/// A row of a table. Ceph's two flags that choose a gateway are accepted, because all gateways serve the same here.
macro_rules! nvmeof {
    ($noun:literal $verb:literal, $perm:literal, $help:literal, $run:expr, $args:literal) => {
        $crate::commands::table::cmd(
            concat!("nvmeof ", $noun, " ", $verb),
            concat!($args, " gw_group:String,req=false server_address:String,req=false"),
            "nvmeof",
            $perm,
            $help,
            $run,
        )
    };
}

pub mod gateways;
pub mod hosts;
pub mod listeners;
pub mod namespaces;
pub mod subsystems;

use super::{Args, Cx, Failure, Outcome, answer, errno, table};
use crate::nvmeof_service::state::{State, Subsystem};
use crate::text::{self, Align, Table};
use nvmeof_config::{NQN_BYTES_MAX, Secret};
use serde_json::{Value, json};

const NO_TLS: &str = "Kermes has no TLS for NVMe-oF: use DH-HMAC-CHAP and a private network";

/// Whether a command changes what gateways serve, or shows what they have to report first.
pub fn waits_for_gateways(prefix: &str) -> bool {
    let is_live = prefix.ends_with(" connection list") || prefix.ends_with(" get_io_stats");
    let spec = || table::find(prefix, |_| false).filter(|spec| spec.module == "nvmeof");
    prefix.starts_with("nvmeof ") && spec().is_some_and(|spec| spec.writes() || is_live)
}

/// What a command that changes something has to say.
#[derive(Default)]
struct Done {
    /// The change, as in `Adding host H to S`.
    action: String,
    remark: String,
    /// A field of the JSON output.
    field: Option<(&'static str, Value)>,
}

impl Done {
    fn new(action: String) -> Self {
        Self { action, ..Self::default() }
    }

    fn remark_if(self, holds: bool, remark: &str) -> Self {
        Self { remark: if holds { remark.to_owned() } else { self.remark }, ..self }
    }
}

/// Runs `edit` on a copy of the state, which is staged if it succeeds.
fn change(
    cx: &mut Cx<'_>,
    args: &Args,
    edit: impl FnOnce(&mut Cx<'_>, &mut State) -> Result<Done, Failure>,
) -> Outcome {
    check_declared(args)?;
    let mut state = cx.services.nvmeof.edit();
    let Done { action, remark, field } = edit(cx, &mut state)?;
    cx.services.nvmeof.set(state);
    let json = || output(field.into_iter().collect());
    Ok(answer(args, json, || format!("{action}: Successful"))?.with_status(remark))
}

/// Refuses the options of Ceph's gateway that are absent here. Some of them restrict access, so none may be ignored.
fn check_declared(args: &Args) -> Result<(), Failure> {
    let signature = table::find(args.prefix(), |_| false).map_or("", |spec| spec.args);
    let declared = signature.split_whitespace().filter_map(|arg| arg.split(':').next());
    let known: Vec<_> = declared.chain(["format", "target", "width"]).collect();
    match args.for_caps().into_keys().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(Failure::invalid(format!("the option {name} is not supported"))),
        None => Ok(()),
    }
}

fn output(fields: Vec<(&str, Value)>) -> Value {
    let mut out = json!({"status": 0, "error_message": ""});
    fields.into_iter().for_each(|(name, value)| out[name] = value);
    out
}

/// Answers with `fields`, whose last is a list of objects. The plain form is a table of `columns`: headings and keys.
fn list(args: &Args, fields: Vec<(&str, Value)>, columns: &[(&str, &str)]) -> Outcome {
    let add =
        |table: Table, (heading, _): &(&str, &str)| table.column(heading, Align::Left, Align::Left);
    let mut table = columns.iter().fold(Table::default(), add);
    for row in fields.last().and_then(|(_, rows)| rows.as_array()).into_iter().flatten() {
        table.row(columns.iter().map(|(_, key)| match &row[key] {
            Value::Null => "-".into(),
            Value::String(text) => text.clone(),
            Value::Bool(flag) => if *flag { "yes" } else { "no" }.into(),
            size if key.ends_with("_size") => text::bytes(size.as_u64().unwrap_or(0)),
            other => other.to_string(),
        }));
    }
    answer(args, || output(fields), || table.render())
}

fn missing(nqn: &str) -> Failure {
    Failure::not_found(format!("there is no subsystem {nqn}"))
}

/// The subsystem that the argument `nqn` names.
fn subsystem<'a>(state: &'a State, args: &Args) -> Result<(String, &'a Subsystem), Failure> {
    let nqn = args.need("nqn")?;
    let found = state.subsystems.get(&nqn).ok_or_else(|| missing(&nqn))?;
    Ok((nqn, found))
}

fn subsystem_mut<'a>(
    state: &'a mut State,
    args: &Args,
) -> Result<(String, &'a mut Subsystem), Failure> {
    let nqn = args.need("nqn")?;
    let found = state.subsystems.get_mut(&nqn).ok_or_else(|| missing(&nqn))?;
    Ok((nqn, found))
}

/// The optional argument `nqn` of a listing.
fn chosen_subsystem(state: &State, args: &Args) -> Result<Option<String>, Failure> {
    args.has("nqn").then(|| Ok(subsystem(state, args)?.0)).transpose()
}

/// Refuses a name that is not `nqn.YYYY-MM.` and more.
fn check_nqn(nqn: &str) -> Result<(), Failure> {
    let fits = |(byte, of): (u8, u8)| if of == b'0' { byte.is_ascii_digit() } else { byte == of };
    const START: &str = "nqn.0000-00.";
    let is_valid = (START.len() + 1..=NQN_BYTES_MAX).contains(&nqn.len())
        && nqn.bytes().zip(START.bytes()).all(fits)
        && !nqn.contains(|c: char| c.is_control() || c.is_whitespace());
    is_valid.then_some(()).ok_or_else(|| {
        Failure::invalid(format!(
            "an NQN looks like nqn.2026-01.com.example:name and has at most {NQN_BYTES_MAX} bytes, unlike '{nqn}'"
        ))
    })
}

fn secret(args: &Args, name: &str) -> Result<Option<Secret>, Failure> {
    let parsed = args.text(name).map(|text| text.parse()).transpose();
    parsed.map_err(|error| Failure::invalid(format!("{name}: {error}")))
}

/// An optional number from 1 to `max`.
fn number(args: &Args, name: &str, max: u32) -> Result<Option<u32>, Failure> {
    match args.int(name)? {
        Some(number) if !(1..=i64::from(max)).contains(&number) => {
            Err(Failure::invalid(format!("{name} must be from 1 to {max}, and not {number}")))
        }
        number => Ok(number.map(|number| number as u32)),
    }
}

fn check_room(count: usize, max: usize, what: &str) -> Result<(), Failure> {
    let full = || Failure::new(errno::E2BIG, format!("there can be at most {max} {what}"));
    (count < max).then_some(()).ok_or_else(full)
}
