//! Whether this gateway can use the data of an image, which may be in other pools than its header.

use client::{Completion, Failure, Request};
use messenger::messages::Op;
use rbd::{At, Cluster, ImageRef, OpenError, Pool, found};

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
    while let Some(parent) = image.parent.take().map(|parent| parent.image) {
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

/// Reads or removes an object that does not exist, because an OSD checks the key's capabilities first.
pub async fn check_pool<C: Cluster>(
    pool: &Pool<C>,
    prefix: &str,
    is_written: bool,
) -> Result<(), Denial> {
    let object = format!("{prefix}.probe");
    let result = match is_written {
        true => pool.write_when_full(&object, vec![Op::stat(), Op::delete()]).await,
        false => pool.read(&object, vec![Op::stat()]).await.map(drop),
    };
    let Err(failure) = found(result) else { return Ok(()) };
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
