//! Carries operators' values over from another registry, when a provider replaces its [imported
//! instance](super::imported).
//!
//! Nacos shows an instance only with its overrides applied. What differs between the imported instance and
//! the registration is therefore an operator's, provided that both come from the same deployment, and that
//! the provider has not chosen the value itself.

use crate::ids::ServiceKey;
use crate::instance::{Instance, Metadata, Overlay};
use crate::naming::overrides::operator_part;
use crate::naming::{Effect, Naming};
use crate::persist::Command;
use std::sync::Arc;

/// Prefix of the metadata keys that a node sets.
const OWN_PREFIX: &str = "muster.";
/// Metadata keys that Dubbo sets anew at every start.
const PROCESS_KEYS: [&str; 2] = ["timestamp", "pid"];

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
    /// The member that received the registration, for which `is_direct` holds, commits them.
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
            let stored = self.registry.overlays.get(service).and_then(|all| all.get(&id));
            let stored = stored.cloned().unwrap_or_default();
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
            let metadata = stored.metadata.iter().chain(inherited.metadata.iter()).collect();
            let overlay = Overlay { metadata, facts: stored.facts, ..inherited };
            if is_direct {
                tracing::info!(%service, instance = id, "keeping the values of a seed as overrides");
                self.effects.push(proposal(service, &id, &overlay));
            }
            self.registry.overlays.entry(service.clone()).or_default().insert(id.clone(), overlay);
            self.registry.invalidate_draft(service);
            self.inherited.insert((service.clone(), id));
        }
    }

    /// Proposes the inherited overrides that are still not committed: a proposal may fail, or its member.
    pub(in crate::naming) fn propose_inherited(&mut self) {
        for (service, id) in &self.inherited {
            let overlay = self.registry.overlays.get(service).and_then(|all| all.get(id));
            self.effects.extend(overlay.map(|overlay| proposal(service, id, overlay)));
        }
    }
}

fn proposal(service: &ServiceKey, id: &str, overlay: &Overlay) -> Effect {
    let command = Command::PatchOverlay {
        service: service.clone(),
        metadata_id: id.to_owned(),
        enabled: overlay.enabled,
        weight: overlay.weight,
        metadata: Some(overlay.metadata.clone()),
    };
    Effect::Propose { command, transitions: Vec::new() }
}
