//! The keys of cephx, and what is done with them: sealing and signing (docs/ceph-protocol.md section 3).
//!
//! A key has one of two types, whose ciphers are in `aes128.rs` and `aes256k.rs`. RustCrypto's `aes` chooses AES-NI at run time
//! and falls back to constant-time software.

mod aes128;
mod aes256k;

use hmac::{Hmac, KeyInit, Mac};
pub use maps::ciphers::Cipher;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::Rng;
use sha2::Sha256;
use std::fmt;
use types::UTime;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};

/// Starts every sealed plaintext: version 1 and a number that tells right keys from wrong ones.
const SEAL_MAGIC: u64 = 0xff00_9cad_8826_aa55;
const BLOCK: usize = 16;

/// The purpose of sealed bytes, with Ceph's numbers. An aes256k key opens them only for the same purpose; an aes key ignores it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    ConnectionSecret = 0x03,
    SessionKey = 0x04,
    TicketBlob = 0x05,
    Authorizer = 0x10,
    AuthorizerChallenge = 0x11,
    AuthorizerReply = 0x12,
    RotatingSecrets = 0x20,
    TicketInfo = 0x30,
}

/// Why sealed bytes could not be opened: wrong key, or damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("sealed with another key, or damaged")]
pub struct Unsealable;

/// Why a text is no key of ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// No base64, or cut short.
    #[error("not a key, which is base64 as `ceph auth get-key` prints it")]
    Damaged,
    #[error("a key of the unknown type {0}; Kermes has 1 (aes) and 2 (aes256k)")]
    Kind(u16),
}

/// A key with its time of creation. Keyrings hold its encoding in base64. `Debug` does not show it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct CryptoKey {
    pub created: UTime,
    secret: Secret,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Secret {
    Aes([u8; 16]),
    Aes256k([u8; 32]),
}

impl CryptoKey {
    /// A key of type aes.
    pub const fn new(created: UTime, secret: [u8; 16]) -> Self {
        Self { created, secret: Secret::Aes(secret) }
    }

    pub const fn aes256k(created: UTime, secret: [u8; 32]) -> Self {
        Self { created, secret: Secret::Aes256k(secret) }
    }

    pub fn random(cipher: Cipher, created: UTime, rng: &mut ChaCha12Rng) -> Self {
        match cipher {
            Cipher::Aes => Self::new(created, random(rng)),
            Cipher::Aes256k => Self::aes256k(created, random(rng)),
        }
    }

    pub fn cipher(&self) -> Cipher {
        match self.secret {
            Secret::Aes(_) => Cipher::Aes,
            Secret::Aes256k(_) => Cipher::Aes256k,
        }
    }

    fn bytes(&self) -> &[u8] {
        match &self.secret {
            Secret::Aes(key) => key,
            Secret::Aes256k(key) => key,
        }
    }

    /// `enc(T)`: version, magic and `body`, encrypted. Only an aes256k key uses `rng`.
    pub fn seal(
        &self,
        usage: Usage,
        rng: &mut ChaCha12Rng,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> Vec<u8> {
        match &self.secret {
            Secret::Aes(key) => aes128::encrypt(key, &with_magic(body)),
            Secret::Aes256k(key) => {
                aes256k::encrypt(key, usage as u32, random(rng), &with_magic(body))
            }
        }
    }

    /// `lenc(T)`: the length, then `enc(T)`. Appends to `out`.
    pub fn seal_into(
        &self,
        usage: Usage,
        rng: &mut ChaCha12Rng,
        out: &mut Vec<u8>,
        body: impl FnOnce(&mut Vec<u8>),
    ) {
        types::enc::put_blob(out, &self.seal(usage, rng, body));
    }

    /// Opens `enc(T)` and returns the bytes of `T`.
    pub fn open(&self, usage: Usage, sealed: &[u8]) -> std::result::Result<Vec<u8>, Unsealable> {
        without_magic(match &self.secret {
            Secret::Aes(key) => aes128::decrypt(key, sealed)?,
            Secret::Aes256k(key) => aes256k::decrypt(key, usage as u32, sealed)?,
        })
    }

    /// Takes `lenc(T)` from `r` and returns the bytes of `T`.
    pub fn open_from(
        &self,
        usage: Usage,
        r: &mut Reader<'_>,
    ) -> std::result::Result<Vec<u8>, Unsealable> {
        self.open(usage, r.blob().map_err(|_| Unsealable)?)
    }

    /// Seals the content of a ticket so that a change shows, and [`Self::open`] still opens it. An aes key adds a tag that also
    /// covers `context`; the cipher of an aes256k key has its own tag.
    pub fn seal_tagged(
        &self,
        context: &[u8],
        rng: &mut ChaCha12Rng,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> Vec<u8> {
        match &self.secret {
            Secret::Aes(key) => aes128::encrypt_tagged(key, context, with_magic(body)),
            Secret::Aes256k(_) => self.seal(Usage::TicketInfo, rng, body),
        }
    }

    /// Opens what [`Self::seal_tagged`] has sealed with the same context: the bytes of its body, and
    /// up to a block of zeros.
    pub fn open_tagged(
        &self,
        context: &[u8],
        sealed: &[u8],
    ) -> std::result::Result<Vec<u8>, Unsealable> {
        match &self.secret {
            Secret::Aes(key) => without_magic(aes128::decrypt_tagged(key, context, sealed)?),
            Secret::Aes256k(_) => self.open(Usage::TicketInfo, sealed),
        }
    }

    /// The answer to a monitor's challenge, which only a holder of this key can compute.
    pub fn proof(&self, server_challenge: u64, client_challenge: u64) -> u64 {
        let challenges = (server_challenge, client_challenge).to_vec();
        match &self.secret {
            // The length of the ciphertext is part of what is folded.
            Secret::Aes(key) => {
                let plain = with_magic(|out| out.extend(challenges));
                let mut sealed = Vec::new();
                types::enc::put_blob(&mut sealed, &aes128::encrypt(key, &plain));
                fold(&sealed)
            }
            Secret::Aes256k(_) => fold(&self.hmac(&challenges)),
        }
    }

    /// HMAC-SHA256.
    pub fn hmac(&self, bytes: &[u8]) -> [u8; 32] {
        hmac_sha256(self.bytes(), bytes).finalize().into_bytes().into()
    }

    /// Compares in constant time.
    pub fn hmac_matches(&self, bytes: &[u8], signature: &[u8; 32]) -> bool {
        hmac_sha256(self.bytes(), bytes).verify(signature.into()).is_ok()
    }

    /// The text of keyrings and `ceph auth get-key`.
    pub fn to_base64(&self) -> String {
        super::keyring::base64_encode(&self.to_vec())
    }

    /// Parses the text of [`Self::to_base64`].
    pub fn from_base64(text: &str) -> std::result::Result<Self, KeyError> {
        let bytes = super::keyring::base64_decode(text.trim()).ok_or(KeyError::Damaged)?;
        let kind = Reader::new(&bytes).u16().map_err(|_| KeyError::Damaged)?;
        Cipher::from_number(kind.into()).ok_or(KeyError::Kind(kind))?;
        Self::from_slice(&bytes).map_err(|_| KeyError::Damaged)
    }
}

fn random<const N: usize>(rng: &mut ChaCha12Rng) -> [u8; N] {
    let mut bytes = [0; N];
    rng.fill_bytes(&mut bytes);
    bytes
}

fn with_magic(body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut plain = vec![1];
    SEAL_MAGIC.encode(&mut plain);
    body(&mut plain);
    plain
}

fn without_magic(mut plain: Vec<u8>) -> std::result::Result<Vec<u8>, Unsealable> {
    let mut r = Reader::new(&plain);
    match (r.u8(), r.u64()) {
        (Ok(1), Ok(SEAL_MAGIC)) => Ok(plain.split_off(9)),
        _ => Err(Unsealable),
    }
}

fn hmac_sha256(key: &[u8], bytes: &[u8]) -> Hmac<Sha256> {
    Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length").chain_update(bytes)
}

/// The XOR of all complete 64-bit words.
fn fold(bytes: &[u8]) -> u64 {
    bytes.as_chunks().0.iter().fold(0, |x, word| x ^ u64::from_le_bytes(*word))
}

/// Signs messages of the legacy protocol. It holds the expanded session key, as it is used for every message.
pub enum MessageSigner {
    Aes(Box<aes::Aes128Enc>),
    Aes256k(Box<Hmac<Sha256>>),
}

impl MessageSigner {
    pub fn new(key: &CryptoKey) -> Self {
        match &key.secret {
            Secret::Aes(key) => Self::Aes(Box::new(aes::cipher::KeyInit::new(key.into()))),
            Secret::Aes256k(key) => Self::Aes256k(Box::new(hmac_sha256(key, &[]))),
        }
    }

    /// The CEPHX_V2 signature: the ciphertext or the HMAC of `words`, folded to 64 bits.
    pub fn sign(&self, words: [u32; 8]) -> u64 {
        let bytes: [u8; 32] = std::array::from_fn(|at| words[at / 4].to_le_bytes()[at % 4]);
        match self {
            Self::Aes(cipher) => fold(&aes128::encrypt_two_blocks(cipher, bytes)),
            Self::Aes256k(mac) => {
                fold(&Hmac::clone(mac).chain_update(bytes).finalize().into_bytes())
            }
        }
    }
}

impl fmt::Debug for CryptoKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CryptoKey(..)")
    }
}
impl Encode for CryptoKey {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.cipher() as u16).encode(out);
        self.created.encode(out);
        (self.bytes().len() as u16).encode(out);
        out.extend_from_slice(self.bytes());
    }
}
impl Decode for CryptoKey {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let (kind, created, len) = (r.u16()?, r.get()?, r.u16()?);
        match (Cipher::from_number(kind.into()), len) {
            (Some(Cipher::Aes), 16) => Ok(Self::new(created, r.array("secret")?)),
            (Some(Cipher::Aes256k), 32) => Ok(Self::aes256k(created, r.array("secret")?)),
            (Some(_), _) => Err(DecodeError::Invalid { what: "key length", value: len.into() }),
            (None, _) => Err(DecodeError::Invalid { what: "key type", value: kind.into() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand_chacha::rand_core::SeedableRng;

    const KEY: CryptoKey = CryptoKey::new(UTime { sec: 1, nsec: 0 }, [7; 16]);

    #[test]
    fn a_tag_shows_every_changed_bit() {
        let rng = &mut ChaCha12Rng::from_seed([1; 32]);
        for length in 0..40 {
            let body = vec![9; length];
            let sealed = KEY.seal_tagged(b"a", rng, |out| out.extend_from_slice(&body));
            let opened = KEY.open_tagged(b"a", &sealed).unwrap();
            assert_eq!(opened[..length], body);
            assert!(opened[length..].iter().all(|b| *b == 0) && opened.len() < length + BLOCK);
            // Readers from before there were tags.
            assert_eq!(KEY.open(Usage::TicketInfo, &sealed).unwrap()[..length], body);
            assert_eq!(KEY.open_tagged(b"b", &sealed), Err(Unsealable), "another context");
            for bit in 0..sealed.len() * 8 {
                let mut changed = sealed.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                assert_eq!(KEY.open_tagged(b"a", &changed), Err(Unsealable), "{length}: {bit}");
            }
            for end in 0..sealed.len() {
                assert_eq!(KEY.open_tagged(b"a", &sealed[..end]), Err(Unsealable));
            }
        }
        let untagged = KEY.seal(Usage::TicketInfo, rng, |out| out.extend_from_slice(&[9; 100]));
        assert_eq!(KEY.open_tagged(b"", &untagged), Err(Unsealable));
    }

    #[test]
    fn an_aes256k_key_never_seals_the_same_bytes_twice() {
        let rng = &mut ChaCha12Rng::from_seed([1; 32]);
        let key = CryptoKey::random(Cipher::Aes256k, UTime::default(), rng);
        let [first, second] = [0, 1].map(|_| key.seal(Usage::SessionKey, rng, |out| out.push(5)));
        assert_ne!(first, second);
        assert_eq!(key.open(Usage::SessionKey, &second), Ok(vec![5]));
    }
}
