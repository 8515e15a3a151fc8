//! Follows the committed [drains of hosts](crate::model::host_drain).

use super::Naming;
use crate::model::host_drain::{HostDrain, canonical_host};
use crate::model::instance::Instance;
use std::sync::Arc;

impl Naming {
    /// Follows the committed row of a host's drain, and lists the services on that host again.
    pub(super) fn replace_host_drain(&mut self, id: &str, row: Option<HostDrain>) {
        let all = Arc::make_mut(&mut self.registry.host_drains);
        let Some(drain) = row.clone().or_else(|| all.remove(id)) else { return };
        row.into_iter().for_each(|new| all.insert(new));
        self.are_host_drains_unpublished = true;

        let registry = &self.registry;
        let is_on_host = |instance: &Arc<Instance>| canonical_host(&instance.ip) == drain.host;
        let services = registry.services.keys().chain(registry.last_known.saved_services());
        let affected = services.filter(|service| {
            let published = registry.services.get(*service).into_iter().flat_map(|entry| entry.instances());
            published.chain(registry.last_known.instances(service)).any(is_on_host)
                && drain.covers_namespace(service.namespace())
        });
        for service in affected.cloned().collect::<Vec<_>>() {
            self.registry.invalidate_draft(&service);
            self.mark_changed(&service);
        }
    }
}
