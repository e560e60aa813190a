//! The output of `kermes rbd du`.
//!
//! In JSON, `images` and `total_*` have what Ceph's `rbd du` shows, because programs read them.
//! All else is in `others`, and the fields `overall_*` add both up.

use super::super::{Opened, print};
use rbd::calls::snapshots::{Info, Kind};
use rbd::usage::State;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use types::SnapId;

const COLUMNS: [&str; 3] = ["NAME", ">PROVISIONED", ">USED"];

pub struct Report {
    /// The first is the one that was asked for.
    pub namespaces: Vec<String>,
    pub images: Vec<Measured>,
    pub gaps: Vec<Gap>,
}

pub struct Measured {
    pub image: Opened,
    pub is_in_trash: bool,
    pub states: Vec<State>,
}

/// Something that could not be counted.
pub struct Gap {
    /// `None` for the list of namespaces.
    pub namespace: Option<String>,
    pub error: anyhow::Error,
    /// Whether the command fails, because Ceph's would show this image.
    pub is_fatal: bool,
}

/// In bytes. Tenants choose the sizes of their images, so sums saturate.
#[derive(Clone, Copy, Default)]
struct Sum {
    provisioned: u64,
    used: u64,
}

impl Sum {
    fn plus(self, other: Self) -> Self {
        let provisioned = self.provisioned.saturating_add(other.provisioned);
        Self { provisioned, used: self.used.saturating_add(other.used) }
    }

    fn cells(self, name: String) -> Vec<String> {
        vec![name, print::size(self.provisioned), print::size(self.used)]
    }

    fn put(self, prefix: &str, value: &mut Value) {
        value[format!("{prefix}provisioned_size")] = self.provisioned.into();
        value[format!("{prefix}used_size")] = self.used.into();
    }
}

/// Rows as text and as JSON, and their sums.
#[derive(Default)]
struct Rows {
    cells: Vec<Vec<String>>,
    values: Vec<Value>,
    /// The number of states, of which several may be merged into one row.
    count: usize,
    sum: Sum,
}

pub fn path(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

impl Measured {
    fn snapshot(&self, state: &State) -> Option<&Info> {
        self.image.snapshot(state.at).map(|snapshot| &snapshot.info)
    }

    /// Snapshots have no size beside their image's, unless the last state is one.
    fn sum<'a>(&self, states: impl Iterator<Item = &'a State>) -> Sum {
        let ends_early = self.states.last().is_some_and(|last| last.at != SnapId::HEAD);
        let provisioned =
            |it: &State| if ends_early || it.at == SnapId::HEAD { it.size } else { 0 };
        let sums = states.map(|it| Sum { provisioned: provisioned(it), used: it.used });
        sums.fold(Sum::default(), Sum::plus)
    }

    /// The name in a table of everything.
    fn full_name(&self, snapshot: Option<&Info>) -> String {
        let mut name = path(&self.image.pool.namespace, &self.image.name);
        name.extend(snapshot.map(|it| format!("@{}", it.name)));
        let kind = snapshot.map(|it| &it.kind).filter(|kind| **kind != Kind::User);
        name.extend(kind.map(|kind| format!(" ({} snapshot)", kind.name())));
        name.extend(self.is_in_trash.then(|| format!(" (trash {})", self.image.id)));
        name
    }
}

impl Rows {
    /// Adds some states of an image. `is_other`: Ceph would not show them.
    fn add(&mut self, it: &Measured, states: &[&State], merges: bool, is_other: bool) {
        let sum = it.sum(states.iter().copied());
        (self.count, self.sum) = (self.count + states.len(), self.sum.plus(sum));
        let head = states.last().filter(|state| state.at == SnapId::HEAD);
        let rows = match head {
            Some(head) if merges => vec![State { used: sum.used, ..**head }],
            None if merges && !is_other => Vec::new(),
            _ => states.iter().map(|state| **state).collect(),
        };
        for state in rows {
            let mut name = it.image.name.clone();
            let mut value = json!({ "name": name, "id": it.image.id });
            let snapshot = it.snapshot(&state);
            if let Some(snapshot) = snapshot {
                name = format!("{name}@{}", snapshot.name);
                value["snapshot"] = json!(snapshot.name);
                value["snapshot_id"] = json!(state.at.0);
            }
            let sum = Sum { provisioned: state.size, used: state.used };
            sum.put("", &mut value);
            if is_other {
                name = it.full_name(snapshot);
                value["namespace"] = json!(it.image.pool.namespace);
                value["trash"] = json!(it.is_in_trash);
                if let Some(snapshot) = snapshot {
                    value["snapshot_kind"] = json!(snapshot.kind.name());
                }
            }
            self.values.push(value);
            self.cells.push(sum.cells(name));
        }
    }
}

impl Report {
    /// Whether Ceph would show this image.
    pub fn is_asked_for(&self, it: &Measured) -> bool {
        !it.is_in_trash && self.namespaces.first() == Some(&it.image.pool.namespace)
    }

    pub fn print(&self, is_json: bool, merges: bool, has_sums: bool) {
        let (mut own, mut others) = (Rows::default(), Rows::default());
        for it in &self.images {
            let is_own = |state: &&State| {
                self.is_asked_for(it) && it.snapshot(state).is_none_or(|it| it.kind == Kind::User)
            };
            let (shown, rest): (Vec<_>, Vec<_>) = it.states.iter().partition(is_own);
            own.add(it, &shown, merges, false);
            others.add(it, &rest, merges, true);
        }

        let overall = own.sum.plus(others.sum);
        if is_json {
            let mut value = json!({ "images": own.values });
            if has_sums {
                own.sum.put("total_", &mut value);
            }
            if others.count > 0 {
                value["others"] = others.values.into();
                overall.put("overall_", &mut value);
            }
            if !self.gaps.is_empty() {
                value["complete"] = false.into();
            }
            return print::json(&value);
        }
        let (count, mut cells) = (own.count + others.count, [own.cells, others.cells].concat());
        cells.extend((count > 1).then(|| overall.cells("<TOTAL>".into())));
        if count > 0 {
            print::table(&COLUMNS, &cells);
        }
    }

    /// Prints one sum for each image, and one for each namespace.
    pub fn print_sums(&self, is_json: bool) {
        let mut all: BTreeMap<&str, Rows> =
            self.namespaces.iter().map(|name| (name.as_str(), Rows::default())).collect();
        for it in &self.images {
            let (image, sum) = (&it.image, it.sum(it.states.iter()));
            let mut value = json!({
                "name": image.name,
                "id": image.id,
                "trash": it.is_in_trash,
                "data_pool_id": image.data.id.0,
            });
            sum.put("", &mut value);
            let rows = all.entry(&image.pool.namespace).or_default();
            rows.values.push(value);
            rows.cells.push(sum.cells(it.full_name(None)));
            rows.sum = rows.sum.plus(sum);
        }

        let gaps = BTreeSet::from_iter(self.gaps.iter().filter_map(|it| it.namespace.as_deref()));
        let (mut values, mut cells, mut total) = (Vec::new(), Vec::new(), Sum::default());
        for (name, rows) in all {
            let mut value = json!({ "name": name, "complete": !gaps.contains(name) });
            rows.sum.put("", &mut value);
            value["images"] = rows.values.into();
            values.push(value);
            cells.extend(rows.cells);
            cells.push(rows.sum.cells(path(name, "<NAMESPACE>")));
            total = total.plus(rows.sum);
        }
        if is_json {
            let mut value = json!({ "namespaces": values, "complete": self.gaps.is_empty() });
            total.put("total_", &mut value);
            return print::json(&value);
        }
        cells.push(total.cells("<TOTAL>".into()));
        print::table(&COLUMNS, &cells);
    }
}
