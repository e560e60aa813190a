//! The pools and namespaces that the operator has chosen for the metrics and the web page.

use crate::config_service::ConfigService;
use crate::viewer::Viewer;
use maps::OsdMap;
use std::collections::{BTreeMap, BTreeSet};
use types::PoolId;

/// The namespaces of each pool, or `None` for all of them.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Selection(BTreeMap<PoolId, Option<BTreeSet<String>>>);

impl Selection {
    /// Those whose images have metrics.
    pub fn counted(map: &OsdMap, config: &ConfigService) -> Self {
        Self::parse(map, config.value("mgr/prometheus/rbd_stats_pools"))
    }

    /// Those whose images are named without a key, and whose sizes are measured.
    pub fn named(map: &OsdMap, config: &ConfigService) -> Self {
        let (mut selection, viewer) = (Self::counted(map, config), Viewer::without_key(config));
        let shown = image_pools(map).filter(|pool| viewer.sees(map, *pool, ""));
        selection.0.extend(shown.map(|pool| (pool, None)));
        selection
    }

    /// Reads `POOL[/NAMESPACE]`, separated by commas or spaces. Either may be `*`.
    fn parse(map: &OsdMap, text: &str) -> Self {
        let mut selection = Self::default();
        for word in text.split(|c: char| c == ',' || c.is_whitespace()) {
            let (pool, namespace) = word.split_once('/').unwrap_or((word, ""));
            let pools: Vec<PoolId> = match pool {
                "" => continue,
                "*" => image_pools(map).collect(),
                name => map.pool_id(name).into_iter().collect(),
            };
            for pool in pools {
                let namespaces = selection.0.entry(pool).or_insert(Some(BTreeSet::new()));
                if matches!(namespace, "" | "*") {
                    *namespaces = None;
                } else if let Some(namespaces) = namespaces {
                    namespaces.insert(namespace.to_owned());
                }
            }
        }
        selection
    }

    pub fn has(&self, pool: PoolId, namespace: &str) -> bool {
        self.0.get(&pool).is_some_and(|some| some.as_ref().is_none_or(|it| it.contains(namespace)))
    }

    /// Whether it has any namespace of this pool.
    pub fn has_pool(&self, pool: PoolId) -> bool {
        self.0.contains_key(&pool)
    }

    pub fn pools(&self) -> impl Iterator<Item = PoolId> {
        self.0.keys().copied()
    }
}

fn image_pools(map: &OsdMap) -> impl Iterator<Item = PoolId> {
    map.pools.iter().filter(|(_, pool)| pool.applications.contains_key("rbd")).map(|(id, _)| *id)
}
