//! Selects the events that a hook receives.

use super::event::{Event, Subject};
use super::kind::EventKind;
use crate::base::scope::{Names, Scope};
use crate::verdicts::facts::FACT_PREFIX;
use std::collections::BTreeSet;

/// Criteria that must all match. Each part of the scope applies only to events that have it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// The kinds.
    pub kinds: BTreeSet<EventKind>,
    /// The namespaces, services and configurations.
    pub scope: Scope,
    /// Keys of instance metadata. A published fact also matches by its name.
    pub metadata_keys: Names,
}

fn any_matches(names: &Names, text: Option<&str>) -> bool {
    text.is_none_or(|text| names.matches(text))
}

impl EventFilter {
    /// Returns the event if it is selected, with only the selected metadata keys.
    pub fn select(&self, event: &Event) -> Option<Event> {
        let service = event.service();
        let config = if let Subject::Config { key, .. } = &event.subject { Some(key) } else { None };
        let group = service.map(|key| key.group()).or(config.map(|key| key.group()));
        let is_selected = self.kinds.contains(&event.kind)
            && any_matches(&self.scope.namespace, event.namespace())
            && any_matches(&self.scope.group, group)
            && any_matches(&self.scope.service, service.map(|key| key.name()))
            && any_matches(&self.scope.data_id, config.map(|key| key.data_id()));
        let mut event = is_selected.then(|| event.clone())?;
        if let (EventKind::InstanceMetadata, Subject::Instance(subject)) = (event.kind, &mut event.subject)
            && self.metadata_keys.is_set()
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
        names.any(|name| self.metadata_keys.matches(name))
    }
}
