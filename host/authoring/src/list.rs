//! Instance lists for running push filters from the command line.

use muster_wasm::{Candidate, CandidateColumn, Candidates};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of instances in a list.
const MAX_INSTANCES: usize = 100_000;

/// Instances passed to a push filter.
#[derive(Clone, Debug, Default)]
pub(super) struct CandidateList(Vec<CandidateRow>);

/// One instance. The defaults describe a healthy instance in the default service cluster.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CandidateRow {
    pub(super) address: String,
    pub(super) port: u16,
    #[serde(default = "default_cluster")]
    pub(super) cluster: String,
    #[serde(default = "default_weight")]
    pub(super) weight: f64,
    #[serde(default = "default_true")]
    pub(super) healthy: bool,
    #[serde(default = "default_true")]
    pub(super) enabled: bool,
    #[serde(default = "default_true")]
    pub(super) ephemeral: bool,
    #[serde(default)]
    pub(super) metadata: BTreeMap<String, String>,
}

fn default_cluster() -> String {
    muster_core::base::ids::DEFAULT_CLUSTER.into()
}

const fn default_weight() -> f64 {
    1.0
}

const fn default_true() -> bool {
    true
}

/// Why a list of instances is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum InstanceListError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("{0} instances exceed the limit of {MAX_INSTANCES}")]
    TooLong(usize),
}

/// Parses a JSON list of instances.
pub(super) fn read(text: &str) -> Result<CandidateList, InstanceListError> {
    let rows: Vec<CandidateRow> = serde_json::from_str(text)?;
    if rows.len() > MAX_INSTANCES {
        return Err(InstanceListError::TooLong(rows.len()));
    }
    Ok(CandidateList(rows))
}

impl CandidateList {
    /// Generates `count` instances in three zones and two service clusters.
    pub(super) fn generate(count: u32, healthy: bool) -> Self {
        let row = |index: u32| CandidateRow {
            address: format!("10.{}.{}.{}", index >> 16, (index >> 8) & 255, index & 255),
            port: 8080,
            cluster: ["a", "b"][index as usize % 2].to_owned(),
            weight: 1.0,
            healthy,
            enabled: true,
            ephemeral: true,
            metadata: [("zone".to_owned(), ["x", "y", "z"][index as usize % 3].to_owned())].into(),
        };
        Self((0..count).map(row).collect())
    }

    fn map_rows<T>(&self, read: impl Fn(&CandidateRow) -> T) -> Arc<[T]> {
        self.0.iter().map(read).collect()
    }
}

impl CandidateRow {
    fn state(&self) -> u8 {
        u8::from(self.healthy) | u8::from(self.enabled) << 1 | u8::from(self.ephemeral) << 2
    }
}

fn column<'a>(values: impl Iterator<Item = Option<&'a str>>) -> Arc<CandidateColumn> {
    let mut column = CandidateColumn::default();
    let mut codes = BTreeMap::new();
    for value in values {
        let code = value.map_or(0, |value| {
            *codes.entry(value).or_insert_with(|| {
                column.values.push(value.to_owned());
                u32::try_from(column.values.len()).unwrap_or(u32::MAX)
            })
        });
        column.codes.push(code);
    }
    Arc::new(column)
}

impl Candidates for CandidateList {
    fn count(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    fn metadata(&self, key: &str) -> Arc<CandidateColumn> {
        column(self.0.iter().map(|row| row.metadata.get(key).map(String::as_str)))
    }

    fn clusters(&self) -> Arc<CandidateColumn> {
        column(self.0.iter().map(|row| Some(row.cluster.as_str())))
    }

    fn addresses(&self) -> Arc<[String]> {
        self.map_rows(|row| row.address.clone())
    }

    fn ports(&self) -> Arc<[u16]> {
        self.map_rows(|row| row.port)
    }

    fn weights(&self) -> Arc<[f64]> {
        self.map_rows(|row| row.weight)
    }

    fn states(&self) -> Arc<[u8]> {
        self.map_rows(CandidateRow::state)
    }

    fn instance(&self, index: u32) -> Option<Candidate> {
        let row = self.0.get(usize::try_from(index).ok()?)?;
        Some(Candidate {
            id: format!("{}#{}#{}", row.address, row.port, row.cluster),
            address: row.address.clone(),
            port: row.port,
            cluster: row.cluster.clone(),
            weight: row.weight,
            state: row.state(),
            metadata: row.metadata.clone().into_iter().collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_applies_defaults_and_rejects_unknown_fields() {
        let list = read(r#"[{"address":"10.0.0.1","port":80},{"address":"10.0.0.2","port":81,"healthy":false,"metadata":{"zone":"b"}}]"#).unwrap();
        assert_eq!((list.count(), list.states().to_vec()), (2, vec![7, 6]));
        assert_eq!(list.metadata("zone").codes, [0, 1]);
        assert_eq!(list.clusters().values, ["DEFAULT"]);
        assert!(read(r#"[{"address":"x","port":80,"zone":"b"}]"#).unwrap_err().to_string().contains("zone"));
    }
}
