//! The parts of a multipart upload, which are listed in the omap of the upload's own object.
//!
//! A client may upload a part again. The new data get a new name prefix, and the record of the part remembers the
//! earlier prefixes, so that the gateway can remove their data when the upload ends.

use crate::call::{DONE, found};
use crate::record::Opaque;
use crate::{Answer, Call, errno};
use bytes::Bytes;
use std::collections::BTreeSet;
use types::enc::Newer;
use types::{Decode, Encode, Reader, UTime};

/// The beginning of `RGWObjManifest`, which maps the data to RADOS objects.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(6, 6)]
struct Manifest {
    size: u64,
    objects: Vec<(u64, Opaque)>,
    /// Whether `objects` holds the mapping, and not `rules`.
    is_explicit: bool,
    head: Opaque,
    head_size: u64,
    head_size_max: u64,
    prefix: Bytes,
    rules: Vec<(u64, Opaque)>,
    newer: Newer,
}

/// `RGWUploadPartInfo`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(5, 2)]
struct Part {
    number: u32,
    size: u64,
    etag: Bytes,
    mtime: UTime,
    manifest: Manifest,
    compression: Opaque,
    accounted_size: u64,
    #[since(5)]
    past_prefixes: BTreeSet<Bytes>,
    newer: Newer,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
#[versioned(1, 1)]
struct Update {
    key: Bytes,
    part: Part,
}

/// EEXIST if the part has had this prefix before. The gateway then fails the request, and the client repeats it.
pub fn update_part(upload: &mut Call<'_>, input: &mut Reader<'_>) -> Answer {
    let Update { key, mut part } = input.get()?;
    if let Some(Part { manifest, past_prefixes, .. }) = found(upload.get(&key))? {
        part.past_prefixes.extend(past_prefixes);
        let mapping = if manifest.is_explicit { manifest.objects } else { manifest.rules };
        if !mapping.is_empty() {
            part.past_prefixes.insert(manifest.prefix);
        }
    }
    if part.past_prefixes.contains(&part.manifest.prefix) {
        return Err(errno::EEXIST.into());
    }
    upload.set(key, &part)?;
    DONE
}
