//! `journal`: the write-ahead journals of RBD images with the feature `journaling`.
//!
//! A journal's entries are appended to data objects, which form numbered *object sets*. Its header object has,
//! in its omap, the range of sets in use, the *clients* that replay it, each with the position that it has
//! committed, and the *tags*. A tag marks a period with one owner, and every entry names one. Tags of the same
//! image form a *tag class*.

use crate::call::{DONE, answer, found, stored};
use crate::{Answer, Call, Class, Fail, changes, errno, reads};
use bytes::Bytes;
use std::collections::BTreeMap;
use types::enc::Newer;
use types::{Decode, Encode, Reader};

pub const CLASS: Class = Class {
    name: "journal",
    methods: &[
        changes("create", create),
        reads("get_order", |object, _| answer(&load::<u8>(object, ORDER)?)),
        reads("get_splay_width", |object, _| answer(&load::<u8>(object, SPLAY_WIDTH)?)),
        reads("get_pool_id", |object, _| answer(&load::<i64>(object, POOL_ID)?)),
        reads("get_minimum_set", |object, _| answer(&load::<u64>(object, MINIMUM_SET)?)),
        changes("set_minimum_set", set_minimum_set),
        reads("get_active_set", |object, _| answer(&load::<u64>(object, ACTIVE_SET)?)),
        changes("set_active_set", set_active_set),
        reads("get_client", get_client),
        changes("client_register", client_register),
        changes("client_update_data", client_update_data),
        changes("client_update_state", client_update_state),
        changes("client_unregister", client_unregister),
        changes("client_commit", client_commit),
        reads("client_list", client_list),
        reads("get_next_tag_tid", |object, _| answer(&load::<u64>(object, NEXT_TAG)?)),
        reads("get_tag", get_tag),
        changes("tag_create", tag_create),
        reads("tag_list", tag_list),
        changes("guard_append", guard_append),
        changes("append", append),
    ],
};

/// The size of a data object, as a power of two.
const ORDER: &str = "order";
/// The number of data objects in a set.
const SPLAY_WIDTH: &str = "splay_width";
const POOL_ID: &str = "pool_id";
const MINIMUM_SET: &str = "minimum_set";
const ACTIVE_SET: &str = "active_set";
const NEXT_TAG: &str = "next_tag_tid";
const NEXT_TAG_CLASS: &str = "next_tag_class";
const CLIENT_PREFIX: &str = "client_";
const TAG_PREFIX: &str = "tag_";
/// The ID with which an image registers in its own journal.
const IMAGE_CLIENT: &[u8] = b"";

/// In `tag_create`, the class that asks for a new one.
const NEW_TAG_CLASS: u64 = u64::MAX;
/// The state of a client that has fallen behind too far, and no longer holds anything back.
const DISCONNECTED: u8 = 1;

/// The last committed entry of one data object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct EntryPosition {
    object_number: u64,
    tag: u64,
    entry: u64,
    newer: Newer,
}

/// How far a client has come, the newest entry first. It is empty before the first commit.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct CommitPosition {
    entries: Vec<EntryPosition>,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Client {
    id: Bytes,
    data: Bytes,
    committed: CommitPosition,
    state: u8,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Tag {
    id: u64,
    class: u64,
    data: Bytes,
}

/// Whether the journal is as librbd creates it for an image: with one tag, and with the image as
/// its only client. An owner adds a tag before it appends.
fn is_unused(object: &Call<'_>) -> Result<bool, Fail> {
    let clients = list::<Client>(object, b"", CLIENT_PREFIX, 2)?;
    let has_only_image = matches!(&clients[..], [client] if client.id == IMAGE_CLIENT);
    Ok(has_only_image && load::<u64>(object, NEXT_TAG)? == 1)
}

/// Unlike in Ceph, it replaces an unused journal. librbd leaves one behind when the class `rbd`
/// refuses the feature.
fn create(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (order, splay_width, pool): (u8, u8, i64) = (input.get()?, input.get()?, input.get()?);
    if object.has(ORDER)? {
        if !is_unused(object)? {
            return Err(errno::EEXIST.into());
        }
        object.remove_value(client_key(IMAGE_CLIENT))?;
        object.remove_value(tag_key(0))?;
    }
    object.set(ORDER, &order)?;
    object.set(SPLAY_WIDTH, &splay_width)?;
    object.set(POOL_ID, &pool)?;
    for counter in [ACTIVE_SET, MINIMUM_SET, NEXT_TAG, NEXT_TAG_CLASS] {
        object.set(counter, &0u64)?;
    }
    DONE
}

fn set_minimum_set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let set = input.u64()?;
    if set > load(object, ACTIVE_SET)? {
        return Err(errno::EINVAL.into());
    }
    advance(object, MINIMUM_SET, set)
}

fn set_active_set(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let set = input.u64()?;
    if set < load(object, MINIMUM_SET)? {
        return Err(errno::EINVAL.into());
    }
    advance(object, ACTIVE_SET, set)
}

/// Raises a counter. ESTALE if another client has raised it further.
fn advance(object: &mut Call<'_>, key: &str, to: u64) -> Answer {
    match to.cmp(&load(object, key)?) {
        std::cmp::Ordering::Less => return Err(errno::ESTALE.into()),
        std::cmp::Ordering::Equal => {}
        std::cmp::Ordering::Greater => object.set(key, &to)?,
    }
    DONE
}

fn get_client(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&load::<Client>(object, client_key(input.blob()?))?)
}

/// A new client begins where the slowest connected one is, because older entries may be gone.
fn client_register(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, data): (Bytes, Bytes) = input.get()?;
    load::<u8>(object, ORDER)?;
    let key = client_key(&id);
    if object.has(&key)? {
        return Err(errno::EEXIST.into());
    }
    let positions = connected_clients(object)?.map(|client| client.committed);
    let slowest =
        positions.min_by_key(|position| position.entries.first().map(|at| (at.tag, at.entry)));
    object.set(key, &Client { id, data, committed: slowest.unwrap_or_default(), state: 0 })?;
    DONE
}

fn client_update_data(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (key, data) = (client_key(input.blob()?), input.get()?);
    let client = Client { data, ..load(object, &key)? };
    object.set(key, &client)?;
    DONE
}

fn client_update_state(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (key, state) = (client_key(input.blob()?), input.u8()?);
    let client = Client { state, ..load(object, &key)? };
    object.set(key, &client)?;
    DONE
}

fn client_unregister(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let id = input.blob()?;
    object.take_value(client_key(id))?;
    // Reads do not see the removal yet.
    let others = connected_clients(object)?.filter(|client| client.id != id).collect();
    remove_expired_tags(object, others)?;
    DONE
}

fn client_commit(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (key, committed): (_, CommitPosition) = (client_key(input.blob()?), input.get()?);
    if committed.entries.len() > usize::from(load::<u8>(object, SPLAY_WIDTH)?) {
        return Err(errno::EINVAL.into());
    }
    let client: Client = load(object, &key)?;
    if client.committed != committed {
        object.set(key, &Client { committed, ..client })?;
    }
    DONE
}

fn client_list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max) = (input.blob()?, input.u64()?);
    // The image's own client has the empty ID, and the first page has to include it.
    let after = if after.is_empty() { Vec::new() } else { client_key(after) };
    answer(&list::<Client>(object, &after, CLIENT_PREFIX, max)?)
}

fn get_tag(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    answer(&load::<Tag>(object, tag_key(input.u64()?))?)
}

fn tag_create(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (id, mut class, data) = (input.u64()?, input.u64()?, input.get()?);
    if object.has(tag_key(id))? {
        return Err(errno::EEXIST.into());
    }
    if id != load::<u64>(object, NEXT_TAG)? {
        return Err(errno::ESTALE.into());
    }
    let next_class: u64 = load(object, NEXT_TAG_CLASS)?;
    if class == NEW_TAG_CLASS {
        class = next_class;
        object.set(NEXT_TAG_CLASS, &class.wrapping_add(1))?;
    } else if class >= next_class {
        return Err(errno::EINVAL.into());
    }
    let clients = connected_clients(object)?.collect();
    remove_expired_tags(object, clients)?;
    object.set(NEXT_TAG, &id.wrapping_add(1))?;
    object.set(tag_key(id), &Tag { id, class, data })?;
    DONE
}

/// Lists the tags that one client still needs.
fn tag_list(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (after, max, key) = (input.u64()?, input.u64()?, client_key(input.blob()?));
    let class = if input.u8()? == 0 { None } else { Some(input.u64()?) };
    let client: Client = load(object, key)?;
    let (_, mut tags) = split_tags(object, client.committed.oldest_tag())?;
    tags.retain(|tag| (after == 0 || tag.id > after) && class.is_none_or(|c| c == tag.class));
    tags.truncate(usize::try_from(max).unwrap_or(usize::MAX));
    answer(&tags)
}

/// Removes the tags that none of `clients` needs. A client that has committed nothing needs all.
fn remove_expired_tags(object: &mut Call<'_>, clients: Vec<Client>) -> Result<(), Fail> {
    let oldest = clients.iter().map(|client| client.committed.oldest_tag()).min().flatten();
    if oldest.is_some() {
        for tag in split_tags(object, oldest)?.0 {
            object.remove_value(tag_key(tag.id))?;
        }
    }
    Ok(())
}

/// The tags that are expired for a reader at the tag `oldest`, and the others. Of the tags up to that one, the
/// reader needs only the last of each class.
fn split_tags(object: &Call<'_>, oldest: Option<u64>) -> Result<(Vec<Tag>, Vec<Tag>), Fail> {
    let tags: Vec<Tag> = list(object, TAG_PREFIX.as_bytes(), TAG_PREFIX, u64::MAX)?;
    let reached = oldest.map_or(0, |oldest| tags.partition_point(|tag| tag.id < oldest) + 1);
    let current: BTreeMap<u64, u64> = tags.iter().take(reached).map(|t| (t.class, t.id)).collect();
    Ok(tags.into_iter().partition(|tag| current.get(&tag.class).is_some_and(|id| tag.id < *id)))
}

fn guard_append(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    size_below(object, input.u64()?)?;
    DONE
}

fn append(object: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let (size_limit, data) = (input.u64()?, input.get()?);
    let size = size_below(object, size_limit)?;
    object.write(size, data)?;
    DONE
}

/// The size of a data object. EOVERFLOW if it has reached `limit`, which makes the writer begin the next set.
fn size_below(object: &Call<'_>, limit: u64) -> Result<u64, Fail> {
    match found(object.size())? {
        Some(size) if size >= limit => Err(errno::EOVERFLOW.into()),
        size => Ok(size.unwrap_or(0)),
    }
}

fn client_key(id: &[u8]) -> Vec<u8> {
    [CLIENT_PREFIX.as_bytes(), id].concat()
}

fn tag_key(id: u64) -> String {
    format!("{TAG_PREFIX}{id:016x}")
}

/// The value of a key. Unlike other classes, this one reports a malformed one with EINVAL.
fn load<T: Decode>(object: &Call<'_>, key: impl AsRef<[u8]>) -> Result<T, Fail> {
    Ok(Reader::new(&object.value(key.as_ref())?).get()?)
}

fn list<T: Decode>(
    object: &Call<'_>,
    after: &[u8],
    prefix: &str,
    max: u64,
) -> Result<Vec<T>, Fail> {
    object.pairs(after, prefix.as_bytes(), max)?.iter().map(|(_, value)| stored(value)).collect()
}

fn connected_clients(object: &Call<'_>) -> Result<impl Iterator<Item = Client> + use<>, Fail> {
    let clients: Vec<Client> = list(object, b"", CLIENT_PREFIX, u64::MAX)?;
    Ok(clients.into_iter().filter(|client| client.state != DISCONNECTED))
}

impl CommitPosition {
    fn oldest_tag(&self) -> Option<u64> {
        self.entries.iter().map(|position| position.tag).min()
    }
}
