//! Reference counts, stored relative to two counters of the group.
//! docs/design/0003-seastore.md#references
//!
//! A clone adds a reference to nearly the same blocks as the clone before it, and a trim removes
//! one from nearly the same blocks as the trim before it. So those blocks *follow* a counter, and
//! the change is made there.
//!
//! Which counters a block follows, and their values, affect only the size of a group and of its
//! changes. [`Counters::count`] finds a representation of any number of references for any choice.

/// The highest number of references. A block that has reached it is never given up: its number is
/// not known.
pub(super) const REFS_STUCK: u16 = u16::MAX;

/// Whether blocks gain a reference or lose one. Its value is the bit of its counter in
/// [`Count::follows`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Add = 1,
    Remove = 2,
}

pub(super) const FOLLOWS_BOTH: u8 = Step::Add as u8 | Step::Remove as u8;

impl Step {
    pub(super) fn apply(self, refs: u16) -> u16 {
        match self {
            _ if refs == REFS_STUCK => refs,
            Self::Add => refs + 1,
            Self::Remove => refs.saturating_sub(1),
        }
    }

    /// The counters that a block follows after a step of its group, which has or has not included
    /// it.
    pub(super) fn follows(self, before: u8, is_included: bool) -> u8 {
        if is_included { before | self as u8 } else { before & !(self as u8) }
    }
}

/// The references of one block, as they are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Count {
    /// One bit for each [`Step`] whose counter applies.
    pub follows: u8,
    /// What is added to those counters, modulo 2^16.
    pub offset: u16,
}

impl Count {
    /// That of a block which all sharers of the group have. It takes no space.
    pub const USUAL: Self = Self { follows: FOLLOWS_BOTH, offset: 0 };

    pub fn decode(stored: Option<[u8; 3]>) -> Self {
        stored.map_or(Self::USUAL, |[follows, low, high]| Self {
            follows,
            offset: u16::from_le_bytes([low, high]),
        })
    }

    pub fn encode(self) -> Option<[u8; 3]> {
        let [low, high] = self.offset.to_le_bytes();
        (self != Self::USUAL).then_some([self.follows, low, high])
    }
}

/// Both wrap around.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Counters {
    pub added: u16,
    pub removed: u16,
}

impl Default for Counters {
    fn default() -> Self {
        Self::with_usual(1)
    }
}

impl Counters {
    /// Those with which [`Count::USUAL`] stands for `refs` references.
    pub fn with_usual(refs: u16) -> Self {
        Self { added: refs, removed: 0 }
    }

    #[inline(always)]
    pub fn refs(self, count: Count) -> u16 {
        let part = |step: Step, value: u16| if count.follows & step as u8 != 0 { value } else { 0 };
        let added = count.offset.wrapping_add(part(Step::Add, self.added));
        added.wrapping_sub(part(Step::Remove, self.removed))
    }

    /// The count that stands for `refs` references.
    pub fn count(self, refs: u16, follows: u8) -> Count {
        Count { follows, offset: refs.wrapping_sub(self.refs(Count { follows, offset: 0 })) }
    }

    /// The count of a block that is written, or whose references change while most others keep
    /// theirs.
    #[inline]
    pub fn recount(self, had: Option<Count>, refs: u16) -> Count {
        match had {
            Some(had) if refs == self.refs(had) => had,
            _ if refs == self.refs(Count::USUAL) => Count::USUAL,
            // The next clone will have a new block, and the next to be trimmed does not.
            None => self.count(refs, Step::Add as u8),
            // The next clone will not have a block that was overwritten.
            Some(had) => self.count(refs, Step::Add.follows(had.follows, refs > self.refs(had))),
        }
    }

    /// Moves the counter of `step`: by one, or so that [`Count::USUAL`] stands for `usual`
    /// references.
    pub fn advance(&mut self, step: Step, usual: Option<u16>) {
        let Self { added, removed } = *self;
        match step {
            Step::Add => {
                self.added = usual.map_or(added.wrapping_add(1), |refs| removed.wrapping_add(refs))
            }
            Step::Remove => {
                self.removed =
                    usual.map_or(removed.wrapping_add(1), |refs| added.wrapping_sub(refs))
            }
        }
    }
}
