//! A client that makes the pool and watches the cluster's state.

use crate::rare::Coverage;
use crate::world::ProcessId;
use bytes::Bytes;
use messenger::message::Data;
use objecter::{ClientConfig, ClientNode, Completion, Request, RequestId};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};

const POLL: Duration = Duration::from_millis(500);

/// What the monitor last said.
#[derive(Debug, Default)]
pub struct Report {
    /// The number of OSDs that should be up.
    pub osds: u32,
    /// Every OSD is up and every PG active+clean.
    pub clean: bool,
    /// The same, but for objects that a scrub has found to be damaged, and a merge that they delay.
    pub whole: bool,
    pub at: Instant,
    pub last: String,
    /// Commands to give, in order; each is repeated until it is answered with success. The field `input` is
    /// what `ceph -i` would read. The commands of an array are sent together, and only the reply to the last counts.
    pub orders: VecDeque<serde_json::Value>,
    /// Orders that were carried out, with their output.
    pub done: Vec<(serde_json::Value, Bytes)>,
    /// Of the pool, as it was ordered last.
    pub pg_num: u32,
    /// Another number was ordered at some time.
    pub pg_num_changes: bool,
    /// OSDs may stay out, so a PG that is also `remapped` counts as clean.
    pub is_drained: bool,
    /// The states of PGs that the monitor has shown.
    pub coverage: Coverage,
    /// If set, the operator only gives orders, each as soon as this process of its own is woken.
    pub driven_at: Option<ProcessId>,
    /// An order waits for its reply.
    pub is_ordering: bool,
}
pub type SharedReport = Rc<RefCell<Report>>;

pub struct Operator {
    client: ClientNode,
    pool: String,
    /// The pool is erasure-coded, with a profile that an order sets first.
    pub profile: Option<&'static str>,
    report: SharedReport,
    connect: Option<RequestId>,
    create: Option<RequestId>,
    status: Option<RequestId>,
    order: Option<(RequestId, serde_json::Value)>,
    /// Asked only where the number of PGs changes.
    dump: Option<RequestId>,
    /// The pool has as many PGs as it is to have, and they lie where they are to.
    is_grown: bool,
    created: bool,
    next_poll: Instant,
    /// A driven operator repeats an order that has failed only at this time.
    next_order: Instant,
}

impl Operator {
    pub fn new(config: ClientConfig, seed: [u8; 32], pool: &str, report: SharedReport) -> Self {
        Self {
            client: ClientNode::new(config, seed),
            pool: pool.to_owned(),
            profile: None,
            report,
            connect: None,
            create: None,
            status: None,
            order: None,
            dump: None,
            is_grown: true,
            created: false,
            next_poll: Instant::NEVER,
            next_order: Instant::ZERO,
        }
    }

    fn command(&mut self, now: Now, mut cmd: serde_json::Value, fx: &mut Fx) -> RequestId {
        if let serde_json::Value::Array(commands) = cmd {
            let mut sent =
                Vec::from_iter(commands.into_iter().map(|cmd| self.command(now, cmd, fx)));
            return sent.pop().expect("an order has a command");
        }
        let input = cmd.as_object_mut().and_then(|fields| fields.remove("input"));
        let input = input.map_or(Data::default(), |input| Bytes::from(input.to_string()).into());
        let request = Request::Command { cmd: cmd.to_string(), input };
        self.client.submit(now, request, fx)
    }

    fn give_order(&mut self, now: Now, fx: &mut Fx) {
        if self.order.is_none() {
            let order = self.report.borrow_mut().orders.pop_front();
            self.order = order.map(|o| (self.command(now, o.clone(), fx), o));
            self.report.borrow_mut().is_ordering = self.order.is_some();
        }
    }

    fn collect(&mut self, now: Now, fx: &mut Fx) {
        let done: Vec<_> = self.client.take_completions().collect();
        for (request, completion) in done {
            if Some(request) == self.connect {
                match completion {
                    Completion::Connected { .. } => self.next_poll = now.mono,
                    _ => self.connect = Some(self.client.submit(now, Request::Connect, fx)),
                }
            } else if Some(request) == self.create {
                self.create = None;
                self.created = matches!(completion, Completion::Command { result: 0, .. });
                if !self.created {
                    self.report.borrow_mut().last = format!("{completion:?}");
                }
            } else if let Some((_, order)) = self.order.take_if(|(id, _)| *id == request) {
                let mut report = self.report.borrow_mut();
                report.is_ordering = false;
                if let Completion::Command { result: 0, output, .. } = &completion {
                    report.done.push((order, output.to_bytes()));
                } else {
                    report.last = format!("{completion:?}");
                    report.orders.push_front(order);
                    self.next_order = now.mono + POLL;
                }
            } else if Some(request) == self.dump {
                self.dump = None;
                if let Completion::Command { result: 0, output, .. } = completion {
                    self.on_dump(&output.to_bytes());
                }
            } else if Some(request) == self.status {
                self.status = None;
                if let Completion::Command { result: 0, output, .. } = completion {
                    self.on_status(now, &output.to_bytes(), fx);
                }
            }
        }
    }

    fn on_dump(&mut self, text: &[u8]) {
        let dump: serde_json::Value = serde_json::from_slice(text).unwrap_or_default();
        let wanted = self.report.borrow().pg_num;
        let pools = dump["pools"].as_array().into_iter().flatten();
        let mut pool = pools.filter(|pool| pool["pool_name"] == self.pool.as_str());
        self.is_grown = pool.all(|pool| {
            ["pg_num", "pg_num_pending", "pg_placement_num"].iter().all(|name| pool[name] == wanted)
        });
    }

    fn on_status(&mut self, now: Now, text: &[u8], fx: &mut Fx) {
        let status: serde_json::Value = serde_json::from_slice(text).unwrap_or_default();
        let count = |path: &str| status.pointer(path).and_then(|v| v.as_u64()).unwrap_or(0);
        let up = count("/osdmap/num_up_osds");
        let (pgs, states) = (count("/pgmap/num_pgs"), &status["pgmap"]["pgs_by_state"]);
        let in_state = |name: &str| -> u64 {
            let states = states.as_array().into_iter().flatten();
            states.filter(|s| s["state_name"] == name).filter_map(|s| s["count"].as_u64()).sum()
        };
        let Report { osds, pg_num, is_drained, .. } = *self.report.borrow();
        let clean =
            in_state("active+clean") + u64::from(is_drained) * in_state("active+clean+remapped");
        let whole = clean + in_state("active+clean+inconsistent");
        if up == u64::from(osds) && !self.created && self.create.is_none() {
            let mut cmd = serde_json::json!({
                "prefix": "osd pool create", "pool": self.pool, "pg_num": pg_num,
            });
            if let Some(profile) = self.profile {
                cmd["pool_type"] = "erasure".into();
                cmd["erasure_code_profile"] = profile.into();
            }
            self.create = Some(self.command(now, cmd, fx));
        }
        let is_damaged = clean < whole;
        let mut report = self.report.borrow_mut();
        report.whole = self.created
            && report.orders.is_empty()
            && self.order.is_none()
            && (!report.pg_num_changes || self.is_grown || is_damaged)
            && up == u64::from(osds)
            && pgs > 0
            && whole == pgs;
        report.clean = report.whole && !is_damaged;
        report.at = now.mono;
        report.coverage.note_pg_states(&states.to_string());
        report.last = format!("{up} OSDs up, {clean} of {pgs} PGs clean: {states}");
    }
}

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

impl Node for Operator {
    type Hop = <ClientNode as Node>::Hop;
    fn handle(&mut self, now: Now, input: Input<Self::Hop>, fx: &mut Fx) {
        let start = matches!(input, Input::Start);
        self.client.handle(now, input, fx);
        if start {
            self.connect = Some(self.client.submit(now, Request::Connect, fx));
        }
    }
    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        self.client.end_of_turn(now, fx);
        self.collect(now, fx);
        if self.report.borrow().driven_at.is_some() {
            self.next_poll = Instant::NEVER;
            if now.mono >= self.next_order {
                self.give_order(now, fx);
            }
        } else if now.mono >= self.next_poll {
            self.next_poll = now.mono + POLL;
            self.give_order(now, fx);
            let is_asked = self.report.borrow().pg_num_changes;
            if is_asked && self.dump.is_none() {
                let cmd = serde_json::json!({ "prefix": "osd dump", "format": "json" });
                self.dump = Some(self.command(now, cmd, fx));
            }
            if self.status.is_none() {
                let cmd = serde_json::json!({ "prefix": "status", "format": "json" });
                self.status = Some(self.command(now, cmd, fx));
            }
        }
        self.client.end_of_turn(now, fx);
    }
    fn next_deadline(&self) -> Instant {
        self.client.next_deadline().min(self.next_poll)
    }
}

impl Report {
    pub fn has_orders(&self) -> bool {
        self.is_ordering || !self.orders.is_empty()
    }

    /// Ends the scrubs that some plans start every second. Where cores lag, one of them is running at all times.
    pub fn end_frequent_scrubs(&mut self) {
        if self.orders.is_empty() && self.last.contains("scrubbing") {
            let names = ["osd_scrub_min_interval", "osd_deep_scrub_interval"];
            self.orders.extend(names.map(|name| serde_json::json!({ "prefix": "config set", "who": "osd", "name": name, "value": "86400" })));
        }
    }
}
