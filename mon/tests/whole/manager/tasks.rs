//! The queue of `ceph rbd task`.

use crate::world::World;
use mon::rbd_tasks::Task;
use serde_json::{Value, json};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

fn world() -> (World, usize) {
    let mut w = World::new(1);
    let admin = w.add_client();
    let create = json!({"prefix": "osd pool create", "pool": "p", "pg_num": 1});
    assert_eq!(w.command(admin, &create.to_string()).0, 0);
    (w, admin)
}

fn run(w: &mut World, peer: usize, command: &Value) -> Result<Value, i32> {
    match w.command(peer, &command.to_string()) {
        (0, text) => Ok(serde_json::from_str(&text).unwrap_or_default()),
        (code, _) => Err(code),
    }
}

fn removal(spec: &str) -> Value {
    json!({"prefix": "rbd task add trash remove", "image_id_spec": spec})
}

fn due(w: &World) -> Vec<Task> {
    let s = w.monitor().services();
    s.rbd_tasks.due(&s.config, w.now.mono)
}

fn end(w: &mut World, task: &Task, result: Result<(), String>) {
    let now = w.now.mono;
    w.monitor.as_mut().unwrap().rbd_tasks().on_end(now, task.clone(), result);
}

#[test]
fn a_task_is_added_once_and_stays_until_it_ends_or_is_canceled() {
    let (mut w, admin) = world();
    let first = run(&mut w, admin, &removal("p/tenant/z")).unwrap();
    let refs = json!({"action": "trash remove", "pool_name": "p", "pool_namespace": "tenant", "image_id": "z"});
    assert_eq!(first["refs"], refs);
    assert_eq!(run(&mut w, admin, &removal("p/tenant/z")).unwrap(), first);
    let second = run(&mut w, admin, &removal("p/a")).unwrap();
    let list = json!({"prefix": "rbd task list"});
    assert_eq!(run(&mut w, admin, &list), Ok(json!([first, second])));

    let queued = due(&w);
    let cancel = json!({"prefix": "rbd task cancel", "task_id": second["id"]});
    assert_eq!([(); 2].map(|()| run(&mut w, admin, &cancel)), [Ok(Value::Null), Err(-2)]);
    assert!(!queued[1].is_queued(&w.monitor().services().config));
    for ends in [true, false] {
        w.crash_monitor();
        w.start_monitor();
        w.after(2 * SECOND);
        assert_eq!(due(&w), queued[..usize::from(ends)]);
        end(&mut w, &queued[0], Ok(()));
        w.after(2 * SECOND);
    }
}

#[test]
fn work_that_is_added_just_after_its_task_has_ended_is_done_again() {
    let (mut w, admin) = world();
    let flatten = json!({"prefix": "rbd task add flatten", "image_spec": "p/clone"});
    run(&mut w, admin, &flatten).unwrap();
    let first = due(&w).remove(0);
    end(&mut w, &first, Ok(()));
    assert_eq!(due(&w), []);
    run(&mut w, admin, &flatten).unwrap();
    w.after(3 * SECOND);
    assert_eq!(due(&w), [Task { sequence: 2, ..first }]);
}

#[test]
fn the_pause_after_a_failure_doubles_up_to_five_minutes() {
    let (mut w, admin) = world();
    let id = run(&mut w, admin, &removal("p/parent")).unwrap()["id"].clone();
    for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 300] {
        let task = due(&w).remove(0);
        end(&mut w, &task, Err("it has clones".into()));
        w.after((seconds - 1) * SECOND);
        assert_eq!(due(&w), []);
        w.after(SECOND);
    }
    let task = run(&mut w, admin, &json!({"prefix": "rbd task list", "task_id": id})).unwrap();
    assert_eq!(task["retry_attempts"], 10);
    assert_eq!(task["retry_message"], "it has clones");
}

#[test]
fn a_task_names_one_image_of_a_pool_that_exists() {
    let (mut w, admin) = world();
    for spec in ["", "p/", "p//a", "p/n/a/b", "p/a@snap", "p/a\0", &"a".repeat(2000)] {
        assert_eq!(run(&mut w, admin, &removal(spec)), Err(-22), "{spec}");
    }
    assert_eq!(run(&mut w, admin, &removal("none/a")), Err(-2));
    assert_eq!(due(&w), []);
}

#[test]
fn the_tasks_of_one_tenant_neither_delay_nor_crowd_out_those_of_another() {
    let (mut w, admin) = world();
    for spec in ["p/a/1", "p/a/2", "p/a/3", "p/b/1"] {
        run(&mut w, admin, &removal(spec)).unwrap();
    }
    assert_eq!(Vec::from_iter(due(&w).iter().map(|task| task.sequence)), [1, 4, 2, 3]);

    // Each of these counts for its tenant, as a task does.
    let pool = due(&w)[0].work.pool;
    for number in 0..256 {
        let key = format!("mgr/rbd_support/filler/{pool}/a/{number}");
        let set = json!({"prefix": "config-key set", "key": key, "val": "x".repeat(65_536)});
        run(&mut w, admin, &set).unwrap();
    }
    assert_eq!(run(&mut w, admin, &removal("p/a/4")), Err(types::errno::EAGAIN));
    (2..20).for_each(|number| _ = run(&mut w, admin, &removal(&format!("p/b/{number}"))).unwrap());
    assert_eq!(due(&w).len(), 16);
}
