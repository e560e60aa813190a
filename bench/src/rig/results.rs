//! All that a run of the rig has found so far. It is meant to be published, so it must not name a
//! host, an address, the cluster or the pool. docs/rig.md lists what it does reveal.

use super::Member;
use super::baseline::Baseline;
use crate::rados::suite::Row;
use serde_json::{Value, json};

/// A host whose CPUs are busy for this share of the time makes its processes wait for each other.
const SATURATED: f64 = 0.95;

#[derive(Default)]
pub struct Results {
    pub date: String,
    pub members: Vec<Member>,
    /// How the cluster has changed under the loads.
    pub changes: Vec<String>,
    /// Paragraphs about the cluster and the method.
    pub notes: Vec<String>,
    /// One for each host, once they have been measured.
    pub baselines: Vec<Baseline>,
    /// The rounds of each load.
    pub loads: Vec<Vec<Row>>,
    /// The number of rows that are yet to come.
    pub rows_left: usize,
}

impl Results {
    /// Adds the result of a load in the round with this number, which counts from 0.
    pub fn add(&mut self, round: usize, row: Row) {
        let is_its_load = |rounds: &&mut Vec<Row>| {
            rounds.len() <= round && (rounds[0].stage, &rounds[0].title) == (row.stage, &row.title)
        };
        match self.loads.iter_mut().find(is_its_load) {
            Some(rounds) => rounds.push(row),
            None => self.loads.push(vec![row]),
        }
        self.rows_left = self.rows_left.saturating_sub(1);
    }

    fn count_loads(&self, test: impl Fn(&Row) -> bool) -> usize {
        self.loads.iter().filter(|rounds| rounds.iter().any(&test)).count()
    }

    /// Says in how many loads a host had no CPU time to spare, if in any.
    pub fn saturation(&self) -> Option<String> {
        let count = self.count_loads(|row| row.cost.cpus_busy >= SATURATED);
        (count > 0).then(|| {
            format!(
                "In {count} of {} loads the CPUs of a host were at least {:.0}% busy. Those figures \
                 show the limit of its CPUs, and not that of the drives or the network.",
                self.loads.len(),
                100.0 * SATURATED
            )
        })
    }

    /// What a reader has to know before the figures.
    pub fn warnings(&self) -> Vec<String> {
        let left = self.rows_left;
        let gap = (left > 0).then(|| format!("Incomplete: {left} loads have not run."));
        let cut = self.count_loads(|row| row.cost.deferred.is_some_and(|it| !it.is_complete));
        let cut = (cut > 0).then(|| {
            format!("After {cut} loads --settle has ended first, so deferred work may be missing.")
        });
        gap.into_iter().chain(self.changes.clone()).chain(self.saturation()).chain(cut).collect()
    }

    /// What `--json` prints, and `kermes bench compare` reads.
    pub fn json(&self) -> Value {
        let load = |rounds: &Vec<Row>| {
            let runs = Vec::from_iter(rounds.iter().map(|row| &row.json));
            json!({ "stage": rounds[0].stage, "title": rounds[0].title, "rounds": runs })
        };
        json!({
            "bench": "rig",
            "version": env!("CARGO_PKG_VERSION"),
            "date": self.date,
            "warnings": self.warnings(),
            "notes": self.notes,
            "hosts": self.members,
            "baselines": self.baselines,
            "loads": Vec::from_iter(self.loads.iter().map(load)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rados::cost::Cost;
    use crate::rados::suite::Stage;

    #[test]
    fn one_saturated_round_is_a_warning() {
        let row = |cpus_busy| Row {
            stage: Stage::New,
            title: "reads".into(),
            figures: Vec::new(),
            image: String::new(),
            is_main: false,
            cost: Cost { cpus_busy, ..Cost::default() },
            json: Value::Null,
        };
        let mut results = Results { rows_left: 2, ..Results::default() };
        (0..2).for_each(|_| results.add(0, row(0.949)));
        assert!(results.warnings().is_empty());

        results.add(1, row(0.95));
        assert!(results.json()["warnings"][0].as_str().unwrap().starts_with("In 1 of 2 loads"));
        assert_eq!(results.json()["loads"][0]["rounds"], json!([null, null]));
    }
}
