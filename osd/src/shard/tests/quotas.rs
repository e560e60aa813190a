//! Quotas of namespaces: how a PG counts their usage, and which requests wait for them.

use super::*;
use crate::inventory::namespaces::ROWS_MAX;
use crate::pg::log::ENTRIES_KEPT;
use crate::request::quota_waits::OBJECTS_MAX;
use maps::quotas::{NamespaceId, Quotas};
use types::errno::EDQUOT;

impl World {
    /// Takes a map in which these namespaces have quotas, and some have reached them.
    fn set_quotas(&mut self, limited: &[&str], full: &[&str]) {
        let set = |names: &[&str]| names.iter().map(|name| NamespaceId::of(name)).collect();
        self.change_pool(|pool, epoch| {
            let since = if Quotas::exist_in(pool) { Quotas::of(pool).since } else { epoch };
            Quotas { since, limited: set(limited), full: set(full) }.set(pool, epoch)
        });
    }

    fn request_in(&self, tid: u64, namespace: &str, name: &str, op: Op) -> Box<ClientOp> {
        let mut request = self.request(7, tid, name, vec![op]);
        request.request.object.nspace = namespace.into();
        request
    }

    /// Returns the result of a request, or `None` if it is dropped.
    fn run_in(&mut self, namespace: &str, name: &str, op: Op) -> Option<i32> {
        let tid = (self.replies.len() + self.dropped.len()) as u64 + 1;
        self.submit(self.request_in(tid, namespace, name, op));
        self.settle();
        let result = self.replies.last().filter(|(of, _)| *of == tid).map(|(_, r)| r.result);
        assert_eq!(result.is_none(), self.dropped.last() == Some(&tid));
        result
    }

    fn write_in(&mut self, namespace: &str, name: &str, bytes: usize) -> Option<i32> {
        self.run_in(namespace, name, Op::write_full(vec![1; bytes].into()))
    }

    /// The bytes and objects of a namespace, if all PGs report them.
    fn reported(&mut self, namespace: &str) -> Option<(u64, u64)> {
        let (mut stats, id) = (Vec::new(), NamespaceId::of(namespace));
        self.shard.pg_stats(NOW, &self.view, true, &mut stats);
        stats.iter().try_fold((0, 0), |(bytes, objects), stat| {
            let (_, used) = stat.namespaces.rows.iter().find(|(of, _)| *of == id)?;
            Some((bytes + used.bytes, objects + used.objects))
        })
    }

    fn counted(&mut self, namespace: &str) -> Option<(u64, u64)> {
        self.do_chores(NOW);
        self.reported(namespace)
    }
}

#[test]
fn the_first_quota_counts_old_data_and_further_ones_need_no_audit() {
    let mut w = World::new();
    w.write_in("a", "x", 100);
    w.write_in("b", "x", 7);
    w.run_in("a", "y", Op::omap_set_vals(&[("key".into(), "value".into())]));
    w.set_quotas(&["a"], &[]);
    assert_eq!(w.reported("a"), None);
    assert_eq!(w.counted("a"), Some((108, 2)));

    w.set_quotas(&["a", "b", "empty"], &[]);
    assert_eq!((w.reported("b"), w.reported("empty")), (Some((7, 1)), Some((0, 0))));

    w.run_in("a", "y", Op::delete());
    w.snap_context = SnapContext { seq: 1, snaps: vec![1] };
    w.write_in("a", "x", 50);
    let usage = w.usage_of(PG);
    assert_eq!(w.reported("a"), Some((usage.data_bytes - 7, 2)), "the clone counts");
}

#[test]
fn a_new_primary_has_the_usage_from_its_log_wherever_the_checkpoint_is() {
    let mut w = World::new();
    w.write_in("a", "old", 1000);
    w.set_quotas(&["a", "b"], &[]);
    w.counted("a");
    let mut expected = [(1000, 1), (0, 0)];
    for n in 0..3 * ENTRIES_KEPT {
        w.write_in(["a", "b"][n % 2], &format!("o{n}"), n);
        expected[n % 2] = (expected[n % 2].0 + n as u64, expected[n % 2].1 + 1);
        // An audit would report nothing until it has ended.
        let slot = w.shard.shared.pgs.get_mut(&PG).unwrap();
        slot.inventory.forget();
        slot.adopt_logged_usage();
        assert_eq!([w.reported("a"), w.reported("b")], expected.map(Some), "after write {n}");
    }

    let log = w.shard.shared.pgs[&PG].log();
    let checkpoints = log.after(0).filter_map(|entry| entry.totals()?.namespaces);
    assert!(checkpoints.count() <= 3);
    assert_eq!(w.restarted().reported("a"), Some(expected[0]));
}

#[test]
fn a_checkpoint_from_an_earlier_time_with_quotas_is_ignored() {
    let mut w = World::new();
    w.set_quotas(&["a"], &[]);
    w.counted("a");
    w.set_quotas(&[], &[]);
    w.write_in("a", "x", 5);
    w.set_quotas(&["a"], &[]);

    let slot = w.shard.shared.pgs.get_mut(&PG).unwrap();
    slot.adopt_logged_usage();
    assert_eq!((w.reported("a"), w.counted("a")), (None, Some((5, 1))));
}

#[test]
fn the_usage_is_counted_again_after_a_split_and_a_merge() {
    let mut w = World::new();
    w.set_quotas(&["a"], &[]);
    (0..20).for_each(|n| _ = w.write_in(["a", "b"][n % 2], &format!("o{n}"), 10));
    w.grow(8);
    assert_eq!(w.counted("a"), Some((100, 10)));
    w.shrink(4);
    assert_eq!(w.counted("a"), Some((100, 10)));
}

#[test]
fn a_namespace_beyond_the_table_is_counted_when_it_gets_a_quota() {
    let mut w = World::new();
    w.set_quotas(&["a"], &[]);
    w.counted("a");
    (0..=ROWS_MAX).for_each(|n| _ = w.write_in(&n.to_string(), "x", 3));
    w.write_in("a", "x", 9);

    let last = ROWS_MAX.to_string();
    w.set_quotas(&["a", &last], &[]);
    assert_eq!((w.reported("a"), w.reported(&last)), (Some((9, 1)), None));
    assert_eq!((w.counted("a"), w.counted(&last)), (Some((9, 1)), Some((3, 1))));
}

#[test]
fn only_the_writes_of_a_full_namespace_wait() {
    let mut w = World::new();
    ["x", "y", "z"].into_iter().for_each(|name| _ = w.write_in("a", name, 10));
    w.set_quotas(&["a", "b"], &["a"]);

    assert_eq!(w.write_in("a", "x", 10), None);
    assert_eq!(w.run_in("a", "new", Op::truncate(1)), Some(0));
    assert_eq!(w.usage_of(PG).objects, 3, "what frees space creates no object");
    assert_eq!(w.run_in("a", "x", Op::delete()), None, "it would pass the write");
    assert_eq!(w.shard.slow_ops(NOW.mono + Duration::from_secs(99)).count, 0);
    assert_eq!((w.write_in("b", "x", 10), w.write_in("", "x", 10)), (Some(0), Some(0)));
    assert_eq!(w.run_in("a", "x", Op::read(0, 0)), Some(0));
    assert_eq!(w.run_in("a", "y", Op::truncate(1)), Some(0));
    assert_eq!(w.run_in("a", "y", Op::delete()), Some(0));

    w.flags = flag::FULL_TRY;
    assert_eq!((w.write_in("a", "z", 11), w.write_in("a", "z", 10)), (Some(EDQUOT), Some(0)));
    assert_eq!(w.run_in("a", "x", Op::delete()), Some(0));
    assert_eq!(w.resets, 0);
}

#[test]
fn the_end_of_the_wait_resets_the_connection_before_a_later_write_runs() {
    let ends: [fn(&mut World); 3] =
        [|w| w.set_quotas(&["a"], &[]), |w| w.set_quotas(&[], &[]), World::end_interval];
    for end in ends {
        let mut w = World::new();
        w.sender = Some(SENDER);
        w.set_quotas(&["a"], &["a"]);
        assert_eq!(w.write_in("a", "x", 1), None);
        w.set_quotas(&["a", "b"], &["a"]);
        w.tick();
        assert_eq!(w.resets, 0);

        end(&mut w);
        assert_eq!(w.resets, 1);
        assert_eq!(w.write_in("a", "x", 2), None);
    }
}

#[test]
fn behind_very_many_waiting_writes_every_removal_without_a_flag_waits() {
    let mut w = World::new();
    ["x", "y"].into_iter().for_each(|name| _ = w.write_in("a", name, 1));
    w.set_quotas(&["a"], &["a"]);
    (0..OBJECTS_MAX).for_each(|n| _ = w.write_in("a", &format!("o{n}"), 1));
    assert_eq!(w.run_in("a", "x", Op::delete()), Some(0));

    (0..2).for_each(|n| _ = w.write_in("a", &format!("more{n}"), 1));
    assert_eq!(w.run_in("a", "more1", Op::delete()), None);
    assert_eq!(w.run_in("a", "y", Op::delete()), None);
}

#[test]
fn a_write_that_has_waited_runs_however_many_others_its_client_has_sent() {
    let _shrunk = resend::remember_few_requests();
    let mut w = World::new();
    w.set_quotas(&["a"], &["a"]);
    assert_eq!(w.write_in("a", "x", 1), None);
    (0..500).for_each(|_| _ = w.write_in("b", "y", 1));
    w.set_quotas(&["a"], &[]);

    let mut resent = w.request_in(1, "a", "x", Op::write_full(vec![1].into()));
    resent.retry_attempt = 1;
    w.submit(resent);
    w.settle();
    assert_eq!(w.replies.last().map(|(tid, reply)| (*tid, reply.result)), Some((1, 0)));
}
