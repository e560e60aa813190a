//! Writes to one object that are dropped, or arrive late, on an OSD of two cores.

use super::new_maps::publish;
use super::*;
use maps::map_flags;

struct Client {
    w: World,
    /// A PG of core 1. The client is connected to core 0.
    pg: PgId,
    conn: ConnId,
    /// The epoch of the client's map.
    epoch: Epoch,
}

impl Client {
    fn new() -> Self {
        let w = World::new(2);
        let mut pgs = (0..PGS).map(|seed| PgId { pool: POOL, seed });
        let pg = pgs.find(|pg| w.nodes[0].core.place_of(*pg).0 == CoreId(1)).unwrap();
        let mut client = Self { epoch: w.map.epoch, w, pg, conn: ConnId(ConnId::ACCEPTED) };
        client.connect();
        client
    }

    fn connect(&mut self) {
        self.conn.0 += 1;
        accept_client(&mut self.w, 0, self.conn);
    }

    /// Gives core 0 a write, which reaches core 1 when the world settles.
    fn send(&mut self, tid: u64) {
        write_on(&mut self.w, (0, self.conn), self.epoch, tid, self.pg.seed);
    }

    /// Adds osd.1, which never answers, and gives the PG this acting set.
    fn share_pg(&mut self, acting: [i32; 2]) {
        publish(&mut self.w, |inc| {
            inc.new_max_osd = Some(2);
            inc.new_up_client.insert(OsdId(1), addr(7010));
            inc.new_up_cluster = inc.new_up_client.clone();
            inc.new_hb_back_up = inc.new_up_client.clone();
            inc.new_hb_front_up = inc.new_up_client.clone();
            inc.new_pg_temp.insert(self.pg, acting.to_vec());
        });
    }

    /// Marks osd.1 down, which leaves the PG to this OSD.
    fn take_pg_back(&mut self) {
        publish(&mut self.w, |inc| inc.new_state = [(OsdId(1), osd_state::UP)].into());
    }

    /// Sends both writes again with the newest map. Returns the order in which they were executed.
    fn resend(mut self) -> Vec<u64> {
        self.w.settle();
        self.epoch = self.w.map.epoch;
        [1, 2].into_iter().for_each(|tid| self.send(tid));
        self.executed()
    }

    /// The writes in the order in which they were executed.
    fn executed(mut self) -> Vec<u64> {
        self.w.pass(Duration::from_secs(10));
        let log = self.w.nodes[1].shards[0].shared.pgs[&self.pg].log();
        log.after(0).map(|entry| entry.reqid.tid).collect()
    }
}

#[test]
fn writes_keep_their_order_when_their_pg_leaves_and_returns() {
    let mut client = Client::new();
    client.share_pg([1, 0]);
    client.send(1);
    client.w.settle();
    client.take_pg_back();
    client.send(2);
    assert_eq!(client.resend(), [1, 2]);
}

#[test]
fn writes_keep_their_order_when_their_pool_is_full_for_a_while() {
    let mut client = Client::new();
    let flags = client.w.map.flags;
    publish(&mut client.w, |inc| inc.new_flags = Some(flags | map_flags::FULL));
    client.send(1);
    publish(&mut client.w, |inc| inc.new_flags = Some(flags));
    client.send(2);
    assert_eq!(client.resend(), [1, 2]);
}

#[test]
fn writes_keep_their_order_when_their_osd_is_down_for_a_while() {
    let mut client = Client::new();
    let (now, mut fx) = (client.w.now, Vec::new());
    client.w.nodes[1].boot_again(now, client.epoch.next(), &mut fx);
    client.w.perform(1, fx);
    client.send(1);
    client.w.pass(Duration::from_secs(10));
    assert!(client.w.nodes[1].core.booted());
    client.send(2);
    assert_eq!(client.resend(), [1, 2]);
}

#[test]
fn a_write_that_is_between_cores_when_its_connection_is_reset_does_not_run() {
    let mut client = Client::new();
    // The first write waits until the other OSD has peered, which it never does.
    client.share_pg([0, 1]);
    client.send(1);
    client.w.settle();
    client.send(2);
    let between_cores = std::mem::take(&mut client.w.hops);
    client.take_pg_back();
    assert!(client.w.nodes[0].clients.session(client.conn).is_none());
    client.w.hops.extend(between_cores);
    client.connect();
    assert_eq!(client.resend(), [1, 2]);
}

#[test]
fn a_write_that_arrives_after_its_pg_has_left_and_returned_does_not_run() {
    let mut client = Client::new();
    client.share_pg([1, 0]);
    client.take_pg_back();
    client.send(1);
    client.epoch = client.w.map.epoch;
    client.send(2);
    assert_eq!(client.executed(), [2]);
}

#[test]
fn a_write_on_a_connection_that_its_client_has_given_up_does_not_run() {
    for has_exited in [false, true] {
        let mut client = Client::new();
        let given_up = client.conn;
        client.connect();
        client.send(2);
        if has_exited {
            client.w.nodes[0].clients.forget(client.conn);
        }
        client.w.pass(Duration::from_secs(1));
        client.conn = given_up;
        client.send(1);
        assert_eq!(client.executed(), [2]);
    }
}

#[test]
fn a_write_that_is_between_cores_when_its_client_is_fenced_does_not_run() {
    let mut client = Client::new();
    client.send(1);
    client.w.settle();
    client.send(2);
    let between_cores = std::mem::take(&mut client.w.hops);
    let fenced = EntityAddr { kind: types::AddrKind::Any, ..addr(0).0[0] };
    publish(&mut client.w, |inc| _ = inc.new_blocklist.insert(fenced, UTime::default()));
    client.w.hops.extend(between_cores);
    assert_eq!(client.executed(), [1]);
}
