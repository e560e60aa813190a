//! An rdma_cm listener that runs on tokio, and passes each connection request to one of the cores.

use crate::rdma::cm::{Channel, CmId};
use crate::rdma::handout::{Handout, Request};
use crate::rdma::sys::{Verbs, cm_event};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// Why nothing listens at an address.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    #[error("RDMA needs libibverbs.so.1 and librdmacm.so.1, which are not installed")]
    NoLibrary,
    #[error("no RDMA device has this address (see `rdma link`)")]
    NoDevice,
    #[error("the RDMA device uses iWARP, but only RoCE and InfiniBand are supported")]
    Iwarp,
    #[error(
        "{0} is soft RoCE, which can take an incomplete transfer for a complete one; tests may pass --allow-soft-roce"
    )]
    SoftRoce(String),
    #[error("the RDMA device was removed, or no longer has this address")]
    Lost,
    #[error("{0}")]
    Os(io::Error),
}

impl From<io::Error> for ListenError {
    fn from(error: io::Error) -> Self {
        match error.raw_os_error() {
            Some(libc::ENODEV | libc::ENOENT) => Self::NoDevice,
            _ => Self::Os(error),
        }
    }
}

pub struct Listener {
    channel: AsyncFd<Arc<Channel>>,
    id: CmId,
}

impl Listener {
    /// Starts to listen. It must be called within a tokio runtime.
    pub fn bind(address: SocketAddr) -> Result<Self, ListenError> {
        Verbs::get().ok_or(ListenError::NoLibrary)?;
        let channel = Channel::new().ok_or(ListenError::NoLibrary)??;
        let id = CmId::new(&channel, 0, 0)?;
        id.listen(address)?;
        // A loopback address can be bound although no device has it.
        id.port().ok_or(ListenError::NoDevice)?;
        if id.is_iwarp() {
            return Err(ListenError::Iwarp);
        }
        // SAFETY: the result owns a reference to the channel, whose descriptor stays open and the same while it lives.
        let channel = unsafe { AsyncFd::register_with_interest(channel, Interest::READABLE) };
        Ok(Self { channel: channel.map_err(io::Error::from)?, id })
    }

    /// Refuses a device of the driver rdma_rxe, which alone names a network interface as its
    /// parent.
    pub fn refuse_soft_roce(&self) -> Result<(), ListenError> {
        let (device, _) = self.id.port().ok_or(ListenError::NoDevice)?;
        match std::fs::exists(format!("/sys/class/infiniband/{device}/parent"))? {
            true => Err(ListenError::SoftRoce(device)),
            false => Ok(()),
        }
    }

    /// Hands requests to the cores until the address is lost.
    pub async fn serve(self, handout: &Handout) -> ListenError {
        loop {
            match self.channel.readable().await {
                Ok(mut ready) => ready.clear_ready(),
                Err(error) => return error.into(),
            }
            while let Some(event) = self.channel.get_ref().event() {
                if matches!(event.kind, cm_event::DEVICE_REMOVAL | cm_event::ADDR_CHANGE) {
                    return ListenError::Lost;
                }
                if let Some(id) = event.request {
                    handout.give(Request {
                        id,
                        private_data: event.private_data,
                        reads: event.reads,
                    });
                }
            }
        }
    }
}
