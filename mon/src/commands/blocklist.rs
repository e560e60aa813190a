//! `osd blocklist`: clients and networks that OSDs refuse, so that a lost client cannot write any more.

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer};
use crate::osd_service::fences;
use crate::text;
use maps::OsdMap;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use types::{AddrKind, EntityAddr, UTime};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd blocklist",
        "range:String,goodchars=[range],req=false blocklistop:Choices,strings=add|rm addr:EntityAddr \
         expire:Float,range=0.0,req=false",
        "osd",
        "rw",
        "add a client, or with `range` a network, to the blocklist, or remove it",
        edit,
    ),
    cmd("osd blocklist ls", "", "osd", "r", "list blocklisted clients and networks", ls),
    cmd("osd blocklist clear", "", "osd", "rw", "empty the blocklist", clear),
    cmd(
        "osd blacklist",
        "blacklistop:Choices,strings=add|rm addr:EntityAddr expire:Float,range=0.0,req=false",
        "osd",
        "rw",
        "the older name of osd blocklist",
        edit,
    ),
    cmd("osd blacklist ls", "", "osd", "r", "the older name of osd blocklist ls", ls),
    cmd("osd blacklist clear", "", "osd", "rw", "the older name of osd blocklist clear", clear),
];

/// A client's address as the blocklist keeps it: kind `any`, so that it matches v1 and v2.
fn address(text: &str) -> Option<EntityAddr> {
    let bare = text.strip_prefix("v2:").or_else(|| text.strip_prefix("v1:")).unwrap_or(text);
    let mut addr = EntityAddr::parse(bare, AddrKind::Any).or_else(|| {
        let (host, nonce) = bare.split_once('/').unwrap_or((bare, "0"));
        let ip: std::net::IpAddr = host.trim_matches(['[', ']']).parse().ok()?;
        let sock = Some(std::net::SocketAddr::new(ip, 0));
        Some(EntityAddr { kind: AddrKind::Any, nonce: nonce.parse().ok()?, sock })
    })?;
    addr.kind = AddrKind::Any;
    Some(addr)
}

/// A network as the blocklist keeps it: the prefix length is in the place of the nonce.
fn network(addr: EntityAddr) -> Result<EntityAddr, Failure> {
    let Some(sock) = addr.sock.filter(|sock| sock.port() == 0 && addr.nonce != 0) else {
        let shown = maps::text::legacy_addr(&addr);
        return Err(Failure::invalid(format!(
            "You specified a range command, but {shown} does not parse as a CIDR range"
        )));
    };
    match addr.nonce <= if sock.is_ipv4() { 32 } else { 128 } {
        true => Ok(EntityAddr { kind: AddrKind::Cidr, ..addr }),
        false => Err(Failure::invalid("Too many bits in range for that protocol!")),
    }
}

fn list_of<'a>(map: &'a mut OsdMap, addr: &EntityAddr) -> &'a mut BTreeMap<EntityAddr, UTime> {
    if addr.kind == AddrKind::Cidr { &mut map.range_blocklist } else { &mut map.blocklist }
}

fn edit(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let text = args.need("addr")?;
    let addr = address(text.strip_prefix("cidr:").unwrap_or(&text))
        .ok_or_else(|| Failure::invalid(format!("unable to parse address {text}")))?;
    let addr = match args.text("range").as_deref() {
        None => addr,
        Some("range") => network(addr)?,
        Some(_) => {
            return Err(Failure::invalid(r#"Did you mean to specify "osd blocklist range"?"#));
        }
    };
    let shown = maps::text::addr(&addr);
    // Capabilities constrain the argument that goes with the command's name, so that one comes first.
    let is_older = args.prefix() == "osd blacklist" && args.has("blacklistop");
    match args.need(if is_older { "blacklistop" } else { "blocklistop" })?.as_str() {
        "add" => {
            let named = args.float("expire")?.filter(|seconds| *seconds > 0.0);
            let named =
                named.map(|it| Duration::from_secs_f64(it.min(fences::NAMED_MAX.as_secs_f64())));
            let (map, now) = (cx.services.osd.edit(), cx.now.wall);
            let time = if named.is_none() && addr.kind != AddrKind::Cidr && addr.nonce != 0 {
                fences::add_lasting(map, addr, now);
                fences::LASTING
            } else {
                let time = named.unwrap_or(fences::DEFAULT);
                list_of(map, &addr).insert(addr, now + time);
                time
            };
            let (until, seconds) = (text::stamp(now + time), text::general(time.as_secs_f64()));
            Ok(Reply::status(format!("blocklisting {shown} until {until} ({seconds} sec)")))
        }
        "rm" => Ok(Reply::status(match list_of(cx.services.osd.edit(), &addr).remove(&addr) {
            Some(_) => format!("un-blocklisting {shown}"),
            None => format!("{shown} isn't blocklisted"),
        })),
        _ => Err(Failure::invalid("blocklistop is add or rm")),
    }
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let listing = |list: &BTreeMap<EntityAddr, UTime>, field: &str| {
        let entries = || list.iter().map(|(addr, until)| (addr, text::stamp(*until)));
        let object = |(addr, until)| json!({field: maps::text::legacy_addr(addr), "until": until});
        let line = |(addr, until)| format!("{} {until}\n", maps::text::addr(addr));
        answer(args, || entries().map(object).collect::<Value>(), || entries().map(line).collect())
    };
    let mut reply = listing(&map.blocklist, "addr")?;
    // Ceph prints a second JSON array after the first. Without ranges the output stays valid JSON.
    if !map.range_blocklist.is_empty() {
        reply.data.extend(listing(&map.range_blocklist, "range")?.data);
    }
    let count = map.blocklist.len() + map.range_blocklist.len();
    Ok(reply.with_status(format!("listed {count} entries")))
}

fn clear(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let map = cx.services.osd.edit();
    map.blocklist.clear();
    map.range_blocklist.clear();
    Ok(Reply::status(" removed all blocklist entries"))
}
