//! The list that a push filter narrows, and whoever it is for.

use std::{collections::BTreeMap, sync::Arc};

/// Labels that one answer may depend on.
const MAX_LABELS: usize = 64;

/// A column of a list: values once, then one code per instance. Code 0 has no value, code n has `values[n - 1]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Column {
    /// the distinct values
    pub values: Vec<String>,
    /// one for each instance, in the list's order
    pub codes: Vec<u32>,
}

/// One instance of a list.
#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// instance id
    pub id: String,
    /// address
    pub address: String,
    /// port
    pub port: u16,
    /// cluster
    pub cluster: String,
    /// weight
    pub weight: f64,
    /// bit 0 healthy, bit 1 enabled, bit 2 ephemeral
    pub state: u8,
    /// metadata, overlay included
    pub metadata: Vec<(String, String)>,
}

/// The instances of one service, column by column. Columns come in `Arc`s so that they can be made once for a
/// snapshot and kept with it.
pub trait Candidates: Send + Sync {
    /// how many there are
    fn count(&self) -> u32;
    /// one metadata key of all instances
    fn metadata(&self, key: &str) -> Arc<Column>;
    /// clusters of all instances
    fn clusters(&self) -> Arc<Column>;
    /// addresses of all instances
    fn addresses(&self) -> Arc<[String]>;
    /// ports of all instances
    fn ports(&self) -> Arc<[u16]>;
    /// weights of all instances
    fn weights(&self) -> Arc<[f64]>;
    /// states of all instances: bit 0 healthy, bit 1 enabled, bit 2 ephemeral
    fn states(&self) -> Arc<[u8]>;
    /// one whole instance; none past the end
    fn instance(&self, index: u32) -> Option<Candidate>;
}

/// Who will be sent the list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FilterSubscriber {
    /// IP address
    pub address: String,
    /// application name, may be empty
    pub app: String,
    /// client and version, may be empty
    pub agent: String,
    /// labels of the subscriber
    pub labels: BTreeMap<String, String>,
}

/// What the filter wanted to know of the subscriber, with the answers it got: to any subscriber of which the same is
/// true it would have answered the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Asked {
    /// the address, if it was asked
    pub address: Option<String>,
    /// the application, if it was asked
    pub app: Option<String>,
    /// the agent, if it was asked
    pub agent: Option<String>,
    /// the labels that were asked
    pub labels: BTreeMap<String, Option<String>>,
}

impl Asked {
    /// Whether `subscriber` would have given the same answers.
    pub fn same_for(&self, subscriber: &FilterSubscriber) -> bool {
        let same = |asked: &Option<String>, is: &String| asked.as_ref().is_none_or(|asked| asked == is);
        same(&self.address, &subscriber.address)
            && same(&self.app, &subscriber.app)
            && same(&self.agent, &subscriber.agent)
            && self.labels.iter().all(|(key, asked)| subscriber.labels.get(key) == asked.as_ref())
    }

    /// Bytes of text in it.
    pub fn text_len(&self) -> usize {
        let asked = [&self.address, &self.app, &self.agent].into_iter().flatten().map(String::len);
        let labels = self.labels.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, String::len));
        asked.sum::<usize>() + labels.sum::<usize>()
    }

    pub(crate) fn note_label(&mut self, key: String, answer: Option<String>) -> wasmtime::Result<()> {
        if self.labels.len() >= MAX_LABELS && !self.labels.contains_key(&key) {
            return Err(wasmtime::format_err!("more than {MAX_LABELS} labels were asked for"));
        }
        self.labels.insert(key, answer);
        Ok(())
    }
}

/// Handle type of the list.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub enum View {}
/// Handle type of the subscriber.
#[allow(unreachable_pub, reason = "the generated traits that name it are `pub`")]
pub enum Subscriber {}

/// What a filter's call looks at.
pub(crate) struct FilterView {
    pub(crate) candidates: Arc<dyn Candidates>,
    pub(crate) subscriber: FilterSubscriber,
    pub(crate) asked: Asked,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_holds_for_whoever_is_alike_in_what_was_asked() {
        let subscriber = |address: &str, zone: Option<&str>| FilterSubscriber {
            address: address.into(),
            labels: zone.map(|zone| ("zone".to_owned(), zone.to_owned())).into_iter().collect(),
            ..FilterSubscriber::default()
        };
        let mut asked = Asked::default();
        asked.note_label("zone".into(), Some("a".into())).unwrap();
        assert!(asked.same_for(&subscriber("10.0.0.1", Some("a"))));
        assert!(asked.same_for(&subscriber("10.0.0.2", Some("a"))), "the address was not asked");
        assert!(!asked.same_for(&subscriber("10.0.0.1", Some("b"))));
        assert!(!asked.same_for(&subscriber("10.0.0.1", None)));
        asked.address = Some("10.0.0.1".into());
        assert!(!asked.same_for(&subscriber("10.0.0.2", Some("a"))));
    }
}
