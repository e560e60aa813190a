//! Which purges of the RBD trash and which mirror snapshots are due.

use crate::world::World;
use mon::manager::bindings::{self, Located};
use mon::manager::schedules::{Entry, Level, Task, all, due};
use serde_json::json;
use std::time::Duration;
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
        let s = w.monitor().services();
        let due = due(s.osd.map(), &s.config, task, at(since), at(now));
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

#[test]
fn a_schedule_ends_with_its_image_or_pool_unless_it_is_added_again() {
    let mut w = World::new(1);
    let admin = w.add_client();
    let run = |w: &mut World, command: serde_json::Value| {
        assert_eq!(w.command(admin, &command.to_string()).0, 0, "{command}");
    };
    let add = |image| json!({"prefix": "rbd mirror snapshot schedule add", "level_spec": format!("p/{image}"), "interval": "1m"});
    let level = |image: &str| Level::Image(PoolId(1), String::new(), image.into());
    let task = Task::MirrorSnapshot;
    let left = |w: &mut World| {
        w.after(Duration::from_secs(2));
        Vec::from_iter(all(&w.monitor().services().config, task).into_keys())
    };
    run(&mut w, json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}));
    run(&mut w, json!({"prefix": "osd pool application enable", "pool": "p", "app": "rbd"}));
    for image in ["again", "gone", "kept"] {
        run(&mut w, add(image));
        w.monitor.as_mut().unwrap().orphans().begin_check(task, level(image));
        run(&mut w, add("again"));
        w.monitor.as_mut().unwrap().orphans().end_check(task, level(image), image != "kept");
        assert_eq!(left(&mut w).contains(&level(image)), image != "gone", "{image}");
    }
    run(
        &mut w,
        json!({"prefix": "config set", "who": "mon", "name": "mon_allow_pool_delete", "value": "true"}),
    );
    run(
        &mut w,
        json!({"prefix": "osd pool rm", "pool": "p", "pool2": "p", "yes_i_really_really_mean_it": true}),
    );
    assert_eq!(left(&mut w), []);
}

#[test]
fn a_schedule_follows_its_image_and_a_failed_run_raises_a_check() {
    let mut w = World::new(1);
    let admin = w.add_client();
    for command in [
        json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1}),
        json!({"prefix": "osd pool application enable", "pool": "p", "app": "rbd"}),
    ] {
        assert_eq!(w.command(admin, &command.to_string()).0, 0);
    }
    let level = |image: &str| Level::Image(PoolId(1), String::new(), image.into());
    for (image, id, interval) in [("a", "1", "1m"), ("b", "2", "2m")] {
        let (prefix, spec) = ("rbd mirror snapshot schedule add", format!("p/{image}"));
        let add = json!({"prefix": prefix, "level_spec": spec, "interval": interval});
        let asked = w.ask(admin, &add.to_string());
        w.after(Duration::from_secs(2));
        assert_eq!(w.position_of_answer(admin, asked), None, "the image could be renamed now");
        w.locate_images(Some(id));
        assert!(w.position_of_answer(admin, asked).is_some());
    }

    // The images swap their names.
    let names = [("1", "b"), ("2", "a")].map(|(id, name)| (id.to_owned(), name.to_owned())).into();
    let located = Located { id: Some("2".into()), is_absent: false, names };
    w.monitor.as_mut().unwrap().bindings().on_located(level("a"), located);
    w.after(Duration::from_secs(1));
    let config = &w.monitor().services().config;
    let every = |interval| [Entry { interval, ..Entry::default() }].into();
    let schedules = [(level("a"), every(2)), (level("b"), every(1))];
    assert_eq!(all(config, Task::MirrorSnapshot), schedules.into());
    assert_eq!(bindings::id_of(config, Task::MirrorSnapshot, &level("b")).as_deref(), Some("1"));

    for error in [Some("it is full".to_owned()), None] {
        w.monitor.as_mut().unwrap().schedule_failures().on_run(level("b"), error.clone());
        let health = w.command(admin, r#"{"prefix":"health","detail":"detail"}"#).1;
        assert_eq!(health.contains("p/b: it is full"), error.is_some(), "{health}");
    }
}
