//! Carries operators' values over from another registry, when a provider replaces its [imported
//! instance](super::imported).
//!
//! Nacos shows an instance only with its overrides applied. What differs between the imported instance and
//! the registration is therefore an operator's, provided that both come from the same deployment, and that
//! the provider has not chosen the value itself.

use crate::base::ids::ServiceKey;
use crate::model::instance::{Instance, Metadata, Overlay};
use crate::naming::Naming;
use crate::naming::overrides::OverlayKey;
use crate::naming::overrides::operator_part;
use std::sync::Arc;

/// Prefix of the metadata keys that a node sets.
const OWN_PREFIX: &str = "muster.";
/// Metadata keys that Dubbo sets anew at every start.
const PROCESS_KEYS: [&str; 2] = ["timestamp", "pid"];

/// Overrides that this member applies, although they are not committed yet.
#[derive(Debug)]
pub(in crate::naming) struct Inherited {
    values: Overlay,
    /// The row as it is stored.
    pub committed: Option<Overlay>,
}

/// Returns the results of checks in `stored`, with the `inherited` overrides.
fn merged(stored: &Overlay, inherited: &Overlay) -> Overlay {
    let metadata = stored.metadata.iter().chain(inherited.metadata.iter()).collect();
    Overlay { metadata, facts: stored.facts.clone(), ..*inherited }
}

/// Returns the pairs that a deployment or an operator has set.
/// An empty value may stand for a null that Nacos omits.
fn pairs(metadata: &Metadata) -> impl Iterator<Item = (&str, &str)> {
    metadata.iter().filter(|(key, value)| {
        !key.starts_with(OWN_PREFIX) && !PROCESS_KEYS.contains(key) && !value.is_empty()
    })
}

/// Returns the values of `import` that `registered` lacks.
/// A provider that registers disabled, or with a weight other than the default, manages that value itself.
///
/// # Errors
/// Returns a registered key that the imported instance lacks or has another value for.
/// The provider may have been redeployed, so any difference may be its own.
fn difference<'a>(import: &Instance, registered: &'a Instance) -> Result<Overlay, &'a str> {
    if let Some((key, _)) =
        pairs(&registered.metadata).find(|(key, value)| import.metadata.get(key) != Some(value))
    {
        return Err(key);
    }
    Ok(Overlay {
        enabled: (registered.enabled && !import.enabled).then_some(false),
        weight: (registered.weight == 1.0 && import.weight != 1.0).then_some(import.weight),
        metadata: pairs(&import.metadata).filter(|(key, _)| registered.metadata.get(key).is_none()).collect(),
        ..Overlay::default()
    })
}

impl Naming {
    /// Keeps what the imported instances of `instances` have in addition as overrides, unless an operator has
    /// set some here. Call this before the instances are published.
    ///
    /// Every member applies them at once, so that a drained instance is never listed without them.
    /// Each also proposes them. `is_direct` holds for the one that received the registration.
    pub(in crate::naming) fn inherit_overrides(
        &mut self,
        service: &ServiceKey,
        instances: &[Arc<Instance>],
        is_direct: bool,
    ) {
        for instance in instances {
            let Some(import) = self.registry.last_known.imported.predecessor(service, instance) else {
                continue;
            };
            let id = instance.metadata_id();
            let committed = self.registry.overlays.get(service).and_then(|all| all.get(&id)).cloned();
            let stored = committed.clone().unwrap_or_default();
            if is_direct && instance.weight != 1.0 && instance.weight != import.weight {
                tracing::info!(
                    %service, instance = id, import_weight = import.weight,
                    "a provider registered a weight of its own; not keeping the seed's"
                );
            }
            let inherited = match difference(import, instance) {
                Ok(inherited) if inherited != Overlay::default() && operator_part(&stored).is_none() => {
                    inherited
                }
                Err(key) if is_direct => {
                    tracing::info!(
                        %service, instance = id, key,
                        imported_weight = import.weight, imported_enabled = import.enabled,
                        "a provider registered other metadata than it was imported with; keeping none of the \
                         imported values"
                    );
                    continue;
                }
                Ok(_) | Err(_) => continue,
            };
            if is_direct {
                tracing::info!(%service, instance = id, "keeping the values of a seed as overrides");
            }
            let overlay = merged(&stored, &inherited);
            self.registry.overlays.entry(service.clone()).or_default().insert(id.clone(), overlay);
            self.registry.invalidate_draft(service);
            self.clean_up.add(service, &id);
            self.inherited.insert((service.clone(), id), Inherited { values: inherited, committed });
        }
    }

    /// Returns a `committed` overlay with the inherited overrides, unless it has some of its own.
    pub(in crate::naming) fn with_inherited(
        &self,
        key: &OverlayKey,
        committed: Option<Overlay>,
    ) -> Option<Overlay> {
        let committed = committed?;
        let inherited = self.inherited.get(key).filter(|_| operator_part(&committed).is_none());
        Some(inherited.map(|inherited| merged(&committed, &inherited.values)).unwrap_or(committed))
    }

    /// Ends the wait for a commit, unless the `committed` overlay has only the results of checks.
    pub(in crate::naming) fn follow_inherited(&mut self, key: &OverlayKey, committed: Option<Overlay>) {
        match self.inherited.get_mut(key) {
            Some(inherited) if committed.as_ref().is_some_and(|one| operator_part(one).is_none()) => {
                inherited.committed = committed;
            }
            _ => drop(self.inherited.remove(key)),
        }
    }
}
