//! Primitives of cephx: keys, AES-128-CBC sealing, HMAC (docs/ceph-protocol.md section 3).
//!
//! RustCrypto's `aes` chooses AES-NI at run time and falls back to constant-time software.

use aes::cipher::block_padding::{NoPadding, Pkcs7};
use aes::cipher::{BlockDecryptMut, BlockEncrypt, BlockEncryptMut, KeyIvInit};
use hmac::Mac;
use std::fmt;
use types::UTime;
use types::enc::{Decode, DecodeError, Encode, Reader, Result};

const IV: &[u8; 16] = b"cephsageyudagreg";
/// Starts every sealed plaintext: version 1 and a number that tells right keys from wrong ones.
const SEAL_MAGIC: u64 = 0xff00_9cad_8826_aa55;
const KIND_AES: u16 = 1;
const KIND_AES256K: u16 = 2;
const BLOCK: usize = 16;
const TAG: usize = 32;
/// Of [`CryptoKey::seal_tagged`]: the tag, and a block of padding.
const TAIL: usize = TAG + BLOCK;

type Encryptor = cbc::Encryptor<aes::Aes128>;
type Decryptor = cbc::Decryptor<aes::Aes128>;

/// Why sealed bytes could not be opened: wrong key, or damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unsealable;
impl fmt::Display for Unsealable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("sealed with another key, or damaged")
    }
}
impl std::error::Error for Unsealable {}

/// Why a text is no key of ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyError {
    /// No base64, or cut short.
    Damaged,
    /// What clusters of Ceph 19.2.6, 20.2.4 and later make: AES-256 with its own way of sealing.
    Aes256k,
    Kind(u16),
}
impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged => {
                f.write_str("not a key, which is base64 as `ceph auth get-key` prints it")
            }
            Self::Aes256k => f.write_str(
                "a key of type aes256k, which Kermes cannot use; `--key-type aes` of ceph-authtool \
                 and `ceph auth` makes one that it can",
            ),
            Self::Kind(kind) => {
                write!(f, "a key of the unknown type {kind}; Kermes uses type 1, aes")
            }
        }
    }
}
impl std::error::Error for KeyError {}

/// An AES-128 key with its time of creation. 28 bytes encoded; base64 of that in keyrings.
/// Not shown by `Debug`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct CryptoKey {
    pub created: UTime,
    pub secret: [u8; 16],
}

impl CryptoKey {
    pub fn new(created: UTime, secret: [u8; 16]) -> Self {
        Self { created, secret }
    }

    /// AES-128-CBC with the fixed IV and PKCS#7 padding.
    pub fn encrypt(&self, plain: &[u8]) -> Vec<u8> {
        Encryptor::new(&self.secret.into(), IV.into()).encrypt_padded_vec_mut::<Pkcs7>(plain)
    }

    pub fn decrypt(&self, sealed: &[u8]) -> std::result::Result<Vec<u8>, Unsealable> {
        Decryptor::new(&self.secret.into(), IV.into())
            .decrypt_padded_vec_mut::<Pkcs7>(sealed)
            .map_err(|_| Unsealable)
    }

    /// `enc(T)`: version, magic and `body`, encrypted.
    pub fn seal(&self, body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut plain = vec![1];
        SEAL_MAGIC.encode(&mut plain);
        body(&mut plain);
        self.encrypt(&plain)
    }

    /// `lenc(T)`: the length, then `enc(T)`. Appends to `out`.
    pub fn seal_into(&self, out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
        types::enc::put_blob(out, &self.seal(body));
    }

    /// Opens `enc(T)` and returns the bytes of `T`.
    pub fn open(&self, sealed: &[u8]) -> std::result::Result<Vec<u8>, Unsealable> {
        let mut plain = self.decrypt(sealed)?;
        let mut r = Reader::new(&plain);
        match (r.u8(), r.u64()) {
            (Ok(1), Ok(SEAL_MAGIC)) => {
                plain.drain(..9);
                Ok(plain)
            }
            _ => Err(Unsealable),
        }
    }

    /// Takes `lenc(T)` from `r` and returns the bytes of `T`.
    pub fn open_from(&self, r: &mut Reader<'_>) -> std::result::Result<Vec<u8>, Unsealable> {
        self.open(r.blob().map_err(|_| Unsealable)?)
    }

    /// As [`Self::seal`], so that [`Self::open`] opens it, and what is changed shows: behind the
    /// sealed bytes, in the same chain of blocks, lies a tag over them and `context`. A reader that
    /// knows nothing of it finds the tag after the last field of `body` and passes over it.
    ///
    /// Encrypt, then HMAC, as A128CBC-HS256 does (RFC 7518 section 5.2).
    pub fn seal_tagged(&self, context: &[u8], body: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut plain = vec![1];
        SEAL_MAGIC.encode(&mut plain);
        body(&mut plain);
        plain.resize(plain.len().next_multiple_of(BLOCK), 0);
        let mut sealed = Encryptor::new(&self.secret.into(), IV.into())
            .encrypt_padded_vec_mut::<NoPadding>(&plain);
        let tag: [u8; TAG] = self.tag(context, &sealed).finalize().into_bytes().into();
        let chain = last_block(&sealed);
        let tail = Encryptor::new(&self.secret.into(), &chain.into())
            .encrypt_padded_vec_mut::<Pkcs7>(&tag);
        sealed.extend(tail);
        sealed
    }

    /// Opens what [`Self::seal_tagged`] has sealed with the same context: the bytes of its body, and
    /// up to a block of zeros.
    pub fn open_tagged(
        &self,
        context: &[u8],
        sealed: &[u8],
    ) -> std::result::Result<Vec<u8>, Unsealable> {
        let length = sealed.len().saturating_sub(TAIL);
        if length == 0 || !length.is_multiple_of(BLOCK) {
            return Err(Unsealable);
        }
        let (sealed, tail) = sealed.split_at(length);
        let decrypt = |chain: [u8; BLOCK], bytes: &[u8]| {
            Decryptor::new(&self.secret.into(), &chain.into())
                .decrypt_padded_vec_mut::<NoPadding>(bytes)
                .map_err(|_| Unsealable)
        };
        let tail = decrypt(last_block(sealed), tail)?;
        // Compares in constant time. Nothing of the body is looked at before.
        self.tag(context, sealed).verify_slice(&tail[..TAG]).map_err(|_| Unsealable)?;
        if tail[TAG..] != [BLOCK as u8; BLOCK] {
            return Err(Unsealable);
        }
        let mut plain = decrypt(*IV, sealed)?;
        plain.drain(..9);
        Ok(plain)
    }

    fn tag(&self, context: &[u8], sealed: &[u8]) -> hmac::Hmac<sha2::Sha256> {
        let mut mac = self.hmac_state(context);
        mac.update(sealed);
        mac
    }

    /// HMAC-SHA256 of the parts, one after another.
    pub fn hmac(&self, bytes: &[u8]) -> [u8; 32] {
        self.hmac_state(bytes).finalize().into_bytes().into()
    }

    /// Compares in constant time.
    pub fn hmac_matches(&self, bytes: &[u8], signature: &[u8; 32]) -> bool {
        self.hmac_state(bytes).verify(signature.into()).is_ok()
    }

    fn hmac_state(&self, bytes: &[u8]) -> hmac::Hmac<sha2::Sha256> {
        let mut mac = hmac::Hmac::<sha2::Sha256>::new_from_slice(&self.secret)
            .expect("HMAC takes keys of any length");
        mac.update(bytes);
        mac
    }

    /// The text of keyrings and `ceph auth get-key`.
    pub fn to_base64(&self) -> String {
        super::keyring::base64_encode(&self.to_vec())
    }

    /// Parses the text of [`Self::to_base64`].
    pub fn from_base64(text: &str) -> std::result::Result<Self, KeyError> {
        let bytes = super::keyring::base64_decode(text.trim()).ok_or(KeyError::Damaged)?;
        match Reader::new(&bytes).u16() {
            Ok(KIND_AES) => Self::from_slice(&bytes).map_err(|_| KeyError::Damaged),
            Ok(KIND_AES256K) => Err(KeyError::Aes256k),
            Ok(kind) => Err(KeyError::Kind(kind)),
            Err(_) => Err(KeyError::Damaged),
        }
    }
}

/// Signs messages of the legacy protocol. It holds the expanded session key, as it is used for every message.
pub struct MessageSigner(aes::Aes128Enc);

impl MessageSigner {
    pub fn new(key: &CryptoKey) -> Self {
        Self(aes::cipher::KeyInit::new(&key.secret.into()))
    }

    /// The CEPHX_V2 signature: `words` are encrypted as [`CryptoKey::encrypt`] does, without padding, and the
    /// four 64-bit words of the result are XORed.
    pub fn sign(&self, words: [u32; 8]) -> u64 {
        let mut chain = u128::from_le_bytes(*IV);
        let mut folded = 0;
        for half in words.chunks_exact(4) {
            let plain = half.iter().rev().fold(0, |block, word| block << 32 | u128::from(*word));
            let mut block = (plain ^ chain).to_le_bytes().into();
            self.0.encrypt_block(&mut block);
            chain = u128::from_le_bytes(block.into());
            folded ^= chain;
        }
        folded as u64 ^ (folded >> 64) as u64
    }
}

/// What the next block of a chain depends on.
fn last_block(sealed: &[u8]) -> [u8; BLOCK] {
    *sealed.last_chunk().expect("at least the version and the magic were sealed")
}

impl fmt::Debug for CryptoKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CryptoKey(..)")
    }
}
impl Encode for CryptoKey {
    fn encode(&self, out: &mut Vec<u8>) {
        KIND_AES.encode(out);
        self.created.encode(out);
        16u16.encode(out);
        out.extend_from_slice(&self.secret);
    }
}
impl Decode for CryptoKey {
    fn decode(r: &mut Reader<'_>) -> Result<Self> {
        let kind = r.u16()?;
        let created = r.get()?;
        let len = r.u16()?;
        if kind != KIND_AES {
            return Err(DecodeError::Invalid { what: "key type", value: kind as u64 });
        }
        if len != 16 {
            return Err(DecodeError::Invalid { what: "key length", value: len as u64 });
        }
        Ok(Self { created, secret: r.array("secret")? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: CryptoKey = CryptoKey { created: UTime { sec: 1, nsec: 0 }, secret: [7; 16] };

    #[test]
    fn a_tag_shows_every_changed_bit() {
        for length in 0..40 {
            let body = vec![9; length];
            let sealed = KEY.seal_tagged(b"a", |out| out.extend_from_slice(&body));
            let opened = KEY.open_tagged(b"a", &sealed).unwrap();
            assert_eq!(opened[..length], body);
            assert!(opened[length..].iter().all(|b| *b == 0) && opened.len() < length + BLOCK);
            // Readers from before there were tags.
            assert_eq!(KEY.open(&sealed).unwrap()[..length], body);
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
        let untagged = KEY.seal(|out| out.extend_from_slice(&[9; 100]));
        assert_eq!(KEY.open_tagged(b"", &untagged), Err(Unsealable));
    }
}
