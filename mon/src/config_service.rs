//! Central configuration: options by target (`global`, `osd`, `osd.1`, `client.admin`), sent to
//! whom they concern, and the few that the monitor itself obeys.

mod migrate;
mod rules;
mod target;
mod tenant_keys;

pub use target::{KINDS, Placement, Target};
pub use tenant_keys::TENANT_BYTES_MAX;

use crate::config_log::{Change, ConfigLog, Edit};
use crate::kv::{self, KvMap};
use crate::osd_service::liveness::LivenessConfig;
use crush::CrushMap;
use messenger::auth::AuthName;
use messenger::messages::config_changes::ConfigChanges;
use messenger::messages::qos::RULE_PREFIX;
use std::collections::BTreeMap;
use std::time::Duration;
use types::node::KvChange;
use types::options::{self, BadValue, By, Settings, When, normal_name};
use types::{EntityKind, UTime};

/// How the names of options begin that Ceph's managers follow, and here the monitor.
const MANAGERS: [&str; 10] = [
    "mgr/",
    "mon_pg_stuck_threshold",
    "mon_pg_warn_",
    "mon_reweight_",
    "mon_target_pg_per_osd",
    "mon_warn_on_misplaced",
    "mon_warn_on_pool_no_app",
    "mon_warn_pg_not_deep_scrubbed_ratio",
    "mon_warn_pg_not_scrubbed_ratio",
    "target_max_misplaced_ratio",
];

/// The options that Ceph's OSDs obey, and here the monitor. It also takes them from the section `osd`.
pub const OF_OSDS: [&str; 4] = [
    "osd_deep_scrub_interval",
    "osd_max_markdown_count",
    "osd_max_markdown_period",
    "osd_scrub_max_interval",
];

/// Why a setting is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigError {
    UnknownOption,
    UnknownTarget,
    Value(BadValue),
    /// Daemons need the option before they have a monitor to ask.
    OnlyInFiles,
}

/// Option -> the target from which its value comes, and the value.
pub type Resolved<'a> = BTreeMap<&'a str, (&'a Target, &'a str)>;

#[derive(Debug, Clone)]
pub struct ConfigService {
    /// This monitor.
    name: AuthName,
    placement: Placement,
    /// What it obeys.
    settings: Settings,
    /// Target -> option -> value.
    options: BTreeMap<Target, BTreeMap<String, String>>,
    /// The rules of `osd qos` among them.
    pub rules: rules::Rules,
    pub tenant_keys: tenant_keys::TenantKeys,
    keys: BTreeMap<String, Vec<u8>>,
    staged: Vec<KvChange>,
    pub log: ConfigLog,
    /// Grows when an option changes.
    pub version: u64,
}

/// Intervals of scrubs, seconds, and how much longer than that is still in time, as a part of them. A ratio of 0
/// warns of nothing, and neither does an interval of 0, with which no scrub begins by itself.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Patience {
    pub light: (f64, f64),
    pub deep: (f64, f64),
}

impl ConfigService {
    /// `file`: what ceph.conf says to the monitor `name`, which wins over the central configuration.
    pub fn load(store: &KvMap, name: &str, file: &BTreeMap<String, String>) -> Self {
        let mut service = Self {
            name: AuthName::new(EntityKind::Mon, name),
            placement: Placement::default(),
            settings: Settings::new(By::MON, file),
            options: BTreeMap::new(),
            rules: Default::default(),
            tenant_keys: Default::default(),
            keys: BTreeMap::new(),
            staged: Vec::new(),
            log: ConfigLog::default(),
            version: 0,
        };
        for (key, value) in store {
            service.apply(key, Some(value));
        }
        service
    }

    /// What [`ConfigService::load`] would return, without decoding the store again.
    pub fn committed(&self) -> Self {
        Self { staged: Vec::new(), version: 0, ..self.clone() }
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some((who, name)) = kv::name_in(key, "config").and_then(Target::split_key) {
            self.version += 1;
            let of_target = self.options.entry(who).or_default();
            match value {
                Some(value) => {
                    let text = String::from_utf8_lossy(value).into_owned();
                    of_target.insert(name.to_owned(), migrate::value(name, text));
                }
                None => {
                    of_target.remove(name);
                }
            }
            self.options.retain(|_, of_target| !of_target.is_empty());
            self.rules.apply(key, value);
            if !name.starts_with(RULE_PREFIX) {
                self.settings.follow(&self.own());
            }
        } else if let Some(name) = kv::name_in(key, "config-key") {
            self.tenant_keys.on_change(name, self.keys.get(name).map(Vec::as_slice), value);
            match value {
                Some(value) => drop(self.keys.insert(name.to_owned(), value.to_vec())),
                None => drop(self.keys.remove(name)),
            }
        } else {
            self.log.apply(key, value);
        }
    }

    /// What is set for this monitor, and for managers, whose work it does.
    fn own(&self) -> BTreeMap<String, String> {
        let of_managers = self.options.get(&Target::section("mgr")).into_iter().flatten();
        let of_managers =
            of_managers.filter(|(name, _)| MANAGERS.iter().any(|n| name.starts_with(n)));
        let own = self.for_placed(&self.name, &self.placement);
        let own = own.iter().map(|(name, (_, text))| ((*name).to_owned(), (*text).to_owned()));
        own.chain(of_managers.map(|(name, text)| (name.clone(), text.clone()))).collect()
    }

    pub fn stage(&mut self, now: UTime, out: &mut Vec<KvChange>) {
        let edits: Vec<Edit> = self.staged.iter().filter_map(|change| self.edit(change)).collect();
        if !edits.is_empty() {
            self.log.stage(&Change { at: now, edits }, out);
        }
        out.append(&mut self.staged);
    }

    /// What a change does to an option, if it does anything.
    fn edit(&self, change: &KvChange) -> Option<Edit> {
        let (key, after) = match change {
            KvChange::Put { key, value } => {
                (key, Some(String::from_utf8_lossy(value).into_owned()))
            }
            KvChange::Delete { key } => (key, None),
        };
        let name = kv::name_in(key, "config")?;
        let (who, option) = Target::split_key(name)?;
        let before = self.options.get(&who).and_then(|of_target| of_target.get(option)).cloned();
        (before != after).then(|| Edit { name: name.to_owned(), before, after })
    }

    /// Goes back to what held after the change `number`.
    pub fn reset(&mut self, number: u64) {
        let back = self.log.since(number).into_iter().map(|(name, value)| match value {
            Some(value) => kv::put("config", name, value.as_bytes().to_vec()),
            None => kv::delete("config", name),
        });
        self.staged.extend(back);
    }
    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
    }

    /// Checks and stages a setting. `unknown`: options that neither Ceph nor Kermes has are taken too.
    pub fn set(
        &mut self,
        who: &str,
        name: &str,
        value: &str,
        unknown: bool,
    ) -> Result<(), ConfigError> {
        let name = normal_name(name);
        let who = Target::parse(who).ok_or(ConfigError::UnknownTarget)?;
        let value = match options::find(&name) {
            Some(option) if option.when == When::File => return Err(ConfigError::OnlyInFiles),
            Some(option) => option.normal(value).map_err(ConfigError::Value)?,
            None if unknown => value.to_owned(),
            None => return Err(ConfigError::UnknownOption),
        };
        self.staged.push(kv::put("config", &format!("{who}/{name}"), value.into_bytes()));
        Ok(())
    }

    pub fn remove(&mut self, who: &str, name: &str) -> Result<(), ConfigError> {
        let who = Target::parse(who).ok_or(ConfigError::UnknownTarget)?;
        self.staged.push(kv::delete("config", &format!("{who}/{}", normal_name(name))));
        Ok(())
    }

    /// The rules of `osd qos`, with the changes that wait for the log.
    pub fn latest_rules(&self) -> rules::Latest<'_> {
        self.rules.with(&self.staged)
    }

    pub fn set_key(&mut self, key: &str, value: Option<Vec<u8>>) {
        self.staged.push(match value {
            Some(value) => kv::put("config-key", key, value),
            None => kv::delete("config-key", key),
        });
    }
    pub fn key(&self, key: &str) -> Option<&[u8]> {
        self.keys.get(key).map(Vec::as_slice)
    }
    /// As [`ConfigService::key`], with the changes that wait for the log.
    pub fn latest_key(&self, name: &str) -> Option<&[u8]> {
        let wanted = kv::key("config-key", name);
        let staged = self.staged.iter().rev().find_map(|change| match change {
            KvChange::Put { key, value } if *key == wanted => Some(Some(value.as_slice())),
            KvChange::Delete { key } if *key == wanted => Some(None),
            _ => None,
        });
        staged.unwrap_or_else(|| self.key(name))
    }
    pub fn keys(&self) -> impl Iterator<Item = (&String, &Vec<u8>)> {
        self.keys.iter()
    }
    pub fn keys_with(&self, prefix: &str) -> impl Iterator<Item = (&String, &Vec<u8>)> {
        self.keys.range(prefix.to_owned()..).take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// All settings, general targets first: `(target, option, value)`.
    pub fn dump(&self) -> Vec<(&Target, &str, &str)> {
        let mut all: Vec<_> = self
            .options
            .iter()
            .flat_map(|(who, o)| o.iter().map(move |(n, v)| (who, n.as_str(), v.as_str())))
            .collect();
        all.sort_by_key(|(who, name, _)| (who.depth(), &who.section, *name));
        all
    }

    /// The committed value of an option in exactly this section.
    pub fn of_section(&self, section: &str, name: &str) -> Option<&str> {
        self.options.get(&Target::section(section))?.get(name).map(String::as_str)
    }

    /// Settings that hold for an entity whose place is unknown, with the target each comes from.
    pub fn for_entity(&self, name: &AuthName) -> Resolved<'_> {
        self.for_placed(name, &Placement::default())
    }

    /// Settings that hold for an entity on the host `hostname`, which may be empty.
    pub fn resolve(&self, crush: &CrushMap, name: &AuthName, hostname: &str) -> Resolved<'_> {
        self.for_placed(name, &self.placement_of(crush, name, hostname))
    }

    /// Whether the CRUSH map decides about any setting.
    pub fn has_masks(&self) -> bool {
        self.options.keys().any(Target::has_mask)
    }

    /// This runs for every session, so the CRUSH map is searched only if needed.
    pub fn placement_of(&self, crush: &CrushMap, name: &AuthName, hostname: &str) -> Placement {
        match self.has_masks() {
            true => Placement::of(crush, name, hostname),
            false => Placement::default(),
        }
    }

    fn for_placed(&self, name: &AuthName, placement: &Placement) -> Resolved<'_> {
        let mut out = BTreeMap::new();
        for (who, options) in self.targets_of(name, placement) {
            out.extend(options.iter().map(|(n, v)| (n.as_str(), (who, v.as_str()))));
        }
        out
    }

    /// The targets that apply to an entity, with their options. A later one wins.
    fn targets_of(
        &self,
        name: &AuthName,
        placement: &Placement,
    ) -> Vec<(&Target, &BTreeMap<String, String>)> {
        let mut all = Vec::new();
        for section in target::sections_of(name) {
            let targets = self.options.range(Target::section(&section)..);
            let mut matching: Vec<_> = targets
                .take_while(|(who, _)| who.section == section)
                .filter_map(|(who, options)| Some((who.precision(placement)?, who, options)))
                .collect();
            matching.sort_by_key(|(precision, ..)| *precision);
            all.extend(matching.into_iter().map(|(_, who, options)| (who, options)));
        }
        all
    }

    /// What has changed for an entity since the change `number`, if the log reaches back to that.
    pub fn changes_for(
        &self,
        name: &AuthName,
        placement: &Placement,
        number: u64,
    ) -> Option<ConfigChanges> {
        let edited = self.log.reaches(number).then(|| self.log.since(number))?;
        let (targets, mut changes) = (self.targets_of(name, placement), ConfigChanges::default());
        for (who, option) in edited.into_keys().filter_map(Target::split_key) {
            if target::sections_of(name).contains(&who.section) {
                match targets.iter().rev().find_map(|(_, options)| options.get(option)) {
                    Some(value) => drop(changes.set.insert(option.to_owned(), value.clone())),
                    None => changes.removed.push(option.to_owned()),
                }
            }
        }
        Some(changes)
    }

    /// Applies masks to this monitor itself, which runs on `hostname`.
    pub fn locate_self(&mut self, crush: &CrushMap, hostname: &str) {
        let placement = self.placement_of(crush, &self.name, hostname);
        if placement != self.placement {
            self.placement = placement;
            self.settings.follow(&self.own());
        }
    }

    /// Changes what `config set` and `injectargs` have set on this monitor alone.
    pub fn overrides(&mut self) -> &mut Settings {
        self.version += 1;
        &mut self.settings
    }

    /// Keeps the overrides of the service that this one replaces in the same process.
    pub fn keep_overrides(&mut self, previous: &Self) {
        self.settings = previous.settings.clone();
        self.version += previous.version + 1;
        self.settings.follow(&self.own());
    }

    /// What this monitor obeys.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }
    pub fn value(&self, name: &str) -> &str {
        self.settings.get(name).unwrap_or_default()
    }
    pub fn number(&self, name: &str) -> u64 {
        self.settings.number(name)
    }
    pub fn flag(&self, name: &str) -> bool {
        self.settings.flag(name)
    }

    /// Validity of AUTH tickets, and of the tickets of the other services.
    pub fn ticket_validity(&self) -> (Duration, Duration) {
        let seconds = |name| Duration::from_secs(self.number(name).max(1));
        (seconds("auth_mon_ticket_ttl"), seconds("auth_service_ticket_ttl"))
    }

    /// The value of one of [`OF_OSDS`]. As in an OSD, ceph.conf wins over the central configuration.
    fn of_osds<T: std::str::FromStr + Default>(&self, name: &str) -> T {
        debug_assert!(OF_OSDS.contains(&name));
        let is_local = self.settings.given(name).any(|(source, _)| source != "mon");
        let section = self.options.get(&Target::section("osd")).filter(|_| !is_local);
        let central = section.and_then(|section| section.get(name)?.parse().ok());
        central.unwrap_or_else(|| self.value(name).parse().unwrap_or_default())
    }

    /// How long a PG may go without a scrub.
    pub fn scrub_patience(&self) -> Patience {
        let ratio = |name| self.value(name).parse().unwrap_or_default();
        Patience {
            light: (
                self.of_osds("osd_scrub_max_interval"),
                ratio("mon_warn_pg_not_scrubbed_ratio"),
            ),
            deep: (
                self.of_osds("osd_deep_scrub_interval"),
                ratio("mon_warn_pg_not_deep_scrubbed_ratio"),
            ),
        }
    }

    pub fn liveness(&self) -> LivenessConfig {
        LivenessConfig {
            grace: Duration::from_secs(self.number("osd_heartbeat_grace").max(1)),
            out_after: Duration::from_secs(self.number("mon_osd_down_out_interval")),
            reporters_min: self.number("mon_osd_min_down_reporters").max(1) as usize,
            reporters_level: self.value("mon_osd_reporter_subtree_level").to_owned(),
            in_ratio_min: self.value("mon_osd_min_in_ratio").parse().unwrap_or_default(),
            out_level: self.value("mon_osd_down_out_subtree_limit").to_owned(),
            markdowns_max: self.of_osds("osd_max_markdown_count"),
            markdowns_within: Duration::from_secs(self.of_osds("osd_max_markdown_period")),
        }
    }
}

/// Applies a change of the store to the rules, if it is that of a rule.
#[cfg(test)]
mod tests {
    use super::*;

    fn commit(config: &mut ConfigService) {
        let mut changes = Vec::new();
        config.stage(UTime { sec: 7, nsec: 0 }, &mut changes);
        for change in changes {
            match change {
                KvChange::Put { key, value } => config.apply(&key, Some(&value)),
                KvChange::Delete { key } => config.apply(&key, None),
            }
        }
    }

    fn service(file: &[(&str, &str)]) -> ConfigService {
        let file = file.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
        ConfigService::load(&KvMap::new(), "a", &file.collect())
    }

    #[test]
    fn the_closest_target_wins() {
        let mut config = service(&[]);
        config.set("global", "osd max backfills", "1", false).unwrap();
        config.set("osd", "osd_max_backfills", "2", false).unwrap();
        config.set("osd.1", "osd-max-backfills", "3", false).unwrap();
        commit(&mut config);
        let value = |who| config.for_entity(&AuthName::parse(who).unwrap())["osd_max_backfills"].1;
        assert_eq!((value("osd.1"), value("osd.2"), value("client.x")), ("3", "2", "1"));
        let order: Vec<_> = config.dump().iter().map(|(who, ..)| who.to_string()).collect();
        assert_eq!(order, ["global", "osd", "osd.1"]);
        config.remove("osd.1", "osd_max_backfills").unwrap();
        commit(&mut config);
        assert_eq!(config.dump().len(), 2);
    }

    #[test]
    fn changes_are_kept_and_taken_back() {
        let mut config = service(&[]);
        let log = |config: &ConfigService| {
            let edit = |edit: &Edit| {
                let text = |value: &Option<String>| value.clone().unwrap_or("-".into());
                format!("{} {} {}", edit.name, text(&edit.before), text(&edit.after))
            };
            let last = config.log.changes().next().map(|(_, change)| change);
            last.unwrap().edits.iter().map(edit).collect::<Vec<_>>().join(", ")
        };
        for value in ["1", "2", "2"] {
            config.set("osd", "osd_max_backfills", value, false).unwrap();
            commit(&mut config);
        }
        assert_eq!((config.log.last(), &*log(&config)), (2, "osd/osd_max_backfills 1 2"));
        config.remove("osd", "osd_max_backfills").unwrap();
        config.set("osd.1", "osd_max_backfills", "3", false).unwrap();
        commit(&mut config);
        config.reset(1);
        commit(&mut config);
        assert_eq!(config.dump(), [(&Target::section("osd"), "osd_max_backfills", "1")]);
        let back = "osd.1/osd_max_backfills 3 -, osd/osd_max_backfills - 1";
        assert_eq!((config.log.last(), &*log(&config)), (4, back));
    }

    #[test]
    fn wrong_settings_are_refused() {
        let mut config = service(&[]);
        let mut set = |who, name, value| config.set(who, name, value, false).unwrap_err();
        assert_eq!(set("osd", "nosuch_option", "2"), ConfigError::UnknownOption);
        assert_eq!(set("bogus!", "osd_max_backfills", "2"), ConfigError::UnknownTarget);
        assert!(matches!(set("osd", "osd_max_backfills", "abc"), ConfigError::Value(_)));
        assert_eq!(set("global", "mon_host", "10.0.0.1"), ConfigError::OnlyInFiles);
        for name in ["ms_crc_data", "ms_crc_header"] {
            assert!(matches!(set("global", name, "off"), ConfigError::Value(_)));
        }
        assert!(!config.has_staged());
        config.set("osd", "nosuch_option", "2", true).unwrap();
    }

    #[test]
    fn values_have_one_form_also_those_of_earlier_releases() {
        let mut config = service(&[]);
        config.set("mon", "osd_pool_default_flag_nodelete", "True", false).unwrap();
        commit(&mut config);
        let old = kv::put("config", "osd/osd_max_object_size", b"256M".to_vec());
        let KvChange::Put { key, value } = old else { unreachable!() };
        config.apply(&key, Some(&value));
        let expected = [
            (&Target::section("mon"), "osd_pool_default_flag_nodelete", "true"),
            (&Target::section("osd"), "osd_max_object_size", "268435456"),
        ];
        assert_eq!(config.dump(), expected);
        assert!(config.flag("osd_pool_default_flag_nodelete"));
    }

    #[test]
    fn what_is_set_for_osds_holds_where_the_monitor_decides_for_them() {
        let mut config = service(&[]);
        assert_eq!(config.liveness().markdowns_max, 5);
        config.set("mon", "osd_max_markdown_count", "4", false).unwrap();
        commit(&mut config);
        assert_eq!(config.liveness().markdowns_max, 4);
        config.set("osd", "osd_max_markdown_count", "2", false).unwrap();
        commit(&mut config);
        assert_eq!(config.liveness().markdowns_max, 2);
    }

    #[test]
    fn the_file_wins_over_central_settings_and_those_over_the_default() {
        let mut config = service(&[("osd_pool_default_size", "2")]);
        for name in ["osd_pool_default_size", "osd_pool_default_pg_num"] {
            config.set("global", name, "5", false).unwrap();
            config.set("mon.a", name, "6", false).unwrap();
        }
        commit(&mut config);
        assert_eq!(config.number("osd_pool_default_size"), 2);
        assert_eq!(config.number("osd_pool_default_pg_num"), 6);
        assert_eq!(config.number("mon_max_pg_per_osd"), 250);
    }
}
