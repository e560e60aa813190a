//! The choice of cephx's ciphers (`mon set`), and the checks that every new key passes (docs/security.md#key-types).

use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, errno};
use maps::ciphers::{AuthSettings, Cipher, UnknownCipher};
use messenger::auth::AuthName;
use messenger::auth::crypto::CryptoKey;
use types::EntityKind;

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("mon set",
        "name:Choices,strings=auth_service_cipher|auth_allowed_ciphers|auth_preferred_cipher value:String \
         yes_i_really_mean_it:Bool,req=false",
        "mon", "rw", "choose the key types of cephx: aes, aes256k", set),
    cmd("auth wipe-rotating-service-keys", "", "auth", "rwx",
        "replace the secrets of all services now, which voids all service tickets", wipe),
];

/// How many entities a refusal names.
const NAMES_SHOWN: usize = 5;

fn invalid(error: UnknownCipher) -> Failure {
    Failure::invalid(error.to_string())
}

/// Fails unless `name` could authenticate with a key of this type.
pub fn check_key_type(cx: &mut Cx<'_>, name: &AuthName, cipher: Cipher) -> Result<(), Failure> {
    if !cx.services.mon.view().auth().allowed.contains(&cipher) {
        let text = format!("{name} could not use a key of type {cipher}: see auth_allowed_ciphers");
        return Err(Failure::new(errno::EPERM, text));
    }
    // Only a MonMap with the settings tells clients of other ciphers than aes.
    if cipher != Cipher::Aes && cx.services.mon.view().auth.is_none() {
        cx.services.mon.edit(cx.now.wall).auth = Some(AuthSettings::default());
    }
    Ok(())
}

/// Makes a key for `name`, of the command's `key_type` or else of the preferred type.
pub fn new_key(cx: &mut Cx<'_>, args: &Args, name: &AuthName) -> Result<CryptoKey, Failure> {
    let cipher = match args.text("key_type").filter(|text| text != "preferred") {
        Some(text) => text.parse().map_err(invalid)?,
        None => cx.services.mon.view().auth().preferred,
    };
    check_key_type(cx, name, cipher)?;
    Ok(cx.services.auth.new_key(cipher, cx.now.wall))
}

/// The entities whose keys match, with the caller first, or `None` if there is none.
fn entities_with(cx: &Cx<'_>, matches: impl Fn(EntityKind, Cipher) -> bool) -> Option<String> {
    let all = cx.services.auth.list_with_staged();
    let mut names: Vec<&AuthName> =
        all.filter(|(name, e)| matches(name.kind, e.key.cipher())).map(|(name, _)| name).collect();
    names.sort_by_key(|name| *name != cx.caller);
    let shown: Vec<String> = names.iter().take(NAMES_SHOWN).map(ToString::to_string).collect();
    match names.len() {
        0 => None,
        1..=NAMES_SHOWN => Some(shown.join(", ")),
        count => Some(format!("{} and {} more", shown.join(", "), count - NAMES_SHOWN)),
    }
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, value) = (args.need("name")?, args.need("value")?);
    let before = cx.services.mon.view().auth();
    let mut next = before.clone();
    match name.as_str() {
        "auth_service_cipher" => next.service = value.parse().map_err(invalid)?,
        "auth_allowed_ciphers" => next.allowed = Cipher::parse_list(&value).map_err(invalid)?,
        "auth_preferred_cipher" => next.preferred = value.parse().map_err(invalid)?,
        _ => return Err(Failure::invalid(format!("unknown name {name}"))),
    }
    if next == before {
        return Ok(Reply::status("already set"));
    }
    if let Some(hazard) = hazard(cx, &before, &next).filter(|_| !args.flag("yes_i_really_mean_it"))
    {
        let text = format!("{hazard}, or pass --yes-i-really-mean-it");
        return Err(Failure::new(errno::EPERM, text));
    }
    cx.services.mon.edit(cx.now.wall).auth = Some(next);
    Ok(Reply::default())
}

/// What a change of the settings would break, and how to avoid that.
fn hazard(cx: &Cx<'_>, before: &AuthSettings, next: &AuthSettings) -> Option<String> {
    if next.service > before.service {
        // A metadata server opens tickets itself, and only its key shows which ciphers it has.
        let names = entities_with(cx, |kind, key| kind == EntityKind::Mds && key < next.service)?;
        return Some(format!("{names} may not know {}; rotate to such keys first", next.service));
    }
    // Monitors do not use the key of `mon.` to authenticate as an entity.
    let is_locked_out = |kind, key| {
        kind != EntityKind::Mon && before.allowed.contains(&key) && !next.allowed.contains(&key)
    };
    if let Some(names) = entities_with(cx, is_locked_out) {
        return Some(format!("this would lock out {names}; rotate or remove these keys first"));
    }
    (!next.allowed.contains(&next.preferred)).then(|| {
        format!(
            "the preferred type {} would not be allowed; change the other setting first",
            next.preferred
        )
    })
}

fn wipe(cx: &mut Cx<'_>, _: &Args) -> Outcome {
    let settings = cx.services.mon.edit(cx.now.wall).auth.get_or_insert_default();
    settings.epoch += 1;
    cx.services.auth.wipe_service_secrets(settings.service, cx.now.wall);
    Ok(Reply::status("wiped rotating service keys!"))
}
