//! Dataset Management and Write Zeroes, which cost one request for each object and carry no data that would bound them.
//!
//! A host sends a whole queue of them at once. If all ran together, they would fill the core's client, and under a limit
//! none would end within the host's timeout. So those of one image take turns in a [`Line`].

use crate::presence::Pulse;
use futures_util::future::join_all;
use rbd::Cluster;
use rbd::io::{Disk, IoError};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Range;
use std::task::{Poll, Waker};
use std::time::Duration;

/// A long range is discarded in pieces of about this many objects.
const PIECE_OBJECTS: u64 = 32;
/// The most objects that the commands of a line work on at once.
const LINE_OBJECTS: u64 = 2 * PIECE_OBJECTS;
/// A command that has waited longer for its turn is returned to the host, which sends it again with a new timeout. One that
/// starts is never returned, so each turn is progress.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// The discards of one image on one core, which start in the order of their arrival.
#[derive(Default)]
pub struct Line(RefCell<State>);

#[derive(Default)]
struct State {
    /// The number of commands that have left `waiting`.
    started: u64,
    waiting: VecDeque<Option<Waker>>,
    /// The objects of the turns that have not ended.
    objects: u64,
}

/// A command may run until this is dropped.
pub struct Turn<'a> {
    line: &'a Line,
    objects: u64,
}

impl Line {
    /// Waits for the turn of a command. The future must be polled to its end, or the line stops.
    pub async fn enter<C: Cluster>(
        &self,
        disk: &Disk<C>,
        ranges: &[Range<u64>],
        pulse: &Pulse,
    ) -> Result<Turn<'_>, IoError> {
        let stripe = disk.stripe().await?;
        let objects = ranges.iter().map(|range| objects_of(range, stripe.unit)).sum::<u64>();
        self.take_turn(objects.clamp(1, PIECE_OBJECTS), pulse).await
    }

    async fn take_turn(&self, objects: u64, pulse: &Pulse) -> Result<Turn<'_>, IoError> {
        let (since, number) = (pulse.now(), self.0.borrow_mut().join());
        poll_fn(|context| {
            let state = &mut *self.0.borrow_mut();
            if number != state.started || state.objects + objects > LINE_OBJECTS {
                state.waiting[(number - state.started) as usize] = Some(context.waker().clone());
                return Poll::Pending;
            }
            state.waiting.pop_front();
            (state.started, state.objects) = (number + 1, state.objects + objects);
            state.wake_first();
            Poll::Ready(())
        })
        .await;
        let turn = Turn { line: self, objects };
        if pulse.now() - since > WAIT_MAX { Err(IoError::Abandoned) } else { Ok(turn) }
    }
}

impl State {
    /// Returns the number of the new command.
    fn join(&mut self) -> u64 {
        self.waiting.push_back(None);
        self.started + self.waiting.len() as u64 - 1
    }

    fn wake_first(&mut self) {
        self.waiting.front_mut().and_then(Option::take).into_iter().for_each(Waker::wake);
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let state = &mut *self.line.0.borrow_mut();
        state.objects -= self.objects;
        state.wake_first();
    }
}

/// Discards `ranges`, of which short ones go together.
pub async fn run<C: Cluster>(disk: &Disk<C>, ranges: &[Range<u64>]) -> Result<(), IoError> {
    let stripe = disk.stripe().await?;
    // Pieces end with object sets, so that whole objects are removed.
    let piece = disk.object_bytes() * stripe.count;
    let piece = piece.saturating_mul((PIECE_OBJECTS / stripe.count).max(1));
    let discard = async |range: &Range<u64>| {
        let mut at = range.start;
        while at < range.end {
            let next = (at - at % piece).saturating_add(piece).min(range.end);
            disk.discard(at, next - at).await?;
            at = next;
        }
        Ok(())
    };
    for batch in batches(ranges, stripe.unit) {
        // All are awaited also after an error, because a change must not be dropped.
        join_all(batch.iter().map(&discard)).await.into_iter().collect::<Result<(), IoError>>()?;
    }
    Ok(())
}

/// About how many objects the discard of a range works on at once.
fn objects_of(range: &Range<u64>, unit: u64) -> u64 {
    (range.end - range.start).div_ceil(unit).min(PIECE_OBJECTS)
}

/// Divides ranges into batches that work on no more objects than a piece has.
fn batches(mut ranges: &[Range<u64>], unit: u64) -> impl Iterator<Item = &[Range<u64>]> {
    std::iter::from_fn(move || {
        let mut objects = 0;
        let fitting = ranges.iter().take_while(|range| {
            objects += objects_of(range, unit);
            objects <= PIECE_OBJECTS
        });
        let count = fitting.count();
        ranges.split_off(..count).filter(|batch| !batch.is_empty())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use types::Instant;

    #[test]
    fn short_ranges_go_together_and_a_long_one_alone() {
        let ranges = [0..1, 10..310, 400..401, 500..501, 1000..9000, 600..601];
        assert_eq!(batches(&ranges, 10).map(<[_]>::len).collect::<Vec<_>>(), [3, 1, 1, 1]);
    }

    #[test]
    fn discards_take_turns_and_those_that_have_waited_long_are_returned() {
        let (line, pulse) = (Line::default(), Pulse::default());
        let mut commands = [32, 31, 32, 1, 1].map(|count| Box::pin(line.take_turn(count, &pulse)));
        let mut poll = |index: usize| commands[index].as_mut().now_or_never();
        let (first, second) = (poll(0).unwrap(), poll(1).unwrap());
        assert!(
            poll(2).is_none() && poll(3).is_none(),
            "a small command does not pass a large one"
        );
        drop(first);
        assert!(poll(3).is_none());
        let (third, fourth) = (poll(2).unwrap(), poll(3).unwrap());
        assert!(second.is_ok() && third.is_ok() && fourth.is_ok() && poll(4).is_none());
        pulse.advance(Instant::ZERO + 2 * WAIT_MAX, false);
        drop((second, third, fourth));
        assert!(matches!(poll(4), Some(Err(IoError::Abandoned))));
        assert_eq!(line.0.borrow().objects, 0);
    }
}
