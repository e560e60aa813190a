//! What each block image uses, for `ceph_rbd_*` and the web page. docs/monitoring.md#who-uses-what
//!
//! OSDs count the requests, and know an image only by its ID. A *survey* of a pool supplies all
//! names, and the sizes. A monitor does no client I/O, so its driver runs that as [`entity`]. The
//! [table](crate::image_table::table) joins both. All of it is the leader's soft state.

use crate::image_table::ImageUsage;
use crate::image_table::selection::Selection;
use crate::image_table::surveys::Survey;
use crate::image_table::table::Finding;
use crate::services::Services;
use messenger::auth::AuthName;
use messenger::auth::EntityAuth;
use messenger::messages::image_counts::{self, BatchId, ImageCounts, POOLS_OPTION};
use std::time::Duration;
use types::time::Now;
use types::{EntityKind, Instant, OsdId};

/// The entity that runs the surveys. It can only read, and is created when a pool is selected.
pub fn entity() -> AuthName {
    AuthName::new(EntityKind::Client, "rbd-usage")
}

/// Adds the counts of a core, unless that has been done.
pub fn on_counts(s: &mut Services, now: Instant, osd: OsdId, counts: ImageCounts) {
    let (selection, id) = (Selection::counted(s.osd.map(), &s.config), counts.id);
    let ImageUsage { table, surveys, added } = &mut s.image_usage;
    let is_repeated = |last: &BatchId| last.run == id.run && last.sequence >= id.sequence;
    if added.get(&(osd, id.core)).is_some_and(is_repeated) {
        return;
    }
    added.insert((osd, id.core), id);

    table.uncounted = table.uncounted.saturating_add(counts.uncounted);
    for (tenant, traffic) in &counts.images {
        let Some((pool, id)) = tenant.image() else { continue };
        if selection.has(pool, &tenant.namespace) {
            let image = ((pool, tenant.namespace.clone()), id.to_owned());
            if table.count(now, image, tenant.pool, traffic, &s.stats.images) {
                surveys.hurry(pool);
            }
        }
    }
}

/// The survey that the driver should run now.
pub fn due_survey(s: &mut Services, now: Now) -> Option<Survey> {
    // The key has to be committed.
    s.auth.get(&entity()).filter(|_| !s.auth.has_staged())?;
    let seconds = s.config.number("mgr/prometheus/rbd_stats_pools_refresh_interval");
    s.image_usage.surveys.begin(now, Duration::from_secs(seconds))
}

/// Whether the pool of a running survey is still selected.
pub fn is_wanted(s: &Services, survey: Survey) -> bool {
    Selection::named(s.osd.map(), &s.config).has_pool(survey.pool)
}

/// Takes some of what a survey has found. The driver passes a bounded number in each turn.
pub fn on_findings(s: &mut Services, survey: Survey, findings: Vec<Finding>) {
    let selection = Selection::named(s.osd.map(), &s.config);
    for finding in findings {
        if selection.has(survey.pool, &finding.namespace) {
            s.image_usage.table.record(survey, finding, &s.stats.images);
        }
    }
}

/// At the leader, while the log is idle: follows the operator's selection of pools.
pub fn on_tick(now: Now, s: &mut Services) {
    let wanted = image_counts::pools_to_text(Selection::counted(s.osd.map(), &s.config).pools());
    if s.config.of_section("osd", POOLS_OPTION).unwrap_or_default() != wanted {
        let result = match wanted.is_empty() {
            true => s.config.remove("osd", POOLS_OPTION),
            false => s.config.set("osd", POOLS_OPTION, &wanted, false),
        };
        result.expect("the target and the option exist, and it takes any text");
    }

    let named = Selection::named(s.osd.map(), &s.config);
    if named.pools().next().is_some() && s.auth.get(&entity()).is_none() {
        let caps = [("mon", "profile rbd"), ("osd", "profile rbd-read-only")];
        let caps = caps.map(|(service, grant)| (service.to_owned(), grant.to_owned())).into();
        let key = s.auth.new_key(s.mon.view().auth().preferred, now.wall);
        s.auth.set(entity(), EntityAuth { key, caps });
    }
    let ImageUsage { table, surveys, .. } = &mut s.image_usage;
    surveys.follow(&named);
    table.sweep(now.mono, &named, surveys, &s.stats.images);
}
