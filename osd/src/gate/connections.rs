//! The one connection of each client that a shard serves.
//!
//! A client that gives a connection up resends its requests on another one, and the network may still deliver those of
//! the first. So a connection takes over only if it was opened after the client's last request arrived here. A
//! connection that fails this test although it is in use is reset, and its successor passes.

use crate::client_op::{ClientId, Origin};
use std::collections::VecDeque;
use types::bound::Bound;
use types::node::{ConnId, CoreId};
use types::{FixedMap, Instant};

/// The clients without a connection that a shard remembers one by one.
const DEPARTED_MAX: Bound = Bound { name: "osd.departed_clients", value: 4096, least: 1 };

#[derive(Debug)]
struct Client {
    /// `None` once the connection has closed, or a request of it was dropped.
    served: Option<(CoreId, ConnId)>,
    last_request: Instant,
}

#[derive(Debug, Default)]
pub struct Connections {
    clients: FixedMap<ClientId, Client>,
    /// The clients whose connections have ended, oldest first. Some have a new one.
    departed: VecDeque<ClientId>,
    /// The last request of any client that is forgotten. It stands in for that of every unknown client.
    forgotten_until: Option<Instant>,
}

impl Connections {
    /// A request has reached this core. The requests of one connection do so in order.
    pub fn on_request(&mut self, now: Instant, origin: &Origin) {
        let Some(sender) = origin.sender else { return };
        // This core may have read its clock before another one accepted the connection.
        let last_request = now.max(sender.connected);
        let new = Client { served: Some((origin.core, origin.conn)), last_request };
        if let Some(client) = self.clients.get_mut(&sender.id) {
            if client.served == new.served || sender.connected > client.last_request {
                *client = new;
            }
        } else if Some(sender.connected) > self.forgotten_until {
            self.clients.insert(sender.id, new);
        }
    }

    pub fn serves(&self, origin: &Origin) -> bool {
        let Some(sender) = origin.sender else { return true };
        let served = self.clients.get(&sender.id).and_then(|client| client.served);
        served == Some((origin.core, origin.conn))
    }

    /// Serves no further request of the connection of `origin`.
    pub fn end(&mut self, origin: &Origin) {
        let Some(sender) = origin.sender.filter(|_| self.serves(origin)) else { return };
        self.clients.entry(sender.id).and_modify(|client| client.served = None);
        self.note_departed(sender.id);
    }

    /// Serves no connection that the client `id` has opened so far.
    pub fn retire(&mut self, now: Instant, id: ClientId) {
        let before = self.clients.insert(id, Client { served: None, last_request: now });
        if before.is_none_or(|client| client.served.is_some()) {
            self.note_departed(id);
        }
    }

    fn note_departed(&mut self, id: ClientId) {
        self.departed.push_back(id);
        if DEPARTED_MAX.is_exceeded_by(self.departed.len())
            && let Some(oldest) = self.departed.pop_front()
            && let Some(&Client { served: None, last_request }) = self.clients.get(&oldest)
        {
            self.forgotten_until = self.forgotten_until.max(Some(last_request));
            self.clients.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_op::Sender;

    /// A connection of `client` that was opened at the time `connected`.
    fn connection(client: u64, connected: u64) -> Origin {
        let id = ClientId { global_id: client, nonce: 0 };
        let sender = Some(Sender { id, connected: Instant(connected) });
        Origin { sender, ..Origin::new(CoreId(0), ConnId(connected), 0) }
    }

    fn takes(all: &mut Connections, at: u64, origin: &Origin) -> bool {
        all.on_request(Instant(at), origin);
        all.serves(origin)
    }

    #[test]
    fn a_connection_that_was_open_beside_the_served_one_never_takes_over() {
        let [older, newer] = [connection(1, 1), connection(1, 2)];
        for (used, given_up) in [(newer, older), (older, newer)] {
            let mut all = Connections::default();
            assert!(takes(&mut all, 3, &used));
            assert!(!takes(&mut all, 4, &given_up));
            all.end(&given_up);
            assert!(takes(&mut all, 5, &used));
            assert!(takes(&mut all, 7, &connection(1, 6)));
            assert!(!all.serves(&used));
        }
    }

    #[test]
    fn a_late_request_of_a_forgotten_client_is_not_served() {
        let mut all = Connections::default();
        let lasting = connection(0, 1);
        assert!(takes(&mut all, 2, &lasting));
        let count = 3 * DEPARTED_MAX.value as u64;
        for client in 1..count {
            let origin = connection(client, 10 * client);
            assert!(takes(&mut all, 10 * client + 1, &origin));
            all.end(&origin);
        }
        assert_eq!(all.clients.len(), DEPARTED_MAX.value + 1);
        let now = 10 * count;
        assert!(!takes(&mut all, now, &connection(1, 9)));
        assert!(takes(&mut all, now, &connection(1, now)));
        assert!(takes(&mut all, now, &lasting));
    }
}
