use super::Class::{Backfill, Recovery, Removal, Scrub};
use super::*;

const BYTES: u64 = 128 << 10;

fn at(time: Duration) -> Now {
    Now { mono: Instant::ZERO + time, wall: UTime::from_duration(time) }
}

/// A machine on which background work of `doubling` bytes a second doubles the latency of clients. Returns their
/// slowdown and the MB/s of each class, which always has work, in the second half of 20 s.
fn run<const N: usize>(
    profile: Profile,
    doubling: impl Fn(Duration) -> f64,
    classes: [Class; N],
) -> (f64, [f64; N]) {
    const TURN: Duration = Duration::from_micros(100);
    const TURNS: u32 = 200_000;
    let mut scheduler = Scheduler { profile, ..Scheduler::default() };
    for (index, class) in classes.into_iter().enumerate() {
        scheduler.push(Instant::ZERO, class, BYTES - STEP_BYTES, index);
    }
    let (mut rate, mut slowdown, mut rates) = (0.0, 0.0, [0.0; N]);
    for turn in 0..TURNS {
        let (time, counts) = (TURN * turn, f64::from(turn >= TURNS / 2));
        let now = at(time);
        scheduler.on_client(now.mono);
        // A step is felt for about 2 ms.
        rate *= 0.95;
        while let Some(index) = scheduler.next(now) {
            rate += 0.05 * BYTES as f64 / TURN.as_secs_f64();
            rates[index] += counts * BYTES as f64 / 10e6;
            scheduler.push(now.mono, classes[index], BYTES - STEP_BYTES, index);
        }
        let times = 1.0 + rate / doubling(time);
        scheduler.on_answered(at(time + Duration::from_millis(1).mul_f64(times)), now.mono);
        slowdown += counts * times / f64::from(TURNS / 2);
    }
    (slowdown, rates)
}

fn is_near(found: f64, wanted: f64) -> bool {
    (0.85..1.15).contains(&(found / wanted))
}

#[test]
fn clients_are_slowed_by_the_limit_of_the_class() {
    for profile in [Profile::HighClientOps, Profile::Balanced, Profile::HighRecoveryOps] {
        for (class, doubling) in [(Recovery, 40e6), (Backfill, 900e6), (Scrub, 200e6)] {
            let (slowdown, _) = run(profile, |_| doubling, [class]);
            let limit = profile.share(class).limit;
            assert!(is_near(slowdown - 1.0, limit - 1.0), "{profile:?} {class:?}: {slowdown}");
        }
    }
}

#[test]
fn the_capacity_follows_a_machine_that_becomes_slower() {
    let (_, [always]) = run(Profile::Balanced, |_| 50e6, [Recovery]);
    let doubling = |time: Duration| if time.as_secs() < 8 { 1e9 } else { 50e6 };
    let (_, [later]) = run(Profile::Balanced, doubling, [Recovery]);
    assert!(is_near(later, always), "{later} {always}");
}

#[test]
fn classes_share_the_capacity_by_weight() {
    let (_, rates) = run(Profile::Balanced, |_| 500e6, [Recovery, Backfill, Removal, Scrub]);
    assert!(rates.windows(2).all(|pair| is_near(pair[0], 2.0 * pair[1])), "{rates:?}");
}

#[test]
fn each_class_has_its_reservation_whatever_clients_feel() {
    let (_, [recovery, scrub]) = run(Profile::Balanced, |_| 4e6, [Recovery, Scrub]);
    assert!(is_near(recovery, 8.0) && is_near(scrub, 2.0), "{recovery} {scrub}");
}

#[test]
fn all_steps_go_when_clients_have_left() {
    let (mut scheduler, begin) = (Scheduler::default(), Duration::from_millis(100));
    scheduler.on_client(at(begin).mono);
    (0..100).for_each(|step| scheduler.push(at(begin).mono, Backfill, 1 << 20, step));
    let mut go = |time| std::iter::from_fn(|| scheduler.next(at(time))).count();
    assert_eq!([go(begin), go(begin + CLIENTS_STAY)], [1, 99]);
}
