//! Worlds in which monitors and OSDs get new addresses.

use super::*;
use crate::check::monitors;
use mon::addresses::socket_of;

fn socket(network: u8, host: u8) -> SocketAddr {
    SocketAddr::from(([10, network, 0, host], 3300))
}

fn sockets(network: u8) -> [SocketAddr; 3] {
    [1, 2, 3].map(|host| socket(network, host))
}

/// Stops a process and gives its host another address.
fn move_host(c: &mut Cluster, host: ProcessId, to: SocketAddr) {
    c.crash(host);
    c.world.host(host).listen = Some(to);
    c.world.listen_also(host, &[to]);
}

/// Restarts a monitor as `kermes mon --listen` does.
fn listen(c: &mut Cluster, rank: usize, at: SocketAddr, mon_host: &[SocketAddr]) {
    move_host(c, c.mons[rank].host, at);
    c.mons[rank].addr = EntityAddrVec::one(EntityAddr::msgr2(at, 0));
    c.mons[rank].mon_host = mon_host.to_vec();
    c.start_mon(rank);
}

fn power_off(c: &mut Cluster) {
    c.hosts().into_iter().for_each(|host| c.crash(host));
}

/// Waits, and returns the addresses in a monitor's MonMap and its quorum.
fn settle(c: &mut Cluster, rank: usize) -> ([SocketAddr; 3], String) {
    c.world.run_for(Duration::from_secs(8));
    let mon = &c.world.node::<mon::Monitor>(c.mons[rank].host).expect("it runs").services().mon;
    (["a", "b", "c"].map(|name| socket_of(&mon.map, name).unwrap()), mon.term.quorum.concat())
}

#[test]
fn a_cluster_moves_while_it_is_off() {
    for seed in 0..3 {
        let (mut c, report) = clean(seed, 1, 3);
        let order = json!({"prefix": "config-key set", "key": "kept", "val": "v"});
        report.borrow_mut().orders.push_back(order);
        assert!(c.run_until(HEAL_PATIENCE, |_| !report.borrow().done.is_empty()));
        power_off(&mut c);
        let (new, first) = (sockets(7), seed as usize);
        let [second, last] = [1, 2].map(|step| (first + step) % 3);
        listen(&mut c, first, new[first], &new);
        // The OSDs start before there is a quorum, and must not learn the old addresses.
        for (mon, at) in c.mons.iter_mut().zip(new) {
            mon.addr = EntityAddrVec::one(EntityAddr::msgr2(at, 0));
        }
        for index in 0..3 {
            c.osds[index].addr.set_ip([10, 7, 1, index as u8].into());
            let Osd { host, addr, .. } = c.osds[index];
            move_host(&mut c, host, addr);
            c.start_osd(index);
        }
        assert_eq!(settle(&mut c, first).0, sockets(0), "one monitor changes nothing");
        listen(&mut c, second, new[second], &new);
        let mut two = new;
        two[last] = sockets(0)[last];
        assert_eq!(settle(&mut c, first).0, two);
        listen(&mut c, last, new[last], &new);
        assert_eq!(settle(&mut c, last), (new, "abc".into()));

        let plan = Plan { osds: 3, erasure: None, ..plan_of(1) };
        let after = c.add_operator(&plan);
        assert!(c.run_until(HEAL_PATIENCE, |_| after.borrow().clean), "{}", after.borrow().last);
        (0..3).for_each(|rank| listen(&mut c, rank, new[rank], &[]));
        assert_eq!(settle(&mut c, 0), (new, "abc".into()), "the option is needed only once");
        let mut failures = Vec::new();
        monitors::has_all_changes(&c, &report.borrow(), &mut failures);
        assert_eq!(failures, [""; 0]);
    }
}

#[test]
fn monitors_take_each_others_addresses() {
    let (mut c, _) = clean(1, 1, 3);
    power_off(&mut c);
    let mut new = sockets(0);
    new.rotate_left(1);
    for rank in 0..3 {
        let host = c.mons[rank].host;
        move_host(&mut c, host, socket(9, rank as u8));
    }
    (0..3).for_each(|rank| listen(&mut c, rank, new[rank], &new));
    assert_eq!(settle(&mut c, 0), (new, "abc".into()));
}

#[test]
fn a_wrong_address_on_one_monitor_leaves_the_quorum_and_the_monmap_alone() {
    let (mut c, _) = clean(1, 1, 3);
    let (right, typo) = (sockets(0), socket(0, 33));
    listen(&mut c, 2, typo, &[right[0], right[1], typo]);
    assert_eq!(settle(&mut c, 0), (right, "ab".into()));
    listen(&mut c, 2, right[2], &sockets(5));
    assert_eq!(settle(&mut c, 0), (right, "abc".into()), "a stale mon host does no harm");
}

#[test]
fn a_copy_of_a_running_monitor_is_refused() {
    let (mut c, _) = clean(1, 1, 3);
    let (right, other) = (sockets(0), socket(0, 33));
    let mon_host = [right[0], right[1], other];
    (0..2).for_each(|rank| listen(&mut c, rank, right[rank], &mon_host));
    assert_eq!(settle(&mut c, 0), (right, "abc".into()));
    let host = c.world.add_host("copy", Disk::new(0), None);
    c.world.host(host).kv = c.world.host(c.mons[2].host).kv.clone();
    c.mons.push(Mon { name: "c".into(), host, addr: EntityAddrVec::default(), mon_host: vec![] });
    listen(&mut c, 3, other, &mon_host);
    assert_eq!(settle(&mut c, 0), (right, "abc".into()));
}

#[test]
fn an_old_store_stops_when_its_monitor_has_moved() {
    let (mut c, _) = clean(1, 1, 3);
    let (old, host) = (sockets(0), c.mons[2].host);
    let store = c.world.host(host).kv.clone();
    let mon_host = [old[0], old[1], old[2], socket(0, 33)];
    let new = [old[0], old[1], mon_host[3]];
    (0..3).for_each(|rank| listen(&mut c, rank, new[rank], &mon_host));
    assert_eq!(settle(&mut c, 0), (new, "abc".into()));
    c.crash(host);
    c.world.host(host).kv = store;
    listen(&mut c, 2, old[2], &[]);
    assert_eq!(settle(&mut c, 0), (new, "ab".into()));
    assert_eq!(c.world.host(host).exit, Some(1));
}
