//! The gate for OSDs: one gets no maps, and its requests wait, until this monitor finds the OSD's map in its own history.
//!
//! An OSD that applied incrementals of another history would delete the PGs that they do not know. Meanwhile the gate tells
//! the leader which map the OSD has, and the leader decides whether that is lag or a store that is out of date.

use super::context::Context;
use super::stale_store;
use crate::quorum::history::{Claim, Verdict};
use maps::MapStamp;
use messenger::Message;
use messenger::messages::{Subscribe, SubscribeItem, TypedMessage, internal, kind};
use std::collections::{BTreeMap, BTreeSet};
use types::bound::Bound;
use types::enc::Decode;
use types::node::ConnId;
use types::{Epoch, OsdId};

/// The requests that are kept for one OSD. It repeats those that are dropped.
const HELD_MAX: Bound = Bound { name: "mon.requests_at_gate", value: 64, least: 1 };

struct Waiting {
    osd: OsdId,
    epoch: Epoch,
    stamp: Option<MapStamp>,
    /// Its subscription to OSDMaps, and then its requests.
    held: Vec<Message>,
}

#[derive(Default)]
pub struct OsdGate {
    waiting: BTreeMap<ConnId, Waiting>,
    admitted: BTreeSet<ConnId>,
}

impl OsdGate {
    /// Takes a subscription. If its session has to wait, this removes the OSDMaps from `request` and returns true.
    pub fn on_subscribe(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        request: &mut Subscribe,
        middle: &[u8],
    ) -> bool {
        let osd = cx.sessions[&conn].osd().filter(|_| !self.admitted.contains(&conn));
        let (Some(osd), Some(&item)) = (osd, request.what.get("osdmap")) else { return false };
        let stamp = MapStamp::from_slice(middle).ok();
        let epoch = Epoch(u32::try_from(item.start.saturating_sub(1)).unwrap_or(u32::MAX - 1));
        let mut new =
            Waiting { osd, epoch: stamp.map_or(epoch, |s| s.epoch), stamp, held: Vec::new() };
        if new.may_pass(cx) && !self.waiting.contains_key(&conn) {
            self.admitted.insert(conn);
            return false;
        }
        request.what.remove("osdmap");
        new.held.push(maps_only(item, &request.hostname));
        new.held.extend(self.waiting.remove(&conn).into_iter().flat_map(|old| old.held).skip(1));
        self.waiting.insert(conn, new);
        true
    }

    /// Takes a request for the leader. Returns whether it is kept or dropped here.
    pub fn holds(&mut self, cx: &mut Context, conn: ConnId, msg: &Message) -> bool {
        let Some(waiting) = self.waiting.get_mut(&conn) else { return false };
        if msg.kind != kind::OSD_MAP {
            // A boot is repeated every second, and must not overtake the maps that the OSD is about to get.
            if msg.kind != internal::kind::OSD_BOOT && !HELD_MAX.is_reached_by(waiting.held.len()) {
                waiting.held.push(msg.clone());
            }
            return true;
        }
        waiting.may_pass(cx)
    }

    /// Admits the sessions that may pass now, and returns their messages.
    pub fn release(&mut self, cx: &mut Context) -> Vec<(ConnId, Message)> {
        let mut messages = Vec::new();
        for (conn, waiting) in self.waiting.extract_if(.., |_, waiting| waiting.may_pass(cx)) {
            self.admitted.insert(conn);
            messages.extend(waiting.held.into_iter().map(|msg| (conn, msg)));
        }
        messages
    }

    /// The message that tells the leader which map a waiting OSD has.
    pub fn claim(&self, cx: &Context, conn: ConnId) -> Option<Message> {
        let waiting = self.waiting.get(&conn)?;
        Some(stale_store::claim(cx, waiting.epoch, waiting.stamp))
    }

    pub fn waiting(&self) -> impl Iterator<Item = ConnId> {
        self.waiting.keys().copied()
    }

    pub fn on_session_closed(&mut self, conn: ConnId) {
        self.waiting.remove(&conn);
        self.admitted.remove(&conn);
    }
}

impl Waiting {
    /// Whether the OSD may have maps. If so, it counts as a witness of this monitor's history.
    fn may_pass(&self, cx: &mut Context) -> bool {
        // The first map makes an OSD of another cluster exit, with the reason in its log.
        if self.stamp.is_some_and(|stamp| stamp.fsid != cx.services.osd.map().fsid) {
            return true;
        }
        let claim = Claim { epoch: self.epoch, modified: self.stamp.map(|stamp| stamp.modified) };
        let verdict = cx.services.catch_up.gaps.judge(&cx.services.osd, self.osd, claim);
        let is_known = verdict == Verdict::Known;
        if is_known {
            cx.services.catch_up.on_known(cx.now.mono, self.osd);
        }
        is_known
    }
}

fn maps_only(item: SubscribeItem, hostname: &str) -> Message {
    let what = BTreeMap::from([("osdmap".into(), item)]);
    Subscribe { what, hostname: hostname.to_owned() }.into_message(0)
}
