//! The settings of a file system, and those of the FSMap.

use super::{find, parse_bool, store};
use crate::commands::table::{Spec, cmd};
use crate::commands::{Args, Cx, Failure, Outcome, Reply, errno};
use crate::fs_service::ranks::RANKS_MAX;
use maps::fs::{CLIENT_FEATURES, MdsMap, fs_flags};

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("fs set",
        "fs_name:String var:Choices,strings=max_mds|max_file_size|allow_new_snaps|inline_data|cluster_down|\
         allow_dirfrags|balancer|standby_count_wanted|session_timeout|session_autoclose|allow_standby_replay|down|\
         joinable|min_compat_client|bal_rank_mask|max_xattr_size|refuse_client_session|\
         refuse_standby_for_another_fs|balance_automate val:String yes_i_really_mean_it:Bool,req=false \
         yes_i_really_really_mean_it:Bool,req=false",
        "mds", "rw", "change a setting of a file system", set),
    cmd("fs required_client_features", "fs_name:String subop:Choices,strings=add|rm val:String", "mds", "rw",
        "require a feature of clients, or stop requiring it", require_feature),
    cmd("fs set-default", "fs_name:String", "fs", "rw", "choose the file system of clients that name none", set_default),
    cmd("fs set_default", "fs_name:String", "fs", "rw", "the older name of fs set-default", set_default),
    cmd("fs flag set", "flag_name:Choices,strings=enable_multiple val:String yes_i_really_mean_it:Bool,req=false",
        "fs", "rw", "allow or forbid a second file system", set_flag),
];

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, mut fs) = find(cx, args)?;
    let status = change(&mut fs, &args.need("var")?, &args.need("val")?)?;
    store(cx, id, fs);
    Ok(Reply::status(status))
}

/// A number of at least `min` that fits its field.
fn number<T: TryFrom<i64>>(name: &str, text: &str, min: i64) -> Result<T, Failure> {
    let value: i64 =
        text.parse().map_err(|_| Failure::invalid(format!("{name} requires an integer value")))?;
    if value < min {
        return Err(Failure::new(errno::ERANGE, format!("{name} must be at least {min}")));
    }
    T::try_from(value).map_err(|_| Failure::new(errno::ERANGE, format!("{name} cannot be {value}")))
}

/// Changes one setting, and returns the line for the operator.
pub fn change(fs: &mut MdsMap, name: &str, value: &str) -> Result<String, Failure> {
    match name {
        "max_mds" => set_max_mds(fs, number(name, value, i64::MIN)?)?,
        "max_file_size" => fs.max_file_size = number(name, value, 1 << 16)?,
        "max_xattr_size" => fs.max_xattr_size = number(name, value, 0)?,
        "bal_rank_mask" => fs.bal_rank_mask = rank_mask(value)?,
        "balance_automate" => fs.set_flag(fs_flags::BALANCE_AUTOMATE, parse_bool(value)?),
        "refuse_client_session" => fs.set_flag(fs_flags::REFUSE_CLIENT_SESSION, parse_bool(value)?),
        "refuse_standby_for_another_fs" => {
            fs.set_flag(fs_flags::REFUSE_STANDBY_FOR_ANOTHER_FS, parse_bool(value)?)
        }
        "standby_count_wanted" => fs.standby_count_wanted = number(name, value, 0)?,
        "session_timeout" => fs.session_timeout_seconds = number(name, value, 30)?,
        "session_autoclose" => fs.session_autoclose_seconds = number(name, value, 30)?,
        "allow_standby_replay" => allow(fs, fs_flags::ALLOW_STANDBY_REPLAY, parse_bool(value)?),
        "allow_new_snaps" => {
            let is_allowed = parse_bool(value)?;
            allow(fs, fs_flags::ALLOW_SNAPS, is_allowed);
            return Ok(format!(
                "{} new snapshots",
                if is_allowed { "enabled" } else { "disabled" }
            ));
        }
        "balancer" => {
            fs.balancer = value.to_owned();
            return Ok(match value {
                "" => "unsetting the metadata load balancer".to_owned(),
                _ => format!("setting the metadata load balancer to {value}"),
            });
        }
        "joinable" => return Ok(set_joinable(fs, parse_bool(value)?)),
        "cluster_down" => return Ok(set_joinable(fs, !parse_bool(value)?)),
        "down" => return Ok(set_down(fs, parse_bool(value)?)),
        "allow_dirfrags" => return Ok("Directory fragmentation is always enabled.".to_owned()),
        "inline_data" if !parse_bool(value)? => return Ok("inline data disabled".to_owned()),
        "inline_data" => {
            return Err(Failure::new(
                errno::EOPNOTSUPP,
                "Kermes does not enable inline_data, which Ceph deprecates",
            ));
        }
        "min_compat_client" => {
            let text = "min_compat_client is deprecated: use `ceph fs required_client_features`";
            return Err(Failure::new(errno::EOPNOTSUPP, text));
        }
        _ => return Err(Failure::invalid(format!("unknown variable {name}"))),
    }
    Ok(String::new())
}

/// Checks a set of ranks in the form that daemons parse.
fn rank_mask(text: &str) -> Result<String, Failure> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    let is_mask = digits.len() <= RANKS_MAX as usize / 4
        && digits.bytes().all(|digit| digit.is_ascii_hexdigit())
        && digits.bytes().any(|digit| digit != b'0');
    match is_mask || matches!(text, "-1" | "all" | "0" | "0x0") {
        true => Ok(text.to_owned()),
        false => Err(Failure::invalid(format!(
            "bal_rank_mask must be all, 0 or a hexadecimal mask of at most {RANKS_MAX} ranks, not '{text}'"
        ))),
    }
}

fn set_max_mds(fs: &mut MdsMap, count: i32) -> Result<(), Failure> {
    if count < 1 {
        return Err(Failure::invalid("You must specify at least one MDS"));
    }
    if count > RANKS_MAX {
        return Err(Failure::invalid(format!("may not have more than {RANKS_MAX} MDS ranks")));
    }
    fs.max_mds = count;
    fs.set_flag(fs_flags::NOT_JOINABLE, false);
    Ok(())
}

fn allow(fs: &mut MdsMap, flag: u32, is_allowed: bool) {
    fs.set_flag(flag, is_allowed);
    if is_allowed {
        fs.ever_allowed |= flag as u8;
        fs.explicitly_allowed |= flag as u8;
    }
}

fn set_joinable(fs: &mut MdsMap, is_joinable: bool) -> String {
    fs.set_flag(fs_flags::NOT_JOINABLE, !is_joinable);
    match is_joinable {
        true => format!("{} marked joinable; MDS may join as newly active.", fs.name),
        false => format!("{} marked not joinable; MDS cannot join as newly active.", fs.name),
    }
}

/// Stops all ranks in order, or starts as many as there were.
fn set_down(fs: &mut MdsMap, is_down: bool) -> String {
    if is_down && fs.max_mds > 0 {
        fs.old_max_mds = std::mem::take(&mut fs.max_mds);
    } else if !is_down && fs.max_mds == 0 {
        fs.max_mds = fs.old_max_mds.max(1);
    }
    match is_down {
        true => format!("{} marked down. ", fs.name),
        false => format!("{} marked up, max_mds = {}", fs.name, fs.max_mds),
    }
}

fn require_feature(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, mut fs) = find(cx, args)?;
    let value = args.need("val")?;
    let bit = CLIENT_FEATURES.iter().position(|name| *name == value).or(value.parse().ok());
    let bit = bit.filter(|bit| CLIENT_FEATURES.get(*bit).is_some_and(|name| *name != "reserved"));
    let bit = bit.ok_or_else(|| Failure::invalid(format!("Invalid feature name: {value}")))?;
    let (name, was_required) = (CLIENT_FEATURES[bit], fs.required_client_features >> bit & 1 != 0);
    let status = match (args.need("subop")?.as_str(), was_required) {
        ("add", false) => format!("added feature '{name}' to required_client_features"),
        ("rm", true) => format!("removed feature '{name}' from required_client_features"),
        ("add", true) => return Ok(Reply::status(format!("feature '{name}' is already set"))),
        ("rm", false) => return Ok(Reply::status(format!("feature '{name}' is already unset"))),
        _ => return Err(Failure::invalid("subop is add or rm")),
    };
    fs.required_client_features ^= 1 << bit;
    store(cx, id, fs);
    Ok(Reply::status(status))
}

fn set_default(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (id, _) = find(cx, args)?;
    cx.services.fs.edit().default_id = Some(id);
    Ok(Reply::default())
}

fn set_flag(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("flag_name")?;
    if name != "enable_multiple" {
        return Err(Failure::invalid(format!("Unknown flag '{name}'")));
    }
    let is_enabled = parse_bool(&args.need("val")?)?;
    cx.services.fs.edit().enable_multiple = is_enabled;
    Ok(Reply::default())
}
