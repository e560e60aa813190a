//! Renews the timestamps of access and modification, by which operators find unused images.

use super::POLL_EVERY;
use crate::calls::header as calls;
use crate::header::Header;
use crate::header::limits::Direction;
use crate::{Cluster, IoError};
use futures_util::future::select;
use std::cell::Cell;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;
use types::Instant;

/// librbd's default of `rbd_atime_update_interval` and `rbd_mtime_update_interval`.
const INTERVAL_SECONDS: u32 = 60;

/// Whether an image has been read, and written, since its timestamp was renewed.
#[derive(Default)]
pub struct Times([Stamp; 2]);

#[derive(Default)]
struct Stamp {
    is_used: Cell<bool>,
    /// Until then the stored timestamp is recent.
    due: Cell<Instant>,
}

impl Times {
    #[inline]
    pub fn on_use(&self, direction: Direction) {
        self.0[direction as usize].is_used.set(true);
    }

    pub async fn keep<C: Cluster>(&self, header: &Header<C>) -> Infallible {
        let cluster = header.cached()[0].pool.cluster.clone();
        loop {
            cluster.sleep(POLL_EVERY).await;
            self.renew_due(header).await;
        }
    }

    /// Renews what is due before the image is closed, unless that takes long.
    pub async fn finish<C: Cluster>(&self, header: &Header<C>) {
        let cluster = header.cached()[0].pool.cluster.clone();
        select(pin!(self.renew_due(header)), pin!(cluster.sleep(POLL_EVERY))).await;
    }

    async fn renew_due<C: Cluster>(&self, header: &Header<C>) {
        let cluster = header.cached()[0].pool.cluster.clone();
        for direction in [Direction::Read, Direction::Write] {
            let Stamp { is_used, due } = &self.0[direction as usize];
            if is_used.get() && cluster.monotonic() >= due.get() {
                // A timestamp is no reason to fail, and a key may not be allowed to write it.
                let pause = renew(header, direction).await;
                is_used.set(false);
                due.set(
                    cluster.monotonic()
                        + pause.unwrap_or(Duration::from_secs(INTERVAL_SECONDS.into())),
                );
            }
        }
    }
}

/// Renews a timestamp unless it is recent. Returns the time until the next renewal is due.
async fn renew<C: Cluster>(header: &Header<C>, direction: Direction) -> Result<Duration, IoError> {
    let (option, get, set) = match direction {
        Direction::Read => {
            ("rbd_atime_update_interval", calls::get_accessed(), calls::set_accessed())
        }
        Direction::Write => {
            ("rbd_mtime_update_interval", calls::get_modified(), calls::set_modified())
        }
    };
    let seconds = header.settings().seconds(option).ok().flatten().unwrap_or(INTERVAL_SECONDS);
    if seconds == 0 {
        return Ok(Duration::ZERO);
    }

    let (image, interval) = (header.cached()[0].clone(), Duration::from_secs(seconds.into()));
    let stored = image.pool.ask(&image.header(), get).await?;
    let age = image.pool.cluster.now().to_duration().saturating_sub(stored.to_duration());
    if age < interval {
        return Ok(interval - age);
    }
    image.pool.write_when_full(&image.header(), vec![set]).await?;
    Ok(interval)
}
