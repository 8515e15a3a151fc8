//! Keeps the values that an operator has set in Nacos, when a provider moves here and replaces its [imported
//! instance](super::imported).
//!
//! For example, an operator has disabled 10.0.0.2:8080 in Nacos. The provider then registers here as enabled,
//! because it knows nothing of that. Without this file, it would get calls again. Instead, `enabled=false`
//! becomes an *override*: an operator's value that wins over the registration, and is stored in the
//! instance's *overlay* row.
//!
//! Nacos shows an instance only with its overrides applied, so they must be inferred. What differs between
//! the imported instance and the registration is taken for an operator's value, provided that both come from
//! the same deployment, and that the provider has not chosen the value itself.
//!
//! To change which values are kept, see `difference` in this file. `ImportedInstances::predecessor` in
//! `imported.rs` rules out a provider that has drained itself, and `naming/clean_up.rs` commits the
//! overrides.

use crate::base::ids::ServiceKey;
use crate::model::instance::{Instance, Metadata, Overlay};
use crate::naming::Naming;
use crate::naming::overrides::OverlayKey;
use crate::naming::overrides::operator_part;
use std::sync::Arc;

/// Prefix of the metadata keys that Muster sets. They come from neither a deployment nor an operator.
const OWN_PREFIX: &str = "muster.";
/// Metadata keys that Dubbo sets anew at every start, so they differ even within one deployment.
const PROCESS_KEYS: [&str; 2] = ["timestamp", "pid"];

/// Inherited overrides that this member already applies, although they are not committed yet.
#[derive(Debug)]
pub(in crate::naming) struct Inherited {
    values: Overlay,
    /// The overlay row as it is stored, without `values`. `None` if there is no row.
    pub committed: Option<Overlay>,
}

/// Returns an overlay with the `inherited` overrides, and the results of health checks from `stored`.
fn merged(stored: &Overlay, inherited: &Overlay) -> Overlay {
    let metadata = stored.metadata.iter().chain(inherited.metadata.iter()).collect();
    Overlay { metadata, facts: stored.facts.clone(), ..*inherited }
}

/// Returns the metadata pairs that a deployment or an operator may have set.
///
/// Empty values are left out, because such a value may stand for a null that Nacos omits.
fn pairs(metadata: &Metadata) -> impl Iterator<Item = (&str, &str)> {
    metadata.iter().filter(|(key, value)| {
        !key.starts_with(OWN_PREFIX) && !PROCESS_KEYS.contains(key) && !value.is_empty()
    })
}

/// Returns the values of `import` that `registered` lacks, as overrides.
///
/// A provider that registers as disabled, or with a weight other than the default of 1, manages that value
/// itself. For example, an imported weight of 5 is kept if the provider registers weight 1, but not if it
/// registers weight 3.
///
/// # Errors
/// Returns a metadata key of `registered` that `import` lacks or has another value for, such as `version`.
/// The provider may have been redeployed, so any difference may be its own, and nothing is kept.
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
    /// Turns the operators' values of the imported instances that `instances` replace into overrides. Call
    /// this before `instances` are published.
    ///
    /// An instance that already has overrides here inherits nothing. Every member applies the inherited
    /// overrides at once, so that an instance that was drained in Nacos is never listed without them. Every
    /// member also proposes them. `is_direct` is true on the member that received the registration, and only
    /// that member logs.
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

    /// Returns the overlay to list after a commit: `committed` with the inherited overrides that still await
    /// their own commit. Overrides in `committed` win over all inherited overrides.
    ///
    /// For example, a verdict that is committed first must not remove the inherited `enabled=false` from the
    /// list.
    pub(in crate::naming) fn with_inherited(
        &self,
        key: &OverlayKey,
        committed: Option<Overlay>,
    ) -> Option<Overlay> {
        let committed = committed?;
        let inherited = self.inherited.get(key).filter(|_| operator_part(&committed).is_none());
        Some(inherited.map(|inherited| merged(&committed, &inherited.values)).unwrap_or(committed))
    }

    /// Follows a commit of the overlay `key`.
    ///
    /// If `committed` has only the results of checks, the inherited overrides keep waiting for their commit.
    /// If it has overrides, or the row is removed, they are forgotten.
    pub(in crate::naming) fn follow_inherited(&mut self, key: &OverlayKey, committed: Option<Overlay>) {
        match self.inherited.get_mut(key) {
            Some(inherited) if committed.as_ref().is_some_and(|one| operator_part(one).is_none()) => {
                inherited.committed = committed;
            }
            _ => drop(self.inherited.remove(key)),
        }
    }
}
