//! Finds the two images of a migration, and changes their records.

use super::{Ends, Location, MigrationError};
use crate::calls::directory::Source;
use crate::calls::migration::{self as calls, Migration, end};
use crate::compiled::{Image, Pool};
use crate::header::migration::open_other;
use crate::operations::directory::{list_trash, open_if_present};
use crate::{At, Error, ImageRef, OpenError, found, open};
use bytes::Bytes;
use messenger::messages::Op;
use objecter::Failure;
use std::collections::BTreeMap;
use types::errno::{EOVERFLOW, ERANGE};
use types::{Decode, Encode};

/// The key of a target's header that names its source, from the end of its record until the source
/// is gone.
pub const FORMER_SOURCE: Bytes = Bytes::from_static(b"former_source");

pub struct Pair {
    pub source: Image,
    /// The source's record, which changes first.
    pub record: Migration,
    /// `None` before it is created, and after an abort has removed it.
    pub target: Option<Image>,
}

/// What is left of a migration.
pub enum Found {
    Pair(Box<Pair>),
    /// A source whose target's pool was deleted.
    Stranded(Box<Image>),
    /// A commit has removed the header of the source with this ID, and not yet its other traces.
    Committed {
        source: Pool,
        id: String,
        target: Option<Box<Image>>,
    },
}

/// `name` is that of the target or of the source, which may be in the trash.
pub async fn find(pool: &Pool, name: &str) -> Result<Found, Error> {
    let named = match open(pool, ImageRef::Name(name), At::Head).await {
        Err(OpenError::NoSuchImage) => return find_in_trash(pool, name).await,
        named => named?,
    };
    let record = match &named.migration {
        Some(record) if record.end == end::SOURCE => return found_by(named).await,
        Some(record) => Some(record.clone()),
        None => former_source(&named).await?,
    };
    let Some(record) = record else {
        // A commit of librbd was interrupted, or the target has not taken the source's name yet.
        return find_in_trash(pool, name).await.or(Err(MigrationError::NotMigrating.into()));
    };
    if record.id.is_empty() {
        return Err(Failure::Errno(types::errno::EOPNOTSUPP).into());
    }

    let source = Pool::new(pool.cluster.clone(), record.pool, &record.namespace);
    match open_if_present(&source, &record.id).await? {
        Some(source) => found_by(source).await,
        None if named.migration.is_some() => Err(OpenError::NoSuchImage.into()),
        None => Ok(Found::Committed { source, id: record.id, target: Some(named.into()) }),
    }
}

pub async fn ends(pool: &Pool, name: &str) -> Result<Option<Ends>, Error> {
    let Found::Pair(pair) = find(pool, name).await? else { return Ok(None) };
    let Pair { source, record, .. } = *pair;

    let (name, _) = crate::parent::name_of(&source.pool, &source.id).await?;
    let source = Location { pool: source.pool.id, namespace: source.pool.namespace, name };
    let target = Location { pool: record.pool, namespace: record.namespace, name: record.name };
    Ok(Some(Ends { source, target }))
}

async fn find_in_trash(pool: &Pool, name: &str) -> Result<Found, Error> {
    let mut entries = list_trash(pool).await?.into_iter();
    let entry = entries.find(|(_, entry)| entry.source == Source::Migration && entry.name == name);
    let (id, _) = entry.ok_or(OpenError::NoSuchImage)?;
    match open_if_present(pool, &id).await? {
        Some(source) => found_by(source).await,
        None => Ok(Found::Committed { source: pool.clone(), id, target: None }),
    }
}

async fn found_by(source: Image) -> Result<Found, Error> {
    match of_source(source.clone()).await {
        Err(Error::Migration(MigrationError::TargetGone)) => Ok(Found::Stranded(source.into())),
        pair => Ok(Found::Pair(pair?.into())),
    }
}

pub async fn of_source(source: Image) -> Result<Pair, Error> {
    let record = source.migration.clone().ok_or(MigrationError::NotMigrating)?;
    let target = match open_other(&source.pool.cluster, &record).await {
        Err(OpenError::NoSuchImage) => None,
        Err(OpenError::Cluster(Failure::NoSuchPool)) => {
            return Err(MigrationError::TargetGone.into());
        }
        target => Some(target?),
    };
    Ok(Pair { source, record, target })
}

async fn former_source(target: &Image) -> Result<Option<Migration>, Failure> {
    let ops = vec![Op::omap_get_vals_by_keys(&[FORMER_SOURCE])];
    let reply = target.pool.read(&target.header(), ops).await?;
    let decode = || {
        let mut values = BTreeMap::<Bytes, Bytes>::from_slice(&reply.output(0).to_bytes())?;
        values.pop_first().map(|(_, value)| Decode::from_slice(&value)).transpose()
    };
    decode().map_err(|_| Failure::BadReply)
}

/// The operations that end a target's record, and keep where its source is.
pub fn end_record(record: &Migration) -> Vec<Op> {
    vec![calls::remove(), Op::omap_set_vals(&[(FORMER_SOURCE, record.to_vec().into())])]
}

/// Changes a header in one step with the decision for that. `decide` gets the current header, and
/// `image` is that from after the change.
pub async fn update(
    image: &mut Image,
    decide: impl AsyncFn(&Image) -> Result<Vec<Op>, Error>,
) -> Result<(), Error> {
    loop {
        let stat = found(image.pool.read(&image.header(), vec![Op::stat()]).await)?;
        let version = stat.ok_or(OpenError::NoSuchImage)?.user_version;
        image.refresh().await?;
        let mut ops = decide(image).await?;
        if ops.is_empty() {
            return Ok(());
        }

        ops.insert(0, Op::assert_version(version));
        match image.pool.write_when_full(&image.header(), ops).await {
            Err(Failure::Errno(ERANGE | EOVERFLOW)) => {}
            written => return Ok(written?).and(image.refresh().await.map_err(Error::from)),
        }
    }
}

/// Whether an image's record names the image `id`.
pub fn names(image: &Image, id: &str) -> bool {
    image.migration.as_ref().is_some_and(|record| record.id == id)
}

/// Gives a record the state `to`. It fails unless that is still the record of the same migration,
/// and has one of `from`.
pub async fn advance(
    image: &mut Image,
    from: &[u8],
    to: u8,
    description: &str,
) -> Result<(), Error> {
    let other = image.migration.as_ref().map(|record| record.id.clone()).unwrap_or_default();
    let decide = async |image: &Image| match image.migration.as_ref().map(|record| record.state) {
        Some(_) if !names(image, &other) => Err(Error::ChangedMeanwhile),
        Some(state) if from.contains(&state) => Ok(vec![calls::set_state(to, description)]),
        Some(state) => Err(MigrationError::State(state).into()),
        None => Err(MigrationError::NotMigrating.into()),
    };
    update(image, decide).await
}
