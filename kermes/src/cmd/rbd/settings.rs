//! What users keep with an image: locks, features, keys and values, settings of clients.

use super::images::parse_feature;
use super::names::{usage, words};
use super::{Opened, Session, print};
use anyhow::{Context, Result};
use clap::Subcommand;
use client::Failure;
use rbd::calls::header;
use rbd::calls::lock::{self as locks, Kind, NAME};
use rbd::{features, found, guard, parent, support};
use serde_json::{Map, Value, json};

#[derive(Debug, Subcommand)]
pub enum LockCommand {
    /// Take an advisory lock, which only affects other clients that lock the image
    Add {
        #[arg(value_names = ["IMAGE", "LOCK_ID"], num_args = 1..=2, required = true)]
        words: Vec<String>,
        /// Take a shared lock, which other clients can take with the same tag
        #[arg(long, value_name = "TAG")]
        shared: Option<String>,
    },
    /// List the locks of an image
    #[command(visible_alias = "list")]
    Ls { image: Option<String> },
    /// Blocklist the holder of a lock and remove the lock; `lock ls` shows the holder
    #[command(visible_alias = "remove")]
    Rm {
        #[arg(value_names = ["IMAGE", "LOCK_ID", "LOCKER"], num_args = 2..=3, required = true)]
        words: Vec<String>,
    },
}

pub async fn lock(s: &Session, command: LockCommand) -> Result<()> {
    match command {
        LockCommand::Add { words: given, shared } => {
            let (name, others) = s.place.image_and(&given)?;
            let [id] = words(others, "an id for the lock")?;
            let image = s.open(&name).await?;
            let op = guard::lock_op(id, shared.as_deref());
            let locked = image.pool.write(&image.header(), vec![op]).await;
            locked.with_context(|| format!("lock add {name} {id}"))
        }
        LockCommand::Ls { image } => list_locks(s, image.as_deref()).await,
        LockCommand::Rm { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [id, locker] = words(others, "the lock's id and its locker")?;
            let image = s.open(&name).await?;
            let lock = image.pool.ask(&image.header(), locks::get_info(NAME)).await?;
            let is_it = |holder: &&locks::HolderId| {
                holder.cookie == *id && holder.client.to_string() == *locker
            };
            let holder = lock.holders.keys().find(is_it).ok_or(Failure::Errno(-2));
            let holder =
                holder.with_context(|| format!("lock rm {name}: {locker} has no '{id}'"))?;
            if s.defaults.in_image(&image).await?.blocklists_on_break_lock()? {
                let fenced = guard::blocklist(&s.cluster, &lock.holders[holder].addr).await;
                fenced.with_context(|| format!("lock rm {name}: blocklist {locker}"))?;
            }
            let op = locks::break_lock(NAME, holder);
            Ok(image.pool.write(&image.header(), vec![op]).await?)
        }
    }
}

async fn list_locks(s: &Session, image: Option<&str>) -> Result<()> {
    let name = s.place.without_snapshot(image)?;
    let image = s.open(&name).await?;
    let lock = image.pool.ask(&image.header(), locks::get_info(NAME)).await?;
    let rows: Vec<Vec<String>> = lock
        .holders
        .iter()
        .map(|(id, holder)| {
            vec![id.client.to_string(), id.cookie.clone(), print::address(&holder.addr)]
        })
        .collect();
    if s.is_json() {
        let value =
            |row: &Vec<String>| json!({ "id": row[1], "locker": row[0], "address": row[2] });
        print::json(&Value::Array(rows.iter().map(value).collect()));
        return Ok(());
    }
    if rows.is_empty() {
        return Ok(());
    }
    let kind = if lock.kind == Kind::Shared { "shared" } else { "exclusive" };
    match rows.len() {
        1 => println!("There is 1 {kind} lock on this image."),
        count => println!("There are {count} {kind} locks on this image."),
    }
    if lock.kind == Kind::Shared {
        println!("Lock tag: {}", types::text::escape(&lock.tag));
    }
    print::table(&["Locker", "ID", "Address"], &rows);
    Ok(())
}

#[derive(Debug, Subcommand)]
pub enum FeatureCommand {
    /// Enable exclusive-lock, object-map or fast-diff
    Enable {
        #[arg(value_names = ["IMAGE", "FEATURE"], num_args = 1.., required = true)]
        words: Vec<String>,
    },
    /// Disable exclusive-lock, object-map, fast-diff or deep-flatten
    Disable {
        #[arg(value_names = ["IMAGE", "FEATURE"], num_args = 1.., required = true)]
        words: Vec<String>,
    },
}

pub async fn feature(s: &Session, command: FeatureCommand) -> Result<()> {
    let (FeatureCommand::Enable { words } | FeatureCommand::Disable { words }) = &command;
    let (name, others) = s.place.image_and(words)?;
    let mut bits = 0;
    for text in others.iter().flat_map(|word| word.split(',')) {
        match parse_feature(text) {
            Ok(bit) => bits |= bit,
            Err(why) => return usage(format!("'{text}' is {why}")),
        }
    }
    if bits == 0 {
        return usage("which features?");
    }
    let image = s.open(&name).await?;
    let done = match command {
        FeatureCommand::Enable { .. } => features::enable(&image, bits).await,
        FeatureCommand::Disable { .. } => features::disable(&image, bits).await,
    };
    done.with_context(|| format!("{name}: features"))
}

#[derive(Debug, Subcommand)]
pub enum MetaCommand {
    Set {
        #[arg(value_names = ["IMAGE", "KEY", "VALUE"], num_args = 2..=3, required = true)]
        words: Vec<String>,
    },
    Get {
        #[arg(value_names = ["IMAGE", "KEY"], num_args = 1..=2, required = true)]
        words: Vec<String>,
    },
    #[command(visible_alias = "ls")]
    List { image: Option<String> },
    #[command(visible_alias = "rm")]
    Remove {
        #[arg(value_names = ["IMAGE", "KEY"], num_args = 1..=2, required = true)]
        words: Vec<String>,
    },
}

/// What to store for a key. Clients ignore a setting that they cannot read, so that is refused.
fn checked(key: &str, value: &str) -> Result<String> {
    let Some(name) = key.strip_prefix(CONFIG).filter(|name| name.starts_with("rbd_")) else {
        return Ok(value.to_owned());
    };
    let Some(option) = types::options::find(name) else {
        return usage(format!("'{name}' is not a setting of rbd"));
    };
    let alone = rbd::settings::Settings::new([(name.to_owned(), value.to_owned())].into());
    if let Err(invalid) = alone.features() {
        return usage(invalid.to_string());
    }
    option.normal(value).or_else(|why| usage(format!("{name}: {why}")))
}

async fn set(image: &Opened, key: &str, value: &str) -> Result<()> {
    support::check_header_change(image).await.map_err(rbd::Error::from)?;
    let values = [(key.to_owned(), checked(key, value)?)].into();
    image.pool.write(&image.header(), vec![header::set_metadata(&values)]).await?;
    Ok(guard::changed(image).await?)
}

async fn get(image: &Opened, key: &str) -> Result<Option<String>> {
    Ok(found(image.pool.ask(&image.header(), header::get_metadata(key)).await)?)
}

/// ENOENT for a key that is not there, which the cluster does not mind.
async fn unset(image: &Opened, key: &str) -> Result<()> {
    support::check_header_change(image).await.map_err(rbd::Error::from)?;
    if get(image, key).await?.is_none() {
        return Err(Failure::Errno(-2).into());
    }
    image.pool.write(&image.header(), vec![header::remove_metadata(key)]).await?;
    Ok(guard::changed(image).await?)
}

pub async fn metadata(s: &Session, command: MetaCommand) -> Result<()> {
    match command {
        MetaCommand::Set { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [key, value] = words(others, "a key and its value")?;
            set(&s.open(&name).await?, key, value).await
        }
        MetaCommand::Get { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [key] = words(others, "a key")?;
            let value = get(&s.open(&name).await?, key).await?.ok_or(Failure::Errno(-2));
            println!("{}", value.with_context(|| format!("{name} has no key '{key}'"))?);
            Ok(())
        }
        MetaCommand::Remove { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [key] = words(others, "a key")?;
            let removed = unset(&s.open(&name).await?, key).await;
            removed.with_context(|| format!("{name} has no key '{key}'"))
        }
        MetaCommand::List { image } => {
            let name = s.place.without_snapshot(image.as_deref())?;
            let pairs = parent::metadata(&s.open(&name).await?).await?;
            if s.is_json() {
                let pairs = pairs.into_iter().map(|(key, value)| (key, Value::String(value)));
                print::json(&Value::Object(pairs.collect::<Map<_, _>>()));
                return Ok(());
            }
            match pairs.len() {
                0 => return Ok(()),
                1 => println!("There is 1 metadatum on this image:\n"),
                count => println!("There are {count} metadata on this image:\n"),
            }
            let rows: Vec<Vec<String>> =
                pairs.into_iter().map(|(key, value)| vec![key, value]).collect();
            print::table(&["Key", "Value"], &rows);
            Ok(())
        }
    }
}

/// Clients look for their settings under such keys.
const CONFIG: &str = "conf_";

#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Settings of one image
    #[command(subcommand)]
    Image(ImageConfigCommand),
}

#[derive(Debug, Subcommand)]
pub enum ImageConfigCommand {
    /// Override a client setting for this image, for example rbd_cache false
    Set {
        #[arg(value_names = ["IMAGE", "KEY", "VALUE"], num_args = 2..=3, required = true)]
        words: Vec<String>,
    },
    /// Print a setting of this image
    Get {
        #[arg(value_names = ["IMAGE", "KEY"], num_args = 1..=2, required = true)]
        words: Vec<String>,
    },
    /// List the settings that this image overrides
    #[command(visible_alias = "ls")]
    List { image: Option<String> },
    /// Remove an override
    #[command(visible_alias = "rm")]
    Remove {
        #[arg(value_names = ["IMAGE", "KEY"], num_args = 1..=2, required = true)]
        words: Vec<String>,
    },
}

fn config_key(key: &str) -> Result<String> {
    match key.starts_with("rbd_") {
        true => Ok(format!("{CONFIG}{key}")),
        false => usage(format!("'{key}' is not a setting of rbd, whose names begin with rbd_")),
    }
}

pub async fn config(s: &Session, ConfigCommand::Image(command): ConfigCommand) -> Result<()> {
    match command {
        ImageConfigCommand::Set { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [key, value] = words(others, "a setting and its value")?;
            let key = config_key(key)?;
            set(&s.open(&name).await?, &key, value).await
        }
        ImageConfigCommand::Get { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [key] = words(others, "a setting")?;
            let value = get(&s.open(&name).await?, &config_key(key)?).await?;
            let value = value.ok_or(Failure::Errno(-2));
            println!("{}", value.with_context(|| format!("{name} has no {key} of its own"))?);
            Ok(())
        }
        ImageConfigCommand::Remove { words: given } => {
            let (name, others) = s.place.image_and(&given)?;
            let [key] = words(others, "a setting")?;
            let removed = unset(&s.open(&name).await?, &config_key(key)?).await;
            removed.with_context(|| format!("{name} has no {key} of its own"))
        }
        ImageConfigCommand::List { image } => {
            let name = s.place.without_snapshot(image.as_deref())?;
            let pairs = parent::metadata(&s.open(&name).await?).await?;
            let own = |(key, value): (String, String)| {
                key.strip_prefix(CONFIG).map(|key| (key.to_owned(), value))
            };
            let own: Vec<(String, String)> = pairs.into_iter().filter_map(own).collect();
            if s.is_json() {
                let value = |(name, value): &(String, String)| json!({ "name": name, "value": value, "source": "image" });
                print::json(&Value::Array(own.iter().map(value).collect()));
                return Ok(());
            }
            let row = |(name, value)| vec![name, value, "image".into()];
            if !own.is_empty() {
                let rows: Vec<Vec<String>> = own.into_iter().map(row).collect();
                print::table(&["Name", "Value", "Source"], &rows);
            }
            Ok(())
        }
    }
}
