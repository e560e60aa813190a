//! Limits that the kernel sets this process: file descriptors and locked memory.

use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use types::time::Instant;

/// How long no connection is accepted once descriptors are short.
pub const PAUSE: Duration = Duration::from_millis(100);
/// One of this number of descriptors is kept for what this process opens itself, up to a bound.
const OWN_SHARE: u64 = 4;
const OWN_MAX: u64 = 128;
/// It is said again after this.
const SAID_FOR: Duration = Duration::from_secs(3600);

/// Soft and hard limit; either may be `u64::MAX`, for none.
fn get(resource: libc::__rlimit_resource_t) -> (u64, u64) {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: getrlimit writes one rlimit; it fails for unknown resources only.
    unsafe { libc::getrlimit(resource, &mut limit) };
    (limit.rlim_cur, limit.rlim_max)
}

/// Raises the soft limits to the hard ones: the usual 1024 descriptors are there for programs that use
/// select(2). Children inherit them.
pub fn raise() {
    for resource in [libc::RLIMIT_NOFILE, libc::RLIMIT_MEMLOCK] {
        let (soft, hard) = get(resource);
        if soft < hard {
            let limit = libc::rlimit { rlim_cur: hard, rlim_max: hard };
            // SAFETY: setrlimit reads one rlimit. What it refuses stays as it was.
            unsafe { libc::setrlimit(resource, &limit) };
        }
    }
}

/// How many file descriptors this process may have.
pub fn descriptors_max() -> u64 {
    get(libc::RLIMIT_NOFILE).0
}

/// Bytes that may be locked; `None` without a bound. Processes that may lock anything have none
/// either, which is not looked at here.
pub fn locked_bytes_max() -> Option<u64> {
    Some(get(libc::RLIMIT_MEMLOCK).0).filter(|bytes| *bytes != libc::RLIM_INFINITY)
}

/// How many descriptors connections from outside may take. The rest is for those that this process
/// makes: an OSD that cannot reach its peers serves none of the clients that it has.
#[derive(Debug, Clone, Copy)]
pub struct Descriptors {
    /// Numbers below are for every use. The kernel gives out the lowest free one.
    end: RawFd,
}

impl Descriptors {
    pub fn new() -> Self {
        let max = descriptors_max();
        let end = max - (max / OWN_SHARE).min(OWN_MAX);
        Self { end: RawFd::try_from(end).unwrap_or(RawFd::MAX) }
    }

    /// Whether accepting should pause after this connection.
    pub fn is_last(&self, accepted: &impl AsRawFd) -> bool {
        accepted.as_raw_fd() + 1 >= self.end
    }

    /// Whether there is one for a further connection. `open`: anything that is.
    pub fn has_room(&self, open: &impl AsFd) -> bool {
        let next = open.as_fd().try_clone_to_owned();
        next.is_ok_and(|next| next.as_raw_fd() < self.end)
    }
}

impl Default for Descriptors {
    fn default() -> Self {
        Self::new()
    }
}

/// Whether an accept or a connect failed for want of descriptors, or of the kernel's memory for them:
/// trying at once does not help.
pub fn is_shortage(errno: i32) -> bool {
    [libc::EMFILE, libc::ENFILE, libc::ENOBUFS, libc::ENOMEM].contains(&errno)
}

/// What to log of a shortage: nothing if this process has said so lately.
pub fn shortage(now: Instant) -> Option<String> {
    /// When to say it again, nanoseconds.
    static SILENT_UNTIL: AtomicU64 = AtomicU64::new(0);
    let until = SILENT_UNTIL.load(Ordering::Relaxed);
    let again = (now + SAID_FOR).0;
    if now.0 < until
        || SILENT_UNTIL
            .compare_exchange(until, again, Ordering::Relaxed, Ordering::Relaxed)
            .is_err()
    {
        return None;
    }
    Some(format!(
        "file descriptors are short: new connections wait until others end; this process may have {} \
         (raise it with `ulimit -n`, or LimitNOFILE= of its systemd unit)",
        descriptors_max()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::uring::Resources;
    use std::fs::File;
    use std::io::{self, Read};
    use std::net::{SocketAddr, TcpListener, TcpStream};
    use std::process::Command;
    use types::node::{CloseReason, ConnId, Effect, Input, Node};
    use types::time::Now;

    /// Greets every peer, and dials itself all the time. Its exit code is 0 if that failed for want of
    /// descriptors and went well later.
    struct Host {
        own: SocketAddr,
        dialled: u64,
        deadline: Instant,
        has_failed: bool,
        is_well: bool,
    }
    impl Node for Host {
        type Hop = ();
        fn handle(&mut self, now: Now, input: Input<()>, fx: &mut Vec<Effect<()>>) {
            match input {
                Input::Accepted { conn, .. } => {
                    fx.push(Effect::Send { conn, bufs: vec!["hello".into()] });
                    fx.push(Effect::Recv { conn, buf: Default::default() });
                }
                Input::Connected { conn, .. } => {
                    self.is_well = self.has_failed;
                    fx.push(Effect::Close { conn });
                }
                Input::Closed { conn, reason } if !conn.is_accepted() => {
                    assert_eq!(reason, CloseReason::Os(libc::EMFILE));
                    self.has_failed = true;
                }
                Input::Start | Input::Tick if now.mono >= self.deadline => {
                    self.deadline = now.mono + Duration::from_millis(20);
                    self.dialled += 1;
                    fx.push(Effect::Connect { conn: ConnId(self.dialled), addr: self.own });
                }
                Input::Stop => fx.push(Effect::Exit { code: i32::from(!self.is_well) }),
                _ => {}
            }
        }
        fn end_of_turn(&mut self, _: Now, _: &mut Vec<Effect<()>>) {}
        fn next_deadline(&self) -> Instant {
            self.deadline
        }
    }

    type Run = fn(Host, Resources<()>) -> io::Result<i32>;

    /// Runs the test `name` again, in a process that may have few descriptors.
    fn with_few(name: &str, run: Run) {
        const INNER: &str = "KERMES_TEST_WITH_FEW_DESCRIPTORS";
        if std::env::var_os(INNER).is_some() {
            return without_descriptors(run);
        }
        let mut again = Command::new("sh");
        again.args(["-c", "ulimit -n 96; exec \"$0\" \"$@\""]);
        again.arg(std::env::current_exe().unwrap()).arg("--exact").arg(name).env(INNER, "1");
        let output = again.output().unwrap();
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && said.contains("1 passed"), "{said}");
    }

    fn without_descriptors(run: Run) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let own = listener.local_addr().unwrap();
        let (mut ports, stopper) = crate::hop::mesh(1).unwrap();
        let core = std::thread::spawn(move || {
            let resources = Resources {
                listeners: vec![listener],
                device: None,
                port: ports.remove(0),
                cpu: None,
                rdma: None,
                cpu_latency: None,
                log: Box::new(|_, _, text| panic!("said by another: {text}")),
            };
            let deadline = Instant::ZERO;
            let host = Host { own, dialled: 0, deadline, has_failed: false, is_well: false };
            run(host, resources).unwrap()
        });
        // What is said is said once for the process: here by this thread.
        assert!(shortage(Instant::ZERO).unwrap().contains("this process may have 96"));
        assert_eq!(shortage(Instant::ZERO + Duration::from_secs(60)), None);
        let greeted = |mut stream: &TcpStream| {
            let mut word = [0; 5];
            stream.set_read_timeout(Some(Duration::from_secs(240))).unwrap();
            stream.read_exact(&mut word).is_ok_and(|()| &word == b"hello")
        };
        let mut clients = vec![TcpStream::connect(own).unwrap()];
        assert!(greeted(&clients[0]));
        while let Ok(client) = TcpStream::connect(own) {
            clients.push(client);
        }
        // The host's own connections end and leave a descriptor: it is taken before the host dials again.
        let mut held = Vec::new();
        let before = crate::process::cpu_time();
        for _ in 0..100 {
            while let Ok(file) = File::open("/dev/null") {
                held.push(file);
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        let used = crate::process::cpu_time() - before;
        assert!(used < Duration::from_millis(100), "waiting costs {used:?}");
        // A peer that waited is served in the end, when there is room for all that do.
        drop(held);
        let last = clients.split_off(clients.len() - 8);
        drop(clients);
        assert!(last.iter().all(greeted));
        std::thread::sleep(Duration::from_millis(200));
        stopper.stop();
        assert_eq!(core.join().unwrap(), 0, "it dials again");
    }

    #[test]
    fn a_core_without_descriptors_waits() {
        crate::skip_without_io_uring!();
        with_few("limits::tests::a_core_without_descriptors_waits", crate::uring::run);
    }

    #[test]
    fn so_it_does_on_tokio() {
        with_few("limits::tests::so_it_does_on_tokio", crate::tokio_driver::run_core);
    }

    #[cfg(feature = "glommio")]
    #[test]
    fn so_it_does_on_glommio() {
        crate::skip_without_io_uring!();
        with_few("limits::tests::so_it_does_on_glommio", crate::glommio_driver::run);
    }
}
