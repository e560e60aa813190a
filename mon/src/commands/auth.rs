//! Keys and capabilities: `auth ...`.

use super::ciphers::{check_key_type, new_key};
use super::key_rotation::check_key_change;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Format, Outcome, Reply, answer};
use crate::auth_service::AuthService;
use maps::json::pretty;
use messenger::auth::crypto::CryptoKey;
use messenger::auth::keyring::{Keyring, KeyringEntry};
use messenger::auth::{AuthName, EntityAuth};
use messenger::caps::{CapsError, MgrCaps, MonCaps, OsdCaps};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const CAPS_BYTES_MAX: usize = messenger::frame::CONTROL_BYTES_MAX - (4 << 10);

pub const COMMANDS: &[Spec] = &[
    cmd("auth ls", "", "auth", "rx", "entities with their keys and capabilities", ls),
    cmd("auth list", "", "auth", "rx", "entities with their keys and capabilities", ls),
    cmd("auth get", "entity:String", "auth", "rx", "keyring of an entity", get),
    cmd(
        "auth export",
        "entity:String,req=false",
        "auth",
        "rx",
        "keyring of one entity, or of all",
        export,
    ),
    cmd("auth get-key", "entity:String", "auth", "rx", "key of an entity", get_key),
    cmd("auth print-key", "entity:String", "auth", "rx", "key of an entity", get_key),
    cmd("auth print_key", "entity:String", "auth", "rx", "key of an entity", get_key),
    cmd(
        "auth add",
        "entity:String caps:String,max=65536,n=N,req=false key_type:String,req=false",
        "auth",
        "rwx",
        "add an entity",
        add,
    ),
    cmd(
        "auth get-or-create",
        "entity:String caps:String,max=65536,n=N,req=false key_type:String,req=false",
        "auth",
        "rwx",
        "keyring of an entity, which is created if it does not exist",
        get_or_create,
    ),
    cmd(
        "auth get-or-create-key",
        "entity:String caps:String,max=65536,n=N,req=false key_type:String,req=false",
        "auth",
        "rwx",
        "key of an entity, which is created if it does not exist",
        get_or_create,
    ),
    cmd(
        "auth caps",
        "entity:String caps:String,max=65536,n=N",
        "auth",
        "rwx",
        "set the capabilities of an entity",
        caps,
    ),
    cmd("auth import", "", "auth", "rwx", "import entities from a keyring", import),
    cmd("auth rm", "entity:String", "auth", "rwx", "remove an entity", rm),
    cmd("auth del", "entity:String", "auth", "rwx", "remove an entity", rm),
];

pub(super) fn name(args: &Args) -> Result<AuthName, Failure> {
    AuthName::parse(&args.need("entity")?).ok_or_else(|| Failure::invalid("bad entity name"))
}

fn find(cx: &Cx<'_>, name: &AuthName) -> Result<EntityAuth, Failure> {
    let found = cx.services.auth.get(name).cloned();
    found.ok_or_else(|| Failure::not_found(format!("failed to find {name} in keyring")))
}

pub(super) fn entity_json(name: &AuthName, entity: &EntityAuth) -> Value {
    json!({"entity": name.to_string(), "key": entity.key.to_base64(), "caps": entity.caps})
}

/// Keyring text, or the same as a JSON array.
pub(super) fn keyring(args: &Args, name: &AuthName, entity: &EntityAuth) -> Outcome {
    let plain = || AuthService::keyring(name, entity).to_string();
    answer(args, || json!([entity_json(name, entity)]), plain)
}

/// Order of `auth ls`: kinds by their numbers, ids as text.
fn listed(cx: &Cx<'_>) -> Vec<(AuthName, EntityAuth)> {
    let mon = |n: &AuthName| n.kind == types::EntityKind::Mon;
    let all = cx.services.auth.list().filter(|(n, _)| !mon(n));
    let mut all: Vec<_> = all.map(|(n, e)| (n.clone(), e.clone())).collect();
    all.sort_by_key(|(n, _)| (n.kind as u32, n.id.clone()));
    all
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let all = listed(cx);
    let json = || {
        let list: Vec<Value> = all.iter().map(|(n, e)| entity_json(n, e)).collect();
        json!({"auth_dump": list})
    };
    let plain = || {
        let mut out = String::new();
        for (name, entity) in &all {
            out += &format!("{name}\n\tkey: {}\n", entity.key.to_base64());
            out.extend(
                entity.caps.iter().map(|(service, text)| format!("\tcaps: [{service}] {text}\n")),
            );
        }
        out
    };
    let reply = answer(args, json, plain)?;
    Ok(match args.format() {
        Format::Plain => reply.with_status("installed auth entries:\n"),
        _ => reply,
    })
}

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = name(args)?;
    let entity = find(cx, &name)?;
    Ok(keyring(args, &name, &entity)?.with_status(format!("exported keyring for {name}")))
}

fn export(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    if args.has("entity") {
        let name = name(args)?;
        let entity = cx.services.auth.get(&name).cloned();
        let entity = entity.ok_or_else(|| Failure::not_found(format!("no key for {name}")))?;
        let status = format!("export auth(key={})", entity.key.to_base64());
        return Ok(keyring(args, &name, &entity)?.with_status(status));
    }
    let all = listed(cx);
    let plain = || all.iter().map(|(n, e)| AuthService::keyring(n, e).to_string()).collect();
    let json = || all.iter().map(|(n, e)| entity_json(n, e)).collect();
    Ok(answer(args, json, plain)?.with_status("exported master keyring"))
}

/// The key alone, without a newline.
fn key_only(args: &Args, entity: &EntityAuth) -> Outcome {
    let key = entity.key.to_base64();
    Ok(Reply::data(match args.format() {
        Format::Plain => key,
        Format::Json => json!({"key": key}).to_string(),
        Format::JsonPretty => pretty(&json!({"key": key})),
    }))
}

fn get_key(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = name(args)?;
    let entity = cx.services.auth.get(&name).cloned();
    let entity = entity.ok_or_else(|| Failure::not_found(format!("don't have {name}")))?;
    key_only(args, &entity)
}

/// The pairs of `caps`, each checked.
fn parse_caps(args: &Args) -> Result<BTreeMap<String, String>, Failure> {
    let list = args.list("caps");
    if !list.len().is_multiple_of(2) {
        return Err(Failure::invalid("bad capabilities request; odd number of arguments"));
    }
    let mut caps = BTreeMap::new();
    for pair in list.chunks(2) {
        check_cap(&pair[0], &pair[1])?;
        caps.insert(pair[0].clone(), pair[1].clone());
    }
    check_size(&caps).map(|()| caps)
}

/// Refuses capabilities whose tickets would not fit into the one frame that brings them all.
fn check_size(caps: &BTreeMap<String, String>) -> Result<(), Failure> {
    // Those for monitors are in two tickets.
    let bytes: usize = caps.values().chain(caps.get("mon")).map(String::len).sum();
    if bytes > CAPS_BYTES_MAX {
        return Err(Failure::new(
            types::errno::E2BIG,
            format!(
                "the capabilities count as {bytes} bytes, and a key may have at most {CAPS_BYTES_MAX}"
            ),
        ));
    }
    Ok(())
}

fn check_cap(service: &str, text: &str) -> Result<(), Failure> {
    let stopped = |e: CapsError| {
        let at = text.get(e.at..).unwrap_or_default();
        Failure::invalid(format!(
            "{service} capability parse failed, stopped at '{at}' of '{text}'"
        ))
    };
    match service {
        "mon" => MonCaps::parse(text).map(|_| ()).map_err(stopped),
        "osd" => OsdCaps::parse(text).map(|_| ()).map_err(stopped),
        "mgr" => MgrCaps::parse(text).map(|_| ()).map_err(stopped),
        "mds" => match text.starts_with("allow") || text.starts_with("profile") {
            true => Ok(()),
            false => Err(stopped(CapsError { at: 0 })),
        },
        _ => Err(Failure::invalid(format!("unknown cap type '{service}'"))),
    }
}

/// As in Ceph, a keyring may hold an empty capability, which grants nothing. A command's arguments may not.
fn check_keyring_caps(entry: &KeyringEntry) -> Result<(), Failure> {
    check_size(&entry.caps)?;
    let mut given = entry.caps.iter().filter(|(_, text)| !text.is_empty());
    given.try_for_each(|(service, text)| check_cap(service, text))
}

/// The key that the caller gives with `-i`, and the capabilities of that keyring or of the command.
fn wanted(
    cx: &Cx<'_>,
    args: &Args,
    name: &AuthName,
) -> Result<(Option<CryptoKey>, BTreeMap<String, String>), Failure> {
    let caps = parse_caps(args)?;
    if cx.input.is_empty() {
        return Ok((None, caps));
    }
    let ring = Keyring::parse(&types::text::decode(&cx.input))
        .map_err(|_| Failure::invalid("error decoding keyring"))?;
    let entry = ring.entries.get(name);
    let entry = entry
        .ok_or_else(|| Failure::invalid(format!("key for {name} not found in provided keyring")))?;
    if entry.caps.is_empty() || entry.caps == caps {
        return Ok((Some(entry.key), caps));
    }
    if !caps.is_empty() {
        return Err(Failure::invalid("caps cannot be specified both in keyring and in command"));
    }
    check_keyring_caps(entry)?;
    Ok((Some(entry.key), entry.caps.clone()))
}

fn make(
    cx: &mut Cx<'_>,
    args: &Args,
    name: &AuthName,
    key: Option<CryptoKey>,
    caps: BTreeMap<String, String>,
) -> Result<EntityAuth, Failure> {
    check_size(&caps)?;
    let key = match key {
        Some(key) => check_key_type(cx, name, key.cipher()).map(|()| key)?,
        None => new_key(cx, args, name)?,
    };
    let entity = EntityAuth { key, caps };
    cx.services.auth.set(name.clone(), entity.clone());
    Ok(entity)
}

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = name(args)?;
    let (key, caps) = wanted(cx, args, &name)?;
    match cx.services.auth.get(&name) {
        Some(known) if key.is_some_and(|key| key != known.key) => {
            Err(Failure::invalid(format!("entity {name} exists but key does not match")))
        }
        Some(known) if known.caps != caps => {
            Err(Failure::invalid(format!("entity {name} exists but caps do not match")))
        }
        Some(_) => Ok(Reply::default()),
        None => {
            make(cx, args, &name, key, caps)?;
            Ok(Reply::status(format!("added key for {name}")))
        }
    }
}

fn get_or_create(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = name(args)?;
    let (key, caps) = wanted(cx, args, &name)?;
    let entity = match cx.services.auth.get(&name).cloned() {
        None => make(cx, args, &name, key, caps)?,
        Some(known) => {
            let differs =
                caps.iter().find(|(service, text)| known.caps.get(*service) != Some(*text));
            if let Some((service, _)) = differs {
                return Err(Failure::invalid(format!(
                    "key for {name} exists but cap {service} does not match"
                )));
            }
            known
        }
    };
    if args.prefix() == "auth get-or-create-key" {
        let mut reply = key_only(args, &entity)?;
        if args.format() == Format::Plain {
            reply.data.push(b'\n');
        }
        return Ok(reply);
    }
    // Unlike `auth get`, the plain form shows the key alone.
    let bare = EntityAuth { key: entity.key, caps: BTreeMap::new() };
    let plain = || AuthService::keyring(&name, &bare).to_string();
    answer(args, || json!([entity_json(&name, &entity)]), plain)
}

fn caps(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = name(args)?;
    let caps = parse_caps(args)?;
    let Some(known) = cx.services.auth.get(&name) else {
        return Err(Failure::not_found(format!("couldn't find entry {name}")));
    };
    let key = known.key;
    replace(cx, name.clone(), Some(EntityAuth { key, caps }));
    Ok(Reply::status(format!("updated caps for {name}")))
}

fn import(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let text = types::text::decode(&cx.input);
    if text.is_empty() {
        return Err(Failure::invalid("auth import: no data supplied"));
    }
    let ring = Keyring::parse(&text)
        .map_err(|e| Failure::invalid(format!("error decoding keyring: {e}")))?;
    // `auth get-or-create` writes keyrings without capabilities; importing one would revoke them all.
    let would_revoke = |(name, entry): (&AuthName, &KeyringEntry)| {
        entry.caps.is_empty() && cx.services.auth.get(name).is_some_and(|e| !e.caps.is_empty())
    };
    if ring.entries.iter().any(would_revoke) {
        return Err(Failure::invalid("auth import: no caps supplied"));
    }
    ring.entries.values().try_for_each(check_keyring_caps)?;
    for (name, entry) in &ring.entries {
        if cx.services.auth.get(name).is_some_and(|known| known.key != entry.key) {
            check_key_change(cx, name)?;
        }
    }
    ring.entries
        .iter()
        .try_for_each(|(name, entry)| check_key_type(cx, name, entry.key.cipher()))?;
    for (name, entry) in ring.entries {
        replace(cx, name, Some(EntityAuth { key: entry.key, caps: entry.caps }));
    }
    Ok(Reply::status("imported keyring"))
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = name(args)?;
    if cx.services.auth.get(&name).is_none() {
        return Ok(Reply::status(format!("entity {name} does not exist")));
    }
    if name == AuthName::new(types::EntityKind::Mon, "") {
        let text = "monitors cannot connect to each other without the key mon.: use `auth rotate`";
        return Err(Failure::new(super::errno::EPERM, text));
    }
    replace(cx, name, None);
    Ok(Reply::status("updated"))
}

/// Changes or removes an entity, and revokes what it was granted before.
///
/// OSDs and monitors keep their sessions: the end of one passes for the end of a process.
pub(super) fn replace(cx: &mut Cx<'_>, name: AuthName, entity: Option<EntityAuth>) {
    let is_member = matches!(name.kind, types::EntityKind::Osd | types::EntityKind::Mon);
    let is_changed = cx.services.auth.get(&name).is_some_and(|old| Some(old) != entity.as_ref());
    if is_changed && !is_member && cx.services.osd.view().all_run_this_release() {
        cx.services.auth.revoke(name.clone());
    }

    match entity {
        Some(entity) => cx.services.auth.set(name, entity),
        None => cx.services.auth.remove(name),
    }
}
