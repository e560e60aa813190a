//! A monitor returns after it has missed megabytes. A connection carries about 3 MB per second.

use super::*;

const VALUE_BYTES: usize = 62_500;

/// Stops a monitor until its sessions have ended, and commits some megabytes to this many keys.
fn leave_behind(quorum: &mut Quorum, away: usize, megabytes: usize, keys: usize) {
    quorum.hosts[away].busy_until = Instant::NEVER;
    quorum.run(Duration::from_secs(65));
    let (leader, value) = (quorum.leader(), "v".repeat(VALUE_BYTES));
    for number in 0..16 * megabytes {
        let key = number % keys;
        quorum.send(
            leader,
            format!(r#"{{"prefix":"config-key set","key":"k{key}","val":"{value}"}}"#),
        );
        quorum.run(2 * STEP);
    }
    quorum.run(Duration::from_secs(3));
    assert_eq!(quorum.unanswered(), 0);
    for host in &mut quorum.hosts {
        (host.sent_bytes, host.burst_bytes) = (0, 0);
    }
}

/// Lets the monitor return, and checks that it gets about these megabytes once, in parts.
fn catch_up(quorum: &mut Quorum, away: usize, megabytes: usize) {
    quorum.hosts[away].busy_until = Instant::ZERO;
    quorum.run(Duration::from_secs(30));
    quorum.ask(away);
    quorum.run(Duration::from_secs(20));
    assert_eq!(quorum.unanswered(), 0);
    assert!(quorum.monitors[away].services().config.key("k0").is_some());
    let sent: usize = quorum.hosts.iter().map(|host| host.sent_bytes).sum();
    assert!(sent < (megabytes + 2) << 20, "{sent} bytes");
    assert!(quorum.hosts.iter().all(|host| host.burst_bytes < 1 << 20));
}

#[test]
fn a_follower_gets_the_missing_entries_once() {
    let mut quorum = Quorum::new();
    let away = (quorum.leader() + 1) % 3;
    leave_behind(&mut quorum, away, 6, 1);
    catch_up(&mut quorum, away, 6);
}

#[test]
fn a_monitor_that_is_behind_makes_a_majority_and_may_lead() {
    let has_led = [1, 2].map(|distance| {
        let mut quorum = Quorum::new();
        let leader = quorum.leader();
        let away = (leader + distance) % 3;
        leave_behind(&mut quorum, away, 6, 1);
        quorum.hosts[leader].busy_until = Instant::NEVER;
        quorum.run(Duration::from_secs(2));
        catch_up(&mut quorum, away, 6);
        quorum.leader() == away
    });
    assert!(has_led.contains(&true));
}

#[test]
fn a_snapshot_that_takes_seconds_to_write_is_fetched_once() {
    let mut quorum = Quorum::new();
    let away = (quorum.leader() + 1) % 3;
    leave_behind(&mut quorum, away, 18, 48);
    quorum.hosts[away].disk_time = Duration::from_secs(3);
    // The state has 3 MB. The current log has 1 MB, which Paxos sends again after the snapshot.
    catch_up(&mut quorum, away, 5);
}
