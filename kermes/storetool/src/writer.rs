//! The shards that a command writes to, connected to a broker of free segments.

use super::shard::{Mode, Readers, Shard, sentence};
use anyhow::{Context, Result, bail};
use seastore::compression::{Policy, PoolPolicy, Timing};
use seastore::sharing::Broker;
use seastore::{SubmitError, Superblock, Transaction, TxnOp};

/// Loop iterations that one transaction waits for free space, at most.
pub const WAITS_MAX: u32 = 1_000_000;

pub struct Writer<'a> {
    /// In ascending order of their indexes.
    shards: Vec<Shard<'a>>,
    broker: Broker,
    /// The token of the last transaction.
    token: u64,
}

impl<'a> Writer<'a> {
    /// Mounts one shard, and the other shards of its group, which can give it free segments.
    ///
    /// If another shard of the group cannot be mounted, nobody knows which segments that one owns. The
    /// shard then makes do with its own.
    pub fn mount(readers: &'a Readers, sb: Superblock, index: u16) -> Result<Self> {
        let others = sb.shards_of_group(sb.group_of(index)).filter(|other| *other != index);
        let donors = others.map(|other| Shard::mount(readers, sb, other, Mode::Share));
        let (mut shards, mode) = match donors.collect() {
            Ok(donors) => (donors, Mode::Share),
            Err(error) => {
                runtime::reportln!("only the free space of shard {index} can be used: {error:#}");
                (Vec::new(), Mode::Change)
            }
        };
        shards.push(Shard::mount(readers, sb, index, mode)?);
        shards.sort_by_key(|shard| shard.index);
        Self::join(sb, shards)
    }

    /// Mounts all shards of a store.
    pub fn mount_all(readers: &'a Readers, sb: Superblock) -> Result<Self> {
        let shards = (0..sb.shards).map(|index| Shard::mount(readers, sb, index, Mode::Share));
        Self::join(sb, shards.collect::<Result<_>>()?)
    }

    fn join(sb: Superblock, shards: Vec<Shard<'a>>) -> Result<Self> {
        let mut this = Self { shards, broker: Broker::new(sb), token: 0 };
        // Two owners of a segment are found before any object is written.
        while !this.shards.iter().all(|shard| shard.store.has_joined_broker()) {
            this.turn()?;
        }
        Ok(this)
    }

    /// Has what is written from now on compressed at once, so that it fits where it did before.
    /// That concerns the pools of `policy`, and those that have compressed data in these shards.
    pub fn compress(&mut self, mut policy: Policy) {
        for (pool, compressed) in self.shards.iter().flat_map(|shard| shard.store.compressed()) {
            policy.pools.entry(pool).or_insert(PoolPolicy::forced(compressed.algorithm));
        }
        policy.timing = Timing::AtOnce;
        self.shards.iter_mut().for_each(|shard| shard.store.set_compression(policy.clone()));
    }

    /// Returns a shard that has been mounted.
    pub fn shard(&mut self, index: u16) -> &mut Shard<'a> {
        let position = self.shards.partition_point(|shard| shard.index < index);
        &mut self.shards[position]
    }

    /// Submits a transaction to a shard, and returns when it is on stable media.
    pub fn commit(&mut self, index: u16, ops: Vec<TxnOp>) -> Result<()> {
        self.token += 1;
        let (mut txn, token) = (Transaction::from(ops), self.token);
        let mut waits = 0;
        loop {
            match self.shard(index).store.try_submit(&mut txn, token) {
                Ok(()) => break,
                Err(SubmitError::Busy) if waits < WAITS_MAX => waits += 1,
                Err(SubmitError::Busy) => bail!("shard {index}: the store finds no free space"),
                Err(e) => return Err(e).context(format!("shard {index}")),
            }
            self.turn()?;
        }
        while !self.shard(index).is_durable(token) || self.shard(index).store.is_compressing() {
            self.turn()?;
            if let Some(error) = self.shard(index).take_refusal(token) {
                return Err(sentence(&error));
            }
        }
        Ok(())
    }

    /// One loop iteration of every shard and of the broker.
    fn turn(&mut self) -> Result<()> {
        let mut out = Vec::new();
        for shard in &mut self.shards {
            shard.turn()?;
            while let Some(message) = shard.store.take_broker_message() {
                self.broker.on_message(shard.index, message, &mut out)?;
            }
        }
        for (index, message) in out {
            self.shard(index).store.on_broker_message(message);
        }
        Ok(())
    }
}
