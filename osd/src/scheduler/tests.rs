mod counts;
mod rig;
mod shares;

use super::Class::{Backfill, Recovery, Removal, Scrub};
use super::background::CLIENTS_STAY;
use super::tenants::TENANTS_MAX;
use super::*;
use types::{PoolId, UTime};

const BYTES: u64 = 128 << 10;

fn at(time: Duration) -> Now {
    Now { mono: Instant::ZERO + time, wall: UTime::from_duration(time) }
}

fn is_near(found: f64, wanted: f64) -> bool {
    (0.85..1.15).contains(&(found / wanted))
}

fn image(name: &str) -> Name<'_> {
    Name { pool: PoolId(1), namespace: b"", is_image: true, name: name.as_bytes() }
}

fn write(now: Now, in_bytes: u64) -> Request {
    Request { in_bytes, out_bytes: 0, is_write: true, received: now.mono, id: (0, 0) }
}

/// Rules for the images `0`, `1` and so on.
fn rules(settings: &[&str]) -> RuleChanges {
    let option = |(id, setting): (usize, &&str)| {
        let text =
            format!(r#"{{"pool":1,"namespace":"","image":"x","image_id":"{id}",{setting}}}"#);
        messenger::messages::qos::Rule::of_option(&format!("kermes_qos_{id}"), &text)
    };
    let added = settings.iter().enumerate().filter_map(option).collect();
    RuleChanges { removed: Vec::new(), added }
}

#[test]
fn a_change_of_one_rule_resets_only_its_image() {
    for count in [100, 1000] {
        let (mut scheduler, now) = (Scheduler::<()>::new(1), at(Duration::ZERO));
        scheduler.change_rules(now.mono, rules(&vec![r#""iops":5"#; count]));
        let names = (0..count).map(|id| id.to_string()).chain(["1.0".to_owned()]);
        let identify = |name: String| scheduler.identify(image(&name), &mut write(now, 1));
        let ids: Vec<TenantId> = names.map(identify).collect();
        for id in &ids {
            scheduler.tenants[*id].is_protected = true;
            scheduler.force(now.mono, *id, write(now, 1));
        }
        let (removed, added) = (rules(&[r#""iops":5"#]).added, rules(&[r#""iops":7"#]).added);
        scheduler.change_rules(now.mono, RuleChanges { removed, added });

        let tenants = ids.iter().map(|id| &scheduler.tenants[*id]);
        let reset = tenants.filter(|tenant| !tenant.is_protected);
        assert_eq!(Vec::from_iter(reset.map(|tenant| tenant.limits[0].limit.rate)), [7, 7]);
        assert!(scheduler.next(now).is_none());
        assert_eq!(scheduler.take_demands(now.mono).len(), count - 1, "the old bucket is gone");
    }
}

#[test]
fn requests_that_never_finish_leave_the_window() {
    let mut scheduler = Scheduler::new(1);
    let mut turn = |ms, arrivals: &[&str]| {
        let (now, mut started) = (at(Duration::from_millis(ms)), 0);
        for name in arrivals {
            let mut request = write(now, 4096);
            let id = scheduler.identify(image(name), &mut request);
            match scheduler.try_start(now.mono, id, request) {
                Some(_) => started += 1,
                None => scheduler.push(now.mono, id, request, 0, ()),
            }
        }
        scheduler.settle(now);
        started + std::iter::from_fn(|| scheduler.next(now)).count()
    };
    assert_eq!([turn(0, &["light"]), turn(0, &["deep"; 100])], [1, 100]);
    (1..=6).for_each(|round| assert_eq!(turn(20 * round, &[]), 0));
    let started = turn(121, &["deep"; 100]);
    assert!(started < 50, "{started}");
    assert!(turn(140, &[]) + turn(160, &[]) >= 32);
}

#[test]
fn a_throttled_tenant_leaves_memory_for_others() {
    let (mut scheduler, now) = (Scheduler::new(1), at(Duration::ZERO));
    scheduler.configure(Profile::default(), 64 << 20);
    scheduler.change_rules(now.mono, rules(&[r#""iops":1"#; 2]));
    let borrowed = ["0", "1", "2"].map(|name| {
        let mut request = write(now, 1 << 20);
        let (id, mut count) = (scheduler.identify(image(name), &mut request), 0);
        while scheduler.may_borrow(id, 1 << 20) {
            scheduler.push(now.mono, id, request, 1 << 20, ());
            count += 1;
        }
        count
    });
    assert_eq!(borrowed, [32, 16, 0]);
    assert_eq!(
        scheduler.share_waits(now.mono + Duration::from_secs(60)).max(),
        Some(Duration::ZERO)
    );
    assert_eq!(scheduler.extract(now.mono, |()| true).len(), 48);
    assert_eq!((scheduler.borrowed, scheduler.waiting), (0, 0));
}

#[test]
fn idle_tenants_are_forgotten() {
    let (mut scheduler, now) = (Scheduler::<()>::new(1), at(Duration::ZERO));
    for number in 0..3 * TENANTS_MAX {
        let mut request = write(now, 0);
        let id = scheduler.identify(image(&number.to_string()), &mut request);
        let ticket = scheduler.try_start(now.mono, id, request).unwrap();
        scheduler.finish(ticket, Some(0));
        scheduler.settle(now);
    }
    assert_eq!(scheduler.tenants.ids().count(), TENANTS_MAX + Class::WEIGHTS.len());
    assert_eq!([10, 10].map(|most| scheduler.take_usage(most).len()), [10, 0]);
    assert_eq!(scheduler.tenants.len(), 0);
}

/// A machine on which background work of `doubling` bytes per second doubles the latency of clients. Returns their
/// slowdown and the MB/s of each class, which always has work, in the second half of 20 s.
fn run<const N: usize>(
    profile: Profile,
    doubling: impl Fn(Duration) -> f64,
    classes: [Class; N],
) -> (f64, [f64; N]) {
    const TURN: Duration = Duration::from_micros(100);
    const TURNS: u32 = 200_000;
    let mut scheduler = Scheduler::new(1);
    scheduler.configure(profile, 0);
    for (index, class) in classes.into_iter().enumerate() {
        scheduler.push_step(Instant::ZERO, class, BYTES - BASE_COST, index);
    }
    let (mut rate, mut slowdown, mut rates) = (0.0, 0.0, [0.0; N]);
    for turn in 0..TURNS {
        let (time, counts) = (TURN * turn, f64::from(turn >= TURNS / 2));
        let now = at(time);
        scheduler.on_client(now.mono);
        // A step is felt for about 2 ms.
        rate *= 0.95;
        while let Some(Started { work: index, .. }) = scheduler.next(now) {
            rate += 0.05 * BYTES as f64 / TURN.as_secs_f64();
            rates[index] += counts * BYTES as f64 / 10e6;
            scheduler.push_step(now.mono, classes[index], BYTES - BASE_COST, index);
        }
        let times = 1.0 + rate / doubling(time);
        scheduler
            .background
            .on_replied(at(time + Duration::from_millis(1).mul_f64(times)), now.mono);
        slowdown += counts * times / f64::from(TURNS / 2);
    }
    (slowdown, rates)
}

#[test]
fn clients_are_slowed_by_the_limit_of_the_class() {
    for profile in [Profile::HighClientOps, Profile::Balanced, Profile::HighRecoveryOps] {
        for (class, doubling) in [(Recovery, 40e6), (Backfill, 900e6), (Scrub, 200e6)] {
            let (slowdown, _) = run(profile, |_| doubling, [class]);
            let limit = profile.slowdown(class);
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
fn the_classes_have_their_reservations_whatever_clients_feel() {
    let (_, [recovery, scrub]) = run(Profile::Balanced, |_| 4e6, [Recovery, Scrub]);
    assert!(is_near(recovery + scrub, 10.0) && scrub > 0.9, "{recovery} {scrub}");
}

#[test]
fn all_steps_go_when_clients_have_left() {
    let (mut scheduler, begin) = (Scheduler::new(1), Duration::from_millis(100));
    scheduler.on_client(at(begin).mono);
    (0..100).for_each(|step| scheduler.push_step(at(begin).mono, Backfill, 1 << 20, step));
    let mut go = |time| std::iter::from_fn(|| scheduler.next(at(time))).count();
    assert_eq!([go(begin), go(begin + CLIENTS_STAY)], [1, 99]);
}
