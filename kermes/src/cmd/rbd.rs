//! `kermes rbd`: block images, from the command line.

mod bench;
mod diff;
mod groups;
mod images;
mod info;
mod migration;
mod names;
mod pools;
mod print;
mod round;
mod schedules;
mod serve;
mod settings;
mod snapshots;
mod transfer;
mod trash;
mod usage;

use super::connect::{Cluster, ConnectArgs, Format, FormatArgs, block_on, pool_id};
use crate::progress::Progress;
use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use client::{Completion, Failure, Request};
use names::{Name, Place, Usage};
use rbd::io::IoError;
use rbd::settings::{InvalidSetting, Settings};
use rbd::{At, Image, ImageRef, OpenError, Pool};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::ExitCode;
use types::PoolId;

/// Block images: create, list, resize, snapshots, clones, trash, settings
///
/// An image is a disk that is stored in the objects of a pool. Images are interchangeable with those of QEMU, the
/// kernel and Ceph's `rbd`. They are named [POOL/[NAMESPACE/]]IMAGE[@SNAPSHOT].
///
/// Examples:
///   kermes rbd pool init rbd
///   kermes rbd create --size 10G disk
///   kermes rbd snap create disk@monday
///   kermes rbd snap protect disk@monday
///   kermes rbd clone disk@monday test
///   kermes rbd -p mypool ls -l
///   kermes rbd info disk --format json
///
/// Exit code: 0 on success, else the errno that `rbd` exits with: 2 for "not found" and for wrong usage,
/// 16 for an image that is open. Works with any cluster that speaks Ceph's protocol.
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
pub struct RbdArgs {
    #[command(flatten)]
    pub connect: ConnectArgs,
    #[command(flatten)]
    pub format: FormatArgs,
    #[command(flatten)]
    pub place: Place,
    /// Do not print progress
    #[arg(long, global = true)]
    pub no_progress: bool,
    #[command(subcommand)]
    pub command: RbdCommand,
}

#[derive(Debug, Subcommand)]
pub enum RbdCommand {
    Create(images::CreateArgs),
    /// List the images of a pool
    #[command(visible_alias = "list")]
    Ls {
        /// [POOL[/NAMESPACE]]
        pool: Option<String>,
        /// Also show sizes, snapshots, parents and locks
        #[arg(short, long)]
        long: bool,
    },
    /// Show an image's size, layout and features
    Info {
        image: Option<String>,
    },
    /// List the clients that have an image open
    Status {
        image: Option<String>,
    },
    /// Remove an image; remove its snapshots first
    #[command(visible_alias = "remove")]
    Rm {
        image: Option<String>,
    },
    /// Rename an image
    #[command(visible_alias = "rename")]
    Mv {
        #[arg(num_args = 1..=2, value_names = ["IMAGE", "NEW_NAME"], required = true)]
        names: Vec<String>,
    },
    /// Resize an image
    Resize {
        image: Option<String>,
        /// 10G, 512M; without a unit MiB
        #[arg(short, long, value_parser = images::parse_size)]
        size: u64,
        /// Allow shrinking, which discards the data beyond the new size
        #[arg(long)]
        allow_shrink: bool,
    },
    /// Manage snapshots
    #[command(subcommand, visible_alias = "snapshot")]
    Snap(snapshots::SnapCommand),
    Clone(images::CloneArgs),
    /// Manage groups of images, such as the disks of one guest, which get snapshots at one moment
    #[command(subcommand)]
    Group(groups::GroupCommand),
    /// List the clones of a snapshot, or of all snapshots of an image
    Children {
        image: Option<String>,
    },
    /// Copy the parent's data into a clone, and detach the clone from its parent
    Flatten {
        image: Option<String>,
    },
    /// Move an image to another pool or layout while it is in use
    #[command(subcommand)]
    Migration(migration::MigrationCommand),
    #[command(visible_alias = "disk-usage")]
    Du(usage::UsageArgs),
    Bench(bench::BenchArgs),
    Export(transfer::ExportArgs),
    ExportDiff(diff::ExportDiffArgs),
    Import(transfer::ImportArgs),
    ImportDiff(diff::ImportDiffArgs),
    CheckDiff(diff::check::CheckDiffArgs),
    #[command(visible_alias = "copy")]
    Cp(transfer::CopyArgs),
    /// Copy an image with its snapshots
    #[command(subcommand)]
    Deep(transfer::DeepCommand),
    /// Manage the trash, from which removed images can be restored
    #[command(subcommand)]
    Trash(trash::TrashCommand),
    /// Manage advisory locks
    #[command(subcommand)]
    Lock(settings::LockCommand),
    /// Enable and disable features of an image
    #[command(subcommand)]
    Feature(settings::FeatureCommand),
    /// Manage an image's key-value metadata
    #[command(subcommand)]
    ImageMeta(settings::MetaCommand),
    /// Override client settings for one image
    #[command(subcommand)]
    Config(settings::ConfigCommand),
    /// Manage namespaces, which separate the users of a pool
    #[command(subcommand)]
    Namespace(pools::NamespaceCommand),
    Serve(serve::ServeArgs),
    /// Prepare a pool for images
    #[command(subcommand)]
    Pool(pools::PoolCommand),
}

/// A connection, and what all commands were told.
struct Session {
    cluster: Cluster,
    place: Place,
    defaults: Settings,
    format: Format,
    no_progress: bool,
}

type Opened = Image<Cluster>;

pub fn run(args: RbdArgs) -> Result<ExitCode> {
    match block_on(run_command(args)) {
        Ok(()) => Ok(ExitCode::SUCCESS),
        Err(e) => {
            runtime::reportln!("kermes: {}", types::text::escape_lines(&format!("{e:#}")));
            Ok(ExitCode::from(exit_code(&e)))
        }
    }
}

/// As rbd: the error's number.
fn exit_code(error: &anyhow::Error) -> u8 {
    let errno = if let Some(error) = error.downcast_ref::<rbd::Error>() {
        error.errno()
    } else if let Some(error) = error.downcast_ref::<IoError>() {
        error.errno()
    } else if let Some(error) = error.downcast_ref::<OpenError>() {
        error.errno()
    } else if let Some(failure) = error.downcast_ref::<Failure>() {
        failure.errno()
    } else if let Some(error) = error.downcast_ref::<std::io::Error>() {
        error.raw_os_error().unwrap_or(1)
    } else if error.is::<Usage>() || error.is::<InvalidSetting>() {
        22
    } else {
        1
    };
    u8::try_from(errno).unwrap_or(1)
}

async fn run_command(args: RbdArgs) -> Result<()> {
    if let RbdCommand::Serve(serve) = args.command {
        return serve::serve(&args.connect, args.place, serve).await;
    }
    if let RbdCommand::CheckDiff(check) = &args.command {
        return diff::check::run(check, args.format.format, args.no_progress);
    }
    let cluster = args.connect.connect().await?;
    let defaults = Settings::of_client(&cluster).await?;
    let pool = args.place.pool.or_else(|| defaults.pool().map(Into::into));
    let session = Session {
        cluster,
        place: Place { pool, ..args.place },
        defaults,
        format: args.format.format,
        no_progress: args.no_progress,
    };
    let s = &session;
    match args.command {
        RbdCommand::Create(args) => images::create(s, args).await,
        RbdCommand::Ls { pool, long } => info::list(s, pool.as_deref(), long).await,
        RbdCommand::Info { image } => info::info(s, image.as_deref()).await,
        RbdCommand::Status { image } => info::status(s, image.as_deref()).await,
        RbdCommand::Rm { image } => images::remove(s, image.as_deref()).await,
        RbdCommand::Mv { names } => images::rename(s, &names).await,
        RbdCommand::Resize { image, size, allow_shrink } => {
            images::resize(s, image.as_deref(), size, allow_shrink).await
        }
        RbdCommand::Snap(command) => snapshots::run(s, command).await,
        RbdCommand::Clone(args) => images::clone(s, args).await,
        RbdCommand::Group(command) => groups::run(s, command).await,
        RbdCommand::Children { image } => info::children(s, image.as_deref()).await,
        RbdCommand::Flatten { image } => images::flatten(s, image.as_deref()).await,
        RbdCommand::Migration(command) => migration::run(s, command).await,
        RbdCommand::Du(args) => usage::usage_of(s, args).await,
        RbdCommand::Export(args) => transfer::export(s, args).await,
        RbdCommand::ExportDiff(args) => diff::export(s, args).await,
        RbdCommand::ImportDiff(args) => diff::import(s, args).await,
        RbdCommand::Bench(args) => bench::bench(s, args).await,
        RbdCommand::Import(args) => transfer::import(s, args).await,
        RbdCommand::Deep(command) => transfer::deep(s, command).await,
        RbdCommand::Cp(args) => transfer::copy(s, args).await,
        RbdCommand::Trash(command) => trash::run(s, command).await,
        RbdCommand::Lock(command) => settings::lock(s, command).await,
        RbdCommand::Feature(command) => settings::feature(s, command).await,
        RbdCommand::ImageMeta(command) => settings::metadata(s, command).await,
        RbdCommand::Config(command) => settings::config(s, command).await,
        RbdCommand::Namespace(command) => pools::namespace(s, command).await,
        RbdCommand::Serve(_) | RbdCommand::CheckDiff(_) => {
            unreachable!("it needs no session")
        }
        RbdCommand::Pool(command) => pools::pool(s, command).await,
    }
}

impl Session {
    async fn pool(&self, name: &str, namespace: &str) -> Result<Pool<Cluster>> {
        let id = pool_id(&self.cluster, name).await?;
        Ok(Pool::new(self.cluster.clone(), id, namespace))
    }
    /// A pool whose images are listed. A namespace that does not exist would seem to be empty.
    async fn listed_pool(&self, name: &str, namespace: &str) -> Result<Pool<Cluster>> {
        let pool = self.pool(name, namespace).await?;
        if !namespace.is_empty() && !rbd::pools::has_namespace(&pool, namespace).await? {
            let absent = client::Failure::Errno(types::errno::ENOENT);
            return Err(absent)
                .with_context(|| format!("there is no namespace {name}/{namespace}"));
        }
        Ok(pool)
    }
    async fn pool_of(&self, name: &Name) -> Result<Pool<Cluster>> {
        self.pool(&name.pool, &name.namespace).await
    }

    /// The image, shown as it was at the snapshot that the name has.
    async fn open(&self, name: &Name) -> Result<Opened> {
        let at = name.snapshot.as_deref().map_or(At::Head, At::Snapshot);
        let pool = self.pool_of(name).await?;
        rbd::open(&pool, ImageRef::Name(&name.image), at).await.with_context(|| name.to_string())
    }
    /// The image itself, also where the name has a snapshot.
    async fn open_head(&self, name: &Name) -> Result<Opened> {
        let pool = self.pool_of(name).await?;
        let image = rbd::open(&pool, ImageRef::Name(&name.image), At::Head).await;
        image.with_context(|| name.to_string())
    }

    /// An image of [`rbd::pools::images`], or `None` if it has just been removed.
    async fn open_listed(
        &self,
        pool: &Pool<Cluster>,
        name: &str,
        id: &str,
    ) -> Result<Option<Opened>> {
        match rbd::open(pool, ImageRef::Id(id), At::Head).await {
            Err(OpenError::NoSuchImage) => Ok(None),
            // The directory has no name for an image whose removal was interrupted.
            image => {
                Ok(Some(Image { name: name.into(), ..image.with_context(|| name.to_owned())? }))
            }
        }
    }

    async fn pool_names(&self) -> Result<BTreeMap<PoolId, String>> {
        match self.cluster.request(Request::Pools).await? {
            Completion::Pools(pools) => Ok(pools),
            other => Err(super::connect::unexpected(other)),
        }
    }

    fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// To be told how much is done of how many objects.
    fn progress(&self, what: &str) -> impl Fn(u64, u64) + use<> {
        progress(what, self.no_progress)
    }
}

/// A function that shows how much of all is done.
fn progress(what: &str, no_progress: bool) -> impl Fn(u64, u64) + use<> {
    let progress = (!no_progress).then(|| RefCell::new(Progress::new(what)));
    move |done, all| {
        if let Some(progress) = &progress {
            progress.borrow_mut().bar("", done, all);
        }
    }
}
