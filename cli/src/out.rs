//! Standard output whose reader may go away: `kermes store list | head`.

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
        report(info);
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
