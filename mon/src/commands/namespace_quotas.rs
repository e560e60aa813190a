//! `osd pool namespace`: the quotas of namespaces.

use super::elections::check_upgraded;
use super::pool::{edit_quota, find, quota_lines};
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, answer, errno};
use crate::namespace_quotas::{self, Status};
use crate::quota::Quota;
use crate::text::{self, Align, Table};
use maps::quotas::QUOTAS_MAX;
use serde_json::{Value, json};
use types::text::escape;

#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    cmd("osd pool namespace set-quota",
        "pool:Poolname namespace:String,max=256 field:Choices,strings=max_objects|max_bytes val:String", "osd", "rw",
        "set a namespace's quota; 0 removes it", set),
    cmd("osd pool namespace get-quota", "pool:Poolname namespace:String,max=256", "osd", "r",
        "quotas and usage of a namespace", get),
    cmd("osd pool namespace ls-quotas", "pool:Poolname,req=false", "osd", "r",
        "list the namespaces that have quotas, with their usage", list),
];

fn set(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, namespace) = (args.need("pool")?, args.need("namespace")?);
    let pool = find(cx, &name)?;
    let all = cx.services.namespace_quotas.view();
    let old = all.get(&(pool, namespace.clone())).copied();
    let mut quota = old.unwrap_or_default();
    let setting = edit_quota(args, &mut quota)?;

    if old.is_none() && quota != Quota::default() {
        check_upgraded(cx)?;
        if all.len() >= QUOTAS_MAX {
            let text = format!("{QUOTAS_MAX} namespaces have a quota already; remove one first");
            return Err(Failure::new(errno::ENOSPC, text));
        }
    }
    namespace_quotas::set(cx.services, pool, &namespace, quota);
    let namespace = escape(&namespace);
    Ok(Reply::status(format!("set-quota {setting} for namespace '{namespace}' of pool {name}")))
}

/// A namespace without a quota is not counted, so its usage is null.
fn to_json(status: &Status<'_>) -> Value {
    let used = (status.quota != Quota::default()).then_some(status.used);
    json!({
        "pool_name": status.pool_name, "pool_id": status.pool.0, "namespace": status.namespace,
        "quota_max_objects": status.quota.max_objects,
        "current_num_objects": used.map(|used| used.objects),
        "quota_max_bytes": status.quota.max_bytes, "current_num_bytes": used.map(|used| used.bytes),
        "counted": status.is_counted, "full": status.is_full,
    })
}

fn state(status: &Status<'_>) -> &'static str {
    match (status.is_full, status.is_counted) {
        (true, true) => "full",
        (true, false) => "full, counting",
        (false, true) => "ok",
        (false, false) => "counting",
    }
}

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (name, namespace) = (args.need("pool")?, args.need("namespace")?);
    let (pool, map) = (find(cx, &name)?, cx.services.osd.view());
    let subject = format!("namespace '{}' of pool '{name}'", escape(&namespace));
    if !cx.viewer.sees(map, pool, &namespace) {
        return Err(Failure::new(errno::EACCES, format!("this key may not read {subject}")));
    }

    let all = namespace_quotas::of_pool(cx.services, map, pool);
    let found = all.into_iter().find(|status| status.namespace == namespace);
    let status = found.unwrap_or(Status {
        pool,
        pool_name: &name,
        namespace: &namespace,
        quota: Quota::default(),
        used: Default::default(),
        is_counted: false,
        is_full: false,
    });
    let plain = || {
        let state = found.map(|status| format!("\n  state      : {}", state(&status)));
        let lines = quota_lines(status.quota, status.used);
        format!("quotas for {subject}:\n{lines}{}", state.unwrap_or_default())
    };
    answer(args, || to_json(&status), plain)
}

fn list(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let pool = args.text("pool").map(|name| find(cx, &name)).transpose()?;
    let map = cx.services.osd.view();
    let is_shown = |status: &Status<'_>| {
        pool.is_none_or(|pool| pool == status.pool)
            && cx.viewer.sees(map, status.pool, status.namespace)
    };
    let all = Vec::from_iter(namespace_quotas::all(cx.services, map).filter(is_shown));
    answer(args, || all.iter().map(to_json).collect(), || table(&all))
}

fn table(all: &[Status<'_>]) -> String {
    let names = ["POOL", "NAMESPACE", "STATE"].map(|heading| (heading, Align::Left));
    let figures = ["STORED", "MAX BYTES", "OBJECTS", "MAX OBJECTS"].map(|it| (it, Align::Right));
    let add = |table: Table, (heading, align)| table.column(heading, align, align);
    let mut table = names.into_iter().chain(figures).fold(Table::default(), add);

    let limit = |max, show: fn(u64) -> String| if max == 0 { "-".to_owned() } else { show(max) };
    for status @ Status { quota, used, .. } in all {
        let names = [status.pool_name, status.namespace, state(status)].map(str::to_owned);
        let bytes = [text::bytes(used.bytes), limit(quota.max_bytes, text::bytes)];
        let objects = [text::count(used.objects), limit(quota.max_objects, text::count)];
        table.row(names.into_iter().chain(bytes).chain(objects));
    }
    table.render()
}
