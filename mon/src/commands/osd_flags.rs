//! Flags and ratios.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::text;
use maps::{Release, map_flags};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd set",
        "key:Choices,strings=full|pause|noup|nodown|noout|noin|nobackfill|norebalance|norecover|noscrub|nodeep-scrub|notieragent|nosnaptrim|pglog_hardlimit|noaside yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "set a flag of the cluster",
        set,
    ),
    cmd(
        "osd unset",
        "key:Choices,strings=full|pause|noup|nodown|noout|noin|nobackfill|norebalance|norecover|noscrub|nodeep-scrub|notieragent|nosnaptrim|noaside",
        "osd",
        "rw",
        "clear a flag of the cluster",
        unset,
    ),
    cmd(
        "osd set-full-ratio",
        "ratio:Float,range=0.0|1.0",
        "osd",
        "rw",
        "set the usage ratio at which an OSD is full",
        set_full,
    ),
    cmd(
        "osd set-backfillfull-ratio",
        "ratio:Float,range=0.0|1.0",
        "osd",
        "rw",
        "set the usage ratio at which backfill stops",
        set_backfillfull,
    ),
    cmd(
        "osd set-nearfull-ratio",
        "ratio:Float,range=0.0|1.0",
        "osd",
        "rw",
        "set the usage ratio at which an OSD is nearfull",
        set_nearfull,
    ),
    cmd(
        "osd set-require-min-compat-client",
        "version:String yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "the oldest client release that may connect",
        set_min_client,
    ),
    cmd(
        "osd get-require-min-compat-client",
        "",
        "osd",
        "r",
        "the oldest client release that may connect",
        get_min_client,
    ),
    cmd(
        "osd require-osd-release",
        "release:Choices,strings=luminous|mimic|nautilus|octopus|pacific|quincy|reef|squid|tentacle yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "the oldest OSD release that may boot",
        require_release,
    ),
    cmd("osd pause", "", "osd", "rw", "pause all client I/O", pause),
    cmd("osd unpause", "", "osd", "rw", "resume client I/O", pause),
];

const SETTABLE: [(&str, u32); 13] = [
    ("pause", map_flags::PAUSE),
    ("noup", map_flags::NOUP),
    ("nodown", map_flags::NODOWN),
    ("noout", map_flags::NOOUT),
    ("noin", map_flags::NOIN),
    ("nobackfill", map_flags::NOBACKFILL),
    ("norebalance", map_flags::NOREBALANCE),
    ("norecover", map_flags::NORECOVER),
    ("noscrub", map_flags::NOSCRUB),
    ("nodeep-scrub", map_flags::NODEEP_SCRUB),
    ("notieragent", map_flags::NOTIERAGENT),
    ("nosnaptrim", map_flags::NOSNAPTRIM),
    ("noaside", map_flags::NOASIDE),
];

fn flag(args: &Args) -> Result<(u32, String), Failure> {
    let key = args.need("key")?;
    let (name, bits) = SETTABLE
        .iter()
        .find(|(name, _)| *name == key)
        .ok_or_else(|| Failure::invalid(format!("unrecognized flag '{key}'")))?;
    let shown = if *name == "pause" { "pauserd,pausewr" } else { name };
    Ok((*bits, shown.to_owned()))
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    if args.text("key").as_deref() == Some("pglog_hardlimit") {
        cx.services.osd.edit().flags |= map_flags::PGLOG_HARDLIMIT;
        return Ok(Reply::status("pglog_hardlimit is set"));
    }
    let (bits, shown) = flag(args)?;
    cx.services.osd.edit().flags |= bits;
    Ok(Reply::status(format!("{shown} is set")))
}

fn unset(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (bits, shown) = flag(args)?;
    cx.services.osd.edit().flags &= !bits;
    Ok(Reply::status(format!("{shown} is unset")))
}

fn pause(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.edit();
    if args.prefix() == "osd pause" {
        map.flags |= map_flags::PAUSE;
        return Ok(Reply::status("pauserd,pausewr is set"));
    }
    map.flags &= !map_flags::PAUSE;
    Ok(Reply::status("pauserd,pausewr is unset"))
}

fn ratio(args: &Args) -> Result<f32, Failure> {
    let ratio = args.need_float("ratio")?;
    if !(0.0..=1.0).contains(&ratio) {
        return Err(Failure::invalid(format!("ratio {ratio} is not between 0 and 1")));
    }
    Ok(ratio as f32)
}

fn ratio_set(prefix: &str, ratio: f32) -> Outcome {
    Ok(Reply::status(format!("{prefix} {}", text::general(ratio as f64))))
}

fn set_full(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let ratio = ratio(args)?;
    cx.services.osd.edit().full_ratio = ratio;
    ratio_set(args.prefix(), ratio)
}

fn set_backfillfull(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let ratio = ratio(args)?;
    cx.services.osd.edit().backfillfull_ratio = ratio;
    ratio_set(args.prefix(), ratio)
}

fn set_nearfull(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let ratio = ratio(args)?;
    cx.services.osd.edit().nearfull_ratio = ratio;
    ratio_set(args.prefix(), ratio)
}

fn set_min_client(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let version = args.need("version")?;
    let release = Release::from_name(&version)
        .ok_or_else(|| Failure::invalid(format!("version {version} is not recognized")))?;
    let needed = cx.services.osd.view().min_compat_client();
    if release < needed {
        let text = format!(
            "osdmap current utilizes features that require {}; cannot set \
             require_min_compat_client below that to {version}",
            needed.name()
        );
        return Err(Failure::new(errno::EPERM, text));
    }
    // Jewel's clients are the only supported ones that a newer requirement can lock out.
    let clients = cx.services.mon.sessions.get("client").into_iter().flatten();
    let is_old =
        |(bits, _): &(&u64, &u32)| !types::features::has(**bits, types::features::SERVER_LUMINOUS);
    let old: u32 = clients.filter(is_old).map(|(_, count)| count).sum();
    if old > 0 && release >= Release::LUMINOUS && !args.flag("yes_i_really_mean_it") {
        let text = format!(
            "cannot set require_min_compat_client to {version}: {old} connected client(s) look \
             older than luminous; add --yes-i-really-mean-it to do it anyway"
        );
        return Err(Failure::new(errno::EPERM, text));
    }
    cx.services.osd.edit().require_min_compat_client = release;
    Ok(Reply::status(format!("set require_min_compat_client to {version}")))
}

fn get_min_client(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = cx.services.osd.map().require_min_compat_client.name();
    answer(args, || name.into(), || name.into())
}

fn require_release(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("release")?;
    let release = Release::from_name(&name)
        .ok_or_else(|| Failure::invalid(format!("unrecognized release '{name}'")))?;
    // Orchestrators send the release that `ceph versions` shows. In the map it would promise that release's encodings.
    if release > Release::PACIFIC {
        return Ok(Reply::status("require_osd_release stays pacific, whose encodings Kermes uses"));
    }
    if release < cx.services.osd.view().require_osd_release {
        return Err(Failure::new(
            errno::EPERM,
            "require_osd_release cannot be lowered once it has been set",
        ));
    }
    cx.services.osd.edit().require_osd_release = release;
    Ok(Reply::default())
}
