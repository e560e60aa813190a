//! A monitor that is a manager too, at the same port.

use super::*;

/// Dials the monitor as who it is, or as the manager, with a ticket for that.
fn dial(as_manager: bool, ticket_for: EntityKind) -> Net {
    let mut rng = ChaCha12Rng::seed_from_u64(3);
    let mut keys = Keys::new(EntityKind::Mon, &mut rng);
    let name = AuthName::new(EntityKind::Client, "a");
    let key = CryptoKey::random(Cipher::Aes, wall(), &mut rng);
    keys.add("client.a", key, "allow r", "");
    let caps = PeerCaps { allow_all: false, text: "allow *".to_owned(), edition: 0 };
    let granted =
        cephx::grant(&mut keys, wall(), &mut rng, ticket_for, (&name, 77), Cipher::Aes, caps)
            .unwrap();
    let (expires, renew_after) = (wall() + Duration::from_secs(3600), wall());
    let (session_key, blob) = (granted.session_key, granted.blob);
    let ticket = Ticket { service: ticket_for, session_key, blob, expires, renew_after };
    let mut manager = addr(2);
    manager.0[0].nonce = 9;
    let mut monitor = MessengerConfig::new(EntityName::new(EntityKind::Mon, 0), addr(2));
    monitor.also_at = manager.clone();
    monitor.also_as = Some(EntityKind::Mgr);
    let client =
        MessengerConfig::new(EntityName::new(EntityKind::Client, -1), EntityAddrVec::default());
    let stranger = Keys::new(EntityKind::Client, &mut rng);
    let mut net = Net::new([client, monitor], [stranger, keys], 1);
    let (target, kind, credentials) = match as_manager {
        true => (manager, EntityKind::Mgr, ClientAuth::Ticket { name, global_id: 77, ticket }),
        false => {
            let old_ticket = None;
            let mon = ClientAuth::Mon { name, key, global_id: 0, old_ticket, services: 0x35 };
            (addr(2), EntityKind::Mon, mon)
        }
    };
    let mut fx = Vec::new();
    net.ends[0].m.connect(net.now, &target, kind, Policy::Lossy, credentials, &mut fx);
    net.apply(0, fx);
    net.settle();
    net
}

#[test]
fn who_dials_the_manager_meets_one_and_who_dials_the_monitor_a_monitor() {
    for as_manager in [false, true] {
        let mut net = dial(as_manager, EntityKind::Mgr);
        let [Event::Ready { peer, .. }] = &net.ends[0].events[..] else {
            panic!("{:?}", net.ends[0].events)
        };
        let kind = if as_manager { EntityKind::Mgr } else { EntityKind::Mon };
        assert_eq!(peer.name.kind, kind as u8);
        let Some(Event::Ready { conn, peer, .. }) = net.ends[1].events.pop() else { panic!() };
        assert_eq!(peer.auth_name.to_string(), "client.a");
        let called = as_manager.then_some(EntityKind::Mgr);
        assert_eq!(net.ends[1].m.called(conn), called);
    }
}

#[test]
fn the_manager_takes_no_ticket_for_another_service() {
    let net = dial(true, EntityKind::Osd);
    let refused = |e: &Event| matches!(e, Event::AuthFailed { .. });
    assert!(net.ends[0].events.iter().any(refused), "{:?}", net.ends[0].events);
}
