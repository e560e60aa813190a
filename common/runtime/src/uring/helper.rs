//! A thread for the device requests that exist only as blocking calls: discards, and requests about zones.
//!
//! io_uring can discard only from Linux 6.12 on. Its other way, punching a hole, writes zeros to a block device.

use crate::device::Device;
use crate::hop::Alarm;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use types::node::{Input, IoError, IoId};
use types::zone::{Zone, ZoneOp};

/// A request to the thread, which runs them in order.
pub enum Request {
    Discard { io: IoId, offset: u64, len: u64 },
    Zone { io: IoId, offset: u64, len: u64, op: ZoneOp },
    ReportZones { io: IoId, offset: u64, len: u64 },
}

enum Answer {
    Discard { io: IoId, result: Result<(), IoError> },
    Zone { io: IoId, result: Result<(), IoError> },
    Zones { io: IoId, result: Result<Vec<Zone>, IoError> },
}

/// The handle of one core's thread. After it is dropped, the thread ends with its current request.
pub struct Helper {
    requests: Sender<Request>,
    answers: Receiver<Answer>,
}

impl Helper {
    /// Starts the thread, which wakes the core through `alarm` after each request.
    pub fn new(device: Arc<Device>, alarm: Alarm) -> Self {
        let (requests, queue) = channel();
        let (done, answers) = channel();
        std::thread::spawn(move || {
            for request in queue {
                let answer = match request {
                    Request::Discard { io, offset, len } => {
                        Answer::Discard { io, result: device.discard(offset, len) }
                    }
                    Request::Zone { io, offset, len, op } => {
                        Answer::Zone { io, result: device.zone_op(offset, len, op) }
                    }
                    Request::ReportZones { io, offset, len } => {
                        Answer::Zones { io, result: device.report_zones(offset, len) }
                    }
                };
                if done.send(answer).is_err() {
                    return;
                }
                alarm.ring();
            }
        });
        Self { requests, answers }
    }

    pub fn ask(&self, request: Request) {
        // The thread ends only after `self` is dropped, so the send cannot fail.
        let _ = self.requests.send(request);
    }

    pub fn answer<H>(&self) -> Option<Input<H>> {
        Some(match self.answers.try_recv().ok()? {
            Answer::Discard { io, result } => Input::DiscardDone { io, result },
            Answer::Zone { io, result } => Input::ZoneDone { io, result },
            Answer::Zones { io, result } => Input::Zones { io, result },
        })
    }
}
