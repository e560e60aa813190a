//! Lists an index shard.
//!
//! Entries are copied from the store's pages into the reply as they are, and a common prefix costs one seek however
//! many names it has.

use super::entry::{Entry, Key, Summary, flag};
use super::header::Header;
use super::{PAGE_BYTES_MAX, keys};
use crate::call::found;
use crate::{Answer, Call, Fail, errno};
use bytes::Bytes;
use types::enc::{put_blob, versioned};
use types::{Decode, Encode, Reader};

/// One call looks at no more keys than this, whether it lists them or not.
const VISITED_MAX: u32 = 8192;
/// The buffer of a reply starts with this much for each requested entry, up to a usual page.
const ENTRY_BYTES_ESTIMATE: usize = 320;
const USUAL_PAGE_ENTRIES: usize = 1000;
/// No UTF-8 text contains this byte, so a prefix followed by it sorts after all names with that prefix.
const PAST_PREFIX: &[u8] = b"\xff";

/// `rgw_cls_list_op`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(6, 4)]
struct List {
    count: u32,
    prefix: Bytes,
    after: Key,
    #[since(5)]
    versions: bool,
    #[since(6)]
    delimiter: Bytes,
}

/// Fails with EFBIG if it has found nothing yet. The output then tells the gateway where to continue.
pub fn list(index: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let request: List = input.get()?;
    let header = Header::read(index)?;
    let expected_entries = USUAL_PAGE_ENTRIES.min(request.count as usize) + 1;
    let mut out = Vec::with_capacity(expected_entries * ENTRY_BYTES_ESTIMATE);
    let mut result = Ok((0, None));
    versioned(&mut out, 4, 2, |out| {
        versioned(out, 2, 2, |out| {
            header.encode(out);
            result = Listing::append(index, &request, out);
        });
        let marker = result.as_ref().ok().and_then(|(_, marker)| marker.as_ref());
        marker.is_some().encode(out);
        marker.unwrap_or(&Key::default()).encode(out);
    });
    if let (0, Some(_)) = result? {
        index.failure_output = out;
        return Err(errno::EFBIG.into());
    }
    Ok(out)
}

/// What the scan does after a key.
enum Next {
    Continue,
    SeekPast(Vec<u8>),
    /// There are more keys than this call takes.
    Truncate,
}

struct Listing<'a> {
    request: &'a List,
    out: &'a mut Vec<u8>,
    listed: u32,
    visited: u32,
    /// The name and instance of the last visited key, after which the next call continues.
    last_name: Vec<u8>,
    last_instance: Vec<u8>,
    /// False after a null version: a marker without an instance would lead back to the first version of its name.
    can_resume: bool,
}

impl<'a> Listing<'a> {
    /// Appends the encoded map of entries. Returns their number, and the marker if the listing is truncated.
    fn append(
        index: &Call<'_>,
        request: &'a List,
        out: &'a mut Vec<u8>,
    ) -> Result<(u32, Option<Key>), Fail> {
        let count_at = out.len();
        0u32.encode(out);
        if request.count == 0 {
            return Ok((0, None));
        }
        let mut listing = Self {
            request,
            out,
            listed: 0,
            visited: 0,
            last_name: Vec::new(),
            last_instance: Vec::new(),
            can_resume: false,
        };
        let mut after = start_key(index, request)?;
        let marker = loop {
            let mut next = Next::Continue;
            index.scan(&after, &request.prefix, |key, value| {
                next = listing.visit(key, value)?;
                Ok(matches!(next, Next::Continue))
            })?;
            match next {
                Next::Continue => break None,
                Next::SeekPast(key) => after = key,
                Next::Truncate => {
                    let (name, instance) = (listing.last_name.into(), listing.last_instance.into());
                    break Some(Key { instance, ..Key::unversioned(name) });
                }
            }
        };
        listing.out[count_at..count_at + 4].copy_from_slice(&listing.listed.to_le_bytes());
        Ok((listing.listed, marker))
    }

    fn visit(&mut self, key: &[u8], value: &[u8]) -> Result<Next, Fail> {
        let request = self.request;
        if !keys::is_plain(key) {
            return Ok(Next::SeekPast(key.max(keys::RESERVED_END).to_vec()));
        }
        let has_done_enough = self.visited >= VISITED_MAX || self.out.len() >= PAGE_BYTES_MAX;
        if self.listed >= request.count || has_done_enough && self.can_resume {
            return Ok(Next::Truncate);
        }
        let (name, entry) = (keys::name_of(key), Summary::of(value)?);
        self.visited += 1;
        self.can_resume = !entry.instance.is_empty() || name.len() == key.len();
        name.clone_into(&mut self.last_name);
        entry.instance.clone_into(&mut self.last_instance);

        let is_wanted = request.versions || entry.is_visible() && request.after.name != name;
        if !is_wanted || entry.flags & flag::PLACEHOLDER != 0 {
            return Ok(Next::Continue);
        }
        self.listed += 1;
        let Some(prefix) = common_prefix(name, request) else {
            put_blob(self.out, key);
            self.out.extend_from_slice(entry.encoded);
            return Ok(Next::Continue);
        };
        put_blob(self.out, prefix);
        let prefix_key = Key::unversioned(Bytes::copy_from_slice(prefix));
        Entry { key: prefix_key, flags: flag::COMMON_PREFIX, ..Entry::default() }.encode(self.out);
        self.last_name = [prefix, PAST_PREFIX].concat();
        self.last_instance.clear();
        self.can_resume = true;
        // A name that is not UTF-8 can sort after the marker, and the scan must not return to it.
        Ok(Next::SeekPast(key.max(&self.last_name).to_vec()))
    }
}

/// `name` up to and including the first delimiter after the requested prefix.
fn common_prefix<'a>(name: &'a [u8], request: &List) -> Option<&'a [u8]> {
    let (skipped, delimiter) = (request.prefix.len(), &request.delimiter[..]);
    if delimiter.is_empty() {
        return None;
    }
    let at = name.get(skipped..)?.windows(delimiter.len()).position(|part| part == delimiter)?;
    Some(&name[..skipped + at + delimiter.len()])
}

/// The omap key after which the listing starts.
fn start_key(index: &Call<'_>, request: &List) -> Result<Vec<u8>, Fail> {
    let List { after, prefix, delimiter, .. } = request;
    let mut key = if after.instance.is_empty() {
        Vec::from(&after.name[..])
    } else {
        match found(index.get::<Entry>(keys::instance(&after.stored())))? {
            Some(entry) => keys::listing(&entry.key, entry.olh_epoch),
            // The version is gone, and with it its position. This sorts after all versions of the name.
            None => [&after.name[..], b"\x01"].concat(),
        }
    };
    if !delimiter.is_empty() && key[..] > prefix[..] && key.ends_with(delimiter) {
        key.extend_from_slice(PAST_PREFIX);
    }
    Ok(key)
}
