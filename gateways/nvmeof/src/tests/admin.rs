//! Access, authentication, discovery, events, keep-alive, and the checks of I/O commands.

use super::*;
use crate::auth::Failure;
use crate::spec::{Fields, Fuse, Status, admin, fabrics, nvm, property};
use nvmeof_config::{DISCOVERY_NQN, Secret};

/// Printed by nvme-cli. The second is bound to an NQN with SHA-384.
fn secrets() -> [Option<Secret>; 2] {
    [
        "DHHC-1:00:Ee89JQfpA214nIJoVypo1PilOHtEIpmSxA9YyyaiC6VcT5JF:",
        "DHHC-1:02:XBlaQ29OQg8CGTI4actljHzVeB3RFP/6oop10I4aJ9VzrS/5xBosOQAVELlGoln6ysgIog==:",
    ]
    .map(|text| Some(text.parse().unwrap()))
}

fn connected() -> World {
    let mut world = World::new(&served());
    world.connect(options()).unwrap();
    world
}

fn log(world: &mut World, id: u32, len: u32) -> Bytes {
    let command = Command::new(admin::GET_LOG_PAGE, 0).with_dword(10, id | (len / 4 - 1) << 16);
    let (completion, data) = world.run(0, command.with_data(len as usize, false), &[]);
    assert_eq!(completion.status, Status::SUCCESS);
    data
}

fn ask_for_events(world: &mut World) {
    let enable = Command::new(admin::SET_FEATURES, 0).with_dword(10, 0x0b).with_dword(11, u32::MAX);
    assert_eq!(world.run(0, enable, &[]).0.status, Status::SUCCESS);
    world.submit(0, Command::new(admin::EVENT_REQUEST, 0), &[]);
}

#[test]
fn only_an_admitted_host_connects_and_only_at_a_listener() {
    let mut served = served();
    let mut world = World::new(&served);
    let identify = world.connect(options()).unwrap();
    assert_eq!(&identify[4..24], b"KERMES1             ");
    assert_eq!(identify.u16_at(78) / 4094, served.slot);

    subsystem(&mut served).hosts.clear();
    world.configure(&served);
    assert_eq!(world.event(), Some(Event::Failed(Error::Closed(CloseReason::Eof))));
    assert_eq!(world.connect(options()), Err(Error::Refused(Status::INVALID_HOST)));
    subsystem(&mut served).allow_any_host = true;
    world.configure(&served);
    world.connect(options()).unwrap();
    let identity = Identity { host: String::new(), ..options().identity };
    world.connect(Options { identity, ..options() }).unwrap();

    served.gateway = "b".into();
    world.configure(&served);
    assert_eq!(world.connect(options()), Err(Error::Refused(Status::NO_SUCH_SUBSYSTEM)));
    assert!(Status::INVALID_HOST.may_retry() && Status::NO_SUCH_SUBSYSTEM.may_retry());
}

#[test]
fn both_ends_must_know_their_secrets() {
    let [one, other] = secrets();
    let mut served = served();
    let host = Host { key: one.clone(), controller_key: other.clone() };
    subsystem(&mut served).hosts.insert(HOST.into(), host);
    let mut world = World::new(&served);
    let refused = Err(Error::Authentication(Failure::Secret));
    for (key, controller_key, expected) in [
        (&one, &other, Ok(())),
        (&one, &None, Ok(())),
        (&other, &None, refused),
        (&None, &None, refused),
        (&one, &one, refused),
    ] {
        let secrets = Host { key: key.clone(), controller_key: controller_key.clone() };
        assert_eq!(
            world.connect(Options { secrets, io_queues: 1, ..options() }).map(drop),
            expected
        );
    }
}

#[test]
fn discovery_lists_the_subsystems_of_its_host_and_announces_changes() {
    let mut served = served();
    let mut world = World::new(&served);
    let identity = Identity { subsystem: DISCOVERY_NQN.into(), ..options().identity };
    world.connect(Options { identity, io_queues: 0, ..options() }).unwrap();
    let page = log(&mut world, 0x70, 2048);
    assert_eq!(page.u64_at(8), 1);
    assert!(
        page[1024 + 32..].starts_with(b"4420 ") && page[1024 + 512..].starts_with(b"127.0.0.1 ")
    );
    assert_eq!(page[1024 + 3] & 3, 0, "any mention of a secure channel makes a host try TLS");
    assert!(page[1024 + 256..].starts_with(SUBSYSTEM.as_bytes()));

    ask_for_events(&mut world);
    subsystem(&mut served).namespaces.clear();
    world.configure(&served);
    assert_eq!(world.event(), None);
    subsystem(&mut served).hosts.clear();
    world.configure(&served);
    assert_eq!(world.completion().0.result, 0x70_f0_02);
    assert_eq!(log(&mut world, 0x70, 1024).u64_at(8), 0);
}

#[test]
fn a_shutdown_or_a_reset_ends_event_requests_without_completions() {
    let mut world = World::new(&served());
    let set = Command::fabrics(fabrics::PROPERTY_SET).with_dword(11, property::CONFIGURATION);
    world.connect(Options { io_queues: 0, ..options() }).unwrap();
    // There are more rounds than a queue has entries, so each request must also have freed its own.
    for disable in [0x46_4001, 0].repeat(130) {
        ask_for_events(&mut world);
        for value in [disable, 0x46_0001] {
            assert_eq!(world.run(0, set.with_dword(12, value), &[]).0.status, Status::SUCCESS);
            assert_eq!(world.event(), None);
        }
    }
}

#[test]
fn a_resize_is_announced_once_until_its_log_is_read() {
    let (mut world, mut served) = (connected(), served());
    ask_for_events(&mut world);
    let mut resize = |world: &mut World, bytes| {
        subsystem(&mut served).namespaces.get_mut(&1).unwrap().size_bytes = bytes;
        world.configure(&served);
    };
    resize(&mut world, 2 << 30);
    assert_eq!(world.completion().0.result, 0x04_00_02);
    world.submit(0, Command::new(admin::EVENT_REQUEST, 0), &[]);
    resize(&mut world, 3 << 30);
    assert_eq!(world.event(), None);
    assert_eq!(log(&mut world, 0x04, 4096)[..8], [1, 0, 0, 0, 0, 0, 0, 0]);
    let identify = Command::new(admin::IDENTIFY, 1).with_data(4096, false);
    assert_eq!(world.run(0, identify, &[]).1.u64_at(0), (3 << 30) / 512);
    resize(&mut world, 4 << 30);
    assert_eq!(world.completion().0.result, 0x04_00_02);
}

#[test]
fn the_range_of_valid_ids_grows_with_the_namespaces() {
    for (id, highest) in [(1, 4096), (4096, 8192), (u32::MAX - 2, u32::MAX - 2)] {
        let mut served = served();
        let namespaces = &mut subsystem(&mut served).namespaces;
        *namespaces = [(id, namespaces[&1].clone())].into();
        let mut world = World::new(&served);
        let controller = world.connect(options()).unwrap();
        assert_eq!((controller.u32_at(516), controller.u32_at(540)), (highest, 4096));
        let mut identify = |id, kind| {
            let command = Command::new(admin::IDENTIFY, id).with_dword(10, kind);
            world.run(0, command.with_data(4096, false), &[])
        };
        assert_eq!(identify(id, 0).1.u64_at(0), (1 << 30) / 512);
        assert_eq!((identify(0, 2).1.u32_at(0), identify(id, 2).1.u32_at(0)), (id, 0));
        assert_eq!(identify(highest + 1, 0).0.status, Status::INVALID_NAMESPACE);
    }
}

#[test]
fn a_gateway_without_the_cluster_sends_its_hosts_elsewhere() {
    let read = Command::blocks(nvm::READ, 1, 0, 1).with_data(512, false);
    let cut_off = Served { is_cut_off: true, ..served() };
    let mut world = connected();
    ask_for_events(&mut world);
    world.configure(&cut_off);
    assert_eq!(world.completion().0.result, 0x0c_03_02);
    assert_eq!(log(&mut world, 0x0c, 64)[32], 3);
    assert_eq!(world.run(1, read, &[]).0.status, Status::PATH_INACCESSIBLE);

    world.configure(&served());
    world.submit(1, read, &[]);
    world.wait(20, false);
    assert!(!matches!(world.event(), Some(Event::Failed(_))), "the command waits for the cluster");
    world.configure(&cut_off);
    assert_eq!(world.event(), Some(Event::Failed(Error::Closed(CloseReason::Eof))));
}

#[test]
fn a_core_dials_again_when_its_gateway_has_the_cluster_back() {
    let monitors = vec![types::EntityAddrVec::of_monitor(ADDRESS)];
    let config = objecter::ClientConfig { monitors, ..client_config() };
    let mut core = Gateway::new(CoreId(0), 1, config, [0; 32]);
    let mut dials = |input| {
        let mut effects = Vec::new();
        core.handle(Now::default(), input, &mut effects);
        core.end_of_turn(Now::default(), &mut effects);
        effects.iter().any(|effect| matches!(effect, Effect::Connect { .. }))
    };
    assert!(dials(Input::Start));

    let dialled = [false, true, true, false, false].map(|is_cut_off| {
        let msg = Hop::Configure(Box::new(Served { is_cut_off, ..served() }));
        dials(Input::Hop { from: CoreId(1), msg })
    });
    assert_eq!(dialled, [false, false, false, true, false]);
}

#[test]
fn all_queues_end_before_a_silent_host_would_give_them_up() {
    let mut world = connected();
    world.wait(20, false);
    assert_eq!(world.event(), None);
    world.wait(4, true);
    assert!(world.sockets.values().all(|socket| !socket.is_closed));
    world.host = None;
    world.wait(1, true);
    assert!(world.sockets.values().all(|socket| socket.is_closed));
    world.wait(1, true);
    assert!(world.cores.iter().all(|core| core.next_deadline() == types::Instant::NEVER));
}

#[test]
fn a_host_may_take_longer_than_its_keep_alive_timeout_to_connect_its_queues() {
    // Over RDMA, Linux creates all queue pairs before it connects the first queue.
    let mut world = World::new(&served());
    world.connect_delays = [0, 20, 3, 3, 3].into();
    world.connect(Options { io_queues: 4, ..options() }).unwrap();
    world.host = None;
    world.wait(4, true);
    assert!(world.sockets.values().all(|socket| !socket.is_closed));
    // With I/O queues the usual timeout holds, although the host has never sent a Keep Alive.
    world.wait(1, true);
    assert!(world.sockets.values().all(|socket| socket.is_closed));
}

#[test]
fn invalid_io_commands_get_their_statuses() {
    let (mut world, blocks) = (connected(), (1 << 30) / 512);
    let read = |namespace, first, len| {
        Command::blocks(nvm::READ, namespace, first, 2).with_data(len, false)
    };
    for (command, len, status) in [
        (read(2, 0, 1024), 0, Status::INVALID_NAMESPACE),
        (read(1, blocks - 1, 1024), 0, Status::LBA_OUT_OF_RANGE),
        (read(1, u64::MAX, 1024), 0, Status::LBA_OUT_OF_RANGE),
        (read(1, 0, 512), 0, Status::INVALID_SGL_LENGTH),
        (read(1, 0, 2 << 20), 0, Status::INVALID_FIELD),
        (Command::blocks(nvm::WRITE, 1, blocks, 256), 256 * 512, Status::LBA_OUT_OF_RANGE),
        (Command::blocks(nvm::WRITE, 1, 0, 1).with_fuse(Fuse::Second), 512, Status::MISSING_FUSED),
        (Command::new(0x80, 1), 0, Status::INVALID_OPCODE),
        (Command::new(nvm::FLUSH, u32::MAX), 0, Status::SUCCESS),
    ] {
        assert_eq!(world.run(2, command, &vec![0; len]).0.status, status, "{command:?}");
    }
    let mut served = served();
    subsystem(&mut served).namespaces.get_mut(&1).unwrap().read_only = true;
    world.configure(&served);
    assert_eq!(
        world.run(1, Command::blocks(nvm::WRITE_ZEROES, 1, 0, 1), &[]).0.status,
        Status::WRITE_PROTECTED
    );
}

#[test]
fn a_fused_pair_waits_through_other_commands() {
    let mut world = connected();
    let compare =
        world.submit(1, Command::blocks(nvm::COMPARE, 1, 0, 1).with_fuse(Fuse::First), &[0; 512]);
    assert_eq!(world.run(1, Command::new(nvm::FLUSH, u32::MAX), &[]).0.status, Status::SUCCESS);
    // The two ranges differ, so the pair is refused without a cluster.
    let write =
        world.submit(1, Command::blocks(nvm::WRITE, 1, 1, 1).with_fuse(Fuse::Second), &[0; 512]);
    for id in [compare, write] {
        let completion = world.completion().0;
        assert_eq!((completion.id, completion.status), (id, Status::INVALID_FIELD));
    }
}
