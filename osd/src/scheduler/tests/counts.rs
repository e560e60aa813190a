//! The counts of images, on their way to the monitor.

use super::super::ledger::{BATCH_MAX, WAITING_MAX};
use super::*;

fn counting() -> Scheduler<()> {
    let mut scheduler = Scheduler::new(1);
    scheduler.count_pools([PoolId(1)].into());
    scheduler
}

fn serve(scheduler: &mut Scheduler<()>, name: Name<'_>) {
    let now = at(Duration::ZERO);
    let mut request = write(now, 512);
    let id = scheduler.identify(name, &mut request);
    let ticket = scheduler.try_start(now.mono, id, request).unwrap();
    scheduler.finish(ticket, Some(0));
    scheduler.settle(now);
}

/// Reports and acknowledges everything. Returns the requests that were counted, and the others.
fn drain(scheduler: &mut Scheduler<()>) -> [u64; 2] {
    scheduler.take_usage(1);
    let (mut next, mut sums) = (scheduler.counts(0), [0, 0]);
    while let Some(ImageCounts { id, uncounted, images }) = next {
        assert!(images.len() <= BATCH_MAX);
        sums[0] += images.iter().map(|(_, traffic)| traffic.requests()).sum::<u64>();
        sums[1] += uncounted;
        next = scheduler.on_counts_ack(id);
    }
    sums
}

#[test]
fn images_that_are_forgotten_or_not_the_busiest_are_counted_up_to_a_bound() {
    let mut scheduler = counting();
    (0..WAITING_MAX + 10).for_each(|number| serve(&mut scheduler, image(&number.to_string())));
    assert_eq!(drain(&mut scheduler), [WAITING_MAX as u64, 10]);
    assert_eq!(drain(&mut scheduler), [0, 0]);
}

#[test]
fn a_batch_is_repeated_unchanged_until_it_is_acknowledged() {
    let mut scheduler = counting();
    let mut report = || {
        serve(&mut scheduler, image("a"));
        scheduler.take_usage(1);
        scheduler.counts(0).unwrap()
    };
    let [first, second, third] = [report(), report(), report()];
    assert!(first == second && first == third);
    assert_eq!(scheduler.on_counts_ack(BatchId { run: !first.id.run, ..first.id }), None);

    let next = scheduler.on_counts_ack(first.id).unwrap();
    assert_eq!((next.id.sequence, next.images[0].1.0[1].bytes), (2, 1024));
    assert_eq!(scheduler.on_counts_ack(first.id), None);
}

#[test]
fn only_the_images_of_counted_pools_are_observed() {
    let mut scheduler = counting();
    let other = |name| Name { pool: PoolId(2), ..image(name) };
    let names = [image("a"), other("1.b"), other("c"), Name { is_image: false, ..image("key") }];
    let observed = |scheduler: &mut Scheduler<()>| {
        names.map(|name| {
            serve(scheduler, name);
            let id = scheduler.tenants.find(name, &scheduler.rules);
            scheduler.tenants[id].is_observed
        })
    };
    assert_eq!(observed(&mut scheduler), [true, true, false, false]);
    scheduler.count_pools([PoolId(2)].into());
    assert_eq!(observed(&mut scheduler), [false, false, true, false]);
    assert_eq!(drain(&mut scheduler), [3, 0]);
}
