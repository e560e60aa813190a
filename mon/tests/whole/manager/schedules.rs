//! Which purges of the RBD trash are due.

use crate::world::World;
use mon::manager::trash_schedules::{Namespaces, due};
use serde_json::json;
use types::UTime;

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
    let at = |minute: u32| UTime { sec: minute * 60, nsec: 0 };
    let due = |since, now| due(w.monitor().services(), at(since), at(now));
    let inherits = ("inherits".to_owned(), Namespaces::AllExcept(vec!["kept".into()]));
    assert_eq!(due(60, 119), []);
    assert_eq!(due(119, 120), [inherits]);
    assert_eq!(due(149, 150), [("own".to_owned(), Namespaces::AllExcept(Vec::new()))]);
    let week = 7 * 24 * 60;
    assert!(due(week - 1, week).contains(&("inherits".to_owned(), Namespaces::One("kept".into()))));
}
