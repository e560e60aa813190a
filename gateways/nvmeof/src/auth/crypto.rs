//! The hashes, the Diffie-Hellman groups and the responses of DH-HMAC-CHAP.

use super::message::Failure;
use crate::spec::Identity;
use crypto_bigint::modular::{BoxedMontyForm, BoxedMontyParams};
use crypto_bigint::{BoxedUint, Odd};
use nvmeof_config::Secret;
use rand_chacha::rand_core::Rng;
use ring::{digest, hmac};

/// The IDs of SHA-256, SHA-384 and SHA-512.
pub const HASHES: [u8; 3] = [1, 2, 3];
/// The IDs of the groups, the preferred one first. Without a group, a recorded exchange lets an attacker guess secrets.
pub const GROUPS: [u8; 4] = [1, 2, 3, 0];
/// RFC 7919 asks for an exponent of at least 325 bits in the largest group.
const EXPONENT_BYTES: usize = 48;

/// The primes of ffdhe2048, ffdhe3072 and ffdhe4096, from RFC 7919. Their generator is 2.
const PRIMES: [&str; 3] = [
    "FFFFFFFFFFFFFFFFADF85458A2BB4A9AAFDC5620273D3CF1D8B9C583CE2D3695A9E13641146433FBCC939DCE\
     249B3EF97D2FE363630C75D8F681B202AEC4617AD3DF1ED5D5FD65612433F51F5F066ED0856365553DED1AF3\
     B557135E7F57C935984F0C70E0E68B77E2A689DAF3EFE8721DF158A136ADE73530ACCA4F483A797ABC0AB182\
     B324FB61D108A94BB2C8E3FBB96ADAB760D7F4681D4F42A3DE394DF4AE56EDE76372BB190B07A7C8EE0A6D70\
     9E02FCE1CDF7E2ECC03404CD28342F619172FE9CE98583FF8E4F1232EEF28183C3FE3B1B4C6FAD733BB5FCBC\
     2EC22005C58EF1837D1683B2C6F34A26C1B2EFFA886B423861285C97FFFFFFFFFFFFFFFF",
    "FFFFFFFFFFFFFFFFADF85458A2BB4A9AAFDC5620273D3CF1D8B9C583CE2D3695A9E13641146433FBCC939DCE\
     249B3EF97D2FE363630C75D8F681B202AEC4617AD3DF1ED5D5FD65612433F51F5F066ED0856365553DED1AF3\
     B557135E7F57C935984F0C70E0E68B77E2A689DAF3EFE8721DF158A136ADE73530ACCA4F483A797ABC0AB182\
     B324FB61D108A94BB2C8E3FBB96ADAB760D7F4681D4F42A3DE394DF4AE56EDE76372BB190B07A7C8EE0A6D70\
     9E02FCE1CDF7E2ECC03404CD28342F619172FE9CE98583FF8E4F1232EEF28183C3FE3B1B4C6FAD733BB5FCBC\
     2EC22005C58EF1837D1683B2C6F34A26C1B2EFFA886B4238611FCFDCDE355B3B6519035BBC34F4DEF99C0238\
     61B46FC9D6E6C9077AD91D2691F7F7EE598CB0FAC186D91CAEFE130985139270B4130C93BC437944F4FD4452\
     E2D74DD364F2E21E71F54BFF5CAE82AB9C9DF69EE86D2BC522363A0DABC521979B0DEADA1DBF9A42D5C4484E\
     0ABCD06BFA53DDEF3C1B20EE3FD59D7C25E41D2B66C62E37FFFFFFFFFFFFFFFF",
    "FFFFFFFFFFFFFFFFADF85458A2BB4A9AAFDC5620273D3CF1D8B9C583CE2D3695A9E13641146433FBCC939DCE\
     249B3EF97D2FE363630C75D8F681B202AEC4617AD3DF1ED5D5FD65612433F51F5F066ED0856365553DED1AF3\
     B557135E7F57C935984F0C70E0E68B77E2A689DAF3EFE8721DF158A136ADE73530ACCA4F483A797ABC0AB182\
     B324FB61D108A94BB2C8E3FBB96ADAB760D7F4681D4F42A3DE394DF4AE56EDE76372BB190B07A7C8EE0A6D70\
     9E02FCE1CDF7E2ECC03404CD28342F619172FE9CE98583FF8E4F1232EEF28183C3FE3B1B4C6FAD733BB5FCBC\
     2EC22005C58EF1837D1683B2C6F34A26C1B2EFFA886B4238611FCFDCDE355B3B6519035BBC34F4DEF99C0238\
     61B46FC9D6E6C9077AD91D2691F7F7EE598CB0FAC186D91CAEFE130985139270B4130C93BC437944F4FD4452\
     E2D74DD364F2E21E71F54BFF5CAE82AB9C9DF69EE86D2BC522363A0DABC521979B0DEADA1DBF9A42D5C4484E\
     0ABCD06BFA53DDEF3C1B20EE3FD59D7C25E41D2B669E1EF16E6F52C3164DF4FB7930E9E4E58857B6AC7D5F42\
     D69F6D187763CF1D5503400487F55BA57E31CC7A7135C886EFB4318AED6A1E012D9E6832A907600A918130C4\
     6DC778F971AD0038092999A333CB8B7A1A1DB93D7140003C2A4ECEA9F98D0ACC0A8291CDCEC97DCF8EC9B55A\
     7F88A46B4DB5A851F44182E1C68A007E5E655F6AFFFFFFFFFFFFFFFF",
];

fn algorithm(hash: u8) -> Option<hmac::Algorithm> {
    let all = [hmac::HMAC_SHA256, hmac::HMAC_SHA384, hmac::HMAC_SHA512];
    all.get(usize::from(hash).checked_sub(1)?).copied()
}

/// One end's state in a transaction, once the hash and the group are chosen.
pub struct Exchange {
    pub transaction: u16,
    hash: hmac::Algorithm,
    /// The group and this end's private exponent, unless the group is 0.
    private: Option<(BoxedMontyParams, BoxedUint)>,
    /// The hash of the value that both ends have computed in that group.
    session_key: Option<hmac::Key>,
}

/// The end whose response is computed.
#[derive(Clone, Copy)]
pub enum Prover {
    Host,
    Controller,
}

/// A random value and a sequence number, to which the other end must respond.
pub struct Challenge {
    pub value: Vec<u8>,
    pub sequence: u32,
}

impl Exchange {
    pub fn new(
        transaction: u16,
        hash: u8,
        group: u8,
        random: &mut dyn Rng,
    ) -> Result<Self, Failure> {
        let hash = algorithm(hash).ok_or(Failure::Hash)?;
        let mut private = None;
        if let Some(index) = usize::from(group).checked_sub(1) {
            let prime = PRIMES.get(index).ok_or(Failure::Group)?;
            let prime =
                BoxedUint::from_str_radix_vartime(prime, 16).expect("the primes are hexadecimal");
            let prime = Odd::new(prime).expect("the primes are odd");
            let mut exponent = [0; EXPONENT_BYTES];
            random.fill_bytes(&mut exponent);
            let exponent = BoxedUint::from_be_slice(&exponent, 8 * EXPONENT_BYTES as u32);
            private =
                Some((BoxedMontyParams::new_vartime(prime), exponent.expect("the bytes fit")));
        }
        Ok(Self { transaction, hash, private, session_key: None })
    }

    pub fn hash_len(&self) -> usize {
        self.hash.digest_algorithm().output_len()
    }

    pub fn new_challenge(&self, random: &mut dyn Rng) -> Challenge {
        let mut value = vec![0; self.hash_len()];
        random.fill_bytes(&mut value);
        Challenge { value, sequence: random.next_u32().max(1) }
    }

    /// This end's public value, which is empty without a group.
    pub fn public_value(&self) -> Box<[u8]> {
        self.private.as_ref().map_or_else(Box::default, |(group, exponent)| {
            let generator = BoxedUint::from_be_slice(&[2], group.bits_precision());
            power(generator.expect("a byte fits"), exponent, group)
        })
    }

    /// Computes the session key from the other end's public value.
    pub fn agree(&mut self, public: &[u8]) -> Result<(), Failure> {
        let Some((group, exponent)) = &self.private else {
            return if public.is_empty() { Ok(()) } else { Err(Failure::Payload) };
        };
        let public = BoxedUint::from_be_slice(public, group.bits_precision());
        let public = public.map_err(|_| Failure::Payload)?;
        // The values 0, 1 and p - 1 would give a key that is known to everyone.
        let one = BoxedUint::one_with_precision(group.bits_precision());
        if public <= one || public >= group.modulus().wrapping_sub(&one) {
            return Err(Failure::Payload);
        }
        let hashed = digest::digest(self.hash.digest_algorithm(), &power(public, exponent, group));
        self.session_key = Some(hmac::Key::new(self.hash, hashed.as_ref()));
        Ok(())
    }

    pub fn respond(
        &self,
        prover: Prover,
        secret: &Secret,
        ends: &Identity,
        to: &Challenge,
    ) -> Vec<u8> {
        let (key, text) = self.statement(prover, secret, ends, to);
        hmac::sign(&key, &text).as_ref().to_vec()
    }

    /// Compares in constant time.
    pub fn verify(
        &self,
        prover: Prover,
        secret: &Secret,
        ends: &Identity,
        to: &Challenge,
        response: &[u8],
    ) -> Result<(), Failure> {
        let (key, text) = self.statement(prover, secret, ends, to);
        hmac::verify(&key, &text, response).map_err(|_| Failure::Secret)
    }

    /// The key and the text whose HMAC is a response.
    fn statement(
        &self,
        prover: Prover,
        secret: &Secret,
        ends: &Identity,
        challenge: &Challenge,
    ) -> (hmac::Key, Vec<u8>) {
        let (role, own, other) = match prover {
            Prover::Host => ("HostHost", &ends.host, &ends.subsystem),
            Prover::Controller => ("Controller", &ends.subsystem, &ends.host),
        };
        let mut text = match &self.session_key {
            Some(key) => hmac::sign(key, &challenge.value).as_ref().to_vec(),
            None => challenge.value.clone(),
        };
        text.extend(challenge.sequence.to_le_bytes());
        text.extend(self.transaction.to_le_bytes());
        text.extend(format!("\0{role}{own}\0{other}").bytes());
        let bound = algorithm(secret.hash()).map(|hash| {
            let key = hmac::Key::new(hash, secret.bytes());
            hmac::sign(&key, format!("{own}NVMe-over-Fabrics").as_bytes())
        });
        (hmac::Key::new(self.hash, bound.as_ref().map_or(secret.bytes(), AsRef::as_ref)), text)
    }
}

/// The result is big endian, and as long as the group's prime.
fn power(base: BoxedUint, exponent: &BoxedUint, group: &BoxedMontyParams) -> Box<[u8]> {
    BoxedMontyForm::new(base, group).pow(exponent).retrieve().to_be_bytes()
}
