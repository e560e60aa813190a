//! Wall clocks jump: tickets, fences and mutes last as long as they were meant to.

use crate::tickets::{Service, lost, osd_ticket};
use crate::world::World;
use messenger::auth::Ticket;
use std::time::Duration;
use types::OsdId;

const MINUTE: Duration = Duration::from_secs(60);
const DAY: i32 = 86_400;
/// Hours, more than the lifetime of AUTH secrets, and decades.
const JUMPS: [i32; 5] = [5 * 3600, -5 * 3600, 10 * DAY, -10 * DAY, 10_000 * DAY];

fn run(w: &mut World, peer: usize, command: &str) -> String {
    let (code, text) = w.command(peer, command);
    assert_eq!(code, 0, "{command}: {text}");
    text
}

/// A cluster whose service tickets last 10 minutes.
fn world() -> World {
    let mut w = World::new(2);
    let admin = w.add_client();
    let set =
        r#"{"prefix":"config set","who":"mon","name":"auth_service_ticket_ttl","value":"600"}"#;
    run(&mut w, admin, set);
    w.kill_peer(admin);
    // The monitor forgets the administrator's tickets of an hour, which would close all sessions when they become void.
    restart(&mut w, 0);
    w.after(MINUTE);
    w
}

fn is_accepted(w: &mut World, ticket: &(u64, Ticket)) -> bool {
    let heard = std::mem::take(&mut w.heard);
    let mut osd = Service::new(w);
    w.heard = heard;
    w.kill_peer(w.peers.len() - 1);
    osd.lets_in(ticket)
}

fn restart(w: &mut World, clock_error: i32) {
    w.crash_monitor();
    w.clock_error = clock_error;
    w.start_monitor();
    w.after(MINUTE / 4);
}

#[test]
fn a_ticket_lasts_its_lifetime_and_no_longer_when_the_monitors_clock_jumps() {
    for (jump, is_corrected) in JUMPS.into_iter().flat_map(|jump| [(jump, true), (jump, false)]) {
        let mut w = world();
        let client = w.add_client();
        let first = osd_ticket(&w, client);
        w.clock_error = jump;
        w.after(MINUTE);
        let during = w.add_client();
        w.clock_error = if is_corrected { 0 } else { jump };
        w.after(MINUTE * 8);
        assert!(is_accepted(&mut w, &first), "{jump} s");
        w.after(MINUTE * 12);
        assert!(!is_accepted(&mut w, &first), "{jump} s");
        let renewed = osd_ticket(&w, client);
        assert!(is_accepted(&mut w, &renewed), "{jump} s");
        assert_eq!(lost(&w, client) + lost(&w, during), 0, "{jump} s: a renewal was refused");
    }
}

#[test]
fn a_client_renews_its_tickets_when_its_own_clock_is_set_back() {
    let mut w = world();
    let client = w.add_client();
    w.now.wall.sec -= 5 * 3600;
    w.clock_error = 5 * 3600;
    w.after(MINUTE * 25);
    let ticket = osd_ticket(&w, client);
    assert!(is_accepted(&mut w, &ticket));
}

#[test]
fn a_client_keeps_its_id_when_the_monitor_starts_with_a_wrong_clock() {
    for jump in JUMPS {
        let mut w = world();
        let client = w.add_client();
        let first = osd_ticket(&w, client);
        restart(&mut w, jump);
        let second = osd_ticket(&w, client);
        assert_eq!(second.0, first.0, "{jump} s");
        assert!(is_accepted(&mut w, &second), "{jump} s");
        // The monitor may really have been down for that long.
        assert_eq!(is_accepted(&mut w, &first), jump < 0, "{jump} s");
    }
}

#[test]
fn secrets_that_an_earlier_jump_has_made_last_for_years_are_shortened() {
    let mut w = world();
    restart(&mut w, 10_000 * DAY);
    // Release 0.2.0 stores no time.
    w.store.remove(&b"clock/stamp"[..]).unwrap();
    restart(&mut w, 0);
    let client = w.add_client();
    let ticket = osd_ticket(&w, client);
    w.after(MINUTE * 9);
    assert!(is_accepted(&mut w, &ticket));
    w.after(MINUTE * 12);
    assert!(!is_accepted(&mut w, &ticket));
}

#[test]
fn clients_authenticate_again_when_their_tickets_become_void() {
    let mut w = World::new(1);
    let client = w.add_client();
    let first = osd_ticket(&w, client);
    let set =
        r#"{"prefix":"config set","who":"mon","name":"auth_service_ticket_ttl","value":"60"}"#;
    run(&mut w, client, set);
    w.after(MINUTE * 5);
    assert!(!is_accepted(&mut w, &first));
    let ticket = osd_ticket(&w, client);
    assert!(is_accepted(&mut w, &ticket));
    assert_eq!((ticket.0, lost(&w, client)), (first.0, 1));
}

#[test]
fn fences_and_mutes_last_their_time() {
    for (jump, restarts) in JUMPS.into_iter().flat_map(|jump| [(jump, true), (jump, false)]) {
        let mut w = World::new(1);
        let admin = w.add_client();
        let add = |addr: &str| {
            format!(r#"{{"prefix":"osd blocklist","blocklistop":"add",{addr},"expire":600}}"#)
        };
        run(&mut w, admin, &add(r#""addr":"10.1.1.1:0/1""#));
        run(&mut w, admin, &add(r#""range":"range","addr":"10.2.0.0/16""#));
        run(
            &mut w,
            admin,
            r#"{"prefix":"health mute","code":"OSD_DOWN","ttl":"600","sticky":true}"#,
        );
        w.after(MINUTE * 3);
        match restarts {
            true => restart(&mut w, jump),
            false => w.clock_error = jump,
        }
        // This one is added before any tick has seen the jump.
        run(&mut w, admin, &add(r#""addr":"10.1.1.2:0/1""#));
        w.after(MINUTE);
        w.clock_error = 0;
        let in_force = |w: &World| {
            let s = w.monitor().services();
            (
                s.osd.map().blocklist.len(),
                s.osd.map().range_blocklist.len(),
                s.mutes.has("OSD_DOWN"),
            )
        };
        w.after(MINUTE * 5);
        assert_eq!(in_force(&w), (2, 1, true), "{jump} s, {restarts}");
        w.after(MINUTE * 3);
        assert_eq!(in_force(&w), (1, 0, false), "{jump} s, {restarts}");
        w.after(MINUTE * 2);
        assert_eq!(in_force(&w), (0, 0, false), "{jump} s, {restarts}");
    }
}

#[test]
fn the_map_shows_whether_an_osd_went_down_before_a_pool_was_created() {
    let mut w = World::new(2);
    let admin = w.add_client();
    for osd in 0..2 {
        crate::guards::boot(&mut w, osd);
    }
    let steps = [
        (9000, r#"{"prefix":"osd down","ids":["0"]}"#),
        (0, r#"{"prefix":"osd pool create","pool":"p","pg_num":8}"#),
        (-9000, r#"{"prefix":"osd down","ids":["1"]}"#),
    ];
    for (clock_error, command) in steps {
        w.clock_error = clock_error;
        run(&mut w, admin, command);
    }
    let map = w.monitor().services().osd.map();
    let created = map.pools.values().next().unwrap().create_time;
    assert!(map.is_down(OsdId(0)) && map.xinfo[0].down_stamp < created);
    assert!(map.is_down(OsdId(1)) && map.xinfo[1].down_stamp >= created);
}
