//! `ceph pg N query` as JSON, in Ceph's shape. What a PG of ours does not have, such as hit sets,
//! is there as Ceph shows it where nothing ever happened.

use super::dump::time_text;
use crate::pg::Progress;
use crate::pg::info::CopyInfo;
use messenger::messages::ObjectStatSum;
use messenger::messages::internal::PgStat;
use messenger::messages::internal::pg_state::{SCRUBBING, state_name};
use serde_json::{Map, Value, json};
use types::HObject;
use types::{EVersion, Epoch, OsdId, UTime};

const NEVER: EVersion = EVersion { epoch: 0, version: 0 };

/// One copy of the PG.
struct Copy {
    head: EVersion,
    tail: EVersion,
    last_user_version: u64,
    last_started: Epoch,
    exists: bool,
    complete: bool,
}

fn numbers(osds: &[OsdId]) -> Vec<u32> {
    osds.iter().map(|osd| osd.0).collect()
}
fn names(osds: &[OsdId]) -> Vec<Value> {
    osds.iter().map(|osd| json!({"osd": osd.to_string()})).collect()
}

fn sum(sum: &ObjectStatSum) -> Value {
    let counter = |(name, value): (&'static str, i64)| {
        let name = match name {
            "num_rd" => "num_read",
            "num_rd_kb" => "num_read_kb",
            "num_wr" => "num_write",
            "num_wr_kb" => "num_write_kb",
            name => name,
        };
        (name.to_owned(), json!(value))
    };
    Value::Object(sum.fields().map(counter).collect())
}

/// Adds the keys of one object to another; long literals are beyond what the macro expands.
fn append(mut head: Value, tail: Value) -> Value {
    if let (Value::Object(head), Value::Object(tail)) = (&mut head, tail) {
        head.extend(tail);
    }
    head
}

/// The fields about the last scrubs, which the statistics and the history both have.
fn scrubs(stat: &PgStat) -> Value {
    let [light, deep] = [stat.scrubbed.light, stat.scrubbed.deep]
        .map(|(version, at)| (version.to_string(), time_text(at)));
    json!({
        "last_scrub": light.0, "last_scrub_stamp": light.1, "last_deep_scrub": deep.0,
        "last_deep_scrub_stamp": deep.1, "last_clean_scrub_stamp": light.1,
    })
}

fn purged_snaps(stat: &PgStat) -> Vec<Value> {
    let range =
        |(first, count)| json!({"start": format!("{first:x}"), "length": format!("{count:x}")});
    stat.purged.ranges().map(range).collect()
}

fn stats(pg: &PgReport) -> Value {
    let stat = &pg.stat;
    let at = time_text(pg.state_since);
    let head = json!({
        "version": stat.version.to_string(), "reported_seq": stat.reported_sequence,
        "reported_epoch": stat.reported_epoch.0, "state": state_name(stat.state),
        "last_fresh": at, "last_change": at, "last_active": at, "last_peered": at, "last_clean": at,
        "last_became_active": at, "last_became_peered": at, "last_unstale": at,
        "last_undegraded": at, "last_fullsized": at, "mapping_epoch": stat.interval_first.0,
        "log_start": pg.log_tail.to_string(), "ondisk_log_start": pg.log_tail.to_string(),
        "created": 0, "last_epoch_clean": stat.last_clean_epoch.0, "parent": "0.0",
        "parent_split_bits": 0,
    });
    let validity = json!({
        "dirty_stats_invalid": false, "omap_stats_invalid": false,
        "hitset_stats_invalid": false, "hitset_bytes_stats_invalid": false,
        "pin_stats_invalid": false, "manifest_stats_invalid": false,
    });
    let tail = json!({
        "log_size": stat.log_entries, "ondisk_log_size": stat.log_entries,
        "stats_invalid": stat.uncounted, "snaptrimq_len": pg.snaps_to_trim.id_count(), "stat_sum": sum(&stat.sum),
        "up": numbers(&stat.up), "acting": numbers(&stat.acting), "avail_no_missing": [],
        "object_location_counts": [], "blocked_by": numbers(&pg.progress.blocked_by),
        "up_primary": stat.up_primary.map_or(-1, |osd| i64::from(osd.0)),
        "acting_primary": stat.acting_primary.map_or(-1, |osd| i64::from(osd.0)),
        "purged_snaps": purged_snaps(stat),
    });
    [scrubs(stat), validity, tail].into_iter().fold(head, append)
}

fn info(pg: &PgReport, copy: &Copy) -> Value {
    let since = pg.stat.interval_first.0;
    let started = copy.last_started.0;
    let epochs = json!({
        "epoch_created": 0, "epoch_pool_created": 0, "last_epoch_started": started,
        "last_interval_started": started, "last_epoch_clean": pg.stat.last_clean_epoch.0,
        "last_interval_clean": started, "last_epoch_split": 0, "last_epoch_marked_full": 0,
        "same_up_since": since, "same_interval_since": since, "same_primary_since": since,
    });
    json!({
        "pgid": pg.stat.pgid.to_string(),
        "last_update": copy.head.to_string(),
        "last_complete": copy.head.to_string(),
        "log_tail": copy.tail.to_string(),
        "last_user_version": copy.last_user_version,
        "last_backfill": if copy.complete { "MAX" } else { "MIN" },
        "purged_snaps": purged_snaps(&pg.stat),
        "history": append(append(epochs, scrubs(&pg.stat)), json!({"prior_readable_until_ub": 0})),
        "stats": stats(pg),
        "empty": i32::from(copy.head == NEVER),
        "dne": i32::from(!copy.exists),
        "incomplete": i32::from(!copy.complete),
        "last_epoch_started": started,
        "hit_set_history": {"current_last_update": NEVER.to_string(), "history": []},
    })
}

/// Of the other members: what they said while the PG peered, and then what they have in common.
fn peers(pg: &PgReport, own: &Copy) -> Vec<Value> {
    let peer = |osd: &OsdId, copy: &Copy| append(json!({"peer": osd.to_string()}), info(pg, copy));
    if pg.is_active {
        let others = pg.stat.acting.iter().filter(|osd| Some(**osd) != pg.stat.acting_primary);
        return others.map(|osd| peer(osd, own)).collect();
    }
    let copy = |said: &Option<CopyInfo>| Copy {
        head: said.as_ref().map_or(NEVER, |info| info.head),
        tail: said.as_ref().map_or(NEVER, |info| info.tail),
        last_user_version: 0,
        last_started: said.as_ref().map_or(Epoch(0), |info| info.last_started),
        exists: said.is_some(),
        complete: said
            .as_ref()
            .is_some_and(|info| info.state == crate::pg::info::CopyState::Complete),
    };
    pg.progress.copies.iter().map(|(osd, said)| peer(osd, &copy(said))).collect()
}

fn recovery_state(pg: &PgReport) -> Value {
    let at = time_text(pg.state_since);
    let progress = &pg.progress;
    let step = if pg.is_active { "Active" } else { progress.step };
    let mut now = Map::new();
    now.insert("name".into(), json!(format!("Started/Primary/{step}")));
    now.insert("enter_time".into(), json!(at));
    if pg.is_active {
        now.insert("might_have_unfound".into(), json!([]));
    }
    if !progress.asked.is_empty() {
        now.insert("requested_info_from".into(), names(&progress.asked).into());
    }
    if !progress.blocked_by.is_empty() {
        let why = "peering is blocked due to down osds";
        let who = progress.blocked_by.iter();
        let who: Vec<Value> = who
            .map(|osd| json!({"osd": osd.0, "comment": "starting or marking this osd lost may let us proceed"}))
            .collect();
        now.insert("blocked".into(), json!(why));
        now.insert("down_osds_we_would_probe".into(), numbers(&progress.blocked_by).into());
        now.insert("peering_blocked_by".into(), who.into());
    }
    if pg.unfound.is_some() && !pg.is_active {
        let text = "no complete replica is left; mark_unfound_lost continues with this OSD's";
        now.insert("comment".into(), json!(text));
    }
    if step == "Peering/Incomplete" {
        now.insert("comment".into(), json!("fewer osds are up than the pool wants copies"));
    }
    if pg.is_active || !progress.copying.is_empty() {
        let copying = progress.copying.iter();
        let copying: Vec<Value> =
            copying.map(|(osd, object)| json!({"osd": osd.0, "object": object.name})).collect();
        let targets: Vec<String> =
            progress.joining.iter().map(|(osd, _)| osd.0.to_string()).collect();
        let progress = json!({
            "backfill_targets": targets, "waiting_on_backfill": [], "last_backfill_started": "MIN",
            "peer_backfill_info": [], "backfills_in_flight": [], "recovering": copying,
            "pg_backend": {"pull_from_peer": [], "pushing": []},
        });
        now.insert("recovery_progress".into(), progress);
    }
    json!([now, {"name": "Started", "enter_time": at}])
}

/// Objects whose newest contents are on no OSD that is left.
pub fn unfound(pg: &PgReport) -> Value {
    let named = pg.unfound.iter().flatten().chain(&pg.unfound_stripes).map(|o| {
        let oid = json!({
            "oid": o.name, "key": o.key, "snapid": o.snap.0 as i64, "hash": o.hash, "max": 0,
            "pool": o.pool.0, "namespace": o.nspace,
        });
        json!({"oid": oid, "flags": "none", "locations": []})
    });
    let (objects, count) = (named.collect::<Vec<_>>(), pg.stat.sum.num_objects_unfound);
    json!({
        "num_missing": count, "num_unfound": count, "objects": objects,
        "state": if pg.is_active { "Active" } else { pg.progress.step },
        "available_might_have_unfound": true, "might_have_unfound": [],
        "more": count > objects.len() as i64,
    })
}

pub fn query(pg: &PgReport) -> Value {
    let own = Copy {
        head: pg.stat.version,
        tail: pg.log_tail,
        last_user_version: pg.last_user_version,
        last_started: pg.last_started,
        exists: true,
        complete: true,
    };
    let members: Vec<String> = {
        let mut osds = numbers(&pg.stat.acting);
        osds.sort_unstable();
        osds.iter().map(u32::to_string).collect()
    };
    json!({
        "snap_trimq": maps::text::snaps(&pg.snaps_to_trim),
        "snap_trimq_len": pg.snaps_to_trim.id_count(),
        "state": state_name(pg.stat.state),
        "epoch": pg.epoch.0,
        "up": numbers(&pg.stat.up),
        "acting": numbers(&pg.stat.acting),
        "acting_recovery_backfill": members,
        "info": info(pg, &own),
        "peer_info": peers(pg, &own),
        "recovery_state": recovery_state(pg),
        "scrubber": {"epoch_start": "0", "active": pg.stat.state & SCRUBBING != 0},
        "agent_state": {},
    })
}

/// One PG, as its primary knows it.
#[derive(Debug, Clone)]
pub struct PgReport {
    pub stat: PgStat,
    /// Of the map that it has seen.
    pub epoch: Epoch,
    pub state_since: UTime,
    pub log_tail: EVersion,
    pub last_user_version: u64,
    pub last_started: Epoch,
    pub is_active: bool,
    pub snaps_to_trim: maps::SnapSet,
    pub progress: Progress,
    /// The first unfound objects, if there are any.
    pub unfound: Option<Vec<HObject>>,
    /// The first objects that have a stripe with too few chunks. Only requests for them wait.
    pub unfound_stripes: Vec<HObject>,
    /// The stripes of a lost log whose chunks are kept.
    pub kept_stripes: u64,
    /// The OSDs that are down and may have chunks of either kind.
    pub possible_holders: Vec<OsdId>,
}
