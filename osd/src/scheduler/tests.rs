use super::Class::{Backfill, Recovery, Removal, Scrub};
use super::background::CLIENTS_STAY;
use super::tenants::TENANTS_MAX;
use super::*;
use std::collections::BTreeMap;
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
fn rules(settings: &[&str]) -> Rules {
    let option = |(id, setting): (usize, &&str)| {
        let text =
            format!(r#"{{"pool":1,"namespace":"","image":"x","image_id":"{id}",{setting}}}"#);
        (format!("kermes_qos_{id}"), text)
    };
    Rules::new(rules_in(&settings.iter().enumerate().map(option).collect()))
}

/// A tenant that keeps `depth` writes in flight. With `serial`, they take that long each and follow one another, outside
/// the device.
#[derive(Clone, Copy)]
struct Load {
    depth: usize,
    bytes: u64,
    serial: Option<Duration>,
}

const fn load(depth: usize, kib: u64) -> Load {
    Load { depth, bytes: kib << 10, serial: None }
}

/// Runs tenants for 6 s on a device that serves a cost of 1 GB/s in order, and replies after a further `delay`. Returns the
/// IOPS and the mean latency in microseconds of each in the second half.
fn share<const N: usize>(rules: Rules, delay: Duration, loads: [Load; N]) -> [(f64, f64); N] {
    const HALF: Duration = Duration::from_secs(3);
    let mut scheduler = Scheduler::<(usize, Duration)>::new(1);
    scheduler.set_rules(Instant::ZERO, rules);
    let (mut time, mut busy_until, mut serial_until) =
        (Duration::ZERO, Duration::ZERO, Duration::ZERO);
    let (mut replies, mut results) = (BTreeMap::new(), [(0.0, 0.0); N]);
    let mut arrivals: Vec<_> = (0..N).flat_map(|index| vec![index; loads[index].depth]).collect();
    while time < 2 * HALF {
        let (now, mut started) = (at(time), Vec::new());
        for index in arrivals.drain(..) {
            let mut request = write(now, loads[index].bytes);
            let id = scheduler.identify(image(&index.to_string()), &mut request);
            match scheduler.try_start(now.mono, id, request) {
                Some(ticket) => started.push(((index, time), ticket)),
                None => scheduler.push(now.mono, id, request, 0, (index, time)),
            }
        }
        scheduler.settle(now);
        started.extend(
            std::iter::from_fn(|| scheduler.next(now)).map(|s| (s.work, s.ticket.unwrap())),
        );
        for ((index, since), ticket) in started {
            let Load { bytes, serial, .. } = loads[index];
            let until = if serial.is_some() { &mut serial_until } else { &mut busy_until };
            *until = time.max(*until) + serial.unwrap_or(Duration::from_nanos(BASE_COST + bytes));
            replies.insert((*until + delay, ticket.0), (index, since));
        }
        let ((done, ticket), (index, since)) = replies.pop_first().unwrap();
        time = done;
        scheduler.finish(Ticket(ticket), Some(0));
        arrivals.push(index);
        if time >= HALF {
            results[index].0 += 1.0;
            results[index].1 += (time - since).as_secs_f64() * 1e6;
        }
    }
    results.map(|(count, latency)| (count / HALF.as_secs_f64(), latency / count))
}

/// The part of the device that these IOPS use.
fn use_of(iops: f64, kib: u64) -> f64 {
    iops * (BASE_COST + (kib << 10)) as f64 / 1e9
}

const DELAY: Duration = Duration::from_micros(100);

#[test]
fn a_light_tenant_hardly_waits_and_the_heavy_one_has_the_rest() {
    let [(light, latency), (heavy, _)] =
        share(Rules::default(), DELAY, [load(1, 4), load(128, 64)]);
    // In order of arrival it would wait for 10 ms.
    assert!(latency < 400.0, "{latency} us");
    assert!(use_of(light, 4) + use_of(heavy, 64) > 0.9, "{light} {heavy}");
}

#[test]
fn busy_tenants_get_equal_costs_whatever_their_depths_and_sizes() {
    let [(a, _), (b, _), (c, _)] =
        share(Rules::default(), DELAY, [load(128, 4), load(16, 4), load(32, 64)]);
    let parts = [use_of(a, 4), use_of(b, 4), use_of(c, 64)];
    assert!((0.95..1.05).contains(&(parts[0] / parts[1])), "{parts:?}");
    // Large requests are in flight for longer, and pay for that.
    assert!((0.75..1.0).contains(&(parts[2] / parts[0])), "{parts:?}");
}

#[test]
fn weights_divide_the_device() {
    let rules = rules(&[r#""weight":600"#, r#""weight":300"#, r#""weight":1"#]);
    let [(a, _), (b, _), (c, _), (d, _)] = share(rules, DELAY, [load(64, 4); 4]);
    for (iops, weight) in [(a, 600.0), (b, 300.0)] {
        assert!((0.95..1.05).contains(&(iops / d / (weight / 100.0))), "{a} {b} {c} {d}");
    }
    assert!(is_near(c, d / 100.0), "{c} {d}");
}

#[test]
fn the_window_grows_to_fill_a_long_path() {
    let [(a, _), (b, _)] = share(Rules::default(), Duration::from_millis(2), [load(256, 4); 2]);
    assert!(use_of(a + b, 4) > 0.85, "{a} {b}");
}

#[test]
fn a_tenant_with_a_bottleneck_of_its_own_takes_no_more_than_its_share() {
    let hot = Load { serial: Some(Duration::from_millis(1)), ..load(128, 4) };
    let [(hot, _), (other, _)] = share(Rules::default(), DELAY, [hot, load(64, 4)]);
    // At equal rates the other would have 2% of the device.
    assert!(hot > 900.0 && use_of(other, 4) > 0.5, "{hot} {other}");
}

#[test]
fn requests_that_never_finish_leave_the_window() {
    let mut scheduler = Scheduler::new(1);
    let now = at(Duration::ZERO);
    for name in ["a", "b"].repeat(100) {
        let mut request = write(now, 4096);
        let id = scheduler.identify(image(name), &mut request);
        if scheduler.try_start(now.mono, id, request).is_none() {
            scheduler.push(now.mono, id, request, 0, ());
        }
    }
    let started = [0, 100, 200].map(|ms| {
        let now = at(Duration::from_millis(ms));
        scheduler.settle(now);
        std::iter::from_fn(|| scheduler.next(now)).count() > 0
    });
    assert_eq!(started, [false, true, false]);
}

#[test]
fn a_throttled_tenant_leaves_memory_for_others() {
    let (mut scheduler, now) = (Scheduler::new(1), at(Duration::ZERO));
    scheduler.configure(Profile::default(), 64 << 20);
    scheduler.set_rules(now.mono, rules(&[r#""iops":1"#; 2]));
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
