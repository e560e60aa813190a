//! Authentication at a monitor over the legacy protocol.
//!
//! The payloads are those of msgr2's AUTH frames, carried in MAuth and MAuthReply. The first request has
//! protocol 0 and lists the client's methods. Its reply names the method and, for cephx, carries the challenge.

use super::{proven, unproven};
use crate::api::CloseCause;
use crate::auth::cephx::mon::{self, GlobalId};
use crate::auth::cephx::{CephxError, EACCES, EAGAIN, EINVAL};
use crate::auth::{AuthMethod, AuthName};
use crate::link::{Identity, LinkContext};
use crate::messages::{Auth, AuthReply};
use rand_chacha::rand_core::Rng;
use types::enc::{DecodeError, Reader};
use types::errno::EOPNOTSUPP;

/// The state of one connection's exchange.
#[derive(Default)]
pub(super) struct MonAuth {
    challenged: Option<(AuthName, GlobalId, u64)>,
}

/// A reply that is not a refusal, and the client if it is authenticated with it.
type Accepted = (AuthReply, Option<Identity>);

impl MonAuth {
    pub fn awaits_proof(&self) -> bool {
        self.challenged.is_some()
    }

    /// Returns the reply, and the client once it is authenticated.
    pub fn answer(
        &mut self,
        cx: &mut LinkContext<'_>,
        request: &Auth,
    ) -> Result<Accepted, CloseCause> {
        let outcome = match (request.protocol, self.challenged.take()) {
            (0, _) => self.negotiate(cx, &request.payload),
            (_, Some(challenged)) => check_proof(cx, challenged, &request.payload),
            (_, None) => Err(EINVAL),
        };
        match outcome {
            Ok(accepted) => Ok(accepted),
            // Nothing is wrong with the client: it finds another monitor, or connects again.
            Err(EAGAIN) => Err(CloseCause::AuthRefused { errno: EAGAIN }),
            Err(result) => {
                cx.note_auth_refused(result);
                Ok((AuthReply { result, ..reply(request.protocol, 0, Vec::new()) }, None))
            }
        }
    }

    fn negotiate(&mut self, cx: &mut LinkContext<'_>, payload: &[u8]) -> Result<Accepted, i32> {
        let (offered, name, claimed_id) = decode_offer(payload).map_err(|_| EINVAL)?;
        // A program that uses a daemon's name has to prove it as daemons do.
        let mut methods = cx.auth.methods(name.kind).into_iter();
        let method = methods.find(|m| offered.contains(&(*m as u32))).ok_or(EOPNOTSUPP)?;
        // librados restarts the exchange when the id changes, so a new one is assigned before the proof.
        let (global_id, id) = match claimed_id {
            0 => cx.auth.new_global_id().map(|id| (id, GlobalId::Assigned(id))).ok_or(EAGAIN)?,
            id => (id, GlobalId::Claimed(id)),
        };
        if method == AuthMethod::None {
            let identity = unproven(name, global_id);
            return Ok((reply(method as u32, global_id, Vec::new()), Some(identity)));
        }
        let challenge = cx.rng.next_u64() | 1;
        self.challenged = Some((name, id, challenge));
        Ok((reply(method as u32, global_id, mon::challenge_payload(challenge)), None))
    }
}

/// The client's methods, its name, and the global id that it had before or 0.
fn decode_offer(payload: &[u8]) -> Result<(Vec<u32>, AuthName, u64), DecodeError> {
    let mut r = Reader::new(payload);
    r.skip("version", 1)?;
    Ok((r.get()?, r.get()?, r.u64()?))
}

fn check_proof(
    cx: &mut LinkContext<'_>,
    (name, id, challenge): (AuthName, GlobalId, u64),
    payload: &[u8],
) -> Result<Accepted, i32> {
    match mon::check_for(cx.auth, cx.now.wall, cx.rng, (&name, id), challenge, payload, 0) {
        Ok(checked) => {
            let identity = proven(name, checked.global_id, checked.caps, challenge);
            Ok((
                reply(AuthMethod::Cephx as u32, checked.global_id, checked.payload),
                Some(identity),
            ))
        }
        Err(CephxError::Refused(errno)) => Err(errno),
        Err(_) => Err(EACCES),
    }
}

fn reply(protocol: u32, global_id: u64, payload: Vec<u8>) -> AuthReply {
    AuthReply { protocol, result: 0, global_id, payload: payload.into(), text: String::new() }
}
