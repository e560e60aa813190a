//! Two rooms and a tiebreaker in stretch mode. [`losses`] has what happens to them.

mod losses;

use super::guest::Guest;
use super::outage::{Spared, both_ways};
use super::watch::Mode;
use super::{Checked, Job, SECOND, Site};
use crate::chance::Chance;
use crate::cluster::Outcome;
use crate::plan::{Plan, Rooms};
use crate::probe::Probe;
use crate::world::ProcessId;
use bytes::Bytes;
use crush::CrushMap;
use objecter::{Completion, Request};
use osd::pg::executed::WINDOW;
use osd::pg::log::KEPT;
use serde_json::{Value, json};
use std::time::Duration;
use types::bound::Shrunk;
use types::enc::Encode;
use types::node::LogLevel;

/// The longest time for which a write may wait at the loss of a room or of the link.
const PAUSE_MAX: Duration = Duration::from_secs(10);

const RULE: &str = "rule rooms {\nid 1\ntype replicated\nmin_size 1\nmax_size 10\nstep take default\n\
    step choose firstn 0 type room\nstep chooseleaf firstn 2 type host\nstep emit\n}\n";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Room {
    A,
    B,
}

impl Room {
    const BOTH: [Self; 2] = [Self::A, Self::B];

    fn other(self) -> Self {
        Self::BOTH[1 - self as usize]
    }

    fn name(self) -> &'static str {
        Rooms::NAMES[self as usize]
    }
}

/// What a world has, and how its operator sets it up.
#[derive(Debug, Clone, Copy)]
struct Layout {
    rooms: Rooms,
    mons: usize,
    /// The index of that monitor. The first one would lead a cluster without stretch mode.
    tiebreaker: usize,
    preferred: Option<Room>,
    /// Only monitors and the operator reach the tiebreaker.
    hides_tiebreaker: bool,
    /// The clients write before stretch mode is enabled.
    has_data: bool,
    has_gateways: bool,
    /// PG logs are so short that an OSD which was away needs a backfill.
    has_short_logs: bool,
}

impl Layout {
    fn draw(chance: &mut Chance) -> Self {
        let (hosts_per_room, osds_per_host) =
            *chance.pick(&[(2, 1), (2, 1), (3, 1), (2, 2), (2, 1), (3, 1), (2, 2), (3, 2)]);
        let mons = *chance.pick(&[3, 5]);
        Self {
            rooms: Rooms { hosts_per_room, osds_per_host },
            mons,
            tiebreaker: if chance.once_in(2) { 0 } else { chance.within(1..mons as u64) as usize },
            preferred: *chance.pick(&[None, None, Some(Room::A), Some(Room::B)]),
            hides_tiebreaker: chance.once_in(3),
            has_data: chance.once_in(2),
            has_gateways: chance.once_in(6),
            has_short_logs: chance.once_in(4),
        }
    }

    fn hosts(self, room: Room) -> Vec<usize> {
        let count = self.rooms.hosts_per_room as usize;
        (room as usize * count..).take(count).collect()
    }

    /// The monitors of a room, by their index. They run on its first hosts.
    fn monitors(self, room: Room) -> Vec<usize> {
        let others = (0..self.mons).filter(|index| *index != self.tiebreaker);
        others.skip(room as usize).step_by(2).collect()
    }
}

pub fn run(seed: u64, log: LogLevel) -> Outcome {
    let mut chance = Chance::new(seed ^ 0x0072_6f6f_6d73);
    let layout = Layout::draw(&mut chance);
    let Rooms { hosts_per_room, osds_per_host } = layout.rooms;
    let plan = Plan {
        osds: 2 * hosts_per_room * osds_per_host,
        rooms: Some(layout.rooms),
        pg_num: *chance.pick(&[1, 2, 4, 8]),
        mons: layout.mons,
        ..super::plan(seed, &mut chance)
    };
    let _shrunk = layout.has_short_logs.then(|| shorten_logs(&mut chance));

    super::run_story(seed, log, &plan, osds_per_host, |site| {
        site.note(&format!("{layout:?}, {} PGs", plan.pg_num));
        populate(site, layout)?;
        if layout.has_data {
            site.start_clients();
            site.warm_up()?;
        }
        stretch(site, layout)?;

        site.start_clients();
        for _ in 0..site.chance.within(1..3) {
            losses::play_round(site, layout)?;
            if site.has_stretched_grace {
                break;
            }
        }
        read_in_own_room(site, layout)
    })
}

/// Shrinks the bounds so that logs are short. PGs remember all requests, so no write gets EIO.
fn shorten_logs(chance: &mut Chance) -> Shrunk {
    let mut draws = std::iter::repeat_with(|| Shrunk::by(chance.word()));
    draws.find(|_| KEPT.get() <= 8 && WINDOW.get() == WINDOW.value).expect("the draws do not end")
}

/// Puts the monitors and clients on their hosts.
fn populate(site: &mut Site, layout: Layout) -> Checked {
    site.await_pool()?;
    for room in Room::BOTH {
        let hosts = layout.hosts(room);
        for (host, monitor) in hosts.iter().zip(layout.monitors(room)) {
            site.hosts[*host].processes.push(site.cluster.mons[monitor].host);
        }
        let location = format!("room={}", room.name());
        site.add_tenant(hosts[0], Job::Writes, location.clone());
        site.add_tenant(hosts[1], Job::Writes, location);

        // A client that names only its host is in the room of that.
        let host = *site.chance.pick(&hosts);
        site.add_tenant(host, Job::Reads, format!("host=host{host}"));
    }
    if layout.has_gateways {
        let room = *site.chance.pick(&Room::BOTH);
        site.add_gateways(Room::BOTH.map(|room| layout.hosts(room)[0]), layout.hosts(room)[1])?;
    }

    if layout.hides_tiebreaker {
        let mut others = site.processes_of(&Vec::from_iter(0..site.hosts.len()));
        others.retain(|process| site.cluster.mons.iter().all(|mon| mon.host != *process));
        site.hidden = both_ways(&[site.cluster.mons[layout.tiebreaker].host], &others);
        site.cluster.world.silence(site.hidden.clone());
        // All have left it before the first loss.
        site.pass(4 * SECOND)?;
    }
    Ok(())
}

/// Enables stretch mode by the commands of Ceph's manual.
fn stretch(site: &mut Site, layout: Layout) -> Checked {
    site.announce("stretch mode is enabled".into());
    let (onset, probe) = (site.onset(), Probe::start(&mut site.cluster)?);
    let crush = with_rule(site.watch.map().crush.clone())?;
    let with_input =
        |cmd: Value, input: Bytes| Request::Command { cmd: cmd.to_string(), input: input.into() };
    let set_rule = with_input(json!({ "prefix": "osd setcrushmap" }), crush.to_vec().into());
    let others = commands(site, layout).into_iter().map(|cmd| with_input(cmd, Bytes::new()));

    for request in [set_rule].into_iter().chain(others) {
        match &probe.run(&mut site.cluster, [request.clone()])?[..] {
            [Completion::Command { result: 0, .. }] => {}
            other => return Err(format!("{request:?} ends with {other:?}")),
        }
    }
    site.cluster.world.kill(probe.host);

    site.wait("the mode is healthy", |site| site.watch.mode() == Mode::Healthy)?;
    site.watch.leader = None;
    site.tiebreaker = Some(site.cluster.mons[layout.tiebreaker].host);
    // The first loss may meet PGs that still move.
    if site.chance.once_in(2) {
        site.wait_until_well()?;
    }
    site.start_clients();
    let hosts = (0..site.hosts.len()).collect();
    site.check(&onset, &Spared { hosts, excused: Vec::new(), pause_max: PAUSE_MAX })
}

/// Adds [`RULE`] as `crushtool` would. The text form rounds the weights of small devices to 0.
fn with_rule(mut crush: CrushMap) -> Checked<CrushMap> {
    let root = crush.item_id("default").ok_or("there is no root")?;
    crush.set_subtree_weight(root, maps::WEIGHT_IN).map_err(|error| error.to_string())?;
    CrushMap::from_text(&(crush.to_text() + RULE)).map_err(|error| error.to_string())
}

fn commands(site: &Site, layout: Layout) -> Vec<Value> {
    let name = |monitor: usize| &site.cluster.mons[monitor].name;
    let locate = |monitor: usize, room: &str| json!({ "prefix": "mon set_location", "name": name(monitor), "args": [format!("room={room}")] });

    let mut commands =
        vec![json!({ "prefix": "mon set election_strategy", "strategy": "connectivity" })];
    for room in Room::BOTH {
        commands.extend(layout.monitors(room).into_iter().map(|it| locate(it, room.name())));
    }
    commands.push(locate(layout.tiebreaker, "elsewhere"));
    commands.push(json!({
        "prefix": "mon enable_stretch_mode",
        "tiebreaker_mon": name(layout.tiebreaker),
        "new_crush_rule": "rooms",
        "dividing_bucket": "room",
    }));
    let prefer = |room: Room| json!({ "prefix": "mon set_preferred_room", "name": room.name() });
    commands.extend(layout.preferred.map(prefer));
    commands
}

fn osds_of(site: &Site, hosts: &[usize]) -> Vec<ProcessId> {
    let osds = hosts.iter().flat_map(|host| site.hosts[*host].osds.clone());
    osds.map(|osd| site.cluster.osds[osd as usize].host).collect()
}

/// Each reader reads all logs and snapshots while it cannot reach the OSDs of the other room.
fn read_in_own_room(site: &mut Site, layout: Layout) -> Checked {
    site.announce("the readers stay in their rooms".into());
    site.stop_clients()?;
    // The readers start again, because they avoid a replica that was late.
    let readers = site.tenants.iter().filter(|tenant| tenant.job == Job::Reads);
    let readers = Vec::from_iter(readers.map(|tenant| tenant.process));
    readers.iter().for_each(|reader| site.cluster.world.kill(*reader));
    site.start_clients();
    site.wait("the readers connect", |site| site.guests().all(Guest::is_connected))?;
    site.stop_clients()?;
    site.wait_until_well()?;

    let mut silent = site.hidden.clone();
    for (room, reader) in Room::BOTH.into_iter().zip(readers) {
        silent.extend(both_ways(&[reader], &osds_of(site, &layout.hosts(room.other()))));
    }
    site.cluster.world.silence(silent);
    site.read_all();
    site.wait("the own room serves all reads", |site| site.guests().all(Guest::is_idle))?;
    site.cluster.world.silence(site.hidden.clone());
    Ok(())
}
