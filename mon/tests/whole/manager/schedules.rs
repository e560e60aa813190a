//! Which purges of the RBD trash and which mirror snapshots are due.

use crate::world::World;
use mon::manager::schedules::{Level, Task, due};
use serde_json::json;
use types::{PoolId, UTime};

#[test]
fn the_most_specific_schedule_applies() {
    let mut w = World::new(1);
    let admin = w.add_client();
    let mut run =
        |command: serde_json::Value| assert_eq!(w.command(admin, &command.to_string()).0, 0);
    for (pool, app) in [("inherits", "rbd"), ("own", "rbd"), ("objects", "rgw")] {
        run(json!({"prefix": "osd pool create", "pool": pool, "pg_num": 1}));
        run(json!({"prefix": "osd pool application enable", "pool": pool, "app": app}));
    }
    for (level, interval, start) in
        [("", "1h", ""), ("own/", "1d", "02:30"), ("inherits/kept/", "7d", "")]
    {
        let prefix = "rbd trash purge schedule add";
        run(
            json!({"prefix": prefix, "level_spec": level, "interval": interval, "start_time": start}),
        );
    }
    for (level, interval) in [("own/", "5m"), ("own/slow", "1h")] {
        let prefix = "rbd mirror snapshot schedule add";
        run(json!({"prefix": prefix, "level_spec": level, "interval": interval}));
    }
    let targets = [
        Level::Namespace(PoolId(1), String::new()),
        Level::Namespace(PoolId(1), "kept".into()),
        Level::Image(PoolId(2), String::new(), "fast".into()),
        Level::Image(PoolId(2), String::new(), "slow".into()),
        Level::Namespace(PoolId(3), String::new()),
    ];
    // How often each target is worked on between two minutes.
    let covered = |task, since: u32, now: u32| {
        let at = |minute: u32| UTime { sec: minute * 60, nsec: 0 };
        let due = due(w.monitor().services(), task, at(since), at(now));
        targets.each_ref().map(|target| due.iter().filter(|due| due.covers(target)).count())
    };
    let week = 7 * 24 * 60;
    assert_eq!(covered(Task::TrashPurge, 60, 119), [0; 5]);
    assert_eq!(covered(Task::TrashPurge, 119, 120), [1, 0, 0, 0, 0]);
    assert_eq!(covered(Task::TrashPurge, 149, 150), [0, 0, 1, 1, 0]);
    assert_eq!(covered(Task::TrashPurge, week - 1, week), [1, 1, 0, 0, 0]);
    assert_eq!(covered(Task::MirrorSnapshot, 4, 5), [0, 0, 1, 0, 0]);
    assert_eq!(covered(Task::MirrorSnapshot, 59, 60), [0, 0, 1, 1, 0]);
}
