//! Inputs of a push filter: the instance list and the subscriber.

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// Maximum number of labels that one selection may depend on.
const MAX_LABELS: usize = 64;

/// A dictionary-encoded column of an instance list. Code 0 means no value; code n means `values[n - 1]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CandidateColumn {
    /// Distinct values.
    pub values: Vec<String>,
    /// One code per instance, in list order.
    pub codes: Vec<u32>,
}

/// One instance of a list.
#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// Instance ID.
    pub id: String,
    /// Instance address.
    pub address: String,
    /// Instance port.
    pub port: u16,
    /// Service cluster.
    pub cluster: String,
    /// Load-balancing weight.
    pub weight: f64,
    /// Flags: bit 0 healthy, bit 1 enabled, bit 2 ephemeral.
    pub state: u8,
    /// Metadata, including the overlay.
    pub metadata: Vec<(String, String)>,
}

/// Columnar view of a service's instances. Columns are `Arc`s so that they can be built once per snapshot and
/// cached with it.
pub trait Candidates: Send + Sync {
    /// Returns the number of instances.
    fn count(&self) -> u32;
    /// Returns the value of one metadata key for all instances.
    fn metadata(&self, key: &str) -> Arc<CandidateColumn>;
    /// Returns the clusters of all instances.
    fn clusters(&self) -> Arc<CandidateColumn>;
    /// Returns the addresses of all instances.
    fn addresses(&self) -> Arc<[String]>;
    /// Returns the ports of all instances.
    fn ports(&self) -> Arc<[u16]>;
    /// Returns the weights of all instances.
    fn weights(&self) -> Arc<[f64]>;
    /// Returns the flags of all instances: bit 0 healthy, bit 1 enabled, bit 2 ephemeral.
    fn states(&self) -> Arc<[u8]>;
    /// Returns one instance, or `None` if `index` is out of range.
    fn instance(&self, index: u32) -> Option<Candidate>;
}

/// The subscriber that receives the list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilterSubscriber {
    /// IP address.
    pub address: String,
    /// Application name; may be empty.
    pub app: String,
    /// Client name and version; may be empty.
    pub agent: String,
    /// Subscriber labels.
    pub labels: BTreeMap<String, String>,
}

/// The subscriber attributes that a filter read, with their values. Its selection is valid for any subscriber
/// with the same values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct SubscriberReads {
    /// The address, if read.
    pub address: Option<String>,
    /// The application name, if read.
    pub app: Option<String>,
    /// The agent, if read.
    pub agent: Option<String>,
    /// The labels that were read.
    pub labels: BTreeMap<String, Option<String>>,
}

impl SubscriberReads {
    /// Returns whether `subscriber` has the same values for all attributes read.
    pub fn matches(&self, subscriber: &FilterSubscriber) -> bool {
        let same = |read: &Option<String>, actual: &String| read.as_ref().is_none_or(|read| read == actual);
        same(&self.address, &subscriber.address)
            && same(&self.app, &subscriber.app)
            && same(&self.agent, &subscriber.agent)
            && self.labels.iter().all(|(key, read)| subscriber.labels.get(key) == read.as_ref())
    }

    /// Returns the total length of the strings, in bytes.
    pub fn text_len(&self) -> usize {
        let fields = [&self.address, &self.app, &self.agent].into_iter().flatten().map(String::len);
        let labels = self.labels.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, String::len));
        fields.sum::<usize>() + labels.sum::<usize>()
    }

    pub(crate) fn record_label(&mut self, key: String, value: Option<String>) -> wasmtime::Result<()> {
        if self.labels.len() >= MAX_LABELS && !self.labels.contains_key(&key) {
            return Err(wasmtime::format_err!("more than {MAX_LABELS} labels were asked for"));
        }
        self.labels.insert(key, value);
        Ok(())
    }
}

/// Handle type of the list.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub enum View {}
/// Handle type of the subscriber.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub enum Subscriber {}

/// Data visible to a filter call.
pub(crate) struct FilterView {
    pub(crate) candidates: Arc<dyn Candidates>,
    pub(crate) subscriber: FilterSubscriber,
    pub(crate) reads: SubscriberReads,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_applies_to_subscribers_with_the_same_read_attributes() {
        let subscriber = |address: &str, zone: Option<&str>| FilterSubscriber {
            address: address.into(),
            labels: zone.map(|zone| ("zone".to_owned(), zone.to_owned())).into_iter().collect(),
            ..FilterSubscriber::default()
        };
        let mut reads = SubscriberReads::default();
        reads.record_label("zone".into(), Some("a".into())).unwrap();
        assert!(reads.matches(&subscriber("10.0.0.1", Some("a"))));
        assert!(reads.matches(&subscriber("10.0.0.2", Some("a"))), "the address was not read");
        assert!(!reads.matches(&subscriber("10.0.0.1", Some("b"))));
        assert!(!reads.matches(&subscriber("10.0.0.1", None)));
        reads.address = Some("10.0.0.1".into());
        assert!(!reads.matches(&subscriber("10.0.0.2", Some("a"))));
    }
}
