//! Derives events from committed rows: configurations, namespaces and access control.

use crate::bus::Events;
use muster_core::access::{AccessKey, REVOCATION_PREFIX};
use muster_core::config::{Config, ConfigKey, ProposedChange};
use muster_core::events::{Event, EventKind, ProposalLocation, Subject, config_events, release_event};
use muster_core::persist::{Row, RowChange, RowKey};
use std::collections::HashMap;
use std::sync::Arc;

impl Events {
    /// Returns the events for `changes`, and stores the reasons of their health transitions. `stored` and
    /// `stored_proposal` return the rows as they were before.
    /// Publish the events once readers see the changes.
    pub fn prepare(
        &self,
        changes: &[RowChange],
        stored: impl Fn(&ConfigKey) -> Option<Arc<Config>>,
        stored_proposal: impl Fn(&str) -> Option<Arc<ProposedChange>>,
        locate: impl Fn(&ProposedChange) -> ProposalLocation,
    ) -> Vec<Event> {
        let Some(at) = self.date() else { return Vec::new() };
        let mut events = Vec::new();
        let proposal_event = |proposal: &ProposedChange| {
            let is_new =
                stored_proposal(&proposal.id).is_none_or(|stored| stored.decision != proposal.decision);
            is_new.then(|| release_event(at, proposal, locate(proposal))).flatten()
        };
        // A batch may change a configuration several times.
        let mut latest = HashMap::new();
        for RowChange { key, row } in changes {
            match (key, row) {
                (RowKey::Config(key), row) => {
                    let after = if let Some(Row::Config(config)) = row { Some(&**config) } else { None };
                    let stored = stored(key);
                    let before = latest.insert(key, after).unwrap_or(stored.as_deref());
                    events.extend(config_events(at, key, before, after));
                }
                (RowKey::Proposal(key), Some(Row::Proposal(slot))) => {
                    events.extend(proposal_event(&ProposedChange::from_slot(key.clone(), (**slot).clone())));
                }
                (_, Some(Row::ProposedChange(proposal))) => events.extend(proposal_event(proposal)),
                (RowKey::Namespace(id), row) => {
                    self.history_mut().follow_namespace(at, id, row.is_some());
                    let subject = Subject::Namespace(id.as_str().into());
                    events.push(Event { at, kind: EventKind::NamespaceChanged, subject });
                }
                (RowKey::Access(key), _) => {
                    let kind = EventKind::AccessChanged;
                    events.extend(access_subject(key).map(|subject| Event { at, kind, subject }));
                }
                (RowKey::HealthTransition(_), Some(Row::Audit(entry))) => self.reasons().record(at, entry),
                _ => {}
            }
        }
        events
    }

    /// Notes the retirements in `changes`. No snapshot may show one that a deletion follows at once.
    pub fn follow_service_rows(&self, changes: &[RowChange]) {
        for RowChange { key, row } in changes {
            if let (RowKey::Service(service), Some(Row::Service(row))) = (key, row) {
                self.history_mut().follow_service_row(service, row);
            }
        }
    }
}

fn access_subject(key: &AccessKey) -> Option<Subject> {
    let (kind, name) = match key {
        AccessKey::User(name) => ("user", name),
        AccessKey::Role(name) => ("role", name),
        AccessKey::Key(name) if !name.starts_with(REVOCATION_PREFIX) => ("key", name),
        AccessKey::Policy => return Some(Subject::Access("policy", None)),
        _ => return None,
    };
    Some(Subject::Access(kind, Some(name.as_str().into())))
}
