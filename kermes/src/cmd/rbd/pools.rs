//! Pools for images, and their namespaces.

use super::super::connect::ask_monitor;
use super::names::usage;
use super::{Session, print};
use anyhow::{Context, Result};
use clap::Subcommand;
use client::Failure;
use rbd::pools;
use serde_json::{Value, json};

#[derive(Debug, Subcommand)]
pub enum NamespaceCommand {
    /// Create a namespace
    Create {
        /// POOL/NAMESPACE; or --pool and --namespace
        namespace: Option<String>,
    },
    /// List the namespaces of a pool
    #[command(visible_alias = "list")]
    Ls { pool: Option<String> },
    /// Remove a namespace without images
    #[command(visible_alias = "remove")]
    Rm {
        /// POOL/NAMESPACE; or --pool and --namespace
        namespace: Option<String>,
    },
}

pub async fn namespace(s: &Session, command: NamespaceCommand) -> Result<()> {
    let (what, argument) = match &command {
        NamespaceCommand::Ls { pool } => return list(s, pool.as_deref()).await,
        NamespaceCommand::Create { namespace } => ("create", namespace),
        NamespaceCommand::Rm { namespace } => ("rm", namespace),
    };
    let (pool_name, namespace) = s.place.pool_and_namespace(argument.as_deref())?;
    if namespace.is_empty() {
        return usage("which namespace? give POOL/NAMESPACE");
    }
    let pool = s.pool(&pool_name, &namespace).await?;
    let done = match command {
        NamespaceCommand::Create { .. } => pools::create_namespace(&pool).await,
        _ => pools::remove_namespace(&pool).await,
    };
    done.with_context(|| format!("namespace {what} {pool_name}/{namespace}"))
}

async fn list(s: &Session, pool: Option<&str>) -> Result<()> {
    let (pool, _) = s.place.pool_and_namespace(pool)?;
    let names = pools::namespaces(&s.pool(&pool, "").await?).await?;
    if s.is_json() {
        print::json(&Value::Array(names.iter().map(|name| json!({ "name": name })).collect()));
    } else if !names.is_empty() {
        let rows: Vec<Vec<String>> = names.into_iter().map(|name| vec![name]).collect();
        print::table(&["NAME"], &rows);
    }
    Ok(())
}

#[derive(Debug, Subcommand)]
pub enum PoolCommand {
    /// Enable the application rbd on a pool, and check that it can hold images
    Init {
        pool: Option<String>,
        /// Proceed even if another application uses the pool
        #[arg(long)]
        force: bool,
    },
}

pub async fn pool(s: &Session, PoolCommand::Init { pool, force }: PoolCommand) -> Result<()> {
    let (name, _) = s.place.pool_and_namespace(pool.as_deref())?;
    let pool = s.pool(&name, "").await?;
    let mut command =
        json!({ "prefix": "osd pool application enable", "pool": name, "app": "rbd" });
    if force {
        command["yes_i_really_mean_it"] = json!(true);
    }
    let (result, status, _) = ask_monitor(&s.cluster, command.to_string()).await?;
    if result < 0 {
        let status = status.replace("--yes-i-really-mean-it", "--force");
        return Err(Failure::Errno(result)).with_context(|| format!("pool init {name}: {status}"));
    }
    pools::prepare(&pool).await.with_context(|| format!("pool init {name}"))
}
