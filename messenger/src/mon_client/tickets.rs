//! Who we are to monitors and services: the method that both ends take, tickets and their renewal.

use super::*;
use crate::auth::cephx::mon::{MonExchange, on_renewal, renewal_request};

/// A renewal that is not answered is asked for again.
const RENEW_RETRY: Duration = Duration::from_secs(10);
pub(super) const RENEW_SOONEST: Duration = Duration::from_secs(1);

/// A question for new tickets that is on its way.
#[derive(Debug)]
pub(super) enum Renewal {
    /// The AUTH ticket itself, and with it all others: the key is proved again.
    Auth(MonExchange),
    /// Tickets of services, asked for with the AUTH ticket.
    Services,
}

impl MonClient {
    /// What we demand of the cluster, best first: where monitors do not take one method, the next is
    /// tried. Those that cannot be had without a key are left out where there is none.
    pub fn with_methods(mut self, mut methods: Vec<AuthMethod>) -> Self {
        methods.retain(|method| *method == AuthMethod::None || self.config.key.is_some());
        if !methods.is_empty() {
            self.methods = methods;
        }
        self
    }

    /// The key, unless the monitors are shown none.
    pub(super) fn key(&self) -> Option<CryptoKey> {
        self.config.key.filter(|_| self.methods[self.method] == AuthMethod::Cephx)
    }

    /// Goes on to the next method that the monitors allow. False if there is none.
    pub(super) fn try_next_method(&mut self, allowed: &[u32]) -> bool {
        let rest = self.methods.iter().enumerate().skip(self.method + 1);
        let next = rest.into_iter().find(|(_, method)| allowed.contains(&(**method as u32)));
        let next = next.map(|(index, _)| index);
        // After the last one they begin anew, should the hunt go on.
        self.method = next.unwrap_or(0);
        next.is_some()
    }

    /// What to show to a service (OSD, manager). `None` while its ticket is missing.
    pub fn service_auth(&self, service: EntityKind) -> Option<ClientAuth> {
        let (name, global_id) = (self.config.name.clone(), self.global_id);
        if self.key().is_none() {
            return Some(ClientAuth::None { name, global_id });
        }
        let ticket = self.ticket(service)?.clone();
        Some(ClientAuth::Ticket { name, global_id, ticket })
    }

    pub(super) fn mon_auth(&self) -> ClientAuth {
        let (name, global_id) = (self.config.name.clone(), self.global_id);
        match self.key() {
            None => ClientAuth::None { name, global_id },
            Some(key) => ClientAuth::Mon {
                name,
                key,
                global_id,
                old_ticket: self.ticket(EntityKind::Auth).cloned(),
                services: self.config.services,
            },
        }
    }

    fn ticket(&self, service: EntityKind) -> Option<&Ticket> {
        self.tickets.get(&(service as u32)).map(|(ticket, _)| ticket)
    }

    /// Stores tickets that have just been granted. Those that were not asked for are dropped, because they are not renewed.
    pub(super) fn keep_tickets(&mut self, now: Now, mut tickets: BTreeMap<u32, Ticket>) {
        tickets
            .retain(|service, _| service & (self.config.services | EntityKind::Auth as u32) != 0);
        for (service, ticket) in tickets {
            let half_life =
                ticket.expires.to_duration().saturating_sub(ticket.renew_after.to_duration());
            self.tickets.insert(service, (ticket, now.mono + half_life));
        }
    }

    /// The monitors have wiped the secrets that open these tickets, so they are renewed at once.
    pub(super) fn expire_service_tickets(&mut self, now: Now) {
        let of_services = self.tickets.values_mut().filter(|(t, _)| t.service != EntityKind::Auth);
        of_services.for_each(|(_, renew_at)| *renew_at = now.mono);
        self.plan_renewal(now, Duration::ZERO);
    }

    /// Services whose tickets should be renewed now.
    fn due(&self, now: Now) -> u32 {
        let due = self.tickets.iter().filter(|(_, (_, renew_at))| *renew_at <= now.mono);
        due.fold(0, |mask, (service, _)| mask | service)
    }

    /// `soonest`: not to be asked again before that much time, even if a ticket is due.
    pub(super) fn plan_renewal(&mut self, now: Now, soonest: Duration) {
        let next = self.tickets.values().map(|(_, renew_at)| *renew_at).min();
        self.renewal_check = next.map_or(Instant::NEVER, |at| at.max(now.mono + soonest));
    }

    /// Asks for new tickets on the open session, which goes on meanwhile.
    pub(super) fn renew<H>(&mut self, now: Now, m: &mut Messenger, fx: &mut Vec<Effect<H>>) {
        let State::Open { conn } = self.state else { return };
        let due = self.due(now);
        if due == 0 {
            return self.plan_renewal(now, RENEW_SOONEST);
        }
        let auth = EntityKind::Auth as u32;
        let (Some((ticket, _)), Some(key)) = (self.tickets.get(&auth), self.key()) else { return };
        let payload = if due & auth != 0 {
            let exchange = MonExchange {
                name: self.config.name.clone(),
                key,
                global_id: self.global_id,
                old_ticket: Some(ticket.clone()),
                services: self.config.services,
            };
            let payload = exchange.answer(self.challenge, &mut self.rng);
            self.renewal = Some(Renewal::Auth(exchange));
            payload
        } else {
            self.renewal = Some(Renewal::Services);
            renewal_request(self.global_id, ticket, due, &mut self.rng)
        };
        let monmap_epoch = self.monmap.as_ref().map(|map| map.epoch).unwrap_or_default();
        let msg = Auth { protocol: 2, payload: payload.into(), monmap_epoch };
        m.send(now, conn, msg.into_message(0), fx);
        self.renewal_check = now.mono + RENEW_RETRY;
    }

    pub(super) fn on_auth_reply<H>(
        &mut self,
        now: Now,
        m: &mut Messenger,
        reply: AuthReply,
        out: &mut Vec<MonEvent>,
        fx: &mut Vec<Effect<H>>,
    ) {
        let Some(renewal) = self.renewal.take() else { return };
        let Some(ticket) = self.ticket(EntityKind::Auth).cloned() else { return };
        let mut tickets = BTreeMap::new();
        let renewed = match (reply.result, renewal) {
            (0, Renewal::Services) => on_renewal(&reply.payload, &ticket, now.wall, &mut tickets)
                .map_err(|e| e.to_string()),
            (0, Renewal::Auth(exchange)) => exchange
                .on_done(self.global_id, &reply.payload, now.wall)
                .map(|granted| tickets = granted.reply.tickets)
                .map_err(|e| e.to_string()),
            (errno, _) => Err(format!("errno {errno}")),
        };
        match renewed {
            Ok(()) => {
                self.keep_tickets(now, tickets);
                // A monitor that gives no ticket for a service would be asked again at once.
                self.plan_renewal(now, RENEW_RETRY);
                out.push(MonEvent::Tickets);
            }
            Err(e) => {
                let text = format!("tickets were not renewed, authenticating again: {e}");
                fx.push(Effect::Log { level: LogLevel::Warn, text });
                self.reconnect(now, m, out, fx);
            }
        }
    }
}
