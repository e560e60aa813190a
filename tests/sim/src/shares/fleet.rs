//! Worlds that measure what the scheduler costs and gives with many images, beside the same load with `osd_fair_shares` off.
//!
//! The seed chooses a [`Mix`], a device, and reads or writes. Every OSD has one core.

use super::streams::Pattern::{self, Reads, Writes};
use super::streams::Stream;
use super::{Checked, Rate, Shares};
use crate::cluster::Outcome;
use crate::plan::Plan;
use crate::world::{Cpu, Flash};
use serde_json::json;
use std::time::Duration;
use types::node::LogLevel;

const MS: Duration = Duration::from_millis(1);
const US: Duration = Duration::from_micros(1);
const NET_DELAY_MAX: Duration = Duration::from_micros(40);
/// The units of a device, and the microseconds that each takes. Both serve 100,000 reads per second.
const DEVICES: [(usize, u32); 2] = [(8, 80), (32, 320)];
/// The pattern, and the number of OSDs and of replicas.
const SETUPS: [(Pattern, u32); 3] = [(Reads, 1), (Writes(1), 1), (Writes(1), 3)];
/// The most clients among which the images of one kind are divided.
const CLIENTS_MAX: usize = 40;

/// A number of images, and the queue depth of each on each OSD.
type Images = (usize, usize);

#[derive(Debug, Clone, Copy)]
enum Mix {
    Equal(Images),
    /// 200 images of 100 IOPS beside deep ones.
    ManyLight(Images),
    /// One image at depth 4 beside deep ones.
    OneShallow(Images),
    /// Two images with the weights 300 and 100.
    Weights,
    /// A reader beside a deep writer of 64 KiB, with a target of twice its latency on the idle device.
    Target,
    /// The same with a target that the idle device misses.
    ImpossibleTarget,
}

const MIXES: [Mix; 10] = [
    Mix::OneShallow((1, 128)),
    Mix::OneShallow((16, 32)),
    Mix::ManyLight((1, 128)),
    Mix::ManyLight((4, 128)),
    Mix::Equal((2, 128)),
    Mix::Equal((16, 8)),
    Mix::Equal((1000, 1)),
    Mix::Weights,
    Mix::Target,
    Mix::ImpossibleTarget,
];

/// The seeds below this cover all combinations.
pub const WORLDS: u64 = (MIXES.len() * DEVICES.len() * SETUPS.len()) as u64;

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let index = (seed % WORLDS) as usize;
    let (mix, index) = (MIXES[index % MIXES.len()], index / MIXES.len());
    let (units, us) = DEVICES[index % DEVICES.len()];
    let (pattern, osds) = SETUPS[index / DEVICES.len()];
    let plan = Plan {
        mons: 1,
        osds,
        size: osds,
        cores_max: 1,
        shards: 1,
        disk_bytes: 2 << 30,
        ..super::plan(seed)
    };
    // Each setting has a world of its own, so that checkpoints and the cleaner come at the same points of both.
    let world = |is_on: bool, end: &mut dyn FnMut(&mut Shares, Figures)| {
        super::run_story(seed, log, &plan, |shares| {
            let world = &mut shares.cluster.world;
            world.weather.net_delay = NET_DELAY_MAX;
            for osd in &shares.cluster.osds {
                let host = world.host(osd.host);
                (host.flash, host.cpu) = (Some(Flash::new(units, us * US)), Some(Cpu::of_osd()));
            }
            shares.subject = format!("{mix:?}, {pattern:?}, {osds} OSDs of {units} x {us} us: ");
            let (name, value) = ("osd_fair_shares", is_on.to_string());
            shares.order(
                json!({ "prefix": "config set", "who": "osd", "name": name, "value": value }),
            )?;
            let figures = Fleet { shares, pattern }.run(mix)?;
            end(shares, figures);
            Ok(())
        })
    };
    let mut without = None;
    let outcome = world(false, &mut |_, figures| without = Some(figures));
    match without.filter(|_| outcome.failures.is_empty()) {
        Some(off) => world(true, &mut |shares, on| judge(shares, (mix, pattern), on, off)),
        None => outcome,
    }
}

/// What the first kind of images has got, and the IOPS of the second.
#[derive(Debug, Clone, Copy)]
struct Figures {
    first: Rate,
    other_iops: f64,
    target_ms: f64,
}

fn judge(shares: &mut Shares, (mix, pattern): (Mix, Pattern), on: Figures, off: Figures) {
    let total = |figures: Figures| figures.first.iops + figures.other_iops;
    let throughput = total(on) / total(off);
    shares.note(&format!("{} with the scheduler, and {} without", on.first, off.first));
    match mix {
        Mix::Equal(_) => shares.expect("the throughput", throughput, 0.97..=f64::MAX),
        Mix::ManyLight(_) | Mix::OneShallow(_) => {
            // With three OSDs, two worlds with open windows differ by up to 5%.
            let least = if shares.cluster.osds.len() == 1 { 0.9 } else { 0.85 };
            shares.expect("the throughput", throughput, least..=f64::MAX);
            // Small writes share journal records, so a window that would halve their latency costs too much throughput. With
            // an open window, the p99 of two worlds differs by a tenth.
            let most = if pattern == Reads { 0.5 } else { 1.15 };
            shares.expect(
                "the p99 of light images",
                on.first.p99_ms / off.first.p99_ms,
                0.0..=most,
            );
        }
        Mix::Weights => {
            // Weights hold on each core, and a client's queue is not spread evenly over several.
            let range = if shares.cluster.osds.len() == 1 { 2.85..=3.15 } else { 2.5..=3.5 };
            shares.expect("the ratio of weights 300 and 100", on.first.iops / on.other_iops, range);
            shares.note(&format!("the throughput is {throughput:.3}"));
        }
        Mix::Target => {
            // The target holds at the OSDs, and the client also waits for the network.
            let p90_ms = on.first.p90_ms - 2e3 * NET_DELAY_MAX.as_secs_f64();
            shares.expect("the p90 beside the target", p90_ms / on.target_ms, 0.0..=1.0);
            shares
                .note(&format!("the writer's throughput is {:.3}", on.other_iops / off.other_iops));
        }
        Mix::ImpossibleTarget => {
            shares.expect("the writer's throughput", on.other_iops / off.other_iops, 0.8..=f64::MAX)
        }
    }
}

struct Fleet<'a> {
    shares: &'a mut Shares,
    pattern: Pattern,
}

impl Fleet<'_> {
    fn run(&mut self, mix: Mix) -> Checked<Figures> {
        let stream = |name: String, depth| Stream::new("", name, self.pattern, depth);
        let kinds = match mix {
            Mix::Equal(images) => [self.images("equal", images), Vec::new()],
            Mix::ManyLight(deep) => {
                let light = |index| Stream {
                    rest: 10 * MS,
                    objects: 1,
                    ..stream(format!("light{index}"), 1)
                };
                [(0..200).map(light).collect(), self.images("deep", deep)]
            }
            Mix::OneShallow(deep) => [vec![stream("shallow".into(), 4)], self.images("deep", deep)],
            Mix::Weights => [self.images("gold", (1, 128)), self.images("plain", (1, 128))],
            Mix::Target | Mix::ImpossibleTarget => {
                let writer = Stream { objects: 256, ..Stream::new("", "writer", Writes(16), 0) };
                [vec![Stream { rest: MS, ..stream("gold0".into(), 1) }], vec![writer]]
            }
        };
        let first = kinds[0].len();
        // Each kind of images has clients of its own.
        let clients =
            kinds.iter().flat_map(|kind| kind.chunks(kind.len().div_ceil(CLIENTS_MAX).max(1)));
        let sizes: Vec<_> = clients.map(<[Stream]>::len).collect();
        self.shares.start(kinds.into_iter().flatten().collect())?;
        if matches!(mix, Mix::Weights) {
            self.shares.set("image", "gold0", &["weight=300"])?;
        }
        self.shares.connect(&sizes);
        let times_idle = match mix {
            Mix::Target => 2.0,
            Mix::ImpossibleTarget => 0.25,
            _ => return self.measure(first, 700 * MS),
        };
        let target_ms = times_idle * self.measure(first, 100 * MS)?.first.p90_ms;
        self.shares.set("image", "gold0", &[&format!("latency={target_ms:.3}ms")])?;
        self.shares.streams.borrow_mut()[first].depth = 128;
        Ok(Figures { target_ms, ..self.measure(first, 1200 * MS)? })
    }

    fn images(&self, stem: &str, (count, depth): Images) -> Vec<Stream> {
        let depth = depth * self.shares.cluster.osds.len();
        let image = |index| Stream::new("", format!("{stem}{index}"), self.pattern, depth);
        (0..count).map(|index| Stream { objects: 4 * depth as u64, ..image(index) }).collect()
    }

    /// The `first` streams count together.
    fn measure(&mut self, first: usize, warm_up: Duration) -> Checked<Figures> {
        const SPAN: Duration = Duration::from_millis(300);
        self.shares.cluster.world.run_for(warm_up);
        let other_iops =
            self.shares.measure_all(SPAN, |_| Ok(()))?[first..].iter().map(|rate| rate.iops).sum();
        let streams = self.shares.streams.borrow();
        let latencies = streams[..first].iter().flat_map(|stream| &stream.latencies);
        Ok(Figures {
            first: Rate::of(latencies.copied().collect(), SPAN),
            other_iops,
            target_ms: 0.0,
        })
    }
}
