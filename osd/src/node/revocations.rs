//! Ends the sessions whose tickets the monitors have revoked.

use super::clients::Clients;
use super::{Core, Fx};
use messenger::auth::AuthMethod;
use messenger::messages::internal::RotatingKeysReply;
use messenger::messages::revocations::Revocations;
use messenger::table::PeerInfo;
use types::EntityKind;

pub fn apply(clients: &mut Clients, core: &mut Core, revocations: Revocations, fx: &mut Fx) {
    end_sessions(clients, core, |peer| revocations.revoke(&peer.auth_name, &peer.caps), fx);
    core.auth.revocations = revocations;
}

/// Makes all clients show a ticket again if this OSD may have missed a revocation.
pub fn review(clients: &mut Clients, core: &mut Core, secrets: &RotatingKeysReply, fx: &mut Fx) {
    if core.auth.is_outlived_by(secrets) {
        end_sessions(clients, core, |peer| peer.auth_name.kind != EntityKind::Osd, fx);
    }
}

/// Ends the sessions with a ticket that pass `test`.
fn end_sessions(
    clients: &mut Clients,
    core: &mut Core,
    test: impl Fn(&PeerInfo) -> bool,
    fx: &mut Fx,
) {
    let must_end = |peer: &PeerInfo| peer.method == AuthMethod::Cephx && test(peer);
    let mut conns = Vec::from_iter(clients.conns());
    conns.retain(|conn| core.messenger.peer(*conn).is_some_and(must_end));
    for conn in conns {
        clients.reset(core, conn, fx);
    }
}
