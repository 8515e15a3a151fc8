//! Operator caps on a plugin's resource usage, which override its manifest.

use crate::policy::manifest::Manifest;
pub(crate) use muster_core::plugin::Bounds;

/// A per-call limit that is reported when a call reaches it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    Connections,
    Traffic,
}

/// Limits that the operator has set lower than the manifest requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Narrowed {
    connections: bool,
    traffic: bool,
}

impl Narrowed {
    pub(crate) const fn has(self, limit: Limit) -> bool {
        match limit {
            Limit::Connections => self.connections,
            Limit::Traffic => self.traffic,
        }
    }
}

/// Caps the limits of `manifest` at `bounds`.
pub(crate) fn narrow(bounds: Bounds, manifest: &mut Manifest) -> Narrowed {
    let cpu = manifest.cpu();
    let limits = &mut manifest.limits;
    limits.memory = bounds.memory.map_or(limits.memory, |most| most.min(limits.memory));
    if let Some(most) = bounds.cpu {
        limits.cpu = Some(most.min(cpu));
    }
    let connections = bounds.connections.filter(|most| *most < limits.connections);
    let traffic = bounds.traffic.filter(|most| *most < limits.traffic);
    limits.connections = connections.unwrap_or(limits.connections);
    limits.traffic = traffic.unwrap_or(limits.traffic);
    Narrowed { connections: connections.is_some(), traffic: traffic.is_some() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::plugin::PluginKind;
    use std::time::Duration;

    #[test]
    fn the_lower_of_manifest_and_operator_counts() {
        let asked = Manifest::bundled("x", PluginKind::HealthCheck);
        let mut manifest = asked.clone();
        assert_eq!(narrow(Bounds::default(), &mut manifest), Narrowed::default());
        assert_eq!(manifest.limits, asked.limits, "nothing is bounded");
        let wide = Bounds {
            memory: Some(asked.limits.memory * 2),
            cpu: Some(asked.cpu() * 2),
            connections: Some(asked.limits.connections),
            traffic: Some(asked.limits.traffic),
        };
        assert_eq!(narrow(wide, &mut manifest), Narrowed::default());
        assert_eq!((manifest.limits.memory, manifest.cpu()), (asked.limits.memory, asked.cpu()));
        let low = Duration::from_millis(5);
        let tight =
            Bounds { memory: Some(1 << 20), cpu: Some(low), connections: Some(1), traffic: Some(1 << 10) };
        assert_eq!(narrow(tight, &mut manifest), Narrowed { connections: true, traffic: true });
        assert_eq!((manifest.limits.memory, manifest.cpu()), (1 << 20, low));
        assert_eq!((manifest.limits.connections, manifest.limits.traffic), (1, 1 << 10));
    }
}
