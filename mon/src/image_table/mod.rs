//! The leader's soft state of [`crate::image_usage`].

pub mod selection;
pub mod surveys;
pub mod table;

use messenger::messages::image_counts::BatchId;
use std::collections::BTreeMap;
use surveys::Surveys;
use table::Table;
use types::OsdId;

#[derive(Debug, Default)]
pub struct ImageUsage {
    pub table: Table,
    pub surveys: Surveys,
    /// The batch that was added last, for each core. They arrive in order.
    pub(crate) added: BTreeMap<(OsdId, u16), BatchId>,
}
