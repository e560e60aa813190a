//! Pulls: the primary fetches an object that it cannot read from another replica.
//!
//! The request that met the error waits behind all earlier writes, holds the object, and runs again when the other copy
//! has arrived. Metadata that cannot be read belong to many objects: see `recovery/damage.rs`.
//!
//! Both copies have the same version, so the other one's data are written over the local data. Nothing readable is given
//! up, and two damaged copies can make an intact one.
//!
//! Each replica gets two attempts. Silence says nothing about its copy, so such an attempt is
//! repeated with twice the patience.

use super::Repairs;
use crate::client_op::{ClientOp, Damage, Origin};
use crate::context::{Context, Next, PgContext, RecoveryAction};

use std::collections::BTreeMap;
use std::time::Duration;
use types::{HObject, Instant, OsdId, PgId};

/// The time without progress after which the next replica is asked, until one has been silent.
const PATIENCE: Duration = Duration::from_secs(2);
/// The most attempts that are repeated for one replica. Up to 0.5.0, one that cannot send the
/// object never says so.
const REPEATS_MAX: usize = 4;
/// The most complete copies that one request pulls. A failing device may damage a new one too.
const PULLS_MAX: u8 = 4;

#[derive(Debug)]
struct Pull {
    op: Box<ClientOp>,
    /// The replica that is sending it, and the number of requests so far.
    from: OsdId,
    asked: usize,
    heard_at: Instant,
    /// Since then, that replica has declined, or has sent a chunk that was refused.
    has_replied: bool,
    /// The replica of each attempt that has ended in silence.
    silent: Vec<OsdId>,
    /// That replica cannot read all of it.
    lost: bool,
    /// Some of it has come from a replica that could not.
    patched: bool,
}

impl Pull {
    /// The number of attempts in which the replica that is asked now has been silent.
    fn silences(&self) -> usize {
        self.silent.iter().filter(|osd| **osd == self.from).count()
    }

    fn deadline(&self) -> Instant {
        self.heard_at + PATIENCE * (1 << self.silences())
    }
}

/// What the receiver of a chunk has to know about repairs of its object.
#[derive(Debug, Clone, Copy)]
pub struct RepairState {
    /// The replica from which the object is being pulled.
    pub source: Option<OsdId>,
    /// A scrub has compared all copies, so the one that arrives replaces the local one.
    is_verified: bool,
    is_planned: bool,
}

impl RepairState {
    pub fn is_active(&self) -> bool {
        self.source.is_some() || self.is_planned
    }

    /// Whether the object is pulled from a replica whose copy no scrub has compared with the others.
    pub fn is_unverified_pull(&self) -> bool {
        self.source.is_some() && !self.is_verified
    }
}

/// The objects that a primary is pulling from other replicas. Each is held by the request that needs it.
#[derive(Debug, Default)]
pub struct Pulls {
    pulls: BTreeMap<(PgId, HObject), Pull>,
}

impl Pulls {
    /// Starts to pull the object of `op`. It holds that object, whose writes are complete.
    pub fn start(&mut self, cx: &mut PgContext<'_>, repairs: &Repairs, op: Box<ClientOp>) {
        let key = (op.pg, op.request.object.clone());
        let pull = Pull {
            op,
            from: cx.me,
            asked: 0,
            heard_at: cx.now.mono,
            has_replied: false,
            silent: Vec::new(),
            lost: false,
            patched: false,
        };
        let earlier = self.pulls.insert(key.clone(), pull);
        assert!(earlier.is_none(), "pg {}: two requests hold {}", key.0, key.1);
        self.ask_next(cx, repairs, key);
    }

    fn ask_next(&mut self, cx: &mut PgContext<'_>, repairs: &Repairs, key: (PgId, HObject)) {
        let (id, object) = &key;
        let Some(pull) = self.pulls.get_mut(&key) else { return };
        cx.defer_recovery(RecoveryAction::CancelReceive(Box::new(object.clone())));

        let sources = repairs.sources(&key);
        let others: Vec<OsdId> = match sources {
            // A client may fail to read the copy here after the scrub has found it right.
            Some((right, _)) => right.iter().copied().filter(|osd| *osd != cx.me).collect(),
            None => cx.pg.others().collect(),
        };
        let is_replaced = sources.is_some_and(|(_, is_verified)| is_verified)
            || cx.pg.replaced().contains(object);
        // Each replica is asked twice, because its read error may pass.
        let repeats = pull.silent.iter().filter(|osd| others.contains(osd));
        if let Some(from) = others.iter().chain(&others).chain(repeats).nth(pull.asked).copied() {
            (pull.from, pull.heard_at) = (from, cx.now.mono);
            (pull.has_replied, pull.lost) = (false, false);
            pull.asked += 1;
            return cx.update(|pg, fx| match is_replaced {
                true => pg.local.repair(object, from, fx),
                false => pg.local.pull(object, from, fx),
            });
        }
        if !cx.pg.replaced().contains(object) {
            cx.update(|pg, fx| pg.local.on_repaired(object, fx));
        }
        let Pull { mut op, patched, .. } =
            self.pulls.remove(&key).expect("the pull was just found");
        if patched && op.damage != Damage::Wrong {
            // The blocks that the request needs may be readable now.
            op.damage = Damage::Repaired;
            return cx.pass_on(op, Next::RunHeld);
        }
        cx.alarm(format!("pg {id}: no other replica has sent {object}"));
        if op.damage == Damage::Wrong {
            return cx.pass_on(op, Next::RepairFailed);
        }
        cx.fail_unreadable(op);
    }

    /// The object has arrived, and the request runs again. Blocks that its sender could not read are requested from the next.
    fn finish(&mut self, cx: &mut PgContext<'_>, repairs: &Repairs, key: (PgId, HObject)) {
        if let Some(pull) = self.pulls.get_mut(&key).filter(|pull| pull.lost) {
            pull.patched = true;
            return self.ask_next(cx, repairs, key);
        }
        let Some(Pull { mut op, from, .. }) = self.pulls.remove(&key) else { return };
        let (id, object) = key;

        cx.update(|pg, fx| pg.local.on_repaired(&object, fx));
        cx.alarm(format!("pg {id}: {object} is replaced by the copy of osd.{from}"));
        if op.damage != Damage::Wrong {
            op.pulls = op.pulls.saturating_add(1);
            op.damage = if op.pulls < PULLS_MAX { Damage::None } else { Damage::Repaired };
        }
        cx.pass_on(op, Next::RunHeld);
    }

    /// Asks the next replica for each pull that has stalled.
    pub fn on_tick(&mut self, cx: &mut Context<'_>, repairs: &Repairs) {
        let mut stalled = Vec::new();
        for (key, pull) in self.pulls.iter_mut().filter(|(_, pull)| cx.now.mono >= pull.deadline())
        {
            if !pull.has_replied && pull.silences() < REPEATS_MAX {
                pull.silent.push(pull.from);
            }
            stalled.push(key.clone());
        }

        for key in stalled {
            cx.with_pg(key.0, |cx| self.ask_next(cx, repairs, key));
        }
    }

    /// A chunk of the object is durable. `is_last`: the object is complete.
    pub fn on_progress(
        &mut self,
        cx: &mut PgContext<'_>,
        repairs: &Repairs,
        key: (PgId, HObject),
        is_last: bool,
    ) {
        let Some(pull) = self.pulls.get_mut(&key) else { return };
        (pull.heard_at, pull.has_replied) = (cx.now.mono, false);
        if is_last {
            self.finish(cx, repairs, key);
        }
    }

    /// A replica has declined, or has sent a chunk that is refused.
    pub fn on_useless_reply(&mut self, key: &(PgId, HObject), from: OsdId) {
        if let Some(pull) = self.pulls.get_mut(key).filter(|pull| pull.from == from) {
            pull.has_replied = true;
        }
    }

    /// The sender cannot read all of the object.
    pub fn on_incomplete(&mut self, key: &(PgId, HObject)) {
        if let Some(pull) = self.pulls.get_mut(key) {
            pull.lost = true;
        }
    }

    pub fn state(&self, repairs: &Repairs, pg: PgId, object: &HObject) -> RepairState {
        let key = (pg, object.clone());
        let verified = repairs.sources(&key).map(|(_, is_verified)| is_verified);
        let source = self.pulls.get(&key).map(|pull| pull.from);
        RepairState { source, is_verified: verified == Some(true), is_planned: verified.is_some() }
    }

    /// The clients' requests that wait for a pull.
    pub fn ops(&self) -> impl Iterator<Item = &ClientOp> {
        self.pulls.values().map(|pull| &*pull.op).filter(|op| op.damage != Damage::Wrong)
    }

    pub fn end_interval(&mut self, id: PgId, origins: &mut Vec<Origin>) {
        origins.extend(
            self.pulls.extract_if(.., |(pg, _), _| *pg == id).map(|(_, pull)| pull.op.origin),
        );
    }
}
