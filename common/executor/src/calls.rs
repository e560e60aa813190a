//! Calls from tasks to the owner of their executor: each waits under a token until the owner supplies its reply.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use types::FixedMap;

/// Identifies one call. No call has the token 0.
pub type Token = u64;

/// The open calls, whose replies have the type `R`. Clones are handles to the same table.
pub struct Calls<R>(Rc<RefCell<Table<R>>>);

struct Table<R> {
    last_token: Token,
    open: FixedMap<Token, Call<R>>,
}

enum Call<R> {
    Waiting(Option<Waker>),
    Replied(R),
}

/// An open call, which completes with its reply. Dropping it closes the call.
pub struct Pending<R> {
    calls: Calls<R>,
    token: Token,
}

impl<R> Default for Calls<R> {
    fn default() -> Self {
        Self(Rc::new(RefCell::new(Table { last_token: 0, open: FixedMap::default() })))
    }
}

impl<R> Clone for Calls<R> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<R> Calls<R> {
    /// Returns a number that this table has not returned before.
    pub fn next_token(&self) -> Token {
        let mut table = self.0.borrow_mut();
        table.last_token += 1;
        table.last_token
    }

    pub fn begin(&self) -> Pending<R> {
        let token = self.next_token();
        self.0.borrow_mut().open.insert(token, Call::Waiting(None));
        Pending { calls: self.clone(), token }
    }

    pub fn is_open(&self, token: Token) -> bool {
        self.0.borrow().open.contains_key(&token)
    }

    /// Completes a call, unless it is closed or has its reply already.
    pub fn reply(&self, token: Token, reply: R) {
        if let Some(call) = self.0.borrow_mut().open.get_mut(&token)
            && let Call::Waiting(waker) = call
        {
            waker.take().into_iter().for_each(Waker::wake);
            *call = Call::Replied(reply);
        }
    }
}

impl<R> Pending<R> {
    pub fn token(&self) -> Token {
        self.token
    }
}

impl<R> Future for Pending<R> {
    type Output = R;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<R> {
        let open = &mut self.calls.0.borrow_mut().open;
        if let Some(Call::Replied(reply)) = open.remove(&self.token) {
            return Poll::Ready(reply);
        }
        open.insert(self.token, Call::Waiting(Some(context.waker().clone())));
        Poll::Pending
    }
}

impl<R> Drop for Pending<R> {
    fn drop(&mut self) {
        self.calls.0.borrow_mut().open.remove(&self.token);
    }
}
