//! `kermes rbd du`: how much space images and their snapshots take.

use super::names::usage;
use super::{Opened, Session, print};
use anyhow::{Context, Result};
use clap::Args;
use rbd::calls::snapshots::Kind;
use rbd::diff::Diff;
use rbd::{At, ImageRef, OpenError, features, pools};
use serde_json::{Value, json};
use types::SnapId;

/// Show the space that images and snapshots use
///
/// A snapshot counts the data written since the previous one, and the image that since its last snapshot. Without
/// the feature fast-diff, this needs one request for each object.
#[derive(Debug, Args)]
pub struct UsageArgs {
    /// [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT]; all images of the pool by default
    image: Option<String>,
    /// Count only changes after this snapshot
    #[arg(long, value_name = "SNAP")]
    from_snap: Option<String>,
    /// Count bytes instead of whole objects, which needs one request for each object
    #[arg(long)]
    exact: bool,
    /// One sum for an image and its snapshots
    #[arg(long)]
    merge_snapshots: bool,
}

/// What is printed, and its sums.
#[derive(Default)]
struct Report {
    rows: Vec<Vec<String>>,
    values: Vec<Value>,
    count: usize,
    provisioned: u64,
    used: u64,
}

pub async fn usage_of(s: &Session, args: UsageArgs) -> Result<()> {
    let name = match args.image.is_some() || s.place.image.is_some() {
        true => Some(s.place.image(args.image.as_deref())?),
        false => None,
    };
    if name.is_none() && args.from_snap.is_some() {
        return usage("--from-snap is of one image; which?");
    }
    let (pool, namespace) = match &name {
        Some(name) => (name.pool.clone(), name.namespace.clone()),
        None => s.place.pool_and_namespace(None)?,
    };
    let pool = s.listed_pool(&pool, &namespace).await?;
    let mut report = Report::default();
    if let Some(name) = &name {
        let image = s.open_head(name).await?;
        let used = report.add(&image, name.snapshot.as_deref(), &args).await;
        used.with_context(|| format!("du {name}"))?;
    } else {
        for (name, id) in pools::images(&pool).await.context("du")? {
            let Some(image) = s.open_listed(&pool, &name, &id).await? else { continue };
            if let Err(why) = rbd::support::check_read(&image) {
                runtime::reportln!("warning: {name} is not counted: {why}");
                continue;
            }
            report.add(&image, None, &args).await.with_context(|| format!("du {name}"))?;
        }
    }
    report.print(s.is_json(), name.is_none());
    Ok(())
}

impl Report {
    /// An image with its snapshots, or those up to `last`.
    async fn add(&mut self, image: &Opened, last: Option<&str>, args: &UsageArgs) -> Result<()> {
        rbd::support::check_read(image)?;
        let find = |name: &str| image.snapshot_named(name).ok_or(OpenError::NoSuchSnapshot);
        let id_of = |name: Option<&str>| name.map(|name| find(name).map(|s| s.info.id)).transpose();
        let last = id_of(last)?;
        let mut from = id_of(args.from_snap.as_deref())?;
        if !image.has(features::FAST_DIFF) {
            runtime::reportln!(
                "warning: fast-diff map is not enabled for {}. operation may be slow.",
                image.name
            );
        }
        let is_shown =
            |id: SnapId| from.is_none_or(|from| from < id) && last.is_none_or(|last| id <= last);
        let of_user = image.snapshots.iter().rev().filter(|s| s.info.kind == Kind::User);
        let states = of_user.map(|s| s.info.id).filter(|id| is_shown(*id));
        let states: Vec<SnapId> = states.chain(last.is_none().then_some(SnapId::HEAD)).collect();
        let mut merged = 0;
        for id in states {
            let at = match id {
                SnapId::HEAD => image.clone(),
                id => rbd::open(&image.pool, ImageRef::Id(&image.id), At::SnapshotId(id)).await?,
            };
            let diff = Diff { image: &at, from, whole_objects: !args.exact };
            let used = diff.used().await?;
            (self.count, self.used, merged) = (self.count + 1, self.used + used, merged + used);
            // Snapshots have no size beside their image's.
            if last.is_some() || id == SnapId::HEAD {
                self.provisioned += at.size;
            }
            match args.merge_snapshots {
                false => self.row(&at, used),
                true if id == SnapId::HEAD => self.row(&at, merged),
                true => {}
            }
            from = Some(id);
        }
        Ok(())
    }

    fn row(&mut self, image: &Opened, used: u64) {
        let mut name = image.name.clone();
        let mut value = json!({ "name": name, "id": image.id });
        if let Some(snapshot) = image.snapshot(image.at) {
            name = format!("{name}@{}", snapshot.info.name);
            value["snapshot"] = json!(snapshot.info.name);
            value["snapshot_id"] = json!(image.at.0);
        }
        value["provisioned_size"] = json!(image.size);
        value["used_size"] = json!(used);
        self.values.push(value);
        self.rows.push(vec![name, print::size(image.size), print::size(used)]);
    }

    fn print(mut self, is_json: bool, has_sums: bool) {
        if is_json {
            let mut value = json!({ "images": self.values });
            if has_sums {
                value["total_provisioned_size"] = json!(self.provisioned);
                value["total_used_size"] = json!(self.used);
            }
            return print::json(&value);
        }
        if self.count == 0 {
            return;
        }
        if self.count > 1 {
            let (provisioned, used) = (print::size(self.provisioned), print::size(self.used));
            self.rows.push(vec!["<TOTAL>".into(), provisioned, used]);
        }
        print::table(&["NAME", ">PROVISIONED", ">USED"], &self.rows);
    }
}
