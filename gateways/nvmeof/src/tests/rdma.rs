//! Hosts that use NVMe/RDMA. The test is their device.

use super::*;
use crate::flow::QUEUE_ENTRIES_MAX;
use crate::rdma::{Arrival, WORK_REQUESTS_MAX, Work};
use crate::spec::{Connect, Fields, Status, admin, fabrics, nvm, property};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const ADMIN: u64 = 1;
const IO: u64 = 2;
const KEY: u32 = 0x1122_3344;
const MEMORY: u64 = 0xffff_8880_0000_1000;

fn world() -> World {
    let mut served = served();
    let listener = Listener { gateway: "a".into(), transport: Transport::Rdma, address: ADDRESS };
    subsystem(&mut served).listeners = [listener].into();
    World::new(&served)
}

/// The private data of a request, as InfiniBand pads it.
fn private_data(format: u16, receives: u16, last: u16) -> Vec<u8> {
    let mut data = [format, 0, receives, last].map(u16::to_le_bytes).concat();
    data.resize(56, 0);
    data
}

/// Describes `len` bytes in the host's memory, as Linux does.
fn keyed(mut command: Command, len: usize) -> Command {
    command.0.set(24, MEMORY.to_le_bytes());
    command.0.set(32, &(len as u32).to_le_bytes()[..3]);
    command.0.set(35, KEY.to_le_bytes());
    command.0[39] = 0x4f;
    command
}

fn identify() -> Command {
    keyed(Command::new(admin::IDENTIFY, 0).with_dword(10, 1), 4096)
}

fn completion(works: &[Work]) -> Completion {
    match works {
        [Work::Respond { completion, .. }] => Completion::decode(completion),
        other => panic!("{other:?}"),
    }
}

impl World {
    fn arrive(&mut self, id: u64, arrival: Arrival) -> Vec<Work> {
        let core = id as usize % 2;
        self.cores[core].on_rdma(self.now, ConnId(id | ConnId::ACCEPTED), arrival);
        self.inputs.push_back((core, Input::Tick));
        self.settle();
        self.work(id)
    }

    fn work(&mut self, id: u64) -> Vec<Work> {
        self.cores[id as usize % 2].take_rdma_work().map(|(_, work)| work).collect()
    }

    fn request(&mut self, id: u64, private_data: Vec<u8>, reads: u8) -> Vec<Work> {
        self.arrive(id, Arrival::Request { local: ADDRESS, peer: ADDRESS, private_data, reads })
    }

    fn capsule(&mut self, id: u64, command: Command, data: &[u8]) -> Vec<Work> {
        self.arrive(id, Arrival::Capsule([&command.0, data].concat().into()))
    }

    /// Sends a Connect command, whose data the gateway must read.
    fn connect_queue(&mut self, id: u64, controller: u16, queue: u16) -> Completion {
        self.request(id, private_data(0, 256, 255), 4);
        let identity = options().identity;
        let (entries, has_flow_control, keep_alive_ms) = (256, true, 0);
        let (command, data) =
            Connect { identity, controller, queue, entries, has_flow_control, keep_alive_ms }
                .encode();
        let works = self.capsule(id, keyed(command, data.len()), &[]);
        assert_eq!(works, [Work::Read { from: (MEMORY, KEY), len: 1024 }]);
        let completion = completion(&self.arrive(id, Arrival::Read(data)));
        self.arrive(id, Arrival::Sent);
        completion
    }

    /// Connects and enables a controller, and connects an I/O queue on the other core.
    fn associate(mut self) -> Self {
        let controller = self.connect_queue(ADMIN, Connect::NEW_CONTROLLER, 0).result as u16;
        let enable =
            Command::fabrics(fabrics::PROPERTY_SET).with_dword(11, property::CONFIGURATION);
        self.capsule(ADMIN, enable.with_dword(12, 1), &[]);
        self.arrive(ADMIN, Arrival::Sent);
        assert_eq!(self.connect_queue(IO, controller, 1).status, Status::SUCCESS);
        self
    }
}

#[test]
fn a_request_is_accepted_within_the_limits_or_rejected_with_its_status() {
    let mut world = world();
    for (id, last, offered, entries, reads) in [(1, 31, 4, 32, 4), (2, u16::MAX, 128, 256, 16)] {
        let mut accept = [0; 32];
        accept.set(2, u16::to_le_bytes(entries));
        let works = world.request(id, private_data(0, 32, last), offered);
        assert_eq!(works, [Work::Accept { private_data: accept, entries, reads }]);
    }
    for (request, reads, status) in [
        (vec![0; 31], 1, 1),
        (private_data(1, 32, 31), 1, 2),
        (private_data(0, 32, 0), 1, 4),
        (private_data(0, 0, 31), 1, 5),
        (private_data(0, 32, 31), 0, 7),
    ] {
        let private_data = [0, 0, status, 0];
        assert_eq!(world.request(3, request, reads), [Work::Reject { private_data }]);
    }
}

#[test]
fn a_listener_serves_only_its_own_transport() {
    let completion = World::new(&served()).connect_queue(ADMIN, Connect::NEW_CONTROLLER, 0);
    assert_eq!(completion.status, Status::NO_SUCH_SUBSYSTEM);
}

#[test]
fn data_is_written_to_the_hosts_key_which_is_revoked_if_the_host_asks() {
    let mut world = world().associate();
    for (kind, revoked) in [(0x4f, Some(KEY)), (0x40, None)] {
        let mut command = identify();
        command.0[39] = kind;
        let works = world.capsule(ADMIN, command, &[]);
        let [Work::Respond { data: Some((to, data)), invalidate, .. }] = &works[..] else {
            panic!("{works:?}")
        };
        assert_eq!((*to, data.len(), &data[24..30]), ((MEMORY, KEY), 4096, &b"Kermes"[..]));
        assert_eq!(*invalidate, revoked);
    }
}

#[test]
fn data_in_a_capsule_needs_no_read() {
    let mut world = world().associate();
    let write = Command::blocks(nvm::WRITE, 1, u64::MAX, 1);
    for (command, len, status) in [
        (write.with_data(512, true), 512, Status::LBA_OUT_OF_RANGE),
        (write.with_data(512, true), 511, Status::INVALID_SGL_LENGTH),
        (write.with_data(512, false), 0, Status::INVALID_SGL_TYPE),
    ] {
        assert_eq!(completion(&world.capsule(IO, command, &vec![0; len])).status, status);
    }
}

#[test]
fn reads_wait_for_the_hosts_limit() {
    let mut world = world().associate();
    let write = |id| keyed(Command::blocks(nvm::WRITE, 1, u64::MAX, 1).with_id(id), 512);
    let started: usize = (0..10).map(|id| world.capsule(IO, write(id), &[]).len()).sum();
    assert_eq!(started, 4);
    for id in 0..10 {
        let works = world.arrive(IO, Arrival::Read(vec![0; 512].into()));
        let (reads, response) = works.split_at(works.len() - 1);
        assert_eq!((reads.len(), completion(response).id), (usize::from(id < 6), id));
    }
}

#[test]
fn responses_wait_for_the_send_queue_and_leave_room_for_reads() {
    let mut world = world().associate();
    let mut works: Vec<_> =
        (0..100).flat_map(|id| world.capsule(ADMIN, identify().with_id(id), &[])).collect();
    assert_eq!(2 * works.len() + 16, WORK_REQUESTS_MAX);
    while works.len() < 100 {
        let next = world.arrive(ADMIN, Arrival::Sent);
        assert_eq!(usize::from(completion(&next).id), works.len());
        works.extend(next);
    }
}

#[test]
fn a_host_that_receives_nothing_is_disconnected() {
    let mut world = world().associate();
    let flush = Command::new(nvm::FLUSH, u32::MAX);
    let taken = (0..1000).position(|_| world.capsule(IO, flush, &[]) == [Work::Close]);
    assert!(matches!(taken, Some(count) if count > QUEUE_ENTRIES_MAX), "{taken:?}");
}

#[test]
fn a_short_capsule_ends_only_its_own_queue() {
    let mut world = world().associate();
    assert_eq!(world.arrive(IO, Arrival::Capsule(vec![0; 63].into())), [Work::Close]);
    assert_eq!(completion(&world.capsule(ADMIN, identify(), &[])).status, Status::SUCCESS);
}

#[test]
fn the_loss_of_the_admin_queue_closes_the_io_queues() {
    for reason in [None, Some("a work request has failed".into())] {
        let mut world = world().associate();
        assert_eq!(world.arrive(ADMIN, Arrival::Closed(reason)), []);
        assert_eq!(world.work(IO), [Work::Close]);
    }
}

#[test]
fn a_host_that_never_connects_is_disconnected() {
    let mut world = world();
    world.request(ADMIN, private_data(0, 32, 31), 1);
    world.wait(29, true);
    assert_eq!(world.work(ADMIN), []);
    world.wait(2, true);
    assert_eq!(world.work(ADMIN), [Work::Close]);
}

#[test]
fn random_capsules_cause_no_panic() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let mut transfers = 0;
    for _ in 0..20 {
        let mut world = world().associate();
        for id in [ADMIN, IO].repeat(100) {
            let mut command = if id == IO {
                keyed(Command::blocks(nvm::WRITE, 1, 0, 8), 4096)
            } else {
                identify()
            };
            for at in [0, 1, 32, 39, random.next_u32() as usize % Command::BYTES] {
                let choice = random.next_u32();
                if choice % 3 == 0 {
                    command.0[at] =
                        [0, 1, 2, 0x40, 0x5a, (choice >> 16) as u8][(choice >> 8) as usize % 6];
                }
            }
            let mut works = VecDeque::from(world.capsule(id, command, &[0; 100]));
            while let Some(work) = works.pop_front() {
                transfers += 1;
                works.extend(match work {
                    Work::Read { len, .. } => world.arrive(id, Arrival::Read(vec![0; len].into())),
                    _ => world.arrive(id, Arrival::Sent),
                });
            }
        }
    }
    assert!(transfers > 2000, "{transfers}");
}
