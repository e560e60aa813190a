//! Snapshots of pools, by command and by POOLOP.

use super::pool::find;
use super::table::{Spec, cmd};
use super::{Args, Cx, Failure, Outcome, Reply, errno};
use crate::osd_service::snaps::SnapRefused;
use crate::services::Services;
use messenger::messages::PoolOp;
use messenger::messages::pool::pool_op as code;
use types::PoolId;
use types::time::Now;

pub const COMMANDS: &[Spec] = &[
    cmd(
        "osd pool mksnap",
        "pool:Poolname snap:String",
        "osd",
        "rw",
        "create a snapshot of a pool",
        make,
    ),
    cmd(
        "osd pool rmsnap",
        "pool:Poolname snap:String",
        "osd",
        "rw",
        "remove a snapshot of a pool",
        remove,
    ),
];

fn make(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (pool, snap) = (args.need("pool")?, args.need("snap")?);
    let id = find(cx, &pool)?;
    check_no_file_system(cx.services, id)?;
    let made = cx.services.osd.make_snap(id, &snap, cx.now.wall);
    Ok(Reply::status(match made.map_err(|refused| failure(refused, &pool))? {
        true => format!("created pool {pool} snap {snap}"),
        false => format!("pool {pool} snap {snap} already exists"),
    }))
}

fn remove(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (pool, snap) = (args.need("pool")?, args.need("snap")?);
    let id = find(cx, &pool)?;
    let removed = cx.services.osd.remove_snap(id, &snap);
    Ok(Reply::status(match removed.map_err(|refused| failure(refused, &pool))? {
        true => format!("removed pool {pool} snap {snap}"),
        false => format!("pool {pool} snap {snap} does not exist"),
    }))
}

fn failure(refused: SnapRefused, pool: &str) -> Failure {
    match refused {
        SnapRefused::OtherKind => {
            Failure::invalid(format!("pool {pool} is in unmanaged snaps mode"))
        }
        refused => Failure::new(code_of(refused), format!("pool {pool} has no such snapshot")),
    }
}

fn code_of(refused: SnapRefused) -> i32 {
    match refused {
        SnapRefused::OtherKind => errno::EINVAL,
        SnapRefused::NoneMade => errno::EOPNOTSUPP,
        SnapRefused::NotMade => errno::ENOENT,
    }
}

/// A file system numbers its snapshots itself. Removing another snapshot with the same ID would trim its data.
fn check_no_file_system(s: &Services, pool: PoolId) -> Result<(), Failure> {
    let Some(fs) = s.fs.view().user_of_pool(pool) else { return Ok(()) };
    let text = format!("pool {pool} can only have the snapshots of its file system '{}'", fs.name);
    Err(Failure::new(errno::EOPNOTSUPP, text))
}

/// Carries out a POOLOP about snapshots. The answer's data are the id of a snapshot that the client manages.
pub fn pool_op(s: &mut Services, now: Now, op: &PoolOp) -> Result<Option<u64>, Failure> {
    let refuse = |refused| Failure::new(code_of(refused), "");
    if !s.osd.view().pools.contains_key(&op.pool) {
        return Err(Failure::not_found(""));
    }
    check_no_file_system(s, op.pool)?;
    match op.op {
        code::CREATE_SNAP => s.osd.make_snap(op.pool, &op.name, now.wall).map(|_| None),
        code::DELETE_SNAP => s.osd.remove_snap(op.pool, &op.name).map(|_| None),
        code::CREATE_UNMANAGED_SNAP => s.osd.make_managed_snap(op.pool).map(Some),
        code::DELETE_UNMANAGED_SNAP => s.osd.remove_managed_snap(op.pool, op.snap).map(|()| None),
        _ => return Err(Failure::new(errno::EOPNOTSUPP, "")),
    }
    .map_err(refuse)
}
