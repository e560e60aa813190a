//! What daemons say of the images that they mirror. A status counts as long as its daemon watches
//! the object.

use super::mirror_images::{self, Image, images, state};
use super::mirror_peers::{Peer, direction};
use crate::call::{DONE, answer, found, stored};
use crate::{Answer, Call, Caller, Fail, errno};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use types::enc::{self, versioned};
use types::{AddrKind, Decode, Encode, EntityAddr, EntityName, Reader, UTime};

const OWN: &[u8] = b"status_global_";
const PEERS: &[u8] = b"remote_status_global_";

const UNKNOWN: u8 = 0;
const ERROR: u8 = 1;

/// `MirrorImageSiteStatus`. Replies embed its fields without a version, so those of a newer caller could not be returned
/// and are not kept. A daemon sends its status again every 30 seconds.
#[derive(Default)]
struct Status {
    /// Of the peer that tells it; empty for this cluster.
    mirror_uuid: Bytes,
    /// The larger, the better; but for [`ERROR`], which outdoes all.
    state: u8,
    description: Bytes,
    at: UTime,
    is_up: bool,
}

impl Status {
    fn put(&self, out: &mut Vec<u8>) {
        self.state.encode(out);
        self.description.encode(out);
        self.at.encode(out);
        self.is_up.encode(out);
    }
}
impl Decode for Status {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (version, mut r) = r.versioned("MirrorImageSiteStatus", 2)?;
        Ok(Self {
            mirror_uuid: if version < 2 { Bytes::new() } else { r.get()? },
            state: r.u8()?,
            description: r.get()?,
            at: r.get()?,
            is_up: r.bool()?,
        })
    }
}

/// As it is stored: with the daemon, and without the peer, whom the key names.
struct Told {
    by: Caller,
    status: Status,
}

impl Encode for Told {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| (self.by.name, self.by.addr).encode(out));
        versioned(out, 1, 1, |out| self.status.put(out));
    }
}
impl Decode for Told {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut by) = r.versioned("MirrorImageSiteStatusOnDisk", 1)?;
        let (name, addr): (EntityName, EntityAddr) = by.get()?;
        Ok(Self { by: anywhere(Caller { name, addr }), status: r.get()? })
    }
}

/// A client speaks either protocol; which one tells nothing of who it is.
fn anywhere(caller: Caller) -> Caller {
    Caller { addr: EntityAddr { kind: AddrKind::Any, ..caller.addr }, ..caller }
}

fn watchers(object: &mut Call<'_>) -> Result<Vec<Caller>, Fail> {
    Ok(object.watchers()?.into_iter().map(anywhere).collect())
}

fn own_key(global_id: &[u8]) -> Vec<u8> {
    [OWN, global_id].concat()
}
/// Keys of what peers say begin with this.
fn peers_key(global_id: &[u8]) -> Vec<u8> {
    [PEERS, global_id, b"_"].concat()
}

pub fn set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (global_id, status): (Bytes, Status) = input.get()?;
    let image = mirror_images::by_global_id(object, &global_id)?;
    // An image whose mirroring has just ended is no error of the daemon.
    if image.is_none_or(|image| ![state::ON, state::CREATING].contains(&image.state)) {
        return DONE;
    }
    let key = match &status.mirror_uuid[..] {
        b"" => own_key(&global_id),
        uuid => [&peers_key(&global_id), uuid].concat(),
    };
    let status = Status { at: object.now(), is_up: false, ..status };
    object.set(key, &Told { by: anywhere(object.caller()), status })?;
    DONE
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    remove_all(object, input.blob()?)?;
    DONE
}

pub fn remove_all(object: &mut Call<'_>, global_id: &[u8]) -> Result<(), Fail> {
    let prefix = peers_key(global_id);
    for (key, _) in object.pairs(&prefix, &prefix, u64::MAX)? {
        object.remove_value(key)?;
    }
    found(object.remove_value(own_key(global_id))).map(drop)
}

/// Of all whose daemons have gone.
pub fn remove_down(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let watchers = watchers(object)?;
    for prefix in [OWN, PEERS] {
        for (key, value) in object.pairs(prefix, prefix, u64::MAX)? {
            if !watchers.contains(&stored::<Told>(&value)?.by) {
                object.remove_value(key)?;
            }
        }
    }
    DONE
}

/// `MirrorImageStatus`: what this cluster says of an image, and what peers say.
struct Statuses {
    own: Option<Status>,
    peers: Vec<Status>,
}

impl Encode for Statuses {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 2, 1, |out| {
            match &self.own {
                Some(own) => own.put(out),
                None => Status::default().put(out),
            }
            self.own.is_some().encode(out);
            (self.peers.len() as u32).encode(out);
            for status in &self.peers {
                status.mirror_uuid.encode(out);
                status.put(out);
            }
        });
    }
}

impl Statuses {
    fn read(
        object: &Call<'_>,
        global_id: &[u8],
        watchers: &[Caller],
    ) -> Result<Option<Self>, Fail> {
        let told = |Told { by, status }| Status { is_up: watchers.contains(&by), ..status };
        let own = found(object.get(own_key(global_id)))?.map(told);
        let prefix = peers_key(global_id);
        let by_peer = |(key, value): &(Bytes, Bytes)| {
            Ok(Status { mirror_uuid: key.slice(prefix.len()..), ..told(stored(value)?) })
        };
        let peers = object.pairs(&prefix, &prefix, u64::MAX)?;
        let peers = peers.iter().map(by_peer).collect::<Result<Vec<_>, Fail>>()?;
        Ok((own.is_some() || !peers.is_empty()).then_some(Self { own, peers }))
    }

    /// One state for all, of the places that `towards` asks for. Peers from which nothing came make it
    /// unknown.
    fn summary(&self, towards: u8, expected: &BTreeSet<Bytes>) -> u8 {
        let own = self.own.as_ref().filter(|own| own.is_up).map(|own| own.state);
        if towards == direction::FROM_PEER {
            return own.unwrap_or(UNKNOWN);
        }
        let mut state = own.filter(|_| towards == direction::BOTH);
        let mut missing = expected.len();
        for status in &self.peers {
            missing = missing.saturating_sub(expected.contains(&status.mirror_uuid) as usize);
            let now = if status.is_up { status.state } else { UNKNOWN };
            state = Some(match state {
                _ if status.state == ERROR => ERROR,
                Some(ERROR) => ERROR,
                Some(before) => before.min(now),
                None => now,
            });
        }
        state.filter(|_| missing == 0).unwrap_or(UNKNOWN)
    }
}

pub fn get(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (global_id, watchers) = (input.blob()?, watchers(object)?);
    let statuses = Statuses::read(object, global_id, &watchers)?;
    answer(&statuses.ok_or(errno::ENOENT)?)
}

/// Output: images by id, and by id the statuses of those that have some.
pub fn list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let images = images(object, input.blob()?, input.u64()?)?;
    let watchers = watchers(object)?;
    let mut statuses = Vec::new();
    for (id, image) in &images {
        if let Some(status) = Statuses::read(object, &image.global_id, &watchers)? {
            statuses.push((id.clone(), status));
        }
    }
    let mut out = Vec::new();
    images.encode(&mut out);
    statuses.encode(&mut out);
    Ok(out)
}

/// Input: the peers of the pool; none from old clients. Output: how many images are in each state.
pub fn count(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let mut peers: Vec<Peer> = if input.is_empty() { Vec::new() } else { input.get()? };
    let first = peers.first().map_or(direction::FROM_PEER, |peer| peer.direction);
    peers.retain(|peer| peer.direction != direction::FROM_PEER);
    let is_mixed = peers.iter().any(|peer| peer.direction != first);
    let towards = if is_mixed { direction::BOTH } else { first };
    let expected = peers.into_iter().map(|peer| peer.mirror_uuid).collect();

    let watchers = watchers(object)?;
    let mut counts = BTreeMap::<u8, i32>::new();
    for (_, Image { global_id, .. }) in images(object, b"", u64::MAX)? {
        let statuses = Statuses::read(object, &global_id, &watchers)?;
        let statuses = statuses.unwrap_or(Statuses { own: None, peers: Vec::new() });
        *counts.entry(statuses.summary(towards, &expected)).or_default() += 1;
    }
    answer(&counts)
}

/// The daemon that has an image. ESTALE: it has gone.
fn instance(
    object: &Call<'_>,
    global_id: &[u8],
    watchers: &[Caller],
) -> Result<(EntityName, EntityAddr), Fail> {
    let Told { by, .. } = object.get(own_key(global_id))?;
    if watchers.contains(&by) { Ok((by.name, by.addr)) } else { Err(errno::ESTALE.into()) }
}

pub fn get_instance(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (global_id, watchers) = (input.blob()?, watchers(object)?);
    answer(&instance(object, global_id, &watchers)?)
}

/// Output: images with the id of the daemon that copies each, at most `max` of them.
pub fn list_instances(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (input.blob()?, input.u64()?);
    let watchers = watchers(object)?;
    let mut instances = Vec::new();
    for (id, image) in images(object, after, u64::MAX)? {
        if instances.len() as u64 >= max {
            break;
        }
        match instance(object, &image.global_id, &watchers) {
            Ok(instance) => instances.push((id, instance)),
            Err(Fail::Errno(_)) => {}
            Err(other) => return Err(other),
        }
    }
    answer(&instances)
}
