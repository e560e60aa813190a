//! Keeps an OSD from booting beside daemons whose release is too old.
//!
//! Monitors of this release refuse such daemons themselves, but earlier ones admit any newer OSD.
//! So until the map says that the upgrade is complete, the OSD asks which versions are running.

use maps::OsdMap;
use maps::upgrade::incompatible_daemon;
use std::time::Duration;
use types::Instant;

/// The command whose output [`Releases::on_versions`] takes.
pub const VERSIONS: &str = r#"{"prefix":"versions","format":"json"}"#;

const ASK_AGAIN: Duration = Duration::from_secs(5);

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Releases {
    #[default]
    Unknown,
    /// The session with the monitor repeats the command until it is answered.
    Asked,
    Refused {
        until: Instant,
    },
    Compatible,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Boot,
    /// Send [`VERSIONS`].
    Ask,
    Wait,
}

impl Releases {
    pub fn step(&mut self, now: Instant, map: &OsdMap) -> Step {
        match *self {
            _ if map.all_run_this_release() => Step::Boot,
            Self::Compatible => Step::Boot,
            Self::Asked => Step::Wait,
            Self::Refused { until } if now < until => Step::Wait,
            Self::Unknown | Self::Refused { .. } => {
                *self = Self::Asked;
                Step::Ask
            }
        }
    }

    /// Takes the output of [`VERSIONS`]. Returns why the OSD does not boot.
    pub fn on_versions(&mut self, now: Instant, map: &OsdMap, output: &[u8]) -> Option<String> {
        // A key that may not run the command gets no output, and its OSD boots unchecked.
        let versions = serde_json::from_slice(output).unwrap_or_default();
        let refusal = incompatible_daemon(&versions).or_else(|| old_peering(map));
        let until = now + ASK_AGAIN;
        *self = if refusal.is_some() { Self::Refused { until } } else { Self::Compatible };
        refusal
    }
}

/// OSDs of 0.6.0 peer by the rules of 0.1.0 while the map has an OSD of that release, even a
/// destroyed one. They would disagree with this one about the intervals in which a PG has served.
fn old_peering(map: &OsdMap) -> Option<String> {
    let osd = map.osds_of_first_release().next()?;
    Some(format!("osd.{osd} has last run Kermes 0.1: upgrade the monitors first, or purge it"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use maps::{map_flags, osd_state};
    use serde_json::json;
    use types::{Epoch, Fsid, UTime};

    const START: Instant = Instant::ZERO;

    fn versions(mon: &str, osd: &str) -> Vec<u8> {
        let text = |number| format!("ceph version 20.2.4 (kermes {number}) tentacle (stable)");
        json!({"mon": {text(mon): 1, "unknown": 1}, "osd": {text(osd): 3}}).to_string().into()
    }

    #[test]
    fn an_osd_waits_until_no_daemon_of_an_older_release_runs() {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        for (mon, osd, who) in [("0.5.0", "0.6.0", "a monitor"), ("0.6.0", "0.5.0", "an OSD")] {
            let mut releases = Releases::default();
            assert_eq!([0; 2].map(|_| releases.step(START, &map)), [Step::Ask, Step::Wait]);

            let why = releases.on_versions(START, &map, &versions(mon, osd)).unwrap();
            assert!(why.starts_with(&format!("{who} runs Kermes 0.5, which cannot")), "{why}");
            assert_eq!(releases.step(START, &map), Step::Wait);
            assert_eq!(releases.step(START + ASK_AGAIN, &map), Step::Ask);

            assert_eq!(releases.on_versions(START, &map, &versions("0.6.0", "0.6.1")), None);
            assert_eq!(releases.step(START, &map), Step::Boot);
        }

        map.flags |= map_flags::REQUIRE_0_7;
        assert_eq!(Releases::default().step(START, &map), Step::Boot);
    }

    #[test]
    fn an_osd_waits_while_others_peer_as_in_the_first_release() {
        let mut map = OsdMap::new(Fsid::default(), UTime::default());
        map.set_max_osd(2);
        map.state[1] = osd_state::EXISTS | osd_state::DESTROYED;
        map.info[1].up_from = Epoch(1);
        let refusal = |map: &OsdMap| {
            Releases::Asked.on_versions(START, map, &versions("0.6.0", "0.6.0")).unwrap_or_default()
        };
        assert!(refusal(&map).starts_with("osd.1 has last run Kermes 0.1"));

        map.xinfo[1].features = maps::upgrade::PEERING_FEATURES;
        assert_eq!(refusal(&map), "");
    }
}
