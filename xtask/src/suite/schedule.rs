//! The order of test steps: which may start, given those that run and those that have ended.
//!
//! Cluster steps mostly wait, so several of them run beside one step that computes.

use super::steps::{INSTALL, Load, Step};

pub struct Schedule {
    /// In order of priority.
    waiting: Vec<&'static Step>,
    running: Vec<&'static Step>,
    clusters_max: usize,
}

impl Schedule {
    pub fn new(steps: Vec<&'static Step>, clusters_max: usize) -> Self {
        Self { waiting: steps, running: Vec::new(), clusters_max }
    }

    /// Returns a step that may start now, and counts it as running.
    pub fn start_next(&mut self) -> Option<&'static Step> {
        let at = self.waiting.iter().position(|s| self.is_ready(s) && self.has_capacity(s.load))?;
        let step = self.waiting.remove(at);
        self.running.push(step);
        Some(step)
    }

    pub fn end(&mut self, step: &Step) {
        self.running.retain(|other| other.name != step.name);
    }

    pub fn running(&self) -> Vec<&'static str> {
        self.running.iter().map(|step| step.name).collect()
    }

    fn is_ready(&self, step: &Step) -> bool {
        let blocks = |other: &&Step| {
            step.after.contains(&other.name) || (other.name == INSTALL && !step.needs.is_empty())
        };
        !self.waiting.iter().chain(&self.running).any(blocks)
    }

    fn has_capacity(&self, load: Load) -> bool {
        let runs = |load: Load| self.running.iter().any(|step| step.load == load);
        let clusters = self.running.iter().filter(|step| step.load.has_cluster()).count();
        let has_slot = clusters < self.clusters_max && !runs(Load::OnlyCluster);
        match load {
            Load::Light => true,
            Load::Cpu => !runs(Load::Cpu),
            Load::Cluster => has_slot,
            Load::Hosts => has_slot && !runs(Load::Hosts),
            Load::OnlyCluster => clusters == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::steps::STEPS;
    use super::*;

    /// Ends the running steps in several orders, and checks the rules whenever one starts.
    #[test]
    fn every_step_runs_once_and_within_the_limits() {
        for stride in 0..7 {
            let mut schedule = Schedule::new(STEPS.iter().collect(), 3);
            let (mut ended, mut most_clusters) = (Vec::new(), 0);
            loop {
                while let Some(step) = schedule.start_next() {
                    assert!(step.after.iter().all(|name| ended.contains(name)), "{}", step.name);
                    assert!(step.needs.is_empty() || ended.contains(&INSTALL), "{}", step.name);
                    let loads = || schedule.running.iter().map(|step| step.load);
                    let count = |load| loads().filter(|other| *other == load).count();
                    let clusters = loads().filter(|load| load.has_cluster()).count();
                    assert!(count(Load::Cpu) <= 1 && count(Load::Hosts) <= 1);
                    assert!(count(Load::OnlyCluster) == 0 || clusters == 1);
                    most_clusters = most_clusters.max(clusters);
                }
                if schedule.running.is_empty() {
                    break;
                }
                let step = schedule.running[ended.len() * stride % schedule.running.len()];
                schedule.end(step);
                ended.push(step.name);
            }
            assert_eq!((ended.len(), most_clusters), (STEPS.len(), 3));
        }
    }
}
