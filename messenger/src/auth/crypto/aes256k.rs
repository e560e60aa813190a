//! The cipher of aes256k keys: Kerberos's `aes256-cts-hmac-sha384-192` (RFC 8009).
//!
//! A message is a random block, the confounder, followed by the plaintext. It is encrypted with AES-256 in CBC mode with
//! ciphertext stealing and an IV of zeros, and followed by a tag over the IV and the ciphertext. Each usage derives its own
//! keys, so a message that was made for one purpose is refused for another.

use super::{BLOCK, Unsealable};
use aes::Aes256;
use aes::cipher::{BlockCipherDecrypt, BlockCipherEncrypt, KeyInit, KeyIvInit};
use cts::{CbcCs3, Decrypt, Encrypt};
use hmac::{Hmac, Mac};
use sha2::Sha384;

const IV: [u8; BLOCK] = [0; BLOCK];
const TAG: usize = 24;
/// The constants that distinguish the derived keys (section 5).
const ENCRYPTION: u8 = 0xaa;
const INTEGRITY: u8 = 0x55;

fn hmac(key: &[u8]) -> Hmac<Sha384> {
    KeyInit::new_from_slice(key).expect("HMAC takes keys of any length")
}

/// KDF-HMAC-SHA2 (section 3), for a key of `N` bytes.
fn derive<const N: usize>(key: &[u8; 32], usage: u32, kind: u8) -> [u8; N] {
    let digest = hmac(key)
        .chain_update(1u32.to_be_bytes())
        .chain_update(usage.to_be_bytes())
        .chain_update([kind, 0])
        .chain_update((N as u32 * 8).to_be_bytes())
        .finalize();
    *digest.into_bytes().first_chunk().expect("no key is longer than the digest")
}

fn tag(key: &[u8; 32], usage: u32, ciphertext: &[u8]) -> Hmac<Sha384> {
    hmac(&derive::<TAG>(key, usage, INTEGRITY)).chain_update(IV).chain_update(ciphertext)
}

pub fn encrypt(key: &[u8; 32], usage: u32, confounder: [u8; BLOCK], plain: &[u8]) -> Vec<u8> {
    let cipher_key = derive::<32>(key, usage, ENCRYPTION).into();
    let mut out = [&confounder, plain].concat();
    match out.as_mut_slice().try_into() {
        // A single block has no neighbour to steal from, and `cts` 0.7 gets it wrong.
        Ok(block) => Aes256::new(&cipher_key).encrypt_block(block),
        Err(_) => CbcCs3::<Aes256>::new(&cipher_key, &IV.into())
            .encrypt(&mut out)
            .expect("the confounder is a full block"),
    }
    let tag = tag(key, usage, &out).finalize().into_bytes();
    out.extend_from_slice(&tag[..TAG]);
    out
}

/// Verifies the tag, in constant time, before it decrypts.
pub fn decrypt(key: &[u8; 32], usage: u32, sealed: &[u8]) -> Result<Vec<u8>, Unsealable> {
    let (ciphertext, given) = sealed.split_last_chunk::<TAG>().ok_or(Unsealable)?;
    tag(key, usage, ciphertext).verify_truncated_left(given).map_err(|_| Unsealable)?;
    let cipher_key = derive::<32>(key, usage, ENCRYPTION).into();
    let mut plain = ciphertext.to_vec();
    match plain.as_mut_slice().try_into() {
        Ok(block) => Aes256::new(&cipher_key).decrypt_block(block),
        Err(_) => CbcCs3::<Aes256>::new(&cipher_key, &IV.into())
            .decrypt(&mut plain)
            .map_err(|_| Unsealable)?,
    }
    Ok(plain.split_off(BLOCK))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> Vec<u8> {
        let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
        (0..text.len()).step_by(2).map(byte).collect()
    }

    fn key() -> [u8; 32] {
        hex("6D404D37FAF79F9DF0D33568D320669800EB4836472EA8A026D16B7182460C52").try_into().unwrap()
    }

    /// Appendix A. The plaintexts count up from 0.
    #[test]
    fn agrees_with_the_vectors_of_rfc_8009() {
        for (length, confounder, ciphertext, tag) in [
            (
                0,
                "F764E9FA15C276478B2C7D0C4E5F58E4",
                "41F53FA5BFE7026D91FAF9BE959195A0",
                "58707273A96A40F0A01960621AC612748B9BBFBE7EB4CE3C",
            ),
            (
                6,
                "B80D3251C1F6471494256FFE712D0B9A",
                "4ED7B37C2BCAC8F74F23C1CF07E62BC7B75FB3F637B9",
                "F559C7F664F69EAB7B6092237526EA0D1F61CB20D69D10F2",
            ),
            (
                16,
                "53BF8A0D105265D4E276428624CE5E63",
                "BC47FFEC7998EB91E8115CF8D19DAC4BBBE2E163E87DD37F49BECA92027764F6",
                "8CF51F14D798C2273F35DF574D1F932E40C4FF255B36A266",
            ),
            (
                21,
                "763E65367E864F02F55153C7E3B58AF1",
                "40013E2DF58E8751957D2878BCD2D6FE101CCFD556CB1EAE79DB3C3EE86429F2B2A602AC86",
                "FEF6ECB647D6295FAE077A1FEB517508D2C16B4192E01F62",
            ),
        ] {
            let plain: Vec<u8> = (0..length).collect();
            let sealed = [hex(ciphertext), hex(tag)].concat();
            assert_eq!(encrypt(&key(), 2, hex(confounder).try_into().unwrap(), &plain), sealed);
            assert_eq!(decrypt(&key(), 2, &sealed), Ok(plain));
        }
    }

    #[test]
    fn refuses_changed_bytes_short_messages_and_another_usage() {
        for length in [1, 15, 16, 17, 32, 50] {
            let plain = vec![9; length];
            let sealed = encrypt(&key(), 4, [1; BLOCK], &plain);
            assert_eq!(decrypt(&key(), 4, &sealed), Ok(plain));
            assert_eq!(decrypt(&key(), 5, &sealed), Err(Unsealable));
            for at in 0..sealed.len() {
                let mut changed = sealed.clone();
                changed[at] ^= 1;
                assert_eq!(decrypt(&key(), 4, &changed), Err(Unsealable));
                assert_eq!(decrypt(&key(), 4, &sealed[..at]), Err(Unsealable));
            }
        }
        // A holder of the key can put a valid tag on less than a confounder.
        let tag = tag(&key(), 4, b"short").finalize().into_bytes();
        assert_eq!(decrypt(&key(), 4, &[b"short", &tag[..TAG]].concat()), Err(Unsealable));
    }
}
