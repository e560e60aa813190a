//! The start of a daemon: [`cli::daemon`], and the admin socket.

pub use cli::daemon::*;

use crate::admin::AdminSocket;
use client::conf::{Conf, Entity};
use std::path::Path;
use types::node::LogLevel;

/// The admin socket that ceph.conf asks for. A daemon goes on without: why there is none is logged.
pub fn admin_socket(
    conf: &Conf,
    entity: &Entity,
    log: &mut runtime::LogSink,
) -> Option<AdminSocket> {
    let path = conf.admin_socket(entity)?;
    match AdminSocket::bind(Path::new(&path)) {
        Ok(socket) => Some(socket),
        Err(e) => {
            let now = runtime::clock::Clock::new().now();
            log(now, LogLevel::Warn, &format!("{e:#}"));
            None
        }
    }
}
