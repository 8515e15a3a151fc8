//! Columnar view of an instance list for filters. Columns are built on first use and cached with the
//! snapshot.

use super::candidates::{Candidate, CandidateColumn, Candidates};
use muster_core::{Instance, ServiceKey};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

/// Maximum number of cached metadata columns per list. Filters typically read one or two; further ones are
/// rebuilt each time.
const MAX_CACHED_COLUMNS: usize = 16;

/// The instances of one list, with their cached columns.
pub struct SnapshotCandidates {
    service: ServiceKey,
    instances: Vec<Arc<Instance>>,
    metadata: Mutex<HashMap<String, Arc<CandidateColumn>>>,
    clusters: OnceLock<Arc<CandidateColumn>>,
    addresses: OnceLock<Arc<[String]>>,
    ports: OnceLock<Arc<[u16]>>,
    weights: OnceLock<Arc<[f64]>>,
    states: OnceLock<Arc<[u8]>>,
}

impl SnapshotCandidates {
    /// Creates the view of a list.
    pub fn new(service: ServiceKey, instances: Vec<Arc<Instance>>) -> Self {
        Self {
            service,
            instances,
            metadata: Mutex::default(),
            clusters: OnceLock::new(),
            addresses: OnceLock::new(),
            ports: OnceLock::new(),
            weights: OnceLock::new(),
            states: OnceLock::new(),
        }
    }

    /// Returns the list.
    pub fn instances(&self) -> &[Arc<Instance>] {
        &self.instances
    }

    fn cached_column<T>(&self, cache: &OnceLock<Arc<[T]>>, read: impl Fn(&Instance) -> T) -> Arc<[T]> {
        cache.get_or_init(|| self.instances.iter().map(|instance| read(instance)).collect()).clone()
    }
}

impl Candidates for SnapshotCandidates {
    fn count(&self) -> u32 {
        u32::try_from(self.instances.len()).unwrap_or(u32::MAX)
    }

    fn metadata(&self, key: &str) -> Arc<CandidateColumn> {
        let mut cache = self.metadata.lock();
        if let Some(column) = cache.get(key) {
            return column.clone();
        }
        let column = Arc::new(column(self.instances.iter().map(|i| i.metadata.get(key))));
        if cache.len() < MAX_CACHED_COLUMNS {
            cache.insert(key.to_owned(), column.clone());
        }
        column
    }

    fn clusters(&self) -> Arc<CandidateColumn> {
        self.clusters
            .get_or_init(|| Arc::new(column(self.instances.iter().map(|i| Some(&*i.cluster)))))
            .clone()
    }

    fn addresses(&self) -> Arc<[String]> {
        self.cached_column(&self.addresses, |instance| instance.ip.to_string())
    }

    fn ports(&self) -> Arc<[u16]> {
        self.cached_column(&self.ports, |instance| instance.port)
    }

    fn weights(&self) -> Arc<[f64]> {
        self.cached_column(&self.weights, |instance| instance.weight)
    }

    fn states(&self) -> Arc<[u8]> {
        self.cached_column(&self.states, state)
    }

    fn instance(&self, index: u32) -> Option<Candidate> {
        let instance = self.instances.get(usize::try_from(index).ok()?)?;
        Some(Candidate {
            id: instance.instance_id(&self.service),
            address: instance.ip.to_string(),
            port: instance.port,
            cluster: instance.cluster.to_string(),
            weight: instance.weight,
            state: state(instance),
            metadata: instance.metadata.to_vec(),
        })
    }
}

/// Returns the state bits. They carry the real health even when the protection threshold masks it, because
/// spill-over filters need it.
fn state(instance: &Instance) -> u8 {
    u8::from(instance.healthy) | u8::from(instance.enabled) << 1 | u8::from(instance.ephemeral) << 2
}

fn column<'a>(values: impl Iterator<Item = Option<&'a str>>) -> CandidateColumn {
    let mut code_by_value: HashMap<&str, u32> = HashMap::new();
    let mut column = CandidateColumn::default();
    for value in values {
        let code = value.map_or(0, |value| {
            *code_by_value.entry(value).or_insert_with(|| {
                column.values.push(value.to_owned());
                u32::try_from(column.values.len()).unwrap_or(u32::MAX)
            })
        });
        column.codes.push(code);
    }
    column
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_hold_each_value_once() {
        let instance = |port, zone: Option<&str>| {
            let metadata = zone.map(|zone| ("zone".to_owned(), zone.to_owned())).into_iter().collect();
            Arc::new(Instance { metadata, healthy: port != 2, ..Instance::new("10.0.0.5", port) })
        };
        let instances =
            vec![instance(1, Some("a")), instance(2, None), instance(3, Some("b")), instance(4, Some("a"))];
        let list = SnapshotCandidates::new(ServiceKey::new("", "", "s"), instances);
        let zones = CandidateColumn { values: vec!["a".into(), "b".into()], codes: vec![1, 0, 2, 1] };
        assert_eq!(*list.metadata("zone"), zones);
        assert!(Arc::ptr_eq(&list.metadata("zone"), &list.metadata("zone")));
        assert_eq!(list.clusters().codes, [1; 4]);
        assert_eq!((&*list.ports(), &*list.states()), (&[1, 2, 3, 4][..], &[7, 6, 7, 7][..]));
        assert_eq!(list.instance(1).unwrap().id, "10.0.0.5#2#DEFAULT#DEFAULT_GROUP@@s");
        assert!(list.instance(4).is_none());
    }
}
