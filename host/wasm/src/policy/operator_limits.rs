//! Operator caps on a plugin's resource usage, which override its manifest.

use crate::policy::manifest::PluginManifest;
pub(crate) use muster_core::verdicts::plugin::PluginLimitCaps;

/// A per-call limit that is reported when a call reaches it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallLimit {
    Connections,
    Traffic,
}

/// Limits that the operator has set lower than the manifest requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CappedLimits {
    connections: bool,
    traffic: bool,
}

impl CappedLimits {
    pub(crate) const fn contains(self, limit: CallLimit) -> bool {
        match limit {
            CallLimit::Connections => self.connections,
            CallLimit::Traffic => self.traffic,
        }
    }
}

/// Lowers the limits of `manifest` to `caps`.
pub(crate) fn apply_caps(caps: PluginLimitCaps, manifest: &mut PluginManifest) -> CappedLimits {
    let cpu = manifest.cpu();
    let limits = &mut manifest.limits;
    limits.memory = caps.memory.map_or(limits.memory, |max| max.min(limits.memory));
    if let Some(max) = caps.cpu {
        limits.cpu = Some(max.min(cpu));
    }
    let connections = caps.connections.filter(|max| *max < limits.connections);
    let traffic = caps.traffic.filter(|max| *max < limits.traffic);
    limits.connections = connections.unwrap_or(limits.connections);
    limits.traffic = traffic.unwrap_or(limits.traffic);
    CappedLimits { connections: connections.is_some(), traffic: traffic.is_some() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::PluginKind;
    use std::time::Duration;

    #[test]
    fn lower_of_manifest_and_operator_limit_applies() {
        let requested = PluginManifest::bundled("x", PluginKind::HealthCheck);
        let mut manifest = requested.clone();
        assert_eq!(apply_caps(PluginLimitCaps::default(), &mut manifest), CappedLimits::default());
        assert_eq!(manifest.limits, requested.limits, "no limit is capped");
        let wide = PluginLimitCaps {
            memory: Some(requested.limits.memory * 2),
            cpu: Some(requested.cpu() * 2),
            connections: Some(requested.limits.connections),
            traffic: Some(requested.limits.traffic),
        };
        assert_eq!(apply_caps(wide, &mut manifest), CappedLimits::default());
        assert_eq!((manifest.limits.memory, manifest.cpu()), (requested.limits.memory, requested.cpu()));
        let low = Duration::from_millis(5);
        let tight = PluginLimitCaps {
            memory: Some(1 << 20),
            cpu: Some(low),
            connections: Some(1),
            traffic: Some(1 << 10),
        };
        assert_eq!(apply_caps(tight, &mut manifest), CappedLimits { connections: true, traffic: true });
        assert_eq!((manifest.limits.memory, manifest.cpu()), (1 << 20, low));
        assert_eq!((manifest.limits.connections, manifest.limits.traffic), (1, 1 << 10));
    }
}
