//! What all parts of one core share: its configuration, its sessions' table, and the map.

use super::undecodable::Undecodable;
use super::{Fx, OsdConfig, OsdHop};
use crate::auth::OsdAuth;
use crate::map::{MapHistory, View};
use messenger::message::Message;
use messenger::messages::TypedMessage;
use messenger::table::Messenger;
use std::fmt::Display;
use types::node::{CoreId, Effect};
use types::options::Settings;
use types::shard::{core_of, shard_of};
use types::time::Now;
use types::{Epoch, Instant, OsdId, PgId};

pub(crate) struct Core {
    pub config: OsdConfig,
    pub me: OsdId,
    pub messenger: Messenger,
    pub auth: OsdAuth,
    pub history: MapHistory,
    pub view: Option<View>,
    pub settings: Settings,
    /// The device has failed under one of the shards, which all share it. No effect of a shard is performed from then
    /// on, and the OSD only reports to the monitor that it is going down.
    pub device_failed: bool,
    /// Metadata of the host and the release, reported with each boot.
    pub host: std::collections::BTreeMap<String, String>,
    pub tick_at: Instant,
    pub undecodable: Undecodable,
}

impl Core {
    /// Whether this is core 0, which acts for the whole OSD.
    pub fn is_leader(&self) -> bool {
        self.is_core(CoreId(0))
    }

    /// The epoch in which this OSD was last marked up.
    pub fn up_from(&self) -> Epoch {
        self.view
            .as_ref()
            .and_then(|view| view.map.info_of(self.me))
            .map_or(Epoch(0), |info| info.up_from)
    }

    pub fn is_core(&self, core: CoreId) -> bool {
        core == self.config.core
    }

    /// The core and local index of a PG's shard.
    pub fn place_of(&self, pg: PgId) -> (CoreId, usize) {
        self.place_of_root(self.view.as_ref().map_or(pg, |view| view.map.shard_root_of(pg)))
    }

    /// Whether `map` gives the PG to a shard of this core.
    pub fn serves_in(&self, map: &maps::OsdMap, pg: PgId) -> bool {
        self.is_core(self.place_of_root(map.shard_root_of(pg)).0)
    }

    fn place_of_root(&self, root: PgId) -> (CoreId, usize) {
        let shard = shard_of(root, self.config.superblock.shards);
        (CoreId(core_of(shard, self.config.cores)), (shard / self.config.cores) as usize)
    }

    pub fn booted(&self) -> bool {
        self.view.as_ref().is_some_and(|v| v.booted)
    }

    pub fn to_others<M: Into<OsdHop>>(&self, fx: &mut Fx, mut msg: impl FnMut() -> M) {
        for core in (0..self.config.cores).map(CoreId).filter(|c| *c != self.config.core) {
            fx.push(Effect::Hop { to: core, msg: msg().into() });
        }
    }

    /// Decodes a message, or raises the alarm for one that cannot be decoded.
    pub fn decode<T: TypedMessage>(
        &mut self,
        now: Now,
        from: impl Display,
        message: &Message,
        fx: &mut Fx,
    ) -> Option<T> {
        self.decode_with(T::from_message, now, from, message, fx)
    }

    /// As [`Self::decode`], for a decoder that serves several kinds of message.
    #[inline]
    pub fn decode_with<T>(
        &mut self,
        decoder: impl FnOnce(&Message) -> types::enc::Result<T>,
        now: Now,
        from: impl Display,
        message: &Message,
        fx: &mut Fx,
    ) -> Option<T> {
        let report = |error: &_| {
            let what = format_args!("a message of type {:#x} from {from}", message.kind);
            self.undecodable.report(now.mono, what, error, fx)
        };
        decoder(message).inspect_err(report).ok()
    }

    pub fn wake_at(&mut self, at: Instant) {
        self.tick_at = self.tick_at.min(at);
    }
}
