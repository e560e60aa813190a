//! A *bundle* holds blocks of one group in compressed form. docs/formats.md#bundle
//!
//! Its *members* are compressed one by one, and lie end to end in its *carriers*, which are blocks
//! of the device. In the group, a member has its number in place of a place. So versions and
//! references know nothing of compression. A carrier is live while a live member has a byte in it.

use crate::checksum;
use crate::codec::UNIT_BYTES;
use crate::compression::Algorithm;
use crate::meta::GROUP;
use crate::meta::stored_block::{Member, StoredBlock};
use bytes::Bytes;
use types::PoolId;
use types::enc::{DecodeError, Result};
use types::hash::crc32c;
use types::node::BLOCK_SIZE;

pub(crate) const MEMBERS_MAX: usize = 128;
/// With this many versions and the longest bundle, a group still fits in one block.
pub(crate) const VERSIONS_MAX: usize = 200;
/// The bytes of a carrier before its trailer. No member can reach into a third carrier.
pub(crate) const PAYLOAD_BYTES: usize = BLOCK_SIZE - 4;
/// The place that stands for member 0. No segment reaches that far.
const FIRST_MEMBER: u32 = u32::MAX - 255;
const HEAD_BYTES: usize = 15;
const RUN_BYTES: usize = 5;

/// A set of members, with one bit for each number.
pub(crate) type Members = u128;

/// The number of the member that a place stands for, if it is no place on the device.
#[inline(always)]
pub(crate) fn member_at(place: u32) -> Option<usize> {
    place.checked_sub(FIRST_MEMBER).map(|number| number as usize)
}

pub(crate) fn place_of_member(number: usize) -> u32 {
    FIRST_MEMBER + number as u32
}

/// The number of carriers for members of this many bytes.
pub(crate) fn carriers_for(bytes: usize) -> usize {
    bytes.div_ceil(PAYLOAD_BYTES)
}

/// The checksum of the carrier with this *seal*. A carrier ends in the bytes that make this its
/// CRC32C, so the cleaner verifies it like any block, and the group need not store a checksum.
pub(crate) fn checksum_of(seal: u32) -> u32 {
    crc32c(0, &seal.to_le_bytes())
}

/// The carrier with this seal whose payload begins with `bytes`, or is their front.
pub(crate) fn sealed(bytes: &[u8], seal: u32) -> Bytes {
    let mut block = Vec::with_capacity(BLOCK_SIZE);
    block.extend_from_slice(bytes);
    block.resize(PAYLOAD_BYTES, 0);
    block.extend((crc32c(!0, &block) ^ seal).to_le_bytes());
    block.into()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Carrier {
    pub number: u8,
    pub place: u32,
}

impl Carrier {
    /// The block of the group by whose address records and moves name it.
    pub fn index(self) -> u8 {
        self.number % GROUP as u8
    }

    /// Whether a record or a move means it.
    pub fn is(self, index: u8, place: u32) -> bool {
        self.index() == index && self.place == place
    }
}

/// The description of a bundle, as a group and the journal store it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bundle<B>(B);

impl<'a> Bundle<&'a [u8]> {
    /// The length of the description at the front of `bytes`. It may exceed them.
    #[inline]
    pub fn len_at(bytes: &[u8]) -> usize {
        let count = |at: usize| bytes.get(at).map_or(0, |count| usize::from(*count));
        HEAD_BYTES + count(1) + RUN_BYTES * count(2)
    }

    /// Bytes that have passed [`Self::new`].
    pub(super) fn stored(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Takes bytes from the device, and checks all that the other methods rely on.
    pub fn new(bytes: &'a [u8]) -> Result<Self> {
        let bundle = Self(bytes);
        let is_sane = bytes.len() == Self::len_at(bytes)
            && Algorithm::decode(bytes[0]).is_some()
            && (1..=MEMBERS_MAX).contains(&bundle.member_count())
            && bundle.runs().first().is_some_and(|run| run[0] == 0)
            && bundle.runs().is_sorted_by(|a, b| a[0] < b[0])
            && bundle.runs().len() <= MEMBERS_MAX
            && carriers_for(bundle.offset_of(bundle.member_count())) <= MEMBERS_MAX;
        let error = DecodeError::Invalid { what: "bundle of length", value: bytes.len() as u64 };
        is_sane.then_some(bundle).ok_or(error)
    }

    pub fn to_owned(self) -> Bundle<Vec<u8>> {
        Bundle(self.0.to_vec())
    }
}

impl<B: AsRef<[u8]>> Bundle<B> {
    pub fn bytes(&self) -> &[u8] {
        self.0.as_ref()
    }

    fn field<const N: usize>(&self, at: usize) -> [u8; N] {
        *self.bytes()[at..].first_chunk().expect("the field is in the head")
    }

    pub fn algorithm(&self) -> Algorithm {
        Algorithm::decode(self.bytes()[0]).expect("it has been checked")
    }

    pub fn member_count(&self) -> usize {
        self.bytes()[1].into()
    }

    pub fn pool(&self) -> PoolId {
        PoolId(i64::from_le_bytes(self.field(3)))
    }

    pub fn seal(&self, carrier: u8) -> u32 {
        u32::from_le_bytes(self.field(11)).wrapping_add(carrier.into())
    }

    /// The length of each member, in units, less one.
    fn lengths(&self) -> &[u8] {
        &self.bytes()[HEAD_BYTES..][..self.member_count()]
    }

    /// For each run of carriers at consecutive places, the number and the place of the first.
    fn runs(&self) -> &[[u8; RUN_BYTES]] {
        self.bytes()[HEAD_BYTES + self.member_count()..].as_chunks().0
    }

    /// The bytes of all members before this one.
    fn offset_of(&self, member: usize) -> usize {
        let units: usize = self.lengths()[..member].iter().map(|length| usize::from(*length)).sum();
        (units + member) * UNIT_BYTES
    }

    fn carrier(&self, number: usize) -> Carrier {
        let runs = self.runs();
        let [first, place @ ..] = runs[runs.partition_point(|run| run[0] <= number as u8) - 1];
        let number = number as u8;
        Carrier { number, place: u32::from_le_bytes(place).wrapping_add((number - first).into()) }
    }

    /// Where a live member is. `crc` is its checksum.
    pub fn locate(&self, member: usize, crc: u32) -> StoredBlock {
        let start = self.offset_of(member);
        let len = (usize::from(self.lengths()[member]) + 1) * UNIT_BYTES;
        let [first, last] = [start, start + len - 1].map(|at| self.carrier(at / PAYLOAD_BYTES));
        let member = Member {
            algorithm: self.algorithm(),
            offset: (start % PAYLOAD_BYTES) as u16,
            len: len as u16,
            last_place: last.place,
            seal: self.seal(first.number),
        };
        StoredBlock { place: first.place, crc, member: Some(member) }
    }

    /// The carriers that these members keep live, ascending by number.
    pub fn carriers(&self, members: Members) -> Vec<Carrier> {
        let (mut carriers, mut end, mut next) = (Vec::with_capacity(GROUP as usize), 0, 0);
        for (member, length) in self.lengths().iter().enumerate() {
            let start = end;
            end += (usize::from(*length) + 1) * UNIT_BYTES;
            if members >> member & 1 != 0 && end > next * PAYLOAD_BYTES {
                let numbers = next.max(start / PAYLOAD_BYTES)..carriers_for(end);
                next = numbers.end;
                carriers.extend(numbers.map(|number| self.carrier(number)));
            }
        }
        carriers
    }

    /// The same bundle with these live carriers, which ascend by number.
    pub fn at(&self, carriers: &[Carrier]) -> Bundle<Vec<u8>> {
        let mut bytes = self.bytes()[..HEAD_BYTES + self.member_count()].to_vec();
        let base = |carrier: &Carrier| carrier.place.wrapping_sub(carrier.number.into());
        bytes[2] = 0;
        for run in carriers.chunk_by(|a, b| base(a) == base(b)) {
            let first = if bytes[2] == 0 { 0 } else { run[0].number };
            bytes.push(first);
            bytes.extend(base(&run[0]).wrapping_add(first.into()).to_le_bytes());
            bytes[2] += 1;
        }
        Bundle(bytes)
    }
}

/// A bundle whose members are being added.
pub(crate) struct Builder {
    /// Its description without runs.
    description: Vec<u8>,
    payload: Vec<u8>,
}

impl Builder {
    pub fn new(algorithm: Algorithm, pool: PoolId) -> Self {
        let mut description = vec![algorithm as u8, 0, 0];
        description.extend(pool.0.to_le_bytes());
        description.resize(HEAD_BYTES, 0);
        Self { description, payload: Vec::new() }
    }

    /// Adds a block in its stored form.
    pub fn push(&mut self, stored: &[u8]) {
        self.description[1] += 1;
        self.description.push((stored.len() / UNIT_BYTES - 1) as u8);
        self.payload.extend_from_slice(stored);
    }

    pub fn carrier_count(&self) -> usize {
        carriers_for(self.payload.len())
    }

    /// Returns the contents of the carriers, and the description that [`Bundle::at`] completes.
    ///
    /// The seals derive from the contents, so the carrier of another bundle does not pass.
    pub fn finish(mut self) -> (Vec<Bytes>, Bundle<Vec<u8>>) {
        let first_seal = checksum::of(&self.payload);
        self.description[11..HEAD_BYTES].copy_from_slice(&first_seal.to_le_bytes());
        let bundle = Bundle(self.description);

        let carrier = |(number, part)| sealed(part, bundle.seal(number));
        ((0..).zip(self.payload.chunks(PAYLOAD_BYTES)).map(carrier).collect(), bundle)
    }
}
