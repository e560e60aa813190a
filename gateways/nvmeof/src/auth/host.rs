//! The host's end of an authentication.

use super::crypto::{Challenge, Exchange, GROUPS, HASHES, Prover};
use super::message::{self, *};
use crate::spec::{Fields, Identity};
use nvmeof_config::Host;
use rand_chacha::rand_core::Rng;

pub struct Supplicant {
    transaction: u16,
    /// Set by the reply, with the host's own challenge if it has sent one.
    replied: Option<(Exchange, Option<Challenge>)>,
    is_done: bool,
}

impl Supplicant {
    /// Also returns the first message.
    pub fn new(transaction: u16) -> (Self, Vec<u8>) {
        let mut first = message::start(NEGOTIATE, transaction, COMMON_BYTES + DESCRIPTOR_BYTES);
        first[7] = 1;
        first.set(COMMON_BYTES, [DHCHAP, 0, HASHES.len() as u8, GROUPS.len() as u8]);
        first.set(COMMON_BYTES + HASH_LIST, HASHES);
        first.set(COMMON_BYTES + GROUP_LIST, GROUPS);
        (Self { transaction, replied: None, is_done: false }, first)
    }

    /// Whether the controller has no further message.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Handles a message of the controller, and returns the host's next one if there is one.
    pub fn receive(
        &mut self,
        bytes: &[u8],
        ends: &Identity,
        host: &Host,
        random: &mut dyn Rng,
    ) -> Result<Option<Vec<u8>>, Failure> {
        if bytes.starts_with(&FAILURE_1) {
            return Err(Failure::of(bytes));
        }
        let Some((exchange, ours)) = self.replied.take() else {
            return self.reply(bytes, ends, host, random).map(Some);
        };
        check(bytes, SUCCESS_1, self.transaction)?;
        self.is_done = true;
        let Some((ours, key)) = ours.zip(host.controller_key.as_ref()) else { return Ok(None) };
        exchange.verify(
            Prover::Controller,
            key,
            ends,
            &ours,
            value(bytes, 0, exchange.hash_len())?,
        )?;
        Ok(Some(message::start(SUCCESS_2, self.transaction, FIXED_BYTES)))
    }

    fn reply(
        &mut self,
        bytes: &[u8],
        ends: &Identity,
        host: &Host,
        random: &mut dyn Rng,
    ) -> Result<Vec<u8>, Failure> {
        check(bytes, CHALLENGE, self.transaction)?;
        let mut exchange = Exchange::new(self.transaction, bytes[8], bytes[9], random)?;
        let len = exchange.hash_len();
        exchange.agree(value(bytes, len, bytes.u16_at(10).into())?)?;
        let theirs =
            Challenge { value: value(bytes, 0, len)?.to_vec(), sequence: bytes.u32_at(12) };
        let ours = host.controller_key.as_ref().map(|_| exchange.new_challenge(random));
        let public = exchange.public_value();
        let mut reply = message::start(REPLY, self.transaction, FIXED_BYTES);
        reply.set(6, [len as u8, 0, ours.is_some().into()]);
        reply.set(10, (public.len() as u16).to_le_bytes());
        reply.set(12, ours.as_ref().map_or(0, |ours| ours.sequence).to_le_bytes());
        reply.extend(exchange.respond(
            Prover::Host,
            host.key.as_ref().ok_or(Failure::Secret)?,
            ends,
            &theirs,
        ));
        reply.extend(ours.as_ref().map_or(vec![0; len], |ours| ours.value.clone()));
        reply.extend(public);
        self.replied = Some((exchange, ours));
        Ok(reply)
    }
}
