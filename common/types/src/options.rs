//! Options of ceph.conf and of the central configuration: names, types, limits, defaults, and who
//! follows them. Start with [`find`]; [`OptionInfo::normal`] is the one reader of their values.

mod followed;
mod inject;
mod settings;
mod value;

pub use followed::FOLLOWED;
pub use inject::{BadInjection, injected};
pub use settings::{Override, OverrideError, Refused, Settings};
pub use value::{BadValue, Kind, boolean, size};

use std::fmt::Write;

/// All other options of Ceph 16.2.15, and those that 18.2.7 and 20.2.4 add, except for experimental stores. They are
/// sorted, one per line: name, type, marks (`c`: clients read it; `f`: from files only), limits, and the default. An
/// option of 16.2.15 is described as in that release. The source is `config help` on a daemon's admin socket.
const CEPH: &str = include_str!("options/ceph.txt");

/// Who follows an option.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct By(u8);
impl By {
    pub const NONE: Self = Self(0);
    pub const MON: Self = Self(1);
    pub const OSD: Self = Self(2);
    /// Programs with librados, which are told the central configuration too.
    pub const CLIENTS: Self = Self(4);
    pub const ALL: Self = Self(7);

    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
    /// Whether the two have a program in common.
    pub const fn meets(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

/// When an option is read, and from where.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// It can change while a daemon runs.
    AnyTime,
    /// When a daemon starts, before it has a monitor to ask: the central configuration comes too late.
    Early,
    /// The same, and monitors refuse to keep it.
    File,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OptionInfo {
    pub name: &'static str,
    pub kind: Kind,
    /// `4..`, `..10`, `0..10`, or `a|b|c`; empty: none.
    pub limits: &'static str,
    pub default: &'static str,
    pub by: By,
    pub when: When,
    /// One line for people; empty for what only others follow.
    pub help: &'static str,
}

impl OptionInfo {
    /// The value in the form in which it is kept, shown and told to clients: `268435456` for `256M`.
    pub fn normal(&self, text: &str) -> Result<String, BadValue> {
        let normal = self.kind.normal(text)?;
        value::check_limits(self.limits, &normal)?;
        Ok(normal)
    }
}

/// An option of Ceph or of Kermes.
pub fn find(name: &str) -> Option<OptionInfo> {
    let followed = FOLLOWED.binary_search_by_key(&name, |option| option.name);
    followed.map(|at| FOLLOWED[at]).ok().or_else(|| listed(name))
}

/// Every option, sorted by name.
pub fn all() -> Vec<OptionInfo> {
    let mut all: Vec<_> = CEPH.lines().map(read_line).chain(FOLLOWED.iter().copied()).collect();
    all.sort_unstable_by_key(|option| option.name);
    all
}

fn listed(name: &str) -> Option<OptionInfo> {
    let (mut low, mut high) = (0, CEPH.len());
    while low < high {
        let start = CEPH[..(low + high) / 2].rfind('\n').map_or(0, |at| at + 1);
        let line = CEPH[start..].lines().next()?;
        let found = line.split(' ').next()?;
        match name.cmp(found) {
            std::cmp::Ordering::Less => high = start,
            std::cmp::Ordering::Greater => low = start + line.len() + 1,
            std::cmp::Ordering::Equal => return Some(read_line(line)),
        }
    }
    None
}

fn read_line(line: &'static str) -> OptionInfo {
    let mut parts = line.splitn(5, ' ');
    let mut next = || parts.next().unwrap_or("");
    let (name, kind, marks, limits, default) = (next(), next(), next(), next(), next());
    OptionInfo {
        name,
        kind: Kind::of_name(kind),
        limits: if limits == "-" { "" } else { limits },
        default,
        by: if marks.contains('c') { By::CLIENTS } else { By::NONE },
        when: if marks.contains('f') { When::File } else { When::AnyTime },
        help: "",
    }
}

/// The form `mon_host` of a name as people write it: `mon host`, `mon-host`, `Mon_Host`.
pub fn normal_name(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    let is_gap = |c: char| c.is_whitespace() || matches!(c, '_' | '-' | '\u{feff}' | '\u{200b}');
    for word in name.split(is_gap).filter(|word| !word.is_empty()) {
        let gap = if out.is_empty() { "" } else { "_" };
        write!(out, "{gap}{}", word.to_lowercase()).expect("strings take everything");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_option_is_found_and_its_default_is_a_value() {
        let all = all();
        assert!(CEPH.is_ascii() && all.len() > 1800);
        assert!(FOLLOWED.is_sorted_by_key(|option| option.name));
        for pair in all.windows(2) {
            assert!(pair[0].name < pair[1].name, "{} twice", pair[0].name);
        }
        for option in all {
            assert_eq!(find(option.name), Some(option));
            assert_eq!(normal_name(option.name), option.name);
            if !option.default.is_empty() {
                assert_eq!(
                    option.normal(option.default).as_deref(),
                    Ok(option.default),
                    "{option:?}"
                );
            }
        }
        for missing in ["", "a", "zz", "osd", "osd_nosuch", "osd_max_object_size "] {
            assert_eq!(find(missing), None);
        }
    }

    #[test]
    fn no_option_takes_minutes_for_millions() {
        for option in all().iter().filter(|it| !matches!(it.kind, Kind::Text | Kind::Size)) {
            assert!(option.normal("30m").ok().is_none_or(|it| it == "1800"), "{option:?}");
        }
        for option in FOLLOWED.iter().filter(|it| it.help.ends_with("(seconds)")) {
            assert!(option.normal("30M").is_err(), "{option:?}");
        }
        assert!(find("osd_max_write_size").unwrap().normal("90M").is_err());
    }

    #[test]
    fn names_have_one_form() {
        for name in
            ["mon host", "mon_host", " mon-host ", "Mon\tHost", "MON__HOST", "mon\u{a0}host"]
        {
            assert_eq!(normal_name(name), "mon_host");
        }
    }
}
