//! `ceph nvmeof namespace`, also spelt `ns`. A change starts a task for a gateway ([`crate::nvmeof_service`]).

use super::{Done, change, check_room, chosen_subsystem, list, number, output, subsystem};
use crate::commands::table::Spec;
use crate::commands::{Args, Cx, Failure, Outcome, answer_json, errno};
use crate::nvmeof_service::state::{State, Volume};
use nvmeof_config::beacon::{Counters, NamespaceId, NewImage, Step};
use nvmeof_config::{NAMESPACE_ID_MAX, NAMESPACES_MAX, Namespace};
use serde_json::json;
use sha2::{Digest, Sha256};
use types::{Fsid, PoolId};

const NAME_BYTES_MAX: usize = 1024;

#[rustfmt::skip]
macro_rules! commands {
    ($($noun:literal),*) => { &[$(
        nvmeof!($noun "add", "rw", "serve an image, which --create-image creates", add,
            "nqn:String rbd_image_name:String rbd_pool:String,req=false rbd_data_pool:String,req=false \
             nsid:Int,req=false uuid:String,req=false create_image:Bool,req=false size:String,req=false \
             rbd_image_size:String,req=false block_size:Int,req=false read_only:Bool,req=false \
             rados_namespace:String,req=false"),
        nvmeof!($noun "del", "rw", "stop serving an image, which is kept", delete,
            "nqn:String nsid:Int force:Bool,req=false"),
        nvmeof!($noun "resize", "rw", "grow the image of a namespace", resize,
            "nqn:String nsid:Int rbd_image_size:String"),
        nvmeof!($noun "list", "r", "list namespaces", show,
            "nqn:String,req=false nsid:Int,req=false uuid:String,req=false"),
        nvmeof!($noun "get", "r", "show a namespace", get, "nqn:String nsid:Int"),
        nvmeof!($noun "get_io_stats", "r", "count the commands of a namespace on all gateways", statistics,
            "nqn:String nsid:Int"),
    )*] };
}
pub const COMMANDS: &[Spec] = commands!("namespace", "ns");

fn add(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |cx, state| {
        let (nqn, _) = subsystem(state, args)?;
        let (asked_number, asked_uuid) = (number(args, "nsid", NAMESPACE_ID_MAX)?, uuid(args)?);
        let mut new = volume(cx, args)?;
        let create = new_image(cx, args, new.namespace.block_bytes)?;
        let place = |it: &Volume| {
            (it.namespace.pool, it.namespace.rados_namespace.clone(), it.image_name.clone())
        };
        let wanted = place(&new);
        let mut volumes = state.volumes.iter();
        let id = match volumes.find(|(_, it)| it.image_name == wanted.2 && place(it) == wanted) {
            Some((id, Volume { namespace: old, .. })) => {
                let is_repeated = id.subsystem == nqn
                    && !matches!(state.step(id), Some(Step::Release { .. }))
                    && asked_number.is_none_or(|number| number == id.number)
                    && asked_uuid.is_none_or(|uuid| uuid == old.uuid)
                    && old.block_bytes == new.namespace.block_bytes
                    && old.read_only == new.namespace.read_only;
                if !is_repeated {
                    let text = format!("image {} is in use as {id}", new.image_name);
                    return Err(Failure::new(errno::EBUSY, text));
                }
                let id = id.clone();
                if state.step(&id).is_none() {
                    check_gateway(cx)?;
                    state.start(&id, Step::Identify { name: new.image_name });
                }
                id
            }
            None => {
                let id = free_id(state, &nqn, asked_number)?;
                let uuid = asked_uuid.unwrap_or_else(|| new_uuid(cx, state));
                if let Some((other, _)) =
                    state.volumes.iter().find(|(_, it)| it.namespace.uuid == uuid)
                {
                    let text = format!("{other} has the UUID {}", Fsid(uuid));
                    return Err(Failure::new(errno::EEXIST, text));
                }
                check_gateway(cx)?;
                new.namespace.uuid = uuid;
                state.volumes.insert(id.clone(), new);
                state.start(&id, Step::Inspect { create });
                id
            }
        };
        let done = Done::new(format!("Adding namespace {} to {nqn}", id.number));
        let field = Some(("nsid", id.number.into()));
        let remark = warnings(state, &id, asked_uuid);
        cx.services.nvmeof.awaited.push(id);
        Ok(Done { field, remark, ..done })
    })
}

/// Warns of the identifiers of a new namespace under which hosts may know another image.
fn warnings(state: &State, id: &NamespaceId, uuid: Option<[u8; 16]>) -> String {
    if state.served(id).is_some() {
        return String::new();
    }
    let of_id = state.history.has_id(id).then(|| {
        format!(
            "warning: {id} may have been another image before. A host that has been away since then sends its queued \
             writes to this image when it reconnects; run `nvme disconnect` on it first, or delete this namespace and \
             add it without --nsid"
        )
    });
    let of_uuid = uuid.map(Fsid).filter(|uuid| state.history.may_have_uuid(*uuid)).map(|uuid| {
        format!(
            "warning: another image may have had the UUID {uuid}, and hosts take this one for it"
        )
    });
    Vec::from_iter(of_id.into_iter().chain(of_uuid)).join("\n")
}

/// The volume that the arguments describe, without a UUID.
fn volume(cx: &Cx<'_>, args: &Args) -> Result<Volume, Failure> {
    let image_name = args.need("rbd_image_name")?;
    let rados_namespace = args.text("rados_namespace").unwrap_or_default();
    let is_bad = |name: &str| name.len() > NAME_BYTES_MAX || name.contains(['/', '@']);
    if image_name.is_empty() || is_bad(&image_name) || is_bad(&rados_namespace) {
        return Err(Failure::invalid(format!(
            "give the name of an image alone, and its place with --rbd-pool and --rados-namespace, unlike '{image_name}'"
        )));
    }
    let block_bytes = match args.int("block_size")?.unwrap_or(512) {
        bytes @ (512 | 4096) => bytes as u32,
        other => {
            return Err(Failure::invalid(format!(
                "block_size must be 512 or 4096, and not {other}"
            )));
        }
    };
    let namespace = Namespace {
        pool: pool(cx, &args.text("rbd_pool").unwrap_or_else(|| "rbd".into()))?,
        rados_namespace,
        image_id: String::new(),
        uuid: [0; 16],
        block_bytes,
        size_bytes: 0,
        read_only: args.flag("read_only"),
        is_finely_striped: false,
    };
    Ok(Volume { namespace, image_name, features: 0 })
}

fn pool(cx: &Cx<'_>, name: &str) -> Result<i64, Failure> {
    let id = cx.services.osd.view().pool_id(name);
    id.map(|id| id.0).ok_or_else(|| Failure::not_found(format!("there is no pool '{name}'")))
}

fn new_image(cx: &Cx<'_>, args: &Args, block_bytes: u32) -> Result<Option<NewImage>, Failure> {
    let data_pool = args.text("rbd_data_pool").map(|name| pool(cx, &name)).transpose()?;
    match (args.flag("create_image"), args.text("size"), args.text("rbd_image_size")) {
        (false, None, None) if data_pool.is_none() => Ok(None),
        (false, ..) => Err(Failure::invalid("a size and a data pool need --create-image")),
        (true, Some(text), None) | (true, None, Some(text)) => {
            Ok(Some(NewImage { size_bytes: size(&text, block_bytes)?, data_pool }))
        }
        (true, ..) => Err(Failure::invalid("--create-image needs one size")),
    }
}

/// Reads `10G`, `10GB` or `10GiB`, which are all powers of 1024. A bare number counts MiB, as in Ceph.
fn size(text: &str, block_bytes: u32) -> Result<u64, Failure> {
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let power = match unit {
        "" => Some(2),
        "B" => Some(0),
        _ => ["K", "M", "G", "T", "P"].into_iter().zip(1..).find_map(|(letter, power)| {
            matches!(unit.strip_prefix(letter)?, "" | "B" | "iB").then_some(power)
        }),
    };
    let bytes = digits.parse::<u64>().ok().zip(power);
    let bytes = bytes.and_then(|(count, power)| count.checked_mul(1024u64.pow(power)));
    bytes.filter(|bytes| *bytes > 0 && bytes.is_multiple_of(block_bytes.into())).ok_or_else(|| {
        let form = format!("a size looks like 100G and is a multiple of {block_bytes} bytes");
        Failure::invalid(format!("{form}, unlike '{text}'"))
    })
}

fn uuid(args: &Args) -> Result<Option<[u8; 16]>, Failure> {
    let parse = |text: String| match Fsid::parse(&text) {
        Some(Fsid(bytes)) if bytes != [0; 16] => Ok(bytes),
        _ => Err(Failure::invalid(format!("'{text}' is not a UUID"))),
    };
    args.text("uuid").map(parse).transpose()
}

/// A UUID in the form of version 4. The cluster's own random ID and the number of the task make it unique.
fn new_uuid(cx: &Cx<'_>, state: &State) -> [u8; 16] {
    let source = format!("{} {} {:?}", cx.services.mon.map.fsid, state.last_task, cx.now.wall);
    let mut bytes: [u8; 16] = Sha256::digest(source)[..16].try_into().expect("16 bytes");
    (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
    bytes
}

/// The ID that was asked for, or the lowest one that no host has seen.
fn free_id(state: &State, nqn: &str, asked: Option<u32>) -> Result<NamespaceId, Failure> {
    check_room(state.volumes.len(), NAMESPACES_MAX as usize, "namespaces in all subsystems")?;
    let id = |number| NamespaceId { subsystem: nqn.to_owned(), number };
    let count = state.volumes.range(id(0)..=id(u32::MAX)).count();
    let max = state.subsystems[nqn].namespaces_max as usize;
    check_room(count, max, "namespaces in this subsystem")?;
    let mut lowest = state.history.first_unused(nqn, 1);
    while state.volumes.contains_key(&id(lowest)) {
        lowest = state.history.first_unused(nqn, lowest + 1);
    }
    match id(asked.unwrap_or(lowest)) {
        id if id.number > NAMESPACE_ID_MAX => {
            let text = format!("{nqn} has used all namespace IDs; create another subsystem");
            Err(Failure::new(errno::ENOSPC, text))
        }
        id if state.volumes.contains_key(&id) => {
            Err(Failure::new(errno::EEXIST, format!("{id} exists")))
        }
        id => Ok(id),
    }
}

fn check_gateway(cx: &Cx<'_>) -> Result<(), Failure> {
    let text = "this needs a gateway that is up and reaches the OSDs: start `kermes nvmeof`";
    let may_work = cx.services.nvmeof.gateways.may_work();
    may_work.then_some(()).ok_or_else(|| Failure::new(errno::EAGAIN, text))
}

fn id_of(state: &State, args: &Args) -> Result<NamespaceId, Failure> {
    args.need("nsid")?;
    let number = number(args, "nsid", NAMESPACE_ID_MAX)?.unwrap_or_default();
    Ok(NamespaceId { subsystem: subsystem(state, args)?.0, number })
}

fn served<'a>(state: &'a State, args: &Args) -> Result<(NamespaceId, &'a Volume), Failure> {
    let id = id_of(state, args)?;
    let volume =
        state.served(&id).ok_or_else(|| Failure::not_found(format!("there is no {id}")))?;
    Ok((id, volume))
}

fn busy(id: &NamespaceId) -> Failure {
    Failure::new(errno::EBUSY, format!("a gateway is still working on {id}; try again"))
}

fn delete(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |cx, state| {
        let id = id_of(state, args)?;
        let done = Done::new(format!("Deleting namespace {} from {}", id.number, id.subsystem));
        let exists = state.volumes.contains_key(&id);
        release(cx, state, Vec::from_iter(exists.then_some(id)))?;
        Ok(done.remark_if(!exists, "it does not exist"))
    })
}

/// Removes volumes, and makes the command wait until their images are released.
pub(super) fn release(
    cx: &mut Cx<'_>,
    state: &mut State,
    ids: Vec<NamespaceId>,
) -> Result<(), Failure> {
    let is_busy = |id: &&NamespaceId| !matches!(state.step(id), None | Some(Step::Release { .. }));
    if let Some(id) = ids.iter().find(is_busy).filter(|_| check_gateway(cx).is_ok()) {
        return Err(busy(id));
    }
    ids.iter().for_each(|id| state.release(id));
    cx.services.nvmeof.awaited.extend(ids.into_iter().filter(|id| state.tasks.contains_key(id)));
    Ok(())
}

fn resize(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    change(cx, args, |cx, state| {
        let (id, Volume { namespace, .. }) = served(state, args)?;
        let text = args.need("rbd_image_size")?;
        let (old, size_bytes) = (namespace.size_bytes, size(&text, namespace.block_bytes)?);
        let done =
            Done::new(format!("Resizing namespace {} in {} to {text}", id.number, id.subsystem));
        let step = Step::Grow { size_bytes };
        match state.step(&id) {
            Some(running) if *running == step => {}
            Some(_) => return Err(busy(&id)),
            None if size_bytes == old => return Ok(done),
            None if size_bytes < old => {
                let advice = "only `rbd resize --allow-shrink` shrinks it";
                return Err(Failure::invalid(format!("{id} has {old} bytes; {advice}")));
            }
            None => {
                check_gateway(cx)?;
                state.start(&id, step);
            }
        }
        cx.services.nvmeof.awaited.push(id);
        Ok(done)
    })
}

fn get(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    served(cx.services.nvmeof.view(), args)?;
    show(cx, args)
}

fn show(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let (state, map) = (cx.services.nvmeof.view(), cx.services.osd.map());
    let (nqn, uuid) = (chosen_subsystem(state, args)?, uuid(args)?);
    let number = number(args, "nsid", NAMESPACE_ID_MAX)?;
    let shown = state.volumes.iter().filter(|(id, volume)| {
        nqn.as_ref().is_none_or(|nqn| *nqn == id.subsystem)
            && number.is_none_or(|number| number == id.number)
            && uuid.is_none_or(|uuid| uuid == volume.namespace.uuid)
            && cx.viewer.sees(map, PoolId(volume.namespace.pool), &volume.namespace.rados_namespace)
    });
    let rows = shown.map(|(id, Volume { namespace, image_name, .. })| {
        json!({
            "nsid": id.number,
            "ns_subsystem_nqn": id.subsystem,
            "uuid": Fsid(namespace.uuid).to_string(),
            "rbd_pool_name": map.pool_name(PoolId(namespace.pool)),
            "rados_namespace_name": namespace.rados_namespace,
            "rbd_image_name": image_name,
            "rbd_image_size": namespace.size_bytes,
            "block_size": namespace.block_bytes,
            "read_only": namespace.read_only,
            "auto_visible": true,
            "hosts": [],
            "state": match state.step(id) {
                None | Some(Step::Grow { .. } | Step::Identify { .. }) => "served",
                Some(Step::Inspect { .. } | Step::Prepare) => "adding",
                Some(Step::Release { .. }) => "removing",
            },
        })
    });
    let columns = [
        ("SUBSYSTEM", "ns_subsystem_nqn"),
        ("NSID", "nsid"),
        ("POOL", "rbd_pool_name"),
        ("RADOS NAMESPACE", "rados_namespace_name"),
        ("IMAGE", "rbd_image_name"),
        ("SIZE", "rbd_image_size"),
        ("BLOCK", "block_size"),
        ("READ-ONLY", "read_only"),
        ("STATE", "state"),
        ("UUID", "uuid"),
    ];
    list(args, vec![("namespaces", rows.collect())], &columns)
}

/// The counts of each gateway begin when it starts. A tick is a nanosecond.
fn statistics(cx: &mut Cx<'_>, args: &Args) -> Outcome {
    let service = &cx.services.nvmeof;
    let ((id, volume), mut sum) = (served(service.view(), args)?, Counters::default());
    let details = service.gateways.beacons().filter_map(|beacon| beacon.details.as_ref());
    let counters = details.flat_map(|details| &details.counters).filter(|(of, _)| *of == id);
    counters.for_each(|(_, counters)| sum += *counters);
    let fields = vec![
        ("subsystem_nqn", id.subsystem.into()),
        ("nsid", id.number.into()),
        ("uuid", Fsid(volume.namespace.uuid).to_string().into()),
        ("tick_rate", 1_000_000_000.into()),
        ("bytes_read", sum.reads.bytes.into()),
        ("num_read_ops", sum.reads.commands.into()),
        ("bytes_written", sum.writes.bytes.into()),
        ("num_write_ops", sum.writes.commands.into()),
        ("bytes_unmapped", sum.discards.bytes.into()),
        ("num_unmap_ops", sum.discards.commands.into()),
        ("read_latency_ticks", sum.reads.nanoseconds.into()),
        ("write_latency_ticks", sum.writes.nanoseconds.into()),
        ("unmap_latency_ticks", sum.discards.nanoseconds.into()),
        ("num_errors", sum.errors.into()),
    ];
    answer_json(args, output(fields))
}
