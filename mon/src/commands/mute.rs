//! `health mute|unmute`.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply};
use crate::health;
use crate::health_mutes::Mute;
use std::time::Duration;
use types::options::Kind;

pub const COMMANDS: &[Spec] = &[
    cmd(
        "health mute",
        "code:String ttl:String,req=false sticky:Bool,req=false",
        "mon",
        "rw",
        "mute a health check, for a time or until it clears",
        mute,
    ),
    cmd("health unmute", "code:String,req=false", "mon", "rw", "unmute a health check", unmute),
];

fn mute(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let code = args.need("code")?;
    let sticky = args.flag("sticky");
    let until = match args.text("ttl") {
        Some(text) => {
            let seconds = Kind::Secs.normal(&text).ok().and_then(|text| text.parse::<u32>().ok());
            let wrong = || Failure::invalid(format!("not a valid duration: {text}"));
            let seconds = seconds.filter(|seconds| *seconds > 0).ok_or_else(wrong)?;
            Some(cx.now.wall + Duration::from_secs(seconds.into()))
        }
        None => None,
    };
    let checks = health::checks(cx.services);
    let check = checks.iter().find(|check| check.code == code);
    if check.is_none() && !sticky {
        return Err(Failure::not_found(format!("health alert {code} is not currently raised")));
    }
    let (summary, count) = check.map_or_else(Default::default, |c| (c.summary.clone(), c.count));
    cx.services.mutes.set(&code, &Mute { until, sticky, summary, count });
    Ok(Reply::default())
}

fn unmute(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    cx.services.mutes.remove(args.text("code").as_deref());
    Ok(Reply::default())
}
