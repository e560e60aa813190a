//! The queue through which the admin socket, the HTTP server and the service manager's watchdog reach a daemon.

use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long a client may take to send its request, and to read the reply.
pub const CLIENT_PATIENCE: Duration = Duration::from_secs(10);
/// The bound of the queue.
const QUESTIONS_MAX: usize = 16;
/// How long the daemon may take to reply.
pub const DAEMON_PATIENCE: Duration = Duration::from_secs(10);

/// What is asked of a daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum What {
    /// A command as the client sent it.
    Command(String),
    /// Counters in Prometheus's text format.
    Metrics,
    /// The daemon's status, in JSON.
    Status,
}

/// A question, and where its answer goes: the text as the socket sends it.
#[derive(Debug)]
pub struct Question {
    pub what: What,
    pub answer: oneshot::Sender<String>,
}

/// Asks the daemon.
#[derive(Debug, Clone)]
pub struct Asker(mpsc::Sender<Question>);

/// The daemon's end of an [`Asker`].
pub type Questions = mpsc::Receiver<Question>;

pub fn asker() -> (Asker, Questions) {
    let (sender, receiver) = mpsc::channel(QUESTIONS_MAX);
    (Asker(sender), receiver)
}

impl Asker {
    pub async fn ask(&self, what: What) -> String {
        let (answer, answered) = oneshot::channel();
        let asked = async {
            self.0.send(Question { what, answer }).await.ok()?;
            answered.await.ok()
        };
        match tokio::time::timeout(2 * DAEMON_PATIENCE, asked).await {
            Ok(Some(text)) => text,
            Ok(None) => "ERROR: (108) the daemon is going down\n".into(),
            Err(_) => "ERROR: (110) the daemon does not respond\n".into(),
        }
    }
}
