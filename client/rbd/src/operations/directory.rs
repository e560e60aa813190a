//! The names of a pool's images: the directory, and the list of the trash.

use crate::calls::directory::{self, DIRECTORY, Removed, TRASH};
use crate::error::means;
use crate::header::{image::find, support};
use crate::pool::list_all;
use crate::{At, Cluster, Error, Image, ImageRef, OpenError, Pool, found, open};
use messenger::messages::Op;
use objecter::Failure;

/// Refuses a name that could not be parsed from `POOL/NAMESPACE/IMAGE@SNAPSHOT`.
pub fn check_name(name: &str) -> Result<(), Error> {
    if name.is_empty() || name.contains(['/', '@']) { Err(Error::BadName) } else { Ok(()) }
}

/// The IDs and entries of the images in the trash, in order of ID.
pub async fn list_trash<C: Cluster>(pool: &Pool<C>) -> Result<Vec<(String, Removed)>, Failure> {
    list_all(pool, TRASH, directory::list_trash, |(id, _)| id).await
}

pub async fn get_trash<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<Removed, Error> {
    means(pool.ask(TRASH, directory::get_trash(id)).await, &[(2, Error::NotInTrash)])
}

/// `None` if an interrupted removal has already deleted the header.
pub async fn open_if_present<C: Cluster>(
    pool: &Pool<C>,
    id: &str,
) -> Result<Option<Image<C>>, Error> {
    match open(pool, ImageRef::Id(id), At::Head).await {
        Err(OpenError::NoSuchImage) => Ok(None),
        image => Ok(Some(image?)),
    }
}

/// The name under which the directory lists the image `id`. After an interrupted rename, another name leads to it too.
pub async fn listed_name<C: Cluster>(pool: &Pool<C>, id: &str) -> Result<Option<String>, Failure> {
    found(pool.ask(DIRECTORY, directory::name_of_id(id)).await)
}

/// Renames an image within its namespace, or finishes a rename that was interrupted.
pub async fn rename<C: Cluster>(pool: &Pool<C>, from: &str, to: &str) -> Result<(), Error> {
    check_name(to)?;
    let id = find(pool, from).await?;
    if let Some(image) = open_if_present(pool, &id).await? {
        support::check_not_migrating(&image)?;
        support::check_header_change(&image).await?;
    }
    let object = directory::id_object(to);
    match find(pool, to).await {
        Ok(other) if other == id && from != to => {}
        Ok(_) | Err(OpenError::OldFormat) => return Err(Error::ImageExists),
        Err(_) => {
            let named = pool.write(&object, vec![Op::create(true), directory::set_id(&id)]).await;
            means(named, &[(17, Error::ImageExists)])?;
        }
    }
    let renamed = pool.write(DIRECTORY, vec![directory::rename(from, to, &id)]).await;
    if renamed.is_err() && listed_name(pool, &id).await?.as_deref() != Some(to) {
        let _ = pool.remove(&object).await;
        return means(renamed, &[(17, Error::ImageExists), (116, Error::ChangedMeanwhile)]);
    }
    Ok(pool.remove(&directory::id_object(from)).await?)
}
