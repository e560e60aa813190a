//! A shard that a command writes to, with the shards that can give it free segments.

use super::shard::{Mode, Readers, Shard, sentence};
use anyhow::{Context, Result, bail};
use seastore::sharing::Broker;
use seastore::{SubmitError, Superblock, Transaction};

/// Loop iterations that one transaction waits for free space, at most.
const WAITS_MAX: u32 = 1_000_000;

pub struct Writer<'a> {
    pub shard: Shard<'a>,
    /// The other shards of its group.
    donors: Vec<Shard<'a>>,
    broker: Broker,
}

impl<'a> Writer<'a> {
    /// If another shard of the group cannot be mounted, nobody knows which segments that one owns. The
    /// shard then makes do with its own.
    pub fn mount(readers: &'a Readers, sb: Superblock, index: u16) -> Result<Self> {
        let first = index - index % sb.group_shards;
        let others = (first..first + sb.group_shards).filter(|other| *other != index);
        let donors = others.map(|other| Shard::mount(readers, sb, other, Mode::Share));
        let (donors, mode) = match donors.collect() {
            Ok(donors) => (donors, Mode::Share),
            Err(error) => {
                eprintln!("only the free space of shard {index} can be used: {error:#}");
                (Vec::new(), Mode::Change)
            }
        };
        let shard = Shard::mount(readers, sb, index, mode)?;
        let mut this = Self { shard, donors, broker: Broker::new(sb) };
        // Two owners of a segment are found before any object is written.
        while mode == Mode::Share && !this.shard.store.has_joined_broker() {
            this.turn()?;
        }
        Ok(this)
    }

    /// Submits and returns when it is on stable media.
    pub fn commit(&mut self, mut txn: Transaction, token: u64) -> Result<()> {
        let index = self.shard.index;
        let mut waits = 0;
        loop {
            match self.shard.store.try_submit(&mut txn, token) {
                Ok(()) => break,
                Err(SubmitError::Busy) if waits < WAITS_MAX => waits += 1,
                Err(SubmitError::Busy) => bail!("shard {index}: the store finds no free space"),
                Err(e) => return Err(e).context(format!("shard {index}")),
            }
            self.turn()?;
        }
        while !self.shard.is_durable(token) {
            self.turn()?;
            if let Some(error) = self.shard.take_refusal(token) {
                return Err(sentence(&error));
            }
        }
        Ok(())
    }

    /// One loop iteration of every shard and of the broker.
    fn turn(&mut self) -> Result<()> {
        let mut out = Vec::new();
        for shard in self.donors.iter_mut().chain([&mut self.shard]) {
            shard.turn()?;
            while let Some(message) = shard.store.take_broker_message() {
                self.broker.on_message(shard.index, message, &mut out)?;
            }
        }
        for (index, message) in out {
            let donor = self.donors.iter_mut().find(|donor| donor.index == index);
            donor.unwrap_or(&mut self.shard).store.on_broker_message(message);
        }
        Ok(())
    }
}
