//! The controller's end of an authentication. Each queue has one, and its host may repeat it at any time.

use super::crypto::{Challenge, Exchange, GROUPS, HASHES, Prover};
use super::message::{self, *};
use crate::spec::{Fields, Identity};
use nvmeof_config::Host;
use rand_chacha::rand_core::Rng;

/// What a step means for the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Undecided,
    Passed,
    Failed(Failure),
}

#[derive(Default)]
pub struct Authenticator {
    expected: Expected,
    /// The message that the host receives next, and what that decides.
    answer: Option<(Vec<u8>, Verdict)>,
}

#[derive(Default)]
enum Expected {
    #[default]
    Negotiate,
    Reply(Box<(Exchange, Challenge)>),
    Success(u16),
}

impl Authenticator {
    /// Handles the message of an Authentication Send command.
    pub fn send(
        &mut self,
        bytes: &[u8],
        ends: &Identity,
        host: &Host,
        random: &mut dyn Rng,
    ) -> Verdict {
        let answer = match std::mem::take(&mut self.expected) {
            _ if bytes.len() < COMMON_BYTES => Err(Failure::Payload),
            _ if bytes.starts_with(&FAILURE_2) => return Verdict::Failed(Failure::of(bytes)),
            Expected::Negotiate => self.on_negotiate(bytes, random),
            Expected::Reply(round) => self.on_reply(bytes, *round, ends, host),
            Expected::Success(transaction) => {
                return check(bytes, SUCCESS_2, transaction)
                    .map_or_else(Verdict::Failed, |()| Verdict::Passed);
            }
        };
        self.answer = Some(answer.unwrap_or_else(|failure| {
            let transaction = bytes.get(4..6).map_or(0, |field| field.u16_at(0));
            (failure.message(FAILURE_1, transaction), Verdict::Failed(failure))
        }));
        Verdict::Undecided
    }

    /// Returns the message of an Authentication Receive command, if one is due.
    pub fn receive(&mut self) -> Option<(Vec<u8>, Verdict)> {
        self.answer.take()
    }

    fn on_negotiate(
        &mut self,
        bytes: &[u8],
        random: &mut dyn Rng,
    ) -> Result<(Vec<u8>, Verdict), Failure> {
        // A host must not start again to escape a failure, because a connection gets only one guess.
        if !bytes.starts_with(&NEGOTIATE) || self.answer.is_some() {
            return Err(Failure::Sequence);
        }
        if bytes[6] != 0 {
            return Err(Failure::SecureChannel);
        }
        let mut descriptors =
            bytes[COMMON_BYTES..].as_chunks::<DESCRIPTOR_BYTES>().0.iter().take(bytes[7].into());
        let offer =
            descriptors.find(|descriptor| descriptor[0] == DHCHAP).ok_or(Failure::Protocol)?;
        let choose = |ours: &[u8], list: usize, count: u8| {
            let offered = &offer[list..][..usize::from(count).min(GROUP_LIST - HASH_LIST)];
            ours.iter().copied().find(|id| offered.contains(id))
        };
        let hash = choose(&HASHES, HASH_LIST, offer[2]).ok_or(Failure::Hash)?;
        let group = choose(&GROUPS, GROUP_LIST, offer[3]).ok_or(Failure::Group)?;
        let exchange = Exchange::new(bytes.u16_at(4), hash, group, random)?;
        let (challenge, public) = (exchange.new_challenge(random), exchange.public_value());
        let mut answer = message::start(CHALLENGE, exchange.transaction, FIXED_BYTES);
        answer.set(6, [exchange.hash_len() as u8, 0, hash, group]);
        answer.set(10, (public.len() as u16).to_le_bytes());
        answer.set(12, challenge.sequence.to_le_bytes());
        answer.extend(challenge.value.iter().chain(&public));
        self.expected = Expected::Reply(Box::new((exchange, challenge)));
        Ok((answer, Verdict::Undecided))
    }

    fn on_reply(
        &mut self,
        bytes: &[u8],
        (mut exchange, ours): (Exchange, Challenge),
        ends: &Identity,
        host: &Host,
    ) -> Result<(Vec<u8>, Verdict), Failure> {
        check(bytes, REPLY, exchange.transaction)?;
        let len = exchange.hash_len();
        exchange.agree(value(bytes, 2 * len, bytes.u16_at(10).into())?)?;
        let key = host.key.as_ref().ok_or(Failure::Secret)?;
        exchange.verify(Prover::Host, key, ends, &ours, value(bytes, 0, len)?)?;
        let mut answer = message::start(SUCCESS_1, exchange.transaction, FIXED_BYTES);
        answer[6] = len as u8;
        if bytes[8] == 0 {
            return Ok((answer, Verdict::Passed));
        }
        let theirs =
            Challenge { value: value(bytes, len, len)?.to_vec(), sequence: bytes.u32_at(12) };
        let key = host.controller_key.as_ref().filter(|_| theirs.value != ours.value);
        answer[8] = 1;
        answer.extend(exchange.respond(
            Prover::Controller,
            key.ok_or(Failure::Secret)?,
            ends,
            &theirs,
        ));
        self.expected = Expected::Success(exchange.transaction);
        Ok((answer, Verdict::Undecided))
    }
}
