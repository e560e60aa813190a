//! What there is: images, what they are made of, who uses them.

use super::migration::MigrationStatus;
use super::names::Name;
use super::{Opened, Session, print};
use anyhow::{Context, Result};
use client::Watcher;
use rbd::calls::lock::{self, Kind as LockKind};
use rbd::calls::snapshots::{Kind, Protection};
use rbd::calls::{clones::ParentImage, header};
use rbd::{At, ImageRef, Pool, features, guard, parent, pools};
use serde_json::{Map, Value, json};

fn operations(bits: u64) -> Vec<&'static str> {
    const NAMES: [&str; 4] = ["clone-parent", "clone-child", "group", "snap-trash"];
    (0..4).filter(|bit| bits >> bit & 1 != 0).map(|bit| NAMES[bit]).collect()
}

fn flags(bits: u64) -> Vec<&'static str> {
    const NAMES: [&str; 2] = ["object map invalid", "fast diff invalid"];
    (0..2).filter(|bit| bits >> bit & 1 != 0).map(|bit| NAMES[bit]).collect()
}

/// The parent's snapshot in words, and whether the parent is in the trash.
async fn parent_name(s: &Session, parent: &ParentImage) -> Result<(Name, bool)> {
    let pool = Pool::new(s.cluster.clone(), parent.pool, &parent.namespace);
    let (image, is_in_trash) = match parent::name_of(&pool, &parent.id).await {
        Err(client::Failure::NoSuchPool) => {
            let (pool, namespace) =
                (format!("(deleted pool {})", parent.pool), parent.namespace.clone());
            return Ok((Name { pool, namespace, image: parent.id.clone(), snapshot: None }, false));
        }
        named => named?,
    };
    let at = At::SnapshotId(parent.snapshot);
    let opened = rbd::open(&pool, ImageRef::Id(&parent.id), at).await?;
    let snapshot = opened.snapshot(parent.snapshot).map(|snapshot| snapshot.info.name.clone());
    let pool = s.pool_names().await?.remove(&parent.pool).unwrap_or_default();
    Ok((Name { pool, namespace: parent.namespace.clone(), image, snapshot }, is_in_trash))
}

pub async fn info(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.image(image)?;
    let image = s.open(&name).await?;
    let times = [header::get_created(), header::get_accessed(), header::get_modified()];
    let ops = times.iter().map(|call| call.op.clone()).collect();
    let reply = image.pool.read(&image.header(), ops).await?;
    let time = |index: usize| Ok(print::time(times[index].answer(&reply, index)?));
    let times: Result<Vec<String>> = (0..3).map(time).collect();
    let parent = match &image.parent {
        Some(parent) => Some((parent_name(s, &parent.image).await?, parent)),
        None => None,
    };
    let data_pool = match image.has(features::DATA_POOL) {
        true => s.pool_names().await?.remove(&image.data.id),
        false => None,
    };
    let facts = facts(
        &image,
        &times?,
        data_pool,
        parent.map(|((name, is_in_trash), parent)| {
            let Name { pool, namespace, image, snapshot } = name;
            json!({
                "pool": pool, "pool_namespace": namespace, "image": image, "id": parent.image.id,
                "snapshot": snapshot, "trash": is_in_trash, "overlap": parent.overlap,
            })
        }),
    );
    if s.is_json() {
        print::json(&Value::Object(facts));
    } else {
        print_info(&name, &facts);
    }
    Ok(())
}

/// In the order and under the names of `rbd info --format json`.
fn facts(
    image: &Opened,
    times: &[String],
    data_pool: Option<String>,
    parent: Option<Value>,
) -> Map<String, Value> {
    let mut facts = Map::new();
    let mut put = |name: &str, value: Value| facts.insert(name.into(), value);
    put("name", json!(image.name));
    put("id", json!(image.id));
    put("size", json!(image.size));
    put("objects", json!(image.object_count(image.size)));
    put("order", json!(image.order));
    put("object_size", json!(image.object_bytes()));
    put("snapshot_count", json!(image.snapshots.len()));
    data_pool.map(|pool| put("data_pool", json!(pool)));
    put("block_name_prefix", json!(image.object_prefix));
    put("format", json!(2));
    put("features", json!(features::names(image.features)));
    put("op_features", json!(operations(image.operations)));
    put("flags", json!(flags(image.flags)));
    for (name, time) in ["create", "access", "modify"].iter().zip(times) {
        put(&format!("{name}_timestamp"), json!(time));
    }
    if let Some(snapshot) = image.snapshot(image.at) {
        let is_protected = snapshot.protection != Protection::None;
        put("protected", json!(is_protected.to_string()));
    }
    parent.map(|parent| put("parent", parent));
    if image.has(features::STRIPING) {
        put("stripe_unit", json!(image.stripe.unit));
        put("stripe_count", json!(image.stripe.count));
    }
    facts
}

fn print_info(name: &Name, facts: &Map<String, Value>) {
    let text = |key: &str| facts[key].as_str().unwrap_or_default().to_owned();
    let number = |key: &str| facts[key].as_u64().unwrap_or_default();
    let list = |key: &str| {
        let items = facts[key].as_array().into_iter().flatten().filter_map(Value::as_str);
        items.collect::<Vec<_>>().join(", ")
    };
    println!("rbd image '{}':", types::text::escape(&name.image));
    println!("\tsize {} in {} objects", print::size(number("size")), number("objects"));
    println!("\torder {} ({} objects)", number("order"), print::size(number("object_size")));
    println!("\tsnapshot_count: {}", number("snapshot_count"));
    println!("\tid: {}", text("id"));
    if facts.contains_key("data_pool") {
        println!("\tdata_pool: {}", text("data_pool"));
    }
    println!("\tblock_name_prefix: {}", text("block_name_prefix"));
    println!("\tformat: 2");
    for key in ["features", "op_features", "flags"] {
        println!("\t{key}: {}", list(key));
    }
    for key in ["create_timestamp", "access_timestamp", "modify_timestamp"] {
        println!("\t{key}: {}", text(key));
    }
    if facts.contains_key("protected") {
        println!("\tprotected: {}", if text("protected") == "true" { "True" } else { "False" });
    }
    if let Some(parent) = facts.get("parent") {
        let part = |key: &str| parent[key].as_str().unwrap_or_default().to_owned();
        let name = Name {
            pool: part("pool"),
            namespace: part("pool_namespace"),
            image: part("image"),
            snapshot: Some(part("snapshot")),
        };
        let trash = if parent["trash"] == true {
            format!(" (trash {})", part("id"))
        } else {
            String::new()
        };
        println!("\tparent: {name}{trash}");
        println!("\toverlap: {}", print::size(parent["overlap"].as_u64().unwrap_or_default()));
    }
    if facts.contains_key("stripe_unit") {
        println!("\tstripe unit: {}", print::size(number("stripe_unit")));
        println!("\tstripe count: {}", number("stripe_count"));
    }
}

pub async fn list(s: &Session, pool: Option<&str>, long: bool) -> Result<()> {
    let (pool_name, namespace) = s.place.pool_and_namespace(pool)?;
    let pool = s.listed_pool(&pool_name, &namespace).await?;
    let images = pools::images(&pool).await.with_context(|| format!("ls {pool_name}"))?;
    if !long {
        let names: Vec<String> = images.into_iter().map(|(name, _)| name).collect();
        match s.is_json() {
            true => print::json(&json!(names)),
            false => names.iter().for_each(|name| println!("{}", types::text::escape(name))),
        }
        return Ok(());
    }
    let (mut values, mut rows) = (Vec::new(), Vec::new());
    for (name, id) in images {
        let Some(image) = s.open_listed(&pool, &name, &id).await? else { continue };
        let lock = pool.ask(&image.header(), lock::get_info(lock::NAME)).await?;
        let lock = match lock.kind {
            _ if lock.holders.is_empty() => "",
            LockKind::Shared => "shared",
            _ => "exclusive",
        };
        let parent = match &image.parent {
            Some(parent) => Some(parent_name(s, &parent.image).await?.0),
            None => None,
        };
        list_row(&image, None, parent.as_ref(), lock, &mut values, &mut rows);
        for snapshot in image.snapshots.iter().rev().filter(|s| s.info.kind == Kind::User) {
            let parent = parent.as_ref().filter(|_| snapshot.overlap.is_some());
            list_row(&image, Some(snapshot), parent, "", &mut values, &mut rows);
        }
    }
    match s.is_json() {
        true => print::json(&Value::Array(values)),
        false if rows.is_empty() => {}
        false => print::table(&["NAME", ">SIZE", "PARENT", ">FMT", "PROT", "LOCK"], &rows),
    }
    Ok(())
}

fn list_row(
    image: &Opened,
    snapshot: Option<&rbd::image::Snapshot>,
    parent: Option<&Name>,
    lock: &str,
    values: &mut Vec<Value>,
    rows: &mut Vec<Vec<String>>,
) {
    let size = snapshot.map_or(image.size, |snapshot| snapshot.info.size);
    let is_protected = snapshot.map(|snapshot| snapshot.protection != Protection::None);
    let mut value = json!({ "image": image.name, "id": image.id });
    if let Some(snapshot) = snapshot {
        value["snapshot"] = json!(snapshot.info.name);
        value["snapshot_id"] = json!(snapshot.info.id.0);
    }
    value["size"] = json!(size);
    if let Some(Name { pool, namespace, image, snapshot }) = parent {
        value["parent"] = json!({
            "pool": pool, "pool_namespace": namespace, "image": image, "snapshot": snapshot,
        });
    }
    value["format"] = json!(2);
    if let Some(is_protected) = is_protected {
        value["protected"] = json!(is_protected.to_string());
    }
    if !lock.is_empty() {
        value["lock_type"] = json!(lock);
    }
    values.push(value);
    let at = snapshot.map(|snapshot| format!("@{}", snapshot.info.name)).unwrap_or_default();
    rows.push(vec![
        format!("{}{at}", image.name),
        print::size(size),
        parent.map(Name::to_string).unwrap_or_default(),
        "2".into(),
        if is_protected == Some(true) { "yes".into() } else { String::new() },
        match lock {
            "exclusive" => "excl".into(),
            other => other.into(),
        },
    ]);
}

pub async fn status(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let image = s.open(&name).await?;
    let watchers = guard::watchers(&image.pool, &image.id).await?;
    let migration = MigrationStatus::of(s, &image).await?;
    if s.is_json() {
        let watcher = |w: &Watcher| json!({ "address": print::address(&w.addr), "client": w.client.num, "cookie": w.cookie });
        let mut status = json!({ "watchers": watchers.iter().map(watcher).collect::<Vec<_>>() });
        migration.iter().for_each(|migration| status["migration"] = migration.json());
        print::json(&status);
        return Ok(());
    }
    println!("Watchers:{}", if watchers.is_empty() { " none" } else { "" });
    for Watcher { client, cookie, addr } in watchers {
        let addr = print::address(&addr);
        println!("\twatcher={addr} {client} cookie={cookie}");
    }
    migration.iter().for_each(MigrationStatus::print);
    Ok(())
}

pub async fn children(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.image(image)?;
    let image = s.open(&name).await?;
    let shown = image.snapshots.iter().map(|snapshot| snapshot.info.id);
    let shown = shown.filter(|id| name.snapshot.is_none() || *id == image.at);
    let pools = s.pool_names().await?;
    let mut names = Vec::new();
    for id in shown {
        for child in parent::children(&image, id).await? {
            let pool = Pool::new(s.cluster.clone(), child.pool, &child.namespace);
            let (image, is_in_trash) = parent::name_of(&pool, &child.id).await?;
            let pool = pools.get(&child.pool).cloned().unwrap_or_default();
            let name = Name { pool, namespace: child.namespace, image, snapshot: None };
            names.push((name, child.id, is_in_trash));
        }
    }
    names.sort_by_key(|(name, ..)| name.to_string());
    if s.is_json() {
        let value = |(name, id, is_in_trash): &(Name, String, bool)| {
            let Name { pool, namespace, image, .. } = name;
            let mut value = json!({ "pool": pool, "pool_namespace": namespace, "image": image });
            if *is_in_trash {
                value["id"] = json!(id);
                value["trash"] = json!(true);
            }
            value
        };
        print::json(&Value::Array(names.iter().map(value).collect()));
        return Ok(());
    }
    for (name, id, is_in_trash) in names {
        println!("{name}{}", if is_in_trash { format!(" (trash {id})") } else { String::new() });
    }
    Ok(())
}
