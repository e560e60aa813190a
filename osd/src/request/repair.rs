//! Repairs what a request could not read, while the request has the lock on its object.

use crate::context::transfers::Trust;
use crate::context::{Action, PgContext, PgTask, Progress, Repaired};
use crate::pull;
use crate::repair::{BLOCK, Repair};
use seastore::{Backoff, ReadError};
use std::ops::Range;
use types::HObject;

/// What a request needs of its object.
#[derive(Debug, Clone)]
pub enum Need {
    Ranges(Vec<Range<u64>>),
    /// The block at this offset, which it writes in part.
    Edge(u64),
    /// A large value, or an xattr of the OSD.
    Values,
    /// A page of metadata that the device has refused. No other OSD has it, but the error may pass.
    Page,
    /// All of it, because an earlier repair has left it torn.
    Object,
}

/// Starts the repair for `job`, whose request has had `repairs` before. [`Progress::Repaired`]
/// follows.
pub fn start(cx: &mut PgContext<'_>, job: u64, object: HObject, need: Need, repairs: u8) {
    cx.spawn(async move |task| {
        // A device that fails again after a repair gets the time in which its error may pass.
        let repaired = match Backoff::pause_after(repairs) {
            Some(pause) => {
                if !pause.is_zero() {
                    task.io.sleep(pause).await;
                }
                run(&task, &object, need).await
            }
            None => Repaired::Failed,
        };
        let progress = Progress::Repaired(job, Box::new(repaired));
        task.with(|cx| cx.defer(Action::Progress(cx.pg.id(), progress))).await;
    });
}

pub fn is_refused_page(error: &ReadError) -> bool {
    matches!(error, ReadError::Metadata { error: Some(_), .. })
}

async fn run(task: &PgTask, object: &HObject, need: Need) -> Repaired {
    let (mut repair, mut datas) = (Repair::new(task, object), Vec::new());
    let result = match &need {
        Need::Ranges(ranges) => {
            let read_all = async {
                for range in ranges {
                    datas.push(repair.read_intact(range.clone()).await?);
                }
                Ok(())
            };
            read_all.await
        }
        Need::Edge(offset) => {
            repair.read(*offset..offset + BLOCK).await.map(|data| datas.push(data))
        }
        Need::Values => repair.check_values().await,
        Need::Page => Ok(()),
        Need::Object => {
            let others = task.with(|cx| Vec::from_iter(cx.pg.others())).await;
            let is_replaced = pull::replace(task, object, &others, Trust::SameVersion).await;
            return if is_replaced { Repaired::Data(datas) } else { Repaired::Failed };
        }
    };

    if result.as_ref().is_err_and(is_refused_page) {
        return Repaired::Data(Vec::new());
    }

    // The request may not need the value that is lost.
    let may_suffice = matches!(need, Need::Values) && repair.rewritten > 0;
    let lost = repair.lost.first().filter(|_| !may_suffice).map(|lost| &lost.error);
    if let Some(error) = result.as_ref().err().or(lost) {
        task.alarm(format!("no other replica has sent what {object} lacks: {error}")).await;
        return Repaired::Failed;
    }

    let Need::Edge(offset) = need else { return Repaired::Data(datas) };
    let object = object.clone();
    task.with(move |cx| cx.store.inner_mut().supply_edge(&object, offset, &datas[0])).await;
    if repair.rewritten > 0 { Repaired::Edge } else { Repaired::Data(Vec::new()) }
}
