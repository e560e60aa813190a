//! Completes the history of namespace IDs, which release 0.3.0 did not keep.

use super::state::State;
use nvmeof_config::NAMESPACES_MAX;
use nvmeof_config::beacon::Step;
use std::collections::BTreeMap;

/// Enters into the history what leaders of release 0.3.0 may have served and removed. They hand out the lowest free
/// ID, which is at most the number of namespaces that are left plus the number of removals, and each removal is a task.
pub fn namespace_ids(state: &mut State) {
    let tasks = state.last_task.saturating_sub(state.history.extent.last_task);
    let added = state.all_served().filter(|(id, _)| !state.history.has_id(id)).count();
    // A new namespace takes two tasks. They may have been started before the history ends, if there is one.
    let tasks_each = if state.history.extent.last_task == 0 { 2 } else { 0 };
    let removals = tasks.saturating_sub(tasks_each * added as u64);
    if removals > 0 {
        let mut counts = BTreeMap::from_iter(state.subsystems.keys().map(|nqn| (nqn, 0)));
        state.volumes.keys().for_each(|id| *counts.entry(&id.subsystem).or_default() += 1);
        // A subsystem that was deleted has left no trace.
        state.history.assume_ids_of_others(removals.min(NAMESPACES_MAX.into()) as u32);
        for (nqn, count) in counts {
            state.history.assume_ids(nqn, (count + removals).min(NAMESPACES_MAX.into()));
        }
        let released = state.tasks.iter().filter(|(_, it)| matches!(it.step, Step::Release { .. }));
        released.for_each(|(id, _)| state.history.add_id(id));
    }
    state.record();
}
