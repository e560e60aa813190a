//! Seeded sequences of commands, kills, reboots, moved disks, and hosts that are renamed, reinstalled or lost.
//!
//! Afterwards an operator who only follows the messages must get every disk running, and then remove every trace.
//! `HOST_SEEDS=N` runs more.

mod world;

use crate::add::decide as add;
use crate::retire::decide::{self as retire, Goal};
use world::{Add, DISKS, Data, HOSTS, Host, Retire, WEIGHT, World};

/// A running command. A replacement has both parts.
#[derive(Debug, Clone, Copy, Default)]
struct Command {
    retire: Option<Retire>,
    add: Option<Add>,
}

#[derive(Debug, Default)]
struct Sequence {
    seed: u64,
    state: u64,
    world: World,
    commands: [Command; HOSTS],
}

impl Drop for Sequence {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("seed {}: {:?}\n{:?}", self.seed, self.commands, self.world);
        }
    }
}

fn retirement(id: u32, goal: Goal, is_host_lost: bool) -> Retire {
    Retire { id, goal, is_host_lost, was_out: false, is_called_off: false }
}

impl Sequence {
    fn new(seed: u64) -> Self {
        let mut world = World::default();
        for at in 0..HOSTS {
            world.hosts[at] =
                Host { name: world.number(), address: world.number(), ..Host::default() };
        }
        world.disks.iter_mut().enumerate().for_each(|(at, disk)| disk.host = at % HOSTS);
        Self { seed, state: seed, world, commands: Default::default() }
    }

    fn random(&mut self, below: usize) -> usize {
        self.state = self.state.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        (self.state >> 33) as usize % below
    }

    fn event(&mut self) {
        let (disk, id) = (self.random(DISKS), self.random(5) as u32);
        let host = self.world.disks[disk].host;
        match self.random(60) {
            0 | 1 => self.commands[host] = Command::default(),
            2 => self.change_host(host),
            3 => {
                self.reboot(host);
                self.world.disks[disk].host = self.random(HOSTS);
            }
            4..10 => self.change_osd(id),
            10..16 => self.world.start_osds(),
            16..20 => self.world.recover(),
            _ => self.advance(host, disk, id),
        }
    }

    fn reboot(&mut self, host: usize) {
        self.commands[host] = Command::default();
        self.world.disks.iter_mut().for_each(|disk| disk.is_open &= disk.host != host);
        self.world.osds.values_mut().for_each(|osd| osd.up_on = osd.up_on.filter(|on| *on != host));
    }

    /// Reboots a host, perhaps with another name, another address or no files. With all three it is lost, and a new one has its disks.
    fn change_host(&mut self, at: usize) {
        self.reboot(at);
        let (changes, number) = (self.random(8), self.world.number());
        let host = &mut self.world.hosts[at];
        if changes & 1 != 0 {
            host.name = number;
        }
        if changes & 2 != 0 {
            host.address = number;
        }
        if changes & 4 != 0 {
            *host = Host { name: host.name, address: host.address, ..Host::default() };
        }
    }

    fn change_osd(&mut self, id: u32) {
        let choice = self.random(4);
        let Some(osd) = self.world.osds.get_mut(&id) else { return };
        let Some(uuid) = osd.uuid else { return };
        match (choice, osd.up_on) {
            (0, Some(host)) => {
                self.world.hosts[host].options.insert(id, uuid);
                self.world.central.insert(id);
            }
            (0, None) => {
                self.world.abandoned.extend((osd.data != Data::Drained).then_some(uuid));
                self.world.osds.remove(&id);
            }
            (1, Some(_)) if osd.data == Data::Replicas => osd.data = Data::OnlyCopies,
            // These monitors are of 0.4.0, and leave the weight to the command.
            _ => {
                osd.is_in = true;
                for job in self.commands.iter_mut().filter_map(|command| command.retire.as_mut()) {
                    job.is_called_off |= job.id == id && job.was_out;
                }
            }
        }
    }

    /// Performs a step of the host's command, or begins one.
    fn advance(&mut self, host: usize, disk: usize, id: u32) {
        let mut command = self.commands[host];
        if let Some(job) = &mut command.retire {
            match self.world.retire(host, job) {
                Ok(false) => {}
                Ok(true) => command.retire = None,
                Err(_) => command = Command::default(),
            }
        } else if let Some(job) = command.add {
            command.add = (self.world.add(job) == Ok(false)).then_some(job);
        } else {
            command = self.new_command(disk, id);
        }
        self.commands[host] = command;
    }

    fn new_command(&mut self, disk: usize, id: u32) -> Command {
        let (choice, encrypts, is_host_lost) =
            (self.random(4), self.random(2) == 0, self.random(3) == 0);
        let replace = |id, goal, encrypts| Command {
            retire: Some(retirement(id, goal, is_host_lost)),
            add: Some(Add { disk, encrypts, replaces: Some(id) }),
        };
        let own = self.world.disks[disk].label.map(|uuid| self.world.id_of(uuid));
        match (choice, own) {
            (0, _) => {
                Command { retire: Some(retirement(id, Goal::Remove, is_host_lost)), add: None }
            }
            (1, None) => replace(id, Goal::Replace, encrypts),
            (1, Some(Some(id))) if !self.world.disks[disk].is_encrypted => {
                replace(id, Goal::Rewrite, true)
            }
            _ => Command { retire: None, add: Some(Add { disk, encrypts, replaces: None }) },
        }
    }

    /// Repeats a step in a cluster that makes progress, until it returns true.
    fn finish(&mut self, mut step: impl FnMut(&mut World) -> bool) {
        let has_ended = (0..50).any(|_| {
            self.world.start_osds();
            self.world.recover();
            step(&mut self.world)
        });
        assert!(has_ended, "a command waits for ever, or its remedy does not work");
    }

    fn add_all(&mut self) {
        for disk in 0..DISKS {
            self.finish(|world| match world.add(Add { disk, encrypts: false, replaces: None }) {
                Ok(has_ended) => has_ended,
                Err(add::Refusal::Unfinished { id }) => {
                    let mut job = retirement(id, Goal::Remove, true);
                    for _ in 0..10 {
                        world.recover();
                        world.retire(world.disks[disk].host, &mut job).unwrap();
                    }
                    false
                }
                Err(add::Refusal::NotInMap) => {
                    world.wipe(disk);
                    false
                }
                Err(other) => panic!("disk {disk} {other}"),
            });
        }
        assert_eq!(self.world.osds.values().filter(|osd| osd.up_on.is_some()).count(), DISKS);
        assert!(
            self.world.osds.values().all(|osd| osd.saved_weight.unwrap_or(osd.weight) == WEIGHT)
        );
    }

    fn remove_all(&mut self) {
        let directories = self.world.hosts.iter().flat_map(|host| host.directories.keys());
        let ids: Vec<u32> = self.world.osds.keys().chain(directories).copied().collect();
        for (id, host) in ids.into_iter().flat_map(|id| (0..HOSTS).map(move |host| (id, host))) {
            let mut job = retirement(id, Goal::Remove, false);
            self.finish(|world| match world.retire(host, &mut job) {
                Ok(has_ended) => has_ended,
                Err(retire::Refusal::UpElsewhere { .. }) => true,
                Err(retire::Refusal::DownElsewhere { .. }) => {
                    job.is_host_lost = true;
                    false
                }
                Err(other) => panic!("osd.{id} {other}"),
            });
        }
        let is_bare = |host: &Host| {
            host.directories.is_empty() && host.options.is_empty() && host.units.is_empty()
        };
        assert!(self.world.osds.is_empty() && self.world.hosts.iter().all(is_bare));
        assert!(self.world.disks.iter().all(|disk| disk.label.is_none()));
    }
}

#[test]
fn no_needed_disk_is_erased_and_no_state_is_a_dead_end() {
    let seeds = std::env::var("HOST_SEEDS").map_or(300, |text| text.parse().unwrap());
    for seed in 0..seeds {
        let mut sequence = Sequence::new(seed);
        (0..sequence.random(1000)).for_each(|_| sequence.event());
        sequence.add_all();
        sequence.remove_all();
    }
}
