//! The commands of stretch mode. docs/two-rooms.md

use super::crush_edit::check_rule;
use super::elections::{change, check_upgraded, find};
use super::pool::rule_for;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::osd_service::room_rules;
use crate::pg_count::check_pg_count;
use crate::services::Services;
use crate::stretch::{self, PREFERRED_ROOM_KEY, RULE_KEY};
use maps::mon_map::strategy;
use maps::stretch::{Phase, Rooms};
use maps::{MonMap, PgPool};
use serde_json::json;
use std::collections::BTreeMap;
use types::PoolId;

const SURE: &str = "yes_i_really_mean_it:Bool,req=false";

pub const COMMANDS: &[Spec] = &[
    cmd(
        "mon enable_stretch_mode",
        "tiebreaker_mon:String new_crush_rule:String dividing_bucket:String",
        "mon",
        "rw",
        "keep every write in two rooms, with this rule for all pools",
        enable,
    ),
    cmd(
        "mon disable_stretch_mode",
        "crush_rule:String,req=false yes_i_really_mean_it:Bool,req=false",
        "mon",
        "rw",
        "leave stretch mode, and give all pools the default size and rule",
        disable,
    ),
    cmd(
        "mon set_new_tiebreaker",
        "name:String yes_i_really_mean_it:Bool,req=false",
        "mon",
        "rw",
        "make another monitor the tiebreaker",
        set_tiebreaker,
    ),
    cmd(
        "mon set_preferred_room",
        "name:String",
        "mon",
        "rw",
        "name the room that wins if the link between the rooms fails",
        set_preferred_room,
    ),
    cmd("mon get_preferred_room", "", "mon", "r", "the preferred room", get_preferred_room),
    cmd("mon rm_preferred_room", "", "mon", "rw", "let the leader's room win", |cx, _| {
        stretch::store_id(&mut cx.services.config, PREFERRED_ROOM_KEY, None);
        Ok(Reply::default())
    }),
    cmd(
        "osd force_healthy_stretch_mode",
        SURE,
        "osd",
        "rw",
        "demand a complete copy in each room now; PGs wait until they have that",
        force_healthy,
    ),
    cmd(
        "osd force_recovery_stretch_mode",
        SURE,
        "osd",
        "rw",
        "begin to recover a lost room; that happens by itself when its first OSD boots",
        force_recovery,
    ),
];

fn confirm(args: &Args, consequence: &str) -> Result<(), Failure> {
    let text = format!("{consequence}. Pass --yes-i-really-mean-it to proceed.");
    args.flag("yes_i_really_mean_it").then_some(()).ok_or_else(|| Failure::new(errno::EPERM, text))
}

/// The type of the rooms, in a cluster that must be stretched.
fn kind_of_rooms(s: &Services) -> Result<i32, Failure> {
    let mode = s.osd.view().stretch;
    mode.map(|mode| mode.bucket).ok_or_else(|| Failure::invalid("stretch mode is not enabled"))
}

/// Fails if a new or changed pool would not be safe in a stretched cluster.
pub(super) fn check_pool(s: &Services, name: &str, pool: &PgPool) -> Result<(), Failure> {
    let Ok(kind) = kind_of_rooms(s) else { return Ok(()) };
    check_in_rooms(s, &Rooms::new(s.osd.crush_view(), kind), name, pool)
}

fn check_in_rooms(s: &Services, rooms: &Rooms, name: &str, pool: &PgPool) -> Result<(), Failure> {
    room_rules::fault(s.osd.crush_view(), rooms, pool).map_or(Ok(()), |why| {
        Err(Failure::invalid(format!("pool '{name}' cannot be in stretch mode: {why}")))
    })
}

/// Fails unless the tiebreaker is in neither room, and makes a majority with each of them.
fn check_monitors(map: &MonMap, rooms: &Rooms, kind: &str, name: &str) -> Result<(), Failure> {
    find(map, name)?;
    for name in &map.ranks {
        if !find(map, name)?.crush_location.contains_key(kind) {
            let text = format!("mon.{name} has no {kind}: see `ceph mon set_location`");
            return Err(Failure::invalid(text));
        }
    }
    stretch::monitors::fault(map, rooms, kind, name)
        .map_or(Ok(()), |why| Err(Failure::invalid(why)))
}

/// The two rooms of the type with this name.
fn find_rooms(s: &Services, kind_name: &str) -> Result<(i32, Rooms), Failure> {
    let crush = s.osd.crush_view();
    let kind = crush.type_id(kind_name).map(i32::from).ok_or_else(|| {
        Failure::not_found(format!("{kind_name} is not a valid crush bucket type"))
    })?;
    let rooms = Rooms::new(crush, kind);
    let [a, b] = rooms.all() else {
        let count = rooms.all().len();
        let text = format!("{count} buckets of type {kind_name} have OSDs; stretch mode needs 2");
        return Err(Failure::invalid(text));
    };

    if let Some(percent) = stretch::imbalance(&s.config, a.weight, b.weight) {
        return Err(Failure::invalid(format!(
            "the weights of {} and {} differ by more than {percent}% \
             (mon_stretch_max_bucket_weight_delta), and each has to hold all data",
            a.name, b.name
        )));
    }
    Ok((kind, rooms))
}

/// All pools with another rule and size, once each has passed `check`.
fn reshaped_pools(
    s: &Services,
    rule: u8,
    size: u8,
    check: impl Fn(&str, &PgPool) -> Result<(), Failure>,
) -> Result<BTreeMap<PoolId, PgPool>, Failure> {
    let (map, last_change) = (s.osd.view(), s.osd.next_epoch());
    let reshape = |(id, old): (&PoolId, &PgPool)| {
        let pool = PgPool { crush_rule: rule, size, last_change, ..old.clone() };
        check(map.pool_name(*id).unwrap_or_default(), &pool)?;
        check_rule(s.osd.crush_view(), &pool)?;
        if size > old.size {
            check_pg_count(s, Some(*id), pool.pg_num_target.into(), size.into())?;
        }
        Ok((*id, pool))
    };
    map.pools.iter().map(reshape).collect()
}

fn enable(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (tiebreaker, kind_name) = (args.need("tiebreaker_mon")?, args.need("dividing_bucket")?);
    let s = &*cx.services;
    let rule = rule_for(s, Some(&args.need("new_crush_rule")?))?;
    // A rebuild of the monitors keeps only the OSDMap's part, and this command restores the rest.
    let was_stretched = s.osd.view().stretch.is_some();
    if was_stretched && s.mon.view().stretch_mode {
        return Ok(Reply::status("stretch mode is already engaged"));
    }

    check_upgraded(cx)?;
    let (kind, rooms) = find_rooms(s, &kind_name)?;
    check_monitors(s.mon.view(), &rooms, &kind_name, &tiebreaker)?;
    let size = s.config.number("mon_stretch_pool_size") as u8;
    let future_pool = PgPool::new_replicated(size, 1, rule, s.osd.next_epoch(), cx.now.wall);
    if let Some(why) = room_rules::fault(s.osd.crush_view(), &rooms, &future_pool) {
        return Err(Failure::invalid(why));
    }
    let pools = reshaped_pools(s, rule, size, |name, pool| check_in_rooms(s, &rooms, name, pool))?;

    let Services { osd, config, .. } = &mut *cx.services;
    if !was_stretched {
        // PGs serve while their data is spread, and the healthy phase means that it has been.
        let phase =
            if pools.is_empty() { Phase::Healthy } else { Phase::Recovering { survivor: None } };
        osd.edit().pools = pools;
        stretch::set_phase(osd, config, kind, phase);
    }
    stretch::store_id(config, RULE_KEY, Some(rule.into()));
    change(cx, |map| {
        (map.stretch_mode, map.election_strategy) = (true, strategy::CONNECTIVITY);
        map.tiebreaker.clone_from(&tiebreaker);
        map.disallowed_leaders.insert(tiebreaker.clone());
    });
    Ok(Reply::default())
}

fn disable(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    confirm(args, "All pools get the default size, min_size and CRUSH rule, which moves data")?;
    let s = &mut *cx.services;
    if s.osd.view().stretch.is_some() {
        let rule = rule_for(s, args.text("crush_rule").as_deref())?;
        let size = s.config.number("osd_pool_default_size").clamp(1, 10) as u8;
        let mut pools = reshaped_pools(s, rule, size, |_, _| Ok(()))?;
        for pool in pools.values_mut() {
            (pool.stretch, pool.min_size) = (None, super::pool::default_min_size(&s.config, size));
        }

        let map = s.osd.edit();
        (map.stretch, map.pools) = (None, pools);
    }

    for key in [RULE_KEY, PREFERRED_ROOM_KEY] {
        stretch::store_id(&mut s.config, key, None);
    }
    change(cx, |map| {
        map.stretch_mode = false;
        let tiebreaker = std::mem::take(&mut map.tiebreaker);
        map.disallowed_leaders.remove(&tiebreaker);
    });
    Ok(Reply::default())
}

fn set_tiebreaker(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, s) = (args.need("name")?, &*cx.services);
    let kind = s.osd.crush_view().types.get(&kind_of_rooms(s)?).map_or("", String::as_str);
    let Some(site) = find(s.mon.view(), &name)?.crush_location.get(kind) else {
        let text = format!("mon.{name} has no {kind}: see `ceph mon set_location`");
        return Err(Failure::invalid(text));
    };
    if s.osd.rooms().named(site).is_some() {
        confirm(args, &format!("mon.{name} is in {kind} {site}, whose loss may end the quorum"))?;
    }

    change(cx, |map| {
        map.stretch_mode = true;
        map.tiebreaker.clone_from(&name);
        map.disallowed_leaders.insert(name.clone());
    });
    Ok(Reply::default())
}

fn set_preferred_room(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, s) = (args.need("name")?, &mut *cx.services);
    let rooms = Rooms::new(s.osd.crush_view(), kind_of_rooms(s)?);
    let room = rooms.named(&name).ok_or_else(|| {
        let names = Vec::from_iter(rooms.all().iter().map(|room| room.name.as_str()));
        Failure::not_found(format!("'{name}' is not one of the rooms {}", names.join(" and ")))
    })?;

    stretch::store_id(&mut s.config, PREFERRED_ROOM_KEY, Some(room.id.0));
    Ok(Reply::default())
}

fn get_preferred_room(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let room = stretch::preferred_room(&cx.services.osd, &cx.services.config);
    let name = room.map(|room| room.name.as_str());
    answer(args, || json!({ "preferred_room": name }), || name.unwrap_or_default().to_owned())
}

/// Fails while a room is lost. No phase but the degraded one could last then.
fn check_no_room_lost(s: &Services) -> Result<(), Failure> {
    let text = "a room is lost; its recovery begins when one of its OSDs with PGs has booted";
    match Phase::of(s.osd.view()) {
        Some(Phase::Degraded { .. }) => Err(Failure::new(errno::EBUSY, text)),
        _ => Ok(()),
    }
}

fn force_healthy(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let s = &mut *cx.services;
    let kind = kind_of_rooms(s)?;
    confirm(args, "PGs that are not complete in both rooms stop serving until they are")?;
    check_no_room_lost(s)?;

    stretch::set_phase(&mut s.osd, &s.config, kind, Phase::Healthy);
    Ok(Reply::status("Triggering healthy stretch mode"))
}

fn force_recovery(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    kind_of_rooms(cx.services)?;
    confirm(args, "The recovery of a room begins by itself when the room returns")?;
    check_no_room_lost(cx.services)?;
    Ok(Reply::status("Triggering recovery stretch mode"))
}
