//! What the first chunk of a push does to the copy of its object that is here. The rule is the same in every kind of pool.
//!
//! Old data are overwritten and not removed first, because the sender may turn out to have lost a block that is intact
//! here (`old_blocks.rs`).

use messenger::messages::peer::Chunk;

/// What the sender is going to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sent {
    /// It has no such object.
    Absence,
    /// What has changed since the version that this OSD had.
    Changes,
    /// All of the object, except for the holes that it names.
    Whole,
}

impl Sent {
    pub fn of(first: &Chunk) -> Self {
        match first {
            Chunk { absent: true, .. } => Self::Absence,
            Chunk { keep: true, .. } => Self::Changes,
            _ => Self::Whole,
        }
    }
}

/// What this OSD has of the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Old {
    /// Nothing that the push could keep.
    Nothing,
    /// A mixture of versions, which an earlier push has left.
    Mixed,
    /// One version that is not known to be the sender's.
    Outdated,
    /// The sender's version.
    Current,
}

/// The clone or outdated head from which the sender offers to make the object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Offered {
    Usable,
    /// None is offered, or it is not here as the sender has it.
    Unusable,
}

/// Whether the store has space for the new data beside the old.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Room {
    ForBoth,
    Short,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Situation {
    pub sent: Sent,
    pub old: Old,
    pub offered: Offered,
    pub room: Room,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Start {
    /// Nothing is stored, and the sender learns that the object is here.
    Decline,
    /// Nothing is stored, and the sender is asked for all of the object.
    RequestWhole,
    /// The object stays, and gets the changes.
    Update,
    /// The object becomes a copy of the one that is offered.
    ShareClone,
    /// The object loses all but its data, which are overwritten.
    Overwrite,
    /// The object is removed, and created empty.
    Recreate,
    Remove,
}

impl Start {
    /// Whether the object is no version of itself until the last chunk.
    pub fn gives_up_old_version(self) -> bool {
        matches!(self, Self::ShareClone | Self::Overwrite | Self::Recreate | Self::Remove)
    }
}

pub fn choose(Situation { sent, old, offered, room }: Situation) -> Start {
    match (sent, old, offered, room) {
        (Sent::Absence, ..) => Start::Remove,
        (_, Old::Current, ..) => Start::Decline,
        (_, _, Offered::Usable, _) => Start::ShareClone,
        (Sent::Changes, Old::Outdated, ..) => Start::Update,
        (Sent::Changes, ..) => Start::RequestWhole,
        (Sent::Whole, Old::Outdated | Old::Mixed, _, Room::ForBoth) => Start::Overwrite,
        (Sent::Whole, ..) => Start::Recreate,
    }
}

#[cfg(test)]
mod tests {
    use super::Offered::{Unusable, Usable};
    use super::Old::{Current, Mixed, Nothing, Outdated};
    use super::Room::{ForBoth, Short};
    use super::Sent::{Absence, Changes, Whole};
    use super::Start::{Decline, Overwrite, Recreate, Remove, RequestWhole, ShareClone, Update};
    use super::*;

    const OLD: [Old; 4] = [Nothing, Mixed, Outdated, Current];

    /// Each row has the start for each of [`OLD`].
    #[rustfmt::skip]
    const TABLE: [(Sent, Offered, Room, [Start; 4]); 12] = [
        (Absence, Unusable, ForBoth, [Remove; 4]),
        (Absence, Unusable, Short,   [Remove; 4]),
        (Absence, Usable,   ForBoth, [Remove; 4]),
        (Absence, Usable,   Short,   [Remove; 4]),
        (Changes, Unusable, ForBoth, [RequestWhole, RequestWhole, Update, Decline]),
        (Changes, Unusable, Short,   [RequestWhole, RequestWhole, Update, Decline]),
        (Changes, Usable,   ForBoth, [ShareClone, ShareClone, ShareClone, Decline]),
        (Changes, Usable,   Short,   [ShareClone, ShareClone, ShareClone, Decline]),
        (Whole,   Unusable, ForBoth, [Recreate, Overwrite, Overwrite, Decline]),
        (Whole,   Unusable, Short,   [Recreate, Recreate, Recreate, Decline]),
        (Whole,   Usable,   ForBoth, [ShareClone, ShareClone, ShareClone, Decline]),
        (Whole,   Usable,   Short,   [ShareClone, ShareClone, ShareClone, Decline]),
    ];

    #[test]
    fn every_situation_has_the_start_of_the_table() {
        for (sent, offered, room, starts) in TABLE {
            for (old, start) in OLD.into_iter().zip(starts) {
                let situation = Situation { sent, old, offered, room };
                assert_eq!(choose(situation), start, "{situation:?}");
            }
        }
    }
}
