//! The primaries that may be waiting for a holder's replies.
//!
//! Replies travel on the holder's session, of whose loss a primary hears nothing. So the holder
//! tells it, as a replica repeats its last acknowledgement. One ID for each PG is enough for that,
//! because a primary's IDs ascend.

use crate::context::task::TIMEOUT;
use messenger::messages::peer::chunks::RequestId;
use std::collections::BTreeMap;
use types::{Instant, OsdId, PgId};

#[derive(Debug, Default)]
pub struct Askers(BTreeMap<(OsdId, PgId), Asked>);

#[derive(Debug)]
struct Asked {
    last: RequestId,
    /// By then all these requests have timed out. Until then they stay, because the session that
    /// reports a loss may be lost too.
    until: Instant,
}

impl Askers {
    pub fn on_request(&mut self, now: Instant, from: OsdId, pg: PgId, id: RequestId) {
        let until = now + TIMEOUT;
        let asked = self.0.entry((from, pg)).or_insert(Asked { last: id, until });
        // A request may arrive late, on a session that its primary has given up.
        *asked = Asked { last: asked.last.max(id), until };
    }

    pub fn on_tick(&mut self, now: Instant) {
        self.0.retain(|_, asked| now < asked.until);
    }

    /// The last request of each PG in which `osd` may be waiting.
    pub fn last_requests_of(&self, osd: OsdId) -> impl Iterator<Item = (PgId, RequestId)> {
        let of_osd = self.0.iter().filter(move |((from, _), _)| *from == osd);
        of_osd.map(|((_, pg), asked)| (*pg, asked.last))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::{Epoch, PoolId};

    #[test]
    fn the_highest_request_is_remembered_until_all_have_timed_out() {
        let pg = PgId { pool: PoolId(1), seed: 0 };
        let id = |number| RequestId { epoch: Epoch(5), number };
        let late = Instant::ZERO + TIMEOUT / 2;
        let mut askers = Askers::default();
        askers.on_request(Instant::ZERO, OsdId(1), pg, id(8));
        askers.on_request(late, OsdId(1), pg, id(7));
        askers.on_request(late, OsdId(2), pg, id(9));

        askers.on_tick(Instant::ZERO + TIMEOUT);
        assert_eq!(Vec::from_iter(askers.last_requests_of(OsdId(1))), [(pg, id(8))]);

        askers.on_tick(late + TIMEOUT);
        assert_eq!(askers.last_requests_of(OsdId(1)).count(), 0);
    }
}
