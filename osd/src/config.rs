//! What an OSD makes of its options (`types::options`).

use crate::observe::Tracking;
use crate::ops::Limits;
use crate::pg::scrub_record::Policy;
use crate::scheduler::Profile;
use seastore::RewriteInPlace;
use std::time::Duration;
use types::options::Settings;

/// Operations that a dump of the slowest may hold, whatever is asked for.
const HISTORY_MAX: usize = 10_000;

pub fn limits(settings: &Settings) -> Limits {
    Limits {
        object_size_bytes_max: settings
            .number("osd_max_object_size")
            .min(seastore::OBJECT_SIZE_MAX),
        watch_timeout: Duration::from_secs(settings.number("osd_client_watch_timeout")),
        notify_timeout: Duration::from_secs(settings.number("osd_default_notify_timeout")),
        xattr_name_bytes_max: settings.number("osd_max_attr_name_len").min(256) as usize,
        write_bytes_max: settings.number("osd_max_write_size").saturating_mul(1 << 20),
        omap_entries_per_get_max: settings.number("osd_max_omap_entries_per_request").max(1),
        omap_bytes_per_get_max: settings.number("osd_max_omap_bytes_per_request").max(1),
        ..Limits::default()
    }
}

fn seconds(settings: &Settings, name: &str) -> Duration {
    let text = settings.get(name).unwrap_or_default();
    // This exceeds any difference of two time stamps, and can still be multiplied.
    let seconds = text.parse().map_or(0.0, |seconds: f64| seconds.min(1e10));
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

pub fn scrubs(settings: &Settings) -> Policy {
    let repairs = settings.flag("osd_scrub_auto_repair");
    let hour = |name| settings.number(name);
    Policy {
        light_every: seconds(settings, "osd_scrub_min_interval"),
        deep_every: seconds(settings, "osd_deep_scrub_interval"),
        hours: (hour("osd_scrub_begin_hour"), hour("osd_scrub_end_hour")),
        large_omap_keys: settings.number("osd_deep_scrub_large_omap_object_key_threshold"),
        errors_repaired: match repairs {
            true => settings.number("osd_scrub_auto_repair_num_errors"),
            false => 0,
        },
        ..Policy::default()
    }
}

pub fn scrub_slots(settings: &Settings) -> usize {
    settings.number("osd_max_scrubs").max(1) as usize
}

pub fn pace(settings: &Settings) -> Profile {
    Profile::named(settings.get("osd_mclock_profile").unwrap_or_default())
}

pub fn cache_bytes_max(settings: &Settings) -> usize {
    match settings.number("seastore_max_cache_size") {
        0 => usize::MAX,
        bytes => bytes as usize,
    }
}

pub fn rewrite_in_place(settings: &Settings) -> RewriteInPlace {
    match settings.get("seastore_rewrite_in_place") {
        Some("always") => RewriteInPlace::Always,
        Some("never") => RewriteInPlace::Never,
        _ => RewriteInPlace::Idle,
    }
}

pub fn tracking(settings: &Settings) -> Tracking {
    let size = |name| (settings.number(name) as usize).min(HISTORY_MAX);
    let seconds = |name| seconds(settings, name);
    Tracking {
        enabled: settings.flag("osd_enable_op_tracker"),
        complaint: seconds("osd_op_complaint_time"),
        history_size: size("osd_op_history_size"),
        history_duration: Duration::from_secs(settings.number("osd_op_history_duration")),
        slow_size: size("osd_op_history_slow_op_size"),
        slow_threshold: seconds("osd_op_history_slow_op_threshold"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scrub_interval_may_have_any_length() {
        for text in ["137438953472", "1.8e19", "inf"] {
            let file = [("osd_deep_scrub_interval".to_owned(), text.to_owned())].into();
            assert_eq!(scrubs(&Settings::new(By::OSD, &file)).deep_every.as_secs(), 10_000_000_000);
        }
    }

    use std::collections::BTreeMap;
    use types::options::By;

    fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect()
    }

    #[test]
    fn defaults_are_those_of_the_parts() {
        let settings = Settings::new(By::OSD, &BTreeMap::new());
        assert_eq!(tracking(&settings), Tracking::default());
        assert_eq!(scrubs(&settings), Policy::default());
        let (own, default) = (limits(&settings), Limits::default());
        assert_eq!(own.object_size_bytes_max, default.object_size_bytes_max);
        assert_eq!(own.write_bytes_max, default.write_bytes_max);
        assert_eq!(own.omap_entries_per_get_max, default.omap_entries_per_get_max);
        assert_eq!(own.omap_bytes_per_get_max, default.omap_bytes_per_get_max);
    }

    #[test]
    fn the_cache_has_no_cap_by_default() {
        let mut settings = Settings::new(By::OSD, &BTreeMap::new());
        assert_eq!(cache_bytes_max(&settings), usize::MAX);
        settings.follow(&options(&[("seastore_max_cache_size", "4M")]));
        assert_eq!(cache_bytes_max(&settings), 4 << 20);
    }

    #[test]
    fn options_change_limits_and_nonsense_does_not() {
        let mut settings = Settings::new(By::OSD, &BTreeMap::new());
        for (text, bytes) in [("1073741824", 1 << 30), ("many", 128 << 20), ("256M", 256 << 20)] {
            settings.follow(&options(&[("osd_max_object_size", text)]));
            assert_eq!(limits(&settings).object_size_bytes_max, bytes, "{text}");
        }
        settings.follow(&options(&[("osd_max_write_size", "4")]));
        assert_eq!(limits(&settings).write_bytes_max, 4 << 20);
    }
}
