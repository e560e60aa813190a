//! `kermes rbd du`: how much space images and their snapshots take.

mod report;

use super::names::{Name, usage};
use super::{Cluster, Opened, Session};
use anyhow::{Context, Error, Result};
use clap::Args;
use futures_util::{StreamExt, stream};
use rbd::usage::{Scope, measure};
use rbd::{OpenError, Pool, features, pools, trash};
use report::{Gap, Measured, Report};
use std::collections::BTreeSet;

/// The namespaces that are listed, or the images that are opened, at a time.
const CONCURRENT: usize = 16;

/// Show the space that images and snapshots use
///
/// A snapshot counts the data written since the previous one, and the image that since its last
/// snapshot. Without an image it accounts for the whole pool: all namespaces, the trash, and the
/// snapshots of groups, mirroring and clones.
#[derive(Debug, Args)]
pub struct UsageArgs {
    /// [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]; all images of the pool, or of --namespace, by default
    image: Option<String>,
    /// Count only changes after this snapshot
    #[arg(long, value_name = "SNAP")]
    from_snap: Option<String>,
    /// Count bytes instead of whole objects, which needs one request for each object that exists
    #[arg(long)]
    exact: bool,
    /// One sum for an image and its snapshots
    #[arg(long)]
    merge_snapshots: bool,
    /// One sum for each image, and one for each namespace
    #[arg(long, conflicts_with = "merge_snapshots")]
    sums: bool,
}

/// An image of a namespace's directory or trash.
struct Listed {
    pool: Pool<Cluster>,
    name: String,
    id: String,
    is_in_trash: bool,
}

pub async fn usage_of(s: &Session, args: UsageArgs) -> Result<()> {
    let is_of_image = args.image.is_some() || s.place.image.is_some();
    let report = match is_of_image {
        true if args.sums => return usage("--sums is of a pool or a namespace, not of an image"),
        true => of_image(s, &s.place.image(args.image.as_deref())?, &args).await?,
        false if args.from_snap.is_some() => return usage("--from-snap is of one image; which?"),
        false => of_pool(s, args.exact).await?,
    };
    let slow = report.images.iter().filter(|it| report.is_asked_for(it) && !args.sums);
    for Measured { image, .. } in slow.filter(|it| !it.image.has(features::FAST_DIFF)) {
        let name = &image.name;
        runtime::reportln!(
            "warning: fast-diff map is not enabled for {name}. operation may be slow."
        );
    }
    match args.sums {
        true => report.print_sums(s.is_json()),
        false => report.print(s.is_json(), args.merge_snapshots, !is_of_image),
    }

    // A key that is confined to the default namespace still gets its images without an error.
    let mut result = Ok(());
    for Gap { error, is_fatal, .. } in report.gaps {
        if is_fatal && result.is_ok() {
            result = Err(error);
        } else {
            runtime::reportln!("warning: {}", types::text::escape(&format!("{error:#}")));
        }
    }
    result
}

async fn of_image(s: &Session, name: &Name, args: &UsageArgs) -> Result<Report> {
    s.listed_pool(&name.pool, &name.namespace).await?;
    let image = s.open_head(name).await?;
    let find = |name: &str| image.snapshot_named(name).ok_or(OpenError::NoSuchSnapshot);
    let id_of = |name: Option<&str>| name.map(|name| find(name).map(|it| it.info.id)).transpose();
    let states = async {
        let (from, last) = (id_of(args.from_snap.as_deref())?, id_of(name.snapshot.as_deref())?);
        let scope = Scope { exact: args.exact, from, last, all_snapshots: false };
        measure(&[&image], scope).await?.remove(0)
    };
    let states = states.await.with_context(|| format!("du {name}"))?;
    let images = vec![Measured { image, is_in_trash: false, states }];
    Ok(Report { namespaces: vec![name.namespace.clone()], images, gaps: Vec::new() })
}

async fn of_pool(s: &Session, exact: bool) -> Result<Report> {
    let (pool, namespace) = s.place.pool_and_namespace(None)?;
    let pool = s.listed_pool(&pool, &namespace).await?;
    let mut report = Report { namespaces: vec![namespace], images: Vec::new(), gaps: Vec::new() };
    let listed = list_all(&pool, &mut report).await?;

    let open = stream::iter(&listed).map(|it| s.open_listed(&it.pool, &it.name, &it.id));
    let mut opened: Vec<(&Listed, Opened)> = Vec::new();
    for (it, image) in listed.iter().zip(open.buffered(CONCURRENT).collect::<Vec<_>>().await) {
        match image {
            Ok(image) => opened.extend(image.map(|image| (it, image))),
            Err(error) => report.gaps.push(it.gap(&pool, error)),
        }
    }

    let images: Vec<&Opened> = opened.iter().map(|(_, image)| image).collect();
    let scope = Scope { exact, all_snapshots: true, ..Scope::default() };
    let results = measure(&images, scope).await.context("du")?;
    for ((it, image), states) in opened.into_iter().zip(results) {
        let is_in_trash = it.is_in_trash;
        match states {
            Ok(states) => report.images.push(Measured { image, is_in_trash, states }),
            Err(OpenError::NoSuchImage) => {}
            Err(error) => report.gaps.push(it.gap(&pool, error.into())),
        }
    }
    Ok(report)
}

/// Lists the images of a namespace, and with the default one those of all others.
async fn list_all(pool: &Pool<Cluster>, report: &mut Report) -> Result<Vec<Listed>> {
    let mut listed = list(pool.clone()).await.context("du")?;
    if !pool.namespace.is_empty() {
        return Ok(listed);
    }
    let others = pools::namespaces(pool).await.unwrap_or_else(|failure| {
        let error = Error::from(failure).context("other namespaces are not counted");
        report.gaps.push(Gap { namespace: None, error, is_fatal: false });
        Vec::new()
    });
    let lists = stream::iter(&others).map(|it| list(Pool::new(pool.cluster.clone(), pool.id, it)));
    for (name, images) in others.iter().zip(lists.buffered(CONCURRENT).collect::<Vec<_>>().await) {
        match images.with_context(|| format!("the namespace {name} is not counted")) {
            Ok(images) => listed.extend(images),
            Err(error) => {
                report.gaps.push(Gap { namespace: Some(name.clone()), error, is_fatal: false });
            }
        }
    }
    report.namespaces.extend(others);
    Ok(listed)
}

/// Lists each image of a namespace once, also one that is being moved to the trash.
async fn list(pool: Pool<Cluster>) -> Result<Vec<Listed>> {
    let named = pools::images(&pool).await?.into_iter().map(|(name, id)| (name, id, false));
    let removed = trash::list(&pool).await?.into_iter().map(|(id, it)| (it.name, id, true));
    let mut ids = BTreeSet::new();
    let all = named.chain(removed).filter(|(_, id, _)| ids.insert(id.clone()));
    let listed = |(name, id, is_in_trash)| Listed { pool: pool.clone(), name, id, is_in_trash };
    Ok(all.map(listed).collect())
}

impl Listed {
    /// The gap that this image leaves in the report on `asked`.
    fn gap(&self, asked: &Pool<Cluster>, error: Error) -> Gap {
        let (namespace, name) = (&self.pool.namespace, &self.name);
        Gap {
            namespace: Some(namespace.clone()),
            error: error.context(format!("{} is not counted", report::path(namespace, name))),
            is_fatal: *namespace == asked.namespace && !self.is_in_trash,
        }
    }
}
