//! Whether this gateway can use the data of an image, which may be in other pools than its header.

use client::{Completion, Failure, Request};
use rbd::{At, Cluster, ImageRef, OpenError, Pool};

pub struct Denial {
    /// Negative.
    pub errno: i32,
    pub text: String,
}

/// Checks the data pools of the image `id` and of its ancestors.
pub async fn check<C: Cluster>(pool: &Pool<C>, id: &str, is_written: bool) -> Result<(), Denial> {
    let image = rbd::open(pool, ImageRef::Id(id), At::Head).await;
    let mut image = image.map_err(|error| denial("it cannot be opened", &error))?;
    check_pool(&image.data, &image.object_prefix, is_written).await?;
    while let Some(parent) = image.below().map(|parent| parent.image) {
        let pool = Pool::new(pool.cluster.clone(), parent.pool, &parent.namespace);
        let at = At::SnapshotId(parent.snapshot);
        image = match rbd::open(&pool, ImageRef::Id(&parent.id), at).await {
            Ok(parent) => parent,
            Err(error) => {
                let what = format!("its parent in pool {} cannot be opened", name_of(&pool).await);
                return Err(denial(&what, &error));
            }
        };
        check_pool(&image.data, &image.object_prefix, false).await?;
    }
    Ok(())
}

/// Checks that the key opens the objects that begin with `prefix`.
pub async fn check_pool<C: Cluster>(
    pool: &Pool<C>,
    prefix: &str,
    is_written: bool,
) -> Result<(), Denial> {
    let Err(failure) = pool.check_access(prefix, is_written).await else { return Ok(()) };
    let (verb, name) = (if is_written { "write" } else { "read" }, name_of(pool).await);
    let advice = match failure {
        Failure::NoSuchPool => "",
        _ => " with this gateway's key",
    };
    Err(denial(&format!("cannot {verb} its data in pool {name}{advice}"), &failure.into()))
}

fn denial(what: &str, error: &OpenError) -> Denial {
    Denial { errno: -error.errno(), text: format!("{what}: {error}") }
}

/// The name of a pool, or its ID if it has been removed.
async fn name_of<C: Cluster>(pool: &Pool<C>) -> String {
    let name = match pool.cluster.request(Request::Pools).await {
        Ok(Completion::Pools(mut pools)) => pools.remove(&pool.id),
        _ => None,
    };
    name.unwrap_or_else(|| pool.id.0.to_string())
}
