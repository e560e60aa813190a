//! The clients of the suite's loads of many images. Each has an image of its own, so an OSD takes it for a tenant.

use crate::options::LoadArgs;

/// The images of each host.
pub const IMAGES: u16 = 16;
/// The number of busy images of a host whose other images are light.
pub const BUSY_IMAGES: usize = 2;
const LIGHT_IOPS: f64 = 100.0;
/// The rate of each image if none is busy.
pub const GUEST_IOPS: f64 = 200.0;

/// Which clients are busy, and whose figures are reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fleet {
    Equal,
    /// All have a fixed rate, far below what the cluster can do.
    Light,
    BusyAmongLight,
    LightBesideBusy,
}

impl Fleet {
    fn is_light(self, client: usize) -> bool {
        !self.reports_all() && client >= BUSY_IMAGES
    }

    pub fn reports_all(self) -> bool {
        matches!(self, Self::Equal | Self::Light)
    }

    /// Returns the load of one client, given that of a busy one.
    pub fn load_of(self, client: usize, busy: LoadArgs) -> LoadArgs {
        match self.is_light(client) {
            true => LoadArgs { depth: 1, rate: Some(LIGHT_IOPS), ..busy },
            false if self == Self::Light => LoadArgs { rate: Some(GUEST_IOPS), ..busy },
            false => busy,
        }
    }

    pub fn reports(self, client: usize) -> bool {
        self.is_light(client) == (self == Self::LightBesideBusy)
    }
}

/// Returns the name of an object of an image, in the form in which RBD names them.
pub fn object_name(image: u64, number: u64) -> String {
    format!("rbd_data.kermes_bench_{image}.{number:016x}")
}
