//! The control plane of a core: new maps, and on core 0 the events of the monitor and the replies to heartbeats.

use super::leader::Leader;
use super::leader::boot::{leave, pg_nums};
use super::{Fx, OsdNode, log, revocations};
use crate::map::{Next, Step, View, last_boot, shows_up};
use crate::node::hop::{FromLeader, ToLeader};
use crate::shard::Shard;
use maps::OsdMap;
use maps::stretch::Phase;
use messenger::message::Message;
use messenger::messages::SubscribeItem;
use messenger::messages::config_changes::{self, ConfigChanges};
use messenger::messages::force::ForceOrder;
use messenger::messages::image_counts::ImageCountsAck;
use messenger::messages::internal::{RotatingKeysReply, kind};
use messenger::messages::peer::Heartbeat;
use messenger::messages::qos::TokenGrants;
use messenger::messages::revocations::{PurgedSnaps, Revocations};
use messenger::messages::scrub::ScrubOrder;
use messenger::messages::{OsdMapUpdate, TypedMessage};
use messenger::mon_client::MonEvent;
use messenger::table::{CloseCause, Event};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::rc::Rc;
use types::node::ConnId;
use types::node::{CoreId, LogLevel};
use types::time::Now;
use types::{EntityKind, Epoch, Instant};
use types::{OsdId, PgId};

impl OsdNode {
    pub(super) fn on_stored_map(&mut self, bytes: &[u8], fx: &mut Fx) {
        match OsdMap::decode(bytes) {
            Ok(map) => {
                let view = View::new(map.clone().into(), false, self.answered.clone());
                self.shards.iter_mut().for_each(|shard| shard.on_stored_map(&view));
                // A lost room boots only after heartbeats, which need a view. No new map may come.
                let survivor = Phase::of(&map).and_then(Phase::survivor);
                if survivor.is_some_and(|room| view.rooms().room_of(self.core.me) != Some(room)) {
                    self.core.view = Some(view);
                }
                self.core.history.set(map)
            }
            Err(e) => {
                log(fx, LogLevel::Error, format!("the stored map cannot be read: {e}"));
                self.gap_next = true;
            }
        }
    }

    pub(super) fn on_maps_message(&mut self, now: Now, message: &Message, fx: &mut Fx) {
        if let Some(update) = self.core.decode(now, "core 0", message, fx) {
            self.intake.push(update);
            self.apply_maps(now, fx);
        }
    }

    /// Applies the epochs that have been received, as far as this turn allows.
    pub(super) fn apply_maps(&mut self, now: Now, fx: &mut Fx) {
        let newest = self.intake.updates.iter().map(|update| update.newest).max();
        let Some(newest) = newest else { return };
        let pgs_of = |node: &Self| node.core.history.map().map(|map| pg_nums(map));
        let (before, pgs_before, mut whole) = (self.core.history.epoch(), pgs_of(self), true);
        while !self.intake.is_empty() && self.intake.budget() > 0 && !self.core.device_failed {
            if let Err(epoch) = self.step_maps(now, fx) {
                log(fx, LogLevel::Error, format!("map {epoch} cannot be applied"));
                (self.gap_next, whole) = (true, false);
                self.intake.updates.pop_front();
            }
        }
        if self.core.device_failed {
            return self.intake = Default::default();
        }
        if self.core.history.epoch() != before {
            self.run_parked(now, fx);
            if self.core.history.map().is_some_and(|map| has_lost_osd(map, before)) {
                self.clients.share_maps(&mut self.core, now, fx);
            }
        }
        self.apply_leases(now, fx);
        let has_new_pgs = pgs_of(self) != pgs_before;
        // The subscription must not move on to epoch 1 while the first map is being placed.
        let awaits_first = whole && self.core.history.map().is_none() && !self.intake.is_empty();
        let Some(leader) = self.leader.as_mut().filter(|_| !awaits_first) else { return };
        if leader.on_maps(&mut self.core, now, newest, whole, fx) {
            self.stats.request_soon();
        }
        self.leader_upkeep(now, has_new_pgs, fx);
    }

    /// Works on the next epoch of the first update. An error names an epoch that cannot be applied.
    fn step_maps(&mut self, now: Now, fx: &mut Fx) -> Result<(), Epoch> {
        let next = match self.intake.next.take() {
            Some(next) => next,
            None => {
                let is_first = !self.has_applied_map;
                let Some(next) = self.core.history.read(&self.intake.updates[0], is_first)? else {
                    self.intake.updates.pop_front();
                    return Ok(());
                };
                if let Next::Beside { map, .. } = &next {
                    if self.core.history.map().is_some_and(|old| self.crosses_shards(old, map, fx))
                    {
                        self.on_device_failed(now, fx);
                        return Ok(());
                    }
                    self.placed.begin(map, |pg| self.core.serves_in(map, pg));
                    self.intake.spend_on_copy(map);
                }
                next
            }
        };
        if let Next::Beside { map, .. } = &next {
            let mut left = self.intake.budget();
            let is_done = self.placed.scan(map, &mut left);
            self.intake.spend(self.intake.budget() - left);
            if !is_done {
                self.intake.next = Some(next);
                return Ok(());
            }
        }
        let is_beside = matches!(next, Next::Beside { .. });
        let previous = self.core.history.map().filter(|_| is_beside).cloned();
        // The view gives up its reference, so that the map can change without a copy.
        let was_booted = self.core.view.take().is_some_and(|view| view.booted);
        match self.core.history.advance(next) {
            Ok(step) => self.on_map(now, step, previous, fx),
            Err(map) => {
                let epoch = map.epoch.next();
                self.core.view = Some(View::new(map, was_booted, self.answered.clone()));
                return Err(epoch);
            }
        }
        Ok(())
    }

    /// Returns whether `next` splits or merges PGs across this OSD's store shards, and logs what to do then.
    ///
    /// Monitors avoid that, but they learn of a resharded store only when its OSD boots. The map is not applied.
    fn crosses_shards(&self, previous: &OsdMap, next: &OsdMap, fx: &mut Fx) -> bool {
        let superblock = &self.core.config.superblock;
        let crossing = next.pools.iter().find_map(|(id, pool)| {
            let before = previous.pools.get(id).filter(|_| superblock.resharded.is_some())?;
            let crosses = !pool.keeps_store_shards(before, superblock.shards.into());
            crosses.then_some((id, before.pg_num, pool.pg_num))
        });
        let Some((pool, from, to)) = crossing else { return false };
        let (me, shards) = (self.core.me, 1 << from.min(to).max(1).ilog2());
        let text = format!(
            "osd.{me} cannot continue: pool {pool} went from {from} to {to} PGs before the monitors knew of \
             its {} store shards; run `kermes store reshard --shards {shards}`, start the OSD once without \
             --cores, and then add shards again",
            superblock.shards
        );
        log(fx, LogLevel::Error, text);
        true
    }

    fn on_map(&mut self, now: Now, step: Step, previous: Option<Rc<OsdMap>>, fx: &mut Fx) {
        let gap = step.gap || std::mem::take(&mut self.gap_next);
        if gap {
            self.boot_from = step.map.epoch;
        }
        // Skipped epochs begin an interval here, and perhaps nowhere else. Another boot begins one for all members.
        let is_new =
            step.map.info_of(self.core.me).is_some_and(|info| info.up_from >= self.boot_from);
        let booted = is_new
            && self.shards.iter().all(Shard::is_mounted)
            && shows_up(&step.map, self.core.me, &self.core.config.addrs);
        let mut view = View::new(step.map, booted, self.answered.clone());
        self.core.view = Some(view.clone());
        self.has_applied_map = true;
        self.follow_compression();
        view.previous = previous;
        let cores = view.map.up_osd_count() as u32 * u32::from(self.core.config.cores);
        self.scheduler.set_cluster_cores(cores);
        self.placed.note_exceptions(&view.map, &step.new_pg_temp);
        let (mine, neighbours) = self.mine(&view);
        for slot in 0..self.shards.len() {
            let of_shard: Vec<PgId> =
                mine.iter().copied().filter(|pg| self.core.place_of(*pg).1 == slot).collect();
            self.shards[slot].on_map(now, &view, gap, &step.new_pools, &of_shard, &mut self.outs);
            self.perform(now, slot, fx);
        }
        self.peers.neighbours.clone_from(&neighbours);
        let core = self.core.config.core;
        if let Some(leader) = &mut self.leader {
            leader.heartbeats.set_neighbours(core, neighbours);
        } else {
            fx.push(ToLeader::Neighbours(neighbours).hop());
        }
    }

    /// Has the OSD boot again in `epoch` or later, which begins a new interval for all its PGs.
    pub(super) fn boot_again(&mut self, now: Now, epoch: Epoch, fx: &mut Fx) {
        self.boot_from = self.boot_from.max(epoch);
        if self.core.up_from() >= self.boot_from {
            return;
        }
        self.core.view.iter_mut().for_each(|view| view.booted = false);
        match &mut self.leader {
            Some(leader) => leader.boot_again(&mut self.core, now, fx),
            None => fx.push(ToLeader::BootAgain(epoch).hop()),
        }
    }

    /// On core 0: has all cores stop serving if the OSD is unfit, and reports sick parts.
    pub(super) fn review_sickness(&mut self, now: Now, fx: &mut Fx) {
        let Some(leader) = &mut self.leader else { return };
        if let Some(up_from) = leader.sickness.withdraw_if_unfit(&self.core, now.mono) {
            leader.sickness.on_withdrawn(now.mono, up_from);
            self.core.to_others(fx, || FromLeader::Withdraw(up_from));
            let why = leader.sickness.reason(leader.heartbeats.cpu_wait());
            log(fx, LogLevel::Warn, format!("osd.{} has itself marked down: {why}", self.core.me));
            self.boot_again(now, up_from.next(), fx);
        }
        if let Some(Leader { sickness, heartbeats, mon, .. }) = self.leader.as_deref_mut() {
            sickness.report(&mut self.core, now, (heartbeats, mon), fx);
        }
    }

    /// Passes this core's pulse and the progress of a probe to core 0, and ends a hold that has lasted too long.
    pub(super) fn watch_device(&mut self, now: Now, fx: &mut Fx) {
        let pulse = self.pulse.take_due(now.mono, &mut self.device, &mut self.shards);
        let drained = self.device.take_drained(now.mono);
        match &mut self.leader {
            Some(leader) => {
                pulse.into_iter().for_each(|p| leader.on_pulse(&self.core, now, CoreId(0), p, fx));
                drained.into_iter().for_each(|drained| leader.sickness.probe.on_drained(drained));
                leader.sickness.probe.advance(&self.core, now.mono, &mut self.device, fx);
            }
            None => {
                let pulse = pulse.map(|pulse| ToLeader::Pulse(Box::new(pulse)));
                for msg in pulse.into_iter().chain(drained.map(ToLeader::DeviceDrained)) {
                    fx.push(msg.hop());
                }
            }
        }
        if now.mono >= self.device.next_deadline() {
            self.device.release(now.mono, fx);
        }
    }

    /// PGs of this core's shards of which this OSD has a copy or is to have one, and the OSDs it shares
    /// them with.
    fn mine(&mut self, view: &View) -> (Vec<PgId>, Vec<OsdId>) {
        let mut scratch = maps::Scratch::new();
        let mut mine = Vec::new();
        let mut neighbours = BTreeSet::new();

        for pg in self.placed.candidates(&view.map, |pg| self.core.serves_in(&view.map, pg)) {
            let mapping = view.map.pg_to_up_acting_with(pg, &mut scratch);
            // The PG computes its mapping once more.
            self.intake.spend(2 * mapping.up.len());
            if mapping.named_osds().any(|osd| osd == self.core.me) {
                neighbours.extend(mapping.named_osds().filter(|osd| *osd != self.core.me));
                mine.push(pg);
            }
        }

        (mine, neighbours.into_iter().collect())
    }

    /// Every shard of the core `from` is mounted. When that holds for all cores, the OSD starts from its stored map.
    pub(super) fn on_core_mounted(
        &mut self,
        now: Now,
        from: CoreId,
        space: messenger::messages::internal::Space,
        pgs: Vec<super::StoredPg>,
        fx: &mut Fx,
    ) {
        let Some(leader) = &mut self.leader else { return };
        leader.note_space(from, space);
        if !leader.on_core_mounted(self.core.config.cores, pgs) {
            return;
        }
        if let Some(bytes) = self.shards[0].take_stored_map() {
            self.core.to_others(fx, || FromLeader::StoredMap(bytes.clone()));
            self.on_stored_map(&bytes, fx);
        }
        if let Some(leader) = &mut self.leader {
            let (what, item) = (config_changes::SUBSCRIPTION, SubscribeItem::default());
            leader.mon.subscribe(now, &mut self.core.messenger, what, item, fx);
            leader.start(&mut self.core, now, fx);
        }
    }

    /// Gives the monitor's events to the mon client.
    pub(super) fn leader_event(&mut self, now: Now, event: Event, fx: &mut Fx) -> Option<Event> {
        let Some(leader) = &mut self.leader else { return Some(event) };
        let mut out = Vec::new();
        let left = leader.mon.on_event(now, &mut self.core.messenger, event, &mut out, fx);
        for event in out {
            self.on_mon(now, event, fx);
        }
        left
    }

    fn on_mon(&mut self, now: Now, event: MonEvent, fx: &mut Fx) {
        let Some(leader) = &mut self.leader else { return };
        match event {
            MonEvent::Ready { .. } => {
                self.stats.request_all();
                self.stats.request_at(now.mono);
                leader.on_connected(&mut self.core, now, fx);
            }
            MonEvent::Tickets => {
                if let Some(auth) = leader.mon.service_auth(EntityKind::Osd) {
                    self.core.to_others(fx, || FromLeader::Credentials(Box::new(auth.clone())));
                    self.peers.credentials = Some(auth);
                }
            }
            MonEvent::OsdMap(update) => self.on_osd_maps(now, update, fx),
            MonEvent::Version { newest, .. } => {
                leader.on_version(&mut self.core, now, Epoch(newest as u32), fx)
            }
            MonEvent::Command { output, .. } => {
                leader.on_versions(&mut self.core, now, &output.to_bytes(), fx)
            }
            MonEvent::AuthFailed { errno } => {
                let text = format!("the monitor refuses osd.{}: errno {errno}", self.core.me);
                log(fx, LogLevel::Error, text);
            }
            MonEvent::Config(update) => {
                self.spread_options(now, self.options.changes_to(update.options), fx);
                if let Some(leader) = &mut self.leader {
                    leader.on_configured(&mut self.core, now, fx);
                }
            }
            MonEvent::Other(message) => self.on_mon_message(now, message, fx),
            _ => {}
        }
    }

    fn spread_options(&mut self, now: Now, changes: ConfigChanges, fx: &mut Fx) {
        self.core.to_others(fx, || FromLeader::Options(changes.clone()));
        self.on_options(now, changes);
    }

    fn on_mon_message(&mut self, now: Now, message: Message, fx: &mut Fx) {
        let Some(leader) = &mut self.leader else { return };
        let from = "a monitor";
        match message.kind {
            kind::ROTATING_KEYS_REPLY => {
                let Some(reply) = self.core.decode::<RotatingKeysReply>(now, from, &message, fx)
                else {
                    return;
                };
                revocations::review(&mut self.clients, &mut self.core, &reply, fx);
                if let Some(leader) = &mut self.leader {
                    leader.on_keys(&mut self.core, now, &reply, fx);
                }
            }
            kind::REVOCATIONS => {
                if let Some(list) = self.core.decode::<Revocations>(now, from, &message, fx) {
                    self.core.to_others(fx, || FromLeader::Revocations(list.clone()));
                    revocations::apply(&mut self.clients, &mut self.core, list, fx);
                }
            }
            kind::PURGED_SNAPS => {
                if let Some(purged) = self.core.decode::<PurgedSnaps>(now, from, &message, fx) {
                    self.core.to_others(fx, || FromLeader::Purged(purged.clone()));
                    self.shards.iter_mut().for_each(|shard| shard.on_purged(&purged));
                }
            }
            // A monitor whose store is older than this OSD's map asks for that map.
            messenger::messages::kind::MON_SUBSCRIBE => {
                if let Some((_, map)) = self.core.history.share(Epoch(0)) {
                    leader.send_mon(&mut self.core, now, map, fx);
                }
            }
            kind::CONFIG_CHANGES => {
                let Some(changes) = self.core.decode::<ConfigChanges>(now, from, &message, fx)
                else {
                    return;
                };
                self.spread_options(now, changes, fx);
            }
            kind::SCRUB_ORDER => {
                let Some(order) = self.core.decode::<ScrubOrder>(now, from, &message, fx) else {
                    return;
                };
                self.core.to_others(fx, || FromLeader::Scrub(order.clone()));
                self.order_scrubs(now, &order, fx);
            }
            kind::FORCE_ORDER => {
                let Some(order) = self.core.decode::<ForceOrder>(now, from, &message, fx) else {
                    return;
                };
                self.core.to_others(fx, || FromLeader::Force(order.clone()));
                self.force_recovery(now, &order, fx);
            }
            kind::TOKEN_GRANTS => match self.core.decode(now, from, &message, fx) {
                Some(TokenGrants { core: 0, grants }) => self.scheduler.on_grants(now.mono, grants),
                Some(TokenGrants { core, grants }) if core < self.core.config.cores => {
                    fx.push(FromLeader::Grants(grants).hop_to(CoreId(core)))
                }
                _ => {}
            },
            kind::IMAGE_COUNTS_ACK => match self.core.decode(now, from, &message, fx) {
                Some(ImageCountsAck(id)) if id.core == 0 => self.on_counts_ack(now, id, fx),
                Some(ImageCountsAck(id)) if id.core < self.core.config.cores => {
                    fx.push(FromLeader::CountsAck(id).hop_to(CoreId(id.core)))
                }
                _ => {}
            },
            kind::MARK_DOWN_ACK => leader.on_down_acked(&mut self.core, now, &self.shards, fx),
            _ => {}
        }
    }

    pub(super) fn on_osd_maps(&mut self, now: Now, update: OsdMapUpdate, fx: &mut Fx) {
        // `/etc/ceph/ceph.conf` need not name the cluster, so a device may come as far as here.
        let (ours, theirs) = (self.core.config.superblock.cluster, update.fsid);
        if ours != theirs {
            return leave(
                format!("the store belongs to cluster {ours}, the monitor to {theirs}"),
                fx,
            );
        }
        let message = update.clone().into_message(0);
        self.core.to_others(fx, || FromLeader::Maps(message.clone(), self.answered.clone().into()));
        self.intake.push(update);
        self.apply_maps(now, fx);
    }

    /// A peer sends maps. Core 0 takes them as it takes the monitor's, and tells the monitor not to send them too.
    pub(super) fn on_peer_maps(&mut self, now: Now, message: Message, fx: &mut Fx) {
        if self.leader.is_none() {
            return fx.push(ToLeader::PeerMaps(message).hop());
        }
        let Some(update) = self.core.decode::<OsdMapUpdate>(now, "an OSD", &message, fx) else {
            return;
        };
        let before = self.core.history.epoch();
        // Only a monitor can tell whether the stored map is of the same history as the peer's.
        let follows = self.core.view.is_some() && update.incrementals.contains_key(&before.next());
        if !follows || !self.intake.is_empty() || update.fsid != self.core.config.superblock.cluster
        {
            return;
        }
        // Only the monitor says which epoch a boot has to wait for.
        self.on_osd_maps(
            now,
            OsdMapUpdate { fulls: BTreeMap::new(), newest: before, ..update },
            fx,
        );
        let epoch = self.core.history.epoch();
        if let Some(leader) = self.leader.as_mut().filter(|_| epoch > before) {
            let item = SubscribeItem { start: epoch.next().0.into(), once: false };
            leader.mon.subscribe(now, &mut self.core.messenger, "osdmap", item, fx);
        }
    }

    pub(super) fn leader_tick(&mut self, now: Now, fx: &mut Fx) {
        let Some(leader) = &mut self.leader else { return };
        let mut out = Vec::new();
        if now.mono >= leader.mon.next_deadline() {
            leader.mon.on_tick(now, &mut self.core.messenger, &mut out, fx);
        }
        let keys_due = leader.are_keys_due(now);
        for event in out {
            self.on_mon(now, event, fx);
        }
        let Some(leader) = &mut self.leader else { return };
        if keys_due {
            leader.ask_keys(&mut self.core, now, fx);
        }
        leader.try_boot(&mut self.core, now, fx);
        self.leader_upkeep(now, false, fx);
    }

    /// Stores the map, sends heartbeats and exits, as far as each is due. `store_now`: the map must not wait.
    fn leader_upkeep(&mut self, now: Now, store_now: bool, fx: &mut Fx) {
        let Some(leader) = &mut self.leader else { return };
        leader.store_map(&mut self.core, now, store_now, &mut self.shards[0]);
        leader.stop_if_misplaced(&mut self.core, now, &mut self.shards, fx);
        let (heartbeats, mut links) = leader.watch(&mut self.peers);
        heartbeats.note_boot(self.core.up_from());
        heartbeats.on_tick(&mut self.core, &mut links, now, fx);
        leader.try_exit(&mut self.core, now, &self.shards, fx);
    }

    /// Core 0 stops the OSD with its next tick.
    pub(super) fn on_misplaced(&mut self, pg: PgId, fx: &mut Fx) {
        match &mut self.leader {
            Some(leader) => leader.on_misplaced(pg),
            None => fx.push(ToLeader::Misplaced(pg).hop()),
        }
    }

    pub(super) fn on_stop(&mut self, now: Now, fx: &mut Fx) {
        self.send_last_counts(now, fx);
        let Some(leader) = &mut self.leader else { return };
        if !self.core.device_failed {
            leader.store_map(&mut self.core, now, true, &mut self.shards[0]);
        }
        leader.go_down(&mut self.core, now, 0, &mut self.shards, fx);
    }

    /// Informs the PGs of sessions with other OSDs that were lost. Core 0 dials again, which shows whether an OSD is gone.
    pub(super) fn peers_tick(&mut self, now: Now, fx: &mut Fx) {
        for osd in self.peers.on_tick(&mut self.core, now, fx) {
            if let Some((heartbeats, mut links)) =
                self.leader.as_mut().map(|leader| leader.watch(&mut self.peers))
            {
                heartbeats.ask_whether_alive(&mut self.core, &mut links, now, osd, fx);
            }
            self.each_shard(now, fx, |shard, now, view, out| {
                shard.on_peer_reset(now, view, osd, out)
            });
        }
    }

    pub(super) fn on_heartbeat_reply(
        &mut self,
        now: Now,
        osd: OsdId,
        beat: Heartbeat,
        fx: &mut Fx,
    ) {
        let Some((heartbeats, mut links)) =
            self.leader.as_mut().map(|leader| leader.watch(&mut self.peers))
        else {
            return;
        };
        heartbeats.on_reply(&mut self.core, &mut links, now, osd, beat, fx);
    }

    /// Gives all cores the leases that replies to heartbeats have extended, if that is due.
    pub(super) fn pass_leases(&mut self, now: Now, fx: &mut Fx) {
        let due = self.leader.as_mut().and_then(|leader| leader.heartbeats.take_leases(now.mono));
        if let Some(leases) = due {
            self.core.to_others(fx, || FromLeader::Lease(leases.clone()));
            self.on_lease(now, leases, fx);
        }
    }

    /// Another OSD asks whether we are there.
    pub(super) fn on_asked(
        &mut self,
        now: Now,
        conn: ConnId,
        osd: OsdId,
        beat: Heartbeat,
        fx: &mut Fx,
    ) {
        if let Some(map) = self.core.history.map() {
            self.lifelines.on_heartbeat(map, conn, osd, beat);
        }
        if self.core.is_leader() {
            let beat = self.confirm(now, osd, beat);
            self.answer(now, conn, beat, fx);
        } else {
            fx.push(ToLeader::Asked { conn, osd, beat }.hop());
        }
    }

    /// Tells the monitor if the end of a session proves that a peer's process has ended.
    pub(super) fn report_exit(&mut self, now: Now, conn: ConnId, why: &CloseCause, fx: &mut Fx) {
        if let Some(peer) = self.lifelines.on_closed(conn, why) {
            let report = peer.exit_report(self.core.me, self.epoch());
            self.send_to_monitor(now, report.into_message(0), fx);
        }
    }

    /// Core 0 alone confirms leases. The other cores learn of that with the next map, whose intervals wait for them.
    pub(super) fn confirm(&mut self, now: Now, osd: OsdId, beat: Heartbeat) -> Heartbeat {
        let map = self.core.view.as_ref().map(|view| &view.map);
        match map.filter(|map| !map.is_up(osd)) {
            Some(map) => self.answered.note_while_down(osd, now.mono, last_boot(map, osd)),
            None => self.answered.note(osd, now.mono),
        }
        // Another core may have begun an interval with a map that this one has not applied yet.
        let epoch = self.core.history.epoch().max(self.intake.received());
        let condition = self.leader.as_mut().map_or_else(Default::default, |leader| {
            if beat.wants_probe {
                leader.sickness.probe.want(now.mono);
            }
            leader.sickness.condition(now.mono, leader.heartbeats.cpu_wait())
        });
        Heartbeat { reply: true, epoch, stamp: beat.stamp, condition, ..Heartbeat::default() }
    }

    pub(super) fn answer(&mut self, now: Now, conn: ConnId, beat: Heartbeat, fx: &mut Fx) {
        let message = beat.padded(super::leader::heartbeat::padding(&self.core));
        self.core.messenger.send(now, conn, message, fx);
    }

    pub(super) fn on_lease(&mut self, now: Now, until: BTreeMap<OsdId, Instant>, fx: &mut Fx) {
        self.intake.add_leases(until);
        self.apply_leases(now, fx);
    }

    fn apply_leases(&mut self, now: Now, fx: &mut Fx) {
        let Some(until) = self.intake.take_leases() else { return };
        self.each_shard(now, fx, |shard, now, view, out| {
            shard.shared.lease.until.extend(&until);
            shard.on_lease(now, view, out);
        });
    }

    /// The monitor wants PGs scrubbed: each core has some.
    pub(super) fn order_scrubs(&mut self, now: Now, order: &ScrubOrder, fx: &mut Fx) {
        self.each_shard(now, fx, |shard, now, view, out| {
            shard.order_scrubs(order);
            shard.start_scrub(now, view, out);
        });
    }

    /// Applies `ceph pg force-recovery` or `force-backfill`.
    pub(super) fn force_recovery(&mut self, now: Now, order: &ForceOrder, fx: &mut Fx) {
        self.each_shard(now, fx, |shard, now, view, out| shard.on_force(now, view, order, out));
    }

    pub(super) fn send_map_requests(&mut self, now: Now, fx: &mut Fx) {
        if self.map_requests.is_empty() {
            return;
        }
        let requests = std::mem::take(&mut self.map_requests);
        match &mut self.leader {
            Some(leader) => leader.on_map_requests(&mut self.core, now, requests, fx),
            None => fx.push(ToLeader::MapRequests(requests).hop()),
        }
    }
}

/// Whether an OSD has gone down after the epoch `since`.
fn has_lost_osd(map: &OsdMap, since: Epoch) -> bool {
    map.info.iter().any(|info| info.down_at > since)
}
