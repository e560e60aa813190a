//! The creation of an image: its directory entry, its ID object, its header and its object map.

pub use crate::object_map::OBJECTS_MAX;
pub use crate::operations::directory::check_name;

use crate::calls::object_map::{self, State};
use crate::calls::{directory, features, header};
use crate::error::means;
use crate::header::image::{Stripe, header_object, object_count};
use crate::operations::features::check_needs;
use crate::{Cluster, Error, Pool, found, pools};
use messenger::messages::Op;
use types::{PoolId, SnapId};

/// The size, layout and features of a new image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// In bytes. No space is allocated for it.
    pub size: u64,
    /// The base-2 logarithm of a data object's size.
    pub order: u8,
    /// The bits of [`crate::features`]. Striping and data-pool follow from the fields below.
    pub features: u64,
    /// With `None`, one object is filled after the other.
    pub stripe: Option<Stripe>,
    /// The pool of the data objects, if it is not the image's.
    pub data_pool: Option<PoolId>,
}

impl Options {
    /// librbd's defaults.
    pub fn new(size: u64) -> Self {
        Self { size, order: 22, features: features::DEFAULT, stripe: None, data_pool: None }
    }

    /// Validates the options, and adds the features that they imply.
    pub fn checked(mut self) -> Result<Self, Error> {
        if !(12..=25).contains(&self.order) {
            return Err(Error::BadOrder(self.order));
        }
        let object = 1u64 << self.order;
        self.stripe = self.stripe.filter(|s| *s != Stripe { unit: object, count: 1 });
        if let Some(Stripe { unit, count }) = self.stripe
            && (unit == 0 || count == 0 || !object.is_multiple_of(unit) || count > u32::MAX as u64)
        {
            return Err(Error::BadStripe);
        }
        const DERIVED: u64 = features::STRIPING | features::DATA_POOL;
        self.features &= !DERIVED;
        if self.stripe.is_some() {
            self.features |= features::STRIPING;
        }
        if self.data_pool.is_some() {
            self.features |= features::DATA_POOL;
        }
        // librbd enables these two together.
        if self.has_object_map() {
            self.features |= features::FAST_DIFF;
        }
        let known = features::DEFAULT | DERIVED;
        if self.features & !known != 0 {
            return Err(Error::Features(self.features & !known));
        }
        check_needs(self.features)?;
        if self.has_object_map() && self.object_count() > OBJECTS_MAX {
            return Err(Error::TooManyObjects);
        }
        Ok(self)
    }

    fn has_object_map(&self) -> bool {
        self.features & features::OBJECT_MAP != 0
    }
    fn object_count(&self) -> u64 {
        let stripe = self.stripe.unwrap_or(Stripe { unit: 1 << self.order, count: 1 });
        object_count(self.size, self.order, stripe)
    }
}

/// Creates an image and returns its ID. A failure removes what was created before it.
pub async fn create<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    options: &Options,
) -> Result<String, Error> {
    let options = prepare(pool, name, options).await?;
    check_free(pool, name).await?;
    let id = new_id(pool);
    let mut ops = vec![directory::add(name, &id)];
    if !pool.namespace.is_empty() {
        ops.insert(0, directory::assert_state(directory::State::Ready));
    }
    let meanings = [(17, Error::ImageExists), (2, Error::NoSuchNamespace)];
    means(pool.write(directory::DIRECTORY, ops).await, &meanings)?;
    let made = create_named(pool, name, &id, &options).await;
    if made.is_err() {
        let _ = pool.write(directory::DIRECTORY, vec![directory::remove(name, &id)]).await;
    }
    made.map(|()| id)
}

/// Validates a new image's name and options, and prepares its pools.
pub(crate) async fn prepare<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    options: &Options,
) -> Result<Options, Error> {
    check_name(name)?;
    let data_pool = options.data_pool.filter(|data_pool| *data_pool != pool.id);
    let options = Options { data_pool, ..options.clone() }.checked()?;
    pools::prepare(pool).await?;
    let data_pool = options.data_pool.unwrap_or(pool.id);
    pools::prepare(&Pool { id: data_pool, ..pool.clone() }).await?;
    Ok(options)
}

pub(crate) async fn check_free<C: Cluster>(pool: &Pool<C>, name: &str) -> Result<(), Error> {
    if found(pool.read(&directory::id_object(name), vec![Op::stat()]).await)?.is_some()
        || found(pool.read(&format!("{name}.rbd"), vec![Op::stat()]).await)?.is_some()
    {
        return Err(Error::ImageExists);
    }
    Ok(())
}

/// librbd takes IDs of up to 14 characters.
pub(crate) fn new_id<C: Cluster>(pool: &Pool<C>) -> String {
    format!("{:014x}", pool.cluster.random() >> 8)
}

async fn create_named<C: Cluster>(
    pool: &Pool<C>,
    name: &str,
    id: &str,
    options: &Options,
) -> Result<(), Error> {
    let object = directory::id_object(name);
    let ops = vec![Op::create(true), directory::set_id(id)];
    means(pool.write(&object, ops).await, &[(17, Error::ImageExists)])?;
    let made = create_header(pool, id, options).await;
    if made.is_err() {
        let _ = pool.remove(&header_object(id)).await;
        let _ = pool.remove(&object_map::object(id, SnapId::HEAD)).await;
        let _ = pool.remove(&object).await;
    }
    made
}

pub(crate) async fn create_header<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
    options: &Options,
) -> Result<(), Error> {
    // The data pool's objects of images from several pools are told apart by the image's pool.
    let prefix = match options.data_pool {
        None => format!("rbd_data.{id}"),
        Some(_) => format!("rbd_data.{}.{id}", pool.id.0),
    };
    let Options { size, order, features, data_pool, .. } = *options;
    let object = header_object(id);
    let ops = vec![Op::create(true), header::create(size, order, features, &prefix, data_pool)];
    pool.write(&object, ops).await?;
    if let Some(Stripe { unit, count }) = options.stripe {
        // A message of its own: a class does not see what was changed earlier in the same message.
        pool.write(&object, vec![header::set_stripe(unit, count)]).await?;
    }
    if options.has_object_map() {
        let op = object_map::resize(options.object_count(), State::Absent);
        pool.write(&object_map::object(id, SnapId::HEAD), vec![op]).await?;
    }
    Ok(())
}
