//! Mirroring of a pool to other clusters: whether there is any, and with whom. The object `rbd_mirroring` holds
//! it, and what `mirror_images.rs` and `mirror_status.rs` add.

use crate::call::{DONE, answer, found, stored};
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::enc::{self, Body, Newer};
use types::{Decode, Encode, Reader, UTime};

const UUID: &str = "mirror_uuid";
const MODE: &str = "mirror_mode";
const REMOTE_NAMESPACE: &str = "remote_namespace";
const PEER: &str = "mirror_peer_";

mod mode {
    pub const NONE: u32 = 0;
    /// Images that users choose.
    pub const IMAGE: u32 = 1;
    /// All that have a journal.
    pub const POOL: u32 = 2;
    /// None of the default namespace, whose object holds the peers for the other namespaces.
    pub const INIT_ONLY: u32 = 3;
}

/// From where to where images go.
pub mod direction {
    pub const FROM_PEER: u8 = 0;
    pub const TO_PEER: u8 = 1;
    pub const BOTH: u8 = 2;
}

/// `MirrorPeer`.
#[derive(Clone, Default)]
pub struct Peer {
    pub uuid: Bytes,
    /// The name of its cluster.
    pub site: Bytes,
    pub direction: u8,
    /// By this name the mirroring daemon logs in there.
    pub client: Bytes,
    /// How the peer's pool calls itself.
    pub mirror_uuid: Bytes,
    pub last_seen: UTime,
    newer: Newer,
}

impl Encode for Peer {
    fn encode(&self, out: &mut Vec<u8>) {
        self.newer.encode(out, 2, 1, |out| {
            self.uuid.encode(out);
            self.site.encode(out);
            self.client.encode(out);
            (-1i64).encode(out); // a pool, of which old clients knew
            self.direction.encode(out);
            self.mirror_uuid.encode(out);
            self.last_seen.encode(out);
        });
    }
}
impl Decode for Peer {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let mut r = Body::open(r, "MirrorPeer", 2)?;
        let (uuid, site, client, _pool) = (r.get()?, r.get()?, r.get()?, r.i64()?);
        let peer = Self { uuid, site, client, direction: direction::BOTH, ..Self::default() };
        if r.version < 2 {
            return Ok(peer);
        }
        Ok(Self {
            direction: r.u8()?,
            mirror_uuid: r.get()?,
            last_seen: r.get()?,
            newer: r.into_newer(),
            ..peer
        })
    }
}

impl Peer {
    fn key(uuid: &[u8]) -> Vec<u8> {
        [PEER.as_bytes(), uuid].concat()
    }
    fn write(&self, object: &mut Call<'_>) -> Answer {
        object.set(Self::key(&self.uuid), self)?;
        DONE
    }
    fn all(object: &Call<'_>) -> Result<Vec<Self>, Fail> {
        object.pairs_with(PEER)?.iter().map(|(_, value)| stored(value)).collect()
    }
    fn check(&self) -> Result<(), Fail> {
        let has_client = match self.direction {
            direction::TO_PEER => true,
            direction::FROM_PEER | direction::BOTH => !self.client.is_empty(),
            _ => false,
        };
        let is_valid = has_client && !self.uuid.is_empty() && !self.site.is_empty();
        if is_valid { Ok(()) } else { Err(errno::EINVAL.into()) }
    }
}

fn is_on(object: &Call<'_>) -> Result<bool, Fail> {
    Ok(found(object.get(MODE))?.unwrap_or(mode::NONE) != mode::NONE)
}
fn check_on(object: &Call<'_>) -> Result<(), Fail> {
    if is_on(object)? { Ok(()) } else { Err(errno::EINVAL.into()) }
}

pub fn get_uuid(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&object.value(UUID.as_bytes())?)
}

pub fn set_uuid(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let uuid = input.blob()?;
    if uuid.is_empty() || is_on(object)? {
        return Err(errno::EINVAL.into());
    }
    object.set_value(UUID.as_bytes(), uuid.to_vec())?;
    DONE
}

pub fn get_mode(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&object.get::<u32>(MODE)?)
}

pub fn set_mode(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    match input.u32()? {
        mode::NONE => {
            if !Peer::all(object)?.is_empty() {
                return Err(errno::EBUSY.into());
            }
            found(object.remove_value(MODE))?;
            found(object.remove_value(UUID))?;
            found(object.remove_value(REMOTE_NAMESPACE))?;
        }
        mode @ (mode::IMAGE | mode::POOL | mode::INIT_ONLY) if object.has(UUID)? => {
            object.set(MODE, &mode)?
        }
        _ => return Err(errno::EINVAL.into()),
    }
    DONE
}

pub fn get_remote_namespace(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&object.get::<Bytes>(REMOTE_NAMESPACE)?)
}

/// Names the namespace of the peers that corresponds to this one. It cannot change while images are mirrored.
pub fn set_remote_namespace(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let namespace: Bytes = input.get()?;
    if !matches!(found(object.get(MODE))?, None | Some(mode::NONE | mode::INIT_ONLY)) {
        return Err(errno::EINVAL.into());
    }
    object.set(REMOTE_NAMESPACE, &namespace)?;
    DONE
}

pub fn list(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    answer(&Peer::all(object)?)
}

pub fn add(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let peer: Peer = input.get()?;
    check_on(object)?;
    peer.check()?;
    if peer.uuid == object.value(UUID.as_bytes())? || peer.direction == direction::TO_PEER {
        return Err(errno::EINVAL.into());
    }
    for other in Peer::all(object)? {
        if other.uuid == peer.uuid {
            return Err(errno::ESTALE.into());
        }
        let is_same_pool = !peer.mirror_uuid.is_empty() && other.mirror_uuid == peer.mirror_uuid;
        if other.site == peer.site || is_same_pool {
            return Err(errno::EEXIST.into());
        }
    }
    peer.write(object)
}

pub fn remove(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    found(object.remove_value(Peer::key(input.blob()?)))?;
    DONE
}

/// A daemon of another cluster tells that it takes images from here.
pub fn ping(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (site, mirror_uuid): (Bytes, Bytes) = input.get()?;
    if input.u8()? != direction::TO_PEER {
        return Err(errno::EINVAL.into());
    }
    check_on(object)?;
    if site.is_empty() || mirror_uuid.is_empty() {
        return Err(errno::EINVAL.into());
    }
    let peers = Peer::all(object)?;
    let by_site = peers.iter().find(|peer| peer.site == site);
    let by_uuid = || peers.iter().find(|peer| peer.mirror_uuid == mirror_uuid);
    let known = match by_site {
        Some(peer) if peer.mirror_uuid.is_empty() || peer.mirror_uuid == mirror_uuid => {
            Some(Peer { mirror_uuid: mirror_uuid.clone(), ..peer.clone() })
        }
        // Two peers: the other one has the name.
        Some(peer) => Some(
            by_uuid().cloned().unwrap_or(Peer { mirror_uuid: mirror_uuid.clone(), ..peer.clone() }),
        ),
        // The peer's cluster has another name now.
        None => by_uuid().map(|peer| Peer { site: site.clone(), ..peer.clone() }),
    };
    let mut peer = known.unwrap_or_else(|| Peer {
        uuid: object.unique_uuid().into(),
        site,
        direction: direction::TO_PEER,
        mirror_uuid,
        ..Peer::default()
    });
    if peer.direction == direction::FROM_PEER {
        peer.direction = direction::BOTH;
    }
    peer.last_seen = object.now();
    peer.check()?;
    peer.write(object)
}

pub fn set_client(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (uuid, client): (Bytes, Bytes) = input.get()?;
    let peer: Peer = object.get(Peer::key(&uuid))?;
    Peer { client, ..peer }.write(object)
}

pub fn set_direction(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (uuid, direction): (Bytes, u8) = input.get()?;
    let peer: Peer = object.get(Peer::key(&uuid))?;
    Peer { direction, ..peer }.write(object)
}

pub fn set_site(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (uuid, site): (Bytes, Bytes) = input.get()?;
    let peers = Peer::all(object)?;
    if peers.iter().any(|peer| peer.site == site && peer.uuid != uuid) {
        return Err(errno::EEXIST.into());
    }
    let peer = peers.into_iter().find(|peer| peer.uuid == uuid).ok_or(errno::ENOENT)?;
    Peer { site, ..peer }.write(object)
}
