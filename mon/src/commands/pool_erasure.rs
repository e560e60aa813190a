//! Erasure code profiles, and what creating an erasure-coded pool adds to creating any pool.
//!
//! A profile is stored as Ceph stores it, but only its shape, its stripe unit and its CRUSH keys have an effect:
//! every plugin and technique that is accepted stands for our one Reed-Solomon code.

use super::crush_edit::{failure, replace};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::services::Services;
use crush::CrushMap;
use crush::places::places;
use kermes_erasure::Code;
use maps::PgPool;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::options::Kind;

pub const COMMANDS: &[Spec] = &[
    cmd("osd erasure-code-profile ls", "", "osd", "r", "names of erasure code profiles", ls),
    cmd(
        "osd erasure-code-profile get",
        "name:String,goodchars=[A-Za-z0-9-_.]",
        "osd",
        "r",
        "an erasure code profile",
        get,
    ),
    cmd(
        "osd erasure-code-profile set",
        "name:String,goodchars=[A-Za-z0-9-_.] profile:String,n=N,req=false force:Bool,req=false yes_i_really_mean_it:Bool,req=false",
        "osd",
        "rw",
        "create an erasure code profile from pairs such as k=4 m=2 crush-failure-domain=host",
        set,
    ),
    cmd(
        "osd erasure-code-profile rm",
        "name:String,goodchars=[A-Za-z0-9-_.]",
        "osd",
        "rw",
        "remove an erasure code profile that no pool uses",
        remove,
    ),
    cmd(
        "osd crush rule create-erasure",
        "name:String,goodchars=[A-Za-z0-9-_.] profile:String,goodchars=[A-Za-z0-9-_.=],req=false",
        "osd",
        "rw",
        "create a CRUSH rule for erasure-coded pools with this profile",
        create_rule,
    ),
];

const DEFAULT_PROFILE: &str = "default";
/// The rule of pools with the default profile. Other pools get a rule with their own name.
const DEFAULT_RULE: &str = "erasure-code";
const STRIPE_UNIT_DEFAULT: u32 = 4096;
const CRUSH_DEFAULTS: [(&str, &str); 3] =
    [("crush-device-class", ""), ("crush-failure-domain", "host"), ("crush-root", "default")];
/// The keys with which Ceph 19 asks for a rule of multiple steps. It reports them as 0 in other profiles.
const MSR_KEYS: [&str; 2] = ["crush-num-failure-domains", "crush-osds-per-failure-domain"];
/// The known keys that have no default.
const OTHER_KEYS: [&str; 3] = ["plugin", "stripe_unit", "packetsize"];

/// One of Ceph's plugins whose codes survive the loss of any m chunks, as ours does.
struct Plugin {
    name: &'static str,
    techniques: &'static [&'static str],
    defaults: &'static [(&'static str, &'static str)],
}

const PLUGINS: [Plugin; 2] = [
    Plugin {
        name: "jerasure",
        techniques: &[
            "reed_sol_van",
            "reed_sol_r6_op",
            "cauchy_orig",
            "cauchy_good",
            "liberation",
            "blaum_roth",
            "liber8tion",
        ],
        defaults: &[
            ("k", "2"),
            ("m", "2"),
            ("technique", "reed_sol_van"),
            ("w", "8"),
            ("jerasure-per-chunk-alignment", "false"),
        ],
    },
    Plugin {
        name: "isa",
        techniques: &["reed_sol_van", "cauchy"],
        defaults: &[("k", "7"), ("m", "3"), ("technique", "reed_sol_van")],
    },
];

type Pairs = BTreeMap<String, String>;

/// A checked profile with all its defaults filled in.
struct Profile {
    pairs: Pairs,
    code: Code,
    stripe_unit: u32,
}

impl Profile {
    fn parse(mut pairs: Pairs) -> Result<Self, Failure> {
        let name = pairs.entry("plugin".into()).or_insert_with(|| PLUGINS[0].name.into());
        let plugin = PLUGINS.iter().find(|plugin| plugin.name == name).ok_or_else(|| {
            let text = format!("Kermes has no erasure code plugin '{name}': use jerasure or isa");
            Failure::new(errno::EOPNOTSUPP, text)
        })?;
        for (key, value) in plugin.defaults.iter().chain(&CRUSH_DEFAULTS) {
            let given = pairs.entry((*key).into()).or_default();
            if given.is_empty() {
                *given = (*value).into();
            }
        }
        if !plugin.techniques.contains(&pairs["technique"].as_str()) {
            return Err(Failure::not_found(format!(
                "technique={} is not a valid coding technique. Choose one of the following: {}",
                pairs["technique"],
                plugin.techniques.join(", ")
            )));
        }
        let count = |key: &str| {
            let text = &pairs[key];
            text.parse()
                .map_err(|_| Failure::invalid(format!("could not convert {key}={text} to int")))
        };
        let code =
            Code::new(count("k")?, count("m")?).map_err(|e| Failure::invalid(e.to_string()))?;
        let stripe_unit =
            pairs.get("stripe_unit").map_or(Ok(STRIPE_UNIT_DEFAULT), |text| stripe_unit(text))?;
        Ok(Self { pairs, code, stripe_unit })
    }

    /// The stored profile of that name, with edits of this turn.
    fn named(s: &Services, name: &str) -> Result<Self, Failure> {
        let pairs = s.osd.view().erasure_code_profiles.get(name).ok_or_else(|| {
            Failure::invalid(format!(
                "unknown erasure code profile '{name}': see `ceph osd erasure-code-profile ls`"
            ))
        })?;
        Self::parse(pairs.clone())
    }

    /// Refuses the keys that ask for a placement which the rule would not have. A profile that an earlier release
    /// has stored may contain them, so [`Profile::parse`] accepts them.
    fn check_placement(&self) -> Result<(), Failure> {
        for (key, value) in &self.pairs {
            if let Some(name) = key.strip_prefix("ruleset-") {
                return Err(Failure::invalid(format!(
                    "property '{key}' is no longer supported; try 'crush-{name}' instead"
                )));
            }
            let is_off = MSR_KEYS.contains(&key.as_str()) && value == "0";
            let is_known = CRUSH_DEFAULTS.iter().any(|(known, _)| known == key);
            if key.starts_with("crush") && !is_known && !is_off {
                return Err(Failure::invalid(format!(
                    "property '{key}' is not supported: use crush-failure-domain, crush-root and crush-device-class, or give the pool a rule of your own"
                )));
            }
        }
        Ok(())
    }

    /// A warning about the keys that neither Kermes nor Ceph's plugins use. Ceph stores them too, so they are accepted.
    fn warning(&self) -> Option<String> {
        let defaults = PLUGINS.iter().flat_map(|plugin| plugin.defaults).chain(&CRUSH_DEFAULTS);
        let known: Vec<&str> =
            defaults.map(|(key, _)| *key).chain(OTHER_KEYS).chain(MSR_KEYS).collect();
        let unknown: Vec<&str> =
            self.pairs.keys().map(String::as_str).filter(|key| !known.contains(key)).collect();
        (!unknown.is_empty())
            .then(|| format!("warning: these keys have no effect: {}", unknown.join(", ")))
    }

    fn add_rule(&self, crush: &mut CrushMap, name: &str) -> Result<u8, Failure> {
        self.check_placement()?;
        let (root, domain) = (&self.pairs["crush-root"], &self.pairs["crush-failure-domain"]);
        let class = Some(self.pairs["crush-device-class"].as_str()).filter(|c| !c.is_empty());
        let id = crush.create_erasure_rule(name, root, domain, class).map_err(failure)?;
        if let Some(rule) = &mut crush.rules[id as usize] {
            rule.mask.size_max = self.code.chunk_count() as u8;
        }
        Ok(id as u8)
    }
}

fn stripe_unit(text: &str) -> Result<u32, Failure> {
    const ALIGNMENT: u32 = 32;
    const MAX: u32 = 64 << 20;
    let bytes = Kind::Size.normal(text).ok().and_then(|normal| normal.parse::<u32>().ok());
    let bytes = bytes.filter(|bytes| (1..=MAX).contains(bytes)).ok_or_else(|| {
        Failure::invalid(format!("stripe_unit '{text}' is not a size between 1 and 64M"))
    })?;
    if !bytes.is_multiple_of(ALIGNMENT) {
        return Err(Failure::invalid(format!(
            "stripe_unit {bytes} does not match ec profile alignment. Would be padded to {}",
            bytes.next_multiple_of(ALIGNMENT)
        )));
    }
    Ok(bytes)
}

fn ls(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let map = cx.services.osd.map();
    let names = || map.erasure_code_profiles.keys();
    answer(
        args,
        || names().map(|n| Value::from(n.as_str())).collect(),
        || names().map(|n| format!("{n}\n")).collect(),
    )
}

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    let map = cx.services.osd.map();
    let profile = map
        .erasure_code_profiles
        .get(&name)
        .ok_or_else(|| Failure::not_found(format!("unknown erasure code profile '{name}'")))?;
    answer(args, || json!(profile), || profile.iter().map(|(k, v)| format!("{k}={v}\n")).collect())
}

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    let pair = |word: &str| {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        (key.to_owned(), value.to_owned())
    };
    let new = Profile::parse(args.list("profile").iter().map(|word| pair(word)).collect())?;
    new.check_placement()?;
    let reply = Reply::status(new.warning().unwrap_or_default());
    if let Ok(old) = Profile::named(cx.services, &name) {
        if old.pairs == new.pairs {
            return Ok(reply);
        }
        if !args.flag("force") {
            let [old, new] = [&old, &new].map(|profile| {
                maps::text::joined(
                    profile.pairs.iter().map(|(key, value)| format!("{key}={value}")),
                )
            });
            return Err(Failure::new(
                errno::EPERM,
                format!(
                    "will not override erasure code profile {name} because the existing profile {{{old}}} is different from the proposed profile {{{new}}}"
                ),
            ));
        }
        // The profile would no longer describe its pools.
        if (old.code, old.stripe_unit) != (new.code, new.stripe_unit) {
            check_unused(cx.services, &name)?;
        }
    }
    cx.services.osd.edit().erasure_code_profiles.insert(name, new.pairs);
    Ok(reply)
}

fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    check_unused(cx.services, &name)?;
    if !cx.services.osd.view().erasure_code_profiles.contains_key(&name) {
        return Ok(Reply::status(format!("erasure-code-profile {name} does not exist")));
    }
    cx.services.osd.edit().erasure_code_profiles.remove(&name);
    Ok(Reply::default())
}

fn check_unused(s: &Services, profile: &str) -> Result<(), Failure> {
    let map = s.osd.view();
    let users =
        map.pools.iter().filter(|(_, p)| !p.is_replicated() && p.erasure_code_profile == profile);
    let names: Vec<&str> = users.filter_map(|(id, _)| map.pool_name(*id)).collect();
    if names.is_empty() {
        return Ok(());
    }
    let text =
        format!("{} pool(s) are using the erasure code profile '{profile}'", names.join(" "));
    Err(Failure::new(errno::EBUSY, text))
}

fn create_rule(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let name = args.need("name")?;
    let mut crush = cx.services.osd.crush_view().clone();
    if crush.rule_id(&name).is_some() {
        return Ok(Reply::status(format!("rule {name} already exists")));
    }
    let profile = Profile::named(cx.services, &profile_name(args, "profile"))?;
    let id = profile.add_rule(&mut crush, &name)?;
    replace(cx, crush)?;
    Ok(Reply::status(format!("created rule {name} at {id}")))
}

fn profile_name(args: &Args, key: &str) -> String {
    args.text(key).filter(|name| !name.is_empty()).unwrap_or_else(|| DEFAULT_PROFILE.into())
}

/// The code and the placement of a pool that is about to be created.
pub struct Layout {
    profile_name: String,
    profile: Profile,
    pub rule: u8,
    /// The CRUSH map with that rule, which may be new.
    pub crush: CrushMap,
}

impl Layout {
    /// Reads the arguments of `osd pool create`. It changes nothing.
    pub fn new(s: &Services, pool: &str, args: &Args) -> Result<Self, Failure> {
        let profile_name = profile_name(args, "erasure_code_profile");
        let profile = Profile::named(s, &profile_name)?;
        let mut crush = s.osd.crush_view().clone();
        let given = args.text("rule").filter(|name| !name.is_empty());
        let implied = if profile_name == DEFAULT_PROFILE { DEFAULT_RULE } else { pool };
        let existing = crush.rule_id(given.as_deref().unwrap_or(implied));
        let rule = match (existing.and_then(|id| u8::try_from(id).ok()), given) {
            (Some(id), _) => id,
            (None, None) => profile.add_rule(&mut crush, implied)?,
            (None, Some(name)) => {
                return Err(Failure::not_found(format!("specified rule {name} doesn't exist")));
            }
        };
        Ok(Self { profile_name, profile, rule, crush })
    }

    /// k + m.
    pub fn size(&self) -> u64 {
        self.profile.code.chunk_count() as u64
    }

    pub fn apply_to(&self, pool: &mut PgPool) {
        let code = self.profile.code;
        pool.make_erasure_coded(code.data_count() as u8, code.parity_count() as u8);
        pool.put_data_first();
        pool.stripe_width = code.data_count() as u32 * self.profile.stripe_unit;
        pool.erasure_code_profile.clone_from(&self.profile_name);
    }

    /// A sentence for the operator if the rule cannot find an OSD for every position.
    pub fn warning(&self) -> Option<String> {
        let places = places(&self.crush, self.crush.rule(self.rule.into())?);
        let domains = places.values().filter(|place| place.weight > 0.0).map(|place| place.domain);
        let (found, needed) = (domains.collect::<BTreeSet<_>>().len() as u64, self.size());
        let rule = self.crush.rule_names.get(&self.rule.into())?;
        (found < needed).then(|| {
            format!(
                "warning: each PG needs {needed} failure domains and rule '{rule}' finds {found}, so PGs stay undersized or inactive: add more, or use a profile with another crush-failure-domain"
            )
        })
    }
}
