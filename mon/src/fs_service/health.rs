//! Health checks of file systems: those that follow from the FSMap, and those that daemons report in beacons.

use super::{FsService, ranks};
use crate::health_check::{Check, Severity};
use maps::fs::{FsId, FsMap, MdsMap, Rank};
use maps::text::joined;

/// The code and the summary of each kind of problem that a daemon reports, from kind 1 on.
const REPORTED: [(&str, &str); 16] = [
    ("MDS_TRIM", "MDSs behind on trimming"),
    ("MDS_CLIENT_RECALL", "clients failing to respond to cache pressure"),
    ("MDS_CLIENT_LATE_RELEASE", "clients failing to respond to capability release"),
    ("MDS_CLIENT_RECALL_MANY", "MDSs have many clients failing to respond to cache pressure"),
    (
        "MDS_CLIENT_LATE_RELEASE_MANY",
        "MDSs have many clients failing to respond to capability release",
    ),
    ("MDS_CLIENT_OLDEST_TID", "clients failing to advance oldest client/flush tid"),
    ("MDS_CLIENT_OLDEST_TID_MANY", "MDSs have clients failing to advance oldest client/flush tid"),
    ("MDS_DAMAGE", "MDSs report damaged metadata"),
    ("MDS_READ_ONLY", "MDSs are read only"),
    ("MDS_SLOW_REQUEST", "MDSs report slow requests"),
    ("MDS_CACHE_OVERSIZED", "MDSs report oversized cache"),
    ("MDS_SLOW_METADATA_IO", "MDSs report slow metadata IOs"),
    ("MDS_CLIENTS_LAGGY", "client(s) laggy due to laggy OSDs"),
    ("MDS_CLIENTS_LAGGY_MANY", "MDSs have many clients that are laggy due to laggy OSDs"),
    ("MDS_CLIENTS_BROKEN_ROOTSQUASH", "MDS report clients with broken root_squash implementation"),
    ("MDS_ESTIMATED_REPLAY_TIME", "estimated journal replay time"),
];

/// The lines of one check, if it has any. Its summary is their number and `one` or `many`.
fn check(
    code: &'static str,
    severity: Severity,
    [one, many]: [&str; 2],
    detail: Vec<String>,
) -> Option<Check> {
    let count = detail.len() as u64;
    let summary = format!("{count} {}", if count == 1 { one } else { many });
    (count > 0).then_some(Check { code, severity, summary, count, detail })
}

pub fn checks(service: &FsService, out: &mut Vec<Check>) {
    let map = service.map();
    let lines = |line: &dyn Fn(FsId, &MdsMap) -> Option<String>| {
        map.file_systems.iter().filter_map(|(id, fs)| line(*id, fs)).collect::<Vec<_>>()
    };
    out.extend(check(
        "FS_DEGRADED",
        Severity::Warn,
        ["filesystem is degraded", "filesystems are degraded"],
        lines(&|_, fs| fs.is_degraded().then(|| format!("fs {} is degraded", fs.name))),
    ));
    out.extend(check(
        "FS_WITH_FAILED_MDS",
        Severity::Warn,
        ["filesystem has a failed mds daemon", "filesystems have a failed mds daemon"],
        lines(&|id, fs| without_replacement(map, id, fs)),
    ));
    out.extend(check(
        "MDS_ALL_DOWN",
        Severity::Err,
        ["filesystem is offline", "filesystems are offline"],
        lines(&|_, fs| offline(fs)),
    ));
    out.extend(check(
        "MDS_UP_LESS_THAN_MAX",
        Severity::Warn,
        [
            "filesystem is online with fewer MDS than max_mds",
            "filesystems are online with fewer MDS than max_mds",
        ],
        lines(&|_, fs| {
            let text = || {
                format!(
                    "fs {} has {} MDS online, but wants {}",
                    fs.name,
                    fs.holders().len(),
                    fs.max_mds
                )
            };
            ((fs.ranks.len() as i64) < fs.max_mds.into()).then(text)
        }),
    ));
    out.extend(standbys(map));
    reported(service, out);
}

/// `rank 0` or `ranks 0,1`.
fn rank_list(ranks: &[Rank]) -> String {
    format!("{} {}", if ranks.len() == 1 { "rank" } else { "ranks" }, joined(ranks))
}

fn without_replacement(map: &FsMap, id: FsId, fs: &MdsMap) -> Option<String> {
    let stuck =
        fs.failed.iter().copied().filter(|rank| ranks::replacement(map, id, *rank).is_none());
    let stuck: Vec<Rank> = stuck.collect();
    let text = || format!("fs {} has {} failed mds ({})", fs.name, stuck.len(), rank_list(&stuck));
    (!stuck.is_empty()).then(text)
}

/// A laggy daemon keeps its rank while there is no replacement, but it serves no client.
fn offline(fs: &MdsMap) -> Option<String> {
    if fs.max_mds == 0 || fs.holders().values().any(|holder| holder.laggy_since.is_none()) {
        return None;
    }
    let mut ranks: Vec<Rank> = fs.ranks.iter().copied().collect();
    if ranks.is_empty() {
        ranks.push(0);
    }
    Some(format!(
        "fs {} is offline because no MDS is active for it ({}).",
        fs.name,
        rank_list(&ranks)
    ))
}

fn standbys(map: &FsMap) -> Option<Check> {
    let have = map.standbys.len() as i64;
    let missing =
        |fs: &MdsMap| i64::from(fs.standby_count_wanted) - have - fs.followers().count() as i64;
    let missing = map.file_systems.values().map(missing).max().filter(|count| *count > 0)?;
    Some(Check {
        code: "MDS_INSUFFICIENT_STANDBY",
        severity: Severity::Warn,
        summary: "insufficient standby MDS daemons available".to_owned(),
        count: 1,
        detail: vec![format!("have {have}; want {missing} more")],
    })
}

/// What daemons report. Damaged ranks share their code with damage that a running daemon has found.
fn reported(service: &FsService, out: &mut Vec<Check>) {
    let file_systems = || service.map().file_systems.values();
    for (kind, (code, mut words)) in (1..).zip(REPORTED) {
        let (mut severity, mut detail) = (Severity::Warn, Vec::new());
        for daemon in file_systems().flat_map(|fs| fs.daemons.values()) {
            let items = service.heard.get(&daemon.gid).into_iter().flat_map(|heard| &heard.health);
            for item in items.filter(|item| item.kind == kind) {
                let mut line = format!("mds.{}(mds.{}): {}", daemon.name, daemon.rank, item.text);
                line.extend(item.details.iter().map(|(key, value)| format!(" {key}: {value}")));
                detail.push(line);
                severity =
                    severity.max(if item.severity == 0 { Severity::Err } else { Severity::Warn });
            }
        }
        for fs in file_systems().filter(|fs| code == "MDS_DAMAGE" && !fs.damaged.is_empty()) {
            detail.extend(
                fs.damaged.iter().map(|rank| format!("fs {} mds.{rank} is damaged", fs.name)),
            );
            (severity, words) = (Severity::Err, "mds daemon damaged");
        }
        out.extend(check(code, severity, [words; 2], detail));
    }
}
