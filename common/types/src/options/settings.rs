//! Values of options for one daemon, by where they come from. The later wins: default, central
//! configuration, ceph.conf, and what was set while the daemon runs.

use super::{BadValue, By, FOLLOWED, OptionInfo, When, find, normal_name};
use crate::errno;
use std::collections::BTreeMap;
use std::fmt;

type Values = BTreeMap<String, String>;

/// Why a setting is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refused {
    Unknown,
    Value(BadValue),
    /// It is read when the daemon starts.
    NeedsRestart,
}

/// A checked value that `config set` or `injectargs` gives to a running daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Override {
    pub name: String,
    pub value: String,
    /// False for an option of Ceph that this daemon stores and never reads.
    pub has_effect: bool,
}

impl Override {
    /// Checks `name` and `value`, as an operator wrote them, for a daemon that is one of `who`.
    pub fn check(who: By, name: &str, value: &str) -> Result<Self, OverrideError> {
        let name = normal_name(name);
        let has_effect = find(&name).is_some_and(|option| option.by.meets(who));
        match Settings::check(who, &name, value) {
            Ok(value) => Ok(Self { name, value, has_effect }),
            Err(why) => Err(OverrideError { name, value: value.to_owned(), why }),
        }
    }
}

impl fmt::Display for Override {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remark = if self.has_effect { "" } else { "(not used by this daemon of Kermes) " };
        write!(f, "{} = '{}' {remark}", self.name, self.value)
    }
}

/// An override that a running daemon refuses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverrideError {
    name: String,
    value: String,
    why: Refused,
}

impl OverrideError {
    /// The command's result, a negative errno.
    pub fn code(&self) -> i32 {
        match self.why {
            Refused::Unknown => errno::ENOENT,
            Refused::Value(_) => errno::EINVAL,
            Refused::NeedsRestart => errno::ENOSYS,
        }
    }
}

impl fmt::Display for OverrideError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error setting '{}' to '{}': ", self.name, self.value)?;
        match &self.why {
            Refused::Unknown => write!(f, "(2) No such file or directory"),
            Refused::Value(why) => write!(f, "(22) Invalid argument: {why}"),
            Refused::NeedsRestart => {
                write!(f, "it is read when the daemon starts; change it in ceph.conf and restart")
            }
        }
    }
}
impl std::error::Error for OverrideError {}

/// Names are in the form `osd_max_write_size`, values in that of [`OptionInfo::normal`]. A value that
/// cannot be read counts as not given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    who: By,
    /// The defaults that depend on this daemon's hardware.
    defaults: Values,
    central: Values,
    file: Values,
    set: Values,
}

/// What can be read of `options`.
fn readable(options: &Values) -> Values {
    let normal = |(name, text): (&String, &String)| {
        let value = find(name).map_or(Ok(text.clone()), |option| option.normal(text));
        value.ok().map(|value| (name.clone(), value))
    };
    options.iter().filter_map(normal).collect()
}

impl Settings {
    /// Of a daemon that is one of `who`. `file`: what ceph.conf, the environment and the command line say.
    pub fn new(who: By, file: &Values) -> Self {
        let (defaults, central, set) = Default::default();
        Self { who, defaults, central, file: readable(file), set }
    }

    /// Replaces the defaults of some options with those that suit this daemon's hardware.
    pub fn use_defaults(&mut self, defaults: &Values) {
        self.defaults = readable(defaults);
    }

    /// What the central configuration says from now on.
    pub fn follow(&mut self, central: &Values) {
        self.central = readable(central);
    }

    fn followed(&self, name: &str) -> Option<OptionInfo> {
        find(name).filter(|option| option.by.meets(self.who))
    }

    /// Whether [`Settings::set`] would take it, and the value as it is then shown. Every option of
    /// Ceph is accepted, because run books set unused options together with others.
    fn check(who: By, name: &str, text: &str) -> Result<String, Refused> {
        let option = find(name).ok_or(Refused::Unknown)?;
        let normal = option.normal(text).map_err(Refused::Value)?;
        let needs_restart = option.by.meets(who) && option.when != When::AnyTime;
        if needs_restart { Err(Refused::NeedsRestart) } else { Ok(normal) }
    }
    /// Until the process ends.
    pub fn set(&mut self, name: &str, text: &str) -> Result<(), Refused> {
        let normal = Self::check(self.who, name, text)?;
        self.set.insert(name.to_owned(), normal);
        Ok(())
    }
    /// Takes back what was set; false if nothing was.
    pub fn unset(&mut self, name: &str) -> bool {
        self.set.remove(name).is_some()
    }

    /// Values that were given, the strongest first, each with its source as Ceph names it.
    pub fn given(&self, name: &str) -> impl Iterator<Item = (&'static str, &str)> {
        [("override", &self.set), ("file", &self.file), ("mon", &self.central)]
            .into_iter()
            .filter_map(move |(source, values)| Some((source, values.get(name)?.as_str())))
    }

    /// The value that counts. `None` if this daemon neither follows the option nor was given it.
    pub fn get(&self, name: &str) -> Option<&str> {
        let given = self.given(name).next().map(|(_, text)| text);
        let given = given.or_else(|| self.defaults.get(name).map(String::as_str));
        given.or_else(|| Some(self.followed(name)?.default))
    }

    /// Options that this daemon follows or was given, sorted.
    pub fn names(&self) -> Vec<&str> {
        let followed = FOLLOWED.iter().filter(|option| option.by.meets(self.who));
        let given = [&self.central, &self.file, &self.set].into_iter().flat_map(Values::keys);
        let mut names: Vec<&str> = followed.map(|option| option.name).collect();
        names.extend(given.map(String::as_str));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// 0 for what is less, or no number.
    pub fn number(&self, name: &str) -> u64 {
        let text = self.get(name).unwrap_or_default();
        text.parse().unwrap_or_else(|_| text.parse::<f64>().map_or(0, |n| n as u64))
    }
    pub fn flag(&self, name: &str) -> bool {
        self.get(name) == Some("true")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(pairs: &[(&str, &str)]) -> Values {
        pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    #[test]
    fn the_later_source_wins() {
        let name = "osd_op_history_size";
        let mut settings = Settings::new(By::OSD, &options(&[(name, "5"), ("other", "x")]));
        assert_eq!(settings.number("osd_max_object_size"), 128 << 20);
        settings.follow(&options(&[(name, "4"), ("osd_max_object_size", "1M")]));
        assert_eq!((settings.number(name), settings.number("osd_max_object_size")), (5, 1 << 20));
        settings.set(name, "6").unwrap();
        let given: Vec<_> = settings.given(name).collect();
        assert_eq!(given, [("override", "6"), ("file", "5"), ("mon", "4")]);
        assert!(settings.unset(name) && !settings.unset(name));
        assert_eq!((settings.get(name), settings.get("other")), (Some("5"), Some("x")));
        assert_eq!((settings.get("nowhere"), settings.get("osd_pool_default_size")), (None, None));
        assert!(settings.names().is_sorted() && settings.names().contains(&"other"));
    }

    #[test]
    fn a_default_of_the_hardware_yields_to_the_central_configuration() {
        let (name, mut settings) = ("osd_memory_target", Settings::new(By::OSD, &Values::new()));
        settings.use_defaults(&options(&[(name, "16G")]));
        assert_eq!((settings.number(name), settings.given(name).count()), (16 << 30, 0));
        settings.follow(&options(&[(name, "2G")]));
        assert_eq!(settings.number(name), 2 << 30);
    }

    #[test]
    fn what_cannot_be_read_is_as_if_not_given() {
        let file = options(&[("osd_max_object_size", "many"), ("osd_enable_op_tracker", "False")]);
        let mut settings = Settings::new(By::OSD, &file);
        settings.follow(&options(&[("osd_max_object_size", "64K")]));
        assert_eq!(settings.number("osd_max_object_size"), 65536);
        assert!(!settings.flag("osd_enable_op_tracker"));
        assert_eq!(settings.number("osd_op_complaint_time"), 30);
    }

    #[test]
    fn what_cannot_be_set_says_why() {
        let mut settings = Settings::new(By::OSD, &Values::new());
        assert_eq!(settings.set("nowhere", "1"), Err(Refused::Unknown));
        let unused = Override::check(By::OSD, "mon-lease", "6").unwrap().to_string();
        assert_eq!(unused, "mon_lease = '6.000000' (not used by this daemon of Kermes) ");
        assert_eq!(
            settings.set("fsid", "6d2c5e9e-0001-4001-8001-000000000001"),
            Err(Refused::NeedsRestart)
        );
        for (name, value) in [
            ("osd_op_history_size", "-1"),
            ("osd_op_complaint_time", "inf"),
            ("osd_op_complaint_time", "-1"),
            ("osd_enable_op_tracker", "perhaps"),
        ] {
            assert!(matches!(settings.set(name, value), Err(Refused::Value(_))), "{name} {value}");
        }
    }
}
