//! Standard output whose reader may go away: `kermes store list | head`.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::{ErrorKind, Stdout, Write};

/// What a shell reports of a program that a closed pipe has ended: 128 + SIGPIPE.
const CLOSED: i32 = 141;

/// Ends the program quietly where `println!` would panic because its reader is gone, and with an error if the
/// write fails for another reason, such as a full disk.
///
/// Other panics are reported and abort the process in every profile, so that no daemon goes on without one of its threads.
pub fn end_quietly_when_closed() {
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let text = info.payload().downcast_ref::<String>().map_or("", String::as_str);
        if let Some(cause) = text.strip_prefix("failed printing to stdout: ") {
            if cause.contains("os error 32") {
                std::process::exit(CLOSED);
            }
            runtime::reportln!("kermes: cannot write to standard output: {cause}");
            std::process::exit(1);
        }
        if runtime::stderr::is_queued() {
            // The usual report would wait for a blocked output, and the daemon would never abort.
            let (thread, trace) = (std::thread::current(), Backtrace::capture());
            runtime::reportln!("thread '{}' {info}", thread.name().unwrap_or("<unnamed>"));
            if trace.status() == BacktraceStatus::Captured {
                runtime::reportln!("{trace}");
            }
            runtime::stderr::flush();
        } else {
            report(info);
        }
        std::process::abort();
    }));
}

/// Many lines to standard output, written together.
pub struct Lines(std::io::BufWriter<Stdout>);

impl Default for Lines {
    fn default() -> Self {
        Self::new()
    }
}

impl Lines {
    pub fn new() -> Self {
        Self(std::io::BufWriter::with_capacity(64 << 10, std::io::stdout()))
    }
    pub fn line(&mut self, line: impl std::fmt::Display) -> std::io::Result<()> {
        or_end(writeln!(self.0, "{line}"))
    }
    pub fn flush(&mut self) -> std::io::Result<()> {
        or_end(self.0.flush())
    }
}

fn or_end(result: std::io::Result<()>) -> std::io::Result<()> {
    if let Err(e) = &result
        && e.kind() == ErrorKind::BrokenPipe
    {
        std::process::exit(CLOSED);
    }
    result
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::{Command, Stdio};

    const NAME: &str = "out::tests::a_daemon_aborts_after_a_panic_whether_or_not_its_log_is_read";
    const IS_DAEMON: &str = "KERMES_TEST_IS_DAEMON";

    /// The test runs itself in a second process, which logs more than a pipe holds and then panics.
    #[test]
    fn a_daemon_aborts_after_a_panic_whether_or_not_its_log_is_read() {
        if std::env::var_os(IS_DAEMON).is_some() {
            super::end_quietly_when_closed();
            runtime::stderr::start_queue();
            (0..20_000).for_each(|number| runtime::reportln!("{number:099}"));
            panic!("the last words");
        }
        let mut daemon = Command::new("prlimit");
        daemon.arg("--core=0").arg(std::env::current_exe().unwrap()).args(["--exact", NAME]);
        daemon.env(IS_DAEMON, "1").stdout(Stdio::null()).stderr(Stdio::piped());
        let read = daemon.output().unwrap();
        assert!(String::from_utf8_lossy(&read.stderr).contains("the last words"));
        let unread = daemon.spawn().unwrap().wait().unwrap();
        assert_eq!([read.status.signal(), unread.signal()], [Some(6); 2]);
    }
}
