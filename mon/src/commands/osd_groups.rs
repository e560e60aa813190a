//! Flags of some OSDs only: `osd set-group`, `osd add-noout` and their kin.

use super::args::parse_osd;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply};
use maps::osd_state;
use std::collections::BTreeMap;
use types::OsdId;

const GROUP: &str = "flags:String who:String,n=N";
const IDS: &str = "ids:String,n=N";

pub const COMMANDS: &[Spec] = &[
    cmd("osd set-group", GROUP, "osd", "rw", "set flags of OSDs, or of all below a bucket", set),
    cmd("osd unset-group", GROUP, "osd", "rw", "clear flags of OSDs", set),
    cmd("osd add-noup", IDS, "osd", "rw", "keep OSDs from being marked up", set),
    cmd("osd add-nodown", IDS, "osd", "rw", "keep OSDs from being marked down", set),
    cmd("osd add-noin", IDS, "osd", "rw", "keep OSDs from being marked in", set),
    cmd("osd add-noout", IDS, "osd", "rw", "keep OSDs from being marked out", set),
    cmd("osd rm-noup", IDS, "osd", "rw", "let OSDs be marked up again", set),
    cmd("osd rm-nodown", IDS, "osd", "rw", "let OSDs be marked down again", set),
    cmd("osd rm-noin", IDS, "osd", "rw", "let OSDs be marked in again", set),
    cmd("osd rm-noout", IDS, "osd", "rw", "let OSDs be marked out again", set),
];

fn bit(name: &str) -> Option<u32> {
    Some(match name {
        "noup" => osd_state::NOUP,
        "nodown" => osd_state::NODOWN,
        "noin" => osd_state::NOIN,
        "noout" => osd_state::NOOUT,
        _ => return None,
    })
}

/// What carries a flag in the OSDMap.
enum Holder {
    Osd(OsdId),
    Bucket(i32),
    Class(i32),
}

/// Resolves names of OSDs, buckets and device classes. Unlike Ceph, which skips a name that it does
/// not know and succeeds, this fails: an operator who mistypes a host must not believe it protected.
fn holders(cx: &Cx<'_>, who: &[String]) -> Result<Vec<Holder>, Failure> {
    let (map, crush) = (cx.services.osd.view(), cx.services.osd.crush_view());
    let mut holders = Vec::new();
    for text in who {
        let bucket = crush.item_id(text).filter(|id| *id < 0);
        match (parse_osd(text).map(OsdId), bucket, crush.class_id(text)) {
            _ if ["all", "any", "*"].contains(&text.as_str()) => {
                holders.extend(map.osds().map(Holder::Osd));
            }
            (_, Some(bucket), _) => holders.push(Holder::Bucket(bucket)),
            (_, _, Some(class)) => holders.push(Holder::Class(class)),
            (Some(osd), ..) if map.exists(osd) => holders.push(Holder::Osd(osd)),
            (Some(osd), ..) => return Err(Failure::not_found(format!("osd.{osd} does not exist"))),
            _ => return Err(Failure::invalid(format!("invalid osd id, node or class '{text}'"))),
        }
    }
    Ok(holders)
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let verb = args.prefix().trim_start_matches("osd ");
    let (flags, who) = match verb.split_once('-') {
        Some((_, "group")) => (args.need("flags")?, args.list("who")),
        named => (named.map_or("", |(_, flag)| flag).to_owned(), args.list("ids")),
    };
    let mut bits = 0;
    for name in flags.split(',') {
        bits |= bit(name).ok_or_else(|| Failure::invalid(format!("unrecognized flag '{name}'")))?;
    }
    let holders = holders(cx, &who)?;
    let is_set = verb == "set-group" || verb.starts_with("add-");
    let change = |flags: &mut u32| *flags = if is_set { *flags | bits } else { *flags & !bits };
    let change_entry = |all: &mut BTreeMap<i32, u32>, id| {
        change(all.entry(id).or_default());
        all.retain(|_, flags| *flags != 0);
    };
    let map = cx.services.osd.edit();
    for holder in holders {
        match holder {
            Holder::Osd(osd) => change(&mut map.state[osd.0 as usize]),
            Holder::Bucket(id) => change_entry(&mut map.crush_node_flags, id),
            Holder::Class(id) => change_entry(&mut map.device_class_flags, id),
        }
    }
    Ok(Reply::default())
}
