//! A monitor restarts before its store has the changes of an entry, and applies that entry again.

use super::*;
use mon::quorum::catch_up::{EPOCHS_SKIPPED, mark_unconfirmed};
use std::collections::BTreeSet;

/// Ends the process on a node. Its writes in flight are lost.
fn kill(quorum: &mut Quorum, node: usize) {
    let ends: Vec<End> = quorum.sockets.keys().copied().filter(|(of, _)| *of == node).collect();
    for (_, conn) in ends {
        quorum.perform(node, Effect::Close { conn });
    }
    let store = std::mem::take(&mut quorum.hosts[node].store);
    quorum.hosts[node] = Host { store, ..Host::default() };
}

fn run_until(quorum: &mut Quorum, is_done: impl Fn(&Quorum) -> bool) {
    let end = quorum.now.mono + Duration::from_secs(20);
    while !is_done(quorum) {
        assert!(quorum.now.mono < end);
        quorum.run(STEP);
    }
}

#[test]
fn no_two_clients_get_the_same_id() {
    let mut quorum = Quorum::new();
    let mut ids: BTreeSet<u64> = quorum.clients.iter().map(|c| c.mon.global_id()).collect();
    let mut seed = 2;
    // Each monitor restarts three times alone, and three times with the others.
    for round in 0..18 {
        let at = round / 6;
        for node in (0..3).filter(|node| *node == at || round % 6 >= 3) {
            seed += 1;
            kill(&mut quorum, node);
            quorum.monitors[node] = monitor(node, &quorum.hosts[node].store, seed);
            quorum.hosts[node].inputs.push_back(Input::Start);
        }
        run_until(&mut quorum, |quorum| quorum.monitors[at].services().auth.is_ready());

        quorum.hosts[at].disk_time = Duration::from_secs(1);
        kill(&mut quorum, 3 + at);
        let mut new = client(at);
        new.mon.start(quorum.now, &mut new.messenger, &mut quorum.hosts[3 + at].effects);
        quorum.clients[at] = new;
        run_until(&mut quorum, |quorum| quorum.clients[at].mon.global_id() != 0);
        assert!(ids.insert(quorum.clients[at].mon.global_id()), "round {round}");
        quorum.hosts[at].disk_time = Duration::ZERO;
    }
}

#[test]
fn a_monitor_that_missed_a_gap_in_the_epochs_follows_when_it_returns() {
    let restart = |quorum: &mut Quorum, node: usize| {
        kill(quorum, node);
        quorum.monitors[node] = monitor(node, &quorum.hosts[node].store, 3 + node as u8);
        quorum.hosts[node].inputs.push_back(Input::Start);
    };
    let epoch = |quorum: &Quorum, node: usize| quorum.monitors[node].services().osd.epoch().0;

    let mut quorum = Quorum::new();
    for node in 0..3 {
        apply(&mut quorum.hosts[node].store, &[mark_unconfirmed()]);
        restart(&mut quorum, node);
    }
    quorum.hosts[2].busy_until = Instant::NEVER;
    run_until(&mut quorum, |quorum| epoch(quorum, 0) > EPOCHS_SKIPPED);
    for _ in 0..2 {
        quorum.ask(0);
        run_until(&mut quorum, |quorum| quorum.unanswered() == 0);
    }

    restart(&mut quorum, 2);
    run_until(&mut quorum, |quorum| epoch(quorum, 2) == epoch(quorum, 0));
    assert_eq!(quorum.unanswered_after(20), 0);
}
