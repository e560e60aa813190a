//! Who may connect to an OSD: holders of tickets sealed with the OSDs' rotating secrets.

use messenger::auth::crypto::CryptoKey;
use messenger::auth::required::{Required, is_daemon};
use messenger::auth::{AuthMethod, AuthName, AuthServer, EntityAuth, Mode, PeerCaps};
use messenger::messages::internal::RotatingKeysReply;
use messenger::messages::revocations::Revocations;
use std::collections::BTreeMap;
use types::EntityKind;
use types::enc::Decode;

/// Secrets of the OSD service, as the monitor last told them.
#[derive(Debug)]
pub struct OsdAuth {
    required: Required,
    secrets: BTreeMap<u64, CryptoKey>,
    pub revocations: Revocations,
}

impl OsdAuth {
    pub fn new(required: Required) -> Self {
        Self { required, secrets: BTreeMap::new(), revocations: Revocations::default() }
    }
    /// Whether `reply` has none of the present secrets. Revocations may then have ended unseen.
    pub fn is_outlived_by(&self, reply: &RotatingKeysReply) -> bool {
        !self.secrets.is_empty() && !reply.keys.iter().any(|key| self.secrets.contains_key(&key.id))
    }
    /// True if every key could be read.
    pub fn take(&mut self, reply: &RotatingKeysReply) -> bool {
        let mut secrets = BTreeMap::new();
        for key in &reply.keys {
            let Ok(secret) = CryptoKey::from_slice(&key.key) else { return false };
            secrets.insert(key.id, secret);
        }
        self.secrets = secrets;
        true
    }
    /// Whether any peer comes with a ticket.
    pub fn needs_keys(&self) -> bool {
        let Required { cluster, service, .. } = &self.required;
        cluster.iter().chain(service).any(|method| *method == AuthMethod::Cephx)
    }
    pub fn has_keys(&self) -> bool {
        !self.needs_keys() || !self.secrets.is_empty()
    }
}

impl AuthServer for OsdAuth {
    fn methods(&mut self, principal: EntityKind) -> Vec<AuthMethod> {
        self.required.of(principal).to_vec()
    }
    fn modes(&mut self, principal: EntityKind) -> Vec<Mode> {
        let modes = &self.required.modes;
        if is_daemon(principal) { modes.cluster.clone() } else { modes.service.clone() }
    }
    fn entity(&mut self, _: &AuthName) -> Option<EntityAuth> {
        None
    }
    fn is_revoked(&self, name: &AuthName, caps: &PeerCaps) -> bool {
        self.revocations.revoke(name, caps)
    }
    fn requires_signatures(&self) -> bool {
        self.required.signatures
    }
    fn service_secret(&mut self, service: EntityKind, id: u64) -> Option<CryptoKey> {
        (service == EntityKind::Osd).then(|| self.secrets.get(&id).copied())?
    }
    fn current_secret(&mut self, _: EntityKind) -> Option<(u64, CryptoKey)> {
        None
    }
    fn new_global_id(&mut self) -> Option<u64> {
        None
    }
    fn service(&self) -> EntityKind {
        EntityKind::Osd
    }
}
