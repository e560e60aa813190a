//! Key types, pending keys, and the guards against locking entities out.

use crate::world::{World, key};
use maps::MonMap;
use messenger::auth::crypto::{Cipher, CryptoKey};
use messenger::auth::{ClientAuth, Mode, Ticket};
use messenger::mon_client::MonEvent;
use serde_json::{Value, json};
use std::time::Duration;
use types::EntityKind;
use types::enc::{Decode, Encode};
use types::errno::{EEXIST, EINVAL, EPERM};

/// A monitor with a session of the administrator, who has an aes key.
struct Cluster {
    w: World,
    admin: usize,
}

impl Cluster {
    fn new() -> Self {
        let mut w = World::new(0);
        Self { admin: w.add_client(), w }
    }

    fn run(&mut self, mut command: Value) -> (i32, String) {
        command["format"] = "json".into();
        self.w.command(self.admin, &command.to_string())
    }

    fn on(&mut self, prefix: &str, entity: &str) -> (i32, String) {
        self.run(json!({"prefix": prefix, "entity": entity}))
    }

    /// Runs a command that prints an entity, and returns the key in one of its fields.
    fn key(&mut self, prefix: &str, entity: &str, key_type: &str, field: &str) -> CryptoKey {
        let caps = ["mon", "allow r"];
        let (code, text) = self
            .run(json!({"prefix": prefix, "entity": entity, "caps": caps, "key_type": key_type}));
        assert_eq!(code, 0, "{text}");
        let printed: Value = serde_json::from_str(&text).unwrap();
        CryptoKey::from_base64(printed[0][field].as_str().unwrap()).unwrap()
    }

    fn create(&mut self, entity: &str, key_type: &str) -> CryptoKey {
        self.key("auth get-or-create", entity, key_type, "key")
    }

    fn pending(&mut self, entity: &str) -> CryptoKey {
        self.key("auth get-or-create-pending", entity, "aes256k", "pending_key")
    }

    fn set(&mut self, name: &str, value: &str, force: bool) -> (i32, String) {
        self.run(json!({"prefix": "mon set", "name": name, "value": value, "yes_i_really_mean_it": force}))
    }

    fn connect(&mut self, entity: &str, key: CryptoKey) -> usize {
        self.w.next_key = key;
        self.w.add_as(entity, vec![Mode::Secure])
    }

    fn admits(&mut self, entity: &str, key: CryptoKey) -> bool {
        let peer = self.connect(entity, key);
        let is_ready = self.w.peers[peer].mon.is_ready();
        self.w.kill_peer(peer);
        is_ready
    }

    fn restart(&mut self) {
        self.w.crash_monitor();
        self.w.start_monitor();
        self.w.after(Duration::from_secs(30));
    }

    fn osd_ticket(&self, peer: usize) -> Ticket {
        match self.w.peers[peer].mon.service_auth(EntityKind::Osd) {
            Some(ClientAuth::Ticket { ticket, .. }) => ticket,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn the_monmap_keeps_version_9_until_aes256k_is_used() {
    let mut c = Cluster::new();
    let encoded = |c: &Cluster| c.w.monitor().services().mon.encoded.clone();
    assert_eq!(c.create("client.old", "preferred").cipher(), Cipher::Aes);
    assert_eq!(c.on("auth rotate", "client.old").0, 0);
    assert_eq!(encoded(&c)[..2], [9, 6]);
    let key = c.create("client.new", "aes256k");
    assert_eq!(encoded(&c)[..2], [10, 6]);
    assert_eq!(MonMap::from_slice(&encoded(&c)).unwrap().to_vec(), encoded(&c));
    assert_eq!(c.set("auth_preferred_cipher", "aes256k", false).0, 0);
    c.restart();
    assert!(key.cipher() == Cipher::Aes256k && c.admits("client.new", key));
    assert_eq!(c.create("client.next", "preferred").cipher(), Cipher::Aes256k);
}

#[test]
fn the_first_use_of_a_pending_key_ends_the_old_key() {
    let mut c = Cluster::new();
    let (old, new) = (c.create("client.a", "aes"), c.pending("client.a"));
    assert_eq!(c.pending("client.a"), new);
    let other =
        json!({"prefix": "auth get-or-create-pending", "entity": "client.a", "key_type": "aes"});
    assert_eq!(c.run(other).0, EEXIST);
    c.run(json!({"prefix": "auth caps", "entity": "client.a", "caps": ["mon", "allow rw"]}));
    c.restart();
    assert!(c.admits("client.a", old) && c.admits("client.a", old));
    assert!(c.admits("client.a", new));
    assert!(!c.admits("client.a", old) && c.admits("client.a", new));
    assert_eq!(c.on("auth commit-pending", "client.a").1, "no pending key");
}

#[test]
fn a_pending_key_ends_with_each_command_that_replaces_or_removes_a_key() {
    for (prefix, admits_old, admits_pending) in [
        ("auth commit-pending", false, true),
        ("auth clear-pending", true, false),
        ("auth rotate", false, false),
        ("auth rm", false, false),
    ] {
        let mut c = Cluster::new();
        let (old, new) = (c.create("client.a", "aes"), c.pending("client.a"));
        assert_eq!(c.on(prefix, "client.a").0, 0);
        assert!(!c.w.store.contains_key(&b"auth/pending/client.a"[..]), "{prefix}");
        assert_eq!(c.admits("client.a", old), admits_old, "{prefix}");
        assert_eq!(c.admits("client.a", new), admits_pending, "{prefix}");
    }
}

#[test]
fn a_setting_that_locks_entities_out_is_refused_unless_forced() {
    let mut c = Cluster::new();
    c.create("mds.a", "aes");
    let new = c.create("client.new", "aes256k");
    for (name, value, code, text) in [
        ("auth_allowed_ciphers", "aes256k", EPERM, "lock out client.admin, mds.a;"),
        ("auth_allowed_ciphers", "aes", EPERM, "lock out client.new;"),
        ("auth_allowed_ciphers", " , ", EINVAL, "invalid key type"),
        ("auth_service_cipher", "aes256k", EPERM, "mds.a may not know aes256k"),
        ("auth_preferred_cipher", "none", EINVAL, "invalid key type 'none'"),
    ] {
        let refusal = c.set(name, value, false);
        assert!(refusal.0 == code && refusal.1.contains(text), "{refusal:?}");
    }
    assert!(c.admits("client.admin", key()));
    assert_eq!(c.set("auth_allowed_ciphers", "aes256k", true).0, 0);
    assert!(!c.admits("client.admin", key()) && c.admits("client.new", new));
    assert_eq!(c.on("auth add", "client.b").0, EPERM);
    assert_eq!(c.on("auth rotate", "client.new").0, EPERM);

    c.w.auth.emergency_ciphers = Some([Cipher::Aes].into());
    c.restart();
    assert!(c.admits("client.admin", key()));
}

#[test]
fn a_wipe_gives_connected_clients_tickets_of_the_new_cipher_under_their_ids() {
    let mut c = Cluster::new();
    let key = c.create("client.new", "aes256k");
    let new = c.connect("client.new", key);
    let (before, id) = (c.osd_ticket(new), c.w.peers[new].mon.global_id());
    assert_eq!(before.session_key.cipher(), Cipher::Aes);
    assert_eq!(c.set("auth_service_cipher", "aes256k", false).0, 0);
    assert_eq!(c.run(json!({"prefix": "auth wipe-rotating-service-keys"})).0, 0);
    c.w.after(Duration::from_millis(1));
    assert!(!c.w.heard.iter().any(|(_, event)| matches!(event, MonEvent::Lost)));
    assert_eq!(c.osd_ticket(new).session_key.cipher(), Cipher::Aes256k);

    c.w.after(Duration::from_secs(30));
    assert_eq!(c.osd_ticket(c.admin).session_key.cipher(), Cipher::Aes);
    assert_eq!(c.w.peers[new].mon.global_id(), id);
    let secrets = c.w.monitor().services().auth.rotating(EntityKind::Osd).unwrap();
    assert_eq!(secrets.get(before.blob.secret_id), None);
    assert!(secrets.secrets.values().all(|secret| secret.key.cipher() == Cipher::Aes256k));
    let dump = c.run(json!({"prefix": "auth dump-keys"})).1;
    assert!(dump.contains(r#""type_str":"aes256k""#) && !dump.contains(&key.to_base64()));
}
