//! `lock`: advisory locks on an object, each with a name, kept in its attribute `lock.NAME`. A lock has
//! one exclusive holder or several that share it; holders are known by client and cookie.

use crate::call::{found, stored};
use crate::{Answer, Call, Caller, Class, Fail, changes, errno, reads};
use std::collections::BTreeMap;
use std::time::Duration;
use types::enc::{self, versioned};
use types::{AddrKind, Decode, Encode, EntityAddr, EntityName, Reader, UTime};

pub const CLASS: Class = Class {
    name: "lock",
    methods: &[
        changes("lock", lock),
        changes("unlock", unlock),
        changes("break_lock", break_lock),
        reads("get_info", get_info),
        reads("list_locks", list_locks),
        reads("assert_locked", assert_locked),
        changes("set_cookie", set_cookie),
    ],
};

const PREFIX: &str = "lock.";

mod kind {
    pub const EXCLUSIVE: u8 = 1;
    pub const SHARED: u8 = 2;
    /// Exclusive; the object goes with its last lock.
    pub const EPHEMERAL: u8 = 3;
}
const MAY_RENEW: u8 = 1;
const MUST_RENEW: u8 = 2;

/// `locker_id_t` and `locker_info_t`: who holds a lock, and since when on which terms.
type HolderId = (EntityName, String);

#[derive(Debug)]
struct Holder {
    /// Zero for a lock that does not end by itself.
    expires: UTime,
    addr: EntityAddr,
    description: String,
}

/// `lock_info_t`, which is also the answer of `get_info`.
#[derive(Debug, Default)]
struct Lock {
    holders: BTreeMap<HolderId, Holder>,
    kind: u8,
    tag: String,
}

impl Encode for Lock {
    fn encode(&self, out: &mut Vec<u8>) {
        versioned(out, 1, 1, |out| {
            (self.holders.len() as u32).encode(out);
            for (id, holder) in &self.holders {
                versioned(out, 1, 1, |out| id.encode(out));
                versioned(out, 1, 1, |out| {
                    holder.expires.encode(out);
                    holder.addr.encode(out);
                    holder.description.encode(out);
                });
            }
            self.kind.encode(out);
            self.tag.encode(out);
        });
    }
}

impl Decode for Lock {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("lock_info_t", 1)?;
        let mut holders = BTreeMap::new();
        for _ in 0..r.count("holders of a lock", 12)? {
            let (_, mut id) = r.versioned("locker_id_t", 1)?;
            let (_, mut holder) = r.versioned("locker_info_t", 1)?;
            let (expires, addr, description) = (holder.get()?, holder.get()?, holder.get()?);
            holders.insert(id.get()?, Holder { expires, addr, description });
        }
        Ok(Self { holders, kind: r.u8()?, tag: r.get()? })
    }
}

fn attribute(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// The lock without holders whose time is over; none is a lock without holders.
fn read(object: &Call<'_>, name: &str) -> Result<Lock, Fail> {
    let mut lock: Lock = match object.xattr(&attribute(name)) {
        Err(Fail::Errno(errno::ENODATA)) => return Ok(Lock::default()),
        found => stored(&found?)?,
    };
    let now = object.now();
    lock.holders.retain(|_, holder| holder.expires == UTime::default() || holder.expires >= now);
    Ok(lock)
}

fn write(object: &mut Call<'_>, name: &str, lock: &Lock) -> Answer {
    if lock.holders.is_empty() && lock.kind == kind::EPHEMERAL {
        object.remove()?;
    } else {
        object.set_xattr(&attribute(name), lock.to_vec())?;
    }
    Ok(Vec::new())
}

fn lock(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_lock_lock_op", 1)?;
    let (name, kind, cookie, tag): (String, u8, String, String) =
        (r.get()?, r.u8()?, r.get()?, r.get()?);
    let (description, duration, flags): (String, UTime, u8) = (r.get()?, r.get()?, r.u8()?);
    let (may_renew, must_renew) = (flags & MAY_RENEW != 0, flags & MUST_RENEW != 0);
    if !(kind::EXCLUSIVE..=kind::EPHEMERAL).contains(&kind)
        || name.is_empty()
        || may_renew && must_renew
    {
        return Err(errno::EINVAL.into());
    }
    let mut lock = found(read(object, &name))?.unwrap_or_default();
    if !lock.holders.is_empty() && lock.tag != tag {
        return Err(errno::EBUSY.into());
    }
    let Caller { name: client, addr } = object.caller();
    // A client speaks either protocol; which one tells nothing of who it is.
    let addr = EntityAddr { kind: AddrKind::Legacy, ..addr };
    let id = (client, cookie);
    match lock.holders.remove(&id) {
        Some(_) if !may_renew && !must_renew => return Err(errno::EEXIST.into()),
        None if must_renew => return Err(errno::ENOENT.into()),
        _ => {}
    }
    if !lock.holders.is_empty() && (kind != kind::SHARED || lock.kind != kind) {
        return Err(errno::EBUSY.into());
    }
    let expires = match duration.to_duration() {
        Duration::ZERO => UTime::default(),
        duration => object.now() + duration,
    };
    lock.holders.insert(id, Holder { expires, addr, description });
    write(object, &name, &Lock { kind, tag, ..lock })
}

fn remove(object: &mut Call<'_>, name: &str, holder: &HolderId) -> Answer {
    let mut lock = read(object, name)?;
    lock.holders.remove(holder).ok_or(errno::ENOENT)?;
    write(object, name, &lock)
}

fn unlock(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_lock_unlock_op", 1)?;
    let (name, cookie): (String, String) = (r.get()?, r.get()?);
    let holder = (object.caller().name, cookie);
    remove(object, &name, &holder)
}

fn break_lock(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_lock_break_op", 1)?;
    let (name, holder): (String, HolderId) = (r.get()?, (r.get()?, r.get()?));
    remove(object, &name, &holder)
}

fn get_info(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_lock_get_info_op", 1)?;
    let name: String = r.get()?;
    Ok(read(object, &name)?.to_vec())
}

fn list_locks(object: &mut Call<'_>, _: &mut Reader<'_>) -> Answer {
    let names = object.xattrs()?.into_iter();
    let names =
        names.filter_map(|(name, _)| name.strip_prefix(PREFIX.as_bytes()).map(<[u8]>::to_vec));
    let mut out = Vec::new();
    versioned(&mut out, 1, 1, |out| names.collect::<Vec<_>>().encode(out));
    Ok(out)
}

/// What a client that holds a lock says of it, where it wants to be sure.
struct Claim {
    name: String,
    kind: u8,
    cookie: String,
    tag: String,
}

impl Claim {
    fn take(r: &mut Reader<'_>) -> enc::Result<Self> {
        Ok(Self { name: r.get()?, kind: r.u8()?, cookie: r.get()?, tag: r.get()? })
    }
    /// The lock, held by the client that asks; EBUSY if it is not.
    fn check(&self, object: &Call<'_>) -> Result<(Lock, HolderId), Fail> {
        if !(kind::EXCLUSIVE..=kind::EPHEMERAL).contains(&self.kind) || self.name.is_empty() {
            return Err(errno::EINVAL.into());
        }
        let lock = read(object, &self.name)?;
        let id = (object.caller().name, self.cookie.clone());
        let held = lock.kind == self.kind && lock.tag == self.tag && lock.holders.contains_key(&id);
        if held { Ok((lock, id)) } else { Err(errno::EBUSY.into()) }
    }
}

fn assert_locked(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_lock_assert_op", 1)?;
    Claim::take(&mut r)?.check(object)?;
    Ok(Vec::new())
}

fn set_cookie(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (_, mut r) = input.versioned("cls_lock_set_cookie_op", 1)?;
    let (claim, cookie): (Claim, String) = (Claim::take(&mut r)?, r.get()?);
    let (mut lock, id) = claim.check(object)?;
    let renamed = (id.0, cookie);
    if lock.holders.contains_key(&renamed) {
        return Err(errno::EBUSY.into());
    }
    let holder = lock.holders.remove(&id).ok_or(errno::EBUSY)?;
    lock.holders.insert(renamed, holder);
    write(object, &claim.name, &lock)
}
