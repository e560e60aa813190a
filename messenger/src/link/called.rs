//! A node that is two services at one address: which of them a peer means.
//!
//! Peers find services in maps. Where a map names an address of ours with another nonce for another
//! kind of service, who dials it says so in HELLO, and expects that kind to answer.

use super::*;
use crate::auth::EntityAuth;
use crate::auth::crypto::Cipher;
use std::time::Duration;

/// Addresses at which we are another kind of service, and which.
pub type AlsoAs<'a> = Option<(&'a EntityAddrVec, EntityKind)>;

/// Who is called at `dialled`, if not ourselves.
pub fn called_as(also: AlsoAs<'_>, dialled: &EntityAddr) -> Option<EntityKind> {
    let (addrs, kind) = also?;
    // Whatever the address on the way was translated to.
    addrs.0.iter().any(|addr| addr.nonce == dialled.nonce).then_some(kind)
}

/// The same keys and secrets, asked by another kind of service: it opens authorizers with its own.
pub struct Called<'a> {
    pub auth: &'a mut dyn AuthServer,
    pub kind: Option<EntityKind>,
}

// A method that is left out would get the trait's default instead of the wrapped server's answer.
#[deny(clippy::missing_trait_methods)]
impl AuthServer for Called<'_> {
    fn methods(&mut self, peer: EntityKind) -> Vec<AuthMethod> {
        self.auth.methods(peer)
    }
    fn modes(&mut self, peer: EntityKind) -> Vec<Mode> {
        self.auth.modes(peer)
    }
    fn entity(&mut self, name: &AuthName) -> Option<EntityAuth> {
        self.auth.entity(name)
    }
    fn pending_key(&self, name: &AuthName) -> Option<CryptoKey> {
        self.auth.pending_key(name)
    }
    fn on_pending_key_used(&mut self, name: &AuthName) {
        self.auth.on_pending_key_used(name);
    }
    fn allows(&self, cipher: Cipher) -> bool {
        self.auth.allows(cipher)
    }
    fn anonymous(&self) -> Option<AuthName> {
        self.auth.anonymous()
    }
    fn requires_signatures(&self) -> bool {
        self.auth.requires_signatures()
    }
    fn may_be_stale(&self) -> bool {
        self.auth.may_be_stale()
    }
    fn is_revoked(&self, name: &AuthName, caps: &PeerCaps) -> bool {
        self.auth.is_revoked(name, caps)
    }
    fn edition(&self, name: &AuthName) -> u32 {
        self.auth.edition(name)
    }
    fn service_secret(&mut self, service: EntityKind, id: u64) -> Option<CryptoKey> {
        self.auth.service_secret(service, id)
    }
    fn current_secret(&mut self, service: EntityKind) -> Option<(u64, CryptoKey)> {
        self.auth.current_secret(service)
    }
    fn ticket_validity(&self, service: EntityKind) -> Duration {
        self.auth.ticket_validity(service)
    }
    fn steady_time(&self, wall: types::UTime) -> types::UTime {
        self.auth.steady_time(wall)
    }
    fn new_global_id(&mut self) -> Option<u64> {
        self.auth.new_global_id()
    }
    fn service(&self) -> EntityKind {
        self.kind.unwrap_or_else(|| self.auth.service())
    }
}
