//! When the schedules of ordinary snapshots get a round, and when they are late.

use crate::world::World;
use mon::manager::bindings::Located;
use mon::manager::rounds::{Report, Round};
use mon::manager::schedules::Level;
use serde_json::json;
use std::time::Duration;
use types::PoolId;
use types::errno::{E2BIG, EINVAL};

const SECONDS: Duration = Duration::from_secs(11);

fn add(w: &mut World, admin: usize, level: &str, interval: &str, keep: i64) -> i32 {
    let prefix = "rbd snap schedule add";
    let add = json!({"prefix": prefix, "level_spec": level, "interval": interval, "keep": keep});
    w.command(admin, &add.to_string()).0
}

/// A cluster whose pool `p` has a schedule, and its administrator.
fn scheduled(interval: &str) -> (World, usize) {
    let mut w = World::new(1);
    let admin = w.add_client();
    for command in [
        json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}),
        json!({"prefix": "osd pool application enable", "pool": "p", "app": "rbd"}),
    ] {
        assert_eq!(w.command(admin, &command.to_string()).0, 0);
    }
    assert_eq!(add(&mut w, admin, "p/", interval, 24), 0);
    (w, admin)
}

fn begin(w: &mut World) -> Option<Round> {
    w.after(SECONDS);
    w.monitor.as_mut().unwrap().begin_round(w.now)
}

fn end(w: &mut World, round: &Round, report: impl Fn(&Level) -> Report) {
    for level in round.jobs.iter().map(|job| &job.due.level) {
        w.monitor.as_mut().unwrap().rounds().end(w.now.mono, level.clone(), report(level));
    }
}

fn has_round(w: &mut World) -> bool {
    begin(w).inspect(|round| end(w, round, |_| Report::default())).is_some()
}

#[test]
fn each_period_leader_and_jump_of_the_clock_has_one_round() {
    let (mut w, _) = scheduled("1h");
    assert_eq!([has_round(&mut w), has_round(&mut w)], [true, false]);
    for hours in [1, 1000, -1001, -3] {
        w.now.wall.sec = w.now.wall.sec.strict_add_signed(hours * 3600);
        assert_eq!([has_round(&mut w), has_round(&mut w)], [true, false], "{hours}");
    }
    w.crash_monitor();
    w.start_monitor();
    assert_eq!([has_round(&mut w), has_round(&mut w)], [true, false]);
}

#[test]
fn a_round_that_hangs_or_fails_is_late_after_an_interval() {
    let (mut w, admin) = scheduled("1m");
    let health = |w: &mut World| {
        w.after(SECONDS);
        w.command(admin, r#"{"prefix":"health","detail":"detail"}"#).1
    };
    let round = begin(&mut w).unwrap();
    assert!(!health(&mut w).contains("RBD_SNAPSHOT_SCHEDULE_LATE"));
    w.after(Duration::from_mins(1));
    assert!(health(&mut w).contains("p/ is 1 min late: its round has not ended"));

    end(&mut w, &round, |_| Report { error: Some("it is full".into()), ..Report::default() });
    assert!(w.monitor.as_mut().unwrap().begin_round(w.now).is_none(), "it pauses first");
    assert!(health(&mut w).contains("min late: it is full"));
    assert!(has_round(&mut w));
    assert!(!health(&mut w).contains("RBD_SNAPSHOT_SCHEDULE_LATE"));
}

#[test]
fn a_pool_leaves_an_image_with_its_own_schedule_alone_under_any_name() {
    let (mut w, admin) = scheduled("1h");
    assert_eq!(add(&mut w, admin, "p/own", "1h", 100), 0);
    let image = |name: &str| Level::Image(PoolId(1), String::new(), name.into());
    for (id, names) in [(Some("1".to_owned()), vec![]), (None, vec![("1".into(), "new".into())])] {
        let located = Located { id, is_absent: false, names: names.into_iter().collect() };
        let round = begin(&mut w).unwrap();
        let located = |level: &Level| level.name().map(|_| located.clone());
        end(&mut w, &round, |level| Report { located: located(level), ..Report::default() });
    }

    w.now.wall.sec += 3600;
    let [pool, own] = &begin(&mut w).unwrap().jobs[..] else { panic!("two levels are due") };
    assert_eq!((&own.due.level, own.id.as_deref()), (&image("new"), Some("1")));
    assert!(pool.except_ids.contains("1"));
    assert!(pool.due.covers(&image("own")) && !pool.due.covers(&image("new")));
}

#[test]
fn a_schedule_keeps_from_1_to_500_snapshots() {
    let (mut w, admin) = scheduled("1h");
    let results = [0, 477, 476, 1 << 40].map(|keep| add(&mut w, admin, "p/", "1d", keep));
    assert_eq!(results, [EINVAL, E2BIG, 0, E2BIG]);
}
