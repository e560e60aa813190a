//! The event loops of the program's cores, and its allocator.
//!
//! A driver is generic, so it is compiled in the crate that gives it a node. This crate does that and is optimised for speed,
//! so that the commands around it need not be.

mod gateway_rdma;

use nvmeof::Gateway;
use nvmeof::hop::Hop;
use osd::{OsdHop, OsdNode};
use runtime::rdma::Handout;
use runtime::tokio_driver;
use runtime::uring::{Resources, Ring};
use std::io;

#[global_allocator]
static ALLOCATOR: runtime::allocator::Allocator = runtime::allocator::Allocator;

/// Runs a core of an OSD on its ring, or on tokio if it has none, and returns its exit code.
pub fn run_osd(node: OsdNode, ring: Option<Ring>, resources: Resources<OsdHop>) -> io::Result<i32> {
    match ring {
        Some(ring) => ring.run(node, resources),
        None => tokio_driver::run_core(node, resources),
    }
}

#[cfg(feature = "glommio")]
pub fn run_osd_on_glommio(node: OsdNode, resources: Resources<OsdHop>) -> io::Result<i32> {
    runtime::glommio_driver::run(node, resources)
}

/// Runs a core of an NVMe-oF gateway in the same way. `handout` brings the hosts that connect over RDMA.
pub fn run_gateway(
    node: Gateway,
    ring: Option<Ring>,
    resources: Resources<Hop>,
    handout: &Handout,
) -> io::Result<i32> {
    let Some(ring) = ring else { return tokio_driver::run_core(node, resources) };
    let rdma = gateway_rdma::Rdma::new(resources.port.core(), handout)?;
    ring.run_with(node, rdma, resources)
}
