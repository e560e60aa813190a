//! How a task waits for the replies of other OSDs, and the one rule for repeating a request.
//!
//! An OSD does not answer a request that it has no space for, and a session may be lost, so silence
//! must lead to a repeat. But with a timeout below the round trip, repeats would fill the link.
//!
//! * A request is repeated at the tick after its session was lost, or after the link's timeout.
//! * Sessions keep their order, so each reply to an earlier request restarts that timeout.
//! * A late reply shows that the timeout was too short, and doubles it.
//! * An OSD is [silent](Event::Silent) once it has left a request unanswered for a minute.

use messenger::messages::peer::Body;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, Waker};
use types::{OsdId, PgId};

/// A time or a duration in ticks of the shard, of which a second has four.
type Ticks = u64;

const FIRST_TIMEOUT: Ticks = 8;

/// The time without a reply after which an OSD is silent. No timeout exceeds it, and a link that
/// is unused for as long forgets its timeout.
const PATIENCE: Ticks = 240;

#[derive(Debug)]
pub enum Event {
    Reply(OsdId, Body),
    /// The request to this OSD has to be sent again.
    Repeat(OsdId),
    /// The same, for a caller that does not give up.
    Silent(OsdId),
    /// The shard has [completed](Exchanges::complete) what the task waits for.
    Complete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExchangeId {
    pg: PgId,
    /// It is unique within this process's shard.
    pub number: u64,
}

/// A request that has no reply.
struct Awaited {
    /// How many requests the shard had sent before it.
    order: u64,
    sent_at: Ticks,
    first_sent_at: Ticks,
    is_session_lost: bool,
    is_due: bool,
}

/// What a shard has learned of its sessions with one OSD.
struct Link {
    timeout: Ticks,
    /// Whether this timeout has caused a repeat.
    has_expired: bool,
    used_at: Ticks,
    replied_at: Ticks,
    /// The highest order of a request that has its reply.
    replied_order: u64,
}

type Filter = Box<dyn Fn(OsdId, &Body) -> bool>;

struct Open {
    accepts: Filter,
    events: VecDeque<Event>,
    awaited: BTreeMap<OsdId, Awaited>,
    waker: Option<Waker>,
}

#[derive(Default)]
struct Table {
    open: BTreeMap<ExchangeId, Open>,
    links: BTreeMap<OsdId, Link>,
    now: Ticks,
    /// The number of exchanges and requests so far.
    count: u64,
}

/// The exchanges of one shard.
#[derive(Clone, Default)]
pub struct Exchanges(Rc<RefCell<Table>>);

/// The requests of one task to other OSDs. It takes their replies until it is dropped.
pub struct Exchange {
    all: Exchanges,
    id: ExchangeId,
}

impl Open {
    fn add(&mut self, event: Event) {
        self.events.push_back(event);
        self.waker.take().into_iter().for_each(Waker::wake);
    }
}

impl Table {
    fn expect(&mut self, id: ExchangeId, osd: OsdId) {
        self.count += 1;
        let (now, order) = (self.now, self.count);
        let new = Link {
            timeout: FIRST_TIMEOUT,
            has_expired: false,
            used_at: now,
            replied_at: 0,
            replied_order: 0,
        };
        self.links.entry(osd).or_insert(new).used_at = now;

        let awaited = &mut self.open.get_mut(&id).expect("the exchange is open").awaited;
        let first_sent_at = awaited.get(&osd).map_or(now, |earlier| earlier.first_sent_at);
        let request =
            Awaited { order, sent_at: now, first_sent_at, is_session_lost: false, is_due: false };
        awaited.insert(osd, request);
    }

    fn note_reply(&mut self, id: ExchangeId, osd: OsdId) {
        let request = self.open.get_mut(&id).and_then(|open| open.awaited.remove(&osd));
        if let Some((request, link)) = request.zip(self.links.get_mut(&osd)) {
            link.replied_at = self.now;
            link.replied_order = link.replied_order.max(request.order);
        }
    }
}

impl Exchanges {
    /// Opens an exchange that takes those messages for `pg` which pass `accepts`.
    pub fn open(&self, pg: PgId, accepts: impl Fn(OsdId, &Body) -> bool + 'static) -> Exchange {
        let mut table = self.0.borrow_mut();
        table.count += 1;
        let id = ExchangeId { pg, number: table.count };
        let (accepts, events, awaited) = (Box::new(accepts), VecDeque::new(), BTreeMap::new());
        table.open.insert(id, Open { accepts, events, awaited, waker: None });
        Exchange { all: self.clone(), id }
    }

    /// Gives a message to the oldest exchange that accepts it. Returns it if there is none.
    pub fn offer(&self, pg: PgId, from: OsdId, body: Body) -> Option<Body> {
        let mut table = self.0.borrow_mut();
        let of_pg = ExchangeId { pg, number: 0 }..=ExchangeId { pg, number: u64::MAX };
        let taker = table.open.range_mut(of_pg).find(|(_, open)| (open.accepts)(from, &body));
        let Some((&id, open)) = taker else { return Some(body) };
        open.add(Event::Reply(from, body));
        table.note_reply(id, from);
        None
    }

    /// Notes that `osd` works on a request, which is therefore as good as new.
    pub fn note_progress(&self, id: ExchangeId, osd: OsdId) {
        let mut table = self.0.borrow_mut();
        if table.open.contains_key(&id) {
            table.note_reply(id, osd);
            table.expect(id, osd);
        }
    }

    /// Whether no task needs ticks.
    pub fn is_empty(&self) -> bool {
        self.0.borrow().open.is_empty()
    }

    pub fn complete(&self, id: ExchangeId) {
        if let Some(open) = self.0.borrow_mut().open.get_mut(&id) {
            open.add(Event::Complete);
        }
    }

    /// Notes a reply for which nothing waits any more. One timeout may cause many of these, which
    /// together double it once.
    pub fn on_late_reply(&self, from: OsdId) {
        let Table { links, now, .. } = &mut *self.0.borrow_mut();
        let Some(link) = links.get_mut(&from) else { return };
        link.replied_at = *now;
        if std::mem::take(&mut link.has_expired) {
            link.timeout = PATIENCE.min(2 * link.timeout);
        }
    }

    pub fn on_session_lost(&self, osd: OsdId) {
        for open in self.0.borrow_mut().open.values_mut() {
            open.awaited.entry(osd).and_modify(|request| request.is_session_lost = true);
        }
    }

    /// Wakes the tasks that have to repeat a request.
    pub fn on_tick(&self) {
        let Table { open, links, now, .. } = &mut *self.0.borrow_mut();
        *now += 1;

        for Open { awaited, waker, .. } in open.values_mut() {
            for (osd, request) in awaited {
                let link = links.get_mut(osd).expect("a link stays while it is used");
                link.used_at = *now;
                let is_overtaken = link.replied_order > request.order;
                let since = request.sent_at.max(if is_overtaken { 0 } else { link.replied_at });
                let has_expired = *now >= since + link.timeout;
                if has_expired || request.is_session_lost {
                    link.has_expired |= has_expired && !request.is_due;
                    request.is_due = true;
                    waker.take().into_iter().for_each(Waker::wake);
                }
            }
        }
        links.retain(|_, link| *now < link.used_at + PATIENCE);
    }
}

impl Exchange {
    pub fn id(&self) -> ExchangeId {
        self.id
    }

    /// Notes that a request has been sent to `osd`. Its next accepted message is the reply.
    pub fn expect(&self, osd: OsdId) {
        self.all.0.borrow_mut().expect(self.id, osd);
    }

    pub async fn next(&self) -> Event {
        poll_fn(|context| {
            let mut table = self.all.0.borrow_mut();
            let now = table.now;
            let open = table.open.get_mut(&self.id).expect("the exchange is open");
            if let Some(event) = open.events.pop_front() {
                return Poll::Ready(event);
            }

            let Some((&osd, request)) = open.awaited.iter().find(|(_, request)| request.is_due)
            else {
                open.waker = Some(context.waker().clone());
                return Poll::Pending;
            };
            let is_silent = now >= request.first_sent_at + PATIENCE;
            table.expect(self.id, osd);
            Poll::Ready(if is_silent { Event::Silent(osd) } else { Event::Repeat(osd) })
        })
        .await
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let open = self.all.0.borrow_mut().open.remove(&self.id);
        drop(open);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;
    use std::task::Context;
    use types::PoolId;

    const PG: PgId = PgId { pool: PoolId(1), seed: 0 };
    const PEER: OsdId = OsdId(1);

    fn request(all: &Exchanges, head: u64) -> Exchange {
        let exchange = all.open(PG, move |_, body| *body == Body::Kept { head });
        exchange.expect(PEER);
        exchange
    }

    fn event_of(exchange: &Exchange) -> Option<Event> {
        match pin!(exchange.next()).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(event) => Some(event),
            Poll::Pending => None,
        }
    }

    fn ticks_until_event(all: &Exchanges, exchange: &Exchange) -> (Ticks, Event) {
        let tick = |count| {
            all.on_tick();
            event_of(exchange).map(|event| (count, event))
        };
        (1..1000).find_map(tick).unwrap()
    }

    #[test]
    fn only_a_repeat_that_was_too_early_doubles_the_timeout() {
        let all = Exchanges::default();
        let exchange = request(&all, 1);
        all.on_late_reply(PEER);
        assert!((0..10).all(|_| ticks_until_event(&all, &exchange).0 == 8));

        for expected in [16, 32, 64, 128, 240, 240] {
            (0..100).for_each(|_| all.on_late_reply(PEER));
            assert_eq!(ticks_until_event(&all, &exchange).0, expected);
        }

        drop(exchange);
        (0..PATIENCE).for_each(|_| all.on_tick());
        assert_eq!(ticks_until_event(&all, &request(&all, 1)).0, 8);
    }

    #[test]
    fn a_lost_session_causes_a_repeat_and_leaves_the_timeout() {
        let all = Exchanges::default();
        let exchange = request(&all, 1);
        all.on_session_lost(PEER);
        assert_eq!(ticks_until_event(&all, &exchange).0, 1);

        all.on_late_reply(PEER);
        assert_eq!(ticks_until_event(&all, &exchange).0, 8);
    }

    #[test]
    fn only_the_reply_to_an_earlier_request_postpones_a_repeat() {
        for (replied, expected) in [(1, 8), (3, 3)] {
            let all = Exchanges::default();
            let exchanges = [1, 2, 3].map(|head| request(&all, head));
            (0..5).for_each(|_| all.on_tick());
            assert_eq!(all.offer(PG, PEER, Body::Kept { head: replied }), None);
            assert_eq!(ticks_until_event(&all, &exchanges[1]).0, expected);
        }
    }

    #[test]
    fn an_osd_is_silent_after_a_minute_without_progress() {
        let all = Exchanges::default();
        let exchange = request(&all, 1);
        for _ in 0..2 {
            let is_silent =
                |_: &u32| matches!(ticks_until_event(&all, &exchange).1, Event::Silent(_));
            assert_eq!((1..100).find(is_silent), Some(30));
            all.note_progress(exchange.id(), PEER);
        }
    }
}
