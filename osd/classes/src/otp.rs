//! `otp`: the time-based one-time passwords (RFC 6238) of a gateway's user, for MFA delete.
//!
//! A failed write stores nothing, yet a failed attempt must be counted. `otp_check` therefore always succeeds and
//! records its verdict, which `otp_get_result` reads.

use crate::call::{DONE, found};
use crate::record::{argument, reply};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use ring::hmac;
use std::collections::BTreeSet;
use std::time::Duration;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

pub const CLASS: Class = Class {
    name: "otp",
    methods: &[
        changes("otp_set", set),
        reads("otp_get", get),
        changes("otp_check", check),
        reads("otp_get_result", get_result),
        changes("otp_remove", remove),
        reads("get_current_time", current_time),
    ],
};

const DIRECTORY_KEY: &str = "header";
const ATTEMPTS_PER_STEP: usize = 5;
const DEFAULT_STEP_SEC: u32 = 30;
/// Each step of the window costs two HMACs in every check.
const WINDOW_STEPS_MAX: u32 = 1000;
const SEED_BASE32: u8 = 2;

mod verdict {
    pub const UNKNOWN: u8 = 0;
    pub const ACCEPTED: u8 = 1;
    pub const REJECTED: u8 = 2;
}

/// `otp_info_t`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Token {
    kind: u8,
    id: Bytes,
    seed_text: Bytes,
    seed_format: u8,
    seed: Bytes,
    time_offset_sec: i32,
    step_sec: u32,
    /// How many steps the device's clock may be ahead or behind.
    window_steps: u32,
    newer: Newer,
}

/// `otp_check_t`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Attempt {
    tag: Bytes,
    time: UTime,
    verdict: u8,
}

/// `otp_instance`, stored as `otp/ID`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Device {
    token: Token,
    attempts: Vec<Attempt>,
    /// The counter of the last accepted password. No password up to it is accepted again.
    last_counter: u64,
}

/// `otp_header`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Directory {
    ids: BTreeSet<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Get {
    all: bool,
    ids: Vec<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Check {
    id: Bytes,
    password: Bytes,
    tag: Bytes,
}

fn device_key(id: &[u8]) -> Vec<u8> {
    [b"otp/", id].concat()
}

fn directory(object: &Call<'_>) -> Result<Directory, Fail> {
    Ok(found(object.get(DIRECTORY_KEY))?.unwrap_or_default())
}

impl Token {
    fn step_sec(&self) -> u64 {
        if self.step_sec == 0 { DEFAULT_STEP_SEC } else { self.step_sec }.into()
    }

    /// The bytes of the seed, which is given in base 32 or in hexadecimal.
    fn parse_seed(&self) -> Option<Bytes> {
        let text = std::str::from_utf8(&self.seed_text).ok()?.to_ascii_uppercase();
        let (alphabet, digit_bits, text) = match self.seed_format {
            SEED_BASE32 => {
                ("ABCDEFGHIJKLMNOPQRSTUVWXYZ234567", 5, text.trim_end_matches('=').replace(' ', ""))
            }
            _ if text.len() % 2 != 0 => return None,
            _ => ("0123456789ABCDEF", 4, text),
        };
        let (mut seed, mut bits, mut bit_count) = (Vec::new(), 0u32, 0);
        for digit in text.chars() {
            bits = bits << digit_bits | alphabet.find(digit)? as u32;
            bit_count += digit_bits;
            if bit_count >= 8 {
                bit_count -= 8;
                seed.push((bits >> bit_count) as u8);
            }
        }
        Some(seed.into())
    }

    /// The counter within the window around `now` whose password this is.
    fn counter_of(&self, password: &[u8], now: UTime) -> Option<u64> {
        let digits = Some(password.len()).filter(|digits| (6..=8).contains(digits))?;
        let seconds = u64::from(now.sec).checked_add_signed(-i64::from(self.time_offset_sec))?;
        let (present, window) =
            (seconds / self.step_sec(), self.window_steps.min(WINDOW_STEPS_MAX));
        let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, &self.seed);
        (present.saturating_sub(window.into())..=present + u64::from(window))
            .find(|counter| hotp(&key, *counter, digits).as_bytes() == password)
    }
}

/// RFC 4226, section 5.3.
fn hotp(key: &hmac::Key, counter: u64, digits: usize) -> String {
    let tag = hmac::sign(key, &counter.to_be_bytes());
    let mac = tag.as_ref();
    let at = usize::from(mac[mac.len() - 1] & 0xf);
    let number = u32::from_be_bytes([mac[at] & 0x7f, mac[at + 1], mac[at + 2], mac[at + 3]]);
    format!("{:0digits$}", number % 10u32.pow(digits as u32))
}

impl Device {
    /// The device with the attempts of the last step.
    fn read(object: &Call<'_>, id: &[u8]) -> Result<Self, Fail> {
        let mut device: Self = object.get(device_key(id))?;
        let step = Duration::from_secs(device.token.step_sec());
        let oldest = object.now().to_duration().saturating_sub(step);
        device.attempts.retain(|attempt| attempt.time.to_duration() >= oldest);
        Ok(device)
    }
}

fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let tokens: Vec<Token> = argument(input)?;
    let mut directory = directory(object)?;
    for mut token in tokens {
        if token.window_steps > WINDOW_STEPS_MAX {
            return Err(errno::EINVAL.into());
        }
        token.seed = token.parse_seed().ok_or(errno::EINVAL)?;
        directory.ids.insert(token.id.clone());
        let key = device_key(&token.id);
        let device = Device { token, ..found(object.get(&key))?.unwrap_or_default() };
        object.set(key, &device)?;
    }
    object.set(DIRECTORY_KEY, &directory)?;
    DONE
}

fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Get { all, ids } = input.get()?;
    let mut known = directory(object)?.ids;
    let ids = if all { known.iter().cloned().collect() } else { ids };
    let mut tokens = Vec::new();
    for id in ids.iter().filter(|id| known.remove(*id)) {
        tokens.push(Device::read(object, id)?.token);
    }
    reply(&[&tokens])
}

fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let ids: Vec<Bytes> = argument(input)?;
    let mut directory = directory(object)?;
    let known = ids.iter().filter(|id| directory.ids.remove(*id));
    let keys: Vec<Bytes> = known.map(|id| device_key(id).into()).collect();
    if !keys.is_empty() {
        object.remove_values(keys)?;
        object.set(DIRECTORY_KEY, &directory)?;
    }
    DONE
}

fn check(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Check { id, password, tag } = input.get()?;
    let mut device = Device::read(object, &id)?;
    if device.attempts.len() >= ATTEMPTS_PER_STEP {
        return DONE;
    }
    let time = object.now();
    let verdict = match device.token.counter_of(&password, time) {
        Some(counter) if counter > device.last_counter => {
            device.last_counter = counter;
            verdict::ACCEPTED
        }
        _ => verdict::REJECTED,
    };
    device.attempts.push(Attempt { tag, time, verdict });
    object.set(device_key(&id), &device)?;
    DONE
}

fn get_result(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Check { id, tag, .. } = input.get()?;
    let attempt = Device::read(object, &id)?.attempts.into_iter().rfind(|made| made.tag == tag);
    reply(&[&attempt.unwrap_or(Attempt { tag, time: object.now(), verdict: verdict::UNKNOWN })])
}

fn current_time(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    input.versioned("cls_otp_get_current_time_op", 1)?;
    reply(&[&object.now()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_those_of_rfc_6238_within_the_window() {
        let seed = "12345678901234567890".into();
        let token = Token { seed, step_sec: 30, window_steps: 1, ..Token::default() };
        let at = |sec| token.counter_of(b"07081804", UTime { sec, nsec: 0 });
        assert_eq!(at(1_111_111_109), Some(0x23523ec));
        assert_eq!(at(1_111_111_109 + 30), Some(0x23523ec));
        assert_eq!(at(1_111_111_109 + 60), None);
    }
}
