//! Carries messages between the store shards of all cores and the broker of free segments, which runs
//! on core 0. docs/design/0014-shared-segments.md

use super::{Fx, OsdHop, OsdNode, log};
use seastore::sharing::{ToBroker, ToShard};
use types::node::{CoreId, Effect, LogLevel};
use types::shard::core_of;
use types::time::Now;

impl OsdNode {
    /// Passes on what this core's shards have for the broker. Returns whether one of them has got an
    /// answer at once, and so needs another end of turn.
    pub(super) fn send_to_broker(&mut self, now: Now, fx: &mut Fx) -> bool {
        let mut answered = false;
        for slot in 0..self.shards.len() {
            while let Some(message) = self.shards[slot].store_mut().take_broker_message() {
                answered |= self.route_to_broker(now, self.shards[slot].index(), message, fx);
            }
        }
        answered && !self.device_failed
    }

    /// Returns whether a shard of this core has got a message in response.
    pub(super) fn route_to_broker(
        &mut self,
        now: Now,
        shard: u16,
        message: ToBroker,
        fx: &mut Fx,
    ) -> bool {
        let Some(broker) = &mut self.broker else {
            let msg = OsdHop::ToBroker { shard, message: Box::new(message) };
            fx.push(Effect::Hop { to: CoreId(0), msg });
            return false;
        };
        let mut out = Vec::new();
        if let Err(conflict) = broker.on_message(shard, message, &mut out) {
            let text = format!("osd.{} cannot go on: {conflict}; run `kermes store fsck`", self.me);
            log(fx, LogLevel::Error, text);
            self.on_device_failed(now, fx);
        }
        let mut delivered = false;
        for (shard, message) in out {
            delivered |= self.route_to_shard(shard, message, fx);
        }
        delivered
    }

    /// Returns whether the shard is on this core.
    pub(super) fn route_to_shard(&mut self, shard: u16, message: ToShard, fx: &mut Fx) -> bool {
        let to = CoreId(core_of(shard, self.config.cores));
        if self.is_core(to) {
            let slot = (shard / self.config.cores) as usize;
            self.shards[slot].store_mut().on_broker_message(message);
        } else {
            fx.push(Effect::Hop { to, msg: OsdHop::FromBroker { shard, message } });
        }
        self.is_core(to)
    }
}
