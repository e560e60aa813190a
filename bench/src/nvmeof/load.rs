//! One thread of the benchmark: a node with an initiator, which goes through the [`Phase`]s in order.

use super::disk::{Disk, Share};
use crate::access::{Access, Chooser};
use crate::gate::{GATE_EVERY, Gate};
use crate::options::{LoadArgs, Pace};
use crate::report::progress;
use crate::tally::{Measured, Tally, Unit};
use ::nvmeof::initiator::{Error, Event, Initiator, Options};
use ::nvmeof::spec::{Command, Completion, Fields, Status, admin};
use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use runtime::process::cpu_time_of;
use std::cell::Cell;
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use types::node::{ConnId, Effect, Input, LogLevel, Node};
use types::time::{Instant, Now};

type Effects = Vec<Effect<Infallible>>;

const IO_QUEUE: u16 = 1;
/// The benchmark fails if no command completes for this long.
const PATIENCE: Duration = Duration::from_secs(60);

/// The depth and the rate in `load` are those of this thread.
pub struct Plan {
    pub options: Options,
    pub namespace: u32,
    pub access: Access,
    pub load: LoadArgs,
    pub share: Share,
    pub prefill: bool,
    pub verify: bool,
    pub seed: [u8; 32],
    /// The target's processes.
    pub pids: Vec<u32>,
    pub gate: Arc<Gate>,
}

pub struct Outcome {
    pub measured: Measured,
    pub target_cpu: Option<Duration>,
    /// The size of the part of the namespace that was used.
    pub bytes: u64,
    pub verified_bytes: u64,
}

impl Outcome {
    pub fn add(&mut self, other: &Self) {
        self.measured.add(&other.measured);
        self.target_cpu = self.target_cpu.max(other.target_cpu);
        self.bytes += other.bytes;
        self.verified_bytes += other.verified_bytes;
    }
}

/// Where a [`Load`] leaves its result. It stays empty if the thread was stopped.
pub type Verdict = Rc<Cell<Option<anyhow::Result<Outcome>>>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Fill,
    /// For the other threads and hosts.
    Wait,
    WarmUp,
    Measure,
    Drain,
    Check,
}

/// A command in flight.
struct Task {
    blocks: Range<u64>,
    is_read: bool,
    due: Instant,
}

pub struct Load {
    plan: Plan,
    verdict: Verdict,
    /// It exists from the start until the end.
    initiator: Option<Initiator>,
    /// The controller's Identify data.
    controller: Bytes,
    /// It exists once the namespace is identified.
    run: Option<Run>,
    gives_up_at: Instant,
}

impl Load {
    pub fn new(plan: Plan, verdict: Verdict) -> Self {
        Self {
            plan,
            verdict,
            initiator: None,
            controller: Bytes::new(),
            run: None,
            gives_up_at: Instant::NEVER,
        }
    }

    /// Handles the completions of a turn and submits what is due. Returns the outcome at the end.
    fn step(&mut self, now: Now, effects: &mut Effects) -> anyhow::Result<Option<Outcome>> {
        let Self { plan, initiator: Some(initiator), .. } = self else { return Ok(None) };
        while let Some(event) = initiator.next_event() {
            self.gives_up_at = now.mono + PATIENCE;
            match (event, &mut self.run) {
                (Event::Failed(error), _) => return Err(explain(error, plan)),
                (Event::Ready(controller), _) => {
                    self.controller = controller;
                    let identify =
                        Command::new(admin::IDENTIFY, plan.namespace).with_data(4096, false);
                    initiator.submit(0, identify, Bytes::new());
                }
                (Event::Completed { data, .. }, None) => {
                    let disk = Disk::new(
                        &self.controller,
                        (plan.namespace, &data),
                        plan.load.bs,
                        plan.share,
                    )?;
                    self.run = Some(Run::new(plan, disk));
                }
                (Event::Completed { completion, data, .. }, Some(run)) => {
                    run.complete(now.mono, completion, &data)?
                }
            }
        }
        if self.run.as_ref().is_some_and(|run| run.in_flight == 0) {
            self.gives_up_at = now.mono + PATIENCE;
        }
        ensure!(
            now.mono < self.gives_up_at,
            "no command has completed for {} s",
            PATIENCE.as_secs()
        );
        let outcome =
            self.run.as_mut().and_then(|run| run.advance(now.mono, plan, initiator, effects));
        initiator.flush(effects);
        Ok(outcome)
    }
}

/// Names the options that can make a target refuse Connect.
fn explain(error: Error, plan: &Plan) -> anyhow::Error {
    let (identity, depth) = (&plan.options.identity, plan.load.depth);
    match error {
        Error::Refused(status) if status.code() == Status::INVALID_HOST.code() => {
            anyhow!("{} does not admit the host {}", identity.subsystem, identity.host)
        }
        Error::Refused(status) if status.code() == Status::INVALID_CONNECT_PARAMETER.code() => {
            anyhow!(
                "the target has no subsystem {} here, or no queue for {depth} commands",
                identity.subsystem
            )
        }
        other => other.into(),
    }
}

impl Node for Load {
    type Hop = Infallible;

    fn handle(&mut self, now: Now, input: Input<Infallible>, effects: &mut Effects) {
        match (input, &mut self.initiator) {
            (Input::Start, _) => {
                let Plan { options, seed, .. } = &self.plan;
                self.initiator =
                    Some(Initiator::new(now.mono, options.clone(), ConnId(1), *seed, effects));
                self.gives_up_at = now.mono + PATIENCE;
            }
            (Input::Stop, _) => effects.push(Effect::Exit { code: 130 }),
            (input, Some(initiator)) => initiator.handle(now.mono, input, effects),
            (_, None) => {}
        }
    }

    fn end_of_turn(&mut self, now: Now, effects: &mut Effects) {
        let Some(result) = self.step(now, effects).transpose() else { return };
        if let Some(mut initiator) = self.initiator.take() {
            initiator.close(effects);
        }
        effects.push(Effect::Exit { code: result.is_err().into() });
        self.verdict.set(Some(result));
    }

    fn next_deadline(&self) -> Instant {
        let Some(initiator) = &self.initiator else { return Instant::NEVER };
        let run = self.run.as_ref().map_or(Instant::NEVER, Run::next_deadline);
        initiator.next_deadline().min(run).min(self.gives_up_at)
    }
}

/// The commands on the disk, and their figures.
struct Run {
    disk: Disk,
    depth: usize,
    phase: Phase,
    /// The end of a phase that lasts for a time.
    until: Instant,
    /// The next block of a phase that goes through all.
    cursor: u64,
    chooser: Chooser,
    pace: Pace,
    /// By command ID.
    tasks: Vec<Option<Task>>,
    in_flight: usize,
    /// The generation of the latest write. It starts at a random value, so that no run accepts another's data.
    generation: u64,
    /// The generation of each block. It is empty unless reads are verified.
    generations: Vec<u64>,
    tally: Tally,
    /// The target's CPU time at the start of the measurement, and after it the time that it took.
    target_cpu: Option<Duration>,
    verified_bytes: u64,
}

impl Run {
    fn new(plan: &Plan, disk: Disk) -> Self {
        let depth =
            if plan.verify { plan.load.depth.min(disk.blocks as usize) } else { plan.load.depth };
        Self {
            depth,
            phase: Phase::Fill,
            until: Instant::NEVER,
            cursor: if plan.prefill { 0 } else { disk.blocks },
            chooser: Chooser::new(plan.access, plan.seed.u64_at(0)),
            pace: Pace::new(plan.load.rate),
            tasks: Vec::new(),
            in_flight: 0,
            generation: plan.seed.u64_at(8) / 2,
            generations: vec![0; if plan.verify { disk.blocks as usize } else { 0 }],
            tally: Tally::new(plan.load.interval()),
            target_cpu: None,
            verified_bytes: 0,
            disk,
        }
    }

    fn complete(
        &mut self,
        now: Instant,
        Completion { id, status, .. }: Completion,
        data: &[u8],
    ) -> anyhow::Result<()> {
        let task = self.tasks.get_mut(usize::from(id)).and_then(Option::take);
        let Task { blocks, is_read, due } =
            task.context("the target has completed an unknown command")?;
        self.in_flight -= 1;
        let (verb, offset) =
            (if is_read { "read" } else { "write" }, self.disk.offset(blocks.start));
        ensure!(
            status.is_success(),
            "the {verb} at byte {offset} has failed with status {status:?}"
        );
        self.tally.record(now, due, is_read);
        if !is_read {
            return Ok(());
        }
        ensure!(
            data.len() == self.disk.len(&blocks),
            "the read at byte {offset} has returned {} bytes",
            data.len()
        );
        if let Some(generations) = self.generations.get(blocks.start as usize..blocks.end as usize)
        {
            self.disk.verify(blocks.start, data, generations)?;
            self.verified_bytes += data.len() as u64;
        }
        Ok(())
    }

    /// Ends the phases that are over and submits commands. Returns the outcome at the end.
    fn advance(
        &mut self,
        now: Instant,
        plan: &Plan,
        initiator: &mut Initiator,
        effects: &mut Effects,
    ) -> Option<Outcome> {
        let target_cpu = || -> Option<Duration> {
            plan.pids.first()?;
            plan.pids.iter().map(|pid| cpu_time_of(*pid).ok()).sum()
        };
        if self.tally.tick(now) && plan.share.thread == 0 {
            let measured = self.tally.measured();
            let rate = measured.series.last().map_or(0.0, |interval| interval.iops);
            let text =
                progress(measured, now - self.tally.begun(), Unit::Operations, rate, plan.load.bs);
            effects.push(Effect::Log { level: LogLevel::Info, text });
        }
        loop {
            let (is_idle, is_late) = (self.in_flight == 0, self.until <= now);
            let is_through = is_idle && self.cursor == self.disk.blocks;
            (self.phase, self.until) = match self.phase {
                Phase::Fill if is_through => {
                    plan.gate.arrive();
                    (Phase::Wait, now)
                }
                Phase::Wait if plan.gate.is_open() => {
                    self.pace.begin(now);
                    (Phase::WarmUp, now + plan.load.warm_up())
                }
                Phase::Wait if is_late => (Phase::Wait, now + GATE_EVERY),
                Phase::WarmUp if is_late => {
                    self.target_cpu = target_cpu();
                    self.tally.begin(now);
                    (Phase::Measure, now + plan.load.duration())
                }
                Phase::Measure if is_late => {
                    self.tally.end(now);
                    self.target_cpu = target_cpu()
                        .zip(self.target_cpu)
                        .map(|(end, start)| end.saturating_sub(start));
                    (Phase::Drain, Instant::NEVER)
                }
                Phase::Drain if is_idle => {
                    self.cursor = if plan.verify { 0 } else { self.disk.blocks };
                    (Phase::Check, Instant::NEVER)
                }
                Phase::Check if is_through => return Some(self.outcome()),
                _ => break,
            };
        }
        while self.in_flight < self.depth
            && let Some(task) = self.next_task(now)
        {
            self.submit(task, initiator);
        }
        None
    }

    fn next_task(&mut self, now: Instant) -> Option<Task> {
        match self.phase {
            Phase::Fill | Phase::Check if self.cursor < self.disk.blocks => {
                let blocks =
                    self.cursor..self.disk.blocks.min(self.cursor + self.disk.piece_blocks);
                self.cursor = blocks.end;
                Some(Task { blocks, is_read: self.phase == Phase::Check, due: now })
            }
            Phase::WarmUp | Phase::Measure => {
                let due = self.pace.take(now)?;
                loop {
                    let next = self.chooser.next(1, self.disk.blocks);
                    // NVMe does not order commands, so a block that is verified has only one at a time.
                    let is_busy =
                        || self.tasks.iter().flatten().any(|task| task.blocks.start == next.block);
                    if self.generations.is_empty() || !is_busy() {
                        return Some(Task {
                            blocks: next.block..next.block + 1,
                            is_read: next.is_read,
                            due,
                        });
                    }
                }
            }
            _ => None,
        }
    }

    fn submit(&mut self, task: Task, initiator: &mut Initiator) {
        let (command, data) = if task.is_read {
            self.disk.read(&task.blocks)
        } else {
            self.generation += 1;
            if let Some(written) =
                self.generations.get_mut(task.blocks.start as usize..task.blocks.end as usize)
            {
                written.fill(self.generation);
            }
            self.disk.write(&task.blocks, self.generation)
        };
        let id = usize::from(initiator.submit(IO_QUEUE, command, data));
        self.tasks.resize_with(self.tasks.len().max(id + 1), || None);
        self.tasks[id] = Some(task);
        self.in_flight += 1;
    }

    fn next_deadline(&self) -> Instant {
        let may_send =
            matches!(self.phase, Phase::WarmUp | Phase::Measure) && self.in_flight < self.depth;
        let due = if may_send { self.pace.next_due() } else { Instant::NEVER };
        self.until.min(due).min(self.tally.next_deadline())
    }

    fn outcome(&self) -> Outcome {
        Outcome {
            measured: self.tally.measured().clone(),
            target_cpu: self.target_cpu,
            bytes: self.disk.len(&(0..self.disk.blocks)) as u64,
            verified_bytes: self.verified_bytes,
        }
    }
}
