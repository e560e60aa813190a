//! The class `lock`: named advisory locks on an object. A client and a cookie identify a holder.

use super::Call;
use crate::class_input as input;
use messenger::messages::Op;
use std::collections::BTreeMap;
use types::enc::{self, versioned};
use types::{Decode, EntityAddr, EntityName, Reader, UTime};

/// How a lock may be shared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The object has no such lock. It occurs only in replies.
    None = 0,
    /// One holder at a time.
    Exclusive = 1,
    /// Any number of holders that use the same tag.
    Shared = 2,
    /// Exclusive, and the object is removed when the lock is released.
    Ephemeral = 3,
}

/// Identifies a holder of a lock (Ceph's `locker_id_t`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HolderId {
    /// The client's name with its global ID, such as `client.4123`.
    pub client: EntityName,
    /// Chosen by the client, to tell its own holds apart.
    pub cookie: String,
}

/// What an OSD records about a holder (Ceph's `locker_info_t`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// When the hold expires, or zero if it does not.
    pub expires: UTime,
    /// The client's address, which is blocklisted to fence it.
    pub addr: EntityAddr,
    /// Free text that the holder passed to [`lock`].
    pub description: String,
}

/// The state of one lock, as [`get_info`] returns it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lock {
    /// Empty if the lock is free.
    pub holders: BTreeMap<HolderId, Holder>,
    /// The kind that its holders requested.
    pub kind: Kind,
    /// The text that all holders must agree on.
    pub tag: String,
}

impl Decode for Lock {
    fn decode(r: &mut Reader<'_>) -> enc::Result<Self> {
        let (_, mut r) = r.versioned("cls_lock_get_info_reply", 1)?;
        let mut holders = BTreeMap::new();
        for _ in 0..r.count("holders of a lock", 12)? {
            let (_, mut id) = r.versioned("locker_id_t", 1)?;
            let (_, mut holder) = r.versioned("locker_info_t", 1)?;
            let id = HolderId { client: id.get()?, cookie: id.get()? };
            let (expires, addr, description) = (holder.get()?, holder.get()?, holder.get()?);
            holders.insert(id, Holder { expires, addr, description });
        }
        let kind = match r.u8()? {
            0 => Kind::None,
            1 => Kind::Exclusive,
            2 => Kind::Shared,
            3 => Kind::Ephemeral,
            value => {
                return Err(enc::DecodeError::Invalid {
                    what: "kind of lock",
                    value: value as u64,
                });
            }
        };
        Ok(Self { holders, kind, tag: r.get()? })
    }
}

fn change(method: &str, fields: Vec<u8>) -> Op {
    let mut input = Vec::new();
    versioned(&mut input, 1, 1, |out| out.extend_from_slice(&fields));
    Op::call("lock", method, &input)
}

/// Acquires a lock without an expiry. Fails with EBUSY if another holder conflicts, and with EEXIST
/// if this client holds it with this cookie.
pub fn lock(name: &str, kind: Kind, cookie: &str, tag: &str, description: &str) -> Op {
    let (duration, flags) = (UTime::default(), 0u8);
    change("lock", input![*name, kind as u8, *cookie, *tag, *description, duration, flags])
}

/// Releases this client's hold with this cookie. Fails with ENOENT if there is none.
pub fn unlock(name: &str, cookie: &str) -> Op {
    change("unlock", input![*name, *cookie])
}

/// Releases another client's hold. That client is not fenced by this.
pub fn break_lock(name: &str, holder: &HolderId) -> Op {
    change("break_lock", input![*name, holder.client, holder.cookie])
}

/// Fails with EBUSY unless this client holds the lock. Put it before the writes that it guards.
pub fn assert_locked(name: &str, kind: Kind, cookie: &str, tag: &str) -> Op {
    change("assert_locked", input![*name, kind as u8, *cookie, *tag])
}

/// Changes the cookie of this client's hold, without releasing the lock.
pub fn set_cookie(name: &str, kind: Kind, cookie: &str, tag: &str, new_cookie: &str) -> Op {
    change("set_cookie", input![*name, kind as u8, *cookie, *tag, *new_cookie])
}

/// Reads the holders, the kind and the tag of a lock.
pub fn get_info(name: &str) -> Call<Lock> {
    let mut input = Vec::new();
    versioned(&mut input, 1, 1, |out| types::Encode::encode(name, out));
    Call::new("lock", "get_info", &input)
}
