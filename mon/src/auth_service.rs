//! Who may connect: entities with their keys and capabilities, the rotating secrets that seal tickets,
//! and global ids. Answers the messenger's questions as its [`AuthServer`].

mod editions;
pub mod pending_keys;

use crate::clock_jumps::Jump;
use crate::issued_tickets::IssuedTickets;
use crate::kv::{self, KvMap};
use editions::Editions;
use maps::ciphers::{AuthSettings, Cipher};
use messenger::auth::cephx::{AuthTicket, RotatingSecrets, TicketInfo};
use messenger::auth::crypto::CryptoKey;
use messenger::auth::keyring::{Keyring, KeyringEntry};
use messenger::auth::required::{Required, is_daemon};
use messenger::auth::{AuthMethod, AuthName, AuthServer, EntityAuth, Mode, PeerCaps, Ticket};
use messenger::messages::revocations::Revocations;
use pending_keys::PendingKeys;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;
use types::enc::{Decode, Encode, Reader, Result as DecodeResult};
use types::node::KvChange;
use types::time::Now;
use types::{EntityKind, UTime};

/// Services that tickets are made for.
pub const SERVICES: [EntityKind; 5] =
    [EntityKind::Mon, EntityKind::Mds, EntityKind::Osd, EntityKind::Mgr, EntityKind::Auth];
/// Ids set aside by one log entry.
const GLOBAL_ID_BATCH: u64 = 1 << 20;
/// Every start of a monitor takes a batch; this many are assumed for the time that a survivor has missed.
const BATCHES_SKIPPED: u64 = 1 << 12;
/// The IDs that each millisecond of a cluster's age stands for. Monitors take far fewer: a batch when they start.
const IDS_PER_MILLISECOND: u64 = 1 << 12;
/// In the place of a rotating secret's number: `mon.`'s key.
const MON_KEY_ID: u64 = u64::MAX;
/// A monitor's session with another one is opened again long before.
const TICKET_FOR_MONS: Duration = Duration::from_secs(365 * 24 * 3600);
/// The first id that is given; smaller ones are free for daemons.
pub const GLOBAL_ID_FIRST: u64 = 4096;

/// Who must authenticate, and for how long that is good.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthConfig {
    pub required: Required,
    /// Validity of AUTH tickets, and of the tickets of the other services. A monitor's configuration
    /// overrides them.
    pub auth_ticket: Duration,
    pub service_ticket: Duration,
    /// Key types that this monitor allows instead of those in the MonMap, to undo a lockout.
    pub emergency_ciphers: Option<BTreeSet<Cipher>>,
}

impl Default for AuthConfig {
    fn default() -> Self {
        Self {
            required: Required::default(),
            auth_ticket: Duration::from_secs(3 * 24 * 3600),
            service_ticket: Duration::from_secs(3600),
            emergency_ciphers: None,
        }
    }
}

pub struct AuthService {
    config: AuthConfig,
    rng: ChaCha12Rng,
    entities: BTreeMap<AuthName, EntityAuth>,
    pub pending: PendingKeys,
    editions: Editions,
    /// From the committed MonMap.
    ciphers: AuthSettings,
    rotating: BTreeMap<u32, RotatingSecrets>,
    /// Entities as the next log entry leaves them: `None` is removed.
    staged: BTreeMap<AuthName, Option<EntityAuth>>,
    staged_rotating: Option<BTreeMap<u32, RotatingSecrets>>,
    /// Ids below it are set aside, committed.
    global_id_end: u64,
    /// The next batch begins here at the earliest.
    global_id_floor: u64,
    /// Those that are set aside for this monitor's clients and not given yet.
    own_ids: Range<u64>,
    own_ids_wanted: bool,
    /// Monitors that get some with the next log entry.
    ids_for: BTreeSet<String>,
    issued: IssuedTickets,
    /// This monitor.
    mon: String,
    /// See [`AuthServer::may_be_stale`].
    pub may_be_stale: bool,
}

/// The stored form of an entity: key, then capabilities.
pub fn encode_entity(entity: &EntityAuth) -> Vec<u8> {
    let mut out = entity.key.to_vec();
    entity.caps.encode(&mut out);
    out
}

/// Changes that skip the global IDs which lost monitors may have given out since `state`. OSDs recognize
/// a resent request by its client's ID, so a second client with that ID would have writes dropped.
pub fn skip_global_ids(state: &KvMap) -> DecodeResult<Vec<KvChange>> {
    let stored = state.get(&kv::key("auth", "global_id"));
    let end = stored.map_or(Ok(GLOBAL_ID_FIRST), |value| u64::from_slice(value))?;
    let skipped = (end + GLOBAL_ID_BATCH * BATCHES_SKIPPED).to_vec();
    // The record of tags is valid only for the end of IDs that it begins with.
    let tags =
        state.get(&kv::key("auth", "tagged")).and_then(|v| v.strip_prefix(&end.to_vec()[..]));
    let tags = tags.map(|tags| kv::put("auth", "tagged", [&skipped, tags].concat()));
    Ok(tags.into_iter().chain([kv::put("auth", "global_id", skipped)]).collect())
}

fn decode_entity(bytes: &[u8]) -> DecodeResult<EntityAuth> {
    let mut r = Reader::new(bytes);
    Ok(EntityAuth { key: r.get()?, caps: r.get()? })
}

impl AuthService {
    /// Fails if the store holds what this version did not write.
    pub fn load(
        config: AuthConfig,
        store: &KvMap,
        mon: &str,
        seed: [u8; 32],
    ) -> DecodeResult<Self> {
        let mut service = Self {
            config,
            rng: ChaCha12Rng::from_seed(seed),
            entities: BTreeMap::new(),
            pending: PendingKeys::default(),
            editions: Editions::default(),
            ciphers: AuthSettings::default(),
            rotating: BTreeMap::new(),
            staged: BTreeMap::new(),
            staged_rotating: None,
            global_id_end: GLOBAL_ID_FIRST,
            global_id_floor: 0,
            own_ids: 0..0,
            own_ids_wanted: true,
            ids_for: BTreeSet::new(),
            issued: IssuedTickets::default(),
            mon: mon.to_owned(),
            may_be_stale: false,
        };
        for (key, value) in store {
            service.apply(key, Some(value))?;
        }
        // Those of the time before may have been given.
        service.discard_ids();
        Ok(service)
    }

    /// Gives out no more IDs of this monitor's batch, and asks for a new one.
    pub fn discard_ids(&mut self) {
        self.own_ids = 0..0;
        self.own_ids_wanted = true;
    }

    /// Keeps the ids and the issued tickets of the service that this one replaces in the same process.
    pub fn keep_ids(&mut self, before: &Self) {
        (self.own_ids, self.own_ids_wanted) = (before.own_ids.clone(), before.own_ids_wanted);
        self.issued = before.issued.clone();
    }

    /// Sets the time at which the following tickets are issued and checked.
    pub fn set_time(&mut self, now: Now) {
        self.issued.set_time(now);
    }

    /// Whether this monitor's clients hold service tickets whose secrets are gone. Call it once per tick.
    pub fn take_void_tickets(&mut self) -> bool {
        self.issued.take_void(|service, id| {
            self.rotating.get(&(service as u32)).is_some_and(|secrets| secrets.get(id).is_some())
        })
    }

    /// This monitor needs ids for its clients, and does not lead: the leader sets them aside.
    pub fn wants_ids(&self) -> bool {
        self.own_ids_wanted
    }

    /// Sets ids aside for another monitor's clients.
    pub fn set_ids_aside(&mut self, mon: &str) {
        self.ids_for.insert(mon.to_owned());
    }

    /// Ties the next batch of IDs to the cluster's age. A store from a backup does not know which IDs were given since, and
    /// OSDs would take the writes of a second client with one of them for repetitions.
    pub fn set_cluster_age(&mut self, age: Duration) {
        self.global_id_floor = age.as_millis() as u64 * IDS_PER_MILLISECOND;
    }

    /// Takes one committed change.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> DecodeResult<()> {
        if let Some(name) = kv::name_in(key, "auth/entity").and_then(AuthName::parse) {
            match value {
                Some(value) => drop(self.entities.insert(name, decode_entity(value)?)),
                None => drop(self.entities.remove(&name)),
            }
        } else if key == kv::key("auth", "rotating") {
            self.rotating = value.map_or(Ok(BTreeMap::new()), BTreeMap::from_slice)?;
            // Secrets that were staged meanwhile would replace these under the same IDs, and void their tickets.
            self.staged_rotating = None;
        } else if key == kv::key("auth", "global_id") {
            self.global_id_end = value.map_or(Ok(GLOBAL_ID_FIRST), u64::from_slice)?;
        } else if kv::name_in(key, "auth/ids_of") == Some(&self.mon) {
            let mut r = Reader::new(value.unwrap_or(&[0; 16]));
            (self.own_ids, self.own_ids_wanted) = (r.get()?..r.get()?, false);
        }
        self.editions.apply(key, value)?;
        self.pending.apply(key, value)
    }

    /// Ids are set aside and secrets exist: clients may come.
    pub fn is_ready(&self) -> bool {
        !self.own_ids.is_empty()
            && SERVICES.iter().all(|s| self.rotating.contains_key(&(*s as u32)))
    }

    /// Changes for the next log entry.
    pub fn stage(&mut self, out: &mut Vec<KvChange>) {
        for (name, entity) in std::mem::take(&mut self.staged) {
            out.push(match entity {
                Some(entity) => kv::put("auth/entity", &name.to_string(), encode_entity(&entity)),
                None => kv::delete("auth/entity", &name.to_string()),
            });
        }
        self.pending.stage(out);
        self.editions.stage(out);
        if let Some(rotating) = self.staged_rotating.take() {
            out.push(kv::put("auth", "rotating", rotating.to_vec()));
        }
        let mut mons = std::mem::take(&mut self.ids_for);
        if std::mem::take(&mut self.own_ids_wanted) {
            mons.insert(self.mon.clone());
        }
        if mons.is_empty() {
            return;
        }
        let mut end = self.global_id_end.max(self.global_id_floor);
        for mon in mons {
            let mut ids = end.to_vec();
            end += GLOBAL_ID_BATCH;
            end.encode(&mut ids);
            out.push(kv::put("auth/ids_of", &mon, ids));
        }
        out.push(kv::put("auth", "global_id", end.to_vec()));
        // Without this, a monitor of 0.6.0 that restarts accepts tickets without a tag.
        out.push(kv::put("auth", "tagged", (end, 0u32).to_vec()));
    }

    pub fn has_staged(&self) -> bool {
        !self.staged.is_empty()
            || self.pending.has_staged()
            || self.editions.has_staged()
            || self.staged_rotating.is_some()
            || self.own_ids_wanted
            || !self.ids_for.is_empty()
    }

    /// Makes new secrets for services that lack them or whose current one has ended.
    pub fn rotate(&mut self, now: UTime) {
        for service in SERVICES {
            let validity = self.validity(service);
            let all = self.staged_rotating.as_ref().unwrap_or(&self.rotating);
            if all.get(&(service as u32)).is_none_or(|secrets| secrets.is_due(now, validity)) {
                let next = self.staged_rotating.get_or_insert_with(|| self.rotating.clone());
                let secrets = next.entry(service as u32).or_default();
                secrets.rotate(now, validity, self.ciphers.service, &mut self.rng);
            }
        }

        if let Some(secrets) = self.rotating.get(&(EntityKind::Osd as u32)) {
            self.editions.expire(secrets);
        }
    }

    /// Ends the sessions and the tickets that an entity has got so far.
    pub fn revoke(&mut self, name: AuthName) {
        let rotating = self.staged_rotating.as_ref().unwrap_or(&self.rotating);
        if let Some(secrets) = rotating.get(&(EntityKind::Osd as u32)) {
            self.editions.begin(name, self.rng.next_u32(), secrets);
        }
    }

    pub fn revocations(&self) -> Revocations {
        self.editions.revocations()
    }

    /// Replaces all secrets of the services. Those of AUTH tickets stay: clients keep their global IDs with these tickets, which
    /// give no access without a key.
    pub fn wipe_service_secrets(&mut self, cipher: Cipher, now: UTime) {
        let next = self.staged_rotating.get_or_insert_with(|| self.rotating.clone());
        for (_, secrets) in next.iter_mut().filter(|(id, _)| **id != EntityKind::Auth as u32) {
            secrets.secrets.clear();
            secrets.rotate(now, self.config.service_ticket, cipher, &mut self.rng);
        }
    }

    /// Makes each pending key that has been used its entity's key. Only the leader calls this.
    pub fn commit_used_keys(&mut self) {
        for (name, key) in self.pending.used().clone() {
            if let Some(known) = self.get(&name).filter(|_| self.pending.get(&name) == Some(key)) {
                self.set(name, EntityAuth { key, ..known.clone() });
            }
        }
    }

    /// The key that an entity holds: its pending key if it has used that.
    pub fn key_in_use(&self, name: &AuthName) -> Option<CryptoKey> {
        let committed = self.entities.get(name).map(|entity| entity.key);
        self.pending.used().get(name).copied().or(committed)
    }

    pub fn set_ciphers(&mut self, ciphers: AuthSettings) {
        self.ciphers = ciphers;
    }

    /// Keeps the remaining time of secrets over a jump of the clock.
    ///
    /// A jump that was not measured may be time that has really passed, so service tickets expire by it. AUTH tickets do
    /// not: they give no access without the key, and librados cannot reconnect once its AUTH ticket is void.
    pub fn on_clock_jump(&mut self, jump: Jump) {
        let next = self.staged_rotating.get_or_insert_with(|| self.rotating.clone());
        for (service, secrets) in next {
            if jump.is_measured || *service == EntityKind::Auth as u32 {
                secrets.secrets.values_mut().for_each(|s| s.expires = jump.moved(s.expires));
            }
        }
    }

    fn validity(&self, service: EntityKind) -> Duration {
        match service {
            EntityKind::Auth => self.config.auth_ticket,
            _ => self.config.service_ticket,
        }
    }

    /// New tickets and secrets are good for so long.
    pub fn set_validity(&mut self, (auth, service): (Duration, Duration)) {
        self.config.auth_ticket = auth;
        self.config.service_ticket = service;
    }

    /// Committed secrets of one service.
    pub fn rotating(&self, service: EntityKind) -> Option<&RotatingSecrets> {
        self.rotating.get(&(service as u32))
    }

    /// Entities as they will be when what is staged is committed.
    pub fn get(&self, name: &AuthName) -> Option<&EntityAuth> {
        match self.staged.get(name) {
            Some(staged) => staged.as_ref(),
            None => self.entities.get(name),
        }
    }

    /// In the order of `auth ls`: by kind, then id.
    pub fn list(&self) -> impl Iterator<Item = (&AuthName, &EntityAuth)> {
        self.entities.iter()
    }

    /// As [`Self::list`] will be when the staged changes are committed, in no order.
    pub fn list_with_staged(&self) -> impl Iterator<Item = (&AuthName, &EntityAuth)> {
        let staged = self.staged.iter().filter_map(|(name, entity)| Some((name, entity.as_ref()?)));
        self.list().filter(|(name, _)| !self.staged.contains_key(name)).chain(staged)
    }

    /// A new key also ends the entity's pending key, which may have leaked with the old one.
    pub fn set(&mut self, name: AuthName, entity: EntityAuth) {
        if self.get(&name).is_none_or(|known| known.key != entity.key) {
            self.pending.set(&name, None);
        }
        self.staged.insert(name, Some(entity));
    }

    pub fn remove(&mut self, name: AuthName) {
        self.pending.set(&name, None);
        self.staged.insert(name, None);
    }

    pub fn new_key(&mut self, cipher: Cipher, now: UTime) -> CryptoKey {
        CryptoKey::random(cipher, now, &mut self.rng)
    }

    /// What monitors prove themselves to each other with.
    fn mon_key(&self) -> Option<CryptoKey> {
        Some(self.entities.get(&AuthName::new(EntityKind::Mon, ""))?.key)
    }

    /// A ticket that this monitor makes for itself, to show to the others: they share `mon.`'s key. It needs
    /// nothing that a quorum has to agree on first.
    pub fn ticket_for_mons(&mut self, now: UTime) -> Option<Ticket> {
        let secret = self.mon_key()?;
        let session_key = self.new_key(secret.cipher(), now);
        let expires = now + TICKET_FOR_MONS;
        let ticket = AuthTicket {
            name: AuthName::new(EntityKind::Mon, ""),
            global_id: 0,
            created: now,
            expires,
            caps: PeerCaps { allow_all: true, ..PeerCaps::default() },
        };
        let blob = TicketInfo { ticket, session_key }.seal(MON_KEY_ID, &secret, &mut self.rng);
        Some(Ticket { service: EntityKind::Mon, session_key, blob, expires, renew_after: expires })
    }

    /// A random version 4 UUID.
    pub fn new_uuid(&mut self) -> types::Fsid {
        let mut bytes = [0; 16];
        self.rng.fill_bytes(&mut bytes);
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        types::Fsid(bytes)
    }

    /// The keyring text of one entity.
    pub fn keyring(name: &AuthName, entity: &EntityAuth) -> Keyring {
        let entry = KeyringEntry { key: entity.key, caps: entity.caps.clone() };
        Keyring { entries: BTreeMap::from([(name.clone(), entry)]) }
    }
}

impl AuthServer for AuthService {
    fn methods(&mut self, principal: EntityKind) -> Vec<AuthMethod> {
        self.config.required.of(principal).to_vec()
    }
    fn modes(&mut self, principal: EntityKind) -> Vec<Mode> {
        match is_daemon(principal) {
            true => vec![Mode::Secure, Mode::Crc],
            false => self.config.required.modes.mon_service.clone(),
        }
    }
    /// Only what is committed: a key that is still being written opens nothing.
    fn entity(&mut self, name: &AuthName) -> Option<EntityAuth> {
        self.entities.get(name).cloned()
    }
    fn pending_key(&self, name: &AuthName) -> Option<CryptoKey> {
        self.pending.committed(name)
    }
    fn on_pending_key_used(&mut self, name: &AuthName) {
        self.pending.on_used(self.pending.committed(name).map(|key| (name.clone(), key)));
    }
    fn edition(&self, name: &AuthName) -> u32 {
        self.editions.of(name)
    }
    fn is_revoked(&self, name: &AuthName, caps: &PeerCaps) -> bool {
        ![0, caps.edition].contains(&self.editions.of(name))
    }
    fn allows(&self, cipher: Cipher) -> bool {
        self.config.emergency_ciphers.as_ref().unwrap_or(&self.ciphers.allowed).contains(&cipher)
    }
    fn may_be_stale(&self) -> bool {
        self.may_be_stale
    }
    fn service_secret(&mut self, service: EntityKind, id: u64) -> Option<CryptoKey> {
        if (service, id) == (EntityKind::Mon, MON_KEY_ID) {
            return self.mon_key();
        }
        self.rotating.get(&(service as u32))?.get(id)
    }
    fn current_secret(&mut self, service: EntityKind) -> Option<(u64, CryptoKey)> {
        let (id, secret) = self.rotating.get(&(service as u32))?.current()?;
        if service != EntityKind::Auth {
            self.issued.on_issued(service, id, self.validity(service));
        }
        Some((id, secret))
    }
    fn steady_time(&self, wall: UTime) -> UTime {
        self.issued.steady_time().unwrap_or(wall)
    }
    fn ticket_validity(&self, service: EntityKind) -> Duration {
        self.validity(service)
    }
    fn new_global_id(&mut self) -> Option<u64> {
        if self.own_ids.end - self.own_ids.start < GLOBAL_ID_BATCH / 2 {
            self.own_ids_wanted = true;
        }
        self.own_ids.next()
    }
    fn service(&self) -> EntityKind {
        EntityKind::Mon
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: UTime = UTime { sec: 1_000_000, nsec: 0 };

    fn commit(service: &mut AuthService) {
        let mut changes = Vec::new();
        service.stage(&mut changes);
        for change in changes {
            match change {
                KvChange::Put { key, value } => service.apply(&key, Some(&value)).unwrap(),
                KvChange::Delete { key } => service.apply(&key, None).unwrap(),
            }
        }
    }

    fn fresh() -> AuthService {
        AuthService::load(AuthConfig::default(), &KvMap::new(), "a", [7; 32]).unwrap()
    }

    #[test]
    fn a_revocation_lasts_as_long_as_the_secrets_of_its_tickets() {
        let (mut auth, name) = (fresh(), AuthName::new(EntityKind::Client, "gone"));
        auth.rotate(NOW);
        commit(&mut auth);
        let (secret, _) = auth.current_secret(EntityKind::Osd).unwrap();
        auth.revoke(name.clone());
        commit(&mut auth);

        for hour in 1..=6 {
            let is_revoked = auth.revocations().revoke(&name, &PeerCaps::default());
            assert!(is_revoked || auth.service_secret(EntityKind::Osd, secret).is_none());
            auth.rotate(NOW + Duration::from_secs(3601 * hour));
            commit(&mut auth);
        }
        assert_eq!(auth.revocations(), Revocations::default());
    }

    #[test]
    fn nobody_comes_in_before_ids_and_secrets_are_committed() {
        let mut auth = fresh();
        assert_eq!(auth.new_global_id(), None);
        auth.rotate(NOW);
        assert!(!auth.is_ready());
        commit(&mut auth);
        assert!(auth.is_ready());
        assert_eq!(auth.new_global_id(), Some(GLOBAL_ID_FIRST));
        assert_eq!(auth.new_global_id(), Some(GLOBAL_ID_FIRST + 1));
    }

    #[test]
    fn ids_are_never_given_twice_over_a_restart() {
        let mut auth = fresh();
        let mut changes = Vec::new();
        auth.stage(&mut changes);
        let mut store = KvMap::new();
        for change in changes {
            if let KvChange::Put { key, value } = change {
                auth.apply(&key, Some(&value)).unwrap();
                store.insert(key, value);
            }
        }
        let given = auth.new_global_id().unwrap();
        let mut again = AuthService::load(AuthConfig::default(), &store, "a", [8; 32]).unwrap();
        assert_eq!(again.new_global_id(), None);
        commit(&mut again);
        assert!(again.new_global_id().unwrap() > given);
    }

    #[test]
    fn a_rotation_while_another_is_in_flight_does_not_replace_its_secrets() {
        let (mut auth, mut in_flight) = (fresh(), Vec::new());
        auth.rotate(NOW);
        auth.stage(&mut in_flight);
        auth.rotate(NOW);
        for change in in_flight {
            let KvChange::Put { key, value } = change else { panic!("nothing is removed") };
            auth.apply(&key, Some(&value)).unwrap();
        }
        let first = auth.current_secret(EntityKind::Osd).unwrap();
        commit(&mut auth);
        assert_eq!(auth.current_secret(EntityKind::Osd), Some(first));
    }

    #[test]
    fn secrets_rotate_and_the_previous_one_still_opens() {
        let mut auth = fresh();
        auth.rotate(NOW);
        commit(&mut auth);
        let (id, key) = auth.current_secret(EntityKind::Osd).unwrap();
        auth.rotate(NOW + Duration::from_secs(60));
        assert!(auth.staged_rotating.is_none(), "too early");
        auth.rotate(NOW + Duration::from_secs(3601));
        commit(&mut auth);
        let (id2, _) = auth.current_secret(EntityKind::Osd).unwrap();
        assert_eq!(id2, id + 1);
        assert_eq!(auth.service_secret(EntityKind::Osd, id), Some(key));
        assert_eq!(auth.rotating(EntityKind::Osd).unwrap().secrets.len(), 3);
    }

    /// A service that last heard of secrets before the rotation knows the new current one as its
    /// next; a ticket opens as long as it is valid, whatever rotates meanwhile.
    #[test]
    fn short_tickets_open_for_hours_of_rotations() {
        let ttl = 4;
        let config =
            AuthConfig { service_ticket: Duration::from_secs(ttl), ..AuthConfig::default() };
        let mut auth = AuthService::load(config, &KvMap::new(), "a", [7; 32]).unwrap();
        let mut tickets = std::collections::VecDeque::new();
        let mut known: Option<RotatingSecrets> = None;
        let mut rotations = 0;
        for second in 0..4 * 3600 {
            auth.rotate(NOW + Duration::from_secs(second));
            commit(&mut auth);
            let ticket = auth.current_secret(EntityKind::Osd).unwrap();
            let latest = auth.rotating(EntityKind::Osd).unwrap().clone();
            if let Some(before) = known.replace(latest.clone()) {
                assert_eq!(before.get(ticket.0), Some(ticket.1), "one behind, at {second}");
                rotations += u64::from(before != latest);
            }
            tickets.push_back(ticket);
            if tickets.len() as u64 > ttl {
                tickets.pop_front();
            }
            for (id, key) in &tickets {
                assert_eq!(auth.service_secret(EntityKind::Osd, *id), Some(*key), "at {second}");
            }
        }
        assert!(rotations > 4 * 3600 / (2 * ttl), "{rotations}");
    }

    #[test]
    fn a_staged_entity_is_seen_by_commands_and_opens_nothing_yet() {
        let mut auth = fresh();
        let name = AuthName::parse("client.a").unwrap();
        let key = auth.new_key(Cipher::Aes, NOW);
        auth.set(name.clone(), EntityAuth { key, caps: BTreeMap::new() });
        assert!(auth.get(&name).is_some());
        assert!(auth.entity(&name).is_none());
        commit(&mut auth);
        assert_eq!(auth.entity(&name).unwrap().key, key);
        auth.remove(name.clone());
        commit(&mut auth);
        assert!(auth.get(&name).is_none() && auth.entity(&name).is_none());
    }
}
