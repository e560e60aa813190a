//! Runs a shard's background work as `async fn`s, without threads, clocks or I/O of their own.
//!
//! Trimming, counting and encoding each take several rounds of requests, which as explicit states
//! would hide the order that makes them safe. A task acts only through its [`Io`]: a call is queued,
//! performed with the shard's [`Context`], and answered under a [`Token`]. Tasks run in the order in
//! which their answers arrive, so a run in the simulator is repeatable. Dropping a task cancels it,
//! and the shard drops the tasks of a PG at the end of its interval.

use super::exchange::Exchanges;
use super::{Action, Context, OnDurable, Out, PgContext, Queue, ReadTarget, Step};
use crate::pg::queue::ObjectLock;
use crate::scheduler::Class;
pub use executor::Token;
use executor::{Calls, Executor};
use messenger::messages::peer::chunks::{ChunkMessage, Reply, Request, RequestId};
use seastore::{Miss, ReadData, ReadError, Transaction};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{self, Poll};
use std::time::Duration;
use types::{Epoch, HObject, Instant, OsdId, PgId};

type Job = Box<dyn FnOnce(&mut Context<'_>)>;

/// A read that has no reply after this long counts as failed. Its OSD may hang and not be marked
/// down yet.
pub const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// Any other request counts as failed after this long.
pub const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TaskId(u64);

#[derive(Debug)]
pub enum Answer {
    /// A job has run, a timer has expired, the scheduler allows a step, or a transaction is durable.
    Done,
    /// An internal request has done a part of its work, and has to be repeated.
    Partial,
    /// The store has not taken a transaction, or an internal request has failed.
    Refused,
    /// Data, or nothing for metadata that were fetched.
    Read(Result<ReadData, ReadError>),
    Reply(Reply),
    Locked(ObjectLock),
    /// The errors that a back end has found in a scrub.
    Count(u64),
}

/// What a task asks of its shard.
pub enum Call {
    Send { pg: PgId, to: OsdId, message: ChunkMessage },
    Run(Token, Job),
}

/// A request that has no reply yet.
struct Sent {
    pg: PgId,
    to: OsdId,
    epoch: Epoch,
    deadline: Instant,
}

/// Why requests will get no reply.
#[derive(Debug, Clone, Copy)]
pub enum Loss {
    /// Their time is up.
    Timeout,
    /// This core has lost its session with the OSD.
    Session(OsdId),
    /// `from` has lost its own session, which carried its replies to a PG's requests up to `last`.
    Replies { from: OsdId, pg: PgId, last: RequestId },
}

impl Loss {
    /// Whether it hits a request, whatever its deadline.
    pub fn hits(self, to: OsdId, of_pg: PgId, id: RequestId) -> bool {
        match self {
            Self::Timeout => false,
            Self::Session(osd) => osd == to,
            Self::Replies { from, pg, last } => from == to && pg == of_pg && id <= last,
        }
    }
}

#[derive(Default)]
struct State {
    now: Instant,
    epoch: Epoch,
    calls: VecDeque<Call>,
    requests: BTreeMap<Token, Sent>,
    timers: BTreeSet<(Instant, Token)>,
    /// The calls that wait for a turn of their own, and since when.
    yielded: VecDeque<(Instant, Token)>,
}

/// The handle by which tasks act, and by which the shard answers them.
#[derive(Clone, Default)]
pub struct Io(Rc<Shared>);

#[derive(Default)]
struct Shared {
    /// A task's key is the PG with whose interval it ends, and its position in the order of spawning.
    tasks: Executor<(Option<PgId>, u64)>,
    answers: Calls<Answer>,
    exchanges: Exchanges,
    state: RefCell<State>,
}

/// A call that has been made. It completes with the call's answer.
pub struct Pending {
    io: Io,
    answer: executor::Pending<Answer>,
}

impl Future for Pending {
    type Output = Answer;

    fn poll(mut self: Pin<&mut Self>, context: &mut task::Context<'_>) -> Poll<Answer> {
        Pin::new(&mut self.answer).poll(context)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.io.0.state.borrow_mut().requests.remove(&self.token());
    }
}

impl Pending {
    pub fn token(&self) -> Token {
        self.answer.token()
    }

    /// Waits for a transaction, and returns whether it has succeeded.
    pub async fn succeeded(self) -> bool {
        matches!(self.await, Answer::Done)
    }

    pub async fn data(self) -> Result<ReadData, ReadError> {
        match self.await {
            Answer::Read(result) => result,
            other => unreachable!("a read is answered with {other:?}"),
        }
    }
}

/// The tasks' side.
impl Io {
    /// Starts a task, which ends at the latest with the current interval of `pg`.
    pub fn spawn(&self, pg: Option<PgId>, future: impl Future<Output = ()> + 'static) -> TaskId {
        let number = self.next_number();
        self.0.tasks.spawn((pg, number), future);
        TaskId(number)
    }

    pub fn exchanges(&self) -> &Exchanges {
        &self.0.exchanges
    }

    /// A number that this shard has not used since it started.
    pub fn next_number(&self) -> u64 {
        self.0.answers.next_token()
    }

    pub fn now(&self) -> Instant {
        self.0.state.borrow().now
    }

    /// A call that the caller has answered by other means, under its token.
    pub fn pending(&self) -> Pending {
        Pending { io: self.clone(), answer: self.0.answers.begin() }
    }

    /// Runs `job` with the shard's state. Nothing else happens while it runs.
    pub async fn with<T: 'static>(&self, job: impl FnOnce(&mut Context<'_>) -> T + 'static) -> T {
        let (pending, result) = (self.pending(), Rc::new(Cell::new(None)));
        let out = result.clone();
        let job: Job = Box::new(move |cx| out.set(Some(job(cx))));
        self.0.state.borrow_mut().calls.push_back(Call::Run(pending.token(), job));
        pending.await;
        result.take().expect("the job has run")
    }

    /// Runs `look` again until the metadata that it needs are in memory.
    pub async fn look_up<T: 'static>(
        &self,
        look: impl Fn(&mut Context<'_>) -> Result<T, Miss> + 'static,
    ) -> Result<T, ReadError> {
        let look = Rc::new(look);
        loop {
            let (io, look) = (self.clone(), look.clone());
            match self.with(move |cx| look(cx).map_err(|miss| io.fetch(cx, &miss))).await {
                Ok(found) => return Ok(found),
                Err(fetch) => fetch.data().await?,
            };
        }
    }

    /// As [`Io::look_up`], with the context of the task's PG and only while reads see every submitted transaction.
    /// `look` may keep its progress across misses.
    pub async fn look_up_in<T: 'static>(
        &self,
        pg: PgId,
        look: impl FnMut(&mut PgContext<'_>) -> Result<T, Miss> + 'static,
    ) -> Result<T, ReadError> {
        let look = Rc::new(RefCell::new(look));
        loop {
            let look = look.clone();
            let attempt = self.look_up(move |cx| {
                let cx = cx.resolve(pg).filter(|cx| cx.store.is_current());
                cx.map(|mut cx| look.borrow_mut()(&mut cx)).transpose()
            });
            match attempt.await? {
                Some(found) => return Ok(found),
                None => self.await_current_store(pg).await,
            }
        }
    }

    async fn await_current_store(&self, pg: PgId) {
        let woken = self.pending();
        let token = woken.token();
        self.with(move |cx| match cx.store.is_current() && cx.pgs.contains_key(&pg) {
            true => cx.tasks.answer(token, Answer::Done),
            false => cx.store.wake_when_current(token),
        })
        .await;
        woken.await;
    }

    fn fetch(&self, cx: &mut Context<'_>, miss: &Miss) -> Pending {
        let pending = self.pending();
        cx.store.fetch(miss, ReadTarget::Call(pending.token()), cx.out);
        pending
    }

    /// Reads a range of a local object as it is now.
    pub fn read<A, O>(
        &self,
        cx: &mut Context<'_, A, O>,
        object: &HObject,
        range: Range<u64>,
    ) -> Pending {
        let pending = self.pending();
        let (len, target) = (range.end - range.start, ReadTarget::Call(pending.token()));
        if let Some(result) = cx.store.read(object, range.start, len, target, cx.out) {
            self.answer(pending.token(), Answer::Read(result));
        }
        pending
    }

    pub fn submit<A, O>(&self, cx: &mut Context<'_, A, O>, txn: Transaction) -> Pending {
        let pending = self.pending();
        cx.store.submit(txn, OnDurable::Call(pending.token()));
        pending
    }

    /// Waits until the scheduler allows a step of background work that moves about `bytes`. Without clients that is a
    /// later turn, so that a long job with cached metadata does not occupy the core.
    pub async fn take_turn(&self, class: Class, bytes: u64) {
        self.take_turn_unless(class, bytes, |_| false).await
    }

    /// The same, but if `is_urgent` holds, the step waits only for a later turn.
    pub async fn take_turn_unless(
        &self,
        class: Class,
        bytes: u64,
        is_urgent: impl FnOnce(&Context<'_>) -> bool + 'static,
    ) {
        let pending = self.pending();
        let token = pending.token();
        let ask = move |cx: &mut Context<'_>| match cx.has_clients() && !is_urgent(cx) {
            true => cx.out.push(Out::Background { class, bytes, step: Step::Call(token) }),
            false => cx.tasks.0.state.borrow_mut().yielded.push_back((cx.now.mono, token)),
        };
        self.with(ask).await;
        pending.await;
    }

    pub async fn sleep(&self, duration: Duration) {
        let (pending, until) = (self.pending(), self.now() + duration);
        self.0.state.borrow_mut().timers.insert((until, pending.token()));
        pending.await;
    }

    /// Sends a message to an OSD, which may be this one.
    pub fn send(&self, pg: PgId, to: OsdId, message: ChunkMessage) {
        self.0.state.borrow_mut().calls.push_back(Call::Send { pg, to, message });
    }

    /// Returns [`Reply::Failed`] if no reply comes in time or either OSD loses its session.
    pub async fn request(&self, pg: PgId, to: OsdId, request: Request) -> Reply {
        let pending = self.pending();
        let timeout = if matches!(request, Request::Get { .. }) { READ_TIMEOUT } else { TIMEOUT };
        let epoch = self.0.state.borrow().epoch;
        let sent = Sent { pg, to, epoch, deadline: self.now() + timeout };
        let id = RequestId { epoch, number: pending.token() };
        self.0.state.borrow_mut().requests.insert(pending.token(), sent);
        self.send(pg, to, ChunkMessage::Request(id, request));
        match pending.await {
            Answer::Reply(reply) => reply,
            other => unreachable!("a request is answered with {other:?}"),
        }
    }
}

/// The shard's side.
impl Io {
    /// Completes a call, unless its task has ended.
    pub fn answer(&self, token: Token, answer: Answer) {
        self.0.answers.reply(token, answer);
    }

    pub fn on_reply(&self, from: OsdId, id: RequestId, reply: Reply) {
        let is_meant = |sent: &Sent| (sent.to, sent.epoch) == (from, id.epoch);
        if self.0.state.borrow().requests.get(&id.number).is_some_and(is_meant) {
            self.answer(id.number, Answer::Reply(reply));
        }
    }

    /// Fails the requests whose time is up, and those that `loss` hits.
    pub fn fail_requests(&self, now: Instant, loss: Loss) {
        let has_failed = |(token, sent): &(&Token, &Sent)| {
            let id = RequestId { epoch: sent.epoch, number: **token };
            sent.deadline <= now || loss.hits(sent.to, sent.pg, id)
        };
        let state = self.0.state.borrow();
        let failed = state.requests.iter().filter(has_failed);
        let tokens: Vec<Token> = failed.map(|(token, _)| *token).collect();
        drop(state);
        tokens.into_iter().for_each(|token| self.answer(token, Answer::Reply(Reply::Failed)));
    }

    /// Sets the time and the map's epoch for what runs next, and ends the sleeps that are over.
    pub fn advance(&self, now: Instant, epoch: Epoch) {
        let mut state = self.0.state.borrow_mut();
        (state.now, state.epoch) = (now, epoch);
        drop(state);
        let is_over = |(at, _): &(Instant, Token)| *at <= now;
        while self.0.state.borrow().timers.first().is_some_and(is_over) {
            let Some((_, token)) = self.0.state.borrow_mut().timers.pop_first() else { break };
            self.answer(token, Answer::Done);
        }
    }

    /// Gives this turn to the task that has waited longest for one. Returns false if none waits.
    pub fn give_turn(&self) -> bool {
        let next = self.0.state.borrow_mut().yielded.pop_front();
        next.inspect(|(_, token)| self.answer(*token, Answer::Done)).is_some()
    }

    pub fn has_ready_tasks(&self) -> bool {
        self.0.tasks.has_ready_tasks()
    }

    pub fn wake_at(&self) -> Instant {
        let state = self.0.state.borrow();
        let firsts = state.timers.first().into_iter().chain(state.yielded.front());
        firsts.map(|(at, _)| *at).min().unwrap_or(Instant::NEVER)
    }

    /// Runs tasks until one makes a call. Returns `None` when all of them wait.
    pub fn next_call(&self) -> Option<Call> {
        loop {
            let call = self.0.state.borrow_mut().calls.pop_front();
            match call {
                // The job of a task that was cancelled must not run.
                Some(Call::Run(token, _)) if !self.0.answers.is_open(token) => {}
                Some(call) => return Some(call),
                None => self.0.tasks.run_one().then_some(())?,
            }
        }
    }

    /// Cancels the tasks of a PG.
    pub fn cancel(&self, pg: PgId) {
        self.0.tasks.cancel(|(of, _)| *of == Some(pg));
    }

    pub fn cancel_task(&self, task: TaskId) {
        self.0.tasks.cancel(|(_, number)| *number == task.0);
    }

    /// Drops all tasks and calls. They hold handles of their own, and would never be freed.
    pub fn shut_down(&self) {
        self.0.tasks.cancel(|_| true);
        drop(self.0.state.take());
    }
}

impl<All, One> Context<'_, All, One> {
    /// Has the tasks run when the calling part has returned. In the middle of a request they would see a write that is
    /// only partly logged.
    pub fn run_tasks_soon(&mut self) {
        self.defer(Action::Resume(Queue::Tasks));
    }
}

/// Runs `futures`, at most `limit` at a time, and passes each output and its future's index to
/// `take` as it arrives. The rest are cancelled when `take` returns false.
pub async fn for_each<F: Future>(
    futures: impl IntoIterator<Item = F>,
    limit: usize,
    mut take: impl FnMut(usize, F::Output) -> bool,
) {
    // `fuse` trusts a `Zip`, whose first part still advances after the end. `from_fn` hides it.
    let mut futures = futures.into_iter();
    let mut unstarted = std::iter::from_fn(|| futures.next()).enumerate().fuse();
    let mut running: Vec<(usize, Pin<Box<F>>)> = Vec::new();
    poll_fn(|context| {
        let mut at = 0;
        loop {
            if at == running.len() {
                let next = (at < limit).then(|| unstarted.next()).flatten();
                let Some((index, future)) = next else { break };
                running.push((index, Box::pin(future)));
            }
            let Poll::Ready(output) = running[at].1.as_mut().poll(context) else {
                at += 1;
                continue;
            };
            if !take(running.remove(at).0, output) {
                return Poll::Ready(());
            }
        }
        if running.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await
}

/// Runs two futures until one of them ends, and cancels the other.
pub async fn race(first: impl Future<Output = ()>, second: impl Future<Output = ()>) {
    let (mut first, mut second) = (pin!(first), pin!(second));
    poll_fn(|context| match first.as_mut().poll(context) {
        Poll::Pending => second.as_mut().poll(context),
        ready => ready,
    })
    .await
}

/// Runs `futures`, at most `limit` at a time, and returns their outputs in order.
pub async fn join<F: Future>(futures: impl IntoIterator<Item = F>, limit: usize) -> Vec<F::Output> {
    let mut outputs = Vec::new();
    let take = |index, output| {
        outputs.push((index, output));
        true
    };
    for_each(futures, limit, take).await;
    outputs.sort_unstable_by_key(|(index, _)| *index);
    outputs.into_iter().map(|(_, output)| output).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::PoolId;

    const PG: PgId = PgId { pool: PoolId(1), seed: 0 };

    fn run_until(io: &Io, seconds: u64) {
        io.advance(Instant::ZERO + Duration::from_secs(seconds), Epoch(5));
        assert!(io.next_call().is_none());
    }

    #[test]
    fn a_join_keeps_its_limit_and_its_order() {
        let (io, ends) = (Io::default(), Rc::new(RefCell::new(Vec::new())));
        let (handle, out) = (io.clone(), ends.clone());
        io.spawn(None, async move {
            let sleep = async |seconds| {
                handle.sleep(Duration::from_secs(seconds)).await;
                handle.now().since(Instant::ZERO).as_secs()
            };
            out.replace(join([5, 1, 2, 1].map(sleep), 2).await);
        });
        (0..=5).for_each(|seconds| run_until(&io, seconds));
        assert_eq!(*ends.borrow(), [5, 1, 3, 4]);
    }

    #[test]
    fn a_join_that_is_polled_often_leaves_its_ended_iterator_alone() {
        let mut numbers = 0u8..;
        {
            let futures = numbers.by_ref().zip([()]).map(|_| std::future::pending::<()>());
            let mut joined = pin!(join(futures, usize::MAX));
            let context = &mut std::task::Context::from_waker(std::task::Waker::noop());
            assert!((0..300).all(|_| joined.as_mut().poll(context).is_pending()));
        }
        assert_eq!(numbers.start, 2);
    }

    #[test]
    fn lost_replies_spare_later_requests_and_those_of_other_pgs_and_osds() {
        let id = |epoch, number| RequestId { epoch: Epoch(epoch), number };
        let loss = Loss::Replies { from: OsdId(2), pg: PG, last: id(5, 7) };
        let ids = [id(4, 9), id(5, 7), id(5, 8), id(6, 0)];
        assert_eq!(ids.map(|id| loss.hits(OsdId(2), PG, id)), [true, true, false, false]);
        assert!(!loss.hits(OsdId(3), PG, id(5, 7)));
        assert!(!loss.hits(OsdId(2), PgId { seed: 1, ..PG }, id(5, 7)));
    }

    #[test]
    fn a_reply_to_an_earlier_process_or_from_another_osd_is_ignored() {
        let (io, reply) = (Io::default(), Rc::new(RefCell::new(None)));
        run_until(&io, 0);
        let (handle, out) = (io.clone(), reply.clone());
        io.spawn(Some(PG), async move {
            let request = Request::Remove { chunks: Vec::new() };
            out.replace(Some(handle.request(PG, OsdId(2), request).await));
        });
        let Some(Call::Send { message: ChunkMessage::Request(id, _), .. }) = io.next_call() else {
            panic!("the task sends its request");
        };
        io.on_reply(OsdId(2), RequestId { epoch: Epoch(4), ..id }, Reply::Done);
        io.on_reply(OsdId(3), id, Reply::Done);
        io.on_reply(OsdId(2), id, Reply::Full);
        run_until(&io, 0);
        assert_eq!(*reply.borrow(), Some(Reply::Full));
    }
}
