//! Watchers that die: a client registers watches and never pings them. Each must expire, also on a full cluster.

use messenger::messages::Op;
use messenger::messages::op::watch_op;
use messenger::messages::osd_op::flag;
use objecter::{ClientNode, Completion, OpSpec, Request, RequestId};
use std::time::Duration;
use types::PoolId;
use types::errno::ENOENT;
use types::node::{Effect, Node};
use types::time::{Instant, Now};

const OBJECT: &str = "watched";
const TIMEOUT_SEC: u32 = 3;
const EVERY: Duration = Duration::from_secs(2);

type Fx = Vec<Effect<<ClientNode as Node>::Hop>>;

#[derive(Debug, Default)]
pub(super) struct DeadWatchers {
    /// The request in flight, and whether it lists the watchers.
    request: Option<(RequestId, bool)>,
    next_watch: Instant,
    /// The last cookie that was used.
    cookie: u64,
    /// A listing after the last watch has shown none.
    are_gone: bool,
}

impl DeadWatchers {
    /// Registers another watch, if it is time to.
    pub fn begin(&mut self, now: Now, client: &mut ClientNode, pool: PoolId, fx: &mut Fx) {
        if self.request.is_some() || now.mono < self.next_watch {
            return;
        }
        (self.next_watch, self.cookie) = (now.mono + EVERY, self.cookie + 1);
        let watch = Op::watch(self.cookie, watch_op::WATCH, 0, TIMEOUT_SEC);
        let ops = if self.cookie == 1 { vec![Op::create(false), watch] } else { vec![watch] };
        let spec = OpSpec { flags: flag::FULL_TRY, ..OpSpec::new(pool, "", OBJECT, ops) };
        self.request = Some((client.submit(now, Request::Op(spec), fx), false));
    }

    /// Returns true when all watches have expired. Until then it lists them.
    pub fn are_gone(
        &mut self,
        now: Now,
        client: &mut ClientNode,
        pool: PoolId,
        fx: &mut Fx,
    ) -> bool {
        if self.cookie == 0 || self.are_gone {
            return true;
        }
        if self.request.is_none() {
            let spec = OpSpec::new(pool, "", OBJECT, vec![Op::list_watchers()]);
            self.request = Some((client.submit(now, Request::Op(spec), fx), true));
        }
        false
    }

    /// Returns whether the reply was to a request of this part.
    pub fn take(&mut self, request: RequestId, completion: &Completion) -> bool {
        let Some((_, lists)) = self.request.take_if(|(id, _)| *id == request) else { return false };
        if let Completion::Op(reply) = completion {
            // The number of watchers follows a header of six bytes.
            let is_empty = reply.output(0).to_bytes().get(6..10) == Some(&[0; 4]);
            self.are_gone = lists && (is_empty || reply.result == ENOENT);
        }
        true
    }
}
