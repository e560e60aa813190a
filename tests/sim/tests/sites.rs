//! Some worlds in which hosts and rooms go silent. `sim --hosts` and `sim --rooms` run more.

use sim::cluster::Outcome;
use types::node::LogLevel;

fn run(world: fn(u64, LogLevel) -> Outcome, seeds: impl IntoIterator<Item = u64>) {
    for seed in seeds {
        let outcome = world(seed, LogLevel::Error);
        assert!(outcome.failures.is_empty(), "seed {seed}: {:#?}", outcome.failures);
    }
}

#[test]
fn writes_resume_within_seconds_when_a_host_goes_silent() {
    run(sim::sites::hosts::run, 0..2);
}

#[test]
fn one_room_goes_on_when_the_other_or_the_link_is_lost() {
    run(sim::sites::rooms::run, [0, 1, 5, 62, 81, 86]);
}
