//! Hosts that break the protocol, stall, or send random bytes.

use super::*;
use crate::spec::{Connect, Fields, Status, admin, fabrics, nvm, property};
use crate::tcp::pdu::{Data, Digests, Fault, Init, Pdu};
use crate::tcp::{Reader, Writer};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

const BOTH: Digests = Digests { header: true, data: true };

fn encode(digests: Digests, pdu: Pdu) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.agree(Init { digests, alignment: 4, limit: 0 });
    writer.write(pdu);
    writer.take().concat()
}

fn capsule(command: Command) -> Vec<u8> {
    encode(BOTH, Pdu::Command(command, Bytes::new().into()))
}

fn connect_capsule(controller: u16, queue: u16) -> Vec<u8> {
    let identity = options().identity;
    let connect = Connect {
        identity,
        controller,
        queue,
        entries: 256,
        has_flow_control: true,
        keep_alive_ms: 4000,
    };
    let (command, data) = connect.encode();
    encode(BOTH, Pdu::Command(command.with_data(data.len(), true), data.into()))
}

impl World {
    /// Opens a connection with digests, on which the test sends bytes of its own.
    fn open_raw(&mut self) -> u64 {
        let id = RAW + self.sockets.len() as u64;
        self.accept(id);
        self.send(
            id,
            &encode(BOTH, Pdu::InitRequest(Init { digests: BOTH, alignment: 32, limit: 0 })),
        );
        assert!(matches!(self.pdus(id)[..], [Pdu::InitResponse(Init { digests: BOTH, .. })]));
        id
    }

    fn pdus(&mut self, id: u64) -> Vec<Pdu> {
        self.settle();
        let (sent, mut reader) = (&mut self.sockets.get_mut(&id).unwrap().sent, Reader::default());
        reader.digests = BOTH;
        std::iter::from_fn(|| reader.next(sent, 0, usize::MAX).unwrap()).collect()
    }

    fn exchange(&mut self, id: u64, bytes: &[u8]) -> Completion {
        self.send(id, bytes);
        match self.pdus(id)[..] {
            [.., Pdu::Response(completion)] => completion,
            ref other => panic!("{other:?}"),
        }
    }

    fn open_raw_admin(&mut self) -> u64 {
        let id = self.open_raw();
        assert!(self.exchange(id, &connect_capsule(0xffff, 0)).status.is_success());
        let enable =
            Command::fabrics(fabrics::PROPERTY_SET).with_dword(11, property::CONFIGURATION);
        assert!(self.exchange(id, &capsule(enable.with_dword(12, 1))).status.is_success());
        id
    }
}

#[test]
fn a_digest_is_the_standard_crc32c() {
    let pdu = encode(BOTH, Pdu::Command(Command::new(1, 1), Bytes::from(vec![0; 32]).into()));
    // RFC 3720, B.4.
    assert_eq!(pdu[pdu.len() - 4..], [0xaa, 0x36, 0x91, 0x8a]);
}

#[test]
fn a_malformed_pdu_ends_only_its_own_connection() {
    let mut world = World::new(&served());
    world.connect(Options { digests: BOTH, ..options() }).unwrap();
    let good = capsule(Command::new(admin::KEEP_ALIVE, 0));
    let with = |at: usize, byte| [&good[..at], &[byte], &good[at + 1..]].concat();
    let payload = |len| Bytes::from(vec![0; len]).into();
    let data =
        Data { id: 0, tag: 0, offset: 0, is_last: true, is_success: false, payload: payload(4) };
    for (bytes, fault) in [
        (with(0, 8), Fault::InvalidField(0)),
        (with(1, 0), Fault::InvalidField(1)),
        (with(2, 24), Fault::InvalidField(2)),
        (with(4, 8), Fault::InvalidField(4)),
        (with(20, 1), Fault::HeaderDigest(good.u32_at(72))),
        (encode(BOTH, Pdu::Command(Command::new(1, 1), payload(16388))), Fault::LimitExceeded),
        (encode(BOTH, Pdu::HostData(data)), Fault::Sequence),
        (encode(BOTH, Pdu::Ready { id: 0, tag: 0, offset: 0, len: 1 }), Fault::Sequence),
    ] {
        let id = world.open_raw();
        world.send(id, &bytes);
        assert_eq!(world.pdus(id), [Pdu::ControllerTerminate(fault)]);
        assert!(world.sockets[&id].is_closed);
    }
    assert_eq!(world.run(1, Command::new(nvm::FLUSH, u32::MAX), &[]).0.status, Status::SUCCESS);
}

#[test]
fn a_wrong_data_digest_fails_only_its_command() {
    let mut world = World::new(&served());
    let (id, good) = (world.open_raw(), connect_capsule(0xffff, 0));
    let mut bad = good.clone();
    bad[100] ^= 1;
    assert_eq!(world.exchange(id, &bad).status, Status::TRANSIENT_TRANSPORT_ERROR);
    assert_eq!(world.exchange(id, &good).status, Status::SUCCESS);
}

#[test]
fn nothing_runs_before_connect_and_authentication() {
    let mut served = served();
    let key = "DHHC-1:00:Ee89JQfpA214nIJoVypo1PilOHtEIpmSxA9YyyaiC6VcT5JF:".parse().ok();
    let mut world = World::new(&served);
    let controller = world.connect(options()).unwrap().u16_at(78);
    subsystem(&mut served).hosts.get_mut(HOST).unwrap().key = key;
    world.configure(&served);
    let flush = capsule(Command::new(nvm::FLUSH, u32::MAX));
    for (controller, queue) in [(0xffff, 0), (controller, 1)] {
        let id = world.open_raw();
        assert_eq!(world.exchange(id, &flush).status, Status::SEQUENCE_ERROR);
        assert_ne!(
            world.exchange(id, &connect_capsule(controller, queue)).result
                & Connect::MUST_AUTHENTICATE,
            0
        );
        assert_eq!(world.exchange(id, &flush).status, Status::AUTHENTICATION_REQUIRED);
        world.wait(29, false);
        assert!(!world.sockets[&id].is_closed, "the keep-alive timer has not started");
        world.wait(2, false);
        assert!(world.sockets[&id].is_closed);
    }
}

#[test]
fn connections_that_never_connect_do_not_lock_a_host_out() {
    let mut world = World::new(&served());
    (RAW..RAW + 600).for_each(|id| world.accept(id));
    world.connect(options()).unwrap();
    assert!(world.sockets.range(RAW..).filter(|(_, socket)| !socket.is_closed).count() <= 512);
}

#[test]
fn a_host_that_never_reads_holds_bounded_memory() {
    let mut world = World::new(&served());
    let id = world.open_raw_admin();
    world.is_read = false;
    let large = Command::new(admin::IDENTIFY, 0).with_dword(10, 1).with_data(1 << 20, false);
    world.send(id, &capsule(large).repeat(40));
    world.settle();
    assert_eq!(world.sockets[&id].sent.len() >> 20, 32);

    let id = world.open_raw_admin();
    world.send(id, &capsule(Command::new(admin::KEEP_ALIVE, 0)).repeat(2000));
    assert!(world.pdus(id).len() < 600 && !world.sockets[&id].unread.is_empty());
}

/// Replays what a host has sent, with bytes changed at random. `NVMEOF_FUZZ_ROUNDS` sets the number of rounds.
#[test]
fn mutated_streams_cause_no_panic() {
    let mut served = served();
    let key = "DHHC-1:00:Ee89JQfpA214nIJoVypo1PilOHtEIpmSxA9YyyaiC6VcT5JF:".parse().ok();
    let secrets = Host { key: key.clone(), controller_key: key };
    let mut recordings = Vec::new();
    for secrets in [Host::default(), secrets] {
        subsystem(&mut served).hosts.insert(HOST.into(), secrets.clone());
        let mut world = World::new(&served);
        world.connect(Options { secrets, io_queues: 1, ..options() }).unwrap();
        for opcode in 0..0x1a {
            let (command, data) = (Command::blocks(opcode, 1, 4, 1).with_dword(11, 4), [0; 512]);
            for queue in [0, 1] {
                world.submit(
                    queue,
                    command.with_data(512, false),
                    &data[..usize::from(opcode & 1) * 512],
                );
            }
        }
        world.submit(1, Command::blocks(nvm::WRITE, 1, 0, 40), &[0; 40 * 512]);
        world.settle();
        recordings.push((served.clone(), [0, 1].map(|id| world.sockets[&id].history.clone())));
    }
    let rounds = std::env::var("NVMEOF_FUZZ_ROUNDS").map_or(600, |rounds| rounds.parse().unwrap());
    let mut answered = 0;
    for seed in 0..rounds {
        let random = &mut ChaCha8Rng::seed_from_u64(seed);
        // An authentication is slow, so few rounds have one.
        let (served, streams) = &recordings[usize::from(seed % 20 == 0)];
        let mut world = World::new(served);
        for (id, stream) in (RAW..).zip(streams) {
            world.accept(id);
            world.settle();
            for pdu in split(stream) {
                world.send(id, &mutated(pdu, random));
                world.settle();
            }
        }
        answered += world.sockets[&(RAW + 1)].sent.len();
        world.host = None;
        world.wait(1, true);
    }
    assert!(answered as u64 > 200 * rounds, "most rounds reach the I/O commands");
}

fn split(mut stream: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || stream.split_off(..stream.get(..8)?.u32_at(4) as usize))
}

/// The set-up and the framing are changed seldom, because that ends a round early.
fn mutated(pdu: &[u8], random: &mut ChaCha8Rng) -> Vec<u8> {
    let mut pdu = pdu.to_vec();
    let is_setup = pdu[0] != 4 || pdu[8] == fabrics::OPCODE;
    while random.next_u32() % 100 < if is_setup { 6 } else { 60 } {
        let first = if random.next_u32().is_multiple_of(100) || is_setup { 0 } else { 8 };
        let at = first + random.next_u32() as usize % (pdu.len().min(160) - first);
        let value = [0, 0xff, 1, random.next_u32() as u8][random.next_u32() as usize % 4];
        let len = [1, 1, 4, 8][random.next_u32() as usize % 4].min(pdu.len() - at);
        pdu[at..at + len].fill(value);
    }
    pdu
}
