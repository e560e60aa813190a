//! The contents of log pages.

use super::identify::{FIRMWARE, PATH_GROUP};
use crate::flow::QUEUE_ENTRIES_MAX;
use crate::spec::{ALL_NAMESPACES, Connect, Fields, admin, nvm};
use nvmeof_config::{Config, Listener, Subsystem, Transport};
use std::collections::BTreeSet;

pub const ERRORS: u8 = 0x01;
pub const HEALTH: u8 = 0x02;
pub const FIRMWARE_SLOTS: u8 = 0x03;
pub const EFFECTS: u8 = 0x05;

const CHANGED_NAMESPACES_MAX: usize = 1024;
const DISCOVERY_ENTRY_BYTES: usize = 1024;

/// No errors are recorded, because completions never point to this log.
pub fn errors() -> Vec<u8> {
    vec![0; 64]
}

/// The cluster's own health checks watch the devices, so this only says that all spare capacity is left.
pub fn health() -> Vec<u8> {
    let mut page = vec![0; 512];
    page[3] = 100;
    page
}

pub fn firmware_slots() -> Vec<u8> {
    let mut page = vec![0; 512];
    page[0] = 1;
    page.set_text(8, 8, FIRMWARE);
    page
}

pub fn changed_namespaces(changed: &BTreeSet<u32>) -> Vec<u8> {
    let mut page: Vec<u8> = match changed.len() {
        ..=CHANGED_NAMESPACES_MAX => changed.iter().flat_map(|id| id.to_le_bytes()).collect(),
        _ => ALL_NAMESPACES.to_le_bytes().into(),
    };
    page.resize(4 * CHANGED_NAMESPACES_MAX, 0);
    page
}

/// The commands that are supported, and those that change blocks.
pub fn effects() -> Vec<u8> {
    const SUPPORTED: u8 = 1;
    const CHANGES_BLOCKS: u8 = 2;
    let mut page = vec![0; 4096];
    for opcode in [
        admin::GET_LOG_PAGE,
        admin::IDENTIFY,
        admin::ABORT,
        admin::SET_FEATURES,
        admin::GET_FEATURES,
        admin::EVENT_REQUEST,
        admin::KEEP_ALIVE,
    ] {
        page[4 * usize::from(opcode)] = SUPPORTED;
    }
    for opcode in [nvm::FLUSH, nvm::READ, nvm::COMPARE].into_iter().chain(nvm::RESERVATIONS) {
        page[1024 + 4 * usize::from(opcode)] = SUPPORTED;
    }
    for opcode in [nvm::WRITE, nvm::WRITE_ZEROES, nvm::DATASET_MANAGEMENT] {
        page[1024 + 4 * usize::from(opcode)] = SUPPORTED | CHANGES_BLOCKS;
    }
    page
}

/// The ANA log, with the namespaces of `subsystem` if there is one.
pub fn paths(changes: u64, is_accessible: bool, subsystem: Option<&Subsystem>) -> Vec<u8> {
    const OPTIMIZED: u8 = 1;
    const INACCESSIBLE: u8 = 3;
    let ids = || subsystem.into_iter().flat_map(|subsystem| subsystem.namespaces.keys());
    let mut page = vec![0; 48];
    page.set(0, changes.to_le_bytes());
    page[8] = 1;
    page.set(16, PATH_GROUP.to_le_bytes());
    page.set(20, (ids().count() as u32).to_le_bytes());
    page.set(24, changes.to_le_bytes());
    page[32] = if is_accessible { OPTIMIZED } else { INACCESSIBLE };
    page.extend(ids().flat_map(|id| id.to_le_bytes()));
    page
}

/// The subsystems that admit `host`, each with the listeners of all gateways that have this transport.
pub fn discoverable<'a>(
    config: &'a Config,
    host: &str,
    transport: Transport,
) -> Vec<(&'a str, &'a Listener)> {
    let admitting = config.subsystems.iter().filter(|(_, subsystem)| subsystem.admits(host));
    admitting
        .flat_map(|(nqn, subsystem)| {
            subsystem.listeners.iter().map(move |listener| (&**nqn, listener))
        })
        .filter(|(_, listener)| listener.transport == transport)
        .collect()
}

pub fn discovery(generation: u64, entries: &[(&str, &Listener)]) -> Vec<u8> {
    let ports: BTreeSet<_> = entries.iter().map(|(_, listener)| listener.address).collect();
    let mut page = vec![0; (1 + entries.len()) * DISCOVERY_ENTRY_BYTES];
    page.set(0, generation.to_le_bytes());
    page.set(8, (entries.len() as u64).to_le_bytes());
    for (entry, (nqn, listener)) in page.chunks_mut(DISCOVERY_ENTRY_BYTES).skip(1).zip(entries) {
        let (address, is_rdma) = (listener.address, listener.transport == Transport::Rdma);
        entry[0] = if is_rdma { 1 } else { 3 }; // TRTYPE
        entry[1] = if address.is_ipv4() { 1 } else { 2 }; // ADRFAM
        entry[2] = 2; // SUBTYPE: an NVM subsystem
        // The secure channel is left unspecified, because nvme-cli asks for TLS if it is "not required".
        entry[3] = 0b100; // TREQ: flow control may be turned off
        entry.set(4, (ports.range(..=address).count() as u16).to_le_bytes()); // PORTID
        entry.set(6, Connect::NEW_CONTROLLER.to_le_bytes()); // CNTLID
        entry.set(8, (QUEUE_ENTRIES_MAX as u16).to_le_bytes()); // ASQSZ
        entry.set_text(32, 32, &address.port().to_string()); // TRSVCID
        entry.set(256, nqn); // SUBNQN
        entry.set_text(512, 256, &address.ip().to_string()); // TRADDR
        if is_rdma {
            entry.set(768, [1, 1, 1]); // TSAS: a reliable connection, of any provider, by rdma_cm
        }
    }
    page
}
