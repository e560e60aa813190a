//! The commands that replace an entity's key, at once or through a pending key, and the listing of all keys' types and ages.

use super::auth::{entity_json, keyring, name};
use super::ciphers::{check_key_type, new_key};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, answer_json, errno};
use maps::text::stamp_z;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::{AuthName, EntityAuth};
use serde_json::{Value, json};
use types::{EntityKind, UTime};

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("auth rotate", "entity:String key_type:String,req=false", "auth", "rwx",
        "replace the key of an entity now, and print its keyring", rotate),
    cmd("auth get-or-create-pending", "entity:String key_type:String,req=false", "auth", "rwx",
        "a second key for an entity, which replaces the first when it is first used", get_or_create_pending),
    cmd("auth commit-pending", "entity:String", "auth", "rwx",
        "replace the key of an entity with its pending key", commit_pending),
    cmd("auth clear-pending", "entity:String", "auth", "rwx", "remove the pending key of an entity", clear_pending),
    cmd("auth dump-keys", "", "auth", "rwx",
        "type and age of all keys and rotating secrets, without the secrets", dump_keys),
];

fn entity(cx: &Cx<'_>, args: &Args) -> Result<(AuthName, EntityAuth), Failure> {
    let name = name(args)?;
    match cx.services.auth.get(&name).cloned() {
        Some(entity) => Ok((name, entity)),
        None => Err(Failure::not_found(format!("entity {name} does not exist"))),
    }
}

/// Refuses to change the monitors' key while one is absent. It could not connect to the others to learn the new key.
pub(super) fn check_key_change(cx: &Cx<'_>, name: &AuthName) -> Result<(), Failure> {
    if let (EntityKind::Mon, Some(absent)) = (name.kind, cx.services.mon.absent().first()) {
        let text = format!("this would lock out mon.{absent}, which is not in the quorum");
        return Err(Failure::new(errno::EBUSY, text));
    }
    Ok(())
}

fn rotate(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, known) = entity(cx, args)?;
    check_key_change(cx, &name)?;
    let entity = EntityAuth { key: new_key(cx, args, &name)?, ..known };
    super::auth::replace(cx, name.clone(), Some(entity.clone()));
    keyring(args, &name, &entity)
}

fn get_or_create_pending(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, entity) = entity(cx, args)?;
    if name.kind == EntityKind::Mon {
        return Err(Failure::invalid("monitors keep their key in their store: use `auth rotate`"));
    }
    let key = match cx.services.auth.pending.get(&name) {
        Some(key) => key,
        None => new_key(cx, args, &name)?,
    };
    let is_other = |asked: &String| asked != "preferred" && asked.parse() != Ok(key.cipher());
    if let Some(asked) = args.text("key_type").filter(is_other) {
        let text = format!("{name} has a pending key of type {}, not {asked}", key.cipher());
        return Err(Failure::new(errno::EEXIST, text));
    }
    cx.services.auth.pending.set(&name, Some(key));
    let plain = || {
        let (key, pending) = (entity.key.to_base64(), key.to_base64());
        format!("[{name}]\n\tkey = {key}\n\tpending key = {pending}\n")
    };
    let mut json = entity_json(&name, &entity);
    json["pending_key"] = key.to_base64().into();
    answer(args, || json!([json]), plain)
}

fn commit_pending(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, known) = entity(cx, args)?;
    let Some(key) = cx.services.auth.pending.get(&name) else {
        return Ok(Reply::status("no pending key"));
    };
    check_key_type(cx, &name, key.cipher())?;
    super::auth::replace(cx, name, Some(EntityAuth { key, ..known }));
    Ok(Reply::default())
}

fn clear_pending(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, _) = entity(cx, args)?;
    cx.services.auth.pending.set(&name, None);
    Ok(Reply::default())
}

fn name_json(name: &AuthName) -> Value {
    json!({"type": name.kind as u32, "type_str": name.kind.name(), "id": name.id})
}

fn key_json(key: Option<CryptoKey>) -> Value {
    let (number, name, created) = key.map_or((0, "none", UTime::default()), |key| {
        (key.cipher() as i32, key.cipher().name(), key.created)
    });
    json!({"type": number, "type_str": name, "created": stamp_z(created)})
}

fn dump_keys(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let auth = &cx.services.auth;
    let entities = auth.list().map(|(name, entity)| {
        let cap = |(service, text)| json!({"service_name": service, "access_spec": text});
        let caps: Value = entity.caps.iter().map(cap).collect();
        let (key, pending) = (key_json(Some(entity.key)), key_json(auth.pending.get(name)));
        json!({"entity": name_json(name), "auth": {"key": key, "pending_key": pending, "caps": caps}})
    });
    let services = crate::auth_service::SERVICES.into_iter().filter_map(|service| {
        let rotating = auth.rotating(service)?;
        let keys = rotating.secrets.iter().map(|(id, secret)| {
            let (key, expiration) = (key_json(Some(secret.key)), stamp_z(secret.expires));
            json!({"id": id, "expiring_key": {"key": key, "expiration": expiration}})
        });
        let secrets = json!({"max_ver": rotating.id_max, "keys": keys.collect::<Value>()});
        Some(json!({"entity": name_json(&AuthName::new(service, "")), "secrets": secrets}))
    });
    let (entities, services): (Value, Value) = (entities.collect(), services.collect());
    answer_json(args, json!({"data": {"secrets": entities, "rotating_secrets": services}}))
}
