//! The transactions of an OSD for writes to an image: its names, its xattrs and its PG logs. docs/formats.md#pg

use crate::common::Rng;
use bytes::Bytes;
use seastore::{ObjectName, TxnOp};
use types::{HObject, PoolId, SnapId};

/// The PGs of one shard.
const PGS: u32 = 16;
/// The entries that a log keeps, and that are trimmed together.
const LOG_ENTRIES: u64 = 3000;
const TRIMMED: u64 = 100;
const ENTRY_BYTES: usize = 160;
/// The executed requests that one trim leaves, and the batches of them that are kept.
const BATCH_BYTES: usize = 1200;
const BATCHES: u64 = 500;

pub fn head(object: u64) -> ObjectName {
    HObject::head(PoolId(1), "", "", &format!("rbd_data.10226b8b4567.{object:016x}")).into()
}

pub fn clone_of(object: u64) -> ObjectName {
    HObject { snap: SnapId(1), ..HObject::clone(&head(object)) }.into()
}

#[derive(Clone)]
pub struct OsdWrites {
    versions: [u64; PGS as usize],
    requests: u64,
    seed: u64,
}

impl OsdWrites {
    pub fn new() -> Self {
        Self { versions: [0; PGS as usize], requests: 0, seed: 1 }
    }

    fn noise(&mut self, bytes: usize) -> Bytes {
        let mut rng = Rng(self.seed);
        self.seed = rng.next();
        rng.bytes(bytes)
    }

    /// The object's info: its versions, its times and its last request change with every write.
    fn info(&mut self, version: u64) -> Bytes {
        let mut info = vec![0; 120];
        let time = (self.requests / 10_000) | self.requests.wrapping_mul(0x9e37_79b9) << 34 >> 2;
        let prior = version / 2;
        let fields = [(1, version), (9, version), (21, prior), (33, time), (41, time + (77 << 32))];
        for (at, field) in fields.into_iter().chain([(49, 4 << 20), (108, self.requests)]) {
            info[at..at + 8].copy_from_slice(&field.to_le_bytes());
        }
        info.into()
    }

    /// What the OSD adds to a change of `o`.
    pub fn upkeep(&mut self, o: &ObjectName) -> Vec<TxnOp> {
        let pg = o.hash % PGS;
        self.requests += 1;
        self.versions[pg as usize] += 1;
        let version = self.versions[pg as usize];
        let meta: ObjectName =
            HObject { hash: pg, snap: SnapId(0), ..HObject::head(PoolId(1), "", "", "") }.into();
        let key = |prefix: u8, n: u64| Bytes::from([&[prefix][..], &n.to_be_bytes()].concat());

        let mut pairs = vec![(key(b'l', version), self.noise(ENTRY_BYTES))];
        let mut ops =
            vec![TxnOp::SetXattr { o: o.clone(), name: "_".into(), value: self.info(version) }];
        if version > LOG_ENTRIES && version.is_multiple_of(TRIMMED) {
            let batch = version / TRIMMED;
            pairs.push((key(b'r', batch), self.noise(BATCH_BYTES)));
            let ends = [(b'l', version - LOG_ENTRIES), (b'r', batch.saturating_sub(BATCHES))];
            ops.extend(ends.map(|(prefix, end)| TxnOp::OmapRemoveRange {
                o: meta.clone(),
                first: key(prefix, 0),
                last: key(prefix, end),
            }));
        }
        ops.push(TxnOp::OmapSet { o: meta, pairs });
        ops
    }

    /// The head's list of clones, and the PG's index of them.
    pub fn after_clone(&mut self, o: &ObjectName) -> Vec<TxnOp> {
        let meta: ObjectName =
            HObject { hash: o.hash % PGS, snap: SnapId(0), ..HObject::head(PoolId(1), "", "", "") }
                .into();
        let key = [&b"n"[..], &1u64.to_be_bytes(), &o.hash.reverse_bits().to_be_bytes()].concat();
        vec![
            TxnOp::SetXattr { o: o.clone(), name: "clones".into(), value: self.noise(32) },
            TxnOp::OmapSet { o: meta, pairs: vec![(key.into(), Bytes::new())] },
        ]
    }
}
