//! What a shard makes of a cut journal, a damaged log, and a PG of which no copy is left.

use super::*;
use crate::pg::doubt::{self, Doubt, Lack};
use crate::pg::{INFO_KEY, log_key};
use maps::served::Served;

const DATA: [u8; 4096] = [0x5a; 4096];

impl World {
    /// The only copy of a PG, whose last write has created "x".
    fn after_write() -> Self {
        let mut w = Self::new();
        w.send(1, "x", Op::write_full(DATA.to_vec().into()));
        w.settle();
        w
    }

    fn tick_after(&mut self, seconds: u64) {
        let (now, mut out) = (Now { mono: NOW.mono + Duration::from_secs(seconds), ..NOW }, vec![]);
        self.shard.on_tick(now, &self.view, &mut out);
        self.take(out);
        self.settle();
    }

    fn flip_bit_of_x(&mut self) {
        let block = self
            .disk
            .as_chunks_mut::<{ DATA.len() }>()
            .0
            .iter_mut()
            .find(|block| **block == DATA)
            .unwrap();
        block[100] ^= 1;
    }

    /// After a power cut, and before the first map.
    fn loaded(self) -> Self {
        let mut w = Self::start(self.disk, self.superblock, self.view, 0);
        w.settle();
        w
    }

    fn lack(&self) -> Option<Lack> {
        self.shard.shared.pgs[&PG].local.copy_info().doubt.map(|doubt| doubt.lack)
    }

    /// Takes the next map, in which the pool is not new.
    fn next_map(&mut self) {
        let map = Rc::make_mut(&mut self.view.map);
        map.epoch = map.epoch.next();
        let mut out = Vec::new();
        self.shard.on_map(NOW, &self.view, false, &[], &[PG], &mut out);
        self.take(out);
        self.settle();
    }

    fn reported_state(&mut self) -> u64 {
        let mut stats = Vec::new();
        self.shard.pg_stats(NOW, &self.view, true, &mut stats);
        stats[0].state
    }
}

#[test]
fn a_flipped_bit_in_the_last_write_of_an_idle_shard_is_an_error_and_undoes_nothing() {
    let mut w = World::after_write();
    w.tick_after(2);
    w.flip_bit_of_x();

    let mut w = w.restarted();
    w.send(2, "x", Op::read(0, 0));
    w.settle();
    assert_eq!(w.results(), [(2, errno::EIO)]);
}

#[test]
fn a_copy_in_a_cut_journal_is_in_doubt_until_it_has_peered() {
    assert_eq!(World::after_write().loaded().lack(), None);
    let mut w = World::after_write();
    w.flip_bit_of_x();

    let mut w = w.loaded();
    assert_eq!(w.lack(), Some(Lack::LastWrites));
    w.shard.parts.loader.on_tick(&mut w.shard.shared);
    w.shard.touch_journal();
    w.settle();
    assert!(!w.shard.store().is_cut());
    let mut w = w.loaded();
    assert_eq!((w.lack(), w.shard.store().is_cut()), (Some(Lack::LastWrites), false));

    w.next_map();
    assert_eq!(w.reported_state(), pg_state::ACTIVE | pg_state::CLEAN);
    assert_eq!(w.loaded().lack(), None);
}

#[test]
fn a_copy_without_its_log_or_its_info_keeps_its_objects_and_serves_only_after_a_verdict() {
    let o = Rc::new(meta_object(PG));
    let garbage = |key| TxnOp::OmapSet { o: o.clone(), pairs: vec![(key, "garbage".into())] };
    let imported = vec![
        TxnOp::Remove { o: o.clone() },
        TxnOp::OmapSet { o: o.clone(), pairs: vec![doubt::stored(Doubt::undated(Lack::Objects))] },
    ];
    for damage in [vec![garbage(log_key(1))], vec![garbage(INFO_KEY.into())], imported] {
        let mut w = World::after_write();
        w.shard.submit_raw(damage.clone().into());
        w.settle();
        for _ in 0..2 {
            w = w.loaded();
            w.next_map();
            assert_eq!(
                w.reported_state(),
                pg_state::DOWN | pg_state::RECOVERY_UNFOUND,
                "{damage:?}"
            );
        }

        let mut out = Vec::new();
        w.shard.on_verdict(NOW, &w.view, PG, Verdict::Revert, &mut out);
        w.take(out);
        w.settle();
        let mut w = w.restarted();
        w.send(2, "x", Op::read(0, 0));
        w.settle();
        assert_eq!(w.replies[0].1.outcomes[0].output.to_bytes(), DATA[..]);
    }
}

#[test]
fn a_pg_that_has_served_and_has_no_copy_is_down_until_it_is_given_up() {
    for is_coded in [false, true] {
        let mut w = World::after_write();
        w.with(NOW, |_, cx| {
            cx.pgs.clear();
            cx.store.submit_all([TxnOp::RemoveCollection { pg: PG }]);
        });
        Served::all_but(1, []).set(Rc::make_mut(&mut w.view.map).pools.get_mut(&PG.pool).unwrap());
        if is_coded {
            w.make_erasure_coded();
        }
        w.next_map();
        let lost = pg_state::DOWN | pg_state::INCOMPLETE;
        assert_eq!(w.reported_state() & (lost | pg_state::ACTIVE), lost);

        let pool = Rc::make_mut(&mut w.view.map).pools.get_mut(&PG.pool).unwrap();
        Served::all_but(1, [PG.seed]).set(pool);
        w.next_map();
        assert!(w.shard.shared.pgs[&PG].is_active());
    }
}
