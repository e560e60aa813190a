//! New OSDs, and the OSDs and PGs that go for good.

use super::ciphers::{check_key_type, new_key};
use super::listing::defer;
use super::osd::need_pg;
use super::osd_guards::{check_needed, osd_args};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::pg_stats::{pg_state, state_name};
use crate::{budget, served};
use maps::{OsdMap, WEIGHT_IN, osd_state};
use messenger::auth::crypto::CryptoKey;
use messenger::auth::{AuthName, EntityAuth};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use types::{EntityKind, Epoch, Fsid, OsdId};

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd new",
        "uuid:UUID,req=true id:OsdName,req=false",
        "osd",
        "rw",
        "create an OSD with its key",
        new,
    ),
    cmd(
        "osd create",
        "uuid:UUID,req=false id:OsdName,req=false",
        "osd",
        "rw",
        "create an OSD without a key",
        create,
    ),
    cmd(
        "osd rm",
        "ids:String,n=N",
        "osd",
        "rw",
        "remove OSDs that are down and that no PG needs",
        rm,
    ),
    cmd(
        "osd destroy",
        "id:OsdName force:Bool,req=false yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "mark an OSD destroyed, and keep its id for a replacement",
        destroy,
    ),
    cmd(
        "osd purge",
        "id:OsdName force:Bool,req=false yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "remove an OSD with its key and its CRUSH entry",
        purge,
    ),
    cmd(
        "osd purge-new",
        "id:OsdName yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "remove an OSD that has never booted",
        purge,
    ),
    cmd(
        "osd force-create-pg",
        "pgid:Pgid yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "give up the objects of a PG that has lost all its copies, and let it start empty",
        force_create_pg,
    ),
];

fn uuid(args: &Args) -> Result<Option<Fsid>, Failure> {
    let Some(text) = args.text("uuid") else { return Ok(None) };
    match Fsid::parse(&text) {
        Some(uuid) => Ok(Some(uuid)),
        None => Err(Failure::invalid(format!("invalid UUID value '{text}'."))),
    }
}

fn answer_id(args: &Args, id: u32) -> Outcome {
    answer(args, || json!({"osdid": id}), || id.to_string())
}

/// The id for a new OSD: the one with this uuid, the one asked for, or the lowest that is free.
fn choose(cx: &Cx<'_>, uuid: Option<Fsid>, wanted: Option<u32>) -> Result<(u32, bool), Failure> {
    let map = cx.services.osd.view();
    if let Some(uuid) = uuid
        && let Some(osd) = map.osds().find(|o| map.uuid[o.0 as usize] == uuid)
    {
        return match wanted.is_none_or(|w| w == osd.0) {
            true => Ok((osd.0, true)),
            false => Err(Failure::new(
                errno::EEXIST,
                format!("uuid {uuid} already in use for different id {osd}"),
            )),
        };
    }
    if let Some(id) = wanted {
        let osd = OsdId(id);
        if id >= 1 << 20 {
            return Err(Failure::invalid(format!("osd id {id} is too large")));
        }
        return match map.exists(osd) && !map.is_destroyed(osd) {
            true => Err(Failure::invalid(format!(
                "id {id} already in use and does not match uuid {}",
                uuid.unwrap_or_default()
            ))),
            false => Ok((id, false)),
        };
    }
    let free = (0..).find(|id| !map.exists(OsdId(*id))).expect("ids do not end");
    Ok((free, false))
}

fn make(cx: &mut Cx<'_>, id: u32, uuid: Fsid) {
    let map = cx.services.osd.edit();
    if map.max_osd() <= id {
        map.set_max_osd(id + 1);
    }
    let i = id as usize;
    map.state[i] |= osd_state::EXISTS | osd_state::NEW;
    map.state[i] &= !osd_state::DESTROYED;
    map.weight[i] = WEIGHT_IN;
    map.uuid[i] = uuid;
}

fn new(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let uuid =
        uuid(args)?.ok_or_else(|| Failure::invalid("requires the OSD UUID to be specified."))?;
    let (id, exists) = choose(cx, Some(uuid), args.osd("id")?)?;
    let secrets = Secrets::parse(&cx.input)?;
    let name = AuthName::new(EntityKind::Osd, &id.to_string());
    let known = cx.services.auth.get(&name).map(|entity| entity.key).filter(|_| exists);
    let exists_as = |name: &AuthName| {
        Failure::new(errno::EEXIST, format!("entity {name} exists but key does not match"))
    };
    if known.zip(secrets.cephx).is_some_and(|(known, given)| known != given) {
        return Err(exists_as(&name));
    }
    let key = match (known, secrets.cephx) {
        (None, Some(key)) => check_key_type(cx, &name, key.cipher()).map(|()| Some(key))?,
        (None, None) if !exists => Some(new_key(cx, args, &name)?),
        _ => None,
    };
    if let Some((key, passphrase)) = secrets.lockbox {
        let (lockbox, luks) = (lockbox_name(uuid), format!("{}luks", dm_crypt_prefix(uuid)));
        if cx.services.auth.get(&lockbox).is_some_and(|known| known.key != key) {
            return Err(exists_as(&lockbox));
        }
        if cx.services.config.key(&luks).is_some_and(|known| known != passphrase.as_bytes()) {
            return Err(Failure::new(
                errno::EEXIST,
                "dm-crypt key already exists and does not match",
            ));
        }
        check_key_type(cx, &lockbox, key.cipher())?;
        let may_read = format!(r#"allow command "config-key get" with key="{luks}""#);
        cx.services.auth.set(lockbox, EntityAuth { key, caps: [("mon".into(), may_read)].into() });
        cx.services.config.set_key(&luks, Some(passphrase.into_bytes()));
    }
    if !exists {
        make(cx, id, uuid);
    }
    if let Some(key) = key {
        cx.services.auth.set(name, EntityAuth { key, caps: crate::mkfs::osd_caps() });
    }
    answer_id(args, id)
}

/// The JSON input of `ceph osd new UUID -i FILE`, as ceph-volume writes it.
#[derive(Default)]
struct Secrets {
    cephx: Option<CryptoKey>,
    /// For an encrypted OSD: the key with which its host may read the passphrase, and that passphrase.
    lockbox: Option<(CryptoKey, String)>,
}

impl Secrets {
    /// Refuses what it would not store: the caller may have no other copy.
    fn parse(input: &[u8]) -> Result<Self, Failure> {
        if input.is_empty() {
            return Ok(Self::default());
        }
        let mut fields: BTreeMap<String, Option<String>> = serde_json::from_slice(input)
            .map_err(|_| Failure::invalid("input is not a JSON object of strings"))?;
        let mut key = |name: &str| {
            let key = fields.remove(name).flatten().map(|text| CryptoKey::from_base64(&text));
            key.transpose().map_err(|e| Failure::invalid(format!("{name}: {e}")))
        };
        let (cephx, lockbox) = (key("cephx_secret")?, key("cephx_lockbox_secret")?);
        let passphrase = fields.remove("dmcrypt_key").flatten();
        if let Some(class) = fields.remove("crush_device_class").flatten() {
            return Err(Failure::invalid(format!(
                "crush_device_class '{class}' is not taken here; use `osd crush set-device-class`"
            )));
        }
        if let Some(name) = fields.keys().next() {
            return Err(Failure::invalid(format!("unknown field '{name}' in the input")));
        }
        match (cephx, lockbox, passphrase) {
            (_, None, None) => Ok(Self { cephx, lockbox: None }),
            (None, ..) => Err(Failure::invalid("requires a cephx secret.")),
            (_, Some(key), Some(passphrase)) => {
                Ok(Self { cephx, lockbox: Some((key, passphrase)) })
            }
            _ => Err(Failure::invalid("requires both a cephx lockbox secret and a dm-crypt key.")),
        }
    }
}

fn lockbox_name(uuid: Fsid) -> AuthName {
    AuthName::new(EntityKind::Client, &format!("osd-lockbox.{uuid}"))
}

fn dm_crypt_prefix(uuid: Fsid) -> String {
    format!("dm-crypt/osd/{uuid}/")
}

/// Removes an OSD's keys, its passphrase and its private config-keys.
fn remove_secrets(cx: &mut Cx<'_>, osd: OsdId) {
    let uuid = cx.services.osd.view().uuid[osd.0 as usize];
    cx.services.auth.remove(AuthName::new(EntityKind::Osd, &osd.to_string()));
    cx.services.auth.remove(lockbox_name(uuid));
    let prefixes = [dm_crypt_prefix(uuid), format!("daemon-private/osd.{osd}/")];
    let keys = cx.services.config.keys().map(|(key, _)| key);
    let own: Vec<String> =
        keys.filter(|k| prefixes.iter().any(|p| k.starts_with(p))).cloned().collect();
    for key in own {
        cx.services.config.set_key(&key, None);
    }
}

fn create(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let uuid = uuid(args)?;
    let (id, exists) = choose(cx, uuid, args.osd("id")?)?;
    if !exists {
        make(cx, id, uuid.unwrap_or_default());
    }
    answer_id(args, id)
}

/// Takes an OSD out of the map. It is down.
fn forget(cx: &mut Cx<'_>, osd: OsdId) {
    served::on_osd_given_up(&mut cx.services.osd, &cx.services.stats, osd);
    let map = cx.services.osd.edit();
    let i = osd.0 as usize;
    map.state[i] = 0;
    map.weight[i] = 0;
    cx.services.osd.set_metadata(osd.0, None);
    let saved_weight = crate::saved_weight_key(osd.0);
    if cx.services.config.key(&saved_weight).is_some() {
        cx.services.config.set_key(&saved_weight, None);
    }
}

/// Whether an OSD has been up, and its data have not been given up since.
fn may_have_data(map: &OsdMap, osd: OsdId) -> bool {
    let has_served = |info: &maps::OsdInfo| info.up_from > Epoch(0) && info.lost_at <= info.up_from;
    map.exists(osd) && !map.is_destroyed(osd) && map.info_of(osd).is_some_and(has_served)
}

fn rm(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osds = osd_args(cx, args)?;
    // Nothing is removed unless all can be.
    if let Some(osd) = osds.iter().find(|osd| cx.services.osd.view().is_up(**osd)) {
        let text = format!("osd.{osd} is still up; must be down before removal. ");
        return Err(Failure::new(errno::EBUSY, text));
    }
    let map = cx.services.osd.view();
    let holders = BTreeSet::from_iter(osds.iter().copied().filter(|osd| may_have_data(map, *osd)));
    if !holders.is_empty() {
        let how =
            "\n`ceph osd lost` or `ceph osd purge --force` gives up what only these OSDs have.";
        budget::finish(&cx.services.budget, check_needed(cx.services, holders))
            .map_err(|Failure { code, status }| Failure::new(code, status + how))?;
    }

    let mut status = Vec::new();
    for osd in osds {
        if cx.services.osd.view().exists(osd) {
            forget(cx, osd);
            status.push(format!("removed osd.{osd}"));
        } else {
            status.push(format!("osd.{osd} does not exist. "));
        }
    }
    Ok(Reply::status(status.concat()))
}

pub fn is_confirmed(args: &Args) -> bool {
    args.flag("yes_i_really_mean_it") || args.flag("force")
}

/// Refuses a removal that has not been confirmed, with the reason if PGs need the OSD.
fn refuse_removal(cx: &Cx<'_>, osd: OsdId) -> Outcome {
    let check = check_needed(cx.services, BTreeSet::from([osd]));
    Ok(defer(cx.services, async move {
        if let Err(Failure { code, status }) = check.await {
            let how = "You can proceed by passing --force, but be warned that this will likely";
            return Err(Failure::new(
                code,
                format!("{status}\n{how} mean real, permanent data loss."),
            ));
        }
        let text = "Are you SURE?  Did you verify with 'ceph osd safe-to-destroy'?  This will mean real, permanent data loss, \
            as well as deletion of cephx keys.  Pass --yes-i-really-mean-it if you really do.";
        Err(Failure::new(errno::EPERM, text))
    }))
}

fn not_up(cx: &Cx<'_>, osd: OsdId) -> Result<(), Failure> {
    match cx.services.osd.view().is_up(osd) {
        true => Err(Failure::new(errno::EBUSY, format!("osd.{osd} is not `down`."))),
        false => Ok(()),
    }
}

fn destroy(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd = OsdId(args.need_osd("id")?);
    if !is_confirmed(args) {
        return refuse_removal(cx, osd);
    }
    if !cx.services.osd.view().exists(osd) {
        return Ok(Reply::status(format!("osd.{osd} does not exist")));
    }
    not_up(cx, osd)?;
    remove_secrets(cx, osd);
    served::on_osd_given_up(&mut cx.services.osd, &cx.services.stats, osd);
    let map = cx.services.osd.edit();
    map.state[osd.0 as usize] |= osd_state::DESTROYED;
    map.uuid[osd.0 as usize] = Fsid::default();
    Ok(Reply::status(format!("destroyed osd.{osd}")))
}

fn purge(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let osd = OsdId(args.need_osd("id")?);
    if !is_confirmed(args) {
        return refuse_removal(cx, osd);
    }
    if !cx.services.osd.view().exists(osd) {
        return Ok(Reply::status(format!("osd.{osd} does not exist.")));
    }
    not_up(cx, osd)?;
    // `profile bootstrap-osd` allows this form, so it must not reach an OSD that holds data.
    let has_booted = cx.services.osd.view().info[osd.0 as usize].up_from > Epoch(0);
    let is_new = cx.services.osd.view().state[osd.0 as usize] & osd_state::NEW != 0;
    if args.prefix() == "osd purge-new" && has_booted && !is_new {
        return Err(Failure::new(errno::EPERM, format!("osd.{osd} is not new")));
    }
    remove_secrets(cx, osd);
    forget(cx, osd);
    let mut crush = cx.services.osd.crush_view().clone();
    // An OSD that never booted has no place in the CRUSH map.
    if crush.remove_item(osd.0 as i32, false).is_ok() {
        *cx.services.osd.edit_crush() = crush;
    }
    Ok(Reply::status(format!("purged osd.{osd}")))
}

fn force_create_pg(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let pg = need_pg(cx, args)?;
    if !args.flag("yes_i_really_mean_it") {
        let text = format!(
            "This gives up all objects of pg {pg} for good, and images then read zeros in their \
             place. Pass --yes-i-really-mean-it if no OSD that had it can be started or rescued."
        );
        return Err(Failure::new(errno::EPERM, text));
    }

    if served::is_recorded(&cx.services.osd, pg) {
        let state = cx.services.stats.reported(pg).map_or(0, |stat| stat.state);
        if state & pg_state::INCOMPLETE == 0 {
            let state = state_name(state);
            let text = format!("pg {pg} is {state}, and is not known to have lost all its copies");
            return Err(Failure::new(errno::EBUSY, text));
        }
        served::forget(&mut cx.services.osd, pg);
    }
    Ok(Reply::status(format!("pg {pg} now creating, ok")))
}
