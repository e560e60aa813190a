//! The greeting that both ends of a connection exchange before any message.
//!
//! With rdma_cm, a [`Hello`] is the private data of the request and of the reply. Over TCP it also has a [`Place`], which
//! rdma_cm would exchange by itself. Integers are little endian.
//!
//! ```text
//! | rdma_cm | TCP | size | field                                                   |
//! |       0 |   0 |    8 | magic                                                   |
//! |       8 |   8 |    2 | version, 2                                              |
//! |      10 |  10 |    2 | credits: receive buffers reserved for the other end     |
//! |      12 |  12 |    4 | size of a receive buffer, bytes                         |
//! |      16 |  16 |    4 | longest RDMA READ, bytes                                |
//! |      20 |  20 |    4 | most RDMA READs in flight                               |
//! |         |  24 |    4 | queue pair number                                       |
//! |         |  28 |    4 | first packet sequence number                            |
//! |         |  32 |   16 | GID                                                     |
//! |         |  48 |    2 | LID                                                     |
//! |      24 |  50 |    1 | largest path MTU: 1 is 256 bytes, 5 is 4096             |
//! |      25 |  51 |    1 | flags: 1 is always set, 2 overcommits buffers           |
//! ```

use super::stream::{CREDITS_MAX, CREDITS_MIN, HEADER_BYTES, OFFER_BYTES, Terms};

/// Its first byte differs from that of the msgr2 banner, so a listener can tell the two protocols apart.
pub const MAGIC: [u8; 8] = *b"\xF5krmsRC\n";
const VERSION: u16 = 2;
/// The fields that both forms begin with.
const HEAD_BYTES: usize = 24;
pub const HELLO_BYTES: usize = 26;
pub const PLACED_BYTES: usize = 52;
/// The byte that ends a set-up over TCP. The connecting end sends it when its probe has arrived.
pub const READY: u8 = 0x52;

const MESSAGE_BYTES: std::ops::RangeInclusive<u32> = 256..=1 << 20;
const PIECE_BYTES: std::ops::RangeInclusive<u32> = 4096..=16 << 20;
const READS_MAX: u32 = 255;
const MTU_MAX: u8 = 5;
/// Without it, 0.6.0 sends a probe without a body.
const TAKES_PADDING: u8 = 1;
const OVERCOMMITS: u8 = 2;
const _: () = assert!(*MESSAGE_BYTES.start() as usize >= HEADER_BYTES + OFFER_BYTES);

/// The limits of one end. The table above explains the fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hello {
    pub credits: u16,
    pub message_bytes: u32,
    pub piece_bytes: u32,
    pub reads: u32,
    /// The largest path MTU of this end, in the numbering of verbs.
    pub mtu: u8,
    /// Whether this end may grant more credits than it has buffers. The peer then retries until one is free.
    pub overcommits: bool,
}

/// The address of a queue pair, and the sequence number of its first packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    pub queue_pair: u32,
    pub packet: u32,
    pub gid: [u8; 16],
    pub lid: u16,
}

impl Hello {
    pub fn encode(&self) -> [u8; HELLO_BYTES] {
        let mut out = [0; HELLO_BYTES];
        out[..8].copy_from_slice(&MAGIC);
        out[8..10].copy_from_slice(&VERSION.to_le_bytes());
        out[10..12].copy_from_slice(&self.credits.to_le_bytes());
        out[12..16].copy_from_slice(&self.message_bytes.to_le_bytes());
        out[16..20].copy_from_slice(&self.piece_bytes.to_le_bytes());
        out[20..24].copy_from_slice(&self.reads.to_le_bytes());
        out[24] = self.mtu;
        out[25] = TAKES_PADDING | if self.overcommits { OVERCOMMITS } else { 0 };
        out
    }

    /// Returns `None` if the bytes are no hello, have another version, or have a value out of range. Trailing bytes are
    /// ignored.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let bytes = bytes.get(..HELLO_BYTES)?;
        let word = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
        let half = |at: usize| u16::from_le_bytes([bytes[at], bytes[at + 1]]);
        let hello = Self {
            credits: half(10),
            message_bytes: word(12),
            piece_bytes: word(16),
            reads: word(20),
            mtu: bytes[24],
            overcommits: bytes[25] & OVERCOMMITS != 0,
        };
        let sound = bytes[..8] == MAGIC
            && half(8) == VERSION
            && (CREDITS_MIN..=CREDITS_MAX).contains(&hello.credits)
            && MESSAGE_BYTES.contains(&hello.message_bytes)
            && PIECE_BYTES.contains(&hello.piece_bytes)
            && (1..=READS_MAX).contains(&hello.reads)
            && (1..=MTU_MAX).contains(&hello.mtu);
        sound.then_some(hello)
    }

    pub fn encode_placed(&self, place: &Place) -> [u8; PLACED_BYTES] {
        let (mut out, hello) = ([0; PLACED_BYTES], self.encode());
        out[..HEAD_BYTES].copy_from_slice(&hello[..HEAD_BYTES]);
        out[24..28].copy_from_slice(&place.queue_pair.to_le_bytes());
        out[28..32].copy_from_slice(&place.packet.to_le_bytes());
        out[32..48].copy_from_slice(&place.gid);
        out[48..50].copy_from_slice(&place.lid.to_le_bytes());
        out[50..].copy_from_slice(&hello[HEAD_BYTES..]);
        out
    }

    pub fn decode_placed(bytes: &[u8; PLACED_BYTES]) -> Option<(Self, Place)> {
        let word = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("4 bytes"));
        let place = Place {
            queue_pair: word(24),
            packet: word(28),
            gid: bytes[32..48].try_into().expect("16 bytes"),
            lid: u16::from_le_bytes([bytes[48], bytes[49]]),
        };
        let hello = Self::decode(&[&bytes[..HEAD_BYTES], &bytes[50..]].concat())?;
        let sound = place.queue_pair < 1 << 24 && place.packet < 1 << 24;
        sound.then_some((hello, place))
    }

    /// Returns the terms of a connection between this end and `peer`.
    pub fn terms(&self, peer: &Self, rendezvous_bytes: usize) -> Terms {
        Terms {
            credits_in: self.credits,
            credits_out: peer.credits,
            message_bytes: peer.message_bytes as usize,
            piece_bytes_in: self.piece_bytes as usize,
            piece_bytes_out: self.piece_bytes.min(peer.piece_bytes) as usize,
            rendezvous_bytes,
            offers_max: self.reads.min(peer.reads) as usize,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELLO: Hello = Hello {
        credits: 16,
        message_bytes: 8192,
        piece_bytes: 65536,
        reads: 4,
        mtu: 3,
        overcommits: true,
    };

    #[test]
    fn what_is_said_is_heard() {
        let place = Place { queue_pair: 17, packet: 0xabcdef, gid: [9; 16], lid: 3 };
        let bytes = HELLO.encode_placed(&place);
        assert_eq!(Hello::decode_placed(&bytes), Some((HELLO, place)));
        assert_eq!(Hello::decode(&[&HELLO.encode()[..], &[0; 32]].concat()), Some(HELLO));
        assert_ne!(MAGIC[0], b'c', "the first byte of msgr2's banner");
    }

    #[test]
    fn the_bytes_are_those_of_release_0_6() {
        assert_eq!(
            &HELLO.encode(),
            b"\xF5krmsRC\n\x02\0\x10\0\0\x20\0\0\0\0\x01\0\x04\0\0\0\x03\x03"
        );
    }

    #[test]
    fn what_is_out_of_bounds_is_refused() {
        let refused = |hello: Hello| assert_eq!(Hello::decode(&hello.encode()), None, "{hello:?}");
        refused(Hello { credits: CREDITS_MIN - 1, ..HELLO });
        refused(Hello { credits: CREDITS_MAX + 1, ..HELLO });
        refused(Hello { message_bytes: 255, ..HELLO });
        refused(Hello { piece_bytes: 17 << 20, ..HELLO });
        refused(Hello { reads: 0, ..HELLO });
        refused(Hello { mtu: 0, ..HELLO });
        refused(Hello { mtu: 6, ..HELLO });
        assert_eq!(Hello::decode(&HELLO.encode()[..25]), None);
        for at in 0..10 {
            let mut bytes = HELLO.encode();
            bytes[at] ^= 1;
            assert_eq!(Hello::decode(&bytes), None, "byte {at}");
        }
        let place = Place { queue_pair: 1 << 24, packet: 0, gid: [0; 16], lid: 0 };
        assert_eq!(Hello::decode_placed(&HELLO.encode_placed(&place)), None);
    }
}
