//! Some worlds with a sick part, and some with none. `sim --sick` and `sim --healthy` run more.

use sim::cluster::Outcome;
use types::node::LogLevel;

fn run(world: fn(u64, LogLevel) -> Outcome, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let outcome = world(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}

#[test]
fn clients_are_spared_a_slow_disk_or_host() {
    run(sim::sick::stories::run, [0, 6]);
}

#[test]
fn clients_wait_once_for_a_hung_disk_a_cut_link_or_a_wrong_mtu() {
    run(sim::sick::stories::run, 3..6);
}

#[test]
fn an_osd_serves_when_it_is_needed_or_the_operator_says_so() {
    run(sim::sick::stories::run, 8..12);
}

#[test]
fn load_is_not_taken_for_sickness() {
    run(sim::sick::healthy::run, [1, 2, 8, 9]);
}

#[test]
fn busy_cpus_are_not_taken_for_sickness() {
    run(sim::sick::stories::run, [13]);
}
