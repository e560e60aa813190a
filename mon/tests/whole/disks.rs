//! Disks of monitors that fill or hang.

use crate::world::World;
use messenger::messages::quorum::DiskRoom;
use types::node::Effect;

const GIB: u64 = 1 << 30;

/// Tells the monitor how much room there is; returns whether it goes on.
fn tell(w: &mut World, room: DiskRoom) -> bool {
    let mut fx = Vec::new();
    let now = w.now;
    w.monitor.as_mut().expect("it runs").on_disk_room(now, room, &mut fx);
    !fx.iter().any(|effect| matches!(effect, Effect::Exit { .. }))
}

#[test]
fn health_warns_of_a_full_disk_before_the_monitor_stops() {
    let mut w = World::new(1);
    let admin = w.add_client();
    let room = |free, store| DiskRoom { total: 100 * GIB, available: free * GIB, store };
    let health = |w: &mut World| {
        let all = w.command(admin, r#"{"prefix":"health","detail":"detail"}"#).1;
        let about_disks = all.lines().skip_while(|line| !line.contains("MON_DISK"));
        about_disks.take(2).map(str::trim).collect::<Vec<_>>().join("; ")
    };
    assert!(tell(&mut w, room(31, 0)));
    assert_eq!(health(&mut w), "");
    assert!(tell(&mut w, room(30, 0)));
    let low = "[WRN] MON_DISK_LOW: mon a is low on available space; mon.a has 30% avail";
    assert_eq!(health(&mut w), low);
    assert!(tell(&mut w, room(5, 0)));
    let critical = "[ERR] MON_DISK_CRIT: mon a is very low on available space; mon.a has 5% avail";
    assert_eq!(health(&mut w), critical);
    // The file keeps its size.
    let value = "x".repeat(60 << 10);
    let set = format!(r#"{{"prefix":"config-key set","key":"large","val":"{value}"}}"#);
    let limit =
        r#"{"prefix":"config set","who":"mon","name":"mon_data_size_warn","value":"61440"}"#;
    assert_eq!((w.command(admin, limit).0, w.command(admin, &set).0), (0, 0));
    assert!(tell(&mut w, room(90, GIB)));
    let big = health(&mut w);
    assert!(big.starts_with("[WRN] MON_DISK_BIG: mon a is using a lot of disk space; mon.a is "));
    assert!(big.ends_with(" KiB >= mon_data_size_warn (60 KiB)"), "{big}");
    assert_eq!(w.command(admin, r#"{"prefix":"config-key rm","key":"large"}"#).0, 0);
    assert!(tell(&mut w, room(90, GIB)));
    assert_eq!(health(&mut w), "");
    // As much as its store takes has to be free.
    assert!(tell(&mut w, DiskRoom { total: GIB, available: 201 << 20, store: 200 << 20 }));
    assert!(!tell(&mut w, DiskRoom { total: GIB, available: 199 << 20, store: 200 << 20 }));
}

#[test]
fn the_only_monitor_reports_its_stuck_disk_and_keeps_its_clients() {
    let mut w = World::new(1);
    let admin = w.add_client();
    w.slow_disk = true;
    let request = w.ask(admin, r#"{"prefix":"osd set","key":"noout"}"#);
    w.after(std::time::Duration::from_secs(8));
    let health = w.command(admin, r#"{"prefix":"health","detail":"detail"}"#).1;
    assert!(health.contains("mon.a has waited 8 s for a write to its store"), "{health}");
    w.slow_disk = false;
    w.write_all();
    assert!(w.position_of_answer(admin, request).is_some());
}
