//! The objects that wait for a visit of the sweep, and which of them comes next.

use super::backlog::Backlog;
use super::walk::Walk;
use std::collections::VecDeque;

/// Why a batch starts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// Scattered data has been read repeatedly.
    Reads,
    Rest,
    Load,
}

#[derive(Default)]
pub(super) struct Agenda {
    /// Objects whose scattered data is read repeatedly.
    pub requested: VecDeque<Walk>,
    pub backlog: Backlog,
    /// The range that was taken from the backlog, and its number of overwritten blocks.
    current: Option<(Walk, u64)>,
    /// A walk over all objects, at rest. It finds what the backlog has forgotten, as it does at a restart.
    survey: Option<Walk>,
    /// Objects that the survey has passed may have become scattered, so another one follows.
    repeats_survey: bool,
    /// Under load, one block may be gathered for each that was overwritten.
    pub credit: i64,
}

impl Agenda {
    pub fn blocks(&self) -> u64 {
        self.backlog.blocks() + self.current.as_ref().map_or(0, |(_, blocks)| *blocks)
    }

    pub fn request_survey(&mut self) {
        let survey = self.survey.get_or_insert_with(Walk::of_large_objects);
        self.repeats_survey = survey.position() > 0;
    }

    pub fn has_work_at_rest(&self) -> bool {
        self.current.is_some() || !self.backlog.is_empty() || self.survey.is_some()
    }

    pub fn walk(&mut self, reason: Reason) -> Option<&mut Walk> {
        if reason == Reason::Reads {
            return self.requested.front_mut();
        }
        if self.current.is_none() {
            self.current = self.backlog.take();
            self.credit = self.credit.min(0) + self.current.as_ref().map_or(0, |(_, n)| *n as i64);
        }
        let survey = self.survey.as_mut().filter(|_| reason == Reason::Rest);
        self.current.as_mut().map(|(walk, _)| walk).or(survey)
    }

    pub fn end_walk(&mut self, reason: Reason) {
        match reason {
            Reason::Reads => drop(self.requested.pop_front()),
            _ if self.current.is_some() => self.current = None,
            _ => {
                self.survey = std::mem::take(&mut self.repeats_survey).then(Walk::of_large_objects)
            }
        }
    }
}
