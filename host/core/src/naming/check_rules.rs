//! Replaces the health check rules of a running node.

use super::Naming;
use crate::check_timing;
use crate::health::CheckRules;
use crate::ids::{ClientId, ServiceKey};
use crate::service::ServiceMetadata;
use crate::time::Millis;
use std::collections::BTreeMap;

impl Naming {
    /// Applies new rules and named checks to all instances. Their health stays as it is until the next verdict,
    /// except that an ephemeral instance which loses its check becomes healthy.
    pub fn replace_check_rules(&mut self, now: Millis, rules: CheckRules) {
        if rules == self.options.rules {
            return;
        }
        let previous = std::mem::replace(&mut self.options.rules, rules);
        self.checks.clear();
        let mut services: Vec<_> = self.registry.services.keys().cloned().collect();
        services.sort_unstable();
        for service in &services {
            self.follow_check_rules(now, service, &previous);
        }
    }

    fn follow_check_rules(&mut self, now: Millis, service: &ServiceKey, previous: &CheckRules) {
        let Some(entry) = self.registry.services.get(service) else { return };
        let is_ephemeral = entry.ephemeral;
        let mut clusters = BTreeMap::<_, Vec<ClientId>>::new();
        for (client, publication) in entry.sorted() {
            if let Some(instance) = publication.instances.first() {
                clusters.entry(instance.cluster.clone()).or_default().push(client.clone());
            }
        }
        for (cluster, clients) in clusters {
            let before =
                previous.select(service, &cluster, self.registry.metadata.get(service).map(AsRef::as_ref));
            let after = self.select_check(service, &cluster);
            if is_ephemeral && before.covers_ephemeral() != after.covers_ephemeral() {
                clients.iter().for_each(|client| self.sync_target(now, client, service));
                continue;
            }
            if is_ephemeral && !after.covers_ephemeral() {
                continue;
            }
            let max_interval = self.resolve_check(service, &cluster).profile.max_interval;
            for client in &clients {
                let target =
                    self.registry.publication(client, service).and_then(|publication| publication.target);
                let probe = target.and_then(|id| self.probes.get(id));
                let is_too_slow = probe.is_some_and(|probe| probe.state.interval > max_interval);
                if before.settings != after.settings || is_too_slow {
                    self.restart_target(now, client, service);
                }
            }
        }
    }

    /// Restarts the checks that wait for longer than the service's new metadata allows.
    pub(super) fn follow_intervals(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        previous: Option<&ServiceMetadata>,
    ) {
        let stored = previous.into_iter().chain(self.registry.metadata.get(service).map(AsRef::as_ref));
        let has_interval = stored
            .flat_map(|stored| stored.clusters.values())
            .any(|settings| check_timing::interval(&settings.metadata).is_some());
        let Some(entry) = self.registry.services.get(service).filter(|_| has_interval) else { return };
        let waiting = entry.sorted().filter_map(|(client, publication)| {
            let interval = self.probes.get(publication.target?)?.state.interval;
            Some((client.clone(), publication.instances.first()?.cluster.clone(), interval))
        });
        for (client, cluster, interval) in waiting.collect::<Vec<_>>() {
            if interval > self.resolve_check(service, &cluster).profile.max_interval {
                self.restart_target(now, &client, service);
            }
        }
    }

    /// Starts checking an instance anew. The earlier verdicts no longer count, nor does that of a running probe.
    fn restart_target(&mut self, now: Millis, client: &ClientId, service: &ServiceKey) {
        let Some(publication) = self.registry.publication(client, service) else { return };
        let (Some(id), Some(instance)) = (publication.target, publication.instances.first().cloned()) else {
            return;
        };
        self.unpark(id);
        self.probes.remove(id);
        let id = self.add_target(now, client, service, &instance);
        if let Some(publication) = self.registry.publication(client, service) {
            publication.target = Some(id);
        }
    }
}
