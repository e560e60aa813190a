//! Runs an `async fn` over a [`Cluster`] as a state machine: requests come out and replies go in, with no I/O.

use executor::{Calls, Executor, Pending};
use objecter::cluster::Cluster;
use objecter::{Completion, Failure, Heard, Request, WatchId};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;
use types::UTime;

/// Matches an [`Answer`] with its [`Question`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Asked(u64);

/// What a [`Procedure`] waits for, and its owner has to perform.
#[derive(Debug, Clone)]
pub enum Question {
    /// A request to the cluster, which is answered with [`Answer::Request`].
    Request(Request),
    /// Answered with the next event of the watch.
    Heard(WatchId),
    /// Answered with [`Answer::Woken`] after this time.
    Sleep(Duration),
}

/// The result of a [`Question`].
#[derive(Debug)]
pub enum Answer {
    /// The request's completion, or why there is none.
    Request(Result<Completion, Failure>),
    /// The watch's next event.
    Heard(Heard),
    /// The time of a [`Question::Sleep`] has passed.
    Woken,
}

/// An `async fn` as a state machine, whose states are its await points.
pub struct Procedure<T> {
    executor: Executor,
    output: Rc<Cell<Option<T>>>,
    cluster: Port,
}

impl<T> Procedure<T> {
    /// `seed` determines its random numbers. Nothing runs before [`Procedure::step`].
    pub fn new<F: Future<Output = T> + 'static>(seed: u64, make: impl FnOnce(Port) -> F) -> Self {
        let cluster = Port(Rc::new(RefCell::new(State { random: seed, ..State::default() })));
        let executor = Executor::default();
        Self { output: executor.spawn_with_output((), make(cluster.clone())), executor, cluster }
    }

    /// Delivers `answers`, and runs until the function has to wait. Its result is returned once.
    pub fn step(
        &mut self,
        now: UTime,
        answers: impl IntoIterator<Item = (Asked, Answer)>,
        questions: &mut Vec<(Asked, Question)>,
    ) -> Option<T> {
        let state = &self.cluster.0;
        state.borrow_mut().now = now;
        for (Asked(token), answer) in answers {
            state.borrow().calls.reply(token, answer);
        }
        self.executor.run();
        questions.append(&mut state.borrow_mut().questions);
        self.output.take()
    }
}

/// The [`Cluster`] of a [`Procedure`].
#[derive(Clone)]
pub struct Port(Rc<RefCell<State>>);

#[derive(Default)]
struct State {
    now: UTime,
    random: u64,
    questions: Vec<(Asked, Question)>,
    calls: Calls<Answer>,
    image_watches: BTreeSet<WatchId>,
}

impl Port {
    fn ask(&self, question: Question) -> Pending<Answer> {
        let mut state = self.0.borrow_mut();
        let pending = state.calls.begin();
        state.questions.push((Asked(pending.token()), question));
        pending
    }
}

impl Cluster for Port {
    async fn request(&self, request: Request) -> Result<Completion, Failure> {
        match self.ask(Question::Request(request)).await {
            Answer::Request(answer) => answer,
            _ => Err(Failure::BadReply),
        }
    }

    async fn heard(&self, watch: WatchId) -> Heard {
        match self.ask(Question::Heard(watch)).await {
            Answer::Heard(heard) => heard,
            _ => Heard::Lost { errno: -Failure::BadReply.errno() },
        }
    }

    async fn sleep(&self, time: Duration) {
        self.ask(Question::Sleep(time)).await;
    }

    fn now(&self) -> UTime {
        self.0.borrow().now
    }

    fn with_image_watches(&self, access: &mut dyn FnMut(&mut BTreeSet<WatchId>)) {
        access(&mut self.0.borrow_mut().image_watches);
    }

    /// SplitMix64.
    fn random(&self) -> u64 {
        let mut state = self.0.borrow_mut();
        state.random = state.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = state.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::Epoch;

    #[test]
    fn each_reply_reaches_its_request() {
        let both = |port: Port| async move {
            let (first, second) = (port.clone(), port);
            let pools = first.request(Request::Pools);
            second.sleep(Duration::from_secs(1)).await;
            (pools.await.is_err(), second.request(Request::Connect).await.is_ok())
        };
        let mut procedure = Procedure::new(1, both);
        let mut questions = Vec::new();
        assert!(procedure.step(UTime::default(), [], &mut questions).is_none());
        let (sleep, question) = questions.pop().unwrap();
        assert!(matches!(question, Question::Sleep(_)) && questions.is_empty());
        assert!(
            procedure.step(UTime::default(), [(sleep, Answer::Woken)], &mut questions).is_none()
        );
        let (pools, question) = questions.pop().unwrap();
        assert!(matches!(question, Question::Request(Request::Pools)));
        let refused = Answer::Request(Err(Failure::TimedOut));
        assert!(procedure.step(UTime::default(), [(pools, refused)], &mut questions).is_none());
        let connected = Completion::Connected { global_id: 1, epoch: Epoch(1) };
        let answers = [(questions.pop().unwrap().0, Answer::Request(Ok(connected)))];
        assert_eq!(procedure.step(UTime::default(), answers, &mut questions), Some((true, true)));
        assert!(questions.is_empty());
    }
}
