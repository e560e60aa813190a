//! `rbd task ...`: the commands of the queue in [`crate::rbd_tasks`], with the JSON of Ceph's manager.

use super::{create_rbd_key, no_room};
use crate::commands::table::{Spec, cmd};
use crate::commands::{Args, Cx, Failure, Outcome, Reply, answer_text};
use crate::rbd_tasks::{self, Action, Task, Work};
use maps::json::pretty;
use serde_json::{Value, json};

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("rbd task add flatten", "image_spec:String", "mgr", "w", "flatten a clone in the background", add),
    cmd("rbd task add trash remove", "image_id_spec:String", "mgr", "w",
        "remove an image from the trash in the background, as soon as it has no clones", add),
    cmd("rbd task add migration execute", "image_spec:String", "mgr", "w", "copy a migrating image's data in the background", add),
    cmd("rbd task add migration commit", "image_spec:String", "mgr", "w",
        "remove a migration's source in the background, as soon as it is executed", add),
    cmd("rbd task add migration abort", "image_spec:String", "mgr", "w",
        "abort a migration in the background, as soon as its image is closed", add),
    cmd("rbd task cancel", "task_id:String", "mgr", "w", "stop a task and remove it", cancel),
    cmd("rbd task list", "task_id:String,req=false", "mgr", "r", "list the tasks that have not ended", list),
];

const SPEC_BYTES_MAX: usize = 1024;

fn action(args: &Args) -> Action {
    args.prefix().strip_prefix("rbd task add ").and_then(Action::named).unwrap_or(Action::Flatten)
}

/// Parses the `[POOL/[NAMESPACE/]]IMAGE` of `rbd task add`. The check of capabilities uses this too.
pub fn target(args: &Args) -> Result<[String; 3], Failure> {
    let spec = args.need(match action(args) {
        Action::TrashRemove => "image_id_spec",
        _ => "image_spec",
    })?;
    let invalid = || Failure::invalid(format!("{spec:?} is not [POOL/[NAMESPACE/]]IMAGE"));
    let parts: Vec<&str> = spec.split('/').collect();
    let is_bad = |c: char| c == '@' || c.is_control();
    if spec.len() > SPEC_BYTES_MAX || spec.contains(is_bad) || parts.contains(&"") {
        return Err(invalid());
    }
    let target = match parts[..] {
        [image] => ["rbd", "", image],
        [pool, image] => [pool, "", image],
        [pool, namespace, image] => [pool, namespace, image],
        _ => return Err(invalid()),
    };
    Ok(target.map(str::to_owned))
}

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let [pool, namespace, image] = target(args)?;
    let no_pool = || Failure::not_found(format!("pool {pool} does not exist"));
    let pool = cx.services.osd.view().pool_id(&pool).ok_or_else(no_pool)?;
    create_rbd_key(cx, args, rbd_tasks::entity())?;
    let s = &mut *cx.services;
    let task =
        s.rbd_tasks.add(&mut s.config, Work { action: action(args), pool, namespace, image });
    answer_text(describe(cx, &task.ok_or_else(no_room)?).to_string())
}

fn cancel(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let task = find(cx, &args.need("task_id")?)?;
    cx.services.rbd_tasks.cancel(&mut cx.services.config, &task);
    Ok(Reply::default())
}

fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    answer_text(pretty(&match args.text("task_id") {
        Some(id) => describe(cx, &find(cx, &id)?),
        None => queued(cx).iter().map(|task| describe(cx, task)).collect(),
    }))
}

/// Ceph's IDs are UUIDs, so this is the cluster's with the sequence number in its second half.
fn id(cx: &Cx<'_>, task: &Task) -> String {
    let mut id = cx.services.mon.map.fsid;
    id.0[8..].copy_from_slice(&task.sequence.to_be_bytes());
    id.to_string()
}

fn queued(cx: &Cx<'_>) -> Vec<Task> {
    let map = cx.services.osd.view();
    let mut tasks = cx.services.rbd_tasks.all(&cx.services.config);
    tasks.retain(|task| cx.viewer.sees(map, task.work.pool, &task.work.namespace));
    tasks
}

fn find(cx: &Cx<'_>, wanted: &str) -> Result<Task, Failure> {
    let task = queued(cx).into_iter().find(|task| id(cx, task) == wanted);
    task.ok_or_else(|| Failure::not_found(format!("No such task {wanted}")))
}

fn describe(cx: &Cx<'_>, task: &Task) -> Value {
    let Work { action, pool, namespace, image } = &task.work;
    let pool = cx.services.osd.view().pool_name(*pool).unwrap_or_default();
    let spec = match namespace.is_empty() {
        true => format!("{pool}/{image}"),
        false => format!("{pool}/{namespace}/{image}"),
    };
    let (field, message) = match action {
        Action::Flatten => ("image_name", format!("Flattening image {spec}")),
        Action::TrashRemove => ("image_id", format!("Removing image {spec} from trash")),
        Action::MigrationExecute => ("image_name", format!("Migrating image {spec}")),
        Action::MigrationCommit => ("image_name", format!("Committing image migration for {spec}")),
        Action::MigrationAbort => ("image_name", format!("Aborting image migration for {spec}")),
    };
    let mut out = json!({
        "sequence": task.sequence, "id": id(cx, task), "message": message,
        "refs": {"action": action.name(), "pool_name": pool, "pool_namespace": namespace, (field): image},
    });
    if let Some(failures) = cx.services.rbd_tasks.failures(task) {
        let time = crate::text::stamp(cx.now.wall + failures.retry_at.since(cx.now.mono));
        out["retry_message"] = failures.last_error.as_str().into();
        out["retry_attempts"] = failures.count.into();
        out["retry_time"] = time.trim_end_matches("+0000").into();
    }
    if cx.services.rbd_tasks.is_running(task) {
        out["in_progress"] = true.into();
    }
    out
}
