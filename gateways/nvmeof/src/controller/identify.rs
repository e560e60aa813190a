//! The data structures of the Identify command. Comments give the fields' names in the specification.

use super::events::{self, Event};
use crate::flow::{CAPSULE_DATA_MAX, QUEUE_ENTRIES_MAX, TRANSFER_BYTES_MAX};
use crate::spec::{ALL_NAMESPACES, Command, Completion, Fields, Status};
use nvmeof_config::{NAMESPACE_ID_MAX, NAMESPACES_MAX, Namespace, Subsystem};

const BYTES: usize = 4096;
/// NVMe 1.4.
pub const VERSION: u32 = 0x0001_0400;
pub const FIRMWARE: &str = env!("CARGO_PKG_VERSION");
/// All namespaces are in this ANA group, because a gateway reaches all of them or none.
pub const PATH_GROUP: u32 = 1;
/// The most blocks that one deallocation should cover. They are at most 32 objects of the default size, and a host may
/// send a whole queue of such commands at once.
const DEALLOCATE_BLOCKS_MAX: u32 = 1 << 15;
/// Persistence, all six types, and Ignore Existing Key as of NVMe 1.3.
const RESERVATIONS: u8 = 0xff;

/// Answers for the controller `id` of the subsystem `nqn`. `subsystem` is `None` for a discovery controller.
pub fn identify(
    command: &Command,
    id: u16,
    nqn: &str,
    subsystem: Option<&Subsystem>,
) -> Result<Vec<u8>, Status> {
    if command.data_len() < BYTES {
        return Err(Status::INVALID_SGL_LENGTH);
    }
    let mut page = vec![0; BYTES];
    let (kind, wanted) = (command.dword(10) as u8, command.namespace());
    let is_nvm_set = command.dword(11) >> 24 == 0;
    match (kind, subsystem) {
        (0x01, _) => controller(&mut page, id, nqn, subsystem),
        (0x02, Some(subsystem)) if wanted < ALL_NAMESPACES - 1 => {
            let ids = subsystem.namespaces.range(wanted + 1..).map(|(id, _)| id);
            page.chunks_mut(4).zip(ids).for_each(|(entry, id)| entry.set(0, id.to_le_bytes()));
        }
        (0x06, Some(_)) if is_nvm_set => {
            page.set(1, [0, 0, 16]); // WZSL, WUSL, DMRL
            page.set(4, DEALLOCATE_BLOCKS_MAX.to_le_bytes()); // DMRSL
            page.set(8, (16 * u64::from(DEALLOCATE_BLOCKS_MAX)).to_le_bytes()); // DMSL
        }
        (0x00 | 0x02 | 0x03 | 0x05 | 0x08, Some(it)) if !(1..=highest_id(it)).contains(&wanted) => {
            return Err(Status::INVALID_NAMESPACE);
        }
        (0x00 | 0x03 | 0x08, Some(subsystem)) => match (kind, subsystem.namespaces.get(&wanted)) {
            (0x00, Some(found)) => namespace(&mut page, found),
            (0x03, Some(found)) => descriptors(&mut page, found),
            (0x03, None) => return Err(Status::INVALID_NAMESPACE),
            (_, Some(found)) => independent_namespace(&mut page, found),
            // The structure of an inactive namespace is all zeros.
            (_, None) => {}
        },
        (0x05, Some(_)) if is_nvm_set => {}
        _ => return Err(Status::INVALID_FIELD),
    }
    Ok(page)
}

/// The highest valid ID. It leaves room for new namespaces, and is no larger because some hosts try every ID up to it.
fn highest_id(subsystem: &Subsystem) -> u32 {
    let last = subsystem.namespaces.last_key_value().map_or(0, |(id, _)| *id);
    let steps = last.saturating_add(NAMESPACES_MAX / 2) / NAMESPACES_MAX + 1;
    steps.saturating_mul(NAMESPACES_MAX).min(NAMESPACE_ID_MAX)
}

fn controller(page: &mut [u8], id: u16, nqn: &str, subsystem: Option<&Subsystem>) {
    page.set_text(4, 20, subsystem.map_or("discovery", |subsystem| &subsystem.serial)); // SN
    page.set_text(24, 40, "Kermes"); // MN
    page.set_text(64, 8, FIRMWARE); // FR
    page[77] = (TRANSFER_BYTES_MAX / 4096).ilog2() as u8; // MDTS
    page.set(78, id.to_le_bytes()); // CNTLID
    page.set(80, VERSION.to_le_bytes()); // VER
    page[259] = events::REQUESTS_MAX as u8 - 1; // AERL
    page[261] = 0b100; // LPA: logs are read at offsets
    page[320] = 1; // KAS: 100 ms
    page.set(514, (QUEUE_ENTRIES_MAX as u16).to_le_bytes()); // MAXCMD
    page.set(536, 0x30_0005u32.to_le_bytes()); // SGLS: keyed, in capsules, and of the transport
    page.set(768, nqn); // SUBNQN
    let Some(subsystem) = subsystem else {
        page.set(92, Event::Discovery.bit().to_le_bytes()); // OAES
        page[111] = 2; // CNTRLTYPE
        return;
    };
    page[76] = 0b1011; // CMIC: several ports, several controllers, ANA
    page.set(92, (Event::Namespaces.bit() | Event::Paths.bit()).to_le_bytes()); // OAES
    page[96] = 1; // CTRATT: host IDs of 128 bits
    page[111] = 1; // CNTRLTYPE
    page[258] = 3; // ACL
    page[260] = 0b11; // FRMW: one slot, which is read-only
    page[261] |= 0b10; // LPA: the log of command effects
    page.set(342, [10, 0b100_0101]); // ANATT; ANACAP: optimized, inaccessible, and fixed groups
    page.set(344, PATH_GROUP.to_le_bytes()); // ANAGRPMAX
    page[348] = 1; // NANAGRPID
    page.set(512, [0x66, 0x44]); // SQES, CQES
    page.set(516, highest_id(subsystem).to_le_bytes()); // NN
    page[520] = 0b10_1101; // ONCS: Compare, Dataset Management, Write Zeroes, reservations
    page[522] = 1; // FUSES: Compare and Write
    page[525] = 0b110; // VWC: there is no cache, and Flush takes all namespaces
    page.set(540, NAMESPACES_MAX.to_le_bytes()); // MNAN
    page.set(1792, (((Command::BYTES + CAPSULE_DATA_MAX) / 16) as u32).to_le_bytes()); // IOCCSZ
    page[1796] = (Completion::BYTES / 16) as u8; // IORCSZ
    page[1803] = 1; // MSDBD
}

fn namespace(page: &mut [u8], namespace: &Namespace) {
    for at in [0, 8, 16] {
        page.set(at, namespace.blocks().to_le_bytes()); // NSZE, NCAP, NUSE
    }
    page[24] = 0b1_0001; // NSFEAT: thin, with preferred sizes
    page[30] = 1; // NMIC: shared
    page[31] = RESERVATIONS; // RESCAP
    page[33] = 0b1001; // DLFEAT: deallocated blocks read as zeros, and Write Zeroes may deallocate
    let preferred =
        (types::node::BLOCK_SIZE as u32 / namespace.block_bytes).saturating_sub(1) as u16;
    for at in [64, 66, 68, 70] {
        page.set(at, preferred.to_le_bytes()); // NPWG, NPWA, NPDG, NPDA
    }
    // Linux reports no larger physical block than what is written atomically, as any write within one object is.
    if !namespace.is_finely_striped {
        page[24] |= 0b10; // NSFEAT: with atomic sizes
        for at in [34, 36, 40, 44] {
            page.set(at, preferred.to_le_bytes()); // NAWUN, NAWUPF, NABSN, NABSPF
        }
    }
    page.set(
        72,
        (TRANSFER_BYTES_MAX as u32 / namespace.block_bytes - 1).to_le_bytes().split_at(2).0,
    ); // NOWS
    page.set(92, PATH_GROUP.to_le_bytes()); // ANAGRPID
    page[99] = namespace.read_only.into(); // NSATTR
    page.set(104, namespace.uuid); // NGUID
    page[130] = namespace.block_bytes.ilog2() as u8; // LBADS of the only format
}

fn independent_namespace(page: &mut [u8], namespace: &Namespace) {
    page[1] = 1; // NMIC: shared
    page[2] = RESERVATIONS; // RESCAP
    page.set(4, PATH_GROUP.to_le_bytes()); // ANAGRPID
    page[8] = namespace.read_only.into(); // NSATTR
    page[14] = 1; // NSTAT: ready
}

/// The NGUID, the UUID and the command set, each behind its type and its length.
fn descriptors(page: &mut [u8], namespace: &Namespace) {
    for (at, kind) in [(0, 2), (20, 3)] {
        page.set(at, [kind, 16]);
        page.set(at + 4, namespace.uuid);
    }
    page.set(40, [4, 1]);
}
