//! What a core of an OSD tells the monitor of block images: operations by id, and which name each id has.

use super::op_totals::OpTotals;
use std::collections::BTreeMap;
use std::time::Duration;
use types::PoolId;

/// A pool and a namespace in it. Each has its own directory of images.
pub type Namespace = (PoolId, String);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ImageStats {
    pub core: u16,
    /// The time in which the operations were answered.
    pub span: Duration,
    pub used: Vec<ImageUse>,
    /// Names by id. Each directory is whole, and is not in every report.
    pub directories: BTreeMap<Namespace, BTreeMap<String, String>>,
}

/// Operations on the data of one image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageUse {
    pub namespace: Namespace,
    pub id: String,
    pub reads: OpTotals,
    pub writes: OpTotals,
}

impl ImageStats {
    pub(super) fn to_table(&self) -> Box<schema::ImageStats> {
        let used = self.used.iter().map(|image| schema::ImageUse {
            pool: image.namespace.0.0,
            nspace: Some(image.namespace.1.clone()),
            id: Some(image.id.clone()),
            reads: image.reads.to_table(),
            writes: image.writes.to_table(),
        });
        let directories =
            self.directories.iter().map(|((pool, nspace), names)| schema::ImageDirectory {
                pool: pool.0,
                nspace: Some(nspace.clone()),
                ids: Some(names.keys().cloned().collect()),
                names: Some(names.values().cloned().collect()),
            });
        Box::new(schema::ImageStats {
            core: self.core,
            span_ms: self.span.as_millis() as u32,
            used: Some(used.collect()),
            directories: Some(directories.collect()),
        })
    }

    pub(super) fn of_table(table: schema::ImageStats) -> Self {
        let used = table.used.into_iter().flatten().map(|t| ImageUse {
            namespace: (PoolId(t.pool), t.nspace.unwrap_or_default()),
            id: t.id.unwrap_or_default(),
            reads: OpTotals::of_table(t.reads),
            writes: OpTotals::of_table(t.writes),
        });
        let directories = table.directories.into_iter().flatten().map(|t| {
            let names = t.ids.into_iter().flatten().zip(t.names.into_iter().flatten());
            ((PoolId(t.pool), t.nspace.unwrap_or_default()), names.collect())
        });
        Self {
            core: table.core,
            span: Duration::from_millis(table.span_ms.into()),
            used: used.collect(),
            directories: directories.collect(),
        }
    }
}
