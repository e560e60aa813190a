//! Reads all connections of a world, and counts the epochs of the OSDMap that are sent to each process.
//!
//! It cannot read encrypted sessions, so the cluster has to run without cephx.

use super::ProcessId;
use bytes::{Buf, BytesMut};
use messenger::frame::{Frame, FrameReader, MessageHeader, Step, tag};
use messenger::message::Message;
use messenger::messages::{OsdMapUpdate, TypedMessage};
use messenger::table::Limits;
use std::collections::BTreeMap;
use types::Epoch;

/// A stream begins with "ceph v2\n", a length, and two words of features.
const BANNER_BYTES: usize = 8 + 2 + 16;

#[derive(Default)]
struct Stream {
    is_past_banner: bool,
    reader: FrameReader,
    unread: BytesMut,
}

#[derive(Default)]
pub struct Wiretap {
    /// By link and direction.
    streams: BTreeMap<(u64, usize), Stream>,
    /// By receiver and epoch, the senders.
    sent: BTreeMap<(ProcessId, Epoch), Vec<ProcessId>>,
}

impl Wiretap {
    pub(super) fn on_send(
        &mut self,
        stream: (u64, usize),
        [from, to]: [ProcessId; 2],
        bytes: &[u8],
    ) {
        let Stream { is_past_banner, reader, unread } = self.streams.entry(stream).or_default();
        unread.extend_from_slice(bytes);
        if !std::mem::replace(is_past_banner, true) {
            unread.advance(BANNER_BYTES);
        }
        loop {
            match reader.next(unread, &Limits::default(), true).expect("frames are not encrypted") {
                Step::Need(_) => break,
                Step::Frame(frame) => {
                    for epoch in epochs_in(frame) {
                        self.sent.entry((to, epoch)).or_default().push(from);
                    }
                }
                Step::Aborted | Step::Oversized(_) => {}
            }
        }
        if unread.is_empty() {
            *unread = BytesMut::new();
        }
    }

    /// For each epoch that was sent to a process, the sender of each copy.
    pub fn senders(&self, to: ProcessId) -> impl Iterator<Item = &[ProcessId]> {
        self.sent.range((to, Epoch(0))..=(to, Epoch(u32::MAX))).map(|(_, senders)| &senders[..])
    }
}

fn epochs_in(frame: Frame) -> Vec<Epoch> {
    let MessageHeader { kind, tid, priority, version, compat, .. } = frame.header;
    if frame.tag != tag::MESSAGE || kind != OsdMapUpdate::KIND {
        return Vec::new();
    }
    let [_, front, middle, data] = frame.segments;
    let message =
        Message { kind, tid, priority, version, compat, front, middle, data: data.into() };
    let update = OsdMapUpdate::from_message(&message).expect("a daemon has encoded it");
    update.incrementals.into_keys().chain(update.fulls.into_keys()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use messenger::frame::FrameWriter;

    #[test]
    fn an_epoch_counts_once_for_each_message_that_carries_it() {
        let (mut tap, osd) = (Wiretap::default(), ProcessId(1));
        for (link, epochs) in [(1, 1..3), (2, 2..4)] {
            let update = OsdMapUpdate {
                fsid: types::Fsid([1; 16]),
                incrementals: epochs.map(|epoch| (Epoch(epoch), Bytes::from("map"))).collect(),
                fulls: BTreeMap::new(),
                oldest: Epoch(1),
                newest: Epoch(3),
            };
            let Message { kind, version, compat, front, middle, data, .. } = update.into_message(0);
            let header = MessageHeader { kind, version, compat, ..Default::default() };
            let mut parts = vec![Bytes::from(vec![0; BANNER_BYTES])];
            FrameWriter::default().message(&header, &front, &middle, &data, &mut parts).unwrap();
            parts.iter().for_each(|part| tap.on_send((link, 0), [ProcessId(0), osd], part));
        }
        assert_eq!(Vec::from_iter(tap.senders(osd).map(<[_]>::len)), [1, 2, 1]);
        assert_eq!(tap.senders(ProcessId(0)).count(), 0);
    }
}
