//! Which OSDs the monitor admits during an upgrade, and when that is complete.

use crate::guards::{ask, send_boot, send_boot_of};
use crate::world::World;
use maps::{KermesRelease, OsdMap};
use messenger::auth::Mode;
use std::rc::Rc;
use std::time::Duration;
use types::OsdId;

fn version(number: &str) -> String {
    format!("ceph version 20.2.4 (kermes {number}) tentacle (stable)")
}

fn map(w: &World) -> Rc<OsdMap> {
    w.monitor().services().osd.map().clone()
}

fn has_logged(w: &World, text: &str) -> bool {
    w.mon_log.iter().any(|(_, line)| line.starts_with(text))
}

/// A cluster whose OSDs run 0.6.0, its administrator and the OSDs' peers.
fn cluster_of_previous_release() -> (World, usize, [usize; 2]) {
    let mut w = World::new(2);
    let admin = w.add_client();
    let peers = [0, 1].map(|id| {
        let peer = w.add_as(&format!("osd.{id}"), vec![Mode::Secure]);
        send_boot_of(&mut w, peer, id, &version("0.6.0"), Default::default());
        peer
    });
    assert_eq!(map(&w).up_osd_count(), 2);
    (w, admin, peers)
}

#[test]
fn an_osd_is_refused_unless_its_release_is_adjacent() {
    let mut w = World::new(1);
    let peer = w.add_as("osd.0", vec![Mode::Secure]);
    let much_newer = [(KermesRelease::KEY.to_owned(), "9".to_owned())].into();

    for (number, host) in [("0.5", Default::default()), ("0.9", much_newer)] {
        send_boot_of(&mut w, peer, 0, &version("0.5.0"), host);
        assert!(!map(&w).is_up(OsdId(0)));
        let why = format!("boot of osd.0 refused: it runs Kermes {number}, which cannot run");
        assert!(has_logged(&w, &why), "{:?}", w.mon_log);
    }
}

#[test]
fn the_previous_release_is_refused_once_no_osd_of_it_can_return() {
    let (mut w, admin, peers) = cluster_of_previous_release();
    (0..2).for_each(|id| assert_eq!(ask(&mut w, admin, "down", OsdId(id)), 0));
    send_boot(&mut w, peers[0], 0);
    w.after(Duration::from_secs(2));
    assert!(!map(&w).all_run_this_release());

    send_boot(&mut w, peers[1], 1);
    assert!(map(&w).all_run_this_release());

    assert_eq!(ask(&mut w, admin, "down", OsdId(1)), 0);
    send_boot_of(&mut w, peers[1], 1, &version("0.6.0"), Default::default());
    assert!(!map(&w).is_up(OsdId(1)));
    assert!(has_logged(&w, "boot of osd.1 refused: it runs Kermes 0.6, and the upgrade to 0.7"));
}

#[test]
fn an_osd_that_has_booted_with_an_older_release_is_marked_down_until_it_is_upgraded() {
    let (mut w, ..) = cluster_of_previous_release();
    w.crash_monitor();
    let metadata = w.store.get_mut(&mon::kv::key("osdmeta", "1")).unwrap();
    *metadata = String::from_utf8_lossy(metadata).replace("0.6.0", "0.5.0").into();

    w.start_monitor();
    w.after(Duration::from_secs(2));
    assert_eq!([0, 1].map(|id| map(&w).is_up(OsdId(id))), [true, false]);
    assert!(has_logged(&w, "osd.1 is marked down, because it runs Kermes 0.5"));

    crate::guards::boot(&mut w, 1);
    w.after(Duration::from_secs(2));
    assert!(map(&w).is_up(OsdId(1)));
}
