//! Images come, change and go.

use super::names::{Name, usage};
use super::{Opened, Session};
use crate::cmd::connect::Cluster;
use anyhow::{Context, Result};
use clap::Args;
use rbd::create::Options;
use rbd::image::Stripe;
use rbd::{Pool, features, parent, resize as sizes, trash};

/// `10G`, `512M`, `1.5T` is not taken; a number alone is in MiB, as rbd has it.
pub fn parse_size(text: &str) -> Result<u64, String> {
    match text.parse::<u64>() {
        Ok(mib) => mib.checked_mul(1 << 20).ok_or_else(|| "too large".into()),
        Err(_) => crate::cmd::connect::parse_bytes(text),
    }
}

/// The layout and features of a new image.
#[derive(Debug, Args)]
pub struct ShapeArgs {
    /// Object size: a power of two from 4K to 32M. The default is the parent's or source's, or else 4M. Give templates 256K
    #[arg(long, value_parser = crate::cmd::connect::parse_bytes)]
    object_size: Option<u64>,
    /// Features, separated by commas: layering, exclusive-lock, object-map, fast-diff, deep-flatten (these by default)
    #[arg(long, value_delimiter = ',', value_parser = parse_feature)]
    image_feature: Vec<u64>,
    /// Stripe unit: consecutive bytes that go to one object
    #[arg(long, value_parser = crate::cmd::connect::parse_bytes, requires = "stripe_count")]
    stripe_unit: Option<u64>,
    /// Number of objects in a stripe
    #[arg(long, requires = "stripe_unit")]
    stripe_count: Option<u64>,
    /// Separate pool for the image's data
    #[arg(long, value_name = "POOL")]
    data_pool: Option<String>,
}

pub fn parse_feature(name: &str) -> Result<u64, String> {
    features::from_name(name).ok_or_else(|| {
        let names: Vec<&str> = features::names(features::DEFAULT);
        format!("no feature; there are {}", names.join(", "))
    })
}

impl ShapeArgs {
    /// The options for a new image in `pool`. What is not specified is taken from `model`, the parent or source of the
    /// image, or else from the settings. As in librbd, the data pool is never taken from `model`.
    pub(super) async fn options(
        &self,
        s: &Session,
        pool: &Pool<Cluster>,
        size: u64,
        model: Option<&Opened>,
    ) -> Result<Options> {
        let defaults = s.defaults.in_pool(pool).await?;
        let order = match (self.object_size, model) {
            (Some(bytes), _) if bytes.is_power_of_two() => bytes.ilog2() as u8,
            (Some(bytes), _) => {
                return usage(format!("--object-size {bytes} is not a power of two"));
            }
            (None, Some(model)) => model.order,
            (None, None) => defaults.order()?,
        };
        let features = match (&self.image_feature[..], model) {
            ([], Some(model)) => model.features & features::DEFAULT,
            ([], None) => defaults.features()?,
            (some, _) => some.iter().fold(0, |all, feature| all | feature),
        };
        let data_pool = match self.data_pool.as_deref().or(defaults.data_pool()) {
            Some(name) => Some(s.pool(name, "").await?.id),
            None => None,
        };
        let stripe = match (self.stripe_unit.zip(self.stripe_count), model) {
            (Some((unit, count)), _) => Some(Stripe { unit, count }),
            (None, Some(model)) => Some(model.stripe).filter(|stripe| {
                model.has(features::STRIPING) && stripe.unit.ilog2() <= u32::from(order)
            }),
            (None, None) => defaults.stripe()?,
        };
        Ok(Options { size, order, features, stripe, data_pool })
    }
}

/// Create an empty, thin-provisioned image
#[derive(Debug, Args)]
pub struct CreateArgs {
    /// [POOL/[NAMESPACE/]]IMAGE
    image: Option<String>,
    /// 10G, 512M; without a unit MiB
    #[arg(short, long, value_parser = parse_size)]
    size: u64,
    #[command(flatten)]
    shape: ShapeArgs,
}

pub async fn create(s: &Session, args: CreateArgs) -> Result<()> {
    let name = s.place.without_snapshot(args.image.as_deref())?;
    let pool = s.pool_of(&name).await?;
    let options = args.shape.options(s, &pool, args.size, None).await?;
    let made = rbd::create::create(&pool, &name.image, &options).await;
    made.with_context(|| format!("create {name}")).map(drop)
}

pub async fn remove(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let pool = s.pool_of(&name).await?;
    let remove = async || trash::remove_image(&pool, &name.image, &s.progress("removing")).await;
    let removed = match s.defaults.for_removal(&pool, &name.image).await?.keep_removed()? {
        Some(keep) => match trash::move_image(&pool, &name.image, keep).await {
            // Only the rest of an interrupted removal can have this name.
            Err(rbd::Error::Open(rbd::OpenError::NoSuchImage)) => remove().await,
            moved => moved,
        },
        None => remove().await,
    };
    removed.with_context(|| format!("rm {name}"))
}

pub async fn rename(s: &Session, names: &[String]) -> Result<()> {
    let (from, others) = s.place.image_and(names)?;
    let [to] = super::names::words(others, "the new name")?;
    // A name alone stays where the image is.
    let to = match to.contains('/') {
        true => s.place.parse(to)?,
        false => Name { image: to.clone(), ..from.clone() },
    };
    if (&to.pool, &to.namespace) != (&from.pool, &from.namespace) {
        return usage(format!(
            "{from} cannot become {to}: an image stays in its pool and namespace"
        ));
    }
    let renamed = trash::rename(&s.pool_of(&from).await?, &from.image, &to.image).await;
    renamed.with_context(|| format!("mv {from} {to}"))
}

pub async fn resize(s: &Session, image: Option<&str>, size: u64, may_shrink: bool) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let image = s.open(&name).await?;
    let resized = sizes::resize(&image, size, may_shrink, &s.progress("resizing")).await;
    resized.with_context(|| format!("resize {name}"))
}

pub async fn flatten(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let image = s.open(&name).await?;
    let flat = parent::flatten(&image, &s.progress("copying from the parent")).await;
    flat.with_context(|| format!("flatten {name}"))
}

/// Create a copy-on-write clone of a snapshot
///
/// The snapshot has to be protected first, unless all clients of the cluster are of Mimic or newer
/// (`ceph osd set-require-min-compat-client mimic`).
#[derive(Debug, Args)]
pub struct CloneArgs {
    /// [POOL/[NAMESPACE/]]IMAGE@SNAPSHOT
    parent: String,
    /// [POOL/[NAMESPACE/]]IMAGE
    clone: String,
    #[command(flatten)]
    shape: ShapeArgs,
}

pub async fn clone(s: &Session, args: CloneArgs) -> Result<()> {
    let (from, _) = s.place.with_snapshot(Some(&args.parent))?;
    let name = s.place.parse(&args.clone)?;
    let image = s.open(&from).await?;
    let pool = s.pool_of(&name).await?;
    let options = args.shape.options(s, &pool, image.size, Some(&image)).await?;
    let format = s.defaults.in_pool(&pool).await?.clone_format()?;
    let made = parent::clone_as(&image, &pool, &name.image, &options, format).await;
    made.with_context(|| format!("clone {from} {name}")).map(drop)
}
