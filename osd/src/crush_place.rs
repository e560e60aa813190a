//! Where an OSD asks to be in the CRUSH map when it boots, as its options say: `crush_location`,
//! `osd_crush_update_on_start` and `osd_crush_initial_weight`, from ceph.conf or the central
//! configuration.

use types::options::Settings;

/// What the monitor is told.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Place {
    /// Types and names of buckets, `root=default host=a`; empty: where the machine's name says.
    pub location: String,
    /// It stays where it is, and nowhere if it is new.
    pub stays: bool,
    /// For an OSD that is new there, 1.0 = 1 TiB; negative: by its size.
    pub weight: f64,
}

impl Place {
    /// An error leaves the OSD where it is: a wrong place costs more than an old one.
    pub fn of(settings: &Settings) -> Result<Self, String> {
        let text = |name| settings.get(name).unwrap_or_default();
        let weight = text("osd_crush_initial_weight").parse().unwrap_or(-1.0);
        if text("osd_crush_update_on_start") == "false" {
            return Ok(Self { stays: true, weight, ..Self::default() });
        }
        let asked = text("crush_location");
        // One from ceph.conf has been run, and has given the location (`kermes osd`).
        if asked.is_empty() && !text("crush_location_hook").is_empty() {
            let why = "crush_location_hook is run where ceph.conf has it, not from the central configuration";
            return Err(why.into());
        }
        let mut location = Vec::new();
        for pair in asked.split([' ', ',', ';', '\t']).filter(|pair| !pair.is_empty()) {
            match pair.split_once('=') {
                Some((kind, name)) if !kind.is_empty() && !name.is_empty() => location.push(pair),
                _ => return Err(format!("crush_location = {asked}: {pair} is not TYPE=NAME")),
            }
        }
        Ok(Self { location: location.join(" "), stays: false, weight })
    }

    /// For an OSD that has taken its place already, or whose options cannot be followed.
    pub fn unchanged() -> Self {
        Self { stays: true, weight: -1.0, ..Self::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::options::By;

    fn place(pairs: &[(&str, &str)]) -> Result<Place, String> {
        let options = pairs.iter().map(|(k, v)| ((*k).into(), (*v).into())).collect();
        Place::of(&Settings::new(By::OSD, &options))
    }

    #[test]
    fn options_say_where_an_osd_belongs() {
        let at =
            |location: &str, stays, weight| Ok(Place { location: location.into(), stays, weight });
        assert_eq!(place(&[]), at("", false, -1.0));
        let both = [("crush_location", "root=fast, host=b"), ("osd_crush_initial_weight", "0.5")];
        assert_eq!(place(&both), at("root=fast host=b", false, 0.5));
        let stays = [("osd_crush_update_on_start", "No"), ("crush_location", "nonsense")];
        assert_eq!(place(&stays), at("", true, -1.0));
        assert!(place(&[("crush_location", "root=fast b")]).unwrap_err().contains("b is not"));
        assert!(place(&[("crush_location_hook", "/bin/where")]).is_err());
        let hook = [("crush_location_hook", "/bin/where"), ("crush_location", "host=c")];
        assert_eq!(place(&hook), at("host=c", false, -1.0));
    }
}
