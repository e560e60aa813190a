//! A client that sends one command to an OSD, as `ceph tell` and `ceph pg PGID` do.

use crate::cluster::{Cluster, HEAL_PATIENCE};
use crate::world::ProcessId;
use messenger::auth::NoServer;
use messenger::messages::TypedMessage;
use messenger::messages::command::{Command, CommandReply};
use messenger::mon_client::{CLIENT_SERVICES, MonClient, MonClientConfig};
use messenger::table::{Event, Messenger, MessengerConfig, Policy};
use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use types::node::{Effect, Input, Node};
use types::time::{Instant, Now};
use types::{EntityAddrVec, EntityKind, EntityName, OsdId};

struct Teller {
    messenger: Messenger,
    mon: MonClient,
    unsent: Option<(EntityAddrVec, Command)>,
    reply: Rc<RefCell<Option<CommandReply>>>,
}

/// Returns `None` if the OSD does not reply.
pub fn tell(cluster: &mut Cluster, osd: OsdId, command: serde_json::Value) -> Option<CommandReply> {
    let map = crate::erasure::map_of(cluster);
    let command =
        Command { fsid: map.fsid, cmd: vec![command.to_string()], input: Default::default() };
    let unsent = Some((map.client_addrs(osd)?.clone(), command));
    let objecter::ClientConfig { name, key, monitors, hostname, .. } =
        cluster.client_config("tell");
    let mon = MonClientConfig { name, key, monitors, services: CLIENT_SERVICES, hostname };
    let config =
        MessengerConfig::new(EntityName::new(EntityKind::Client, -1), EntityAddrVec::default());
    let (chance, reply) = (&mut cluster.world.chance, Rc::default());
    let (messenger, mon) =
        (Messenger::new(config, chance.seed()), MonClient::new(mon, chance.seed()));
    let host = ProcessId(cluster.world.hosts.len() as u32);
    cluster.add_node("tell", Teller { messenger, mon, unsent, reply: Rc::clone(&reply) });
    cluster.run_until(HEAL_PATIENCE, |_| reply.borrow().is_some());
    cluster.world.kill(host);
    reply.take()
}

type Fx = Vec<Effect<Infallible>>;

impl Node for Teller {
    type Hop = Infallible;

    fn handle(&mut self, now: Now, input: Input<Infallible>, fx: &mut Fx) {
        let (mut events, ignored) = (Vec::new(), &mut Vec::new());
        match self.messenger.handle(now, input, &mut NoServer, &mut events, fx) {
            Some(Input::Start) => self.mon.start(now, &mut self.messenger, fx),
            Some(Input::Tick) => self.mon.on_tick(now, &mut self.messenger, ignored, fx),
            _ => {}
        }
        for event in events {
            let event = self.mon.on_event(now, &mut self.messenger, event, ignored, fx);
            if let Some(Event::Message { msg: message, .. }) = event
                && message.kind == CommandReply::KIND
            {
                self.reply.replace(CommandReply::from_message(&message).ok());
            }
        }
    }

    fn end_of_turn(&mut self, now: Now, fx: &mut Fx) {
        if let Some(auth) = self.mon.service_auth(EntityKind::Osd)
            && let Some((addrs, command)) = self.unsent.take()
        {
            let conn =
                self.messenger.connect(now, &addrs, EntityKind::Osd, Policy::Lossy, auth, fx);
            self.messenger.send(now, conn, command.into_message(1), fx);
        }
    }

    fn next_deadline(&self) -> Instant {
        self.messenger.next_deadline().min(self.mon.next_deadline())
    }
}
