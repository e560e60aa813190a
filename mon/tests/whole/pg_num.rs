//! A pool gets more placement groups, step by step.

use crate::snaps::{boot, report, report_state};
use crate::world::World;
use messenger::auth::Mode;
use messenger::messages::internal::pg_state;
use std::time::Duration;
use types::PoolId;

fn set(w: &mut World, peer: usize, var: &str, value: u32) -> (i32, String) {
    let command =
        format!(r#"{{"prefix":"osd pool set","pool":"p","var":"{var}","val":"{value}"}}"#);
    w.command(peer, &command)
}

/// `pg_num`, `pgp_num`, and what they are to be.
fn counts(w: &World) -> [u32; 4] {
    let pool = &w.monitor().services().osd.map().pools[&PoolId(1)];
    [pool.pg_num, pool.pgp_num, pool.pg_num_target, pool.pgp_num_target]
}

#[test]
fn pgs_are_split_when_all_of_the_pool_serve() {
    let mut w = World::new(1);
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    boot(&mut w, osd);
    let create = r#"{"prefix":"osd pool create","pool":"p","pg_num":2}"#;
    assert_eq!(w.command(peer, create).0, 0);

    assert_eq!(set(&mut w, peer, "pg_num", 7), (0, "set pool 1 pg_num to 7".to_owned()));
    assert_eq!(set(&mut w, peer, "pg_num", 7), (0, String::new()));
    w.after(Duration::from_secs(3));
    assert_eq!(counts(&w), [2, 2, 7, 7], "no OSD says that the PGs serve");
    report(&mut w, osd, (1, 0), [&[], &[]]);
    w.after(Duration::from_secs(3));
    assert_eq!(counts(&w), [4, 2, 7, 7], "the new ones have yet to serve");

    assert_eq!(set(&mut w, peer, "pg_num", 4).0, 0, "it goes no further");
    assert_eq!(counts(&w), [4, 2, 4, 4]);
    let why = "specified pgp_num 5 > pg_num 4";
    assert_eq!(set(&mut w, peer, "pgp_num", 5), (-22, why.to_owned()));
    let why = "pool id 1 pg_num 1000 size 3 would mean 3000 total pgs, which exceeds max";
    let (result, said) = set(&mut w, peer, "pg_num", 1000);
    assert!(result == -34 && said.starts_with(why), "{result} {said}");
}

#[test]
fn no_merge_begins_while_a_pg_is_inconsistent() {
    let mut w = World::new(1);
    let (peer, osd) = (w.add_client(), w.add_as("osd.0", vec![Mode::Secure]));
    boot(&mut w, osd);
    w.command(peer, r#"{"prefix":"osd pool create","pool":"p","pg_num":2}"#);
    w.command(
        peer,
        r#"{"prefix":"config set","who":"global","name":"mon_allow_pool_size_one","value":"true"}"#,
    );
    let one_copy = r#"{"prefix":"osd pool set","pool":"p","var":"size","val":"1","yes_i_really_mean_it":true}"#;
    assert_eq!(w.command(peer, one_copy).0, 0);
    assert_eq!(set(&mut w, peer, "pg_num", 1).0, 0);
    for (sequence, state, pending) in [(1, pg_state::INCONSISTENT, 2), (2, 0, 1)] {
        report_state(
            &mut w,
            osd,
            pg_state::ACTIVE | pg_state::CLEAN | state,
            (sequence, 0),
            [&[], &[]],
        );
        (0..3).for_each(|_| w.after(Duration::from_secs(1)));
        assert_eq!(w.monitor().services().osd.map().pools[&PoolId(1)].pg_num_pending, pending);
    }
}
