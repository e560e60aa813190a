//! [`StoredBlock`]: all that it takes to read and verify one block of data.

use super::group::bundle::{self, PAYLOAD_BYTES};
use crate::checksum;
use crate::codec::Codec;
use crate::compression::Algorithm;
use std::borrow::Cow;

/// A data block on the device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StoredBlock {
    /// Of a member, that of the carrier in which it begins.
    pub place: u32,
    /// The checksum of its plain contents.
    pub crc: u32,
    pub member: Option<Member>,
}

/// Where a member of a [bundle] lies in its one or two carriers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Member {
    pub algorithm: Algorithm,
    /// In bytes, from the start of the first carrier.
    pub offset: u16,
    pub len: u16,
    /// The place of the carrier in which it ends.
    pub last_place: u32,
    /// The seal of the first carrier.
    pub seal: u32,
}

/// The block of the device that has the wrong contents, and their checksum.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Damage {
    pub place: u32,
    pub found: u32,
}

impl StoredBlock {
    pub fn plain(place: u32, crc: u32) -> Self {
        Self { place, crc, member: None }
    }

    /// The place of a second block of the device, if it takes one.
    pub fn second_place(&self) -> Option<u32> {
        self.member.map(|member| member.last_place).filter(|last| *last != self.place)
    }

    /// The places that have to be read.
    pub fn places(&self) -> impl Iterator<Item = u32> + use<> {
        std::iter::once(self.place).chain(self.second_place())
    }

    /// Decompresses a member into `block` and verifies it, given the contents of the carriers in
    /// which it begins and ends. Returns the CRC32C of the block.
    pub fn decompress(
        &self,
        codec: &mut Codec,
        carriers: [&[u8]; 2],
        block: &mut [u8],
    ) -> Result<u32, Damage> {
        let member = self.member.expect("only a member is decompressed");
        let is_whole = codec.decompress(member.algorithm, &member.bytes(carriers), block);
        is_whole.then(|| checksum::verified_crc(block, self.crc)).flatten().ok_or_else(|| {
            let [first, last] = carriers;
            match checksum::matches(first, bundle::checksum_of(member.seal)) {
                true => Damage { place: member.last_place, found: checksum::of(last) },
                false => Damage { place: self.place, found: checksum::of(first) },
            }
        })
    }
}

impl Member {
    /// Its stored form, given the contents of the carriers in which it begins and ends.
    pub fn bytes<'a>(&self, [first, last]: [&'a [u8]; 2]) -> Cow<'a, [u8]> {
        let (rest, len) = (&first[self.offset.into()..PAYLOAD_BYTES], usize::from(self.len));
        match rest.get(..len) {
            Some(whole) => whole.into(),
            None => [rest, &last[..len - rest.len()]].concat().into(),
        }
    }
}
