//! cephx: tickets and their secrets (docs/ceph-protocol.md section 3; Ceph src/auth/cephx/CephxProtocol.h).
//!
//! The exchanges with a monitor are in [`mon`], those with every other service in [`authorizer`].
//! All decoders take bytes from strangers and return errors.

pub mod authorizer;
pub mod mon;

use super::crypto::{Cipher, CryptoKey, Unsealable, Usage};
use super::{AuthName, AuthServer, PeerCaps};
use bytes::Bytes;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::Rng;
use std::collections::BTreeMap;
use std::time::Duration;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};
pub use types::errno::{EACCES, EAGAIN, EINVAL, EPERM};
use types::{EntityKind, UTime};

/// First byte of AUTH_REQUEST's payload when a monitor is asked for tickets.
pub const AUTH_MODE_MON: u8 = 10;
/// First byte of an authorizer.
pub const AUTH_MODE_AUTHORIZER: u8 = 1;

/// Request types of the exchange with a monitor.
pub const GET_AUTH_SESSION_KEY: u16 = 0x0100;
pub const GET_PRINCIPAL_SESSION_KEY: u16 = 0x0200;
/// A service's own secrets, which Ceph's programs ask for under the name of a daemon.
pub const GET_ROTATING_KEY: u16 = 0x0400;

/// Why an exchange fails.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CephxError {
    /// The peer refused, or is refused: a negative errno for AUTH_BAD_METHOD.
    #[error("refused with {0}")]
    Refused(i32),
    /// Bytes that cannot be read.
    #[error(transparent)]
    Garbled(#[from] DecodeError),
    /// Sealed with another key than ours.
    #[error("{Unsealable}")]
    Unsealable,
    /// The answer does not fit the question (nonce, service or global id).
    #[error("{0} does not fit the request")]
    Mismatch(&'static str),
}
impl From<Unsealable> for CephxError {
    fn from(_: Unsealable) -> Self {
        Self::Unsealable
    }
}

/// A sealed ticket and the number of the service's secret that opens it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TicketBlob {
    pub secret_id: u64,
    pub blob: Bytes,
}
impl Encode for TicketBlob {
    fn encode(&self, out: &mut Vec<u8>) {
        1u8.encode(out);
        self.secret_id.encode(out);
        self.blob.encode(out);
    }
}
impl Decode for TicketBlob {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        r.skip("ticket version", 1)?;
        Ok(Self { secret_id: r.u64()?, blob: r.get()? })
    }
}

/// What a service learns about the holder of a ticket (`AuthTicket`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthTicket {
    pub name: AuthName,
    pub global_id: u64,
    pub created: UTime,
    pub expires: UTime,
    /// Their edition takes the place of the flags, which Ceph does not use.
    pub caps: PeerCaps,
}
impl Encode for AuthTicket {
    fn encode(&self, out: &mut Vec<u8>) {
        2u8.encode(out);
        self.name.encode(out);
        self.global_id.encode(out);
        u64::MAX.encode(out);
        self.created.encode(out);
        self.expires.encode(out);
        1u8.encode(out);
        self.caps.allow_all.encode(out);
        // The capabilities are a bufferlist that holds an encoded string.
        match self.caps.text.is_empty() {
            true => 0u32.encode(out),
            false => types::enc::put_blob(out, &self.caps.text.to_vec()),
        }
        self.caps.edition.encode(out);
    }
}
impl Decode for AuthTicket {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let version = r.u8()?;
        let name = r.get()?;
        let global_id = r.u64()?;
        if version >= 2 {
            r.skip("auid", 8)?;
        }
        let (created, expires) = (r.get()?, r.get()?);
        r.skip("caps version", 1)?;
        let allow_all = r.bool()?;
        let caps = r.blob()?;
        let text = match caps.is_empty() {
            true => String::new(),
            false => Reader::new(caps).get()?,
        };
        let caps = PeerCaps { allow_all, text, edition: r.u32()? };
        Ok(Self { name, global_id, created, expires, caps })
    }
}

/// Content of a ticket blob (`CephXServiceTicketInfo`): only the service reads it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TicketInfo {
    pub ticket: AuthTicket,
    pub session_key: CryptoKey,
}
impl TicketInfo {
    /// With a tag, so that only the monitor can say what a holder may do: without one, flipped
    /// bits become other capabilities. docs/formats.md#tickets
    pub fn seal(&self, secret_id: u64, secret: &CryptoKey, rng: &mut ChaCha12Rng) -> TicketBlob {
        let blob = secret.seal_tagged(&tagged(secret_id), rng, |out| {
            1u8.encode(out);
            self.ticket.encode(out);
            self.session_key.encode(out);
        });
        TicketBlob { secret_id, blob: blob.into() }
    }

    pub fn open(blob: &TicketBlob, secret: &CryptoKey) -> std::result::Result<Self, CephxError> {
        let plain = secret.open_tagged(&tagged(blob.secret_id), &blob.blob)?;
        // Filling and the tag follow the session key.
        let mut r = Reader::new(&plain);
        r.skip("ticket version", 1)?;
        Ok(Self { ticket: r.get()?, session_key: r.get()? })
    }
}

/// What a ticket's tag covers beside the ticket.
fn tagged(secret_id: u64) -> Vec<u8> {
    let mut context = b"kermes ticket\n".to_vec();
    secret_id.encode(&mut context);
    context
}

/// Opens a ticket for `service` with the secret that it names.
fn open_ticket(
    auth: &mut dyn AuthServer,
    service: EntityKind,
    blob: &TicketBlob,
) -> std::result::Result<TicketInfo, CephxError> {
    let secret = auth.service_secret(service, blob.secret_id).ok_or(CephxError::Refused(EACCES))?;
    TicketInfo::open(blob, &secret)
}

/// A new ticket of one service: what its holder gets and the blob that goes with it.
#[derive(Debug, Clone)]
pub struct Grant {
    pub service: EntityKind,
    pub session_key: CryptoKey,
    pub validity: Duration,
    pub blob: TicketBlob,
}

/// Makes a ticket of `service` for `parent`'s holder with these capabilities. `None` if there is no
/// secret of the service. `cipher` is the type of the key with which the holder has authenticated.
pub fn grant(
    auth: &mut dyn AuthServer,
    now: UTime,
    rng: &mut ChaCha12Rng,
    service: EntityKind,
    holder: (&AuthName, u64),
    cipher: Cipher,
    caps: PeerCaps,
) -> Option<Grant> {
    let (secret_id, secret) = auth.current_secret(service)?;
    let validity = auth.ticket_validity(service);
    // Both the holder and the service must know the session key's type. Monitors know every type that they store.
    let cipher = if service == EntityKind::Auth { cipher } else { cipher.min(secret.cipher()) };
    let session_key = CryptoKey::random(cipher, now, rng);
    let now = if service == EntityKind::Auth { auth.steady_time(now) } else { now };
    let ticket = AuthTicket {
        name: holder.0.clone(),
        global_id: holder.1,
        created: now,
        expires: now + validity,
        caps,
    };
    let blob = TicketInfo { ticket, session_key }.seal(secret_id, &secret, rng);
    Some(Grant { service, session_key, validity, blob })
}

/// A secret that counts until `expires`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ExpiringKey {
    pub key: CryptoKey,
    pub expires: UTime,
}
impl Encode for ExpiringKey {
    fn encode(&self, out: &mut Vec<u8>) {
        1u8.encode(out);
        self.key.encode(out);
        self.expires.encode(out);
    }
}
impl Decode for ExpiringKey {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        r.skip("expiring key version", 1)?;
        Ok(Self { key: r.get()?, expires: r.get()? })
    }
}

/// The secrets of one service: previous, current and next. Ids only grow, so that a ticket says
/// which secret sealed it while services fetch new ones at their own pace.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RotatingSecrets {
    pub secrets: BTreeMap<u64, ExpiringKey>,
    pub id_max: u64,
}

impl RotatingSecrets {
    const KEPT: usize = 3;
    /// By this much a secret may end too late, because the clocks of monitors differ.
    const SLACK: Duration = Duration::from_secs(2);

    /// The one that seals new tickets: the second of three.
    pub fn current(&self) -> Option<(u64, CryptoKey)> {
        let mut all = self.secrets.iter();
        let first = all.next();
        all.next().or(first).map(|(id, secret)| (*id, secret.key))
    }

    pub fn get(&self, id: u64) -> Option<CryptoKey> {
        self.secrets.get(&id).map(|secret| secret.key)
    }

    /// When [`Self::rotate`] has work: at the current secret's end.
    pub fn rotates_at(&self) -> UTime {
        match self.secrets.len() {
            Self::KEPT.. => self.secrets.values().nth(1).expect("three secrets").expires,
            _ => UTime::default(),
        }
    }

    /// Whether the current secret has ended, or lasts longer than `validity` because it was made by a clock that was ahead.
    pub fn is_due(&self, now: UTime, validity: Duration) -> bool {
        self.rotates_at() <= now || self.rotates_at() > now + validity + Self::SLACK
    }

    /// Adds secrets, each good for `validity` after the one before, until there are three and the
    /// current one has not expired. Secrets that last too long are shortened. Returns whether anything changed.
    pub fn rotate(
        &mut self,
        now: UTime,
        validity: Duration,
        cipher: Cipher,
        rng: &mut ChaCha12Rng,
    ) -> bool {
        if !self.is_due(now, validity) {
            return false;
        }
        for _ in 0..Self::KEPT {
            if now < self.rotates_at() {
                break;
            }
            let last = self.secrets.values().next_back().map_or(UTime::default(), |s| s.expires);
            let start = match self.secrets.len() {
                // The previous secret exists only to make three; nothing was sealed with it.
                0 => now,
                _ => last.max(now) + validity,
            };
            self.id_max += 1;
            let key = CryptoKey::random(cipher, now, rng);
            self.secrets.insert(self.id_max, ExpiringKey { key, expires: start });
            while self.secrets.len() > Self::KEPT {
                self.secrets.pop_first();
            }
        }
        for (secret, periods) in self.secrets.values_mut().zip(0..) {
            secret.expires = secret.expires.min(now + validity * periods);
        }
        true
    }
}
impl Encode for RotatingSecrets {
    fn encode(&self, out: &mut Vec<u8>) {
        1u8.encode(out);
        self.secrets.encode(out);
        self.id_max.encode(out);
    }
}
impl Decode for RotatingSecrets {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        r.skip("rotating secrets version", 1)?;
        Ok(Self { secrets: r.get()?, id_max: r.u64()? })
    }
}

/// One AUTH_REQUEST payload of method cephx, as the accepting end tells them apart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Asks a monitor for tickets. `global_id` 0, or one to reclaim.
    Mon { name: AuthName, global_id: u64 },
    /// Shows an authorizer; it is read again with [`authorizer::check`].
    Authorizer,
}
impl Decode for Request {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        match r.u8()? {
            AUTH_MODE_MON => Ok(Self::Mon { name: r.get()?, global_id: r.u64()? }),
            AUTH_MODE_AUTHORIZER => {
                r.skip("authorizer", r.remaining())?;
                Ok(Self::Authorizer)
            }
            mode => Err(DecodeError::Invalid { what: "auth mode", value: mode as u64 }),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
