//! Selects the events that a hook receives.

use super::event::{Event, Subject};
use super::kind::EventKind;
use crate::config::WildcardPattern;
use crate::facts::FACT_PREFIX;
use std::collections::BTreeSet;

/// Criteria that must all match. An empty list of patterns matches everything, and patterns apply only to
/// events that have the field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// The kinds.
    pub kinds: BTreeSet<EventKind>,
    /// Namespace ids.
    pub namespaces: Vec<WildcardPattern>,
    /// Groups of services and configurations.
    pub groups: Vec<WildcardPattern>,
    /// Service names.
    pub services: Vec<WildcardPattern>,
    /// Data ids of configurations.
    pub data_ids: Vec<WildcardPattern>,
    /// Keys of instance metadata. A published fact also matches by its name.
    pub metadata_keys: Vec<WildcardPattern>,
}

fn any_matches(patterns: &[WildcardPattern], text: Option<&str>) -> bool {
    text.is_none_or(|text| patterns.is_empty() || patterns.iter().any(|pattern| pattern.matches(text)))
}

impl EventFilter {
    /// Returns the event if it is selected, with only the selected metadata keys.
    pub fn select(&self, event: &Event) -> Option<Event> {
        let service = event.service();
        let config = if let Subject::Config { key, .. } = &event.subject { Some(key) } else { None };
        let group = service.map(|key| key.group()).or(config.map(|key| key.group()));
        let is_selected = self.kinds.contains(&event.kind)
            && any_matches(&self.namespaces, event.namespace())
            && any_matches(&self.groups, group)
            && any_matches(&self.services, service.map(|key| key.name()))
            && any_matches(&self.data_ids, config.map(|key| key.data_id()));
        let mut event = is_selected.then(|| event.clone())?;
        if let (EventKind::InstanceMetadata, Subject::Instance(subject)) = (event.kind, &mut event.subject)
            && !self.metadata_keys.is_empty()
        {
            for instance in subject.previous.iter_mut().chain([&mut subject.instance]) {
                let pairs = instance.metadata.iter();
                let metadata = pairs.filter(|(key, _)| self.selects_metadata(key)).collect();
                std::sync::Arc::make_mut(instance).metadata = metadata;
            }
            return (!event.changes().is_empty()).then_some(event);
        }
        Some(event)
    }

    fn selects_metadata(&self, key: &str) -> bool {
        let mut names = [key].into_iter().chain(key.strip_prefix(FACT_PREFIX));
        names.any(|name| any_matches(&self.metadata_keys, Some(name)))
    }
}
