//! The cipher of aes keys: AES-128-CBC with a fixed IV, which has no integrity check, and the tag that Kermes adds to
//! tickets (docs/formats.md#tickets).

use super::{BLOCK, Unsealable, hmac_sha256};
use aes::cipher::block_padding::{NoPadding, Pkcs7};
use aes::cipher::{BlockCipherEncrypt, BlockModeDecrypt, BlockModeEncrypt, KeyIvInit};
use hmac::Mac;

const IV: &[u8; BLOCK] = b"cephsageyudagreg";
const TAG: usize = 32;
/// What [`encrypt_tagged`] appends: the tag, and a block of padding.
const TAIL: usize = TAG + BLOCK;

type Encryptor = cbc::Encryptor<aes::Aes128>;
type Decryptor = cbc::Decryptor<aes::Aes128>;

/// Pads as PKCS#7 does.
pub fn encrypt(key: &[u8; 16], plain: &[u8]) -> Vec<u8> {
    Encryptor::new(key.into(), IV.into()).encrypt_padded_vec::<Pkcs7>(plain)
}

pub fn decrypt(key: &[u8; 16], sealed: &[u8]) -> Result<Vec<u8>, Unsealable> {
    let plain = Decryptor::new(key.into(), IV.into()).decrypt_padded_vec::<Pkcs7>(sealed);
    plain.map_err(|_| Unsealable)
}

/// Encrypts, then appends an HMAC over `context` and the ciphertext, as A128CBC-HS256 does (RFC 7518 section 5.2). The tag
/// continues the chain of blocks, so a reader that uses [`decrypt`] finds it after the last field and ignores it.
pub fn encrypt_tagged(key: &[u8; 16], context: &[u8], mut plain: Vec<u8>) -> Vec<u8> {
    plain.resize(plain.len().next_multiple_of(BLOCK), 0);
    let mut sealed = Encryptor::new(key.into(), IV.into()).encrypt_padded_vec::<NoPadding>(&plain);
    let tag = hmac_sha256(key, context).chain_update(&sealed).finalize().into_bytes();
    let chain = Encryptor::new(key.into(), last_block(&sealed).into());
    sealed.extend(chain.encrypt_padded_vec::<Pkcs7>(&tag));
    sealed
}

/// Returns the plaintext of [`encrypt_tagged`], followed by up to a block of zeros.
pub fn decrypt_tagged(
    key: &[u8; 16],
    context: &[u8],
    sealed: &[u8],
) -> Result<Vec<u8>, Unsealable> {
    let length = sealed.len().saturating_sub(TAIL);
    if length == 0 || !length.is_multiple_of(BLOCK) {
        return Err(Unsealable);
    }
    let (sealed, tail) = sealed.split_at(length);
    let decrypt = |chain: &[u8; BLOCK], bytes: &[u8]| {
        Decryptor::new(key.into(), chain.into())
            .decrypt_padded_vec::<NoPadding>(bytes)
            .map_err(|_| Unsealable)
    };
    let tail = decrypt(last_block(sealed), tail)?;
    // The tag is compared in constant time, and before the body is decrypted.
    let tag = hmac_sha256(key, context).chain_update(sealed);
    tag.verify_slice(&tail[..TAG]).map_err(|_| Unsealable)?;
    if tail[TAG..] != [BLOCK as u8; BLOCK] {
        return Err(Unsealable);
    }
    decrypt(IV, sealed)
}

/// The IV of the next block of a chain.
fn last_block(sealed: &[u8]) -> &[u8; BLOCK] {
    sealed.last_chunk().expect("at least the version and the magic were sealed")
}

/// Encrypts two blocks as [`encrypt`] does, without padding and with a key that is already expanded.
pub fn encrypt_two_blocks(cipher: &aes::Aes128Enc, mut bytes: [u8; 32]) -> [u8; 32] {
    let mut chain = *IV;
    for block in bytes.as_chunks_mut::<BLOCK>().0 {
        block.iter_mut().zip(chain).for_each(|(byte, previous)| *byte ^= previous);
        cipher.encrypt_block(block.into());
        chain = *block;
    }
    bytes
}
