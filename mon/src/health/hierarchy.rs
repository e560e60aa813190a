//! Health checks of the CRUSH hierarchy and of the flags and ratios in the OSDMap.

use super::{Check, PG_DETAIL_MAX, Severity, plural, push};
use crate::services::Services;
use crate::text::general;
use crush::{CrushMap, Tunables};
use maps::dump::state_names;
use maps::{OsdMap, Release, osd_state};
use types::{OsdId, PgId};

/// The check for each of Ceph's default bucket types.
const SUBTREE_CODES: [(&str, &str); 11] = [
    ("host", "OSD_HOST_DOWN"),
    ("chassis", "OSD_CHASSIS_DOWN"),
    ("rack", "OSD_RACK_DOWN"),
    ("row", "OSD_ROW_DOWN"),
    ("pdu", "OSD_PDU_DOWN"),
    ("pod", "OSD_POD_DOWN"),
    ("room", "OSD_ROOM_DOWN"),
    ("datacenter", "OSD_DATACENTER_DOWN"),
    ("zone", "OSD_ZONE_DOWN"),
    ("region", "OSD_REGION_DOWN"),
    ("root", "OSD_ROOT_DOWN"),
];

pub fn checks(s: &Services, out: &mut Vec<Check>) {
    let (map, crush) = (s.osd.map(), s.osd.crush());
    group_flags(map, crush, out);
    orphans(map, crush, out);
    broken_rules(s, out);
    ratio_order(map, out);
    tunables(s, &crush.tunables, out);
    if s.config.flag("mon_warn_on_osd_down_out_interval_zero")
        && s.config.number("mon_osd_down_out_interval") == 0
    {
        let (name, what) = (&s.mon.name, "has mon_osd_down_out_interval set to 0");
        let (summary, detail) = (format!("mon {name} {what}"), format!("mon.{name} {what}"));
        push(out, "OSD_NO_DOWN_OUT_INTERVAL", Severity::Warn, summary, vec![detail]);
    }
}

/// `root=default,host=a`: the buckets above an item, the root first.
pub fn location(crush: &CrushMap, item: i32) -> String {
    let above = crush.full_location(item).into_iter().rev();
    above.map(|(kind, name)| format!("{kind}={name}")).collect::<Vec<_>>().join(",")
}

/// Buckets in which every OSD that is in is among `down`, which is sorted.
pub fn subtrees_down(map: &OsdMap, crush: &CrushMap, down: &[OsdId], out: &mut Vec<Check>) {
    for (kind, code) in SUBTREE_CODES {
        let (mut detail, mut osds) = (Vec::new(), 0);
        for (name, mut members) in crate::placement::subtrees(crush, kind) {
            members.retain(|osd| map.is_in(*osd));
            if members.is_empty() || members.iter().any(|osd| down.binary_search(osd).is_err()) {
                continue;
            }
            let above = crush.item_id(&name).map(|id| location(crush, id)).unwrap_or_default();
            let above = if above.is_empty() { above } else { format!(" ({above})") };
            detail.push(format!("{kind} {name}{above} ({} osds) is down", members.len()));
            osds += members.len();
        }
        if !detail.is_empty() {
            let plural = if detail.len() == 1 { "" } else { "s" };
            let summary = format!("{} {kind}{plural} ({osds} osds) down", detail.len());
            push(out, code, Severity::Warn, summary, detail);
        }
    }
}

fn group_flags(map: &OsdMap, crush: &CrushMap, out: &mut Vec<Check>) {
    let mask = osd_state::NOUP | osd_state::NODOWN | osd_state::NOIN | osd_state::NOOUT;
    let osds = map.osds().map(|osd| (osd, map.state[osd.0 as usize] & mask));
    let osds =
        osds.filter(|(_, flags)| *flags != 0).map(|(osd, flags)| (format!("osd.{osd}"), flags));
    let buckets = map.crush_node_flags.iter().filter_map(|(id, flags)| {
        let (_, kind) = crate::placement::kind(crush, *id);
        Some((format!("{kind} {}", crush.item_name(*id)?), *flags))
    });
    let classes = map.device_class_flags.iter().filter_map(|(id, flags)| {
        Some((format!("device class '{}'", crush.class_names.get(id)?), *flags))
    });
    let line = |(who, flags): (String, u32)| {
        format!("{who} has flags {}", Vec::from_iter(state_names(flags)).join(","))
    };
    let detail: Vec<String> = osds.chain(buckets).chain(classes).map(line).collect();
    if !detail.is_empty() {
        let what = "OSDs or CRUSH {nodes, device-classes} have {NOUP,NODOWN,NOIN,NOOUT} flags set";
        push(out, "OSD_FLAGS", Severity::Warn, format!("{} {what}", detail.len()), detail);
    }
}

fn orphans(map: &OsdMap, crush: &CrushMap, out: &mut Vec<Check>) {
    let devices = crush.names.range(0..).map(|(id, _)| OsdId(*id as u32));
    let orphans = devices.filter(|osd| !map.exists(*osd) && crush.is_placed(osd.0 as i32));
    let detail: Vec<String> =
        orphans.map(|osd| format!("osd.{osd} exists in crush map but not in osdmap")).collect();
    if !detail.is_empty() {
        let summary = format!("{} osds exist in the crush map but not in the osdmap", detail.len());
        push(out, "OSD_ORPHAN", Severity::Warn, summary, detail);
    }
}

fn broken_rules(s: &Services, out: &mut Vec<Check>) {
    let pgs = s.osd.pgs_against_rule();
    if pgs.is_empty() {
        return;
    }
    let line = |(pg, osds): &(PgId, Vec<i32>)| {
        let pool = s.osd.map().pool_name(pg.pool).unwrap_or_default();
        let osds = maps::text::list(osds);
        format!("pg {pg} is on {osds}, which the CRUSH rule of pool '{pool}' does not allow")
    };
    let count = pgs.len() as u64;
    out.push(Check {
        code: "PG_RULE_VIOLATED",
        severity: Severity::Warn,
        summary: format!("{} placed against the CRUSH rule", plural(count, "pg", "pgs")),
        count,
        detail: pgs.iter().take(PG_DETAIL_MAX).map(line).collect(),
    });
}

fn ratio_order(map: &OsdMap, out: &mut Vec<Check>) {
    let ratios = [
        ("nearfull_ratio", map.nearfull_ratio),
        ("backfillfull_ratio", map.backfillfull_ratio),
        ("full_ratio", map.full_ratio),
    ];
    let shown = |(name, ratio): (&str, f32)| format!("{name} ({})", general(ratio.into()));
    let inverted = ratios.windows(2).filter(|pair| pair[1].1 < pair[0].1);
    let detail: Vec<String> =
        inverted.map(|pair| format!("{} < {}", shown(pair[1]), shown(pair[0]))).collect();
    if !detail.is_empty() {
        let summary = "full ratio(s) out of order".to_owned();
        push(out, "OSD_OUT_OF_ORDER_FULL", Severity::Err, summary, detail);
    }
}

fn tunables(s: &Services, tunables: &Tunables, out: &mut Vec<Check>) {
    let needed = crate::placement::minimum_required_version(s.osd.crush());
    let wanted = s.config.value("mon_crush_min_required_version");
    if s.config.flag("mon_warn_on_legacy_crush_tunables")
        && Release::from_name(needed) < Release::from_name(wanted)
    {
        let summary = format!("crush map has legacy tunables (require {needed}, min is {wanted})");
        push(out, "OLD_CRUSH_TUNABLES", Severity::Warn, summary, Vec::new());
    }
    if s.config.flag("mon_warn_on_crush_straw_calc_version_zero")
        && tunables.straw_calc_version == 0
    {
        let summary = "crush map has straw_calc_version=0".to_owned();
        push(out, "OLD_CRUSH_STRAW_CALC_VERSION", Severity::Warn, summary, Vec::new());
    }
}
