//! What health says of the PGs that OSDs report.

use crate::snaps::{boot, report_state};
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::internal::pg_state;

#[test]
fn a_new_pool_is_warned_of_when_it_is_down_and_not_while_it_peers() {
    let mut w = World::new(1);
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    boot(&mut w, osd);
    assert_eq!(w.command(peer, r#"{"prefix":"osd pool create","pool":"p","pg_num":2}"#).0, 0);
    for (sequence, state, warns) in [(1, pg_state::PEERING, false), (2, pg_state::DOWN, true)] {
        report_state(&mut w, osd, state, (sequence, 0), [&[], &[]]);
        let (_, health) = w.command(peer, r#"{"prefix":"health","detail":"detail"}"#);
        assert_eq!(health.contains("PG_AVAILABILITY"), warns, "{health}");
    }
}
