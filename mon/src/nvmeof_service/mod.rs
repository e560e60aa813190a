//! The configuration of the NVMe-oF gateways (docs/nvmeof.md), which keep no state of their own.
//!
//! A monitor cannot open images, so a change of a namespace is a *task* in the replicated state, which one gateway runs.
//! A new namespace is inspected, prepared and then served; a removed one is released. Each step is committed before the
//! next one starts, so the work survives the loss of the gateway, of the leader and of the client that asked for it.

pub mod gateways;
pub mod health;
pub mod history;
mod migrate;
pub mod state;

use crate::failure::Failure;
use crate::kv::{self, KvMap};
use gateways::Gateways;
use nvmeof_config::GATEWAYS_MAX;
use nvmeof_config::beacon::{Beacon, Found, NamespaceId, Step, Task, TaskResult};
use state::{SECTION, State};
use types::node::KvChange;
use types::{DecodeError, Instant, errno};

/// The most tasks that the working gateway is given at once.
const TASKS_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 64;
/// The most namespace IDs that are skipped after the monitors have lost changes.
const SKIPPED_IDS_MAX: u32 = 10_000;
/// Monitors without any configuration begin in one of this many ranges of that size, by the epoch
/// of their OSDMap.
const ID_RANGES: u64 = 100_000;
/// Monitors that were restored from a backup leave a key in this section when they have caught up with the OSDs.
const GAPS: &str = "osdmap/gap";

/// The end of the work on a namespace, with a remark for the operator or the reason why it has failed.
pub type Ended = (NamespaceId, Result<String, Failure>);

#[derive(Default)]
pub struct NvmeofService {
    committed: State,
    staged: Option<State>,
    /// The highest number in [`GAPS`].
    last_gap: u64,
    pub gateways: Gateways,
    /// The namespaces for whose tasks the current command waits.
    pub awaited: Vec<NamespaceId>,
}

impl NvmeofService {
    pub fn load(store: &KvMap) -> Result<Self, DecodeError> {
        let mut service = Self::default();
        for (name, value) in kv::scan(store, SECTION) {
            service.committed.apply(name, Some(value))?;
        }
        for (name, value) in kv::scan(store, history::SECTION) {
            service.committed.history.apply(name, Some(value))?;
        }
        kv::scan(store, GAPS).for_each(|(name, _)| service.on_gap(name));
        Ok(service)
    }

    fn on_gap(&mut self, name: &str) {
        self.last_gap = self.last_gap.max(name.parse().unwrap_or(0));
    }

    /// The state with the edits of this turn.
    pub fn view(&self) -> &State {
        self.staged.as_ref().unwrap_or(&self.committed)
    }

    /// A copy of [`NvmeofService::view`] with a complete history.
    pub fn edit(&self) -> State {
        let mut state = self.view().clone();
        migrate::namespace_ids(&mut state);
        let known = std::mem::replace(&mut state.history.extent.last_gap, self.last_gap);
        if known < self.last_gap && state.epoch > 0 {
            state.history.assume_more(SKIPPED_IDS_MAX);
        } else if known < self.last_gap {
            // All of the configuration may be lost, perhaps not for the first time.
            let range = 1 + (self.last_gap % ID_RANGES) as u32;
            state.history.assume_ids_of_others(range * SKIPPED_IDS_MAX);
        }
        state
    }

    /// Stages the result of [`NvmeofService::edit`], if it differs.
    pub fn set(&mut self, mut new: State) {
        new.record();
        if new != *self.view() {
            new.epoch += u64::from(!new.serves_as(self.view()));
            self.staged = Some(new);
        }
    }

    pub fn has_staged(&self) -> bool {
        self.staged.is_some()
    }

    pub fn stage(&mut self, changes: &mut Vec<KvChange>) {
        if let Some(new) = self.staged.take() {
            self.committed.diff(&new, changes);
        }
    }

    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), DecodeError> {
        kv::name_in(key, GAPS).into_iter().for_each(|name| self.on_gap(name));
        if let Some(name) = kv::name_in(key, history::SECTION) {
            return self.committed.history.apply(name, value);
        }
        kv::name_in(key, SECTION).map_or(Ok(()), |name| self.committed.apply(name, value))
    }

    /// Changes whenever a health check may have changed.
    pub fn version(&self) -> u64 {
        self.gateways.version() + self.committed.epoch
    }

    /// Runs at the leader, at least every second.
    pub fn review(&mut self, now: Instant) {
        self.gateways.review(now, &self.staged.as_ref().unwrap_or(&self.committed).slots);
    }

    /// Shows the configuration's epoch in the OSDMap while a gateway is down. It may still reach
    /// the OSDs, and must not go on serving a host that was removed.
    pub fn show_epoch(&self, osd: &mut crate::osd_service::OsdService) {
        let (state, shown) = (&self.committed, maps::gateways::epoch_in(osd.view()));
        let is_needed = state.slots.keys().any(|name| self.gateways.is_down(name));
        let is_due = shown > Some(state.epoch) || is_needed && shown != Some(state.epoch);
        if is_due && !osd.view().pools.is_empty() {
            maps::gateways::set_epoch(osd.edit(), state.epoch);
        }
    }

    /// Gives a gateway a slot unless it has one.
    pub fn register(&mut self, name: &str) -> Result<(), Failure> {
        if self.view().slots.contains_key(name) {
            return Ok(());
        }
        check_gateway_name(name)?;
        let mut state = self.edit();
        let free = (0..GATEWAYS_MAX).find(|slot| !state.slots.values().any(|used| used == slot));
        let slot = free.ok_or_else(|| {
            let advice = "remove one with `ceph nvmeof gateway del`";
            Failure::new(errno::ENOSPC, format!("there are {GATEWAYS_MAX} gateways; {advice}"))
        })?;
        state.slots.insert(name.to_owned(), slot);
        self.set(state);
        Ok(())
    }

    /// Takes the beacon of a registered gateway, and returns the work that has ended with it.
    pub fn on_beacon(&mut self, now: Instant, beacon: Beacon) -> Vec<Ended> {
        let mut ended = Vec::new();
        if let Some(epoch) = beacon.epoch {
            self.skip_lost_changes(epoch);
        }
        // Only one gateway is believed, because the others may see a change earlier or later.
        let has_changes = !beacon.changed_images.is_empty()
            && self.gateways.worker() == Some(&beacon.gateway)
            && beacon.epoch == Some(self.view().epoch);
        if has_changes || beacon.tasks.values().any(Option::is_some) {
            let mut state = self.edit();
            for (id, facts) in beacon.changed_images.iter().filter(|_| has_changes) {
                if let Some(volume) = state.volumes.get_mut(id) {
                    volume.namespace.size_bytes = facts.size_bytes;
                    volume.image_name.clone_from(&facts.name);
                }
            }
            for (id, task) in &self.view().tasks {
                if let Some(Some(result)) = beacon.tasks.get(&task.id) {
                    let end = advance(&mut state, id, &task.step, result.clone());
                    ended.extend(end.map(|end| (id.clone(), end)));
                }
            }
            self.set(state);
        }
        self.gateways.on_beacon(now, beacon);
        self.review(now);
        ended
    }

    /// A gateway with a later epoch shows that the monitors were restored from a backup, or rebuilt. Each epoch that they
    /// have lost may have handed out a namespace ID.
    fn skip_lost_changes(&mut self, epoch: u64) {
        let lost = epoch.saturating_sub(self.view().epoch);
        if let Ok(lost @ 1..) = u32::try_from(lost) {
            let mut state = self.edit();
            state.history.assume_more(lost.min(SKIPPED_IDS_MAX));
            state.epoch = epoch + 1;
            self.set(state);
        }
    }

    /// The tasks that a gateway should run, oldest first.
    pub fn tasks_of(&self, gateway: &str) -> Vec<Task> {
        let state = self.view();
        let has_closed = |epoch: u64| {
            let has_closed = |it: &Beacon| it.epoch >= Some(epoch) && !it.is_closing_images;
            self.gateways.live().all(|(_, beacon)| beacon.is_some_and(has_closed))
        };
        let tasks = state.tasks.iter().filter(|_| self.gateways.worker() == Some(gateway));
        let mut ready = Vec::from_iter(tasks.filter(|(_, task)| match task.step {
            Step::Release { epoch, .. } => has_closed(epoch),
            _ => true,
        }));
        ready.sort_by_key(|(_, task)| task.id);
        let tasks = ready.into_iter().take(TASKS_MAX).filter_map(|(id, task)| {
            let volume = state.volumes.get(id)?.clone();
            let (namespace, image_name) = (volume.namespace, volume.image_name);
            Some(Task { id: task.id, step: task.step.clone(), namespace, image_name })
        });
        tasks.collect()
    }
}

pub fn check_gateway_name(name: &str) -> Result<(), Failure> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(Failure::invalid(format!(
        "a gateway's name has up to {NAME_BYTES_MAX} letters, digits, '-', '_' and '.', unlike '{name}'"
    )))
}

/// Takes the result of a volume's task. Returns the outcome of the whole work, unless another step follows.
fn advance(
    state: &mut State,
    id: &NamespaceId,
    step: &Step,
    result: TaskResult,
) -> Option<Result<String, Failure>> {
    let result = result.map_err(|error| Failure::new(error.errno.min(-1), error.text));
    let result = match step {
        Step::Inspect { .. } => result.and_then(|found| check_unserved(state, id, found)),
        _ => result,
    };
    let volume = state.volumes.get_mut(id)?;
    match (step, &result) {
        (Step::Inspect { .. }, Ok(found)) => {
            volume.namespace.image_id.clone_from(&found.image_id);
            volume.features = found.features;
            state.start(id, Step::Prepare);
            return None;
        }
        (Step::Prepare | Step::Grow { .. }, Ok(found)) => {
            volume.namespace.size_bytes = found.size_bytes;
            state.tasks.remove(id);
        }
        (Step::Identify { name }, Ok(found)) if found.image_name != *name => {
            volume.image_name.clone_from(&found.image_name);
            state.tasks.remove(id);
            let text = format!("the image of {id} is no longer named {name}; repeat the command");
            return Some(Err(Failure::new(errno::EAGAIN, text)));
        }
        (Step::Grow { .. }, Err(_)) | (Step::Identify { .. }, _) => drop(state.tasks.remove(id)),
        (Step::Prepare, Err(_)) => state.release(id),
        (Step::Inspect { .. }, Err(_)) | (Step::Release { .. }, _) => state.forget(id),
    }
    Some(result.map(|found| found.remark))
}

/// Refuses an image that another volume has under an earlier name.
fn check_unserved(state: &State, id: &NamespaceId, found: Found) -> Result<Found, Failure> {
    let Some(own) = state.volumes.get(id) else { return Ok(found) };
    let image = (own.namespace.pool, &own.namespace.rados_namespace, &found.image_id);
    let has_it =
        |it: &nvmeof_config::Namespace| (it.pool, &it.rados_namespace, &it.image_id) == image;
    match state.volumes.iter().find(|(_, volume)| has_it(&volume.namespace)) {
        Some((other, _)) => {
            let text = format!("image {} is in use as {other}", own.image_name);
            Err(Failure::new(errno::EBUSY, text))
        }
        None => Ok(found),
    }
}
