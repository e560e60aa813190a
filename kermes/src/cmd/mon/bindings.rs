//! Looks up the images of schedules (`mon::manager::bindings`) while this monitor leads.

use super::rbd::{self, Client, Program};
use anyhow::{Context, Result};
use mon::Monitor;
use mon::manager::bindings::{self, Located};
use mon::manager::schedules::{Level, Task};
use runtime::tokio_driver::Handle;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// A command waits for this.
const POLL_EVERY: Duration = Duration::from_millis(250);

/// Starts the thread. It ends when the monitor does.
pub fn spawn(monitor: Handle<Monitor>) {
    std::thread::spawn(move || {
        let next = |monitor: &mut Monitor, _| {
            // The first schedule brings the key, which has to be committed.
            let has_key = monitor.services().auth.get(&Task::MirrorSnapshot.entity()).is_some();
            Vec::from_iter(monitor.bindings().asked().iter().filter(|_| has_key).cloned())
        };
        while let Some(asked) = rbd::ask(&monitor, next) {
            for level in asked {
                // The schedule's next run tries again, and reports an error.
                _ = locate(&monitor, &level);
            }
            std::thread::sleep(POLL_EVERY);
        }
    });
}

/// Tells the monitor which image has the name of `level`. Returns the present name of the image
/// that the level's schedule belongs to.
pub fn locate(monitor: &Handle<Monitor>, level: &Level) -> Result<String> {
    let Level::Image(pool, namespace, name) = level else { unreachable!("{level:?} is no image") };
    let (pool, own) = (*pool, level.clone());
    let prepare = move |monitor: &mut Monitor, _| {
        let s = monitor.services();
        let client = Client::new(s, &Task::MirrorSnapshot.entity());
        (
            client,
            s.osd.map().pool_name(pool).map(str::to_owned),
            bindings::id_of(&s.config, Task::MirrorSnapshot, &own),
        )
    };
    let (client, pool, bound) = rbd::ask(monitor, prepare).context("the monitor has stopped")?;

    let place = rbd::place(&pool.unwrap_or_default(), namespace);
    let located = look_up(&client, &place, name, bound.as_ref());
    let (level, report) = (level.clone(), located.as_ref().cloned().unwrap_or_default());
    monitor.call(move |monitor, _, _| monitor.bindings().on_located(level, report));

    let names = located?.names;
    Ok(bound.and_then(|id| names.get(&id)).unwrap_or(name).clone())
}

fn look_up(
    client: &Client,
    place: &[String],
    name: &str,
    bound: Option<&String>,
) -> Result<Located> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let image = [place, &[format!("--image={name}")]].concat();
    let info = client.query(Program::Kermes, &["info"], &image);
    let is_absent = rbd::has_failed_with(&info, types::errno::ENOENT)
        && matches!(client.lists(&["ls"], place, name), Ok(false));
    let id = info.ok().and_then(|it| text(&it["id"]));
    if bound.is_none() || bound == id.as_ref() {
        return Ok(Located { id, is_absent, names: BTreeMap::new() });
    }

    let listed = client.query(Program::Kermes, &["ls", "--long"], place)?;
    let entry = |row: &Value| Some((text(&row["id"])?, text(&row["image"])?));
    Ok(Located {
        id,
        is_absent,
        names: listed.as_array().into_iter().flatten().filter_map(entry).collect(),
    })
}
