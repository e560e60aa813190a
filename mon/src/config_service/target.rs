//! The `who` of the central configuration: a section, optionally narrowed by masks.
//!
//! A section is `global`, a kind of entity (`osd`), or a name (`osd.1`). A name also covers the
//! names below it: `client.rgw` covers `client.rgw.host1`. Masks select by device class or by one
//! bucket of the CRUSH location, as in `osd/rack:r1/class:ssd`.

use crush::CrushMap;
use messenger::auth::AuthName;
use std::fmt;
use types::EntityKind;

/// Kinds of entities that are sections by themselves.
pub const KINDS: [&str; 5] = ["mon", "osd", "mds", "mgr", "client"];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target {
    pub section: String,
    /// Type and name of a CRUSH bucket.
    pub location: Option<(String, String)>,
    pub class: Option<String>,
}

/// What masks are compared with.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// Types and names of the buckets above an entity, the nearest first.
    location: Vec<(String, String)>,
    class: Option<String>,
}

impl Placement {
    /// An OSD is where the CRUSH map has it. Any other entity, and an OSD that is not in the map
    /// yet, is on the host that it reported.
    pub fn of(crush: &CrushMap, name: &AuthName, hostname: &str) -> Self {
        let osd = name.id.parse::<i32>().ok().filter(|id| name.kind == EntityKind::Osd && *id >= 0);
        let class = osd.and_then(|osd| crush.device_class(osd)).map(str::to_owned);
        let mut location = osd.map(|osd| crush.full_location(osd)).unwrap_or_default();
        let host = hostname.split('.').next().unwrap_or_default();
        if location.is_empty() && !host.is_empty() {
            location.push(("host".into(), host.into()));
            location.extend(crush.item_id(host).into_iter().flat_map(|id| crush.full_location(id)));
        }
        Self { location, class }
    }
}

impl Target {
    /// The target without masks for `section`.
    pub fn section(section: &str) -> Self {
        Self { section: section.to_owned(), location: None, class: None }
    }

    /// Parses `who`. Masks without a section apply to `global`.
    pub fn parse(who: &str) -> Option<Self> {
        let is_name = |text: &str| {
            !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_".contains(c))
        };
        let (mut section, mut location, mut class) = (None, None, None);
        for part in who.split('/') {
            let is_repeated = match part.split_once(':') {
                None => section.replace(part).is_some(),
                Some((kind, name)) if !is_name(kind) || !is_name(name) => return None,
                Some(("class", name)) => class.replace(name.to_owned()).is_some(),
                Some((kind, name)) => location.replace((kind.into(), name.into())).is_some(),
            };
            if is_repeated {
                return None;
            }
        }
        let section = section.unwrap_or("global");
        let is_section = match section.split_once('.') {
            Some((kind, id)) => KINDS.contains(&kind) && is_name(id),
            None => section == "global" || KINDS.contains(&section),
        };
        is_section.then(|| Self { section: section.to_owned(), location, class })
    }

    /// Splits a stored key, `TARGET/OPTION`. Option names may contain `/` but never `:`.
    pub fn split_key(key: &str) -> Option<(Self, &str)> {
        let last_mask = key.rfind(':').unwrap_or(0);
        let end = last_mask + key[last_mask..].find('/')?;
        // `config set --force` can store a name with a colon.
        let whole = Self::parse(&key[..end]).map(|target| (target, &key[end + 1..]));
        whole.or_else(|| key.split_once('/').map(|(section, name)| (Self::section(section), name)))
    }

    /// `rack:r1/class:ssd`; empty without masks.
    pub fn mask(&self) -> String {
        let location = self.location.iter().map(|(kind, name)| format!("{kind}:{name}"));
        let class = self.class.iter().map(|class| format!("class:{class}"));
        location.chain(class).collect::<Vec<_>>().join("/")
    }

    pub fn has_mask(&self) -> bool {
        self.location.is_some() || self.class.is_some()
    }

    /// `None` if the masks exclude an entity. Otherwise the greater value wins within a section: a
    /// nearer bucket over a farther one, any bucket over a class, and a class over no mask.
    pub fn precision(&self, placement: &Placement) -> Option<(usize, bool)> {
        if self.class.is_some() && self.class != placement.class {
            return None;
        }
        let nearness = match &self.location {
            Some(bucket) => 1 + placement.location.iter().rev().position(|at| at == bucket)?,
            None => 0,
        };
        Some((nearness, self.class.is_some()))
    }

    /// 0 for `global`, 1 for a kind, 2 for a name.
    pub fn depth(&self) -> usize {
        usize::from(self.section != "global") + usize::from(self.section.contains('.'))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.has_mask() { "/" } else { "" };
        write!(f, "{}{separator}{}", self.section, self.mask())
    }
}

/// The sections that cover `name`, the most general first.
pub fn sections_of(name: &AuthName) -> Vec<String> {
    let full = name.to_string();
    let parents = full.match_indices('.').map(|(at, _)| &full[..at]);
    ["global"].into_iter().chain(parents).chain([full.as_str()]).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_have_one_form() {
        for (who, form) in [
            ("osd.1", "osd.1"),
            ("host:a", "global/host:a"),
            ("osd/class:ssd/rack:r1", "osd/rack:r1/class:ssd"),
        ] {
            let target = Target::parse(who).unwrap();
            assert_eq!(target.to_string(), form);
            let key = format!("{form}/mgr/balancer/active");
            assert_eq!(Target::split_key(&key), Some((target, "mgr/balancer/active")));
        }
        for who in ["", "disk", "osd.*", "osd/class", "osd/class:", "osd/mon", "osd/host:a/rack:b"]
        {
            assert_eq!(Target::parse(who), None, "{who}");
        }
    }
}
