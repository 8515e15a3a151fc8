//! Selects the instances of `ROLE.NAME` by the fact `role` that their check publishes.

use muster_core::Listed;
use muster_core::model::listed::FactAge;
use muster_core::verdicts::facts::{PRIMARY, REPLICA};

/// Returns whether the role's name exists for every service, so that a failover never makes it NXDOMAIN.
pub(crate) fn is_standard(role: &str) -> bool {
    role == PRIMARY || role == REPLICA
}

pub(crate) fn has_role(instance: &Listed, role: &str) -> bool {
    instance.role_name().is_some_and(|own| own.eq_ignore_ascii_case(role))
}

/// Keeps the instances with a role. A DNS client cannot see that a role is stale, so such instances are kept
/// only if no other has the role.
pub(crate) fn retain(instances: &mut Vec<Listed>, role: &str) {
    instances.retain(|instance| has_role(instance, role));
    let is_confirmed = |instance: &Listed| instance.status().facts != FactAge::Stale;
    if instances.iter().any(is_confirmed) {
        instances.retain(is_confirmed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::Instance;
    use muster_core::verdicts::facts::{KEY_ROLE, KEY_STALE};

    #[test]
    fn stale_role_yields_to_a_confirmed_one() {
        let instance = |port, metadata: &[(&str, &str)]| {
            Listed::from(Instance {
                metadata: metadata.iter().copied().collect(),
                ..Instance::new("127.0.0.1", port)
            })
        };
        let stale = instance(1, &[(KEY_ROLE, PRIMARY), (KEY_STALE, "true")]);
        for (role, expected) in [("replica", 1), ("Primary", 2)] {
            let mut instances = vec![stale.clone(), instance(2, &[(KEY_ROLE, role)]), instance(3, &[])];
            retain(&mut instances, PRIMARY);
            assert_eq!(Vec::from_iter(instances.iter().map(|instance| instance.port)), [expected]);
        }
    }
}
